/* See placement_plan.h. */
#include "meta/state/placement_plan.h"

#include "base/assert.h"
#include "meta/state/placement_load.h"

static bool is_live(const struct placement_plan *plan, int node)
{
    return node >= 0 && plan->nodes[node].is_live;
}

static bool stays(const struct placement_plan *plan, int node)
{
    return is_live(plan, node) || (node >= 0 && plan->nodes[node].is_cordoned);
}

/* True: none but cordoned nodes live, and they count as live now. */
static bool fall_back(struct placement_plan *plan)
{
    for (uint32_t i = 0; i < plan->node_count; i++) {
        if (plan->nodes[i].is_live)
            return false;
    }
    for (uint32_t i = 0; i < plan->node_count; i++)
        plan->nodes[i].is_live = plan->nodes[i].is_cordoned;
    return true;
}

/* Counts it for the node that it is at or goes to. True: it is not where it will stay. */
static bool count_load(
    struct placement_plan *plan, struct placement_shard *shard, bool is_last_resort)
{
    if (is_last_resort && stays(plan, shard->desired))
        shard->standby = -1; /* a cordoned node gets only what has no other place */
    shard->step = PLACEMENT_STAY;
    shard->to = -1;
    if (!is_live(plan, shard->standby)) {
        if (shard->has_standby)
            shard->step = PLACEMENT_STANDBY;
        if (shard->desired >= 0) {
            plan->nodes[shard->desired].load++;
            plan->nodes[shard->desired].tps += shard->tps;
        }
        return !shard->is_settled || shard->has_standby;
    }
    plan->nodes[shard->standby].load++;
    plan->nodes[shard->standby].tps += shard->tps;
    if (shard->is_served && !plan->is_overdue) {
        plan->standby_count++;
        return true;
    }
    plan->late_count += shard->is_served;
    shard->step = PLACEMENT_MOVE;
    shard->to = shard->standby;
    return true;
}

/* Each node gives every n-th of its shards, so that those of one instance do not all go. */
static void even_out(struct placement_plan *plan)
{
    uint32_t had[PLACEMENT_NODES_MAX], credit[PLACEMENT_NODES_MAX], lacks[PLACEMENT_NODES_MAX];
    int from, to;

    for (uint32_t i = 0; i < plan->node_count; i++) {
        had[i] = plan->nodes[i].load;
        credit[i] = had[i] - 1;
        lacks[i] = 0;
    }
    while (plan->evened_count < plan->evened_max &&
           placement_move(plan->nodes, plan->node_count, &from, &to)) {
        plan->nodes[from].load--;
        plan->nodes[to].load++;
        lacks[to]++;
        plan->evened_count++;
    }
    to = 0;
    for (uint32_t i = 0; i < plan->shard_count; i++) {
        from = plan->shards[i].desired;
        if (from < 0 || plan->nodes[from].load >= had[from])
            continue;
        credit[from] += had[from] - plan->nodes[from].load;
        if (credit[from] < had[from])
            continue;
        credit[from] -= had[from];
        while (lacks[to] == 0) /* as many are given as are taken */
            to = (to + 1) % (int)plan->node_count;
        lacks[to]--;
        placement_load_assign(plan, &plan->shards[i], to);
        to = (to + 1) % (int)plan->node_count;
    }
}

static void place_homeless(struct placement_plan *plan, bool is_loaded)
{
    for (uint32_t i = 0; i < plan->shard_count && plan->assigned_count < plan->assigned_max; i++) {
        struct placement_shard *shard = &plan->shards[i];
        bool by_load = is_loaded && shard->tps > 0;

        if (is_live(plan, shard->standby) || stays(plan, shard->desired))
            continue;
        int to = by_load ? placement_load_lightest(plan)
                         : placement_owner(plan->nodes, plan->node_count);
        if (to < 0)
            break; /* nobody lives: what is desired stays, and may come back */
        plan->nodes[to].load += by_load;
        placement_load_assign(plan, shard, to);
    }
}

/* Of one pool: no other's nodes are live or cordoned here. */
static void plan_pool(struct placement_plan *plan)
{
    bool is_last_resort = fall_back(plan);
    bool is_moving = false;
    uint64_t tps = 0;
    int from, to;

    for (uint32_t i = 0; i < plan->shard_count; i++) {
        is_moving |= count_load(plan, &plan->shards[i], is_last_resort);
        tps += plan->shards[i].tps;
    }
    bool is_loaded = plan->slack_tps != 0 && tps > plan->slack_tps;
    place_homeless(plan, is_loaded);
    bool is_still = !is_moving && plan->assigned_count == 0;
    bool is_uneven = !is_last_resort && placement_move(plan->nodes, plan->node_count, &from, &to);
    if (is_loaded && !is_last_resort && placement_load_lightest(plan) >= 0) {
        if (is_still)
            placement_load_pack(plan);
        is_uneven = !is_still || plan->evened_count > 0;
    } else if (is_uneven && is_still) {
        even_out(plan);
    }
    plan->is_unfinished =
        is_uneven || plan->standby_count > 0 || plan->assigned_count == plan->assigned_max;
}

/* ---- pools ----------------------------------------------------------------------------------- */

static bool has_nodes(const struct placement_plan *plan, uint64_t pool)
{
    for (uint32_t i = 0; i < plan->node_count; i++) {
        if (plan->nodes[i].pool == pool && stays(plan, (int)i))
            return true;
    }
    return false;
}

/* Of the shards from `first` on, those of the pool come to the front. Returns their end. */
static uint32_t gather(struct placement_plan *plan, uint32_t first, uint64_t pool)
{
    for (uint32_t i = first; i < plan->shard_count; i++) {
        struct placement_shard shard = plan->shards[i];

        if (shard.pool != pool)
            continue;
        plan->shards[i] = plan->shards[first];
        plan->shards[first++] = shard;
    }
    return first;
}

static void plan_part(struct placement_plan *plan, uint32_t first, uint32_t end, uint64_t pool)
{
    struct placement_node nodes[PLACEMENT_NODES_MAX];
    struct placement_plan part = *plan;

    for (uint32_t i = 0; i < plan->node_count; i++) {
        nodes[i] = plan->nodes[i];
        nodes[i].is_live &= nodes[i].pool == pool;
        nodes[i].is_cordoned &= nodes[i].pool == pool;
    }
    part.nodes = nodes;
    part.shards += first;
    part.shard_count = end - first;
    part.assigned_count = part.evened_count = part.standby_count = part.late_count = 0;
    plan_pool(&part);
    plan->assigned_count += part.assigned_count;
    plan->evened_count += part.evened_count;
    plan->standby_count += part.standby_count;
    plan->late_count += part.late_count;
    plan->is_unfinished |= part.is_unfinished;
}

void placement_plan_make(struct placement_plan *plan)
{
    bool has_shared = has_nodes(plan, 0); /* else every node serves everybody */
    uint32_t first = 0;

    ASSERT(plan->node_count <= PLACEMENT_NODES_MAX);
    plan->assigned_count = plan->evened_count = plan->standby_count = plan->late_count = 0;
    plan->is_unfinished = false;
    for (uint32_t i = 0; i < plan->node_count; i++) {
        if (!has_shared)
            plan->nodes[i].pool = 0;
        if (plan->nodes[i].pool == 0 || !stays(plan, (int)i))
            continue;
        uint32_t end = gather(plan, first, plan->nodes[i].pool);
        if (end > first)
            plan_part(plan, first, end, plan->nodes[i].pool);
        first = end;
    }
    if (first < plan->shard_count)
        plan_part(plan, first, plan->shard_count, 0);
}
