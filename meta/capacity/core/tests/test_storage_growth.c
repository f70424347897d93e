/* Goal: storage nodes are requested when they are needed, one step at a time, and within the limit.
 * Method: nodes of equal size, and one look for each interval of the forecast. */
#include <criterion/criterion.h>

#include "meta/capacity/core/storage_growth.h"

#define INTERVAL_MS 60000u
#define NODES_MAX   12u
#define NEVER       1000u

static struct storage_growth plan;
static struct storage_growth_rules rules;
static struct storage_growth_node nodes[NODES_MAX];
static uint32_t node_count;
static bool will_fill;
static uint64_t now_ms;

static void add(uint32_t count, uint32_t percent)
{
    for (; count > 0; count--)
        nodes[node_count++] = (struct storage_growth_node){
            .is_there = true, .used_bytes = GIB(percent), .free_bytes = GIB(100 - percent)
        };
}

static void begin(uint32_t max_count, uint32_t zone_count, uint32_t count, uint32_t percent)
{
    plan = (struct storage_growth){ 0 };
    rules = (struct storage_growth_rules){ max_count, zone_count, INTERVAL_MS, 10000 };
    node_count = 0;
    will_fill = false;
    add(count, percent);
}

/* Returns the number of intervals until a request, or `count_max` if none comes. */
static uint32_t run(uint32_t count_max)
{
    for (uint32_t count = 0; count < count_max; count++) {
        struct storage_growth_facts facts = { .will_fill = will_fill };

        for (uint32_t i = 0; i < node_count; i++)
            storage_growth_add_node(&facts, &nodes[i]);
        now_ms += INTERVAL_MS;
        if (storage_growth_look(&plan, &rules, &facts, now_ms))
            return count;
    }
    return count_max;
}

Test(storage_growth, it_is_off_without_a_limit)
{
    begin(0, 1, 3, 99);
    cr_assert_eq(run(NEVER), NEVER);
    cr_assert_eq(plan.stop, STORAGE_GROWTH_FREE);
}

Test(storage_growth, the_forecast_counts_only_while_the_disks_are_half_used)
{
    begin(9, 1, 3, 79);
    cr_assert_eq(run(NEVER), NEVER, "the disks have stopped growing");
    begin(9, 1, 3, 49);
    will_fill = true;
    cr_assert_eq(run(NEVER), NEVER);
    begin(9, 1, 3, 60);
    will_fill = true;
    cr_assert_eq(run(NEVER), STORAGE_GROWTH_SETTLE_INTERVALS);
    cr_assert(plan.wanted_count == 4 && plan.need == STORAGE_GROWTH_FILLING);
    add(1, 0);
    cr_assert_eq(run(NEVER), NEVER, "the forecast is still wrong");
    cr_assert_eq(plan.wanted_count, 0);
}

Test(storage_growth, nodes_that_keep_refusing_count_as_full_whatever_their_sizes)
{
    begin(9, 1, 4, 30);
    nodes[0].is_refusing = true;
    cr_assert_eq(run(NEVER), NEVER, "three others have space");
    for (unsigned i = 0; i < 10; i++) {
        nodes[1].is_refusing = i % 2 == 0;
        cr_assert_eq(run(STORAGE_GROWTH_FULL_INTERVALS - 1), STORAGE_GROWTH_FULL_INTERVALS - 1);
    }
    nodes[1].is_refusing = true;
    cr_assert_lt(run(NEVER), STORAGE_GROWTH_FULL_INTERVALS);
    cr_assert(plan.wanted_count == 5 && plan.need == STORAGE_GROWTH_CROWDED);
    add(1, 0);
    cr_assert_eq(run(NEVER), NEVER);
}

Test(storage_growth, a_step_follows_the_zones_and_ends_at_the_limit)
{
    static const struct {
        uint32_t max_count, zone_count, count, wanted_count;
    } cases[] = { { 9, 1, 3, 4 }, { 9, 3, 3, 6 }, { 9, 3, 4, 6 }, { 4, 3, 3, 4 }, { 9, 2, 4, 6 },
        { 9, 4, 4, 5 } };

    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        begin(cases[i].max_count, cases[i].zone_count, cases[i].count, 80);
        cr_assert_eq(run(NEVER), STORAGE_GROWTH_FULL_INTERVALS, "%zu", i);
        cr_assert_eq(plan.wanted_count, cases[i].wanted_count, "%zu", i);
    }
}

Test(storage_growth, nodes_that_do_not_join_are_late_and_cause_no_further_request)
{
    begin(9, 3, 3, 85);
    cr_assert_lt(run(NEVER), NEVER);
    (void)run(STORAGE_GROWTH_START_INTERVALS - 1);
    cr_assert_eq(plan.stop, STORAGE_GROWTH_FREE);
    add(2, 0);
    cr_assert_eq(run(NEVER), NEVER);
    cr_assert(plan.wanted_count == 6 && plan.stop == STORAGE_GROWTH_LATE);
    add(1, 0);
    cr_assert_eq(run(NEVER), NEVER);
    cr_assert(plan.wanted_count == 0 && plan.stop == STORAGE_GROWTH_FREE);
}

Test(storage_growth, full_nodes_that_are_not_relieved_get_three_new_ones)
{
    begin(9, 1, 3, 95);
    for (uint32_t count = 4; count <= 6; count++) {
        cr_assert_eq(run(NEVER),
            count == 4 ? STORAGE_GROWTH_FULL_INTERVALS : STORAGE_GROWTH_SETTLE_INTERVALS);
        cr_assert_eq(plan.wanted_count, count);
        add(1, 0);
    }
    cr_assert_eq(run(NEVER), NEVER);
}

Test(storage_growth, a_limit_at_or_below_the_members_only_stops_growth)
{
    for (uint32_t max_count = 3; max_count <= 4; max_count++) {
        begin(max_count, 1, 4, 85);
        cr_assert_eq(run(NEVER), NEVER);
        cr_assert(plan.wanted_count == 0 && plan.stop == STORAGE_GROWTH_AT_LIMIT);
        nodes[0].free_bytes = GIB(100);
        cr_assert_eq(run(1), 1);
        cr_assert_eq(plan.stop, STORAGE_GROWTH_FREE);
    }
}

Test(storage_growth, it_waits_for_a_node_that_is_away_or_leaves)
{
    begin(9, 1, 4, 85);
    nodes[3].is_there = false;
    cr_assert_eq(run(NEVER), NEVER);
    cr_assert_eq(plan.stop, STORAGE_GROWTH_WAITS);
    nodes[3].is_there = true;
    cr_assert_eq(run(NEVER), 0);
    nodes[3].is_leaving = true;
    cr_assert_eq(run(NEVER), NEVER);
    cr_assert(plan.wanted_count == 0 && plan.stop == STORAGE_GROWTH_WAITS);
}

Test(storage_growth, huge_figures_of_a_peer_do_not_overflow)
{
    begin(9, 1, 3, 10);
    nodes[0].free_bytes = nodes[1].free_bytes = UINT64_MAX;
    nodes[0].used_bytes = UINT64_MAX;
    cr_assert_eq(run(NEVER), NEVER);
}
