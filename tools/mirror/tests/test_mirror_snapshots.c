/* The rule of mirror_snapshot.h in the fake world. A classic consumer at the source sends back each
 * message of queue 0. Its retry waits for a while, and then becomes a message of the retry queue.
 * At every tick, the test checks that a failover would lose none of them. */
#include <criterion/criterion.h>

#include "tools/mirror/tests/fake_world.h"

#define FAILURES_MAX 1000u

static struct fake_queue *orders, *retries, *letters;
static struct mirror_source_ops ops;
static uint64_t end_ms, delay_ms, consume_until_ms, timers_ms;
static bool are_timers_behind, are_timers_away, is_dying, is_catalog_behind;
static bool (*fake_look)(struct mirror_source *, struct mirror_catalog *, struct mirror_problem *);
/* Of each message that has failed. The offset of its retry or dead letter is its own. */
static uint64_t failed_ms[FAILURES_MAX];
static bool has_timer_here[FAILURES_MAX];

static bool timers_copy(UNUSED struct mirror_source *source, UNUSED struct admin_meta *target,
    UNUSED const struct mirror_pair *pairs, UNUSED uint32_t pair_count, bool *has_more,
    struct mirror_problem *problem)
{
    uint64_t began_ms = mirror_copy_now_ms(&fake.run.copy);

    fake_sleep(300); /* retries that become due meanwhile are not copied as timers */
    *has_more = are_timers_behind;
    *problem = (struct mirror_problem){ .code = ADMIN_UNREACHABLE, .why = "a shard is down" };
    if (are_timers_behind || are_timers_away)
        return !are_timers_away;
    for (uint64_t i = retries->max_offset; !is_dying && i < orders->commit; i++)
        has_timer_here[i] = true;
    timers_ms = began_ms;
    return true;
}

static uint64_t timers_copied_ms(
    UNUSED struct mirror_source *source, UNUSED const struct mirror_topic *topic)
{
    return timers_ms;
}

static uint64_t lag_ms(void)
{
    return orders->cursor.lag_ms + fake_now_ms() - orders->reported_ms;
}

static void tick(uint64_t age_ms)
{
    const struct fake_queue *second = is_dying ? letters : retries;

    for (uint64_t i = 0; orders->position != FAKE_NO_POSITION && i < orders->position; i++)
        cr_assert(has_timer_here[i] || (second->has_lane && i < second->cursor.next),
            "a failover would lose message %d", (int)i);
    if (age_ms < consume_until_ms && orders->commit < FAILURES_MAX) {
        failed_ms[orders->commit++] = fake_now_ms();
        letters->max_offset += is_dying;
    }
    while (!is_dying && retries->max_offset < orders->commit &&
           failed_ms[retries->max_offset] + delay_ms <= fake_now_ms())
        retries->max_offset++;
    if (age_ms >= end_ms && !fake.run.is_interrupted)
        mirror_run_interrupt(&fake.run);
}

static void begin(void)
{
    fake_begin();
    orders = fake_topic_add("orders", MIRROR_TOPIC, 2, FAILURES_MAX)->queues + 1;
    retries = fake_topic_add("%RETRY%" FAKE_GROUP, MIRROR_RETRY, 2, 0)->queues;
    letters = fake_topic_add("%DLQ%" FAKE_GROUP, MIRROR_DEAD, 2, 0)->queues;
    orders->commit = 0;
    ops = *fake.source.ops;
    ops.copy_extras = timers_copy;
    ops.timers_copied_ms = timers_copied_ms;
    fake.source = (struct mirror_source){ .ops = &ops, .is_tidemq = true };
    delay_ms = 100;
    consume_until_ms = 15000;
    end_ms = 20000;
}

static void follow(void)
{
    if (fake.on_tick == NULL)
        fake.on_tick = tick;
    cr_assert_eq(fake_run((struct mirror_run){ 0 }), ADMIN_DONE, "%s", fake.said);
}

TestSuite(mirror_snapshots, .init = begin, .fini = fake_end);

static void tick_watches_the_position(uint64_t age_ms)
{
    if (age_ms >= 5000 && age_ms < consume_until_ms) {
        cr_assert_lt(orders->commit - orders->position, 40, "the traffic starves the position");
        cr_assert_geq(lag_ms() + 200, fake_now_ms() - failed_ms[orders->position]);
    }
    tick(age_ms);
}

Test(mirror_snapshots, retries_that_become_due_between_two_rounds_are_not_lost)
{
    fake.on_tick = tick_watches_the_position;
    follow();
    cr_assert_eq(orders->position, orders->commit);
    cr_assert_lt(lag_ms(), 2000);
}

static void tick_holds_the_timers(uint64_t age_ms)
{
    are_timers_behind = age_ms >= 4000 && age_ms < 80000;
    are_timers_away = age_ms >= 85000 && age_ms < 160000;
    if (age_ms == 159000)
        cr_assert_gt(lag_ms(), 70000);
    tick(age_ms);
}

