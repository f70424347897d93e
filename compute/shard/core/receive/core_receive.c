/* The receive of core_receive.h: it writes one DELIVERY record for each queue and pass. */
#include "compute/shard/core/receive/core_receive.h"

#include "base/assert.h"
#include "compute/shard/core/ops/core_blocked.h"
#include "compute/shard/core/ops/core_custody.h"
#include "compute/shard/core/ops/core_filter.h"
#include "compute/shard/core/ops/core_gate.h"
#include "compute/shard/core/ops/core_interest.h"
#include "compute/shard/core/ops/core_judge.h"
#include "compute/shard/core/ops/core_loss.h"
#include "compute/shard/core/ops/core_plan.h"
#include "compute/shard/core/ops/core_ready.h"
#include "compute/shard/core/ops/core_use.h"
#include "compute/shard/core/ops/loads/core_tags.h"
#include "compute/shard/core/ops/loads/load_reads.h"
#include "compute/shard/core/order/core_order.h"
#include "compute/shard/core/receive/core_backlog.h"
#include "compute/shard/core/receive/core_priority.h"
#include "compute/shard/core/receive/core_waiting.h"

#define BURY_MAX              32u /* dead letters in one call */
#define FOLLOW_LOOKS_MAX      16u /* for one receive: each may go through all queues */
#define RECEIVE_BYTES_DEFAULT BODY_BYTES_MAX

/* ---- a receive's memory ---------------------------------------------------------------------- */

void core_receive_init(struct receive_work *work, struct shard_receive *op, struct mem *mem)
{
    /* `messages` is most of it, and each is written whole before it is read. */
    memset(work, 0, offsetof(struct receive_work, messages));
    work->op = op;
    work->filter_id = filter_takes_all(&op->filter) ? 0 : filter_id(&op->filter);
    arena_init(&work->arena, mem, SHARD_ANSWER_BYTES_MAX);
    if (op->bytes_max == 0)
        op->bytes_max = RECEIVE_BYTES_DEFAULT;
}

void core_receive_deinit(struct receive_work *work)
{
    for (uint32_t i = 0; i < work->taken_count; i++)
        raw_block_unref(work->taken[i].block);
    for (uint32_t i = 0; i < work->pin_count; i++)
        raw_block_unref(work->pins[i].block);
    work->taken_count = work->pin_count = 0;
    core_judge_deinit(work);
    arena_deinit(&work->arena);
}

/* ---- where a new group begins -------------------------------------------------------- */

/* AGAIN: a block is missing, or the budget is used up; the work knows how far the walk came. */
static enum status start_by_time(struct shard_core *core, struct receive_work *work,
    const struct shard_queue *queue, uint64_t time_ms, uint64_t *offset)
{
    struct message_walk walk =
        core_plan_has_walk(work, queue) ? work->walk : (struct message_walk){ 0 };
    enum status status = core_find_time(core, queue, time_ms, &walk, &work->scan_left);

    *offset = walk.offset;
    if (status != STATUS_AGAIN)
        return status;
    if (shard_core_block(core, walk.position) != NULL) {
        core_plan_note_walk(work, queue, walk.offset, walk.position);
        return status;
    }
    core_plan_miss(core, work, queue, NULL, walk.offset, walk.position);
    return work->op->head.wait.load_position == SHARD_NO_POSITION ? work->failure : status;
}

/* With the group's first receive a record says where it begins in the queue. */
static enum status group_start(
    struct shard_core *core, struct receive_work *work, const struct shard_queue *queue)
{
    const struct shard_receive *op = work->op;
    struct consumption *group = shard_state_group(queue, op->group);
    uint64_t offset;

