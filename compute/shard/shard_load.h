/* Operation: brings a block of the log into the cache for work that no client waits for. It ends
 * with a turn of the shard, in which the work asks shard_core_block() again. */
#pragma once

#include "compute/shard/core/load_plan.h"
#include "compute/shard/log/log_reader.h"

struct shard;

/* Zeroed. */
struct shard_load {
    /* private */
    struct shard *shard; /* NULL: it has never loaded */
    struct log_reader reader;
    struct raw_block *block; /* the one that came last, a reference: so it stays in the cache */
    enum status failure;     /* of the last load, until it is told */
};

/* The block at `position` is in no memory. AGAIN: it is loaded now, or after the one that is on its
 * way. CORRUPT, UNAVAILABLE: its load has just failed; the next call tries again. `is_ahead`: the
 * blocks behind it will be wanted too. */
MUST_USE enum status shard_load_want(
    struct shard *shard, struct shard_load *load, uint64_t position, bool is_ahead);
/* The same for plan->first, with the plan's other blocks. Its hints are not loaded. */
MUST_USE enum status shard_load_want_plan(
    struct shard *shard, struct shard_load *load, const struct load_plan *plan);
/* Returns false while a load is in flight. */
bool shard_load_is_idle(const struct shard_load *load);
/* The block that came last is needed no more. */
void shard_load_release(struct shard_load *load);
/* False: something is still in flight, and a turn follows it. */
bool shard_load_stop(struct shard_load *load);
void shard_load_deinit(struct shard_load *load); /* stopped */
