/* Goal: a shard says that it may sleep only when nobody needs it, tells metadata the truth when it
 * does, and its messages age meanwhile. Method: one shard with peers in memory. */
#include "base/text.h"
#include "compute/shard/core/lite/core_lite.h"
#include "compute/shard/shard_sleep.h"
#include "compute/shard/tests/shard_scene.h"

#define AFTER_MS     5000u
#define RETENTION_MS 3600000u

static struct scene scene;
static bool is_done;

static void begin(void)
{
    scene_open(&scene, 41, 3);
    scene.format = SLEEP_FORMAT;
    scene.retention_ms = RETENTION_MS;
    start_node(&scene);
    until_serving(&scene);
}

static void end(void)
{
    scene_close(&scene);
}

TestSuite(shard_sleep, .init = begin, .fini = end);

static bool is_idle_in(uint64_t brief_epoch)
{
    struct sleep_idle idle;

    return shard_sleep_is_idle(scene.shard, AFTER_MS, brief_epoch, &idle);
}

/* Looked at each second, as a node does. */
static bool is_idle_after(uint64_t ms)
{
    bool is_idle = is_idle_in(0);

    for (uint64_t at = 0; at < ms; at += 1000) {
        run_ms(&scene, 1000);
        is_idle = is_idle_in(0);
    }
    return is_idle;
}

static void fall_asleep(void)
{
    shard_sleep_begin(scene.shard);
    shard_close(scene.shard, true, on_closed, &scene);
    cr_assert(env_sim_run_while_not(scene.world, &scene.is_closed, 5 * SECOND_NS));
}

static void wake_after(uint64_t ms)
{
    struct meta_shard_sleep *sleep = &scene.fake->shard.sleep;

    run_ms(&scene, ms);
    *sleep = (struct meta_shard_sleep){ .kept_ms = sleep_kept_ms(sleep, ms, wall(&scene)) };
    start_shard(&scene);
    until_serving(&scene);
}

static void on_received(struct shard_op *op)
{
    (void)op;
    is_done = true;
}

static enum status receive(uint64_t client, uint64_t invisible_ms)
{
    struct shard_receive op = { .head.done = on_received,
        .group = { 5 },
        .topic = { 7 },
        .queue_count = 1,
        .queue_step = 1,
        .message_max = 1,
        .invisible_ms = invisible_ms,
        .client = client,
        .renew_ms_max = RETENTION_MS,
        .group_created_ms = 1 };

    is_done = false;
    shard_receive_submit(scene.shard, &op);
    cr_assert(env_sim_run_while_not(scene.world, &is_done, 5 * SECOND_NS));
    return op.head.status;
}

Test(shard_sleep, requests_and_waiting_polls_are_use)
{
    struct shard_interest interest = { .group = { 5 }, .topic = { 8 } };

    cr_assert(is_idle_in(scene.shard->epoch), "woken for no client");
    cr_assert(!is_idle_after(AFTER_MS - 1000));
    cr_assert(is_idle_after(1000));
    send_ok(&scene);
    cr_assert(!is_idle_in(scene.shard->epoch), "one came all the same");
    cr_assert(!is_idle_after(AFTER_MS - 1000));
    shard_clients_seen(scene.shard, &(struct shard_clients){ .period_ms = 60000 });
    cr_assert(is_idle_after(1000), "clients that only live are no use");
    shard_interest_add(scene.shard, &interest);
    cr_assert(!is_idle_after(4 * AFTER_MS));
    shard_interest_remove(&interest);
    cr_assert(is_idle_after(AFTER_MS));
}

Test(shard_sleep, only_what_is_renewed_keeps_it_awake)
{
    send_many(&scene, 2);
    cr_assert_eq(receive(0, 600000), STATUS_OK);
    cr_assert(is_idle_after(AFTER_MS));
    cr_assert_eq(receive(9, 60000), STATUS_OK);
    cr_assert(!is_idle_after(55000));
    cr_assert(is_idle_after(6000));
    fall_asleep();
    wake_after(1000);
    cr_assert_eq(receive(0, RETENTION_MS), STATUS_OK);
    cr_assert_eq(receive(0, RETENTION_MS), STATUS_NOT_FOUND);
    cr_assert(is_idle_after(AFTER_MS));
    fall_asleep();
    wake_after(600000);
    cr_assert_eq(receive(0, RETENTION_MS), STATUS_OK, "its invisible time ended in the sleep");
}

Test(shard_sleep, one_that_was_used_after_all_is_only_released)
{
    cr_assert(is_idle_after(AFTER_MS));
    send_ok(&scene);
    fall_asleep();
    cr_assert(!scene.fake->shard.sleep.is_sealed);
    cr_assert(uuid_is_zero(scene.fake->shard.owner.node));
}