    if (group != NULL) {
        work->is_fresh_first |= group->owes_fresh;
        group->owes_fresh = false;
        return STATUS_OK;
    }
    if (!queue_is_for(queue->queue, op->group) ||
        core_use_find(core, op->group, op->topic, queue->queue) != NULL)
        return STATUS_OK;
    if (core->restriction == SHARD_NO_GROWTH) {
        core_blocked_look(core, queue, op->group);
        return STATUS_OVERLOAD;
    }
    if (queue_is_resent(queue->queue))
        offset = queue->min_offset;
    else if (queue->min_offset == 0 && queue->created_ms + SHARD_YOUNG_MS > core->now_ms)
        offset = 0;
    else if (queue->last_time_ms < op->group_created_ms)
        offset = queue->next_offset;
    else
        TRY(start_by_time(core, work, queue, op->group_created_ms, &offset));
    (void)shard_core_write(
        core, &(struct record){ .type = RECORD_OFFSET,
                  .offset = { op->group, op->topic, queue->queue, offset, false } });
    core_loss_begin(core, shard_state_group(queue, op->group));
    return STATUS_OK;
}

/* ---- taking -------------------------------------------------------------------------- */

/* Deliveries of one queue whose time ran out; first the one that the last call loaded for: those of
 * one time come in any order. */
static uint32_t list_due(struct shard_core *core, const struct receive_work *work,
    const struct shard_queue *queue, struct consumption *group, struct unacked **due)
{
    uint32_t count = consumption_due(group, core->now_ms, due, work->op->message_max);
    struct unacked *first = NULL;

    if (core_plan_has_walk(work, queue))
        first = consumption_find(group, work->walk.offset);
    if (first == NULL || first->by_time.key > core->now_ms || first->aside != NULL)
        return count;
    uint32_t i = 0;
    while (i < count - 1 && due[i] != first)
        i++;
    due[i] = due[0];
    due[0] = first;
    return count;
}

static enum status take_due(
    struct shard_core *core, struct receive_work *work, struct consumption *group)
{
    struct unacked *due[RECEIVE_MESSAGES_MAX];
    uint32_t count = list_due(core, work, group->queue, group, due);

    if (count == 0)
        return STATUS_OK;
    enum status status = core_plan_take_due(core, work, group, due, count);
    if (count == work->op->message_max && work->taken_count == 0)
        work->has_more = true; /* behind those that are over */
    return status;
}

/* Messages of one queue that this group never got. What was taken is written, whatever happens
 * behind it. AGAIN: those that it has left for other filters fill a record, and more may follow. */
static enum status take_fresh(
    struct shard_core *core, struct receive_work *work, struct consumption *group)
{
    const struct shard_queue *queue = group->queue;
    struct offset_word left = { 0 };
    struct receive_plan plan;
    struct message_cursor cursor = core_plan_fresh(queue, group);
    uint32_t space = core_gate_space(core, group);
    enum status failure = STATUS_OK;

    core_plan_init(&plan, work, queue, group);
    plan.delivery.consume.visible_at_ms = core_plan_visible_ms(core, work->op, 1);
    while (plan.delivery.consume.next < queue->next_offset && core_plan_may_take(work) &&
           work->scan_left > 0 && plan.delivery.consume.count < space) {
        enum look look = LOOK_STOP;
        enum status status = core_find(core, queue, plan.delivery.consume.next, &cursor);

        if (status == STATUS_AGAIN &&
            core_tags_skip(core, &work->op->head, queue, &plan.delivery.consume.next, &cursor)) {
            work->scan_left--;
            continue;
        }
        if (status == STATUS_AGAIN && BUG(core, stalled_message_skipped) &&
            stall_skips(&core->stall, cursor.position))
            plan.delivery.consume.next++;
        if (status == STATUS_AGAIN) {
            bool is_first = work->op->head.wait.load_position == SHARD_NO_POSITION;

            core_plan_miss(core, work, queue, group, plan.delivery.consume.next, cursor.position);
            work->waits_for_fresh |=
                is_first && work->op->head.wait.load_position == cursor.position;
            break;
        }
        if (status == STATUS_NOT_FOUND) { /* the last ones were lost, and given up */
            plan.delivery.consume.next = queue->next_offset;
            break;
        }
        uint64_t offset = core_find_offset(&cursor);
        failure = left.bits != 0 && offset_set_word(offset) != left.number
                      ? STATUS_AGAIN
                      : core_plan_look(work, &cursor, &look);
        if (failure != STATUS_OK || look == LOOK_STOP)
            break;
        work->scan_left--;
        plan.delivery.consume.next = offset + 1;
        if (look == LOOK_LEAVE)
            left =
                (struct offset_word){ offset_set_word(offset), left.bits | offset_set_bit(offset) };
        if (look == LOOK_TAKE)
            core_plan_take(work, &plan, &cursor, 1);
    }
    group->read_offset = plan.delivery.consume.next;
    group->read_position = cursor.position;
    if (left.bits != 0)
        core_waiting_write(core, work, &plan, group, left);
    else
        core_plan_write(core, work, &plan, group, CONSUMPTION_FRESH);
    return failure;
}

