/* A shard's groups for one step of a scrape or of a list. */
#pragma once

#include "compute/shard/core/admin/core_figures.h"
#include "compute/shard/core/admin/core_gauges.h"
#include "compute/shard/shard.h"

/* core_gauges_step() of a shard that serves. The shard does not count as used, so it may fall
 * asleep. */
bool shard_gauges_step(struct shard *shard, struct state_key *at, uint32_t *left,
    core_group_visit visit, void *context);
/* The same for core_figures_step(). */
bool shard_gauges_figures(struct shard *shard, struct figures_walk *walk);
