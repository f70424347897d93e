/* Core. Reads that deliver nothing: where a queue begins and ends, where a group stands, messages
 * by offset. What they find may not be durable yet and its owner may be one no more: they answer
 * when a barrier behind it is durable. */
#pragma once

#include "compute/shard/core/ops/pull_work.h"
#include "compute/shard/core/ops/shard_core.h"

/* All: AGAIN: wait.load_position has to be loaded first, if there is one; then the same call again
 * (the walk goes on where it stopped), with wait.is_resting in a later turn of the loop.
 * OVERLOAD: nothing happened. */

/* OK: op->offset and wait.position are set. NOT_FOUND: the group has no offset; it waits too. */
MUST_USE enum status core_read_query(struct shard_core *core, struct shard_query *op);
/* OK: a record says so; for a commit see core_commit_set(). INVALID. */
MUST_USE enum status core_read_set(struct shard_core *core, struct shard_offset_set *op);

void core_read_pull_init(struct pull_work *work, struct shard_pull *op, struct mem *mem);
void core_read_pull_deinit(struct pull_work *work);
/* OK: something is taken. NOT_FOUND: nothing up to work->at, which is behind op->offset if what is
 * there is filtered. INVALID: outside, or a reset is pending; work->at is where to go on. CORRUPT,
 * UNAVAILABLE. With OK, wait.load_position is a block that the next pull will need, or none. */
MUST_USE enum status core_read_pull(struct shard_core *core, struct pull_work *work);
/* The pull begins or ends to wait for messages. */
void core_read_pull_park(struct shard_core *core, struct pull_work *work, bool is_parked);
/* Fills op->messages; blocks are closed by now. */
MUST_USE enum status core_read_pull_answer(struct pull_work *work);
