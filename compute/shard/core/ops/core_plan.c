/* See core_plan.h. */
#include "compute/shard/core/ops/core_plan.h"

#include "base/assert.h"
#include "compute/shard/core/ops/core_custody.h"
#include "compute/shard/core/ops/core_dead.h"
#include "compute/shard/core/ops/core_judge.h"
#include "compute/shard/core/ops/retry.h"
#include "net/proto/access_origin.h"

struct message_cursor core_plan_cursor(
    const struct receive_work *work, const struct shard_queue *queue, uint64_t offset)
{
    struct message_cursor cursor = core_find_from(queue, offset);

    if (core_plan_has_walk(work, queue) && work->walk.offset == offset)
        cursor.position = u64_max(cursor.position, work->walk.position);
    return cursor;
}

void core_plan_miss(struct shard_core *core, struct receive_work *work,
    const struct shard_queue *queue, struct consumption *group, uint64_t offset, uint64_t position)
{
    enum status status = shard_core_unreadable(core, position);

    if (status != STATUS_AGAIN) {
        stall_wish(&core->stall, position);
        work->failure = status;
        return;
    }
    if (group != NULL && (!group->is_cold || position < group->cold_position)) {
        group->is_cold = true;
        group->cold_offset = offset;
        group->cold_position = position;
    }
    if (work->op->head.wait.load_position != SHARD_NO_POSITION)
        return;
    core_find_wait(core, &work->op->head.wait, position);
    core_plan_note_walk(work, queue, offset, position);
}

void core_plan_init(struct receive_plan *plan, const struct receive_work *work,
    const struct shard_queue *queue, const struct consumption *group)
{
    const struct shard_receive *op = work->op;
    struct record_consume *delivery = &plan->delivery.consume, *done = &plan->done.consume;

    plan->delivery.type = RECORD_DELIVERY;
    plan->done.type = RECORD_ACK;
    delivery->group = done->group = op->group;
    delivery->topic = done->topic = op->topic;
    delivery->queue = done->queue = queue->queue;
    delivery->count = done->count = 0;
    delivery->next = group->next;
    delivery->visible_at_ms = work->visible_at_ms;
    delivery->client = op->client;
    delivery->renew_until_ms = work->renew_until_ms;
    delivery->receive = op->receive;
}

void core_plan_write(struct shard_core *core, struct receive_work *work, struct receive_plan *plan,
    struct consumption *group, enum consumption_kind kind)
{
    plan->delivery.consume.units = work->units;
    work->units = (struct record_units){ 0 };
    if (plan->done.consume.count > 0)
        (void)shard_core_write(core, &plan->done);
    if (plan->delivery.consume.count > 0 || plan->delivery.consume.next > group->next)
        (void)shard_core_write(core, &plan->delivery);
    if (plan->delivery.consume.count > 0) {
        work->op->head.wait.position = shard_core_position(core);
        group->gave_turn[kind] = ++core->turn;
    }
    core->delivery_count += plan->delivery.consume.count;
}

/* Deliveries of one record have one time: the next ones have this. */
static void plan_time(struct shard_core *core, struct receive_work *work, struct receive_plan *plan,
    struct consumption *group, uint64_t visible_at_ms)
{
    if (plan->delivery.consume.count > 0 && plan->delivery.consume.visible_at_ms != visible_at_ms) {
        core_plan_write(core, work, plan, group, CONSUMPTION_DUE);
        plan->delivery.consume.count = plan->done.consume.count = 0;
    }
    plan->delivery.consume.visible_at_ms = visible_at_ms;
}

/* A push delivery that nobody renews, and nobody acknowledges, failed: it comes again no sooner
 * than one of which a client says so. */
uint64_t core_plan_visible_ms(
    const struct shard_core *core, const struct shard_receive *op, uint32_t attempt)
{
    uint64_t invisible_ms = op->invisible_ms;

    if (op->client != 0 && op->renew_ms_max != 0)
        invisible_ms =
            u64_max(invisible_ms, retry_delay_ms(op->retry.kind, op->retry.fixed_ms, attempt));
    return core->now_ms + invisible_ms;
}

