/* Whole runs against the source and the target of fake_world.h, in simulated time. That target
 * checks every message, so the tests here look only at cursors, exit codes and what was said. */
#include <criterion/criterion.h>

#include "tools/mirror/tests/fake_world.h"

#define ONCE   ((struct mirror_run){ .is_until_caught_up = true })
#define FOLLOW ((struct mirror_run){ 0 })

#define assert_exit(options, code)                                                                 \
    do {                                                                                           \
        int exit_code = fake_run(options);                                                         \
        cr_assert_eq(exit_code, code, "exit code %d after: %s", exit_code, fake.said);             \
    } while (0)
#define assert_said_once(text) cr_assert_eq(fake_said_count(text), 1, "it said: %s", fake.said)

TestSuite(mirror_run, .init = fake_begin, .fini = fake_end);

static struct fake_topic *const orders = &fake.topics[0];
static struct fake_topic *const second = &fake.topics[1];
static struct fake_topic *const third = &fake.topics[2];

static bool has_any(UNUSED const void *context, UNUSED struct bytes topic)
{
    return true;
}

#define ACCEPTING ((struct mirror_run){ .is_until_caught_up = true, .losses = { has_any, NULL } })

static bool is_copied(const struct fake_topic *topic)
{
    for (uint32_t i = 0; i < topic->queue_count; i++) {
        if (!topic->queues[i].has_lane ||
            topic->queues[i].cursor.next != topic->queues[i].max_offset)
            return false;
    }
    return true;
}

static void produce(struct fake_topic *topic, uint64_t count)
{
    for (uint32_t i = 0; i < topic->queue_count; i++)
        topic->queues[i].max_offset += count;
}

/* Returns the lag that the target shows. */
static uint64_t lag_ms(const struct fake_queue *queue)
{
    return queue->cursor.lag_ms + fake_now_ms() - queue->reported_ms;
}

static void interrupt_at(uint64_t age_ms, uint64_t at_ms)
{
    if (age_ms == at_ms)
        mirror_run_interrupt(&fake.run);
}

/* ---- copying --------------------------------------------------------------------------------- */

Test(mirror_run, topics_groups_positions_and_dead_letters_are_copied)
{
    fake_topic_add("orders", MIRROR_TOPIC, 4, 10000)->queues[1].min_offset = 700;
    fake_topic_add("%DLQ%" FAKE_GROUP, MIRROR_DEAD, 2, 0)->queues[1].max_offset = 3;
    orders->queues[1].commit = 900;
    assert_exit(ONCE, ADMIN_DONE);
    cr_assert(is_copied(orders));
    cr_assert(bytes_equal_text(fake_row("orders")->topic.mirror_queues, "broker-a:2,broker-b:2"));
    cr_assert_eq(orders->queues[1].cursor.copied_count, 9300);
    cr_assert_eq(orders->queues[1].cursor.skipped_count, 0);
    cr_assert_eq(orders->queues[1].position, 900);
    cr_assert_eq(orders->queues[0].position, FAKE_NO_POSITION);
    cr_assert_not(second->queues[0].has_lane, "an empty queue of dead letters needs no lane");
    cr_assert_eq(second->queues[1].cursor.next, 3);
    cr_assert_eq(second->queues[1].cursor.lane.topic.value,
        topic_dead(fake_row(FAKE_GROUP)->group.id).value);
    cr_assert_eq(second->queues[1].origin, fake_row("orders")->topic.id.value);
    cr_assert_eq(fake.run.copy.copied_count, 39303);
    assert_exit(ONCE, ADMIN_DONE);
    cr_assert_eq(fake.run.copy.copied_count, 0);
    cr_assert_eq(fake_said_count("lease"), 0, "a clean exit gives the leases back");
}

static void tick_interrupts_soon(uint64_t age_ms)
{
    interrupt_at(age_ms, MIRROR_LEASE_MS + 800);
}

