/* Operation: builds a shard's summaries (core_summary.h) in the background.
 *
 * It reads one block at a time with a reader of its own, and past the cache, so consumers lose
 * neither a load nor a cached block to it. It writes a page when the previous one is durable. */
#pragma once

#include "compute/shard/shard_load.h"

struct core_summary;

/* Zeroed. */
struct shard_summary {
    /* private */
    struct core_summary *work; /* NULL: no summary is being built */
    uint64_t looked;           /* no summary was due when the state's `index.last` had this value */
    bool is_resting;           /* no summary begins until `rest` fires */
    struct env_timer rest;
    uint32_t cold_failure_count; /* since the last summary */
    uint64_t written_end;        /* the next page waits until the blocks below it are durable */
    struct shard_load reader;
};

/* Takes the next step. Called in a turn of a serving shard, while no block is open. */
void shard_summary_turn(struct shard *shard);
/* Drops the work. */
void shard_summary_stop(struct shard *shard);
