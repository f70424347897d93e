/* Core. Counts the messages that a group loses before it has finished them.
 *
 * The invariant: no record ends a message that a group still has to finish, unless a SKIP record
 * has counted it. So each operation that removes messages or moves a position calls this file
 * first. The counts are in the shard's accounts (account.h). Before format 21 nothing is written.
 *
 * A message is counted once. A position remembers up to which offset everything is settled, so a
 * message that is replayed after a reset cannot be lost again. Only the pulls of a consumer that is
 * ahead of its commits can count a message twice, and such counts are upper bounds anyway.
 *
 * A reader gets no message that is older than the instance's retention. Its deliveries are exempt:
 * they keep their attempts until a trim, and become dead letters then (core_unread.h). */
#pragma once

#include "compute/shard/core/ops/loads/core_find.h"
#include "compute/shard/core/ops/shard_core.h"

static inline bool core_loss_is_counted(const struct shard_core *core)
{
    return shard_core_format(core) >= FORMAT_LOSSES;
}

/* Returns the store time before which a reader drops messages without counting them. */
static inline uint64_t core_loss_uncounted_ms(const struct shard_core *core)
{
    return core_loss_is_counted(core) && !BUG(core, retry_expires) ? 0
                                                                   : shard_core_expired_ms(core);
}

/* ---- subscriptions --------------------------------------------------------------------------- */

/* Notes that the group reads the topic in these ways. With LOSS_RECEIVES, the group must have a
 * position in each queue that the topic has here. */
void core_loss_subscribe(
    struct shard_core *core, struct topic_id topic, struct group_id group, uint64_t traits);
/* Gives each group that receives from a topic a position in the topic's new queues. Otherwise their
 * messages could expire unnoticed while the group is away. */
void core_loss_place(struct shard_core *core);
/* A reader has just got its first position. It does not lose what has already expired. */
void core_loss_begin(struct shard_core *core, struct consumption *group);

/* ---- before a position moves, or messages are removed ---------------------------------------- */

/* The group's own consumer is about to move to `offset`. Moving forward finishes messages. */
void core_loss_seek(struct shard_core *core, const struct consumption *group, uint64_t offset);
/* An operator moves the group to `offset`, by the next record. `group` may be NULL. */
void core_loss_reset(struct shard_core *core, const struct consumption *group, uint64_t offset);
/* The messages below `end` are about to leave the queue, except for those that are delivered. */
void core_loss_remove(
    struct shard_core *core, const struct consumption *group, enum loss_cause cause, uint64_t end);
/* The retention is about to end all messages below `end`, for each group of the queue. */
void core_loss_end(struct shard_core *core, const struct shard_queue *queue, uint64_t end);
/* Counts what a trim to `position` takes, and writes the TRIM record. */
void core_loss_trim(struct shard_core *core, uint64_t position);

/* ---- readers --------------------------------------------------------------------------------- */

/* These return AGAIN if they have stopped at *walk. The caller loads the block at its position if
 * that is not in memory, and calls again with the same walk. All zero is a new walk. */

/* Ends the group's messages that are gone, although the queue's index still has their offsets. */
MUST_USE enum status core_loss_drop_gone(
    struct shard_core *core, struct consumption *group, struct message_walk *walk);
/* Does the same, and then moves the group past the expired messages that it has never got. */
enum status core_loss_expire(
    struct shard_core *core, struct consumption *group, struct message_walk *walk);
/* Moves a pull of the group from walk->offset past the messages that have expired or are gone.
 * Earlier pulls have counted those below *counted_end, which rises. */
MUST_USE enum status core_loss_pull(struct shard_core *core, struct consumption *group,
    struct message_walk *walk, uint64_t *counted_end);

/* Returns false if core_loss_expire() has nothing to do. `expired_ms`: shard_core_expired_ms(). */
static inline bool core_loss_may_expire(const struct consumption *group, uint64_t expired_ms)
{
    return group->checked_ms <= expired_ms;
}