Test(mirror_run, lost_appends_lost_answers_and_restarts_store_each_message_once)
{
    fake_topic_add("orders", MIRROR_TOPIC, 4, 40000)->queues[0].commit = 39000;
    fake.fault_in_hundred = 40;
    fake.is_killed = true;
    for (int i = 0; i < 3; i++) {
        fake.on_tick = tick_interrupts_soon;
        assert_exit((struct mirror_run){ .bytes_per_s = 2u << 20 }, ADMIN_DONE);
        cr_assert_not(is_copied(orders));
    }
    assert_exit(ONCE, ADMIN_DONE);
    assert_said_once("waiting for the lease");
    cr_assert(is_copied(orders));
    cr_assert_eq(orders->queues[3].cursor.copied_count, 40000);
    cr_assert_eq(orders->queues[0].position, 39000);
}

static void tick_produces(UNUSED uint64_t age_ms)
{
    produce(orders, 20);
}

Test(mirror_run, until_caught_up_ends_while_producers_go_on)
{
    fake_topic_add("orders", MIRROR_TOPIC, 2, 20000);
    fake.on_tick = tick_produces;
    assert_exit(
        ((struct mirror_run){ .is_until_caught_up = true, .bytes_per_s = 500000 }), ADMIN_DONE);
    cr_assert_gt(orders->queues[0].cursor.next, 22000, "later passes copy what arrived meanwhile");
    cr_assert_lt(orders->queues[0].max_offset - orders->queues[0].cursor.next, 600);
}

static void tick_watches_the_rate(uint64_t age_ms)
{
    if (age_ms == 5000)
        produce(second, 10);
    if (age_ms == 7000)
        cr_assert(is_copied(second), "a backlog must not starve another topic");
    interrupt_at(age_ms, 20000);
}

Test(mirror_run, the_rate_is_kept_and_shared_fairly)
{
    fake_topic_add("orders", MIRROR_TOPIC, 4, 1000000)->body_bytes = 10000;
    fake_topic_add("payments", MIRROR_TOPIC, 2, 0);
    fake.on_tick = tick_watches_the_rate;
    assert_exit((struct mirror_run){ .bytes_per_s = 1000000 }, ADMIN_DONE);
    cr_assert_leq(fake.read_bytes, 20500000);
    cr_assert_geq(fake.read_bytes, 18000000);
    for (uint32_t i = 0; i < 4; i++)
        cr_assert_gt(orders->queues[i].cursor.next, 400);
}

static void tick_watches_the_turns(UNUSED uint64_t age_ms)
{
    for (uint32_t i = 0; i < orders->queue_count && !is_copied(second); i++)
        cr_assert_leq(orders->queues[i].cursor.next, 2);
}

Test(mirror_run, large_messages_take_turns_with_many_small_queues)
{
    fake_topic_add("videos", MIRROR_TOPIC, 32, 4)->body_bytes = BODY_BYTES_MAX;
    fake_topic_add("wide", MIRROR_TOPIC, 2000, 1);
    fake.round_trip_ms = 100;
    fake.on_tick = tick_watches_the_turns;
    assert_exit(ONCE, ADMIN_DONE);
    cr_assert(is_copied(orders) && is_copied(second));
}

static void tick_floods(uint64_t age_ms)
{
    if (age_ms == 3000) {
        fake.is_shard_down[0] = fake.is_shard_down[1] = true;
        produce(orders, 3);
        produce(second, 1);
    }
    if (age_ms == 4500)
        fake.is_shard_down[0] = fake.is_shard_down[1] = false;
    if (age_ms > 4500 && is_copied(orders) && is_copied(second))
        mirror_run_interrupt(&fake.run);
}

