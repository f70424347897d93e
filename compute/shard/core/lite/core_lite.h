/* Core. Decisions about lite topics (lite_state.h).
 *
 * A client gets messages of those that it subscribes to, and of no other. Each is consumed in
 * order: its queue has one lane (order.h), so a group has one batch of it out at a time.
 *
 * A group has one position in a lite topic. A new subscription may name a start, which moves that
 * position only if no other client of the group stays subscribed. If a batch is out, the move waits
 * until that batch is finished or visible again.
 *
 * A lite topic is made by its first message or subscription. It loses its messages when none came
 * for its topic's TTL, and goes when it has neither a message nor a subscriber. */
#pragma once

#include "compute/shard/core/ops/receive_work.h"

#define CORE_LITE_SWEEP_MAX 1024u /* lite topics that end in one sweep */

/* Sets op->queue to that of the lite topic which its messages name. INVALID: they do not all name
 * the same. DENIED: it would be a new one, and there are too many. */
MUST_USE enum status core_lite_place(struct shard_core *core, struct shard_send *op);
/* The taking of a receive whose filter names a lite client. */
void core_lite_take(struct shard_core *core, struct receive_work *work);

/* The number of the queue for the copy of a dead letter that came from the lite topic `name`. */
uint32_t core_lite_resent_number(
    const struct shard_state *state, const struct record_receipt *from, struct bytes name);
/* Before a RESET: a start that still waits must not move the group later. `group` may be NULL. */
void core_lite_cancel_start(struct shard_core *core, const struct consumption *group);
/* The client has shut down. Its subscriptions no longer keep a start from taking effect. */
void core_lite_on_goodbye(struct shard_core *core, uint64_t client);

/* Ends what has expired, and the subscriptions of clients that are silent. `ttl_of` says a topic's
 * TTL; 0, NULL: none. True: it stopped at CORE_LITE_SWEEP_MAX, and there may be more. */
bool core_lite_sweep(struct shard_core *core,
    uint64_t (*ttl_of)(struct topic_id topic, void *context), void *context);
