/* Goal: all answers about a layout agree with each other, and with the placement of stored data.
 * Method: every small layout is compared with queues that are dealt out one by one. */
#include <criterion/criterion.h>

#include "net/proto/layout.h"

#define SPAN_MAX 9u

static void check(uint32_t span, uint32_t base, uint32_t queue_count)
{
    const struct layout layout = layout_make(span, base, queue_count);
    uint32_t counts[SPAN_MAX] = { 0 }, used_count = 0, shard = base;
    struct layout_shards used;

    layout_used_shards(layout, &used);
    for (uint32_t queue = 0; queue < queue_count; queue++, shard = (shard + 1) % span) {
        uint32_t rank = counts[shard]++;

        cr_assert(layout_shard(layout, queue) == shard && layout_rank(layout, queue) == rank &&
                      layout_queue(layout, shard, rank) == queue &&
                      layout_queue(layout, shard, rank + 1) == layout_next_queue(layout, queue) &&
                      layout_count_queues(layout, shard, queue) == rank,
            "queue %u from base %u of %u", queue, base, span);
        if (rank == 0)
            cr_assert_eq(used.numbers[used_count++], shard);
    }
    cr_assert_eq(used.count, used_count);
    for (shard = 0; shard < span; shard++) {
        cr_assert_eq(layout_count_queues(layout, shard, queue_count), counts[shard]);
        cr_assert_geq(layout_queue(layout, shard, counts[shard]), queue_count);
    }
}

Test(layout, queues_go_round_the_shards)
{
    for (uint32_t span = 1; span <= SPAN_MAX; span++) {
        for (uint32_t base = 0; base < span; base++) {
            for (uint32_t queue_count = 0; queue_count <= 3 * span; queue_count++)
                check(span, base, queue_count);
        }
    }
}

Test(layout, numbers_from_clients_never_wrap_to_another_queue)
{
    const struct layout layout = layout_make(4, 7, 8);

    cr_expect_eq(layout_shard(layout, 0), 3);
    cr_expect_geq(layout_queue(layout, 3, 1u << 30), 8);
    cr_expect_geq(layout_queue(layout, 3, UINT32_MAX), 8);
    cr_expect_geq(layout_queue(layout, 4, 0), 8);
    cr_expect_geq(layout_next_queue(layout, UINT32_MAX - 1), 8);
}