/* All queues get messages in the same moment, while the target takes none. */
Test(mirror_run, memory_is_bounded_with_many_queues_and_the_largest_messages)
{
    fake_topic_add("orders", MIRROR_TOPIC, FAKE_QUEUES_MAX, 0);
    fake_topic_add("videos", MIRROR_TOPIC, 40, 0)->body_bytes = BODY_BYTES_MAX;
    fake.on_tick = tick_floods;
    assert_exit(FOLLOW, ADMIN_DONE);
    cr_assert_lt(fake.env->mem->peak_bytes, 56u << 20);
}

static void tick_watches_the_lag(uint64_t age_ms)
{
    produce(orders, 60);
    for (uint32_t i = 0; age_ms > 3000 && i < 8; i++) {
        cr_assert_lt(lag_ms(&orders->queues[i]), 1500);
        cr_assert_lt(lag_ms(&second->queues[i]), 2000);
    }
    interrupt_at(age_ms, 20000);
}

Test(mirror_run, a_distant_source_is_followed_closely)
{
    fake_topic_add("orders", MIRROR_TOPIC, 8, 0);
    fake_topic_add("idle", MIRROR_TOPIC, 8, 5);
    fake.round_trip_ms = 100;
    fake.source.is_tidemq = true;
    fake.on_tick = tick_watches_the_lag;
    assert_exit(FOLLOW, ADMIN_DONE);
    assert_said_once("following the source");
}

static void tick_slows_the_looks(uint64_t age_ms)
{
    fake.look_ms = age_ms >= 2000 ? 9000 : 0;
    if (age_ms >= 2000 && !fake.run.is_interrupted) {
        cr_assert_lt(orders->queues[0].max_offset - orders->queues[0].cursor.next, 10);
        cr_assert_lt(fake_now_ms() - second->queues[0].leased_ms, 1000);
    }
    produce(orders, 1);
    interrupt_at(age_ms, 30000);
}

Test(mirror_run, slow_control_calls_stall_neither_messages_nor_leases)
{
    fake_topic_add("orders", MIRROR_TOPIC, 2, 0);
    fake_topic_add("idle", MIRROR_TOPIC, 2, 0);
    fake.on_tick = tick_slows_the_looks;
    assert_exit(FOLLOW, ADMIN_DONE);
}

static void tick_moves_the_group(uint64_t age_ms)
{
    if (age_ms == 3000) {
        cr_assert_eq(orders->queues[0].position_count, 1, "an unchanged position is not sent");
        orders->queues[0].commit = 20; /* a reset at the source */
    }
    if (age_ms == 6000) {
        cr_assert_eq(orders->queues[0].position, 20);
        fake.member_count = 0;
    }
    if (age_ms == 9000) {
        cr_assert_not(second->queues[0].has_lane, "the group may still return to the source");
        orders->queues[0].has_moved = true;
    }
    interrupt_at(age_ms, 12000);
}

Test(mirror_run, retries_begin_at_their_commit_once_the_group_has_moved)
{
    fake_topic_add("orders", MIRROR_TOPIC, 2, 100)->queues[0].commit = 50;
    fake_topic_add("%RETRY%" FAKE_GROUP, MIRROR_RETRY, 2, 10)->queues[0].commit = 7;
    fake.member_count = 1;
    fake.on_tick = tick_moves_the_group;
    assert_exit(FOLLOW, ADMIN_DONE);
    cr_assert_eq(second->queues[0].cursor.copied_count, 3);
    cr_assert_eq(second->queues[1].cursor.copied_count, 10);
    cr_assert_eq(second->queues[0].position, FAKE_NO_POSITION);
}

Test(mirror_run, retries_of_a_tidemq_source_are_copied_all_along)
{
    fake_topic_add("orders", MIRROR_TOPIC, 2, 100);
    fake_topic_add("%RETRY%" FAKE_GROUP, MIRROR_RETRY, 2, 10)->queues[0].commit = 7;
    fake.member_count = 1;
    fake.source.is_tidemq = true;
    assert_exit(ONCE, ADMIN_DONE);
    cr_assert_eq(second->queues[0].cursor.copied_count, 10);
    cr_assert_eq(second->queues[0].position, 7);
}

