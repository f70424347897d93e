/* Core. An acknowledgement, and a change of the invisible time, by (group, queue, offset, attempt).
 */
#pragma once

#include "compute/shard/core/shard_core.h"

/* A receipt is live (OK), or it is not: EXPIRED (also if it was acknowledged), NOT_FOUND. */
MUST_USE enum status core_ack_check(const struct shard_core *core, struct group_id group,
    struct topic_id topic, uint32_t queue, struct record_entry entry);
/* OK: a record was written (also if it was acknowledged before: what answers it is this owner's
 * append, not its memory); wait.position is set. EXPIRED, NOT_FOUND, OVERLOAD: nothing happened. */
MUST_USE enum status core_ack(struct shard_core *core, struct shard_ack *op);
MUST_USE enum status core_ack_invisible(struct shard_core *core, struct shard_invisible *op);
