/* See shard_gauges.h. */
#include "compute/shard/shard_gauges.h"

#include "compute/shard/shard_private.h"

bool shard_gauges_step(struct shard *shard, struct state_key *at, uint32_t *left,
    core_group_visit visit, void *context)
{
    shard_look_at_time(shard);
    bool is_done = core_gauges_step(&shard->core, at, left, visit, context);
    if (shard->core.firing != NULL)
        shard_turn_later(shard);
    return is_done;
}

bool shard_gauges_figures(struct shard *shard, struct figures_walk *walk)
{
    shard_look_at_time(shard);
    bool is_done = core_figures_step(&shard->core, walk);
    if (shard->core.firing != NULL)
        shard_turn_later(shard);
    return is_done;
}
