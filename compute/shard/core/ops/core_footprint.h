/* Core. Connects a shard's state with its footprints (footprint.h). */
#pragma once

#include "compute/shard/core/state/shard_state.h"

struct shard_core;

/* For the fold: counts a record that carries a message. */
void core_footprint_count(
    struct shard_state *state, const struct record *record, size_t size_bytes, uint64_t position);
/* A checkpoint from before format 13 has no footprints. This estimates them from the numbers of
 * messages in the queues. It does nothing if they are complete. */
void core_footprint_estimate(struct shard_state *state);
/* Writes the FOOTPRINT records, right after a checkpoint's BEGIN. */
void core_footprint_write(struct shard_core *core);
/* The lowest log position that may hold a message of a queue that still exists; UINT64_MAX: there
 * is no such message. */
uint64_t core_footprint_needed(const struct shard_state *state);
