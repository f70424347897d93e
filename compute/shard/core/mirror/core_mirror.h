/* Core. The target's side of a mirror: the verbs of net/proto/mirror.h.
 *
 *   core_mirror.c           cursors, reports and leases
 *   core_mirror_append.c    the compare-and-append
 *   core_mirror_position.c  the positions of groups
 *   core_mirror_forget.c    a group that begins anew
 *
 * A shard does not know which topics are mirrors. compute/router/ask_mirror.h checks that first. */
#pragma once

#include "compute/shard/core/ops/core_ask.h"
#include "compute/shard/core/state/lane_set.h"

/* Returns NULL if the shard has no such lane. */
struct lane *core_mirror_lane(const struct shard_core *core, const struct mirror_lane *name);
/* Adds the lane's cursor to the answer. Without such a lane, its `next` is MIRROR_NO_OFFSET. */
void core_mirror_answer(
    struct shard_core *core, struct ask_work *work, const struct mirror_lane *name);

/* Whether a runner other than this one has the lane's lease. */
bool core_mirror_is_leased(
    const struct shard_core *core, struct lane *lane, const struct mirror_runner *runner);
/* Gives the lease to the runner, or renews it. A runner without an id takes none. */
void core_mirror_lease(
    const struct shard_core *core, struct lane *lane, const struct mirror_runner *runner);

/* Gives the group a position at the beginning of a queue of its retries, unless it has one there.
 * Only then can a receive move what the queue gets (core_retries.h). */
void core_mirror_begin_retries(struct shard_core *core, struct topic_id retries, uint32_t number);

/* Visits the cursors of all lanes, for metrics. Their `lane.shard` is 0. */
void core_mirror_each(struct shard_core *core,
    void (*visit)(const struct mirror_cursor *cursor, void *context), void *context);
