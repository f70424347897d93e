/* Goal: a pull that has passed over messages says how far, also if it was to wait, and only of
 * messages that no later owner can replace. Method: a filter that none of them fits. */
#include "compute/shard/shard_private.h"
#include "compute/shard/tests/shard_scene.h"

static struct scene scene;
static struct shard_pull pull;
static bool is_told;

static void on_told(UNUSED struct shard_op *op)
{
    is_told = true;
}

static void begin(unsigned message_count)
{
    scene_open(&scene, 1, 1);
    start_node(&scene);
    until_serving(&scene);
    send_many(&scene, message_count);
}

static void pull_from(uint64_t offset, bool is_waiting)
{
    static const struct bytes rare = { (const uint8_t *)"rare", 4 };

    is_told = false;
    pull = (struct shard_pull){ .topic = { 7 },
        .offset = offset,
        .message_max = 1,
        .filter = { .tags = &rare, .tag_count = 1 },
        .is_waiting = is_waiting,
        .head.done = on_told };
    shard_pull_submit(scene.shard, &pull);
}

Test(shard_pull, it_waits_only_where_it_began)
{
    uint64_t offset = 0;

    begin(SHARD_SCAN_MAX + 5);
    while (offset < SHARD_SCAN_MAX + 5) {
        pull_from(offset, true);
        run_ms(&scene, 50);
        cr_assert(is_told, "parked at %lu", offset);
        cr_assert_eq(pull.head.status, STATUS_NOT_FOUND);
        cr_assert_gt(pull.next_offset, offset);
        offset = pull.next_offset;
    }
    pull_from(offset, true);
    run_ms(&scene, 50);
    cr_assert_not(is_told);
    send_many(&scene, 1);
    run_ms(&scene, 50);
    cr_assert(is_told && pull.next_offset == offset + 1);
    scene_close(&scene);
}

Test(shard_pull, it_passes_no_offset_that_another_message_may_get)
{
    static struct one_send send;

    begin(3);
    send_one(&scene, &send);
    pull_from(0, false);
    while (!send.is_done) {
        cr_assert_not(is_told, "told of offset %lu", pull.next_offset);
        cr_assert(env_sim_step(scene.world));
    }
    run_ms(&scene, 50);
    cr_assert(is_told && pull.next_offset == 4);
    scene_close(&scene);
}

/* Fewer messages than it looks at in one step, but more loads than a client waits for. */
Test(shard_pull, it_is_told_after_some_loads)
{
    static uint8_t body[KIB(64)];
    uint64_t offset = 0;

    begin(0);
    for (unsigned i = 0; i < 100; i++) {
        for (size_t k = 0; k < sizeof(body); k++)
            body[k] = (uint8_t)prng_below(&scene.prng, 256);
        send_body(&scene, 7, 0, bytes_make(body, sizeof(body)));
    }
    run_ms(&scene, 2000);
    shard_cache(scene.shard, 0);
    shard_cache(scene.shard, SHARD_CACHE_BYTES_DEFAULT);
    while (offset < 100) {
        pull_from(offset, false);
        cr_assert(env_sim_run_while_not(scene.world, &is_told, 5 * SECOND_NS));
        cr_assert_eq(pull.head.status, STATUS_NOT_FOUND);
        cr_assert(pull.next_offset > offset && pull.next_offset < offset + 50, "%lu to %lu", offset,
            pull.next_offset);
        offset = pull.next_offset;
    }
    scene_close(&scene);
}

/* Nothing was given or billed, so its outcome is certain. */
Test(shard_pull, it_goes_to_the_next_owner_from_where_it_began)
{
    begin(3);
    fake_depose(scene.fake);
    pull_from(0, true);
    run_ms(&scene, 1000);
    cr_assert(is_told && pull.head.status == STATUS_NOT_OWNER && pull.next_offset == 0);
    scene_close(&scene);
}

#define PARKED_COUNT 5000u

static unsigned told_count;

static void on_counted(struct shard_op *op)
{
    cr_assert_eq(op->status, ((struct shard_pull *)op)->queue == 0 ? STATUS_OK : STATUS_NOT_FOUND);
    told_count++;
}

Test(shard_pull, a_message_wakes_the_pulls_of_its_queue_into_its_own_block)
{
    static struct shard_pull pulls[PARKED_COUNT];

    begin(1);
    for (uint32_t i = 0; i < PARKED_COUNT; i++) {
        pulls[i] = (struct shard_pull){ .topic = { 7 },
            .queue = i % 100,
            .offset = i % 100 == 0,
            .message_max = 1,
            .is_waiting = true,
            .mode = SHARD_PULL_BROADCAST,
            .head.done = on_counted };
        shard_pull_submit(scene.shard, &pulls[i]);
    }
    run_ms(&scene, 50);
    cr_assert_eq(told_count, 0);
    uint64_t position = scene.shard->core.next_position;
    send_many(&scene, 1);
    run_ms(&scene, 50);
    cr_assert_eq(told_count, PARKED_COUNT / 100);
    cr_assert_eq(scene.shard->core.next_position, position + 1);
    for (uint32_t i = 0; i < PARKED_COUNT; i++)
        shard_pull_cancel(&pulls[i]);
    run_ms(&scene, 50);
    cr_assert_eq(told_count, PARKED_COUNT);
    scene_close(&scene);
}

Test(shard_pull, the_commit_of_a_parked_pull_becomes_durable_and_its_use_ends_by_itself)
{
    static const uint32_t format = FORMAT_CLASSIC;
    struct shard_offset_set commit = {
        .group = { 3 }, .topic = { 7 }, .offset = 2, .is_commit = true, .head.done = on_told
    };

    begin(3);
    scene.shard->core.format = &format;
    pull = (struct shard_pull){ .topic = { 7 },
        .offset = 3,
        .message_max = 1,
        .is_waiting = true,
        .mode = SHARD_PULL_SHARED,
        .group = { 3 },
        .has_commit = true,
        .commit_offset = 2,
        .head.done = on_told };
    shard_pull_submit(scene.shard, &pull);
    cr_assert_gt(scene.shard->core.pending_bytes, 0);
    run_ms(&scene, 50);
    cr_assert(!is_told && scene.shard->core.pending_bytes == 0);
    shard_offset_set_submit(scene.shard, &commit);
    cr_assert_eq(scene.shard->core.pending_bytes, 0);
    run_ms(&scene, 50);
    cr_assert(is_told && commit.head.status == STATUS_OK);
    shard_pull_cancel(&pull);
    run_ms(&scene, 29000);
    cr_assert_not_null(scene.shard->core.uses);
    run_ms(&scene, 2000);
    cr_assert_null(scene.shard->core.uses);
    scene_close(&scene);
}