/* ---- outages --------------------------------------------------------------------------------- */

static void tick_cuts_the_source(uint64_t age_ms)
{
    fake.is_source_down = age_ms >= 5000 && age_ms < 605000;
    if (age_ms == 600000) {
        cr_assert_geq(lag_ms(&orders->queues[0]), 595000, "an idle queue must not look fresh");
        produce(orders, 5000);
    }
    interrupt_at(age_ms, 620000);
}

Test(mirror_run, a_follower_outlasts_a_cut_and_says_so_once)
{
    fake_topic_add("orders", MIRROR_TOPIC, 2, 10);
    fake.on_tick = tick_cuts_the_source;
    assert_exit(FOLLOW, ADMIN_DONE);
    assert_said_once("waiting for the source");
    assert_said_once("the source answers again");
    cr_assert(is_copied(orders));
    cr_assert_lt(lag_ms(&orders->queues[0]), 2000);
}

static bool has_timers_left;

static bool copy_timers(UNUSED struct mirror_source *source, UNUSED struct admin_meta *target,
    UNUSED const struct mirror_pair *pairs, UNUSED uint32_t pair_count, bool *has_more,
    UNUSED struct mirror_problem *problem)
{
    fake_sleep(100);
    *has_more = has_timers_left;
    return true;
}

static void tick_copies_timers(uint64_t age_ms)
{
    has_timers_left = age_ms < 20000;
    if (age_ms == 19000) {
        cr_assert(is_copied(orders));
        cr_assert_gt(lag_ms(&orders->queues[0]), 15000);
        cr_assert_eq(fake_said_count("caught up"), 0);
    }
    interrupt_at(age_ms, 25000);
}

Test(mirror_run, the_lag_grows_until_the_waiting_delayed_messages_are_copied)
{
    struct mirror_source_ops ops = *fake.source.ops;

    ops.copy_extras = copy_timers;
    fake.source.ops = &ops;
    has_timers_left = true;
    fake_topic_add("orders", MIRROR_TOPIC, 2, 10);
    fake.on_tick = tick_copies_timers;
    assert_exit(FOLLOW, ADMIN_DONE);
    assert_said_once("caught up");
    cr_assert_lt(lag_ms(&orders->queues[0]), 2000);
}

static void tick_delays_a_retry(uint64_t age_ms)
{
    fake.is_shard_down[0] = age_ms >= 5000 && age_ms < 30000;
    if (age_ms == 6000) {
        second->queues[0].max_offset++;
        orders->queues[1].commit = 8;
    }
    if (age_ms == 29000)
        cr_assert_eq(orders->queues[1].position, 3, "its shard is up, but the retry's is not");
    interrupt_at(age_ms, 45000);
}

Test(mirror_run, a_position_does_not_pass_a_message_whose_retry_is_not_copied)
{
    fake_topic_add("orders", MIRROR_TOPIC, 2, 10)->queues[1].commit = 3;
    fake_topic_add("%RETRY%" FAKE_GROUP, MIRROR_RETRY, 2, 1);
    fake.source.is_tidemq = true;
    fake.on_tick = tick_delays_a_retry;
    assert_exit(FOLLOW, ADMIN_DONE);
    cr_assert(is_copied(second));
    cr_assert_eq(orders->queues[1].position, 8);
}

static void tick_cuts_a_shard(uint64_t age_ms)
{
    fake.is_shard_down[0] = age_ms >= 2000 && age_ms < 30000;
    if (age_ms == 2000) {
        produce(orders, 3000);
        orders->queues[1].commit = 2500;
    }
    if (age_ms == 29000) {
        cr_assert_eq(orders->queues[1].cursor.next, 3000, "the other shard goes on");
        cr_assert_eq(orders->queues[1].position, 2500);
    }
    interrupt_at(age_ms, 40000);
}

