/* Goal: the sum holds all of the last second and nothing much older; the recent part only what is
 * younger than its span; the wait is exact. Method: random additions beside a list of all. */
#include "base/window.h"

#include <criterion/criterion.h>

#include "base/prng.h"

#define COUNT 3000

static uint64_t sum_within(
    const uint64_t *times, const uint32_t *amounts, unsigned last, uint64_t ms)
{
    uint64_t sum = 0;

    for (unsigned i = 0; i <= last; i++)
        sum += times[last] - times[i] < ms ? amounts[i] : 0;
    return sum;
}

Test(window, beside_a_list_of_all)
{
    static uint64_t times[COUNT];
    static uint32_t amounts[COUNT];
    struct window window = { 0 };
    struct prng prng;
    uint64_t now_ms = 5000;

    prng_init(&prng, 1);
    for (unsigned i = 0; i < COUNT; i++) {
        now_ms += prng_below(&prng, i % 200 == 0 ? 3000 : 20);
        times[i] = now_ms;
        amounts[i] = (uint32_t)prng_below(&prng, 100);
        window_add(&window, now_ms, amounts[i]);
        uint64_t sum = window_sum(&window, now_ms);
        cr_assert_geq(sum, sum_within(times, amounts, i, WINDOW_MS + 1));
        cr_assert_leq(sum, sum_within(times, amounts, i, WINDOW_MS + WINDOW_SLOT_MS));
        cr_assert_leq(window_recent(&window, now_ms, 840), sum_within(times, amounts, i, 840));
        cr_assert_geq(window_recent(&window, now_ms, 840), sum_within(times, amounts, i, 836));

        struct window later = window;
        uint32_t wait_ms = window_wait_ms(&window, now_ms, sum / 2);
        cr_assert(wait_ms == 0 || window_sum(&later, now_ms + wait_ms - 1) > sum / 2);
        cr_assert_leq(window_sum(&later, now_ms + wait_ms), sum / 2);
    }
}

Test(window, time_that_falls_stands_still_and_a_slot_does_not_wrap)
{
    struct window window = { 0 };

    window_add(&window, 9000, UINT32_MAX);
    window_add(&window, 100, 7);
    cr_assert_eq(window_sum(&window, 100), UINT32_MAX);
    cr_assert_eq(window_sum(&window, 10003), UINT32_MAX);
    cr_assert_eq(window_sum(&window, 10004), 0);
}
