/* Goal: delayed messages enter their queue by due time and then by send order, however many are
 * overdue, with bounded memory and few reads. Method: a core with its log in memory. A message's
 * value counts the sends, and the log's DUE records are read back. */
#include "base/assert.h"
#include "base/prng.h"
#include "compute/shard/core/retention/hold.h"
#include "compute/shard/core/tests/timer_harness.h"

#define CACHE_BYTES KIB(128)

static void begin_small(void)
{
    begin_with((struct shard_limits){ .cache_bytes_max = CACHE_BYTES });
}

TestSuite(core_due, .init = begin_small, .fini = end);

struct tally {
    uint64_t due_count, carry_count, overtaken_count;
};

static struct tally read_log(void)
{
    struct tally tally = { 0 };
    struct timer_key last = { 0 };

    harness_flush(&harness);
    for (uint64_t i = 0; i < harness.block_count; i++) {
        struct reader in = { bytes_make(harness.blocks[i].raw, harness.blocks[i].raw_bytes) };
        struct record_frame frame;
        struct record record;

        while (record_next(&in, &frame) == STATUS_OK) {
            ASSERT(record_decode(&frame, &record) == STATUS_OK);
            tally.carry_count += record.type == RECORD_CARRY;
            if (record.type != RECORD_DUE || record.message.topic.value != TOPIC)
                continue;
            struct timer_key key = { record.message.delivery_time_ms, 0 };
            memcpy(&key.number, record.message.body.base, sizeof(key.number));
            tally.overtaken_count += !timer_key_is_before(last, key);
            tally.due_count++;
            last = key;
        }
    }
    return tally;
}

static struct tally expect_in_order(uint64_t count)
{
    struct tally tally = read_log();

    cr_expect_eq(tally.due_count, count);
    cr_expect_eq(tally.overtaken_count, 0);
    cr_expect_eq(harness.core.due.merge.memory_bytes, 0);
    return tally;
}

static void send_burst(uint64_t count, uint64_t per_block, uint64_t due_ms, uint64_t spread_ms)
{
    struct prng prng;

    prng_init(&prng, count);
    for (uint64_t i = 1; i <= count; i++) {
        (void)send_at(i, due_ms + prng_below(&prng, spread_ms));
        if (i % per_block == 0)
            harness_flush(&harness);
    }
}

static void send_to_other_topic(uint64_t due_ms)
{
    struct record_message message = { .message_type = META_TOPIC_DELAY,
        .delivery_time_ms = due_ms };
    struct shard_send op = { .topic = { TOPIC + 1 }, .messages = &message, .message_count = 1 };

    cr_assert_eq(core_send(&harness.core, &op), STATUS_OK);
}

static bool has_other_come(void)
{
    return shard_state_queue(&harness.core.state, (struct topic_id){ TOPIC + 1 }, 0) != NULL;
}

/* Due messages go first, as in a shard's turn. */
static bool work_once(void)
{
    bool has_fired = step(core_due_step);

    return step(core_timer_carry) || has_fired;
}

Test(core_due, a_burst_of_many_times_the_memory_is_sorted_through_the_log)
{
    const uint64_t count = TIMER_PAGE_COUNT + 8000;

    send_burst(count, 100, START_MS + 1000, 1000);
    checkpoint();
    take_over();
    set_time(START_MS + 2000);
    for (uint64_t before = 0; step(core_due_step); before = harness.core.due.work_count) {
        cr_assert_leq(harness.core.due.merge.memory_bytes, CACHE_BYTES / 2 + KIB(16));
        cr_assert_leq(harness.core.due.work_count - before, 512, "a step is short");
    }
    struct tally tally = expect_in_order(count);
    cr_expect_gt(tally.carry_count, 0);
    cr_expect_leq(tally.carry_count, 3 * count);
    cr_expect_leq(harness.load_count, count / 4);
}

Test(core_due, a_burst_is_sorted_before_its_time_and_only_once)
{
    send_burst(5000, 100, START_MS + 60000, 1000);
    work_at(START_MS + 20000);
    cr_expect_eq(read_log().carry_count, 0);
    work_at(START_MS + 40000);
    cr_expect_eq(read_log().carry_count, 5000);
    take_over();
    work_at(START_MS + 50000);
    cr_expect_eq(read_log().carry_count, 5000, "the next owner finds it sorted");
    cr_expect_eq(due_count(), 0);
    work_at(START_MS + 62000);
    cr_expect_eq(expect_in_order(5000).carry_count, 5000);
}