Test(mirror_run, a_shard_that_is_down_holds_back_only_its_own_queues)
{
    fake_topic_add("orders", MIRROR_TOPIC, 8, 0)->body_bytes = 10000;
    fake.on_tick = tick_cuts_a_shard;
    assert_exit(FOLLOW, ADMIN_DONE);
    assert_said_once("waiting for the target");
    cr_assert(is_copied(orders));
}

Test(mirror_run, a_start_gives_up_and_changes_nothing)
{
    fake_topic_add("orders", MIRROR_TOPIC, 2, 10);
    fake.is_source_down = true;
    assert_exit(FOLLOW, ADMIN_UNREACHABLE);
    fake.is_source_down = false;
    fake.broker_b = FAKE_SILENT;
    assert_exit(FOLLOW, ADMIN_UNREACHABLE);
    assert_said_once("broker-b");
    cr_assert(fake_row("orders") == NULL && fake_row(FAKE_GROUP) == NULL);
}

static void tick_brings_the_broker_back(uint64_t age_ms)
{
    if (age_ms == 30000)
        fake.broker_b = FAKE_UP;
    interrupt_at(age_ms, 40000);
}

Test(mirror_run, a_lost_broker_is_an_outage_and_no_change_of_the_queues)
{
    fake_topic_add("orders", MIRROR_TOPIC, 4, 10);
    assert_exit(ONCE, ADMIN_DONE);
    produce(orders, 10);
    fake.broker_b = FAKE_UNREGISTERED;
    assert_exit(ONCE, ADMIN_UNREACHABLE);
    assert_said_once("broker broker-b is down");
    cr_assert(orders->queues[1].cursor.next == 20 && orders->queues[2].cursor.next == 10);
    fake.on_tick = tick_brings_the_broker_back;
    assert_exit(FOLLOW, ADMIN_DONE);
    cr_assert(is_copied(orders));
}

/* ---- bad input ------------------------------------------------------------------------------- */

Test(mirror_run, refused_topics_stay_untouched_and_the_others_are_copied)
{
    const struct meta_row row = { .table = META_TABLE_TOPIC,
        .topic = { .name = BYTES_LITERAL("orders"), .queue_count = 2 } };

    fake_topic_add("orders", MIRROR_TOPIC, 2, 10);
    fake.filled_topic = fake_row_add(row)->topic.id.value;
    assert_exit(FOLLOW, ADMIN_CONFLICT);
    cr_assert_null(fake_row(FAKE_GROUP));
    fake_topic_add("bad.name", MIRROR_TOPIC, 2, 10);
    fake_topic_add("payments", MIRROR_TOPIC, 2, 10);
    cr_assert_neq(fake_run(ONCE), ADMIN_DONE);
    assert_said_once("topic orders: the topic already has messages");
    assert_said_once("topic bad.name: TideMQ does not allow");
    cr_assert(fake_row("orders")->topic.mirror == META_MIRROR_NONE && fake_row("bad.name") == NULL);
    cr_assert(is_copied(third));
    second->is_deleted = true;
    fake.filled_topic = 0;
    assert_exit(ONCE, ADMIN_DONE);
    cr_assert(is_copied(orders), "an empty topic with as many queues is used");
}

Test(mirror_run, expired_messages_stop_the_topic_until_their_loss_is_accepted)
{
    fake_topic_add("orders", MIRROR_TOPIC, 2, 10);
    fake_topic_add("payments", MIRROR_TOPIC, 2, 10);
    assert_exit(ONCE, ADMIN_DONE);
    produce(orders, 90);
    produce(second, 90);
    orders->queues[1].min_offset = 40;
    assert_exit(ONCE, ADMIN_CONFLICT);
    assert_said_once("the 30 messages at offsets 10 to 39 of queue broker-b/0 expired");
    assert_said_once("--accept-loss 'orders'");
    cr_assert(orders->queues[1].cursor.next == 10 && is_copied(second));
    assert_exit(ACCEPTING, ADMIN_DONE);
    cr_assert(is_copied(orders));
    cr_assert(orders->queues[1].cursor.skipped_count == 30 && fake.run.copy.skipped_count == 30);
}

