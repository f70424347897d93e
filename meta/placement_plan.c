/* See placement_plan.h. */
#include "meta/placement_plan.h"

#include "base/assert.h"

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

static void assign(struct placement_plan *plan, struct placement_shard *shard, int to)
{
    bool by_standby = plan->has_standbys && shard->is_served;

    shard->step = by_standby ? PLACEMENT_STANDBY : PLACEMENT_MOVE;
    shard->to = to;
    plan->standby_count += by_standby;
    plan->assigned_count++;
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
        if (shard->desired >= 0)
            plan->nodes[shard->desired].load++;
        return !shard->is_settled || shard->has_standby;
    }
    plan->nodes[shard->standby].load++;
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
        assign(plan, &plan->shards[i], to);
        to = (to + 1) % (int)plan->node_count;
    }
}

void placement_plan_make(struct placement_plan *plan)
{
    bool is_last_resort = fall_back(plan);
    bool is_moving = false;
    int from, to;

    ASSERT(plan->node_count <= PLACEMENT_NODES_MAX);
    plan->assigned_count = plan->evened_count = plan->standby_count = plan->late_count = 0;
    for (uint32_t i = 0; i < plan->shard_count; i++)
        is_moving |= count_load(plan, &plan->shards[i], is_last_resort);
    for (uint32_t i = 0; i < plan->shard_count && plan->assigned_count < plan->assigned_max; i++) {
        struct placement_shard *shard = &plan->shards[i];

        if (is_live(plan, shard->standby) || stays(plan, shard->desired))
            continue;
        to = placement_owner(plan->nodes, plan->node_count);
        if (to < 0)
            break; /* nobody lives: what is desired stays, and may come back */
        assign(plan, shard, to);
    }
    bool is_uneven = !is_last_resort && placement_move(plan->nodes, plan->node_count, &from, &to);
    if (is_uneven && !is_moving && plan->assigned_count == 0)
        even_out(plan);
    plan->is_unfinished =
        is_uneven || plan->standby_count > 0 || plan->assigned_count == plan->assigned_max;
}
