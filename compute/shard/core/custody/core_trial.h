/* Core. Trials: a message is tried alone before it becomes a dead letter without a failure of its
 * own. One message that kills a consumer would otherwise bury all that the consumer held with it.
 *
 * A message is a suspect if its last attempt has ended without an answer. The first push consumer
 * that meets one postpones all suspects of the topic, and gets CONFLICT. Its gateway then reserves
 * that client in all shards (compute/broker/consume/trial.h). A reserved client gets IN_USE instead
 * of messages, except that the one permitted shard gives it one suspect at a time. A trial counts
 * as a further attempt, and a message that does not pass it becomes a dead letter.
 *
 * Suspects and trials are in the log. Reservations are not, so a failover or a slow gateway can let
 * other messages reach the client during a trial. Such a disturbed trial proves nothing, and is
 * repeated up to CUSTODY_TRIALS_MAX times in all. */
#pragma once

#include "compute/shard/core/ops/receive_work.h"

void core_trial_deinit(struct shard_core *core);
/* Serves a reserved client. NOT_FOUND: the client is not reserved. IN_USE: it gets nothing now.
 * OK: the receive has tried to take a suspect, and `work` has the outcome. */
MUST_USE enum status core_trial_receive(struct shard_core *core, struct receive_work *work);
/* Hides the visible suspects of the receive's topic for its invisible time. If they are still there
 * after that, they bring in another client. CONFLICT: this client is to try them. IN_USE: enough
 * clients are reserved for them already. */
MUST_USE enum status core_trial_postpone(struct shard_core *core, const struct receive_work *work);
