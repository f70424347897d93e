/* Goal: a plan reads every piece, merges near ones only, and stays within its limits. */
#include <criterion/criterion.h>

#include "storage/core/read_plan.h"

static uint32_t add(struct read_plan *plan, uint32_t position, uint32_t size_bytes)
{
    uint32_t at;

    cr_assert(read_plan_add(plan, position, size_bytes, &at));
    return at;
}

Test(read_plan, merges_near_pieces)
{
    struct read_plan plan = { .range_count = 0 };

    cr_expect_eq(add(&plan, 8200, 100), 8);
    cr_expect_eq(add(&plan, 8300, 4000), 108, "it shares a page with the first");
    cr_expect_eq(add(&plan, 16384 + READ_PLAN_GAP_BYTES, 1), 8192 + READ_PLAN_GAP_BYTES);
    cr_expect_eq(plan.range_count, 1);
    uint32_t first_bytes = plan.size_bytes;
    cr_expect_eq(first_bytes, 12288 + READ_PLAN_GAP_BYTES);
    cr_expect_eq(add(&plan, (1u << 20) + 5, 10), first_bytes + 5);
    cr_expect_eq(add(&plan, 4096, 10), first_bytes + 4096, "a moved block may lie before others");
    cr_expect_eq(plan.range_count, 3);
    cr_expect_eq(plan.size_bytes, first_bytes + 8192);
}

Test(read_plan, refuses_a_piece_beyond_its_limits)
{
    struct read_plan plan = { .range_count = 0 }, large = { .range_count = 0 };
    uint32_t at;

    for (uint32_t i = 0; i < READ_PLAN_RANGES_MAX; i++)
        cr_expect_eq(add(&plan, i << 20, 1), i * 4096);
    cr_expect_not(read_plan_add(&plan, 100u << 20, 1, &at));
    (void)add(&large, 0, READ_PLAN_BYTES_MAX);
    cr_expect_not(read_plan_add(&large, READ_PLAN_BYTES_MAX, 1, &at));
    cr_expect_eq(large.size_bytes, READ_PLAN_BYTES_MAX);
}
