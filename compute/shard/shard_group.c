/* See shard_group.h. */
#include "compute/shard/shard_group.h"

#include "compute/shard/core/mirror/core_mirror.h"
#include "compute/shard/shard_private.h"

void shard_group_each(struct shard *shard, core_group_visit visit, void *context)
{
    if (shard->life.opened_ns == 0)
        return;
    if (shard_is_serving(shard))
        shard_look_at_time(shard);
    core_group_each(&shard->core, visit, context);
    if (shard->core.firing != NULL)
        shard_turn_later(shard);
}

void shard_group_tallies(struct shard *shard, core_tally_visit visit, void *context)
{
    if (shard->life.opened_ns != 0)
        core_tally_each(&shard->core, visit, context);
}

void shard_group_lanes(struct shard *shard,
    void (*visit)(const struct mirror_cursor *cursor, void *context), void *context)
{
    if (!shard_is_serving(shard))
        return;
    shard_look_at_time(shard);
    core_mirror_each(&shard->core, visit, context);
}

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