Test(core_due, a_burst_of_one_time_is_not_sorted)
{
    send_burst(5000, 100, START_MS + 20000, 1);
    work_at(START_MS + 1000);
    work_at(START_MS + 20000);
    cr_expect_eq(expect_in_order(5000).carry_count, 0);
}

Test(core_due, a_preparation_gives_way_at_any_step)
{
    for (unsigned step_count = 1; step_count < 200; step_count += 7) {
        send_burst(3000, 100, START_MS + 20000, 1000);
        send_to_other_topic(START_MS + 25000);
        for (unsigned i = 0; i < step_count; i++)
            (void)step(core_due_step);
        (void)send_at(3001, START_MS + 500);
        work_at(START_MS + 500);
        cr_assert_eq(due_count(), 1);
        if (step_count % 2 == 0)
            take_over();
        work_at(START_MS + 25000);
        (void)expect_in_order(3001);
        cr_assert(has_other_come());
        end();
        begin_small();
    }
}

Test(core_due, a_backlog_that_is_in_order_is_read_once_and_not_written_again)
{
    for (uint64_t i = 1; i <= 5000; i++) {
        (void)send_at(i, START_MS + 1000 + i / 70);
        if (i % 50 == 0)
            harness_flush(&harness);
    }
    take_over();
    work_at(START_MS + 60000);
    cr_expect_eq(expect_in_order(5000).carry_count, 0);
    cr_expect_eq(harness.load_count, 100);
}

/* A walk carries the last block first. */
Test(core_due, far_ones_of_one_time_keep_their_send_order_and_near_ones_wait_for_them)
{
    const uint64_t due_ms = START_MS + DAY_MS;

    end();
    begin_with((struct shard_limits){ .cache_bytes_max = MIB(1) });
    send_burst(3000, 100, due_ms, 1);
    set_time(due_ms - 5000);
    (void)send_at(3001, due_ms + 1);
    (void)send_at(3002, due_ms);
    (void)send_at(3003, due_ms - 1);
    take_over();
    set_time(due_ms + 5);
    while (step(core_due_step))
        continue;
    cr_expect_eq(due_count(), 1);
    while (work_once())
        continue;
    cr_expect_eq(expect_in_order(3003).carry_count, 3000, "the walk is their only copy");
}

Test(core_due, small_blocks_are_read_in_the_order_of_the_log)
{
    struct timer_want want;

    send_burst(200, 1, START_MS + 1000, 500);
    take_over();
    set_time(START_MS + 2000);
    cr_assert_eq(core_due_step(&harness.core, &want), STATUS_AGAIN);
    cr_expect_eq(want.position, 0);
    struct load_plan plan;
    load_plan_begin(&plan, want.position);
    core_due_plan(&harness.core, &want, &plan);
    cr_expect(plan.is_dense);
    work_at(START_MS + 2000);
    (void)expect_in_order(200);
}

Test(core_due, owners_die_and_blocks_expire_in_the_middle_of_a_sort)
{
    struct prng prng;

    prng_init(&prng, 5);
    send_burst(6000, 40, START_MS + 1000, 300);
    set_time(START_MS + 2000);
    for (unsigned i = 0; work_once(); i++) {
        if (i == 100)
            (void)hold_ask(&harness.core, 120);
        if (harness.core.due.phase != DUE_SORTING || i > 600 || !prng_chance(&prng, 200))
            continue;
        if (prng_chance(&prng, 500))
            checkpoint();
        take_over();
    }
    (void)expect_in_order(6000);
    cr_expect_eq(harness.core.state.timers.page_count, 0);
}

Test(core_due, a_message_in_the_merge_can_be_recalled_or_lose_its_topic)
{
    (void)send_at(1, START_MS + 100);
    struct shard_recall second = send_at(2, START_MS + 200);
    (void)send_at(3, START_MS + 300);
    (void)send_at(4, START_MS + 400);
    work_at(START_MS + 100);
    cr_assert_eq(harness.core.due.merge.count, 1);
    cr_expect_eq(recall(second), STATUS_OK);
    (void)send_at(5, START_MS + 250);
    work_at(START_MS + 300);
    shard_core_forget(&harness.core, (struct topic_id){ TOPIC }, (struct group_id){ 0 });
    work_at(START_MS + 400);
    (void)expect_in_order(3);
    cr_expect_eq(core_due_at_ms(&harness.core), UINT64_MAX);
}

