/* Goal: groups share the loop whatever the number of their streams, and no stream is left out.
 * Method: turns over streams that always have something, on a clock that each read moves. */
#include <criterion/criterion.h>

#include "base/env_uv/read_order.h"

#define STREAM_COUNT 101u
#define READ_NS      100000u
#define TURN_COUNT   1000u

static struct read_order order;
static struct read_order_stream streams[STREAM_COUNT];
static uint64_t read_ns[STREAM_COUNT], gap_ns[STREAM_COUNT], spent_ns[STREAM_COUNT];

static uint64_t now_ns;

static void read_once(size_t i)
{
    if (now_ns - read_ns[i] > gap_ns[i])
        gap_ns[i] = now_ns - read_ns[i];
    spent_ns[i] += READ_NS;
    read_ns[i] = now_ns += READ_NS;
}

static void read_until_it_waits(size_t i)
{
    while (!read_order_waits(&order, &streams[i], now_ns))
        read_once(i);
}

/* As the loop does it. */
static void run(void)
{
    struct read_order_stream *next;

    read_order_turn(&order, now_ns);
    for (unsigned i = 0; i < STREAM_COUNT; i++)
        read_until_it_waits(i);
    for (unsigned turn = 0; turn < TURN_COUNT; turn++) {
        read_order_turn(&order, now_ns);
        while ((next = read_order_next(&order, now_ns)) != NULL) {
            read_once((size_t)(next - streams));
            read_until_it_waits((size_t)(next - streams));
        }
    }
}

static uint64_t spent_by_crowd(void)
{
    uint64_t sum = 0;

    for (unsigned i = 0; i + 1 < STREAM_COUNT; i++) {
        cr_expect_geq(2 * spent_ns[i], spent_ns[0], "stream %u is left out", i);
        sum += spent_ns[i];
    }
    return sum;
}

Test(read_order, in_one_group_a_stream_waits_for_all_others)
{
    run();
    cr_expect_geq(gap_ns[STREAM_COUNT - 1], (STREAM_COUNT - 1) * READ_NS);
    cr_expect_gt(spent_by_crowd(), 50 * spent_ns[STREAM_COUNT - 1]);
}

Test(read_order, in_a_group_of_its_own_it_has_half_of_the_loop)
{
    for (unsigned i = 0; i < STREAM_COUNT; i++)
        streams[i].group = i + 1 < STREAM_COUNT ? 1 : 2;
    run();
    cr_expect_leq(gap_ns[STREAM_COUNT - 1], READ_ORDER_NS_MAX + READ_NS);
    cr_expect_leq(spent_by_crowd(), 2 * spent_ns[STREAM_COUNT - 1]);
}

Test(read_order, who_leaves_or_changes_its_group_keeps_the_queue_whole)
{
    read_order_turn(&order, now_ns);
    read_until_it_waits(0);
    for (unsigned i = 1; i < 4; i++)
        cr_assert(read_order_waits(&order, &streams[i], now_ns));
    streams[2].group = 7;
    read_order_leave(&order, &streams[2]);
    read_order_leave(&order, &streams[2]);
    read_order_leave(&order, &streams[0]);
    cr_expect_null(read_order_next(&order, now_ns), "the turn's time is used up");
    read_order_turn(&order, now_ns);
    cr_expect(read_order_waits(&order, &streams[0], now_ns), "others were there first");
    cr_expect_eq(read_order_next(&order, now_ns), &streams[1]);
    cr_expect_eq(read_order_next(&order, now_ns), &streams[3]);
    cr_expect_eq(read_order_next(&order, now_ns), &streams[0]);
    cr_expect_not(read_order_has_waiting(&order));
}

/* Runs turns of 1 ms. Stream 0 has more to read in `busy` turns of ten. */
static void run_for_ms(unsigned ms, unsigned busy)
{
    for (unsigned turn = 0; turn < ms; turn++) {
        uint64_t end_ns = now_ns + 1000000;

        read_order_leave(&order, &streams[0]);
        if (turn % 10 < busy)
            read_until_it_waits(0);
        read_order_turn(&order, now_ns = end_ns);
    }
}

Test(read_order, only_a_standing_queue_makes_a_group_behind)
{
    now_ns = UINT64_C(100000000000);
    streams[0].group = 1;
    streams[1].group = 2;
    run_for_ms(3000, 2);
    cr_assert_eq(read_order_behind_ns(&order, &streams[0], now_ns), 0);
    run_for_ms(3000, 9);
    cr_assert_geq(read_order_behind_ns(&order, &streams[0], now_ns), UINT64_C(2700000000));
    cr_assert_eq(read_order_behind_ns(&order, &streams[1], now_ns), 0, "another group is not");
    run_for_ms(600, 0);
    cr_assert_eq(read_order_behind_ns(&order, &streams[0], now_ns), 0);
}

Test(read_order, a_pause_of_the_process_is_no_overload)
{
    now_ns = UINT64_C(100000000000);
    streams[0].group = 1;
    run_for_ms(3000, 10);
    now_ns += UINT64_C(2000000000);
    cr_assert_eq(read_order_behind_ns(&order, &streams[0], now_ns), 0);
    run_for_ms(100, 10);
    cr_assert_eq(read_order_behind_ns(&order, &streams[0], now_ns), 0);
}

/* Runs turns over the waiting streams for `ms`, and returns the length of the last one. */
static uint64_t last_turn_ns(unsigned ms)
{
    uint64_t end_ns = now_ns + ms * UINT64_C(1000000), began_ns;
    struct read_order_stream *next;

    do {
        read_order_turn(&order, began_ns = now_ns);
        while ((next = read_order_next(&order, now_ns)) != NULL) {
            read_once((size_t)(next - streams));
            read_until_it_waits((size_t)(next - streams));
        }
    } while (now_ns < end_ns);
    return now_ns - began_ns;
}

Test(read_order, only_producers_that_are_behind_and_alone_have_long_turns)
{
    const uint64_t short_ns = READ_ORDER_NS_MAX + 2 * READ_NS;

    now_ns = UINT64_C(100000000000);
    read_order_turn(&order, now_ns);
    for (unsigned i = 0; i < 32; i++) {
        streams[i].group = 2;
        read_until_it_waits(i);
    }
    cr_expect_leq(last_turn_ns(100), short_ns, "it is not behind yet");
    cr_expect_gt(last_turn_ns(1000), 4 * short_ns);
    streams[32].group = 3;
    cr_assert_not(read_order_waits(&order, &streams[32], now_ns));
    cr_expect_leq(last_turn_ns(1), short_ns);
    cr_expect_leq(last_turn_ns(1900), short_ns);
    cr_expect_gt(last_turn_ns(500), 4 * short_ns);
    read_order_share(&order, now_ns);
    cr_expect_leq(last_turn_ns(1900), short_ns);
    for (unsigned i = 0; i < 32; i++)
        streams[i].group = 1;
    cr_expect_leq(last_turn_ns(3000), short_ns, "these are consumers");
}
