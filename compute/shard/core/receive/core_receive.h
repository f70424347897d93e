/* Core. A receive from the queues of a topic. Each of its deliveries ends with an acknowledgement
 * (core_ack.h), with its invisible time, or as a dead letter (core_dead.h).
 *
 * A receive takes what is visible to a group now, in all queues of a topic that this shard has.
 * Deliveries whose time ran out first, then fresh messages; each taken message is in a DELIVERY
 * record before anybody can see it, so the next receive does not take it again. A message that is
 * in no memory is loaded first: AGAIN with its position, and the same call again. If something else
 * can be taken meanwhile it is; the next receive of the group then begins with what was passed
 * over, so that traffic does not keep old messages away. A queue that cannot be read does not stop
 * the others. A message that only another member's filter matches waits for it (core_waiting.h).
 * Where many retries are due, receives begin with them and with fresh messages in turns. */
#pragma once

#include "compute/shard/core/ops/receive_work.h"
#include "compute/shard/core/ops/shard_core.h"

void core_receive_init(struct receive_work *work, struct shard_receive *op, struct mem *mem);
void core_receive_deinit(struct receive_work *work);
/* core_dispatch_receive() makes one call of a receive from the next four. The first prepares the
 * call, or refuses it with OVERLOAD. The last gets the call's result, and returns the final one. */
MUST_USE enum status core_receive_begin(struct shard_core *core, struct receive_work *work);
/* Takes from all queues of the topic. AGAIN: nothing is taken yet. */
MUST_USE enum status core_receive_topic(struct shard_core *core, struct receive_work *work);
/* Returns the result of a call that has taken all that it can. */
MUST_USE enum status core_receive_outcome(struct shard_core *core, struct receive_work *work);
MUST_USE enum status core_receive_end(
    struct shard_core *core, struct receive_work *work, enum status status);

/* Notes that the receive's group reads its topic (core_loss.h). */
void core_receive_subscribe(struct shard_core *core, const struct receive_work *work);
/* Takes from one queue, for those who go through the queues in another order. */
void core_receive_take(struct shard_core *core, struct receive_work *work,
    struct shard_queue *queue, enum consumption_kind kind);
/* Fills op->messages from what was taken; blocks are closed by now. */
MUST_USE enum status core_receive_answer(struct receive_work *work);
/* What it took had left the cache, and was loaded from storage. */
bool core_receive_is_behind(const struct receive_work *work);
/* Nobody waits for what was taken: visible again in SHARD_CANCEL_MS. */
void core_receive_give_back(struct shard_core *core, struct receive_work *work);
