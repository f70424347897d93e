/* See core_unread.h. */
#include "compute/shard/core/retention/core_unread.h"

#include "base/assert.h"
#include "compute/shard/core/ops/core_ask.h"
#include "compute/shard/core/ops/core_dead.h"
#include "compute/shard/core/ops/core_interest.h"
#include "compute/shard/core/ops/core_loss.h"

#define STEP_COST   (4 * CORE_ASK_TURN_COST) /* a position without lag costs 1 */
#define LAG_COST    8u
#define LETTER_COST 32u
/* An age is exact from this part of the retention on, which is well before any warning. */
#define EXACT_PARTS 8u

/* ---- the age --------------------------------------------------------------------------------- */

/* A replay is left out, unless a reset has skipped messages that have not expired yet. Those are
 * counted already, but the operator now wants them delivered, and needs the warning. */
static uint64_t first_unfinished(const struct shard_core *core, const struct consumption *group)
{
    uint64_t committed = consumption_committed(group);

    if (committed >= group->settled)
        return committed;
    const struct account *account =
        account_find(&core->state.accounts, group->queue->topic, group->group);
    bool has_skipped = account != NULL && account->by[LOSS_RESET].count > 0 &&
                       account->by[LOSS_RESET].last_ms >= shard_core_expired_ms(core);
    return has_skipped ? committed : group->settled;
}

/* Finds when the group's oldest unfinished message was stored, or 0 if there is none. AGAIN: the
 * block at walk->position is needed, and *time_ms is the earliest that it can be. */
static enum status date(struct shard_core *core, struct consumption *group,
    struct message_walk *walk, uint64_t *time_ms)
{
    const struct shard_queue *queue = group->queue;
    uint64_t offset = u64_max(first_unfinished(core, group), queue->min_offset);
    struct record_message message;

    *time_ms = 0;
    if (offset < group->next && consumption_first_waiting(group) == UINT64_MAX &&
        consumption_count_below(group, offset) == group->unacked_count)
        offset = group->next; /* only spared or replayed deliveries are open */
    if (offset >= queue->next_offset || queue->index.count == 0)
        return STATUS_OK;
    const struct message_spot spot = core_find_spot(core, queue, offset);
    *time_ms = u64_max(spot.time_ms, queue_index_first(&queue->index)->time_ms);
    if (offset + 1 == queue->next_offset)
        *time_ms = queue->last_time_ms;
    if (group->dated_end != 0 && group->dated_end <= offset + 1)
        *time_ms = u64_max(*time_ms, group->dated_ms);
    if (group->dated_end == offset + 1 || spot.offset == offset || *time_ms == queue->last_time_ms)
        return STATUS_OK;
    struct message_cursor cursor = { .position = walk->offset == offset ? walk->position : 0 };
    enum status status = core_find(core, queue, offset, &cursor);
    *walk = (struct message_walk){ offset, cursor.position };
    if (status == STATUS_OK && record_message_peek(core_find_body(&cursor), &message) == STATUS_OK)
        *time_ms = u64_min(message.store_time_ms, queue->last_time_ms);
    if (status == STATUS_AGAIN)
        return status;
    group->dated_end = offset + 1;
    group->dated_ms = *time_ms;
    return STATUS_OK;
}

static uint64_t age_of(uint64_t now_ms, uint64_t time_ms)
{
    return time_ms == 0 ? 0 : u64_max(now_ms - u64_min(now_ms, time_ms), 1);
}

uint64_t core_unread_age_ms(struct shard_core *core, struct consumption *group)
{
    struct message_walk walk = { 0 };
    uint64_t time_ms;

    (void)date(core, group, &walk, &time_ms);
    return age_of(core->now_ms, time_ms);
}

/* ---- dead letters ---------------------------------------------------------------------------- */

/* A delivery from a dead-letter queue is not moved, because its copy would never expire. */
static struct unacked *oldest_below(const struct consumption *group, uint64_t position)
{
    struct unacked *oldest;

    if (topic_is_dead(group->queue->topic) || consumption_oldest(group, &oldest, 1) == 0)
        return NULL;
    return core_find_from(group->queue, oldest->offset).position < position ? oldest : NULL;
}

bool core_unread_is_delivered_below(const struct shard_core *core, uint64_t position)
{
    for (uint32_t i = 0; core_loss_is_counted(core) && i < core->state.queue_count; i++) {
        const struct shard_queue *queue = core->state.queues[i];

        for (uint32_t k = 0; k < queue->group_count; k++) {
            if (oldest_below(queue->groups[k], position) != NULL)
                return true;
        }
    }
    return false;
}

/* OK: the oldest delivery is a dead letter now. END: none can become one. AGAIN. OVERLOAD. */
static enum status bury_oldest(
    struct shard_core *core, struct unread_pass *pass, const struct consumption *group)
{
    const struct unacked *oldest = oldest_below(group, pass->trim_position);
    const struct shard_queue *queue = group->queue;