/* Messages that were never delivered, oldest first, without regard to message groups. A group that
 * has become ordered comes here until none waits for a filter any more, and takes no fresh one. */
static enum status take_new(
    struct shard_core *core, struct receive_work *work, struct consumption *group)
{
    enum status status = STATUS_AGAIN;

    if (group->order != NULL) {
        TRY(core_order_take(core, work, group, CONSUMPTION_FRESH));
        if (group->order != NULL)
            return STATUS_OK;
    }
    if (group->waiting.count > 0) {
        group->is_draining = work->op->order != 0;
        TRY(core_waiting_take(core, work, group));
        work->has_more |= group->is_draining && group->waiting.count == 0;
        if (group->is_draining)
            return STATUS_OK;
    }
    while (status == STATUS_AGAIN)
        status = core_ready_may_leave(core, group) ? take_fresh(core, work, group) : STATUS_OK;
    return status;
}

static enum status take_from_queue(struct shard_core *core, struct receive_work *work,
    struct consumption *group, enum consumption_kind kind)
{
    bool is_ordered = core_order_applies(core, work->op, group);

    if (core_gate_wants_large(core, group))
        (void)shard_core_write(core, &(struct record){ .type = RECORD_LARGE,
                                         .batch = { .group = group->group,
                                             .topic = group->queue->topic,
                                             .queue = group->queue->queue } });
    if (is_ordered && order_laneless_count(group) > 0) {
        TRY(core_order_adopt(core, work, group));
        if (order_laneless_count(group) > 0)
            return STATUS_OK;
    }
    if (!is_ordered && group->order != NULL)
        core_order_release(core, work, group);
    if (kind == CONSUMPTION_DUE && group->aside != NULL)
        TRY(core_waiting_take_aside(core, work, group));
    if (is_ordered)
        return core_order_take(core, work, group, kind);
    return kind == CONSUMPTION_DUE ? take_due(core, work, group) : take_new(core, work, group);
}

/* ---- the whole ----------------------------------------------------------------------- */

/* How many queues of the topic are here, and each: by number, since dead letters may bring a new
 * queue while one walks. */
static uint32_t queue_count(const struct shard_core *core, struct topic_id topic)
{
    const struct shard_state *state = &core->state;
    uint32_t first = shard_state_queue_index(state, topic, 0), count = 0;

    while (first + count < state->queue_count &&
           state->queues[first + count]->topic.value == topic.value)
        count++;
    return count;
}

static struct shard_queue *queue_at(
    const struct shard_core *core, struct topic_id topic, uint32_t i)
{
    return core->state.queues[shard_state_queue_index(&core->state, topic, 0) + i];
}

/* The queue behind the one that gave this group something last. */
static uint32_t first_queue(const struct shard_core *core, const struct receive_work *work,
    uint32_t count, enum consumption_kind kind)
{
    uint64_t last_turn = 0;
    uint32_t first = 0;

    for (uint32_t i = 0; i < count; i++) {
        const struct consumption *group =
            shard_state_group(queue_at(core, work->op->topic, i), work->op->group);

        if (group != NULL && group->gave_turn[kind] > last_turn) {
            last_turn = group->gave_turn[kind];
            first = (i + 1) % count;
        }
    }
    return first;
}

