/* Core. The steps of which every kind of receive is made, in whatever order it chooses its
 * messages. A plan is the records of one queue that are not written yet. */
#pragma once

#include "compute/shard/core/ops/receive_work.h"
#include "compute/shard/core/state/aside.h"

struct receive_plan {
    struct record delivery;
    struct record done; /* delivered before, but gone, or for no live filter any more */
};

void core_plan_init(struct receive_plan *plan, const struct receive_work *work,
    const struct shard_queue *queue, const struct consumption *group);
void core_plan_write(struct shard_core *core, struct receive_work *work, struct receive_plan *plan,
    struct consumption *group, enum consumption_kind kind);
/* Until when a delivery of this receive is invisible. */
uint64_t core_plan_visible_ms(
    const struct shard_core *core, const struct shard_receive *op, uint32_t attempt);
/* At the block from which the group's `next` is looked for. */
struct message_cursor core_plan_fresh(
    const struct shard_queue *queue, const struct consumption *group);
/* Filter and budget for the message under the cursor. After LOOK_TAKE it has to be taken. */
MUST_USE enum status core_plan_look(
    struct receive_work *work, const struct message_cursor *cursor, enum look *out);
/* The same for a message that this receive's attempt id was given before. It never pauses, and the
 * message is left only if a quick test shows that the filter has changed. */
MUST_USE enum status core_plan_look_again(
    struct receive_work *work, const struct message_cursor *cursor, enum look *out);
void core_plan_take(struct receive_work *work, struct receive_plan *plan,
    const struct message_cursor *cursor, uint32_t attempt);
/* Where the search for this message begins, or goes on after a load. */
struct message_cursor core_plan_cursor(
    const struct receive_work *work, const struct shard_queue *queue, uint64_t offset);
/* Takes, ends or sets aside these visible deliveries, which have no lane, and writes that. */
MUST_USE enum status core_plan_take_due(struct shard_core *core, struct receive_work *work,
    struct consumption *group, struct unacked *const *due, uint32_t count);
/* Returns true if this visible delivery has to become a dead letter. */
bool core_plan_is_dead(
    const struct shard_core *core, const struct shard_receive *op, const struct unacked *unacked);
/* It was delivered as often as it may. LOOK_STOP: not now. */
MUST_USE enum status core_plan_bury(struct shard_core *core, struct receive_work *work,
    struct consumption *group, const struct message_cursor *cursor, uint32_t attempt,
    enum look *out);
/* As core_plan_look(), for a visible delivery that is not dead. It stops at a suspect. */
MUST_USE enum status core_plan_look_due(struct receive_work *work, struct consumption *group,
    struct unacked *unacked, const struct message_cursor *cursor, enum look *out);
/* A block is in no memory: what is there is gone on with, and the first miss is loaded. With a
 * group, its next receive begins at this queue. */
void core_plan_miss(struct shard_core *core, struct receive_work *work,
    const struct shard_queue *queue, struct consumption *group, uint64_t offset, uint64_t position);

/* The receive has examined this item, and leaves it set aside. */
void core_plan_leave(struct receive_work *work, struct consumption *group, struct aside_item *item);

static inline void core_plan_note_walk(
    struct receive_work *work, const struct shard_queue *queue, uint64_t offset, uint64_t position)
{
    work->has_walk = true;
    work->walk_queue = queue->queue;
    work->walk = (struct message_walk){ offset, position };
}

/* The last call's walk stopped in this queue. */
static inline bool core_plan_has_walk(
    const struct receive_work *work, const struct shard_queue *queue)
{
    return work->has_walk && work->walk_queue == queue->queue;
}

static inline bool core_plan_may_take(const struct receive_work *work)
{
    return work->taken_count < work->op->message_max && !work->is_throttled && !work->is_paused &&
           !work->has_suspect;
}

/* Of its next delivery. */
static inline uint32_t core_plan_attempt(const struct unacked *unacked)
{
    return unacked->attempt + (unacked->is_suspended ? 0 : 1);
}
