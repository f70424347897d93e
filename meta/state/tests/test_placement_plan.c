/* Goal: every shard ends at a node that stays, evenly, and by a standby where its owner serves.
 * Method: plans for rows that are made up, applied as the state machine would. */
#include "meta/state/placement.h"

#include <criterion/criterion.h>

#define NODES  3
#define SHARDS 1000

enum kind { LIVE, CORDONED, LEAVING, LOST };

static struct placement_node nodes[NODES];
static struct placement_shard shards[SHARDS];
static struct placement_plan plan;

/* All shards are served by node 0. */
static void begin(void)
{
    for (uint32_t i = 0; i < SHARDS; i++)
        shards[i] = (struct placement_shard){ .id = { i + 1 }, .standby = -1, .is_settled = true };
    plan = (struct placement_plan){ .nodes = nodes,
        .shards = shards,
        .node_count = NODES,
        .shard_count = SHARDS,
        .has_standbys = true,
        .assigned_max = UINT32_MAX,
        .evened_max = UINT32_MAX };
}

static void make(enum kind a, enum kind b, enum kind c)
{
    const enum kind kinds[NODES] = { a, b, c };

    for (uint32_t i = 0; i < NODES; i++)
        nodes[i] = (struct placement_node){
            .id = i + 1, .is_live = kinds[i] == LIVE, .is_cordoned = kinds[i] == CORDONED
        };
    for (uint32_t i = 0; i < SHARDS; i++)
        shards[i].is_served = shards[i].is_settled && kinds[shards[i].desired] != LOST;
    placement_plan_make(&plan);
    for (uint32_t i = 0; i < SHARDS; i++) {
        struct placement_shard *shard = &shards[i];

        if (shard->step == PLACEMENT_STAY)
            continue;
        shard->standby = shard->step == PLACEMENT_STANDBY ? shard->to : -1;
        shard->has_standby = shard->standby >= 0;
        shard->is_settled &= shard->step != PLACEMENT_MOVE;
        shard->desired = shard->step == PLACEMENT_MOVE ? shard->to : shard->desired;
    }
}

static uint32_t count(enum placement_step step, int to)
{
    uint32_t found = 0;

    for (uint32_t i = 0; i < SHARDS; i++)
        found += shards[i].step == step && shards[i].to == to;
    return found;
}

Test(placement_plan, a_lost_node_s_shards_go_at_once, .init = begin)
{
    make(LOST, LIVE, LIVE);
    cr_assert_eq(count(PLACEMENT_MOVE, 1), 500);
    cr_assert_eq(count(PLACEMENT_MOVE, 2), 500);
    cr_assert(!plan.is_unfinished);
}

Test(placement_plan, a_standby_has_its_time_and_no_more, .init = begin)
{
    make(LEAVING, LIVE, LIVE);
    cr_assert_eq(count(PLACEMENT_STANDBY, 1), 500);
    make(LEAVING, LIVE, LIVE);
    cr_assert_eq(count(PLACEMENT_STAY, -1), SHARDS);
    cr_assert(plan.is_unfinished);
    plan.is_overdue = true;
    make(LEAVING, LIVE, LIVE);
    cr_assert_eq(count(PLACEMENT_MOVE, 2), 500);
    cr_assert_eq(plan.late_count, SHARDS);
    cr_assert_eq(plan.standby_count, 0);
}

Test(placement_plan, a_standby_or_an_owner_dies, .init = begin)
{
    make(LEAVING, LIVE, LIVE);
    make(LEAVING, LOST, LIVE);
    cr_assert_eq(count(PLACEMENT_STANDBY, 2), 500);
    make(LEAVING, LOST, LOST);
    cr_assert_eq(count(PLACEMENT_STANDBY, -1), SHARDS);
    make(LEAVING, LIVE, LOST);
    make(LOST, LIVE, LIVE);
    cr_assert_eq(count(PLACEMENT_MOVE, 1), SHARDS, "to who has read them");
    cr_assert_eq(plan.late_count, 0);
}

Test(placement_plan, nodes_that_join_get_their_parts_at_once, .init = begin)
{
    uint32_t first_count = 0;

    shards[7].is_settled = false;
    make(LIVE, LIVE, LIVE);
    cr_assert_eq(plan.assigned_count, 0, "one is on its way");
    cr_assert(plan.is_unfinished);
    shards[7].is_settled = true;
    make(LIVE, LIVE, LIVE);
    cr_assert_eq(count(PLACEMENT_STANDBY, 1), 333);
    cr_assert_eq(count(PLACEMENT_STANDBY, 2), 333);
    for (uint32_t i = 0; i < 30; i++)
        first_count += shards[i].step == PLACEMENT_STAY;
    cr_assert_eq(first_count, 10, "neighbours are spread");
}

Test(placement_plan, a_cordoned_node_is_the_last_resort, .init = begin)
{
    make(CORDONED, LIVE, LIVE);
    cr_assert_eq(plan.assigned_count, 0, "it keeps what it has");
    make(LIVE, CORDONED, CORDONED);
    cr_assert_eq(plan.assigned_count, 0);
    make(CORDONED, CORDONED, CORDONED);
    cr_assert_eq(plan.assigned_count, 0);
    cr_assert(!plan.is_unfinished);
    make(LOST, CORDONED, LIVE);
    cr_assert_eq(count(PLACEMENT_MOVE, 2), SHARDS);
    make(LOST, CORDONED, LOST);
    cr_assert_eq(count(PLACEMENT_MOVE, 1), SHARDS);
}

/* Before format 7: no standby, one shard at a time to who has fewer, each after the one before. */
Test(placement_plan, an_earlier_format_moves_one_by_one, .init = begin)
{
    plan.has_standbys = false;
    plan.assigned_max = 64;
    plan.evened_max = 1;
    make(LIVE, LIVE, LOST);
    cr_assert_eq(count(PLACEMENT_MOVE, 1), 1);
    cr_assert_eq(count(PLACEMENT_STAY, -1), SHARDS - 1);
    make(LIVE, LIVE, LOST);
    cr_assert_eq(plan.assigned_count, 0);
    shards[0].is_settled = true;
    make(LIVE, LIVE, LOST);
    cr_assert_eq(count(PLACEMENT_MOVE, 1), 1);
    make(LEAVING, LIVE, LOST);
    cr_assert_eq(count(PLACEMENT_MOVE, 1), 64);
    cr_assert(plan.is_unfinished);
}
