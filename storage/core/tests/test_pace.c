/* Goal: repair takes most of a link, and keeps its queue short. Method: a link of one rate with a
 * queue before it, and a piece every 16 ms. */
#include "storage/core/pace.h"

#include <criterion/criterion.h>

#define PIECE_NS 16000000u
#define PIECES   4000u

struct outcome {
    uint64_t rate;         /* on average */
    uint32_t queued_count; /* pieces behind which an append waits for 2 ms */
};

/* Two of `noise` pieces meet a busy processor. */
static struct outcome pull(uint64_t rate_max, uint64_t link, uint64_t way_ns, uint32_t noise)
{
    struct pace pace = { .rate_max = rate_max };
    struct outcome outcome = { 0 };
    uint64_t queue_ns = 0;

    for (uint64_t i = 1; i <= PIECES; i++) {
        uint64_t rate = pace_rate(&pace, i * PIECE_NS);
        const struct uuid node = { { (uint8_t)(1 + i % 2) } };

        cr_assert_leq(rate, rate_max);
        queue_ns += rate * PIECE_NS / link;
        queue_ns -= u64_min(queue_ns, PIECE_NS);
        outcome.rate += u64_min(rate, link);
        outcome.queued_count += queue_ns > 2000000;
        uint64_t delay_ns = way_ns * (1 + i % 2) + queue_ns + (i % noise < 2 ? 5000000 : 0);
        /* One clock is an hour ahead and too fast, the other behind and too slow. */
        int64_t apart_ns = (i % 2 == 0 ? -1 : 1) * (int64_t)(3600000000000u + i * PIECE_NS / 10000);
        pace_on_piece(&pace, node, (int64_t)delay_ns + apart_ns, i * PIECE_NS);
    }
    outcome.rate /= PIECES;
    return outcome;
}

Test(pace, takes_most_of_a_link_and_leaves_no_queue)
{
    for (uint64_t way_ns = 100000; way_ns <= 10000000; way_ns *= 10) { /* to another zone, too */
        struct outcome outcome = pull(MIB(1024), 40000000, way_ns, 7);

        cr_expect_geq(outcome.rate, 30000000, "%llu", (unsigned long long)outcome.rate);
        cr_expect_leq(outcome.queued_count, PIECES / 50, "%u", outcome.queued_count);
    }
}

Test(pace, keeps_to_its_budget_and_never_stops)
{
    cr_expect_geq(pull(MIB(64), MIB(1024), 100000, 7).rate, MIB(62));
    cr_expect_eq(pull(MIB(1), MIB(1024), 100000, 7).rate, MIB(1));
    cr_expect_geq(pull(MIB(64), MIB(2), 100000, 7).rate, MIB(2));
}