/* Moves the group past its expired messages. Returns false if that needs another call. */
static bool pass_expired(
    struct shard_core *core, struct receive_work *work, struct consumption *group)
{
    const struct shard_queue *queue = group->queue;
    struct message_walk walk =
        core_plan_has_walk(work, queue) ? work->walk : (struct message_walk){ 0 };

    if (walk.offset != group->next && group->next >= group->read_offset &&
        consumption_committed(group) == group->next)
        walk = (struct message_walk){ group->next, group->read_position };
    if (core_loss_expire(core, group, &walk) == STATUS_OK)
        return true;
    if (walk.offset == group->next) {
        group->read_offset = walk.offset;
        group->read_position = walk.position;
    }
    if (shard_core_block(core, walk.position) != NULL) {
        work->has_more = true;
        return false;
    }
    if (shard_core_unreadable(core, walk.position) != STATUS_AGAIN)
        return true; /* the group's other messages may be readable */
    core_plan_miss(core, work, queue, group, walk.offset, walk.position);
    return false;
}

void core_receive_take(struct shard_core *core, struct receive_work *work,
    struct shard_queue *queue, enum consumption_kind kind)
{
    struct consumption *group = queue == NULL ? NULL : shard_state_group(queue, work->op->group);

    if (group == NULL || !core_plan_may_take(work))
        return; /* it could not start, or was deleted while a block was loaded */
    if (core_use_holds(core, group)) {
        core_blocked_look(core, queue, group->group);
        return;
    }
    if (core_loss_may_expire(group, work->retained_ms) && !pass_expired(core, work, group))
        return;
    uint32_t taken_count = work->taken_count;
    enum status status = take_from_queue(core, work, group, kind);
    if (kind == CONSUMPTION_DUE)
        group->owes_fresh = group->is_large && !work->is_fresh_first &&
                            (!core_plan_may_take(work) || work->scan_left == 0 || work->has_more);
    else if (work->taken_count > taken_count)
        group->blocked_ms = 0;
    else if (group->next < queue->next_offset || group->order != NULL)
        core_blocked_look(core, queue, group->group);
    if (group->aside != NULL)
        core_waiting_tidy(group);
    if (status != STATUS_OK)
        work->failure = status == STATUS_INVALID ? STATUS_CORRUPT : status;
}

static void take_from_each(
    struct shard_core *core, struct receive_work *work, uint32_t count, enum consumption_kind kind)
{
    uint32_t first = core_plan_may_take(work) ? first_queue(core, work, count, kind) : 0;

    for (uint32_t i = 0; i < count && core_plan_may_take(work); i++)
        core_receive_take(core, work, queue_at(core, work->op->topic, (first + i) % count), kind);
}

/* AGAIN: nothing is taken before all that can start have started. */
static enum status start_each(struct shard_core *core, struct receive_work *work, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        enum status status = group_start(core, work, queue_at(core, work->op->topic, i));

        if (status == STATUS_AGAIN)
            return status;
        if (status != STATUS_OK)
            work->failure = status == STATUS_INVALID ? STATUS_CORRUPT : status;
    }
    return STATUS_OK;
}

static bool is_followed(const struct backlog_hindmost *last, uint64_t position)
{
    return last->is_loaded && last->position < position &&
           position - last->position <= BACKLOG_NEAR_BLOCKS;
}

/* The next queue that an earlier receive of the group passed over: this one begins there. Not while
 * another follows it through the same blocks: it would run away from that one, and each block would
 * be loaded for both. */
static void choose_cold(struct shard_core *core, struct receive_work *work, uint32_t count)
{
    uint32_t first = first_queue(core, work, count, CONSUMPTION_FRESH);
    uint32_t looks_left = FOLLOW_LOOKS_MAX;
    struct backlog_hindmost last = { 0 };

    for (uint32_t i = 0; i < count && !work->is_cold; i++) {
        const struct shard_queue *queue = queue_at(core, work->op->topic, (first + i) % count);
        struct consumption *group = shard_state_group(queue, work->op->group);

        if (group == NULL || !group->is_cold || core_use_holds(core, group))
            continue;
        if (!is_followed(&last, group->cold_position) && looks_left > 0) {
            looks_left--;
            last = core_backlog_hindmost(core, work, group->cold_position);
        }
        if (is_followed(&last, group->cold_position))
            continue;
        group->is_cold = false; /* said again, if it is so */
        work->is_cold = true;
        core_plan_note_walk(work, queue, group->cold_offset, group->cold_position);
    }
}