Test(mirror_run, a_topic_stops_right_before_a_message_that_cannot_be_stored)
{
    fake_topic_add("orders", MIRROR_TOPIC, 2, 100)->queues[0].corrupt_offset = 99;
    fake_topic_add("payments", MIRROR_TOPIC, 2, 100)->queues[0].refused_offset = 60;
    fake_topic_add("videos", MIRROR_TOPIC, 2, 1)->body_bytes = BODY_BYTES_MAX + 1;
    assert_exit(ONCE, ADMIN_CONFLICT);
    cr_assert_eq(fake_said_count("cannot be stored"), 3, "%s", fake.said);
    cr_assert(orders->queues[0].cursor.next == 99 && second->queues[0].cursor.next == 60);
    assert_exit(ACCEPTING, ADMIN_DONE);
    cr_assert(is_copied(orders) && is_copied(second) && is_copied(third));
    cr_assert_eq(fake.run.copy.skipped_count, 4);
    assert_exit(ONCE, ADMIN_DONE); /* the accepted loss right before a cursor is no new problem */
}

Test(mirror_run, a_source_that_is_no_longer_the_same_is_refused)
{
    fake_topic_add("orders", MIRROR_TOPIC, 2, 100);
    assert_exit(ONCE, ADMIN_DONE);
    orders->queues[0].max_offset = 90;
    assert_exit(ONCE, ADMIN_CONFLICT);
    assert_said_once("ends at offset 90 at the source, but the copy has reached 100");
    orders->queues[0].max_offset = 200;
    orders->queues[0].history++;
    orders->queues[0].commit = 80;
    assert_exit(ONCE, ADMIN_CONFLICT);
    assert_said_once("offset 99 of queue broker-a/0 is not the one that was copied");
    cr_assert(orders->queues[0].cursor.next == 100 && orders->queues[0].position_count == 0);
    fake.identity = "rocketmq two";
    assert_exit(FOLLOW, ADMIN_CONFLICT);
    assert_said_once("a mirror of rocketmq one, but this source is rocketmq two");
}

static void tick_adds_queues(uint64_t age_ms)
{
    if (age_ms == 2000) { /* the second queue of broker-a takes the place of broker-b's first */
        orders->queues[2] = orders->queues[1];
        orders->queues[1] = orders->queues[3];
        orders->queue_count = 4;
    }
    if (age_ms == 12000)
        produce(orders, 10);
    interrupt_at(age_ms, 30000);
}

Test(mirror_run, the_known_queues_are_still_copied_when_the_source_adds_some)
{
    fake_topic_add("orders", MIRROR_TOPIC, 2, 0);
    fake.on_tick = tick_adds_queues;
    assert_exit(FOLLOW, ADMIN_CONFLICT);
    assert_said_once("from broker-a:1,broker-b:1 to broker-a:2,broker-b:2");
    cr_assert_eq(fake_said_count("goes on"), 0);
    cr_assert(orders->queues[0].cursor.next == 10 && orders->queues[2].cursor.next == 10);
    cr_assert(!orders->queues[1].has_lane && !orders->queues[3].has_lane);
}

static void tick_restarts_a_broker_with_less(uint64_t age_ms)
{
    fake.broker_b = age_ms >= 2000 && age_ms < 4000 ? FAKE_SILENT : FAKE_UP;
    if (age_ms == 3000) {
        orders->queues[1].history++;
        orders->queues[1].max_offset += 5;
    }
}

