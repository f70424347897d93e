/* See resent_trace.h. */
#include "compute/shard/core/admin/resent_trace.h"

#include "compute/shard/core/classic/core_retries.h"
#include "compute/shard/core/state/order.h"
#include "compute/shard/core/state/resent_queue.h"
#include "net/proto/mirror_retries.h"

#define HOPS_MAX        65536u /* only a corrupt log has a cycle */
#define READ_COST       4u     /* see core_ask_spend() */
#define COPY_COST       4u     /* and one more for each COPY_COST_BYTES */
#define COPY_COST_BYTES 2048u
#define LISTS_BYTES_MAX (1u << 20) /* for the keys and properties of one message */

static struct search_hit hit_at(const struct message_cursor *cursor)
{
    const struct raw_block *block = cursor->block;
    uint32_t at = block->messages[cursor->message].at;

    return (struct search_hit){ .record = bytes_make(block->raw + at, block->raw_bytes - at) };
}

enum status resent_trace_read(struct shard_core *core, struct ask_work *work,
    struct resent_trace *trace, struct message_cursor *cursor, struct record *out)
{
    const struct search_place at = trace->at;
    const struct shard_queue *queue = shard_state_queue(&core->state, at.topic, at.queue);

    if (queue == NULL || at.offset < queue->min_offset || at.offset >= queue->next_offset)
        return STATUS_NOT_FOUND;
    if (!core_ask_spend(work, READ_COST))
        return STATUS_AGAIN;
    *cursor = core_find_from(queue, at.offset);
    cursor->position = u64_max(cursor->position, trace->position);
    enum status status = core_find(core, queue, at.offset, cursor);
    trace->position = cursor->position;
    if (status == STATUS_AGAIN)
        return core_ask_load(core, work, cursor->position);
    if (status != STATUS_OK || core_find_offset(cursor) != at.offset)
        return STATUS_NOT_FOUND;
    const struct search_hit hit = hit_at(cursor);
    return search_hit_record(&hit, NULL, out) == STATUS_OK ? STATUS_OK : STATUS_CORRUPT;
}

enum status resent_trace_origin(
    struct shard_core *core, struct ask_work *work, struct resent_trace *trace)
{
    for (; trace->hop_count < HOPS_MAX; trace->hop_count++) {
        const struct shard_queue *queue =
            shard_state_queue(&core->state, trace->at.topic, trace->at.queue);
        struct message_cursor cursor = { 0 };
        struct record record = { .type = RECORD_BARRIER };

        if (!mirror_letter_has_original(trace->at.offset))
            return STATUS_NOT_FOUND; /* it died as a retry of a classic consumer, or at a source */
        if (queue != NULL && !trace->is_letter && !resent_queue_holds_copies(queue))
            return STATUS_OK;
        TRY(resent_trace_read(core, work, trace, &cursor, &record));
        if (record.type != (trace->is_letter ? RECORD_MOVE : RECORD_RESEND))
            return STATUS_CORRUPT;
        trace->at.topic = trace->is_letter ? record.move.topic : topic_dead(record.move.group);
        trace->at.queue = record.move.queue;
        trace->at.offset = record.move.offset;
        trace->is_letter = !trace->is_letter;
        trace->lane = order_key(&record.message);
        trace->position = 0;
    }
    return STATUS_CORRUPT;
}

enum status resent_trace_check(
    struct shard_core *core, struct ask_work *work, struct resent_trace *trace)
{
    const struct shard_queue *queue =
        shard_state_queue(&core->state, trace->at.topic, trace->at.queue);
    const struct queue_index_entry *entry =
        queue == NULL ? NULL : queue_index_find(&queue->index, trace->at.offset);
    uint64_t expired_ms = shard_core_expired_ms(core);
    struct message_cursor cursor = { 0 };
    struct record record = { .type = RECORD_BARRIER };

    /* The index often proves it without a read: an earlier message is stored and young enough. */
    if (entry != NULL && trace->at.offset >= queue->min_offset && entry->time_ms >= expired_ms &&
        (core->state.trim == 0 || entry->position > core->state.trim))
        return STATUS_OK;
    TRY(resent_trace_read(core, work, trace, &cursor, &record));
    return record.message.store_time_ms >= expired_ms ? STATUS_OK : STATUS_NOT_FOUND;
}

/* `record` is a MOVE or a RESEND, with its message whole. */
static enum status copy_write(
    struct shard_core *core, struct ask_work *work, struct record *record, uint32_t number)
{
    struct record_message *message = &record->message;
    struct group_id group = record->move.group;
    size_t size_bytes = record_bytes(record);

    if (size_bytes > BLOCK_RAW_BYTES_MAX)
        return STATUS_CORRUPT; /* no send takes such a message */
    if (core->is_full || core->restriction == SHARD_NO_GROWTH)
        return STATUS_FULL;
    if (shard_core_is_overloaded(core, size_bytes, true))
        return STATUS_OVERLOAD;
    if (record->type == RECORD_MOVE) {
        message->topic = record->move.topic;
        message->has_origin_topic = topic_is_dead(message->topic);
        message->classic.reconsume_count = 0;
        record->type = RECORD_RESEND;
        record->move = (struct record_receipt){
            .group = group, .queue = message->queue, .offset = message->offset
        };
    }
    if (message->topic.value == topic_retry(group).value)
        core_retries_begin(core, group, number);
    const struct shard_queue *queue = shard_state_queue(&core->state, message->topic, number);
    message->queue = number;
    message->offset = queue == NULL ? 0 : queue->next_offset;
    message->store_time_ms = u64_max(core->now_ms, core->state.time_ms);
    if (queue == NULL && number == queue_resent(group)) /* its lag counts from now on */
        (void)shard_core_write(core, &(struct record){ .type = RECORD_OFFSET,
                                         .offset = { group, message->topic, number, 0, false } });
    (void)shard_core_write(core, record);
    (void)core_ask_spend(work, COPY_COST + size_bytes / COPY_COST_BYTES);
    return STATUS_OK;
}

enum status resent_trace_copy(struct shard_core *core, struct ask_work *work,
    const struct message_cursor *cursor, uint32_t number)
{
    struct raw_block *block = raw_block_ref(cursor->block);
    enum status status = STATUS_CORRUPT;
    struct record record;
    struct arena arena;

    if (block == core->open)
        shard_core_close(core); /* an append would move the bytes that are being copied */
    const struct search_hit hit = hit_at(cursor);
    arena_init(&arena, core->mem, LISTS_BYTES_MAX);
    if (search_hit_record(&hit, &arena, &record) == STATUS_OK &&
        (record.type == RECORD_MOVE || record.type == RECORD_RESEND))
        status = copy_write(core, work, &record, number);
    arena_deinit(&arena);
    raw_block_unref(block);
    return status;
}
