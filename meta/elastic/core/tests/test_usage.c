/* Goal: seconds are summed over nodes in any order, and only the last hour is kept. */
#include "meta/elastic/core/usage.h"

#include <criterion/criterion.h>

#define NOW 100000u

Test(usage, sums_in_order_for_an_hour)
{
    const struct instance_id one = { 1 }, two = { 2 };
    struct mem mem;
    uint32_t count;

    mem_init(&mem, 0);
    struct usage *usage = usage_create(&mem);
    usage_add(usage, &(struct quota_second){ one, NOW, 1, 2, 3, 4, 5, UINT32_MAX }, NOW);
    usage_add(usage, &(struct quota_second){ .instance = one, .second = NOW - 5, .sent = 9 }, NOW);
    usage_add(usage, &(struct quota_second){ one, NOW, 10, 20, 30, 40, 50, 60 }, NOW);
    usage_add(usage, &(struct quota_second){ .instance = two, .second = NOW + 2 }, NOW);
    usage_add(usage, &(struct quota_second){ .instance = two, .second = NOW - 3601 }, NOW);
    const struct quota_second *seconds = usage_seconds(usage, one, 0, UINT64_MAX, &count);
    cr_assert_eq(count, 2);
    cr_assert_eq(seconds[0].sent, 9);
    cr_assert_eq(usage_take_changed(usage, one), NOW - 5, "what came late is decided on, too");
    cr_assert_eq(usage_take_changed(usage, one), UINT64_MAX);
    cr_assert_arr_eq(&seconds[1],
        &((struct quota_second){ one, NOW, 11, 22, 33, 44, 55, UINT32_MAX }), sizeof(*seconds));
    (void)usage_seconds(usage, two, 0, UINT64_MAX, &count);
    cr_assert_eq(count, 0);

    for (uint64_t second = NOW; second < NOW + 3 * USAGE_SECONDS; second++) {
        usage_add(usage, &(struct quota_second){ .instance = two, .second = second }, second);
        usage_expire(usage, second);
    }
    (void)usage_seconds(usage, two, 0, UINT64_MAX, &count);
    cr_assert(count >= USAGE_SECONDS && count <= QUOTA_SECONDS_MAX, "%u", count);
    (void)usage_seconds(usage, one, 0, UINT64_MAX, &count);
    cr_assert_eq(count, 0);
    usage_expire(usage, NOW);
    (void)usage_seconds(usage, two, 0, UINT64_MAX, &count);
    cr_assert_eq(count, 0, "time was set back");
    usage_destroy(usage);
    mem_deinit(&mem);
}