Test(mirror_run, a_broker_that_returns_with_other_messages_is_noticed)
{
    fake_topic_add("orders", MIRROR_TOPIC, 2, 100);
    fake.on_tick = tick_restarts_a_broker_with_less;
    assert_exit(FOLLOW, ADMIN_CONFLICT);
    assert_said_once("is not the one that was copied");
}

static void tick_changes_the_topics(uint64_t age_ms)
{
    if (age_ms == 2000)
        fake_topic_add("refunds", MIRROR_TOPIC, 2, 10);
    if (age_ms == 10000) {
        fake_row_delete("orders");
        produce(orders, 1);
        second->is_deleted = true;
    }
    if (age_ms == 30000)
        produce(third, 10);
    interrupt_at(age_ms, 32000);
}

Test(mirror_run, a_follower_meets_new_and_deleted_topics)
{
    fake_topic_add("orders", MIRROR_TOPIC, 2, 10);
    fake_topic_add("payments", MIRROR_TOPIC, 2, 10);
    fake.on_tick = tick_changes_the_topics;
    assert_exit(FOLLOW, ADMIN_NOT_FOUND);
    assert_said_once("topic refunds: copying begins");
    cr_assert_eq(fake_said_count("waiting for the"), 0, "a deletion is no outage: %s", fake.said);
    assert_said_once("topic orders stopped: the topic was deleted here");
    assert_said_once("topic payments: the source no longer lists");
    cr_assert(fake_row("orders") == NULL && fake_row("payments") != NULL && is_copied(third));
}

static void tick_starts_a_rival(uint64_t age_ms)
{
    if (age_ms == 8000)
        fake.rival_until_ms = UINT64_MAX;
}

Test(mirror_run, a_second_mirror_is_refused_and_names_the_first)
{
    fake_topic_add("orders", MIRROR_TOPIC, 2, 10);
    fake.on_tick = tick_starts_a_rival; /* as if this mirror had been paused meanwhile */
    assert_exit(FOLLOW, ADMIN_CONFLICT);
    assert_said_once("another mirror is copying this topic: elsewhere, pid 7");
    fake_topic_add("payments", MIRROR_TOPIC, 2, 10);
    assert_exit(FOLLOW, ADMIN_CONFLICT);
    assert_said_once("another mirror is copying this topic: elsewhere, pid 7");
    cr_assert_null(fake_row("payments"), "a refused start changes nothing");
}

static void tick_watches_the_memory(uint64_t age_ms)
{
    static uint64_t early_bytes;

    produce(orders, 1);
    orders->queues[0].commit = orders->queues[0].cursor.next;
    mem_settle(fake.env->mem);
    if (age_ms < 20000)
        early_bytes = u64_max(early_bytes, fake.env->mem->used_bytes);
    cr_assert_lt(fake.env->mem->used_bytes, early_bytes + (32u << 10));
    interrupt_at(age_ms, 900000);
}

Test(mirror_run, a_follower_does_not_grow)
{
    fake_topic_add("orders", MIRROR_TOPIC, 2, 10);
    fake.on_tick = tick_watches_the_memory;
    assert_exit(FOLLOW, ADMIN_DONE);
}

/* ---- settings -------------------------------------------------------------------------------- */

static void source_set(
    bool is_paused, uint32_t write_count, const char *levels, uint32_t pull_count)
{
    fake.is_paused = is_paused;
    orders->write_queue_count = write_count;
    fake.delay_levels = levels;
    fake.max_pull_messages = pull_count;
}

static void target_set(
    bool is_paused, uint32_t write_count, const char *levels, uint32_t pull_count)
{
    fake_row(FAKE_GROUP)->group.is_paused = is_paused;
    fake_row("orders")->topic.write_queue_count = write_count;
    fake_row("default")->instance.delay_levels = bytes_from_text(levels);
    fake_row("default")->instance.max_pull_messages = pull_count;
}

