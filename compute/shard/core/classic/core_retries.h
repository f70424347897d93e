/* Core. A group's retries: the copies of messages that its classic consumers have sent back. They
 * wait as timers of topic_retry(group), which only classic consumers read. The copies that receives
 * read are in queue_resent() of each topic instead (resent_queue.h).
 *
 * A group can change its protocol at any time, so the owner moves copies to where they are read:
 *
 *   topic_retry() --a receive, while the retry queue is not in use (core_use.h)--> queue_resent()
 *   queue_resent() --a pull of the retry queue, while the topic is in use--> topic_retry()
 *
 * A mirror also stores copies in holding queues (net/proto/mirror_retries.h). Any receive of the
 * group, and any pull of its retries, moves those to queue_resent() of their first topic.
 *
 * A move appends the copies in their order, and then advances the group's position in the queue
 * that they came from. A crash between the two can repeat copies, but cannot lose one. */
#pragma once

#include "compute/shard/core/ops/shard_core.h"

/* Whether the send stores a retry or a dead letter of a classic consumer. */
static inline bool core_retries_is_sent_back(const struct shard_send *op)
{
    return op->messages[0].classic.serial != 0 && topic_owner_group(op->topic).value != 0;
}

/* Decides such a send, which has one message. The results are those of core_send(). */
MUST_USE enum status core_retries_send(struct shard_core *core, struct shard_send *op);

/* Call it before a copy is appended to the group's retries. The group gets a position there. */
void core_retries_begin(struct shard_core *core, struct group_id group, uint32_t queue);

/* These two move some copies before a step of the operation. AGAIN: none was moved yet; the caller
 * loads wait.load_position, if there is one, and calls again. Any other result is OK, because the
 * operation goes on also if copies cannot be moved now. */
MUST_USE enum status core_retries_to_receives(struct shard_core *core, struct shard_receive *op);
MUST_USE enum status core_retries_to_pulls(struct shard_core *core, struct shard_pull *op);
