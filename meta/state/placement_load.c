/* See placement_load.h. Take the sum over the nodes of max(tps, slack) squared: a move for load
 * lowers it, and a move for numbers does not raise it. So shards never go round in a circle. */
#include "meta/state/placement_load.h"

#define MOVES_MAX 256u /* in one plan: each looks at all shards */

void placement_load_assign(struct placement_plan *plan, struct placement_shard *shard, int to)
{
    bool by_standby = plan->has_standbys && shard->is_served;

    shard->step = by_standby ? PLACEMENT_STANDBY : PLACEMENT_MOVE;
    shard->to = to;
    plan->nodes[to].tps += shard->tps;
    plan->standby_count += by_standby;
    plan->assigned_count++;
}

int placement_load_lightest(const struct placement_plan *plan)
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
    placement_load_assign(plan, shard, to);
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
    int to = placement_load_lightest(plan);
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

void placement_load_pack(struct placement_plan *plan)
{
    uint32_t most = (uint32_t)u64_min(plan->evened_max, MOVES_MAX);

    while (plan->evened_count < most && (move_for_load(plan) || move_for_numbers(plan)))
        continue;
}