#define assert_target(paused, write_count, levels, pull_count)                                     \
    cr_assert(fake_row(FAKE_GROUP)->group.is_paused == (paused) &&                                 \
                  fake_row("orders")->topic.write_queue_count == (write_count) &&                  \
                  bytes_equal_text(fake_row("default")->instance.delay_levels, levels) &&          \
                  fake_row("default")->instance.max_pull_messages == (pull_count),                 \
        "it said: %s", fake.said)

static void tick_changes_settings(uint64_t age_ms)
{
    if (age_ms == 2000) {
        assert_target(true, 3, "1s,1d", 100);
        target_set(false, 2, "2s", 50);
    } else if (age_ms == 14000) {
        assert_target(false, 2, "2s", 50); /* the operator's values stay until the source changes */
        source_set(false, 0, DELAY_LEVELS_DEFAULT, 32);
    } else if (age_ms == 26000) {
        assert_target(false, 0, "", 32);
        source_set(true, 1, "3s", 64);
    } else if (age_ms == 38000) {
        assert_target(true, 1, "3s", 64);
        fake_row("orders")->topic.mirror = META_MIRROR_SWITCHED;
        source_set(false, 2, "4s", 65);
    }
    interrupt_at(age_ms, 50000);
}

Test(mirror_run, settings_follow_their_changes_at_the_source_until_the_switch)
{
    fake_topic_add("orders", MIRROR_TOPIC, 4, 10)->queues[0].commit = 5;
    source_set(true, 3, "1s,1d", 100);
    fake.on_tick = tick_changes_settings;
    assert_exit(FOLLOW, ADMIN_DONE);
    assert_target(true, 1, "3s", 64);
    cr_assert_eq(orders->queues[0].position, 5);
    fake.on_tick = NULL;
    assert_exit(ONCE, ADMIN_DONE);
    assert_target(true, 1, "3s", 64);
}

Test(mirror_run, defaults_at_the_source_overwrite_only_the_rows_of_a_resumed_copy)
{
    fake_topic_add("orders", MIRROR_TOPIC, 4, 10)->queues[0].commit = 5;
    (void)fake_row_add((struct meta_row){ .table = META_TABLE_TOPIC,
        .topic = { .name = BYTES_LITERAL("orders"), .queue_count = 4 } });
    (void)fake_row_add((struct meta_row){ .table = META_TABLE_GROUP,
        .group = { .instance = fake.meta.instance.id, .name = BYTES_LITERAL(FAKE_GROUP) } });
    source_set(false, 0, DELAY_LEVELS_DEFAULT, 32);
    target_set(true, 2, "2s", 50);
    assert_exit(ONCE, ADMIN_DONE);
    assert_target(true, 2, "2s", 50);
    assert_exit(ONCE, ADMIN_DONE);
    assert_target(false, 0, "2s", 50);
    assert_said_once("group billing: resumed, as at the source");
}

Test(mirror_run, a_group_that_has_moved_is_not_paused)
{
    fake_topic_add("orders", MIRROR_TOPIC, 4, 10)->queues[0].commit = 5;
    assert_exit(ONCE, ADMIN_DONE);
    orders->queues[0].has_moved = true;
    fake.is_paused = true;
    assert_exit(ONCE, ADMIN_DONE);
    cr_assert_not(fake_row(FAKE_GROUP)->group.is_paused);
}

Test(mirror_run, settings_that_the_target_cannot_have_do_not_stop_the_copy)
{
    fake_topic_add("orders", MIRROR_TOPIC, 4, 10);
    source_set(true, 3, "1s,100d", 100);
    fake.rows[0].cluster.format = FORMAT_MIRROR;
    assert_exit(ONCE, ADMIN_DONE);
    cr_assert(is_copied(orders));
    assert_target(false, 0, "", 0);
    assert_said_once("format 17");
    fake.rows[0].cluster.format = FORMAT_SETTINGS;
    assert_exit(ONCE, ADMIN_DONE);
    assert_target(true, 3, "", 100);
    assert_said_once("--max-delay");
}
