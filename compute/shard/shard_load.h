/* Reads blocks of the log for all parts of a shard. Each part embeds as many readers as it needs.
 * The shard knows all that were ever used, and stops and frees them together.
 *
 * Work that no client waits for uses shard_load_want(), which brings a block into the cache. It
 * ends with a turn of the shard, in which the work asks shard_core_block() again. */
#pragma once

#include "compute/shard/core/ops/loads/load_plan.h"
#include "compute/shard/log/log_reader.h"

struct shard;

/* Zeroed. */
struct shard_load {
    struct log_reader log;
    bool is_for_operations; /* in: see shard_load_stop_all() */
    struct shard *shard;    /* NULL: it has never read */

    /* private */
    struct raw_block *block; /* the one that came last, a reference: so it stays in the cache */
    enum status failure;     /* of the last load, until it is told */
    struct shard_load *next;
};

struct shard_loads {
    struct shard_load *all;
    uint32_t bytes_max;        /* of one load, packed */
    uint32_t unreadable_count; /* loads in a row that failed */
};

/* Returns the log reader of an idle reader, for a read whose end the caller handles in `done`. */
struct log_reader *shard_load_use(
    struct shard *shard, struct shard_load *reader, void (*done)(struct log_reader *log));
bool shard_load_is_idle(const struct shard_load *reader);
/* Moves the blocks that were read into the cache. Returns how much memory they take. */
uint64_t shard_load_cache(struct shard *shard, struct log_reader *reader);
/* Records and reports that a block which an operation needs is unreadable. */
void shard_load_fail(struct shard *shard, uint64_t position, enum status status);

/* The block at `position` is in no memory. AGAIN: it is loaded now, or after the one that is on its
 * way. CORRUPT, UNAVAILABLE: its load has just failed; the next call tries again. `is_ahead`: the
 * blocks behind it will be wanted too. */
MUST_USE enum status shard_load_want(
    struct shard *shard, struct shard_load *load, uint64_t position, bool is_ahead);
/* The same for plan->first, with the plan's other blocks. Its hints are not loaded. */
MUST_USE enum status shard_load_want_plan(
    struct shard *shard, struct shard_load *load, const struct load_plan *plan);
/* The block that came last is needed no more. */
void shard_load_release(struct shard_load *load);

/* Cancels all reads, or only those of background work. Returns false if one is still in flight. A
 * turn follows it. */
bool shard_load_stop_all(struct shard *shard, bool spares_operations);
/* Precondition: all have stopped. */
void shard_load_deinit_all(struct shard *shard);
