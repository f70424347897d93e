/* Core. A receive of an ordered group, in the lanes of order.h. Of a lane it takes one of three:
 *
 *   - the last answer once more, if it has that one's attempt id; no attempt is counted;
 *   - what is out, when all of that is visible again;
 *   - a new batch, when nothing is out.
 *
 * It moves the group's `next` on while no lane is free, however many messages wait in busy ones,
 * and beyond that as far as the cache holds, so that batches are full.
 *
 * Each receive says whether its group is ordered now. The first ordered receive of a queue puts the
 * unacknowledged deliveries into their lanes. A concurrent receive takes them out again, and
 * empties the lanes that are left before it goes on as any concurrent one. */
#pragma once

#include "compute/shard/core/ops/receive_work.h"
#include "compute/shard/core/state/order.h"

/* Whether this receive keeps the order of message groups in that queue. Below FORMAT_MESSAGING a
 * group keeps what it began with. */
static inline bool core_order_applies(
    const struct shard_core *core, const struct shard_receive *op, const struct consumption *group)
{
    if (op->order == 0)
        return group->order != NULL && shard_core_format(core) < FORMAT_MESSAGING;
    if (group->order != NULL)
        return true;
    return group->waiting.count == 0 &&
           (group->unacked_count == 0 || shard_core_format(core) >= FORMAT_MESSAGING);
}

/* Takes what an earlier receive with its attempt id was given, in all queues of the topic. Nothing
 * is taken if there is none. AGAIN: a block has to be loaded first. CORRUPT, UNAVAILABLE. */
MUST_USE enum status core_order_repeat(struct shard_core *core, struct receive_work *work);
/* Puts deliveries without a lane into theirs, as far as this call gets. Until all have one, no lane
 * may give anything. */
MUST_USE enum status core_order_adopt(
    struct shard_core *core, struct receive_work *work, struct consumption *group);
/* For a concurrent receive: no delivery holds up a lane any more. group->order may end by it. */
void core_order_release(
    struct shard_core *core, struct receive_work *work, struct consumption *group);
/* Examines one lane that is set aside. */
MUST_USE enum status core_order_take_lane(struct shard_core *core, struct receive_work *work,
    struct consumption *group, struct order_lane *lane);
/* What was taken is written, whatever happens behind it. */
MUST_USE enum status core_order_take(struct shard_core *core, struct receive_work *work,
    struct consumption *group, enum consumption_kind kind);
/* A message that the lane has out. NOT_FOUND: it is gone. AGAIN: the block at cursor->position is
 * in no memory, and the lane knows how far the walk came: it may be longer than the cache. */
MUST_USE enum status core_order_find(struct shard_core *core, struct order_lane *lane,
    uint64_t offset, struct message_cursor *cursor);
