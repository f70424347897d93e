/* Goal: a shard that goes on from what a standby read is the shard that a whole replay gives, and
 * one whose standby read anything else does without it. Method: the real standby beside the real
 * owner, with peers in memory. */
#include "compute/shard/core/state/tests/state_hash.h"
#include "compute/shard/standby_private.h"

#include "compute/shard/tests/shard_scene.h"

static struct scene scene;
static bool has_read, is_gone;

static void on_read(void *context)
{
    (void)context;
    has_read = true;
}

static void on_gone(void *context)
{
    (void)context;
    is_gone = true;
}

static void begin(uint64_t seed)
{
    scene_open(&scene, seed, 3);
    scene.limits =
        (struct shard_limits){ .segment_bytes_max = 8u << 10, .checkpoint_bytes = 64u << 10 };
    start_node(&scene);
    until_serving(&scene);
    send_many(&scene, 20 + (unsigned)prng_below(&scene.prng, 100));
}

static void follow(void)
{
    const struct standby_options options = { .env = scene.env,
        .id = { 1 },
        .owner = { { { 4 } }, 1 },
        .meta = fake_meta(scene.fake, scene.env),
        .link = scene.link,
        .on_read = on_read };

    has_read = is_gone = false;
    scene.standby = standby_create(&options);
}

static void until_read(void)
{
    cr_assert(env_sim_run_while_not(scene.world, &has_read, 5 * SECOND_NS));
}

static void release(void)
{
    shard_close(scene.shard, true, on_closed, &scene);
    cr_assert(env_sim_run_while_not(scene.world, &scene.is_closed, 5 * SECOND_NS));
}

static void close_standby(void)
{
    standby_close(scene.standby, on_gone, NULL);
    scene.standby = NULL;
    cr_assert(!is_gone);
    cr_assert(env_sim_run_while_not(scene.world, &is_gone, 10 * SECOND_NS));
}

/* Where it went on from. A later owner that replays all has to find the same. */
static uint64_t take_over(void)
{
    start_shard(&scene);
    close_standby();
    until_serving(&scene);
    uint64_t resumed_at = scene.shard->life.replay.resumed_at;
    uint64_t checkpoint = scene.shard->life.replay.checkpoint;
    uint64_t hash = shard_state_hash(&scene.shard->core.state);

    release();
    start_shard(&scene);
    until_serving(&scene);
    cr_assert_eq(scene.shard->life.replay.resumed_at, 0);
    cr_assert_eq(scene.shard->life.replay.checkpoint, checkpoint);
    cr_assert_eq(shard_state_hash(&scene.shard->core.state), hash);
    cr_assert_eq(env_sim_log_errors(scene.world), 0);
    scene_close(&scene);
    return resumed_at;
}

/* The owner writes on meanwhile and afterwards, with rolls and checkpoints. */
Test(standby, the_rest_is_applied)
{
    for (uint64_t seed = 1; seed <= 20; seed++) {
        begin(seed);
        uint64_t durable = scene.shard->log.durable;
        follow();
        send_many(&scene, (unsigned)prng_below(&scene.prng, 5));
        until_read();
        send_many(&scene, (unsigned)prng_below(&scene.prng, 60));
        release();
        cr_assert_geq(take_over() + 3, durable, "seed %lu", seed);
    }
}

Test(standby, a_move_does_not_wait_for_blocks_that_went_to_the_bucket_meanwhile)
{
    begin(1);
    follow();
    until_read();
    uint64_t durable = scene.shard->log.durable;
    send_many(&scene, 400);
    uint64_t floor =
        segment_map_find(&scene.shard->segments, scene.shard->checkpoint.trim_limit)->row.base;
    cr_assert_gt(floor, durable);
    release();
    for (uint32_t i = 0; i < scene.fake->segment_count; i++)
        scene.fake->segments[i].row.is_released = scene.fake->segments[i].row.base < floor;
    scene.fake->cold_end = floor;
    scene.fake->cold_latency_ms = UINT64_MAX;
    cr_assert_eq(take_over(), 0);
}

Test(standby, it_writes_nothing_and_stays_below_the_commit_position)
{
    begin(1);
    run_ms(&scene, 500);
    uint64_t durable = scene.shard->log.durable, epoch = scene.fake->fence_epoch;
    uint32_t append_count = scene.fake->append_count;
    follow();
    until_read();
    cr_assert_eq(scene.fake->append_count, append_count);
    cr_assert_eq(scene.fake->fence_epoch, epoch);
    cr_assert(shard_is_serving(scene.shard));
    release();
    cr_assert_leq(take_over(), durable);
}

/* Only the last block names the checkpoint that allowed the trim, and a standby stops before it. */
Test(standby, a_quiet_shard_keeps_its_state_after_a_trim)
{
    for (unsigned trim_count = 1; trim_count <= 2; trim_count++) {
        scene_open(&scene, 820, 3);
        scene.retention_ms = 16000;
        start_node(&scene);
        until_serving(&scene);
        for (unsigned i = 0; i < trim_count; i++) {
            send_many(&scene, 10);
            uint64_t sent_end = scene.shard->log.durable;
            for (unsigned k = 0; k < 300 && scene.fake->shard.trim < sent_end; k++)
                run_ms(&scene, 100);
            cr_assert_geq(scene.fake->shard.trim, sent_end);
        }
        follow();
        until_read();
        release();
        cr_assert_gt(take_over(), 0, "after %u trims", trim_count);
    }
}

/* Each is changed in the shard before its replay begins. */
Test(standby, a_prefix_of_another_log_is_dropped)
{
    for (unsigned wrong = 0; wrong < 3; wrong++) {
        begin(2);
        uint64_t count = messages_left(&scene);
        follow();
        until_read();
        release();
        start_shard(&scene);
        struct log_prefix *prefix = &scene.shard->life.replay.prefix;
        cr_assert_gt(prefix->end, 10);
        if (wrong == 0)
            prefix->end += 5; /* beyond the seal */
        else if (wrong == 1)
            prefix->segment.epoch++;
        else
            prefix->end -= 1; /* the next block does not follow from the state */
        close_standby();
        until_serving(&scene);
        cr_assert_eq(scene.shard->life.replay.resumed_at, 0, "case %u", wrong);
        cr_assert_eq(messages_left(&scene), count);
        cr_assert_eq(env_sim_log_errors(scene.world), 0);
        scene_close(&scene);
    }
}

Test(standby, one_that_has_not_finished_is_not_waited_for)
{
    for (uint64_t seed = 1; seed <= 20; seed++) {
        begin(seed);
        release();
        follow();
        env_sim_run_until(scene.world, env_sim_now_ns(scene.world) + seed * 300000u);
        bool was_read = has_read;
        cr_assert_eq(take_over() != 0, was_read, "seed %lu", seed);
    }
}
