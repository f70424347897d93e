/* Core. Finds the groups that a limit keeps from new messages (blocked.h). None of this is in the
 * log.
 *
 * A group's consumers are live while one of their polls waits at the shard, and for
 * CORE_BLOCKED_LIVE_MS after a receive was denied. A queue stays blocked until the group gets a new
 * message from it, or until a look finds that it could. */
#pragma once

#include "compute/shard/core/blocked.h"
#include "compute/shard/core/ops/shard_core.h"

#define CORE_BLOCKED_LIVE_MS   30000u
#define CORE_BLOCKED_PAIRS_MAX 16384u /* further pairs of a group and a topic are not reported */

/* A receive of the group has got no new message from this queue. */
void core_blocked_look(
    struct shard_core *core, const struct shard_queue *queue, struct group_id group);
/* Visits each blocked pair of a group and a topic once. It looks only at the queues of groups that
 * were denied or have a waiting poll. */
void core_blocked_each(struct shard_core *core, blocked_visit visit, void *context);
void core_blocked_deinit(struct shard_core *core);
