/* Checks all messages of a send, then writes those that are not there yet. */
#include "compute/shard/core/send/core_send.h"

#include "base/assert.h"
#include "compute/shard/core/lite/core_lite.h"
#include "compute/shard/core/ops/core_interest.h"
#include "compute/shard/core/timers/core_timer.h"

/* True: appended; false: it is there since a moment ago, and its place is the answer. */
static bool send_one(struct shard_core *core, struct shard_send *op, uint32_t i, size_t size_bytes)
{
    struct record record; /* not zeroed: most of it is other types' */
    struct record_message *message = &record.message;

    *message = op->messages[i];
    message->topic = op->topic;
    uint64_t key = sent_ids_key(message);
    if (i == 0) /* it comes while the id is looked for, which misses the cache too */
        queue_table_prefetch(&core->state.table, op->topic, op->queue);
    const struct sent_id *before = message->message_id.size_bytes == 0
                                       ? NULL
                                       : sent_ids_find(&core->state.ids, key, op->store_time_ms);
    if (before != NULL) {
        op->offsets[i] = before->offset;
        if (i == 0 && !sent_ids_is_placed(message)) /* the rest of the send follows it */
            op->queue = before->queue;
        return false;
    }
    const struct shard_queue *queue = shard_state_queue(&core->state, op->topic, op->queue);
    if (queue != NULL)
        queue_index_prefetch(&queue->index);
    record.type = RECORD_MESSAGE;
    message->queue = op->queue;
    message->offset = op->offsets[i] = queue == NULL ? 0 : queue->next_offset;
    message->store_time_ms = record.time_ms = op->store_time_ms;
    if (core_timer_is_wanted(core, message->delivery_time_ms) && !topic_is_half(op->topic)) {
        op->offsets[i] = core_timer_start(core, &record);
        return true;
    }
    shard_core_write_sent(core, &record, size_bytes, key);
    if (core->interest_count > 0)
        core_interest_on_message(core, message);
    return true;
}

static enum status check_space(const struct shard_core *core, struct shard_send *op)
{
    if (core->is_full)
        return STATUS_FULL;
    if (core->restriction == SHARD_NO_GROWTH) {
        op->head.refusal = (struct quota_refusal){ .kind = QUOTA_INSTANCE_SEND };
        return STATUS_THROTTLED;
    }
    return STATUS_OK;
}

/* ---- batches of classic clients -------------------------------------------------------------- */

/* The message with the place that it gets as the i-th of the batch. */
static struct record_message batch_message(const struct shard_send *op, uint32_t i)
{
    struct record_message message = op->messages[i];

    message.topic = op->topic;
    message.queue = op->queue;
    message.offset = op->first_offset + i;
    message.store_time_ms = op->store_time_ms;
    return message;
}

/* The usual bound of a record's size is far too high for thousands of small messages. This is their
 * true size, plus the largest excess of one bound, because each append asks for its bound. */
static uint64_t batch_measure(
    const struct shard_core *core, const struct shard_send *op, size_t largest_bytes)
{
    uint8_t *buffer = (uint8_t *)mem_realloc(core->mem, NULL, largest_bytes);
    uint64_t size_bytes = 0, slack_bytes = 0;

    for (uint32_t i = 0; i < op->message_count && size_bytes <= BLOCK_RAW_BYTES_MAX; i++) {
        const struct record_message message = batch_message(op, i);
        struct writer out = writer_make(buffer, largest_bytes);

        record_message_encode(&out, &message);
        ASSERT(!out.failed);
        size_bytes += out.used_bytes;
        slack_bytes = u64_max(slack_bytes, record_message_bytes(&message) - out.used_bytes);
    }
    mem_free(core->mem, buffer);
    return size_bytes + slack_bytes;
}

static enum status batch_check(
    const struct shard_core *core, const struct shard_send *op, uint64_t *size_bytes)
{
    const uint64_t bytes_max = BLOCK_RAW_BYTES_MAX - RECORD_METER_BYTES_MAX;
    size_t largest_bytes = 0;

    *size_bytes = 0;
    for (uint32_t i = 0; i < op->message_count; i++) {
        size_t own_bytes = record_message_check(&op->messages[i]);

        if (own_bytes == 0)
            return STATUS_TOO_LARGE;
        if (core_timer_is_wanted(core, op->messages[i].delivery_time_ms))
            return STATUS_INVALID;
        largest_bytes = u64_max(largest_bytes, own_bytes);
        *size_bytes += own_bytes;
    }
    if (*size_bytes > bytes_max)
        *size_bytes = batch_measure(core, op, largest_bytes);
    return *size_bytes <= bytes_max ? STATUS_OK : STATUS_TOO_LARGE;
}

