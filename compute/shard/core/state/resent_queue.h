/* Core. The queues that hold resent copies of dead letters. Only one group reads such a queue, and
 * no route names it. A copy goes to one of three kinds:
 *
 *   plain  one for each topic and group, with the number queue_resent(group)
 *   level  for PRIORITY messages: one for each topic, group and priority level
 *   lite   for messages of a lite topic: one for each lite topic and group (lite_state.h)
 *
 * The last two need format 13. Their numbers are allocated, and they belong to the one group that
 * has a position in them. When that group is deleted, the next group reuses a level queue. */
#pragma once

#include "compute/shard/core/state/shard_state.h"

/* Each level has a range of RESENT_LEVEL_SLOTS numbers from here on. */
#define RESENT_LEVELS_FIRST (1u << 29)
#define RESENT_LEVEL_SLOTS  ((QUEUE_RESENT_END - RESENT_LEVELS_FIRST) / QUEUES_MAX)

static inline bool resent_queue_holds_copies(const struct shard_queue *queue)
{
    return queue_is_resent(queue->queue) || lite_state_is_resent(queue);
}

/* The group's position among its copies of that priority level. NULL: it has none. */
struct consumption *resent_queue_of_level(
    const struct shard_state *state, struct topic_id topic, struct group_id group, uint32_t level);
/* The number of the level queue for a message that died at `from`. FULL: no number is free. */
MUST_USE enum status resent_queue_for_priority(const struct shard_state *state,
    const struct record_receipt *from, uint32_t priority, uint32_t *out);
/* For the fold of a RESEND, before its message is added: checks the queue's number, and gives a
 * level or lite queue to the group. `has_queue`, `has_group`: whether those objects are loaded. */
MUST_USE enum status resent_queue_fold(
    struct shard_state *state, const struct record *record, bool has_queue, bool has_group);