Test(mirror_snapshots, positions_wait_for_the_waiting_retries_without_a_limit)
{
    delay_ms = 3600000;
    consume_until_ms = 90000;
    end_ms = 170000;
    fake.on_tick = tick_holds_the_timers;
    follow();
    cr_assert_eq(orders->position, orders->commit);
}

Test(mirror_snapshots, a_restarted_mirror_keeps_the_position_until_it_has_the_retries)
{
    delay_ms = 3600000;
    consume_until_ms = 5000;
    follow();
    uint64_t position = orders->position;
    cr_assert_gt(position, 0);
    are_timers_behind = true;
    timers_ms = 0;
    follow();
    cr_assert_gt(orders->commit, position);
    cr_assert_eq(orders->position, position);
    cr_assert_gt(lag_ms(), 19000);
}

Test(mirror_snapshots, a_group_that_has_to_wait_is_put_at_the_beginning)
{
    delay_ms = 3600000;
    are_timers_behind = true;
    follow();
    cr_assert_eq(orders->position, 0);
}

static void tick_cuts_the_letters(uint64_t age_ms)
{
    fake.is_shard_down[0] = age_ms >= 4000 && age_ms < 30000;
    if (age_ms == 29000)
        cr_assert_gt(lag_ms(), 24000, "the topic's own shard is up, but it has to show the lag");
    tick(age_ms);
}

Test(mirror_snapshots, a_position_does_not_pass_a_dead_letter_that_is_not_copied)
{
    is_dying = true;
    end_ms = 45000;
    fake.on_tick = tick_cuts_the_letters;
    follow();
    cr_assert_eq(orders->position, orders->commit);
}

Test(mirror_snapshots, positions_follow_a_reset_and_are_copied_in_dead_letters)
{
    is_dying = true;
    follow();
    consume_until_ms = 0;
    orders->commit = 3;
    letters->commit = 5;
    cr_assert_eq(fake_run((struct mirror_run){ .is_until_caught_up = true }), ADMIN_DONE);
    cr_assert_eq(orders->position, 3);
    cr_assert_eq(letters->position, 5);
}

static bool look_with_news(
    struct mirror_source *source, struct mirror_catalog *catalog, struct mirror_problem *problem)
{
    catalog->is_outdated = catalog->is_outdated || is_catalog_behind;
    return fake_look(source, catalog, problem);
}

static void tick_hides_a_topic(uint64_t age_ms)
{
    static uint64_t known_count;

    is_catalog_behind = age_ms >= 4000 && age_ms < 12000;
    if (age_ms == 4200)
        known_count = letters->max_offset;
    if (age_ms == 11900) {
        cr_assert_leq(letters->cursor.next, known_count, "their topic may be missing here");
        cr_assert_gt(lag_ms(), 7500);
    }
    tick(age_ms);
}

Test(mirror_snapshots, an_outdated_catalog_holds_dead_letters_back_and_counts_as_lag)
{
    is_dying = true;
    fake_look = ops.look;
    ops.look = look_with_news;
    fake.on_tick = tick_hides_a_topic;
    follow();
    cr_assert_eq(letters->cursor.next, letters->max_offset);
    cr_assert_lt(lag_ms(), 2000);
}

static uint64_t due_ms; /* of a timer that the source does not fire; 0: there is none */

static bool look_at_late_timers(
    struct mirror_source *source, struct mirror_catalog *catalog, struct mirror_problem *problem)
{
    bool is_seen = fake_look(source, catalog, problem);

    catalog->topics[0].overdue_ms = due_ms == 0 ? 5 : fake_now_ms() - due_ms;
    return is_seen;
}

static void tick_stalls_a_timer(uint64_t age_ms)
{
    if (age_ms == 4000 || age_ms == 19000)
        cr_assert_lt(lag_ms(), 3500, "timers that fire a little late starve no snapshot");
    if (age_ms == 14000)
        cr_assert_gt(lag_ms(), 9000);
    if (age_ms == 4000 || age_ms == 14000)
        due_ms = age_ms == 4000 ? fake_now_ms() : 0;
    tick(age_ms);
}

Test(mirror_snapshots, a_delayed_message_that_is_overdue_at_the_source_counts_as_lag)
{
    consume_until_ms = 0;
    fake_look = ops.look;
    ops.look = look_at_late_timers;
    fake.on_tick = tick_stalls_a_timer;
    follow();
}

static void tick_hides_a_shard(uint64_t age_ms)
{
    static uint64_t commit;

    fake.may_lack_shards = age_ms >= 4000 && age_ms < 12000;
    if (age_ms == 4000)
        commit = orders->commit;
    if (fake.may_lack_shards) {
        cr_assert_leq(orders->position, commit, "a later retry may be in the unknown shard");
        cr_assert_geq(lag_ms() + 200, age_ms - 4000);
    }
    tick(age_ms);
}

Test(mirror_snapshots, positions_and_the_lag_wait_while_the_source_may_have_another_shard)
{
    fake.on_tick = tick_hides_a_shard;
    follow();
    cr_assert_eq(orders->position, orders->commit);
}
