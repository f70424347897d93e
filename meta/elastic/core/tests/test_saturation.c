/* Goal: saturated loops lower the estimate, and nothing makes it flap or run away. */
#include <criterion/criterion.h>

#include "meta/elastic/core/saturation.h"

#define SETTING 25000u

static struct saturation saturation;

static uint32_t run(uint32_t seconds, uint64_t tps, uint32_t cpu_sum, uint32_t cpu_max)
{
    for (; seconds > 0; seconds--)
        saturation_second(&saturation, (struct saturation_sample){ tps, cpu_sum, cpu_max });
    return saturation_node_tps(&saturation, SETTING);
}

Test(saturation, the_estimate_outlasts_the_relief_and_ends_with_the_load)
{
    cr_expect_eq(run(9, 10000, 1000, 1000), SETTING);
    cr_expect_eq(run(1, 10000, 1000, 1000), 7001);
    cr_expect_eq(run(600, 10000, 1000, 500), 7001);
    cr_expect_eq(run(1, 1000, 200, 100), SETTING);
}

Test(saturation, loops_that_wait_for_a_cpu_are_not_saturated)
{
    cr_expect_eq(run(600, 2000, 2000, 500), SETTING);
}

Test(saturation, one_saturated_gateway_asks_for_few_nodes)
{
    cr_expect_gt(run(600, 10000, 1300, 1000), 10000 / 2);
}

Test(saturation, other_work_does_not_misjudge_later_traffic)
{
    cr_expect_eq(run(60, 0, 1000, 1000), SETTING);
    cr_expect_lt(run(60, 10, 1000, 1000), 10);
    cr_expect_gt(run(1, 20000, 1000, 1000), 20000 / 3);
}

Test(saturation, never_exceeds_the_setting)
{
    cr_expect_eq(run(60, 100000, 1000, 1000), SETTING);
}
