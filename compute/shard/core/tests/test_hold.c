/* Goal: what waits holds its blocks until it was carried, and no longer. Method: near and far
 * timers on a core with its log in memory. */
#include "compute/shard/core/hold.h"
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
