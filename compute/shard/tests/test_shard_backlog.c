/* Goal: a group loads each block of a backlog about once, however many queues it reads. Method: a
 * topic that has half of a log four times as long as the cache, in random queues; receives side by
 * side. */
#include "compute/shard/tests/shard_scene.h"

#define SENDS      4000u
#define BODY_BYTES 4096u
#define POLLS      8u

static struct scene scene;
static struct shard_receive polls[POLLS];
static unsigned received_count, ended_count;

static void send_to(uint64_t topic, uint32_t queue)
{
    uint64_t body[BODY_BYTES / 8]; /* it does not compress */

    for (size_t i = 0; i < ARRAY_COUNT(body); i++)
        body[i] = prng_next(&scene.prng);
    send_body(&scene, topic, queue, bytes_make(body, sizeof(body)));
}

static void poll(struct shard_receive *op);

static void on_received(struct shard_op *head)
{
    struct shard_receive *op = (struct shard_receive *)head;

    received_count += op->message_count;
    if (head->status == STATUS_OK)
        poll(op);
    else
        ended_count += head->status == STATUS_NOT_FOUND;
}

static void poll(struct shard_receive *op)
{
    *op = (struct shard_receive){ .group = { 3 },
        .topic = { 7 },
        .queue_count = 1,
        .queue_step = 1,
        .message_max = 8,
        .invisible_ms = 3600000,
        .head.done = on_received };
    shard_receive_submit(scene.shard, op);
}

static void read_backlog(uint32_t queue_count)
{
    scene_open(&scene, 1, 1);
    scene.format = FORMAT_INDEX_PAGES;
    scene.limits = (struct shard_limits){
        .cache_bytes_max = MIB(4), .index_entries = 256, .checkpoint_bytes = MIB(4)
    };
    start_node(&scene);
    until_serving(&scene);
    for (uint32_t i = 0; i < SENDS; i++)
        send_to(7 + i % 2, (uint32_t)prng_below(&scene.prng, queue_count));
    run_ms(&scene, 2000);
    shard_cache(scene.shard, 0);
    shard_cache(scene.shard, MIB(4));
    scene.fake->read_bytes = 0;
    for (unsigned i = 0; i < POLLS; i++)
        poll(&polls[i]);
    run_ms(&scene, 30000);
    cr_assert_eq(ended_count, POLLS);
    cr_assert_eq(received_count, SENDS / 2);
    uint64_t percent = 100 * scene.fake->read_bytes / fake_used_bytes(scene.fake, 0);
    cr_expect_lt(percent, 125, "%llu %% of the log were loaded", (unsigned long long)percent);
    scene_close(&scene);
}

Test(shard_backlog, of_4_queues)
{
    read_backlog(4);
}

Test(shard_backlog, of_32_queues)
{
    read_backlog(32);
}

Test(shard_backlog, of_250_queues)
{
    read_backlog(250);
}
