/* Core. A send: all of its messages get offsets and records, or none does. */
#pragma once

#include "compute/shard/core/ops/shard_core.h"

/* A message that was stored a moment ago (sent_ids.h) is not stored again: its offset is the
 * answer, which waits for a record of this owner all the same. They lie in one block, which is
 * durable or not as a whole, if they fit one (BLOCK_RAW_BYTES_MAX); of a larger send a crash may
 * leave the first blocks. OK: op->offsets, first_offset, store_time_ms and wait.position are set.
 * Else FULL, OVERLOAD, TOO_LARGE, and nothing happened. */
MUST_USE enum status core_send(struct shard_core *core, struct shard_send *op);
/* The same for a send of one message, with `copy` in its place. It does not count as sent. */
MUST_USE enum status core_send_copy(
    struct shard_core *core, struct shard_send *op, const struct record_message *copy);