/* True: its block has to be loaded, before the others fill the answer. */
static bool take_cold(struct shard_core *core, struct receive_work *work)
{
    struct shard_queue *queue = shard_state_queue(&core->state, work->op->topic, work->walk_queue);

    core_receive_take(core, work, queue, CONSUMPTION_DUE);
    core_receive_take(core, work, queue, CONSUMPTION_FRESH);
    return work->taken_count == 0 && work->op->head.wait.load_position != SHARD_NO_POSITION &&
           !(work->waits_for_fresh && core_backlog_steer(core, work));
}

void core_receive_subscribe(struct shard_core *core, const struct receive_work *work)
{
    core_loss_subscribe(core, work->op->topic, work->op->group,
        LOSS_RECEIVES | (work->filter_id != 0 ? LOSS_FILTERS : 0));
}

enum status core_receive_topic(struct shard_core *core, struct receive_work *work)
{
    shard_state_prefetch(&core->state, work->op->topic, work->op->group);
    uint32_t count = queue_count(core, work->op->topic);

    TRY(start_each(core, work, count));
    if (work->failure == STATUS_OK)
        core_receive_subscribe(core, work);
    if (work->op->filter.is_by_priority && !BUG(core, priorities_take_turns)) {
        core_priority_take(core, work);
        return STATUS_OK;
    }
    if (count > 0 && queue_at(core, work->op->topic, 0)->index.is_read_sparsely &&
        load_reads_fill_receive(core, work))
        return STATUS_AGAIN;
    if (work->is_fresh_first) {
        take_from_each(core, work, count, CONSUMPTION_FRESH);
        if (work->taken_count == 0 && work->op->head.wait.load_position != SHARD_NO_POSITION)
            return STATUS_AGAIN; /* retries that are in memory would fill the answer again */
    }
    if (!work->is_started && work->taken_count == 0)
        choose_cold(core, work, count);
    work->is_started = true;
    if (work->is_cold && take_cold(core, work))
        return STATUS_AGAIN;
    take_from_each(core, work, count, CONSUMPTION_DUE);
    take_from_each(core, work, count, CONSUMPTION_FRESH);
    if (work->waits_for_fresh && count > 1)
        (void)core_backlog_steer(core, work);
    return STATUS_OK;
}

enum status core_receive_begin(struct shard_core *core, struct receive_work *work)
{
    struct shard_receive *op = work->op;

    ASSERT(work->taken_count == 0);
    ASSERT(op->message_max >= 1);
    ASSERT(op->message_max <= RECEIVE_MESSAGES_MAX);
    if (shard_core_is_overloaded(core, RECORD_SMALL_BYTES_MAX, false)) {
        core->is_refusing = true;
        return STATUS_OVERLOAD;
    }
    op->head.wait.load_position = SHARD_NO_POSITION;
    work->failure = STATUS_OK;
    work->scan_left = SHARD_SCAN_MAX;
    work->expired_ms = core_loss_uncounted_ms(core);
    work->retained_ms = shard_core_expired_ms(core);
    work->bytes = 0;
    work->rules = shard_core_metering(core);
    work->bury_left = BURY_MAX;
    work->has_more = work->is_throttled = work->waits_for_fresh = work->has_left = false;
    work->is_trial = work->has_suspect = false;
    work->visible_at_ms = core->now_ms + op->invisible_ms;
    work->renew_until_ms = core->now_ms + op->renew_ms_max;
    work->filters = core_filter_polled(core, op->topic, op->group, &op->filter, work->filter_id);
    work->own = filter_set_find(work->filters, work->filter_id);
    return STATUS_OK;
}

