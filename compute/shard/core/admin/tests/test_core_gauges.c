/* Goal: steps visit each position once, and a snapshot has all lag or is refused. Method: a shard
 * core with its log in memory. */
#include "compute/shard/core/admin/core_gauges.h"

#include <criterion/criterion.h>

#include "compute/shard/core/tests/shard_harness.h"
#include "net/proto/sleep.h"

static struct harness h;
static struct bill_buffer snapshot;

static void begin(void)
{
    harness_init(&h, &(struct shard_limits){ 0 });
    snapshot.mem = &h.mem;
}

static void end(void)
{
    bill_buffer_free(&snapshot);
    harness_deinit(&h);
}

TestSuite(core_gauges, .init = begin, .fini = end);

/* Groups [first, end) begin in the queue at this offset. */
static void place(uint64_t first, uint64_t end, uint32_t queue, uint64_t offset)
{
    for (uint64_t group = first; group < end; group++)
        (void)shard_core_write(&h.core, &(struct record){ .type = RECORD_OFFSET,
                                            .offset = { { group }, { 7 }, queue, offset, false } });
}

static void add_lag(UNUSED struct group_id group, const struct group_queue *queue,
    UNUSED uint64_t buried_count, void *context)
{
    *(uint64_t *)context += group_queue_lag(queue);
}

Test(core_gauges, steps_visit_each_position_once)
{
    for (uint32_t queue = 0; queue < 5; queue++) {
        (void)harness_send(&h, 7, queue, "x", NULL);
        place(1, 1 + 3 * queue, queue, 0);
    }
    for (uint32_t size = 1; size < 9; size++) {
        struct state_key at = { 0 };
        uint64_t lag = 0;

        for (bool is_done = false; !is_done;) {
            uint64_t before = lag;
            uint32_t left = size;

            is_done = core_gauges_step(&h.core, &at, &left, add_lag, &lag);
            cr_assert_leq(lag - before, size);
        }
        cr_expect_eq(lag, 30, "steps of %u: %lu", size, lag);
    }
}

Test(core_gauges, a_snapshot_sums_the_queues_and_knows_when_deliveries_come_back)
{
    struct sleep_gauges head;
    struct sleep_group pair;

    for (uint32_t i = 0; i < 6; i++)
        (void)harness_send(&h, 7, i % 2, "x", NULL);
    place(3, 4, 1, 0);
    uint64_t sent_ms = h.core.now_ms;
    (void)shard_core_write(&h.core, &(struct record){ .type = RECORD_DELIVERY,
                                        .consume = { .group = { 3 },
                                            .topic = { 7 },
                                            .next = 2,
                                            .visible_at_ms = sent_ms + 9000,
                                            .count = 2,
                                            .entries = { { 0, 1 }, { 1, 1 } } } });
    harness_flush(&h);
    shard_core_time(&h.core, sent_ms + 4000);
    cr_assert(core_gauges_snapshot(&h.core, 77, &snapshot));
    struct reader in = { bill_buffer_bytes(&snapshot) };
    cr_assert_eq(BILL_TAKE(&in, BILL_GAUGES, head), STATUS_OK);
    cr_assert_eq(BILL_TAKE(&in, BILL_GAUGES_GROUP, pair), STATUS_OK);
    cr_expect(head.time_ms == 77 && reader_left(&in) == 0);
    const struct sleep_group due = { 7, 3, 4, 4000, 4000, 2, 5000, 5000, 0 };
    cr_expect_arr_eq(&pair, &due, sizeof(due));
}

Test(core_gauges, only_groups_without_lag_are_left_out)
{
    struct sleep_gauges head;
    struct sleep_group pair;
    uint64_t lag = 0;

    (void)harness_send(&h, 7, 0, "x", NULL);
    place(1, 3000, 0, 1);
    place(3000, 3100, 0, 0);
    cr_assert(core_gauges_snapshot(&h.core, 1, &snapshot));
    cr_assert_leq(snapshot.used_bytes, META_GAUGES_BYTES_MAX);
    struct reader in = { bill_buffer_bytes(&snapshot) };
    cr_assert_eq(BILL_TAKE(&in, BILL_GAUGES, head), STATUS_OK);
    while (BILL_TAKE(&in, BILL_GAUGES_GROUP, pair) == STATUS_OK)
        lag += pair.ready;
    cr_expect_eq(lag, 100);
    bill_buffer_free(&snapshot);
    place(3100, 3600, 0, 0);
    cr_expect(!core_gauges_snapshot(&h.core, 1, &snapshot));
    cr_expect_eq(snapshot.used_bytes, 0);
}
