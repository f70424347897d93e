/* Core. How far a group is (net/proto/group.h), and which receipts a reset has ended. The reset
 * itself is in core_reset.c.
 *
 * Counts come from the state alone. An age needs the store time of one message, which the queue's
 * index finds within a few blocks.
 *
 * After a reset a message comes again as attempt 1, so a receipt from before would fit the new
 * delivery. Therefore a receipt names the block of its delivery, and a RESET begins a block. */
#pragma once

#include "compute/shard/core/ops/shard_core.h"
#include "net/proto/group.h"

/* A row without the ages that need a store time. A delivery counts as visible again once it was
 * announced. `group` may be NULL. */
struct group_queue core_group_counts(const struct shard_core *core, const struct shard_queue *queue,
    const struct consumption *group);

/* Returns true if the operation has a receipt that a reset has ended. */
bool core_group_is_ended(const struct shard_core *core, const struct shard_op *op);

/* `buried_count`: dead letters that this owner made of the queue since the visit before. */
typedef void (*core_group_visit)(
    struct group_id group, const struct group_queue *queue, uint64_t buried_count, void *context);
/* Each position of each group, for metrics. It loads nothing: where a message is in no memory, its
 * age is that of the next one which the index knows, and so never too high. Polls may wake. */
void core_group_each(struct shard_core *core, core_group_visit visit, void *context);
/* One of these positions. The caller has called core_interest_on_time(). */
struct group_queue core_group_guess(struct shard_core *core, const struct consumption *group);