Test(core_due, another_topic_waits_neither_for_a_burst_nor_for_a_walk)
{
    send_burst(10000, 100, START_MS + 1000, 100);
    send_to_other_topic(START_MS + 1500);
    set_time(START_MS + 2000);
    while (!has_other_come())
        cr_assert(step(core_due_step));
    cr_expect_lt(due_count(), 2000);
    work_at(START_MS + 2000);
    (void)expect_in_order(10000);

    shard_core_forget(&harness.core, (struct topic_id){ TOPIC + 1 }, (struct group_id){ 0 });
    (void)send_at(10001, START_MS + DAY_MS);
    set_time(START_MS + DAY_MS - 1);
    (void)send_at(10002, START_MS + DAY_MS + 1);
    send_to_other_topic(START_MS + DAY_MS + 2);
    set_time(START_MS + DAY_MS + 2);
    while (step(core_due_step))
        continue;
    cr_expect(has_other_come());
    cr_expect_eq(due_count(), 10000);
}

/* For so many seconds block 0 cannot be read. */
static void work_without_first(unsigned seconds, enum status failure, bool can_write)
{
    struct timer_want want;
    enum status status;

    for (unsigned i = 0; i < seconds; i++) {
        set_time(harness.now_ms + 1000);
        while ((status = core_due_step(&harness.core, &want)) != STATUS_NOT_FOUND) {
            if (status == STATUS_AGAIN && want.position == 0)
                core_due_later(&harness.core, &want, failure);
            else if (status == STATUS_AGAIN)
                harness_load(&harness, want.position);
        }
        if (can_write)
            harness_flush(&harness);
    }
}

static void send_two(void)
{
    (void)send_at(1, START_MS + 100);
    harness_flush(&harness);
    (void)send_at(2, START_MS + 200);
    take_over();
}

Test(core_due, a_corrupt_block_delays_no_other)
{
    send_two();
    work_without_first(1, STATUS_CORRUPT, true);
    cr_expect_eq(due_count(), 1);
    work_at(harness.now_ms + 10000);
    cr_expect_eq(due_count(), 2);
}

Test(core_due, a_block_whose_replicas_are_away_is_awaited_for_30_s)
{
    send_two();
    work_without_first(30, STATUS_UNAVAILABLE, true);
    cr_expect_eq(due_count(), 0);
    cr_expect_geq(core_timer_late_ms(&harness.core), 29000);
    work_without_first(2, STATUS_UNAVAILABLE, true);
    cr_expect_eq(due_count(), 1);
    work_at(harness.now_ms + 1000);
    cr_expect_eq(due_count(), 2);
}

Test(core_due, an_outage_of_all_storage_keeps_the_order_however_long_it_is)
{
    send_two();
    work_without_first(300, STATUS_UNAVAILABLE, false);
    work_without_first(5, STATUS_UNAVAILABLE, true);
    work_at(harness.now_ms + 1000);
    (void)expect_in_order(2);
}

Test(core_due, near_ones_wait_30_s_for_a_walk_whose_replicas_are_away)
{
    const uint64_t due_ms = START_MS + DAY_MS;
    struct timer_want want;

    (void)send_at(1, due_ms);
    take_over();
    set_time(due_ms - 1);
    (void)send_at(2, due_ms + 1);
    for (uint64_t second = 1; second <= 32; second++) {
        set_time(due_ms + second * 1000);
        while (core_timer_carry(&harness.core, &want) == STATUS_OK)
            continue;
        core_timer_carry_later(&harness.core, &want, STATUS_UNAVAILABLE);
        while (step(core_due_step))
            continue;
        harness_flush(&harness);
        cr_assert_eq(due_count(), second > 30, "second %u", (unsigned)second);
    }
    work_at(due_ms + 40000);
    cr_expect_eq(due_count(), 2);
}

Test(core_due, a_scan_on_full_storage_makes_nothing_due_before_a_retention_has_passed)
{
    (void)send_at(1, START_MS + 200);
    (void)send_at(2, START_MS + 100);
    harness.core.retention_ms = HOUR_MS;
    harness.core.is_full = harness.core.is_tight = true;
    for (uint64_t hours = 1; hours <= 2; hours++) {
        harness_flush(&harness);
        set_time(START_MS + hours * HOUR_MS);
        cr_assert(hold_ask(&harness.core, harness.block_count));
        harness.core.scan.end = 0;
        while (step(hold_scan))
            continue;
        cr_expect_eq(due_count(), hours == 1 ? 0 : 2);
    }
}
