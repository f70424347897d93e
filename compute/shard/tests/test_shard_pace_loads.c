/* Goal: a backlog is loaded about once also while its answers wait for their turn. Method: so many
 * polls that the blocks of their answers are more than the cache keeps of what was loaded. */
#include "compute/shard/shard_private.h"
#include "compute/shard/tests/shard_scene.h"

#define BACKLOG 12000u
#define QUEUES  96u /* and polls */
#define MS_MAX  5000u

static struct scene scene;
static struct shard_receive polls[QUEUES];
static unsigned received_count, ended_count;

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
        .message_max = RECEIVE_MESSAGES_MAX,
        .invisible_ms = 3600000,
        .head.done = on_received };
    shard_receive_submit(scene.shard, op);
}

static void send_beside(unsigned number)
{
    static struct one_send sends[MS_MAX];
    static unsigned ids[MS_MAX];
    static uint8_t body[8192];
    struct one_send *one = &sends[number];

    ids[number] = number;
    prng_fill(&scene.prng, body, sizeof(body));
    *one = (struct one_send){ .message = { .message_id = bytes_make(&ids[number], sizeof(*ids)),
                                  .body = bytes_make(body, sizeof(body)) } };
    one->op = (struct shard_send){
        .topic = { 9 }, .messages = &one->message, .message_count = 1, .head.done = on_one
    };
    shard_send_submit(scene.shard, &one->op);
}

Test(shard_pace_loads, answers_that_wait_push_no_new_load_out_of_the_cache)
{
    static uint8_t body[4096];

    scene_open(&scene, 1, 1);
    scene.limits = (struct shard_limits){ .segment_bytes_max = MIB(2) };
    start_node(&scene);
    until_serving(&scene);
    for (unsigned i = 0; i < BACKLOG; i++) {
        prng_fill(&scene.prng, body, sizeof(body) / 8);
        send_body(
            &scene, 7, (uint32_t)prng_below(&scene.prng, QUEUES), bytes_make(body, sizeof(body)));
    }
    run_ms(&scene, 2000);
    shard_cache(scene.shard, 0);
    shard_cache(scene.shard, SHARD_CACHE_BYTES_DEFAULT);
    uint64_t log_bytes = fake_used_bytes(scene.fake, 0);
    scene.fake->read_bytes = scene.fake->read_count = 0;
    for (unsigned i = 0; i < QUEUES; i++)
        poll(&polls[i]);
    for (unsigned ms = 0; ms < MS_MAX && ended_count < QUEUES; ms++) {
        send_beside(ms);
        run_ms(&scene, 1);
        cr_assert_leq(scene.shard->core.cache.cold_bytes, SHARD_CACHE_BYTES_DEFAULT / 4);
    }
    cr_assert_eq(ended_count, QUEUES);
    cr_assert_eq(received_count, BACKLOG);
    cr_expect_geq(scene.pace.paced_count, BACKLOG / RECEIVE_MESSAGES_MAX);
    cr_expect_eq(scene.shard->pacing.paced_bytes, 0);
    uint64_t percent = 100 * scene.fake->read_bytes / log_bytes;
    cr_expect_lt(percent, 125, "%llu %% of the log in %u loads", (unsigned long long)percent,
        scene.fake->read_count);
    scene_close(&scene);
}
