/* Core. Applies records to the state, one by one, in log order: the only writer of shard_state. It
 * reads no clock, no limit, no configuration: what was decided is in the record. Recovery,
 * hand-over, a bill and "the state at position P" are this function over a log. */
#pragma once

#include "compute/shard/core/shard_state.h"

/* One record that lies in block `position`. VERSION: unknown type or version; CORRUPT: it cannot
 * follow what was folded before. After a failure the state is unusable. */
MUST_USE enum status fold_apply(
    struct shard_state *state, const struct record_frame *frame, uint64_t position);
/* All records of one block; `record_count` as its header says. */
MUST_USE enum status fold_block(
    struct shard_state *state, struct bytes raw, uint32_t record_count, uint64_t position);
