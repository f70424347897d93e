/* Core. Decisions about lite topics (lite_state.h).
 *
 * A client gets messages of those that it subscribes to, and of no other. Each is consumed in
 * order: its queue has one lane (order.h), so a group has one batch of it out at a time.
 *
 * A lite topic is made by its first message or subscription. It loses its messages when none came
 * for its topic's TTL, and goes when it has neither a message nor a subscriber. */
#pragma once

#include "compute/shard/core/core_consume.h"

#define CORE_LITE_SWEEP_MAX 1024u /* lite topics that end in one sweep */

/* Sets op->queue to that of the lite topic which its messages name. INVALID: they do not all name
 * the same. DENIED: it would be a new one, and there are too many. */
MUST_USE enum status core_lite_place(struct shard_core *core, struct shard_send *op);
/* The taking of a receive whose filter names a lite client. */
void core_lite_take(struct shard_core *core, struct receive_work *work);
/* Its next delivery is no further attempt. The delivery is live. */
void core_lite_suspend(struct shard_core *core, const struct record_receipt *delivery);

/* Could a subscriber get something of it now? */
bool core_lite_is_ready(const struct shard_core *core, const struct consumption *group);
/* Could this parked poll? */
bool core_lite_has_ready(const struct shard_core *core, const struct shard_interest *interest);

/* Ends what has expired, and the subscriptions of clients that are silent. `ttl_of` says a topic's
 * TTL; 0, NULL: none. True: it stopped at CORE_LITE_SWEEP_MAX, and there may be more. */
bool core_lite_sweep(struct shard_core *core,
    uint64_t (*ttl_of)(struct topic_id topic, void *context), void *context);
