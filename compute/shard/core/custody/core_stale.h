/* Core. The stale deliveries of an ordered group (order.h). Their receipts are refused like all
 * from before a reset, but they still show that the consumer has finished. core_stale.c also
 * answers ASK_GROUP_STALE (net/proto/custody.h). */
#pragma once

#include "compute/shard/core/ops/shard_core.h"

/* Takes note of an operation whose receipt a reset has ended. Returns its answer, which is
 * EXPIRED unless the operation must be repeated. */
MUST_USE enum status core_stale_on_receipt(struct shard_core *core, const struct shard_op *op);
