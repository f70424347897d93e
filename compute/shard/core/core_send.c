/* Checks all messages of a send, then writes those that are not there yet. */
#include "compute/shard/core/core_send.h"

#include "base/assert.h"
#include "compute/shard/core/core_interest.h"

/* What its fold and its readers would refuse is refused here. */
static bool fits(const struct record_message *record, size_t *size_bytes)
{
    if (record->key_count > RECORD_KEYS_MAX || record->property_count > RECORD_PROPERTIES_MAX)
        return false;
    size_t text = record->message_id.size_bytes | record->tag.size_bytes |
                  record->born_host.size_bytes | record->trace_context.size_bytes |
                  record->message_group.size_bytes;
    for (uint32_t i = 0; i < record->key_count; i++)
        text |= record->keys[i].size_bytes;
    for (uint32_t i = 0; i < record->property_count; i++)
        text |= record->properties[i].key.size_bytes | record->properties[i].value.size_bytes;
    *size_bytes = record_message_bytes(record);
    return text < RECORD_TEXT_BYTES_MAX && record->body.size_bytes <= BODY_BYTES_MAX &&
           *size_bytes + RECORD_MOVE_BYTES_MAX <= BLOCK_RAW_BYTES_MAX;
}

/* True: appended; false: it is there since a moment ago, and its place is the answer. */
static bool send_one(struct shard_core *core, struct shard_send *op, uint32_t i, size_t size_bytes)
{
    struct record_message record = op->messages[i];
    const struct sent_id *before = NULL;
    uint64_t key = 0;

    record.topic = op->topic;
    record.queue = op->queue;
    if (record.message_id.size_bytes > 0) {
        key = sent_ids_key(&record);
        before = sent_ids_find(&core->state.ids, key, op->store_time_ms);
    }
    if (before != NULL) {
        op->offsets[i] = before->offset;
        if (i == 0)
            op->queue = before->queue;
        return false;
    }
    const struct shard_queue *queue = shard_state_queue(&core->state, op->topic, op->queue);
    record.offset = queue == NULL ? 0 : queue->next_offset;
    record.store_time_ms = op->store_time_ms;
    op->offsets[i] = record.offset;
    struct writer out = shard_core_metered_begin(core, size_bytes);
    record_message_encode(&out, &record);
    core->state.sent_key = key;
    shard_core_record_end(core, &out, op->store_time_ms);
    core->state.sent_key = 0;
    core_interest_on_message(core, op->topic, record.has_tag, record.tag);
    return true;
}

enum status core_send(struct shard_core *core, struct shard_send *op)
{
    size_t sizes[SEND_MESSAGES_MAX];
    uint64_t size_bytes = 0;

    ASSERT(op->message_count >= 1);
    ASSERT(op->message_count <= SEND_MESSAGES_MAX);
    if (core->is_full)
        return STATUS_FULL;
    if (core->restriction == SHARD_NO_GROWTH) {
        op->head.refusal = (struct quota_refusal){ .kind = QUOTA_INSTANCE_SEND };
        return STATUS_THROTTLED;
    }
    for (uint32_t i = 0; i < op->message_count; i++) {
        if (!fits(&op->messages[i], &sizes[i]))
            return STATUS_TOO_LARGE;
        size_bytes += sizes[i];
    }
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
