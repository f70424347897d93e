/* Goal: what waits holds its blocks until it was carried, and no longer. Method: near and far
 * timers on a core with its log in memory. */
#include "compute/shard/core/transaction/core_transaction.h"
#include "compute/shard/core/retention/hold.h"
#include "compute/shard/core/tests/timer_harness.h"

Test(hold, blocks_are_held_until_their_messages_are_carried, .init = begin, .fini = end)
{
    cr_expect(!hold_ask(&harness.core, 100));
    (void)harness_send(&harness, 1, 0, "normal", NULL);
    harness_flush(&harness);
    (void)send_at(1, START_MS + HOUR_MS);
    harness_flush(&harness);
    (void)send_at(2, START_MS + DAY_MS);
    work_at(START_MS);
    cr_expect_eq(hold_lowest(&harness.core.state), 1);
    cr_expect(!hold_ask(&harness.core, 1));
    cr_expect(hold_ask(&harness.core, 3));
    work_at(START_MS + 5000);
    cr_expect_geq(hold_lowest(&harness.core.state), 3);
    checkpoint();
    shard_core_trim(&harness.core, 3);
    take_over();
    work_at(START_MS + DAY_MS);
    cr_expect_eq(due_count(), 2);
    cr_expect_eq(harness.core.state.message_count, 3, "a carry is no send");
}

/* A half message, a near and a far one, in a block each. */
static void send_three(uint64_t value)
{
    struct record_message message = { .message_id = bytes_make(&value, sizeof(value)),
        .message_type = META_TOPIC_TRANSACTION };
    struct shard_send op = { .topic = { TOPIC + 1 }, .messages = &message, .message_count = 1 };

    cr_assert_eq(core_transaction_send(&harness.core, &op), STATUS_OK);
    harness_flush(&harness);
    (void)send_at(2 * value, START_MS + 60000);
    harness_flush(&harness);
    (void)send_at(2 * value + 1, START_MS + DAY_MS);
    harness_flush(&harness);
}

Test(hold, a_scan_goes_from_the_oldest_block_on_and_leaves_young_ones, .init = begin, .fini = end)
{
    struct timer_want want;

    set_time(START_MS);
    for (uint64_t i = 0; i < 4; i++)
        send_three(i);
    take_over();
    harness.core.is_tight = true;
    cr_assert(hold_ask(&harness.core, 7));
    cr_expect(!step(core_timer_carry), "no chain is walked");
    for (uint64_t position = 0; position < 7; position++) {
        cr_assert_eq(hold_lowest(&harness.core.state), position);
        cr_assert_eq(hold_scan(&harness.core, &want), STATUS_AGAIN);
        cr_assert_eq(want.position, position);
        if (position == 5) {
            hold_scan_later(&harness.core, &want, STATUS_CORRUPT);
            cr_expect_eq(harness.core.scan.end, 5, "what lies before it may go");
            harness.core.scan.end = 0;
            cr_expect(!step(hold_scan));
            set_time(START_MS + 10000);
        }
        harness_load(&harness, position);
        cr_assert_eq(hold_scan(&harness.core, &want), STATUS_OK);
        core_timer_let_go(&harness.core, position + 1);
    }
    cr_expect(!step(hold_scan));
    cr_expect_eq(harness.core.scan.end, 7);
    shard_core_trim(&harness.core, 7);
    take_over();
    work_at(START_MS + DAY_MS);
    cr_expect_eq(due_count(), 8);
}
