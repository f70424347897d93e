/* Bytes and directory grow together while a block is open. */
#include "compute/shard/core/raw_block.h"

#include "base/assert.h"

#define CAPACITY_FIRST         (8u << 10)
#define MESSAGE_CAPACITY_FIRST 16

struct raw_block *raw_block_create(struct mem *mem, uint64_t position, uint32_t expected_bytes)
{
    struct raw_block *block = (struct raw_block *)mem_alloc(mem, sizeof(*block));

    block->mem = mem;
    block->position = position;
    block->expected_bytes = expected_bytes;
    block->refs = 1;
    return block;
}

struct raw_block *raw_block_ref(struct raw_block *block)
{
    ASSERT(block->refs > 0);
    block->refs++;
    return block;
}

void raw_block_unref(struct raw_block *block)
{
    ASSERT(block->refs > 0);
    if (--block->refs > 0)
        return;
    ASSERT(!block->is_cached);
    mem_free(block->mem, block->raw);
    mem_free(block->mem, block->messages);
    mem_free(block->mem, block);
}

static void note_message(struct raw_block *block, const struct record_message *message, uint32_t at)
{
    if (block->message_count == block->message_capacity) {
        block->message_capacity =
            block->message_capacity == 0 ? MESSAGE_CAPACITY_FIRST : 2 * block->message_capacity;
        block->messages = (struct raw_message *)mem_realloc(
            block->mem, block->messages, block->message_capacity * sizeof(block->messages[0]));
    }
    block->messages[block->message_count++] =
        (struct raw_message){ message->topic.value, message->offset, message->queue, at };
}

static enum status index_records(struct raw_block *block)
{
    struct reader in = { bytes_make(block->raw, block->raw_bytes) };
    struct record_frame frame;
    uint32_t at = 0, count = 0;
    enum status status;

    while ((status = record_next(&in, &frame)) == STATUS_OK) {
        if (record_has_message((enum record_type)frame.type)) {
            struct record record;

            TRY(record_decode(&frame, &record));
            note_message(block, &record.message, at);
        }
        at += (uint32_t)frame.size_bytes;
        count++;
    }
    if (status != STATUS_END)
        return status;
    return count == block->record_count ? STATUS_OK : STATUS_CORRUPT;
}

enum status raw_block_load(struct mem *mem, uint64_t position, uint8_t *raw, uint32_t raw_bytes,
    uint32_t record_count, struct raw_block **out)
{
    struct raw_block *block = raw_block_create(mem, position, 0);

    block->raw = raw;
    block->raw_bytes = raw_bytes;
    block->capacity_bytes = raw_bytes;
    block->record_count = record_count;
    enum status status = index_records(block);
    if (status != STATUS_OK) {
        raw_block_unref(block);
        return status == STATUS_INVALID ? STATUS_CORRUPT : status;
    }
    *out = block;
    return STATUS_OK;
}

struct bytes raw_block_add(struct raw_block *block, const struct record *record, size_t size_bytes)
{
    size_t need = block->raw_bytes + size_bytes;

    if (need > block->capacity_bytes) {
        size_t capacity = u64_max(CAPACITY_FIRST, 2 * (uint64_t)block->capacity_bytes);

        capacity = u64_max(capacity, u64_max(block->expected_bytes, need));
        block->raw = (uint8_t *)mem_realloc(block->mem, block->raw, capacity);
        block->capacity_bytes = (uint32_t)capacity;
    }
    struct writer out = writer_make(block->raw + block->raw_bytes, size_bytes);
    record_encode(&out, record);
    ASSERT(!out.failed);
    if (record_has_message(record->type))
        note_message(block, &record->message, block->raw_bytes);
    block->raw_bytes += (uint32_t)out.used_bytes;
    block->record_count++;
    if (block->first_time_ms == 0 || record->time_ms < block->first_time_ms)
        block->first_time_ms = record->time_ms;
    block->last_time_ms = u64_max(block->last_time_ms, record->time_ms);
    return writer_slice(&out);
}

void raw_block_seal(struct raw_block *block)
{
    if (block->capacity_bytes - block->raw_bytes < block->raw_bytes / 4)
        return;
    block->raw = (uint8_t *)mem_realloc(block->mem, block->raw, block->raw_bytes);
    block->capacity_bytes = block->raw_bytes;
}

int64_t raw_block_find(const struct raw_block *block, uint32_t from, struct topic_id topic,
    uint32_t queue, uint64_t offset)
{
    for (uint32_t i = from; i < block->message_count; i++) {
        const struct raw_message *message = &block->messages[i];

        if (message->queue == queue && message->topic == topic.value && message->offset >= offset)
            return i;
    }
    return -1;
}

struct bytes raw_block_body(const struct raw_block *block, uint32_t message)
{
    ASSERT(message < block->message_count);
    uint32_t at = block->messages[message].at;
    struct reader in = { bytes_make(block->raw + at, block->raw_bytes - at) };
    struct record_frame frame;
    struct bytes body;
    enum status status = record_next(&in, &frame);

    ASSERT(status == STATUS_OK); /* checked when it was loaded */
    status = record_message_body(&frame, &body);
    ASSERT(status == STATUS_OK);
    return body;
}

uint64_t raw_block_memory_bytes(const struct raw_block *block)
{
    return sizeof(*block) + block->capacity_bytes +
           block->message_capacity * sizeof(block->messages[0]);
}
