/* Ends or changes a delivery by its receipt: an acknowledgement, a new invisible time, or the move
 * to the dead letters. See core_consume.h. */
#include "compute/shard/core/custody/core_custody.h"
#include "compute/shard/core/ops/core_consume.h"
#include "compute/shard/core/ops/core_interest.h"
#include "compute/shard/core/ops/core_lite.h"
#include "compute/shard/core/ops/core_order.h"
#include "compute/shard/core/ops/core_plan.h"

#define DEAD_ARENA_BYTES_MAX (1u << 20) /* keys' and properties' slices */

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

static void hide(
    struct shard_core *core, const struct record_receipt *delivery, uint64_t visible_at_ms)
{
    struct record record = { .type = RECORD_INVISIBLE,
        .consume = { .group = delivery->group,
            .topic = delivery->topic,
            .queue = delivery->queue,
            .visible_at_ms = visible_at_ms,
            .count = 1,
            .entries = { { delivery->offset, delivery->attempt } } } };

    (void)shard_core_write(core, &record);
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
        hide(core, delivery, visible_at_ms);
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

enum status core_ack(struct shard_core *core, struct shard_ack *op)
{
    const struct record_receipt delivery = { op->group, op->topic, op->queue, op->offset,
        op->attempt };

    TRY(delivery_check(core, &delivery, STATUS_OK));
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
        core_lite_suspend(core, &delivery);
    if (core->interest_count > 0 && op->queue < LITE_QUEUE_FIRST) /* it is no longer held */
        core_interest_on_ack(core, op->topic, op->group, op->queue);
    op->head.wait.position = shard_core_position(core);
    return STATUS_OK;
}

/* ---- dead letters ---------------------------------------------------------------------------- */

/* `record` has the message as it was sent. */
static enum status dead_write(struct shard_core *core, const struct record_receipt *delivery,
    const struct shard_retry *retry, struct record *record)
{
    struct record_message *message = &record->message;
    size_t size_bytes = record_bytes(record);

    if (size_bytes > BLOCK_RAW_BYTES_MAX)
        return STATUS_CORRUPT; /* no send takes such a message */
    if (shard_core_is_overloaded(core, size_bytes, false))
        return STATUS_OVERLOAD;
    if (!message->has_origin_topic)
        message->origin_topic = retry->topic_name;
    message->has_origin_topic = true;
    message->topic = topic_dead(delivery->group);
    message->queue = retry->dead_queue;
    const struct shard_queue *dead =
        shard_state_queue(&core->state, message->topic, message->queue);
    message->offset = dead == NULL ? 0 : dead->next_offset;
    message->store_time_ms = u64_max(core->now_ms, core->state.time_ms);
    if (BUG(core, dead_in_two_records))
        record->type = RECORD_MESSAGE;
    (void)shard_core_write(core, record);
    if (BUG(core, dead_in_two_records)) {
        shard_core_close(core);
        (void)shard_core_write_ack(core, delivery);
    }
    core->dead_count++;
    struct consumption *group =
        shard_state_consumption(&core->state, delivery->group, delivery->topic, delivery->queue);
    if (group != NULL)
        group->buried_count++;
    core_interest_on_message(core, message);
    return STATUS_OK;
}

static bool has_space_for_letters(const struct shard_core *core)
{
    return !core->is_full && !core->is_reserve_used;
}

enum status core_dead_move(struct shard_core *core, const struct record_receipt *delivery,
    const struct shard_retry *retry, const struct message_cursor *cursor)
{
    struct record record = { .type = RECORD_MOVE, .move = *delivery };
    struct arena arena;

    if (!has_space_for_letters(core)) {
        hide(core, delivery, core->now_ms + CORE_DEAD_LATER_MS);
        return STATUS_FULL;
    }
    struct raw_block *block = raw_block_ref(cursor->block); /* its bytes stay where they are */
    if (block == core->open)
        shard_core_close(core); /* what is written below moves an open block's bytes */
    arena_init(&arena, core->mem, DEAD_ARENA_BYTES_MAX);
    enum status status = record_message_decode(core_find_body(cursor), &arena, &record.message);
    if (status == STATUS_OK)
        status = dead_write(core, delivery, retry, &record);
    arena_deinit(&arena);
    raw_block_unref(block);
    return status == STATUS_INVALID ? STATUS_CORRUPT : status;
}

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
    if (!has_space_for_letters(core))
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
