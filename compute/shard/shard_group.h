/* A shard's groups and the tallies of its topics, as its node sees them. */
#pragma once

#include "compute/shard/core/admin/core_figures.h"
#include "compute/shard/core/admin/core_gauges.h"
#include "compute/shard/core/admin/core_group.h"
#include "compute/shard/core/ops/core_tally.h"
#include "compute/shard/shard.h"

/* core_group_each(), of what this owner knows: it may not be durable yet. Nothing unless it serves
 * or has served. The shard does not count as used, so it may fall asleep. */
void shard_group_each(struct shard *shard, core_group_visit visit, void *context);
/* core_tally_each(), on the same terms. */
void shard_group_tallies(struct shard *shard, core_tally_visit visit, void *context);
/* core_mirror_each(), of a shard that serves. */
struct mirror_cursor;
void shard_group_lanes(struct shard *shard,
    void (*visit)(const struct mirror_cursor *cursor, void *context), void *context);
/* core_gauges_step() of a shard that serves. The shard does not count as used, so it may fall
 * asleep. */
bool shard_gauges_step(struct shard *shard, struct state_key *at, uint32_t *left,
    core_group_visit visit, void *context);
/* The same for core_figures_step(). */
bool shard_gauges_figures(struct shard *shard, struct figures_walk *walk);
