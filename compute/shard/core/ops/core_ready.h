/* Core. Says whether a receive could get something now, without changing anything. Wake-ups
 * (core_interest.h) and receives use the same tests, so a poll is woken exactly if it can go on. */
#pragma once

#include "compute/shard/core/ops/shard_core.h"
#include "net/proto/search.h"

#define CORE_READY_RESTRICTED_WORDS 64u /* while the shard has little memory */

/* Whether a concurrent receive may look at fresh messages, some of which it may have to leave. */
static inline bool core_ready_may_leave(
    const struct shard_core *core, const struct consumption *group)
{
    uint32_t max = core->restriction == SHARD_UNRESTRICTED ? OFFSET_SET_WORDS_MAX
                                                           : CORE_READY_RESTRICTED_WORDS;

    return group->waiting.count == 0 || (group->waiting.word_count < max && !group->is_draining);
}

/* Private: use the next function. */
bool core_ready_finds_unseen(
    const struct shard_core *core, const struct consumption *group, uint64_t filter_id);

/* Messages of this queue wait for a filter, and a receive with this one could examine some. */
static inline bool core_ready_has_unseen(
    const struct shard_core *core, const struct consumption *group, uint64_t filter_id)
{
    return (group->aside != NULL || group->waiting.count > 0) &&
           core_ready_finds_unseen(core, group, filter_id);
}

/* An ordered receive would get something, or at least come further. */
bool core_ready_in_order(const struct shard_core *core, const struct consumption *group);
/* Returns true if fresh messages may be delivered. For an ordered group, any message counts. */
bool core_ready_has_fresh(const struct shard_core *core, const struct consumption *consumption);
/* A receive with this filter would get something from that queue, or at least come further. */
bool core_ready_queue(
    const struct shard_core *core, const struct consumption *group, uint64_t filter_id);
/* The same for a parked poll, and all that it may read. */
bool core_ready_poll(const struct shard_core *core, const struct shard_interest *interest);

/* These three are about a group's position in a lite topic. */
bool core_ready_lite(const struct shard_core *core, const struct consumption *group);
bool core_ready_has_batch_out(const struct shard_core *core, const struct consumption *group);

static inline bool core_ready_is_start_due(
    const struct shard_core *core, const struct consumption *group)
{
    return group->lite_start != 0 && !core_ready_has_batch_out(core, group);
}

/* Returns true if the shard may move the copies of core_retries.h now. */
static inline bool core_ready_may_move(const struct shard_core *core)
{
    return !core->is_full && core->restriction != SHARD_NO_GROWTH &&
           core->now_ms >= core->unmovable_until_ms;
}

static inline bool core_ready_has_open(const struct consumption *group)
{
    return group != NULL && consumption_committed(group) < group->queue->next_offset;
}

/* Returns the group's position in a queue of its retries whose number is at least `first`, or NULL
 * if there is nothing to move now. */
struct consumption *core_ready_retries(
    const struct shard_core *core, struct group_id id, uint32_t first);

/* Returns what the message at `place` is to the group now. `key` is its order_key(). */
struct search_standing core_ready_standing(const struct shard_core *core,
    const struct consumption *group, struct search_place place, uint64_t key);
/* Whether the group will not get the message at `offset` again. `lane` is its order_key(). */
bool core_ready_is_done(
    const struct shard_core *core, const struct consumption *group, uint64_t offset, uint64_t lane);
