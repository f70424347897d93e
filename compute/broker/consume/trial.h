/* Reserves a push consumer in all shards of its instance, so that it can try suspects alone. The
 * other consumers of its process are reserved with it, and count as the same client. The terms are
 * those of compute/shard/core/custody/core_trial.h.
 *
 * A run asks all shards again and again. Each answer says what the client still holds there. When
 * it holds nothing anywhere, the run permits one shard to give it suspects. The run ends when no
 * suspect is left, or when the client does not take any. */
#pragma once

#include "compute/broker/consume/consume.h"

/* Begins a run for the poll's client, group and topic, unless that client has one at this node.
 * Precondition: `poll->push_client` is not 0. */
void trial_begin(const struct consume_op *poll);
/* Returns true if this node has a run for the poll's client. */
bool trial_is_running(const struct consume_op *poll);