    if (oldest == NULL || core->is_full || core->is_reserve_used || !core_loss_is_counted(core))
        return STATUS_END;
    const struct record_receipt delivery = { group->group, queue->topic, queue->queue,
        oldest->offset, oldest->attempt };
    struct message_cursor cursor = {
        .position = pass->walk.offset <= delivery.offset ? pass->walk.position : 0
    };
    enum status status = core_find(core, queue, delivery.offset, &cursor);
    pass->walk = (struct message_walk){ delivery.offset, cursor.position };
    if (cursor.position >= pass->trim_position)
        return STATUS_END;
    if (status != STATUS_OK || core_find_offset(&cursor) != delivery.offset)
        return status == STATUS_AGAIN ? STATUS_AGAIN : STATUS_END;
    const struct shard_retry retry = { .dead_queue = pass->dead_queue,
        .topic_name =
            pass->topic_name == NULL ? BYTES_NONE : pass->topic_name(queue->topic, pass->context) };
    status = core_dead_move(core, &delivery, &retry, &cursor);
    if (status == STATUS_OK) {
        ASSERT(consumption_find(group, delivery.offset) == NULL); /* or the pass would not end */
        core_interest_on_ack(core, delivery.topic, delivery.group, delivery.queue);
    }
    return status == STATUS_OK || status == STATUS_OVERLOAD ? status : STATUS_END;
}

/* ---- the pass -------------------------------------------------------------------------------- */

/* Returns true if the step has to wait for the block at which the walk has stopped. */
static bool waits_for_block(
    struct shard_core *core, const struct unread_pass *pass, struct shard_waiter *wait)
{
    if (shard_core_unreadable(core, pass->walk.position) != STATUS_AGAIN)
        return false;
    core_find_wait(core, wait, pass->walk.position);
    return true;
}

/* Takes one step with one position. Returns AGAIN if the same phase needs another one. */
static enum status advance(struct shard_core *core, struct unread_pass *pass,
    struct consumption *group, struct shard_waiter *wait)
{
    uint64_t retention_ms = shard_core_shortest_retention_ms(core), time_ms;
    enum status status;

    switch (pass->phase) {
    case UNREAD_GONE:
        status = core_loss_drop_gone(core, group, &pass->walk);
        return status == STATUS_AGAIN && waits_for_block(core, pass, wait) ? status : STATUS_OK;
    case UNREAD_BURY:
        status = bury_oldest(core, pass, group);
        if (status == STATUS_AGAIN)
            return waits_for_block(core, pass, wait) ? status : STATUS_OK;
        return status == STATUS_END ? STATUS_OK : STATUS_AGAIN;
    case UNREAD_DATE:
        break;
    }
    status = date(core, group, &pass->walk, &time_ms);
    uint64_t age_ms = age_of(pass->time_ms, time_ms);
    if (status == STATUS_AGAIN && retention_ms != 0 && age_ms >= retention_ms / EXACT_PARTS &&
        waits_for_block(core, pass, wait))
        return STATUS_AGAIN;
    if (age_ms > 0)
        loss_table_add(&pass->rows, core->mem,
            &(struct loss_row){
                .topic = group->queue->topic, .group = group->group, .unread_ms = age_ms });
    return STATUS_OK;
}

/* Returns the first position from pass->at on that has lag, or NULL. It leaves pass->at there, or
 * where the cost has run out. */
static struct consumption *next_lagging(
    const struct shard_state *state, struct unread_pass *pass, uint64_t *cost)
{
    for (uint32_t i =
             shard_state_queue_index(state, (struct topic_id){ pass->at.topic }, pass->at.queue);
        i < state->queue_count; i++, ++*cost) {
        const struct shard_queue *queue = state->queues[i];

        for (uint32_t k = 0; k < queue->group_count; k++) {
            struct consumption *group = queue->groups[k];
            const struct state_key key = shard_state_key(queue->topic, queue->queue, group->group);
            int order = shard_state_key_compare(key, pass->at);

            if (order < 0)
                continue;
            if (order > 0) {
                pass->at = key;
                pass->phase = UNREAD_GONE;
                pass->walk = (struct message_walk){ 0 };
            }
            if (++*cost >= STEP_COST)
                return NULL;
            if (consumption_committed(group) < queue->next_offset)
                return group;
        }
    }
    *cost = 0;
    return NULL;
}

enum status core_unread_step(
    struct shard_core *core, struct unread_pass *pass, struct shard_waiter *wait)
{
    struct consumption *group;
    uint64_t cost = 0;

    wait->load_position = SHARD_NO_POSITION;
    if (pass->time_ms == 0)
        pass->time_ms = core->now_ms;
    while ((group = next_lagging(&core->state, pass, &cost)) != NULL) {
        ASSERT(pass->at.group == group->group.value);
        ASSERT(pass->at.queue == group->queue->queue);
        cost += pass->phase == UNREAD_BURY && pass->trim_position != 0 ? LETTER_COST : LAG_COST;
        if (advance(core, pass, group, wait) != STATUS_OK) {
            if (wait->load_position != SHARD_NO_POSITION)
                return STATUS_AGAIN;
            continue;
        }
        pass->walk = (struct message_walk){ 0 };
        if (pass->phase == UNREAD_DATE)
            pass->at.group++;
        pass->phase = pass->phase == UNREAD_GONE   ? UNREAD_BURY
                      : pass->phase == UNREAD_BURY ? UNREAD_DATE
                                                   : UNREAD_GONE;
    }
    return cost == 0 ? STATUS_OK : STATUS_AGAIN;
}
