/* Core. Computes a shard's group metrics: in small steps while it is served, and as a
 * snapshot for the time in which it sleeps (net/proto/sleep.h). */
#pragma once

#include "compute/shard/core/admin/core_group.h"
#include "compute/shard/core/ops/shard_core.h"

/* core_group_each() in steps. It visits the positions from the key *at on, and takes one from
 * *left for each position and each queue. True: it has reached the end. False: *left is 0, and *at
 * says where to go on. The state may change between two steps.
 *
 * From format 17 on it also visits each queue of dead letters, with group 0. In that row, `ready`
 * is the number of unhandled letters. */
bool core_gauges_step(struct shard_core *core, struct state_key *at, uint32_t *left,
    core_group_visit visit, void *context);

/* Puts the snapshot into an empty buffer. `time_ms` is cluster time. Groups without lag are left
 * out as far as there is no space for them. False: the rest does not fit either, and the buffer
 * stays empty. */
bool core_gauges_snapshot(struct shard_core *core, uint64_t time_ms, struct bill_buffer *out);