static void plan_done(struct receive_plan *plan, const struct unacked *unacked)
{
    ASSERT(plan->done.consume.count < RECORD_ENTRIES_MAX);
    plan->done.consume.entries[plan->done.consume.count++] =
        (struct record_entry){ unacked->offset, unacked->attempt };
}

/* The filter wants the message: LOOK_TAKE, if the answer and the quota have space for it. */
static enum look look_at_limits(
    struct receive_work *work, const struct record_message *message, size_t size_bytes)
{
    if (work->taken_count > 0 && work->bytes + size_bytes > work->op->bytes_max)
        return LOOK_STOP;
    work->is_throttled =
        !shard_op_may_take(&work->op->head, message->message_type, message->body.size_bytes);
    if (work->is_throttled)
        return LOOK_STOP;
    work->bytes += size_bytes;
    work->looked = (struct record_units){ 0 };
    record_units_add(&work->looked, work->rules, message);
    return LOOK_TAKE;
}

static inline enum status look_at_filters(struct receive_work *work,
    const struct message_cursor *cursor, const struct record_message *message, enum look *out)
{
    enum look look = work->filter_id == 0 && message->store_time_ms >= work->expired_ms
                         ? LOOK_TAKE
                         : core_judge(work, cursor, message);

    if (work->op->denials.size_bytes > 0 && look == LOOK_TAKE &&
        access_origin_covers(work->op->denials, message))
        return STATUS_DENIED;
    *out = look;
    return STATUS_OK;
}

enum status core_plan_look(
    struct receive_work *work, const struct message_cursor *cursor, enum look *out)
{
    struct record_message message;
    struct bytes body = core_find_body(cursor);

    TRY(record_message_peek(body, &message));
    TRY(look_at_filters(work, cursor, &message, out));
    if (*out == LOOK_TAKE)
        *out = look_at_limits(work, &message, body.size_bytes);
    return STATUS_OK;
}

static bool has_used_all_attempts(const struct shard_receive *op, const struct unacked *unacked)
{
    return op->retry.attempt_max > 0 && unacked->attempt >= op->retry.attempt_max &&
           !unacked->is_suspended;
}

bool core_plan_is_dead(
    const struct shard_core *core, const struct shard_receive *op, const struct unacked *unacked)
{
    return has_used_all_attempts(op, unacked) && !core_custody_owes_trial(core, unacked);
}

/* A consumer without a client number cannot be reserved, so it gets a suspect like any retry. */
enum status core_plan_look_due(struct receive_work *work, struct consumption *group,
    struct unacked *unacked, const struct message_cursor *cursor, enum look *out)
{
    struct record_message message;

    if (!has_used_all_attempts(work->op, unacked) || work->op->client == 0 || work->is_trial)
        return core_plan_look(work, cursor, out);
    TRY(record_message_peek(core_find_body(cursor), &message));
    TRY(look_at_filters(work, cursor, &message, out));
    if (*out != LOOK_TAKE)
        return STATUS_OK;
    *out = LOOK_STOP;
    work->has_suspect = work->taken_count == 0;
    if (unacked->lane != NULL) /* it no longer waits for a filter */
        order_put_back(unacked->lane);
    else
        consumption_put_back(group, unacked);
    return STATUS_OK;
}

enum status core_plan_look_again(
    struct receive_work *work, const struct message_cursor *cursor, enum look *out)
{
    struct record_message message;
    struct bytes body = core_find_body(cursor);

    TRY(record_message_peek(body, &message));
    *out = core_judge_may_take(work, &message) ? look_at_limits(work, &message, body.size_bytes)
                                               : LOOK_LEAVE;
    return STATUS_OK;
}

void core_plan_take(struct receive_work *work, struct receive_plan *plan,
    const struct message_cursor *cursor, uint32_t attempt)
{
    uint64_t offset = core_find_offset(cursor);

    ASSERT(work->taken_count < RECEIVE_MESSAGES_MAX);
    ASSERT(plan->delivery.consume.count <= work->taken_count);
    ASSERT(attempt >= 1);
    work->units.plain += work->looked.plain;
    work->units.weighted += work->looked.weighted;
    work->taken[work->taken_count++] =
        (struct receive_taken){ raw_block_ref(cursor->block), cursor->message,
            plan->delivery.consume.queue, offset, attempt, plan->delivery.consume.visible_at_ms };
    plan->delivery.consume.entries[plan->delivery.consume.count++] =
        (struct record_entry){ offset, attempt };
}

