/* Core: shards of one pool to its nodes by what they carry; for placement_plan.c. */
#pragma once

#include "meta/state/placement_plan.h"

/* Gives the shard another node, and counts it there. */
void placement_load_assign(struct placement_plan *plan, struct placement_shard *shard, int to);
/* The live node that carries least; -1: none is live. */
int placement_load_lightest(const struct placement_plan *plan);
/* Moves shards from nodes that carry much more than others, then evens out their numbers where
 * that makes the loads no more uneven. With the same loads it comes to an end. */
void placement_load_pack(struct placement_plan *plan);