Test(shard_sleep, messages_age_and_go)
{
    const struct meta_shard_sleep *told = &scene.fake->shard.sleep;
    uint64_t sent_ms = wall(&scene);

    send_ok(&scene);
    cr_assert(is_idle_after(AFTER_MS));
    fall_asleep();
    cr_assert(told->is_sealed);
    cr_assert(told->oldest_ms >= sent_ms && told->oldest_ms < sent_ms + 1000);
    wake_after(RETENTION_MS);
    cr_assert(!is_idle_in(scene.shard->epoch), "there is something to trim");
    cr_assert_eq(receive(0, 1000), STATUS_NOT_FOUND);
    cr_assert(is_idle_after(AFTER_MS));
    cr_assert_gt(scene.fake->shard.trim, 0);
    fall_asleep();
    cr_assert(told->is_sealed);
    cr_assert_eq(told->oldest_ms, 0, "nothing is left to wake for");
}

static void wake_briefly_after(uint64_t ms)
{
    wake_after(ms);
    cr_assert(is_idle_after(AFTER_MS));
    fall_asleep();
}

/* Each wake leaves a segment, also one for another shard. With a block in each, as the made-up
 * version once wrote it, they would ask for wakes for ever. */
Test(shard_sleep, wakes_for_retention_end_when_no_message_is_left, .timeout = 120)
{
    const struct meta_shard_sleep *told = &scene.fake->shard.sleep;
    const uint64_t pause_ms = RETENTION_MS / 8; /* the shortest that metadata allows */

    scene.format = FORMAT_LAST;
    send_ok(&scene);
    cr_assert(is_idle_after(AFTER_MS));
    fall_asleep();
    for (unsigned for_others = 9; for_others <= 20; for_others++) {
        unsigned own = 0;

        for (unsigned i = 0; i < for_others; i++)
            wake_briefly_after(pause_ms);
        for (; told->oldest_ms != 0; own++) {
            uint64_t due_ms = told->oldest_ms + RETENTION_MS + 1000;

            cr_assert_lt(own, 2, "it asks again and again, after %u wakes for others", for_others);
            wake_briefly_after(u64_max(pause_ms, due_ms - u64_min(due_ms, wall(&scene))));
        }
    }
}

/* Eight are worth a trim. Metadata puts the next owner's segment in the place of an empty one. */
Test(shard_sleep, seven_segments_and_an_empty_one_ask_for_no_wake)
{
    for (unsigned i = 0; i < 7; i++) {
        (void)shard_core_barrier(&scene.shard->core);
        shard_turn_later(scene.shard);
        cr_assert(is_idle_after(AFTER_MS));
        fall_asleep();
        wake_after(1000);
    }
    cr_assert_eq(scene.shard->segments.count, 8);
    cr_assert(is_idle_after(AFTER_MS));
    fall_asleep();
    cr_assert(scene.fake->shard.sleep.is_sealed);
    cr_assert_eq(scene.fake->shard.sleep.oldest_ms, 0, "it asks for a wake that trims nothing");
}

Test(shard_sleep, one_with_many_segments_stays_awake)
{
    scene.limits.age_segments_max = 4;
    for (unsigned i = 0; i < 3; i++) {
        send_many(&scene, 1);
        cr_assert(is_idle_after(AFTER_MS), "%u", i);
        fall_asleep();
        wake_after(1000);
    }
    cr_assert(!is_idle_after(2 * AFTER_MS));
}

#define LITE_TTL_MS 600000u
#define LITE_COUNT  (2 * CORE_LITE_SWEEP_MAX + 5)

/* A message for each of more lite topics than two sweeps end. */
static void make_lite_topics(void)
{
    scene.format = FORMAT_TYPES;
    scene.lite_ttl_ms = LITE_TTL_MS;
    for (unsigned i = 0; i < LITE_COUNT; i++) {
        char name[16];

        (void)text_format(name, sizeof(name), "s%u", i);
        struct one_send one = { .message = { .message_type = META_TOPIC_LITE,
                                    .lite_topic = bytes_from_text(name) } };
        one.op = (struct shard_send){
            .topic = { 7 }, .messages = &one.message, .message_count = 1, .head.done = on_one
        };
        shard_send_submit(scene.shard, &one.op);
        cr_assert(env_sim_run_while_not(scene.world, &one.is_done, 5 * SECOND_NS));
        cr_assert_eq(one.op.head.status, STATUS_OK);
    }
}

Test(shard_sleep, lite_topics_that_expired_meanwhile_are_gone_when_it_serves)
{
    make_lite_topics();
    cr_assert(is_idle_after(AFTER_MS));
    fall_asleep();
    wake_after(LITE_TTL_MS / 2);
    cr_assert_eq(scene.shard->core.state.lite.names.count, LITE_COUNT);
    cr_assert(is_idle_after(2 * AFTER_MS));
    fall_asleep();
    wake_after(LITE_TTL_MS / 2);
    cr_assert_eq(scene.shard->core.state.lite.names.count, 0);
    send_ok(&scene);
}

Test(shard_sleep, a_sweep_of_lite_topics_goes_on_to_its_end)
{
    make_lite_topics();
    run_ms(&scene, LITE_TTL_MS);
    shard_lite_sweep(scene.shard);
    cr_assert_eq(scene.shard->core.state.lite.names.count, LITE_COUNT - CORE_LITE_SWEEP_MAX);
    run_ms(&scene, 1000);
    cr_assert_eq(scene.shard->core.state.lite.names.count, 0);
}
