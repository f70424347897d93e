/* See core_ack.h. */
#include "compute/shard/core/receive/core_ack.h"

#include "compute/shard/core/ops/core_custody.h"
#include "compute/shard/core/ops/core_dead.h"
#include "compute/shard/core/ops/core_interest.h"
#include "compute/shard/core/order/core_order.h"

/* ---- acknowledgements and invisible times ---------------------------------------------------- */

/* OK: it is live, and a record may say what becomes of it. `if_done`: the answer for one that was
 * acknowledged. */
static enum status delivery_check(
    const struct shard_core *core, const struct record_receipt *delivery, enum status if_done)
{
    const struct consumption *group =
        shard_state_consumption(&core->state, delivery->group, delivery->topic, delivery->queue);

    if (shard_core_is_overloaded(core, RECORD_SMALL_BYTES_MAX, false))
        return STATUS_OVERLOAD;
    if (group == NULL || delivery->offset >= group->next || delivery->attempt == 0)
        return STATUS_NOT_FOUND;
    const struct unacked *unacked = consumption_find(group, delivery->offset);
    if (unacked == NULL)
        return if_done;
    if (delivery->attempt > unacked->attempt)
        return STATUS_NOT_FOUND;
    bool is_over = delivery->attempt < unacked->attempt || unacked->by_time.key <= core->now_ms;
    return is_over ? STATUS_EXPIRED : STATUS_OK;
}

/* Only a simple consumer extends a delivery. Any other gives it back, and a reset of its message
 * group need not wait for the retry. */
static void change_time(
    struct shard_core *core, const struct record_receipt *delivery, uint64_t visible_at_ms)
{
    const struct consumption *group =
        shard_state_consumption(&core->state, delivery->group, delivery->topic, delivery->queue);
    const struct unacked *unacked = consumption_find(group, delivery->offset);

    if (unacked->lane != NULL && core_custody_is_stored(core) &&
        (unacked->client != 0 || unacked->custody == CUSTODY_FAILED))
        core_custody_write(core, group, unacked, CUSTODY_FAILED, visible_at_ms);
    else
        core_custody_hide(core, delivery, visible_at_ms);
}

/* A delivery without a client was returned before, or its consumer has answered after all. */
static void take_back(
    struct shard_core *core, const struct record_receipt *delivery, uint64_t visible_at_ms)
{
    const struct consumption *group =
        shard_state_consumption(&core->state, delivery->group, delivery->topic, delivery->queue);
    const struct unacked *unacked = consumption_find(group, delivery->offset);

    if (unacked->client != 0)
        core_custody_write(core, group, unacked, CUSTODY_RETURNED, visible_at_ms);
    else
        (void)shard_core_barrier(core);
}

/* The next delivery from this lite topic is no further attempt. */
static void suspend(struct shard_core *core, const struct record_receipt *delivery)
{
    (void)shard_core_write(core, &(struct record){ .type = RECORD_LITE,
                                     .lite = { .kind = RECORD_LITE_SUSPEND,
                                         .topic = delivery->topic,
                                         .queue = delivery->queue,
                                         .group = delivery->group,
                                         .number = delivery->offset } });
}

/* A push consumer that has caught up waits for nothing but new messages. Some clients acknowledge
 * in the listener's thread, so one with further messages in the queue must not be held up. */
static bool is_patient(const struct shard_core *core, const struct record_receipt *delivery)
{
    const struct consumption *group =
        shard_state_consumption(&core->state, delivery->group, delivery->topic, delivery->queue);

    if (group->renewed_count != 1 || group->order != NULL || delivery->queue >= LITE_QUEUE_FIRST ||
        group->next != group->queue->next_offset)
        return false;
    const struct unacked *unacked = consumption_find(group, delivery->offset);
    return unacked != NULL && unacked->client != 0 && unacked->custody == CUSTODY_PLAIN;
}

enum status core_ack(struct shard_core *core, struct shard_ack *op)
{
    const struct record_receipt delivery = { op->group, op->topic, op->queue, op->offset,
        op->attempt };

    TRY(delivery_check(core, &delivery, STATUS_OK));
    op->head.wait.is_patient = is_patient(core, &delivery);
    op->head.wait.position = shard_core_write_ack(core, &delivery);
    core->ack_count++;
    if (core->interest_count > 0)
        core_interest_on_ack(core, op->topic, op->group, op->queue);
    return STATUS_OK;
}

enum status core_ack_invisible(struct shard_core *core, struct shard_invisible *op)
{
    const struct record_receipt delivery = { op->group, op->topic, op->queue, op->offset,
        op->attempt };

    TRY(delivery_check(core, &delivery, STATUS_EXPIRED));
    op->invisible_until_ms = core->now_ms + op->invisible_ms;
    if (op->is_return)
        take_back(core, &delivery, op->invisible_until_ms);
    else
        change_time(core, &delivery, op->invisible_until_ms);
    if (op->is_suspend && op->queue >= LITE_QUEUE_FIRST)
        suspend(core, &delivery);
    if (core->interest_count > 0 && op->queue < LITE_QUEUE_FIRST) /* it is no longer held */
        core_interest_on_ack(core, op->topic, op->group, op->queue);
    op->head.wait.position = shard_core_position(core);
    return STATUS_OK;
}

/* ---- dead letters ---------------------------------------------------------------------------- */

/* An ordered consumer goes on behind a message that it has given up, whatever it is told: so that
 * is moved also when its time has run out, as long as nobody else has got it. */
static bool is_still_its(const struct shard_core *core, const struct record_receipt *delivery)
{
    const struct unacked *unacked = consumption_find(
        shard_state_consumption(&core->state, delivery->group, delivery->topic, delivery->queue),
        delivery->offset);

    return unacked != NULL && unacked->lane != NULL && unacked->attempt == delivery->attempt;
}

enum status core_dead(struct shard_core *core, struct shard_dead *op)
{
    const struct record_receipt delivery = { op->group, op->topic, op->queue, op->offset,
        op->attempt };

    enum status status = delivery_check(core, &delivery, STATUS_EXPIRED);
    if (status != STATUS_OK && (status != STATUS_EXPIRED || !is_still_its(core, &delivery)))
        return status;
    if (!core_dead_has_space(core))
        return STATUS_FULL; /* it asks again, and the delivery stays as it is meanwhile */
    const struct consumption *group =
        shard_state_consumption(&core->state, op->group, op->topic, op->queue);
    struct order_lane *lane = consumption_find(group, op->offset)->lane;
    struct message_cursor cursor = core_find_from(group->queue, op->offset);
    cursor.position = u64_max(cursor.position, op->head.wait.load_position); /* the walk goes on */
    status = lane != NULL ? core_order_find(core, lane, op->offset, &cursor)
                          : core_find(core, group->queue, op->offset, &cursor);

    core_find_wait(core, &op->head.wait, cursor.position);
    if (status == STATUS_AGAIN)
        return shard_core_unreadable(core, cursor.position);
    if (status != STATUS_OK || core_find_offset(&cursor) != op->offset)
        return STATUS_EXPIRED; /* retention took it */
    TRY(core_dead_move(core, &delivery, &op->retry, &cursor));
    op->head.wait.position = shard_core_position(core);
    core_interest_on_ack(core, op->topic, op->group, op->queue);
    return STATUS_OK;
}
