/* Core. Ends or changes a delivery by its receipt: an acknowledgement, a new invisible time, or the
 * move to the dead letters. */
#pragma once

#include "compute/shard/core/ops/shard_core.h"

/* OK: a record was written (also if it was acknowledged before: what answers it is this owner's
 * append, not its memory); wait.position is set. EXPIRED, NOT_FOUND, OVERLOAD: nothing happened. */
MUST_USE enum status core_ack(struct shard_core *core, struct shard_ack *op);
/* As core_ack(); EXPIRED also if it was acknowledged. */
MUST_USE enum status core_ack_invisible(struct shard_core *core, struct shard_invisible *op);
/* A client gave a message up. AGAIN: op->head.wait.load_position has to be loaded first. Else as
 * the one before, and FULL, CORRUPT, UNAVAILABLE. */
MUST_USE enum status core_dead(struct shard_core *core, struct shard_dead *op);
