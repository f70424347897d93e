/* Core. Connects a shard's state with its footprints (footprint.h). */
#pragma once

#include "compute/shard/core/state/shard_state.h"

/* For the fold: counts a record that carries a message. */
void footprint_fold_count(
    struct shard_state *state, const struct record *record, size_t size_bytes, uint64_t position);
/* A checkpoint from before format 13 has no footprints. This estimates them from the numbers of
 * messages in the queues. It does nothing if they are complete. */
void footprint_fold_estimate(struct shard_state *state);
