/* Goal: a topic's own retention removes its messages in time, and never early because of a clock
 * jump or an outage. Method: one shard with peers in memory. Only topic 7 has such a retention. */
#include "compute/shard/shard_sleep.h"
#include "compute/shard/tests/shard_scene.h"

#define MINUTE_MS UINT64_C(60000)
#define DAY_MS    (1440 * MINUTE_MS)

static struct scene scene;

static void begin(void)
{
    scene_open(&scene, 60, 3);
    scene.format = FORMAT_GROWTH;
    scene.retention_ms = 3 * DAY_MS;
    scene.topic_retention_ms = 16 * MINUTE_MS;
    scene.limits.cache_bytes_max = 1;
    start_node(&scene);
    until_serving(&scene);
    send_body(&scene, 8, 0, BYTES_LITERAL("kept"));
    send_many(&scene, 3);
}

static void end(void)
{
    cr_expect_eq(
        shard_state_queue(&scene.shard->core.state, (struct topic_id){ 8 }, 0)->min_offset, 0);
    cr_expect_eq(env_sim_log_errors(scene.world), 0);
    scene_close(&scene);
}

TestSuite(shard_expiry, .init = begin, .fini = end);

static uint64_t left_after(uint64_t minutes)
{
    run_ms(&scene, minutes * MINUTE_MS);
    return messages_left(&scene);
}

static void restart_after(uint64_t ms)
{
    crash_node(&scene);
    run_ms(&scene, ms);
    start_node(&scene);
    until_serving(&scene);
}

Test(shard_expiry, each_message_stays_for_the_retention_and_then_the_shard_is_quiet)
{
    cr_expect_eq(left_after(10), 3);
    send_many(&scene, 2);
    cr_expect_eq(left_after(5), 5);
    cr_expect_eq(left_after(4), 2);
    cr_expect_eq(left_after(6), 2);
    cr_expect_eq(left_after(4), 0);
    cr_expect_eq(
        footprint_first(&scene.shard->core.state.footprints, (struct topic_id){ 7 }), UINT64_MAX);
    uint32_t append_count = scene.fake->append_count;
    scene.topic_retention_ms = 0;
    cr_expect(left_after(30) == 0 && scene.fake->append_count == append_count);
}

Test(shard_expiry, a_cleared_retention_removes_nothing)
{
    cr_expect_eq(left_after(15), 3);
    scene.topic_retention_ms = 0;
    cr_expect_eq(left_after(60), 3);
}

Test(shard_expiry, a_clock_jump_does_not_empty_the_topic)
{
    for (unsigned i = 0; i < 20; i++) {
        send_many(&scene, 1);
        run_ms(&scene, MINUTE_MS);
    }
    env_sim_clock_skew(scene.node, (int64_t)DAY_MS);
    cr_expect_geq(left_after(2), 10);
    cr_expect_eq(left_after(18), 0);
}

Test(shard_expiry, an_outage_is_no_age_and_does_not_delay_later_messages)
{
    restart_after(DAY_MS);
    send_many(&scene, 2);
    cr_expect_eq(left_after(7), 5);
    cr_expect_eq(left_after(8), 2);
    cr_expect_eq(left_after(4), 0);
}

Test(shard_expiry, messages_expire_although_owners_change_often)
{
    for (unsigned i = 0; i < 6; i++) {
        run_ms(&scene, 4 * MINUTE_MS);
        restart_after(1000);
    }
    cr_expect_eq(left_after(1), 0);
}

Test(shard_expiry, a_sleeping_shard_asks_to_be_woken)
{
    struct meta_shard_sleep *sleep = &scene.fake->shard.sleep;
    struct sleep_idle idle;

    for (unsigned i = 0; i < 10 && !shard_sleep_is_idle(scene.shard, 1000, 0, &idle); i++)
        run_ms(&scene, 1000);
    shard_sleep_begin(scene.shard);
    shard_close(scene.shard, true, on_closed, &scene);
    cr_assert(env_sim_run_while_not(scene.world, &scene.is_closed, 5 * SECOND_NS));
    uint64_t ms = sleep->due_ms - SLEEP_DUE_LEAD_MS - wall(&scene);
    cr_assert(ms > 15 * MINUTE_MS && ms < 19 * MINUTE_MS);
    run_ms(&scene, ms);
    *sleep = (struct meta_shard_sleep){ .kept_ms = sleep_kept_ms(sleep, ms, wall(&scene)) };
    start_shard(&scene);
    until_serving(&scene);
    run_ms(&scene, 100);
    cr_expect_eq(messages_left(&scene), 0);
    cr_expect_eq(shard_expiry_wake_ms(scene.shard), UINT64_MAX);
}