/* A batch is stored whole or not at all, so its last message proves that it is there. */
static bool batch_is_repeated(const struct shard_core *core, struct shard_send *op)
{
    uint32_t last = op->message_count - 1;
    const struct record_message message = batch_message(op, last);
    const struct sent_id *before =
        sent_ids_find(&core->state.ids, sent_ids_key(&message), op->store_time_ms);

    if (before == NULL || before->queue != op->queue || before->offset < last)
        return false;
    op->first_offset = before->offset - last;
    return true;
}

static void batch_write(struct shard_core *core, struct shard_send *op)
{
    struct record record = { .type = RECORD_MESSAGE, .time_ms = op->store_time_ms };

    for (uint32_t i = 0; i < op->message_count; i++) {
        record.message = batch_message(op, i);
        if (BUG(core, batch_cut_in_two) && i == 1)
            shard_core_close(core);
        shard_core_write_sent(
            core, &record, record_message_bytes(&record.message), sent_ids_key(&record.message));
        if (core->interest_count > 0)
            core_interest_on_message(core, &record.message);
    }
    core->message_count += op->message_count;
    op->head.wait.position = shard_core_position(core);
}

static enum status send_batch(struct shard_core *core, struct shard_send *op)
{
    const struct shard_queue *queue = shard_state_queue(&core->state, op->topic, op->queue);
    uint64_t size_bytes;

    ASSERT(op->message_count <= SEND_BATCH_MESSAGES_MAX);
    op->first_offset = queue == NULL ? 0 : queue->next_offset;
    op->store_time_ms = u64_max(core->now_ms, core->state.time_ms);
    TRY(check_space(core, op));
    TRY(batch_check(core, op, &size_bytes));
    if (shard_core_is_overloaded(core, size_bytes, true))
        return STATUS_OVERLOAD;
    if (batch_is_repeated(core, op)) {
        core->duplicate_count += op->message_count;
        op->head.wait.position = shard_core_barrier(core);
    } else {
        core_cut_before_send(core, op->topic, op->message_count, size_bytes);
        shard_core_batch(core, size_bytes);
        batch_write(core, op);
    }
    for (uint32_t i = 0; i < u64_min(op->message_count, SEND_MESSAGES_MAX); i++)
        op->offsets[i] = op->first_offset + i;
    return STATUS_OK;
}

/* ---- all other sends ------------------------------------------------------------------------- */

static enum status send_each(struct shard_core *core, struct shard_send *op)
{
    size_t sizes[SEND_MESSAGES_MAX];
    uint64_t size_bytes = 0;

    ASSERT(op->message_count >= 1);
    ASSERT(op->message_count <= SEND_MESSAGES_MAX);
    queue_table_prefetch_slot(&core->state.table, op->topic, op->queue);
    TRY(check_space(core, op));
    for (uint32_t i = 0; i < op->message_count; i++) {
        sizes[i] = record_message_check(&op->messages[i]);
        if (sizes[i] == 0)
            return STATUS_TOO_LARGE;
        size_bytes += sizes[i];
        if (!core_timer_is_wanted(core, op->messages[i].delivery_time_ms) ||
            topic_is_half(op->topic))
            continue;
        TRY(core_timer_check(core, op->topic, op->messages[i].delivery_time_ms, false));
        size_bytes += RECORD_MOVE_BYTES_MAX;
    }
    if (op->messages[0].message_type == META_TOPIC_LITE)
        TRY(core_lite_place(core, op));
    if (shard_core_is_overloaded(core, size_bytes, true))
        return STATUS_OVERLOAD;

    core_cut_before_send(core, op->topic, op->message_count, size_bytes);
    shard_core_batch(core, size_bytes);
    op->store_time_ms = u64_max(core->now_ms, core->state.time_ms);
    uint32_t appended_count = 0;
    for (uint32_t i = 0; i < op->message_count; i++)
        appended_count += send_one(core, op, i, sizes[i]);
    core->message_count += appended_count;
    core->duplicate_count += op->message_count - appended_count;
    op->first_offset = op->offsets[0];
    op->head.wait.position =
        appended_count > 0 ? shard_core_position(core) : shard_core_barrier(core);
    return STATUS_OK;
}

enum status core_send_copy(
    struct shard_core *core, struct shard_send *op, const struct record_message *copy)
{
    const struct record_message *given = op->messages;
    uint64_t sent_count = core->message_count;

    op->messages = copy;
    enum status status = send_each(core, op);
    op->messages = given;
    core->message_count = sent_count;
    return status;
}

enum status core_send(struct shard_core *core, struct shard_send *op)
{
    if (op->messages[0].classic.serial == 0)
        return send_each(core, op);
    if (shard_core_format(core) < FORMAT_CLASSIC)
        return STATUS_UNAVAILABLE; /* the gateway's view is a moment ahead of this node's */
    return op->message_count > 1 ? send_batch(core, op) : send_each(core, op);
}
