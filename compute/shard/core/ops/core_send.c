/* Checks all messages of a send, then writes those that are not there yet. */
#include "compute/shard/core/ops/core_send.h"

#include "base/assert.h"
#include "compute/shard/core/ops/core_interest.h"
#include "compute/shard/core/ops/core_lite.h"
#include "compute/shard/core/ops/core_timer.h"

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

enum status core_send(struct shard_core *core, struct shard_send *op)
{
    size_t sizes[SEND_MESSAGES_MAX];
    uint64_t size_bytes = 0;

    ASSERT(op->message_count >= 1);
    ASSERT(op->message_count <= SEND_MESSAGES_MAX);
    queue_table_prefetch_slot(&core->state.table, op->topic, op->queue);
    if (core->is_full)
        return STATUS_FULL;
    if (core->restriction == SHARD_NO_GROWTH) {
        op->head.refusal = (struct quota_refusal){ .kind = QUOTA_INSTANCE_SEND };
        return STATUS_THROTTLED;
    }
    for (uint32_t i = 0; i < op->message_count; i++) {
        sizes[i] = record_message_check(&op->messages[i]);
        if (sizes[i] == 0)
            return STATUS_TOO_LARGE;
        size_bytes += sizes[i];
        if (!core_timer_is_wanted(core, op->messages[i].delivery_time_ms) ||
            topic_is_half(op->topic))
            continue;
        TRY(core_timer_check(core, op->topic, op->messages[i].delivery_time_ms));
        size_bytes += RECORD_MOVE_BYTES_MAX;
    }
    if (op->messages[0].message_type == META_TOPIC_LITE)
        TRY(core_lite_place(core, op));
    if (shard_core_is_overloaded(core, size_bytes, true))
        return STATUS_OVERLOAD;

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