enum status core_plan_bury(struct shard_core *core, struct receive_work *work,
    struct consumption *group, const struct message_cursor *cursor, uint32_t attempt,
    enum look *out)
{
    const struct record_receipt delivery = { group->group, group->queue->topic, group->queue->queue,
        core_find_offset(cursor), attempt };
    enum status status = core_dead_move(core, &delivery, &work->op->retry, cursor);

    *out = LOOK_SKIP;
    if (work->bury_left > 0)
        work->bury_left--;
    if (work->bury_left == 0) {
        *out = LOOK_STOP;
        work->scan_left = 0; /* the rest in another turn */
    }
    if (status == STATUS_OVERLOAD) {
        core->is_refusing = true;
        work->failure = status;
        *out = LOOK_STOP;
    }
    return status == STATUS_CORRUPT ? status : STATUS_OK;
}

void core_plan_leave(struct receive_work *work, struct consumption *group, struct aside_item *item)
{
    struct aside_cursor *seen = work->own == NULL ? NULL : aside_cursor(group->aside, work->own);

    if (seen != NULL && aside_next(group->aside, seen) == item)
        seen->seen = item;
    work->has_left = work->has_more = true;
}

enum status core_plan_take_due(struct shard_core *core, struct receive_work *work,
    struct consumption *group, struct unacked *const *due, uint32_t count)
{
    const struct shard_queue *queue = group->queue;
    struct receive_plan plan;
    enum look look = LOOK_TAKE;
    enum status failure = STATUS_OK;

    core_plan_init(&plan, work, queue, group);
    for (uint32_t i = 0; i < count && core_plan_may_take(work) && look != LOOK_STOP; i++) {
        struct message_cursor cursor = core_plan_cursor(work, queue, due[i]->offset);

        if (due[i]->offset >= group->retry_offset)
            cursor.position = u64_max(cursor.position, group->retry_position);
        enum status status = core_find(core, queue, due[i]->offset, &cursor);
        if (status == STATUS_AGAIN) {
            if (work->op->head.wait.load_position == SHARD_NO_POSITION) {
                group->retry_offset = due[i]->offset;
                group->retry_position = cursor.position;
            }
            core_plan_miss(core, work, queue, group, due[i]->offset, cursor.position);
            continue;
        }
        if (status == STATUS_NOT_FOUND || core_find_offset(&cursor) != due[i]->offset) {
            plan_done(&plan, due[i]); /* trimmed */
            continue;
        }
        if (core_plan_is_dead(core, work->op, due[i])) {
            failure = core_plan_bury(core, work, group, &cursor, due[i]->attempt, &look);
            if (failure != STATUS_OK)
                break;
            continue;
        }
        failure = core_plan_look_due(work, group, due[i], &cursor, &look);
        if (failure != STATUS_OK)
            break;
        if (look == LOOK_SKIP) {
            plan_done(&plan, due[i]);
        } else if (look == LOOK_LEAVE) {
            consumption_set_aside(group, due[i]);
            core_plan_leave(work, group, due[i]->aside);
        } else if (look == LOOK_TAKE) {
            uint32_t attempt = due[i]->attempt + 1;

            plan_time(core, work, &plan, group, core_plan_visible_ms(core, work->op, attempt));
            core_plan_take(work, &plan, &cursor, attempt);
        }
    }
    core_plan_write(core, work, &plan, group, CONSUMPTION_DUE);
    return failure;
}

struct message_cursor core_plan_fresh(
    const struct shard_queue *queue, const struct consumption *group)
{
    struct message_cursor cursor = core_find_from(queue, group->next);

    if (group->next >= group->read_offset)
        cursor.position = u64_max(cursor.position, group->read_position);
    return cursor;
}
