/* Goal: a shard loads index pages before it walks, and serves a message whose page no replica has.
 * Method: a queue with one message of four, more than its share of entries, and an empty cache. */
#include "compute/shard/tests/shard_scene.h"

#define ROUNDS 700u
#define WANTED 200u

static struct scene scene;
static bool is_told;

static void send_to(uint32_t queue)
{
    static uint8_t body[17000];

    send_body(&scene, 7, queue, bytes_make(body, sizeof(body)));
}

/* The oldest entry of the first queue. */
static struct queue_index_entry begin(void)
{
    scene_open(&scene, 1, 1);
    scene.format = FORMAT_INDEX_PAGES;
    scene.limits = (struct shard_limits){ .index_entries = 256, .checkpoint_bytes = MIB(1) };
    start_node(&scene);
    until_serving(&scene);
    for (uint32_t i = 0; i < 4 * ROUNDS; i++)
        send_to(i % 4);
    run_ms(&scene, 2000);
    shard_cache(scene.shard, 0);
    shard_cache(scene.shard, SHARD_CACHE_BYTES_DEFAULT);
    const struct queue_index *index =
        &shard_state_queue(&scene.shard->core.state, (struct topic_id){ 7 }, 0)->index;
    cr_assert_eq(queue_index_find(index, WANTED)->offset, 0);
    scene.fake->read_count = 0;
    return *queue_index_first(index);
}

static void on_pulled(struct shard_op *op)
{
    cr_assert_eq(op->status, STATUS_OK);
    cr_assert_eq(((struct shard_pull *)op)->messages[0].offset, WANTED);
    is_told = true;
}

static void pull(void)
{
    struct shard_pull op = {
        .topic = { 7 }, .offset = WANTED, .message_max = 1, .head.done = on_pulled
    };

    shard_pull_submit(scene.shard, &op);
    cr_assert(env_sim_run_while_not(scene.world, &is_told, 30 * SECOND_NS));
}

Test(shard_page, pages_are_loaded_in_place_of_a_walk)
{
    struct queue_index_entry first = begin();

    pull();
    cr_expect_eq(scene.fake->read_count, queue_index_level(&first) + 1);
    cr_expect_null(shard_core_block(&scene.shard->core, first.position));
    scene_close(&scene);
}

Test(shard_page, a_page_that_cannot_be_read_holds_no_message_back)
{
    struct queue_index_entry first = begin();

    cr_assert_eq(scene.fake->segment_count, 1);
    scene.fake->segments[0].replicas[0]->blocks[queue_index_page(&first)].frame[100] ^= 1;
    pull();
    cr_expect_null(shard_core_block(&scene.shard->core, queue_index_page(&first)));
    cr_expect_eq(scene.shard->core.unreadable_until_ms, 0, "a hint is no loss");
    scene_close(&scene);
}