enum status core_receive_outcome(struct shard_core *core, struct receive_work *work)
{
    if ((work->op->order != 0 || work->has_released) && work->op->filter.lite_client == 0 &&
        work->taken_count > 0) /* it may have found more lanes */
        core_interest_offer(core, work->op->topic, work->op->group);
    if (work->taken_count > 0)
        return STATUS_OK;
    if (work->is_throttled)
        return STATUS_THROTTLED;
    bool is_again = work->op->head.wait.load_position != SHARD_NO_POSITION || work->scan_left == 0;
    if (is_again || (work->has_more && work->failure == STATUS_OK))
        return STATUS_AGAIN;
    if (work->failure != STATUS_OK)
        return work->failure;
    return work->is_trial ? STATUS_IN_USE : STATUS_NOT_FOUND;
}

enum status core_receive_end(struct shard_core *core, struct receive_work *work, enum status status)
{
    struct shard_receive *op = work->op;

    ASSERT(work->taken_count <= op->message_max);
    ASSERT_IF(status == STATUS_OK, work->taken_count > 0);
    if (status == STATUS_AGAIN && core_judge_is_over(work, core->now_ms))
        status = STATUS_NOT_FOUND;
    if (work->has_left ||
        (status != STATUS_AGAIN && work->filters != NULL && work->filters->count > 1))
        core_interest_offer_each(core, op->topic, op->group); /* its hint may have been another's */
    op->head.wait.is_resting = status == STATUS_AGAIN && core_judge_was_busy(work) &&
                               op->head.wait.load_position == SHARD_NO_POSITION;
    return status;
}

enum status core_receive_answer(struct receive_work *work)
{
    for (uint32_t i = 0; i < work->taken_count; i++) {
        const struct receive_taken *taken = &work->taken[i];
        struct record_message *message = &work->messages[i];

        TRY(record_message_decode(
            raw_block_body(taken->block, taken->message), &work->arena, message));
        ASSERT(message->offset == taken->offset);
        ASSERT(message->queue == taken->queue);
        message->attempt = taken->attempt;
        message->invisible_until_ms = taken->visible_at_ms;
    }
    work->op->messages = work->messages;
    work->op->message_count = work->taken_count;
    return STATUS_OK;
}

bool core_receive_is_behind(const struct receive_work *work)
{
    return work != NULL && work->taken_count > 0 && work->taken[0].block->is_cold;
}

/* Its client may have it by another receive with the same attempt id, an earlier or a later one. */
static bool is_shared(const struct shard_core *core, const struct receive_work *work,
    const struct record_receipt *delivery)
{
    const struct consumption *group =
        shard_state_consumption(&core->state, delivery->group, delivery->topic, delivery->queue);
    const struct unacked *unacked =
        group == NULL ? NULL : consumption_find(group, delivery->offset);

    return work->pin_count > 0 || work->op->receive == 0 || unacked == NULL ||
           unacked->receive != work->op->receive;
}

void core_receive_give_back(struct shard_core *core, struct receive_work *work)
{
    uint64_t visible_at_ms = core->now_ms + SHARD_CANCEL_MS;

    if (visible_at_ms >= work->visible_at_ms)
        return;
    for (uint32_t i = 0; i < work->taken_count; i++) {
        const struct receive_taken *taken = &work->taken[i];
        const struct record_receipt delivery = { work->op->group, work->op->topic, taken->queue,
            taken->offset, taken->attempt };

        if (work->op->attempt_id != 0 && is_shared(core, work, &delivery))
            continue;
        const struct consumption *group =
            shard_state_consumption(&core->state, delivery.group, delivery.topic, delivery.queue);
        const struct unacked given = { .offset = taken->offset, .attempt = taken->attempt };
        if (group != NULL &&
            (order_stale_find(group->order, given.offset, given.attempt) != NULL ||
                !core_custody_was_reset(core, delivery.group, delivery.topic, delivery.queue,
                    work->op->head.wait.position + 1)))
            core_custody_write(core, group, &given, CUSTODY_RETURNED, visible_at_ms);
    }
}
