/* Core. The commits of classic consumers, in queues that are in use (core_use.h).
 *
 * A reset sets the mark RECORD_MARK_RESET, because running consumers do not know of it yet and
 * would commit their old offsets. It stands until the group reads from the new position, with
 * nothing left in a consumer's cache from before. A paused group does not read. A consumer that is
 * stuck makes no pull, so its gateway finds the reset with ASK_CACHE_CHECK. */
#pragma once

#include "compute/shard/core/ops/core_use.h"

/* Decides a shard_offset_set with `is_commit`. OK: wait.position is the block with the queue's last
 * commit, which may be durable already, or SHARD_NO_POSITION if there is none. OVERLOAD. */
MUST_USE enum status core_commit_set(struct shard_core *core, struct shard_offset_set *op);
/* Gives the group of a SHARED pull its first position in the queue. OVERLOAD. */
MUST_USE enum status core_commit_begin_group(
    struct shard_core *core, const struct shard_pull *op, uint64_t offset);
/* Does what comes before each step of a SHARED pull. `is_first`: it is the pull's first step.
 * INVALID: the consumer has not followed a pending reset, which is to *position. OVERLOAD. */
MUST_USE enum status core_commit_pull(
    struct shard_core *core, const struct shard_pull *op, bool is_first, uint64_t *position);
/* Moves the group's position past messages that its pulls have not given, if the consumer has
 * committed all earlier ones. A lite pull consumer commits only what it has got, so it would keep a
 * lag after each message that its filter rejects. */
void core_commit_pass_filtered(struct shard_core *core, const struct core_use *use);
