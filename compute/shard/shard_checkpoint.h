/* When a shard writes checkpoints, and what the durable ones allow. One is written after enough
 * bytes of log, or when a trim needs it, with one record in each block. It counts in two steps:
 *
 *   written --its END is durable--> the log's next block names it --that is durable--> `trim_limit`
 */
#pragma once

#include "compute/shard/core/ops/shard_core.h"
#include "compute/shard/log/shard_log.h"

/* Zeroed. */
struct shard_checkpoint {
    bool is_wanted;        /* in: retention needs one */
    bool is_pending;       /* its END waits to be durable */
    uint64_t begin, end;   /* positions of BEGIN and END of the newest one written */
    uint64_t announced_by; /* position of a block whose header names it */
    uint64_t trim_limit;   /* a later owner starts here or later: a durable block says so */
    uint64_t held;         /* hold_lowest() by records that are durable: no trim passes it */

    /* private */
    uint64_t held_next; /* the same when the pending checkpoint is durable */
};

/* Writes the next record of a checkpoint, if one is due. Call it before the open block closes. */
void shard_checkpoint_write(
    struct shard_checkpoint *checkpoint, struct shard_core *core, struct shard_log *log);
/* Returns true if the next record could be written now, although no block is open. */
bool shard_checkpoint_has_next(const struct shard_checkpoint *checkpoint,
    const struct shard_core *core, const struct shard_log *log);
/* Call it when blocks have become durable. Returns true if they end a checkpoint. */
bool shard_checkpoint_on_durable(
    struct shard_checkpoint *checkpoint, const struct shard_core *core, struct shard_log *log);
