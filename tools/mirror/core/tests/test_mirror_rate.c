/* The token bucket of --rate, for given costs and times. */
#include <criterion/criterion.h>

#include "tools/mirror/core/mirror_rate.h"

Test(mirror_rate, a_cost_is_waited_for_and_an_estimate_is_given_back)
{
    struct mirror_rate rate;

    mirror_rate_init(&rate, 10, 0);
    cr_assert_eq(mirror_rate_wait_ms(&rate, 0), 0);
    mirror_rate_charge(&rate, 50);
    for (uint64_t now_ms = 0; now_ms < 1000; now_ms++) /* no fraction of a byte gets lost */
        cr_assert_eq(mirror_rate_wait_ms(&rate, now_ms), 5000 - now_ms);
    mirror_rate_charge(&rate, -30);
    cr_assert_eq(mirror_rate_wait_ms(&rate, 1000), 1000);
}

Test(mirror_rate, idle_time_saves_up_only_a_short_burst)
{
    struct mirror_rate rate;

    mirror_rate_init(&rate, 1000, 0);
    cr_assert_eq(mirror_rate_wait_ms(&rate, 86400000), 0);
    mirror_rate_charge(&rate, 1000);
    cr_assert_eq(mirror_rate_wait_ms(&rate, 86400000), 1000 - MIRROR_RATE_BURST_MS);
}

Test(mirror_rate, no_limit_and_a_huge_one_never_wait)
{
    struct mirror_rate rate;

    mirror_rate_init(&rate, 0, 0);
    mirror_rate_charge(&rate, INT32_MAX);
    cr_assert_eq(mirror_rate_wait_ms(&rate, 0), 0);
    mirror_rate_init(&rate, UINT64_MAX, 0);
    mirror_rate_charge(&rate, INT32_MAX);
    cr_assert_eq(mirror_rate_wait_ms(&rate, UINT64_C(1) << 40), 0);
}
