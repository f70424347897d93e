/* See placement.h. */
#include "meta/state/placement.h"

#include "base/assert.h"

int placement_owner(struct placement_node *nodes, uint32_t count)
{
    int best = -1;

    ASSERT(count <= PLACEMENT_NODES_MAX);
    for (uint32_t i = 0; i < count; i++) {
        ASSERT_IF(i > 0, nodes[i - 1].id < nodes[i].id);
        if (nodes[i].is_live && (best < 0 || nodes[i].load < nodes[best].load))
            best = (int)i;
    }
    if (best >= 0)
        nodes[best].load++;
    return best;
}

bool placement_move(const struct placement_node *nodes, uint32_t count, int *from, int *to)
{
    int most = -1, fewest = -1;

    for (uint32_t i = 0; i < count; i++) {
        if (!nodes[i].is_live)
            continue;
        if (most < 0 || nodes[i].load > nodes[most].load)
            most = (int)i;
        if (fewest < 0 || nodes[i].load < nodes[fewest].load)
            fewest = (int)i;
    }
    if (most < 0 || nodes[most].load < nodes[fewest].load + 2)
        return false;
    *from = most;
    *to = fewest;
    return true;
}

enum group { LIVE, DRAINING, DOWN };

static enum group group_of(const struct placement_node *node)
{
    if (node->is_live)
        return LIVE;
    return node->is_draining ? DRAINING : DOWN;
}

static uint32_t take(const struct placement_node *nodes, uint32_t count, enum group group,
    uint64_t spread, uint32_t used, uint32_t wanted, struct uuid *out)
{
    for (uint32_t i = 0; i < count && used < wanted; i++) {
        const struct placement_node *node = &nodes[(spread + i) % count];

        if (group_of(node) == group)
            out[used++] = node->uuid;
    }
    return used;
}

enum status placement_replicas(const struct placement_node *nodes, uint32_t count,
    uint32_t replicas, uint32_t quorum, uint64_t spread, struct uuid out[REPLICAS_MAX])
{
    struct uuid set[REPLICAS_MAX] = { { { 0 } } };

    ASSERT(replicas >= 1);
    ASSERT(replicas <= REPLICAS_MAX);
    ASSERT(quorum >= 1);
    ASSERT(quorum <= replicas);
    if (count < replicas)
        return STATUS_UNAVAILABLE;
    uint32_t used = take(nodes, count, LIVE, spread, 0, replicas, set);
    used = take(nodes, count, DRAINING, spread, used, replicas, set);
    if (used < quorum)
        return STATUS_UNAVAILABLE;
    used = take(nodes, count, DOWN, spread, used, replicas, set);
    ASSERT(used == replicas);
    memcpy(out, set, sizeof(set));
    return STATUS_OK;
}

/* ---- shards by what they carry --------------------------------------------------------------- */

/* Take the sum over the nodes of max(tps, slack) squared: a move for load lowers it, and a move for
 * numbers does not raise it. So shards never go round in a circle. */

#define MOVES_MAX 256u /* in one plan: each looks at all shards */

/* Gives the shard another node, and counts it there. */
static void assign(struct placement_plan *plan, struct placement_shard *shard, int to)
{
    bool by_standby = plan->has_standbys && shard->is_served;

    shard->step = by_standby ? PLACEMENT_STANDBY : PLACEMENT_MOVE;
    shard->to = to;
    plan->nodes[to].tps += shard->tps;
    plan->standby_count += by_standby;
    plan->assigned_count++;
}

/* The live node that carries least; -1: none is live. */
static int lightest(const struct placement_plan *plan)
{
    int best = -1;

    for (uint32_t i = 0; i < plan->node_count; i++) {
        if (plan->nodes[i].is_live && (best < 0 || plan->nodes[i].tps < plan->nodes[best].tps))
            best = (int)i;
    }
    return best;
}

static void move(struct placement_plan *plan, struct placement_shard *shard, int to)
{
    plan->nodes[shard->desired].tps -= shard->tps;
    plan->nodes[shard->desired].load--;
    plan->nodes[to].load++;
    plan->evened_count++;
    assign(plan, shard, to);
}

static bool may_move(const struct placement_plan *plan, const struct placement_shard *shard)
{
    return shard->step == PLACEMENT_STAY && shard->desired >= 0 &&
           plan->nodes[shard->desired].is_live;
}

/* The move to the lightest node that gains most. It has to end well below where the giver was, or
 * the next second's figures would send it back. */
static bool move_for_load(struct placement_plan *plan)
{
    int to = lightest(plan);
    struct placement_shard *best = NULL;
    uint64_t best_gain = 0;

    for (uint32_t i = 0; i < plan->shard_count; i++) {
        struct placement_shard *shard = &plan->shards[i];

        if (!may_move(plan, shard))
            continue;
        uint64_t gap = u64_min(plan->nodes[shard->desired].tps - plan->nodes[to].tps, UINT32_MAX);
        if (gap <= plan->slack_tps || shard->tps + plan->slack_tps / 2 > gap)
            continue;
        uint64_t gain = shard->tps * (gap - shard->tps);
        if (gain > best_gain) {
            best = shard;
            best_gain = gain;
        }
    }
    if (best != NULL)
        move(plan, best, to);
    return best != NULL;
}

static bool move_for_numbers(struct placement_plan *plan)
{
    struct placement_shard *best = NULL;
    int most, to;

    if (!placement_move(plan->nodes, plan->node_count, &most, &to))
        return false;
    for (uint32_t i = 0; i < plan->shard_count; i++) {
        struct placement_shard *shard = &plan->shards[i];

        if (!may_move(plan, shard) || plan->nodes[shard->desired].load < plan->nodes[to].load + 2)
            continue;
        uint64_t after = plan->nodes[to].tps + shard->tps;
        if ((shard->tps == 0 || after <= plan->slack_tps ||
                after < plan->nodes[shard->desired].tps) &&
            (best == NULL || shard->tps < best->tps))
            best = shard;
    }
    if (best != NULL)
        move(plan, best, to);
    return best != NULL;
}

/* Moves shards from nodes that carry much more than others, then evens out their numbers where
 * that makes the loads no more uneven. With the same loads it comes to an end. */
static void pack(struct placement_plan *plan)
{
    uint32_t most = (uint32_t)u64_min(plan->evened_max, MOVES_MAX);

    while (plan->evened_count < most && (move_for_load(plan) || move_for_numbers(plan)))
        continue;
}

/* ---- the plan for one pool ------------------------------------------------------------------- */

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
        assign(plan, &plan->shards[i], to);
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
        int to = by_load ? lightest(plan) : placement_owner(plan->nodes, plan->node_count);
        if (to < 0)
            break; /* nobody lives: what is desired stays, and may come back */
        plan->nodes[to].load += by_load;
        assign(plan, shard, to);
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
    if (is_loaded && !is_last_resort && lightest(plan) >= 0) {
        if (is_still)
            pack(plan);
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
