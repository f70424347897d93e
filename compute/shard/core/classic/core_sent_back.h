/* Core. Recognizes a message that a classic group sends back a second time. Two consumers with one
 * client id get the same queues, so without this check each attempt would double the retries.
 *
 * A send-back is a duplicate in each of these cases, unless the group was reset in between:
 *   - The earlier retry is still waiting for its delay.
 *   - The earlier retry came from another connection.
 *   - The message is a dead letter already.
 * So an application that reads a message again on purpose can also retry it again.
 *
 * The owner remembers SENT_IDS_MAX send-backs for CORE_SENT_BACK_MS. They are not in the log, so a
 * change of the owner can store one duplicate. */
#pragma once

#include "compute/shard/core/ops/shard_core.h"

#define CORE_SENT_BACK_MS 600000u

/* Precondition of both: core_retries_is_sent_back(op). */
bool core_sent_back_is_duplicate(const struct shard_core *core, const struct shard_send *op);
/* Call it when the copy has been written. */
void core_sent_back_add(struct shard_core *core, const struct shard_send *op);
