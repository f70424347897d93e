/* Bytes and directory grow together while a block is open. The cache looks positions up by open
 * addressing; two lists, oldest first, decide who leaves. */
#include "compute/shard/core/raw_block.h"

#include "base/array.h"
#include "base/assert.h"
#include "base/list.h"
#include "base/prefetch.h"

#define CAPACITY_FIRST         (8u << 10)
#define MESSAGE_CAPACITY_FIRST 16
#define EXPECTED_MAX           64 /* messages in a loaded block; its records may be others */
#define DIRECTORY_HEAD         12 /* its entries that a prefetch covers */
#define SLOTS_FIRST            64
#define MESSAGE_HEAD_BYTES     256 /* about what stands before a body */

struct raw_block *raw_block_create(struct mem *mem, uint64_t position, uint32_t expected_bytes)
{
    struct raw_block *block = (struct raw_block *)mem_alloc(mem, sizeof(*block));

    block->mem = mem;
    block->position = position;
    block->expected_bytes = expected_bytes;
    block->refs = 1;
    return block;
}

static uint32_t expected_messages(uint32_t record_count)
{
    return u32_max(1, (uint32_t)u64_min(record_count, EXPECTED_MAX));
}

/* One allocation has the block, its directory and its bytes. Small allocations are expensive on a
 * worker, and a reader finds the directory without a further cache miss. */
struct raw_block *raw_block_prepare(
    struct mem *mem, uint64_t position, uint32_t raw_bytes, uint32_t record_count)
{
    size_t head_bytes =
        sizeof(struct raw_block) + expected_messages(record_count) * sizeof(struct raw_message);
    struct raw_block *block = (struct raw_block *)mem_realloc(mem, NULL, head_bytes + raw_bytes);

    *block = (struct raw_block){ .position = position,
        .record_count = record_count,
        .raw_bytes = raw_bytes,
        .raw = (uint8_t *)block + head_bytes,
        .mem = mem,
        .refs = 1,
        .capacity_bytes = raw_bytes,
        .holds_raw = true };
    return block;
}

static bool holds_messages(const struct raw_block *block)
{
    return block->holds_raw && block->message_capacity <= expected_messages(block->record_count);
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
    if (!block->holds_raw)
        mem_free(block->mem, block->raw);
    if (!holds_messages(block))
        mem_free(block->mem, block->messages);
    mem_free(block->mem, block);
}

static void grow_directory(struct raw_block *block)
{
    if (block->holds_raw && block->message_count == 0) {
        block->messages = (struct raw_message *)(block + 1);
        block->message_capacity = expected_messages(block->record_count);
        return;
    }
    const struct raw_message *held = holds_messages(block) ? block->messages : NULL;

    if (held != NULL)
        block->messages = NULL;
    ARRAY_GROW(block->mem, block->messages, block->message_count, block->message_capacity,
        MESSAGE_CAPACITY_FIRST);
    if (held != NULL)
        memcpy(block->messages, held, block->message_count * sizeof(*held));
}

static void note_message(struct raw_block *block, const struct record_message *message, uint32_t at)
{
    if (block->message_count == block->message_capacity)
        grow_directory(block);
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

enum status raw_block_index(struct raw_block *block)
{
    enum status status = index_records(block);

    return status == STATUS_INVALID ? STATUS_CORRUPT : status;
}

enum status raw_block_load(struct mem *mem, uint64_t position, uint8_t *raw, uint32_t raw_bytes,
    uint32_t record_count, struct raw_block **out)
{
    struct raw_block *block = raw_block_prepare(mem, position, raw_bytes, record_count);

    if (raw_bytes > 0)
        memcpy(block->raw, raw, raw_bytes);
    mem_free(mem, raw);
    enum status status = raw_block_index(block);
    if (status != STATUS_OK) {
        raw_block_unref(block);
        return status;
    }
    *out = block;
    return STATUS_OK;
}

static void reserve(struct raw_block *block, size_t size_bytes)
{
    size_t need = block->raw_bytes + size_bytes;

    ASSERT(!block->holds_raw);
    if (need > block->capacity_bytes) {
        size_t capacity = u64_max(CAPACITY_FIRST, 2 * (uint64_t)block->capacity_bytes);

        capacity = u64_max(capacity, u64_max(block->expected_bytes, need));
        block->raw = (uint8_t *)mem_realloc(block->mem, block->raw, capacity);
        block->capacity_bytes = (uint32_t)capacity;
    }
}

struct bytes raw_block_add(struct raw_block *block, const struct record *record, size_t size_bytes)
{
    reserve(block, size_bytes);
    block->last_at = block->raw_bytes;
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

size_t raw_block_add_ack(struct raw_block *block, const struct record *ack)
{
    size_t last_bytes = block->raw_bytes - block->last_at;

    reserve(block, RECORD_SMALL_BYTES_MAX);
    struct writer last =
        writer_make(block->raw + block->last_at, last_bytes + RECORD_SMALL_BYTES_MAX);
    (void)writer_reserve(&last, last_bytes);
    if (last_bytes == 0 || !record_join_ack(&last, ack))
        return raw_block_add(block, ack, RECORD_SMALL_BYTES_MAX).size_bytes;
    ASSERT(!last.failed);
    block->raw_bytes = block->last_at + (uint32_t)last.used_bytes;
    return last.used_bytes - last_bytes;
}

void raw_block_seal(struct raw_block *block)
{
    ASSERT(!block->holds_raw);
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

void raw_block_prefetch(const struct raw_block *block, uint32_t message)
{
    if (message < block->message_count)
        prefetch(block->raw + block->messages[message].at, MESSAGE_HEAD_BYTES);
}

void raw_block_prefetch_queue(const struct raw_block *block, struct topic_id topic, uint32_t queue)
{
    for (uint32_t i = 0; i < u64_min(block->message_count, DIRECTORY_HEAD); i++) {
        if (block->messages[i].queue == queue && block->messages[i].topic == topic.value)
            raw_block_prefetch(block, i);
    }
}

uint64_t raw_block_memory_bytes(const struct raw_block *block)
{
    uint64_t entry_count = (block->holds_raw ? expected_messages(block->record_count) : 0) +
                           (holds_messages(block) ? 0 : block->message_capacity);

    return sizeof(*block) + block->capacity_bytes + entry_count * sizeof(block->messages[0]);
}

/* ---- the cache ------------------------------------------------------------------------------- */

void raw_cache_init(struct raw_cache *cache, struct mem *mem, uint64_t bytes_max)
{
    *cache = (struct raw_cache){
        .mem = mem, .hot_bytes_max = bytes_max - bytes_max / 4, .cold_bytes_max = bytes_max / 4
    };
}

static uint32_t slot_of(const struct raw_cache *cache, uint64_t position)
{
    return (uint32_t)((position * 0x9E3779B97F4A7C15u) >> 32) & (cache->slot_count - 1);
}

static void slot_put(struct raw_cache *cache, struct raw_block *block)
{
    uint32_t i = slot_of(cache, block->position);

    while (cache->slots[i] != NULL)
        i = (i + 1) & (cache->slot_count - 1);
    cache->slots[i] = block;
}

/* Linear probing without tombstones: what follows in the run is put again. */
static void slot_remove(struct raw_cache *cache, const struct raw_block *block)
{
    uint32_t i = slot_of(cache, block->position);

    while (cache->slots[i] != block)
        i = (i + 1) & (cache->slot_count - 1);
    cache->slots[i] = NULL;
    for (i = (i + 1) & (cache->slot_count - 1); cache->slots[i] != NULL;
         i = (i + 1) & (cache->slot_count - 1)) {
        struct raw_block *moved = cache->slots[i];

        cache->slots[i] = NULL;
        slot_put(cache, moved);
    }
}

static void grow(struct raw_cache *cache)
{
    struct raw_block **old = cache->slots;
    uint32_t old_count = cache->slot_count;

    if (2 * (cache->count + 1) <= cache->slot_count)
        return;
    cache->slot_count = old_count == 0 ? SLOTS_FIRST : 2 * old_count;
    cache->slots =
        (struct raw_block **)mem_alloc(cache->mem, cache->slot_count * sizeof(cache->slots[0]));
    for (uint32_t i = 0; i < old_count; i++) {
        if (old[i] != NULL)
            slot_put(cache, old[i]);
    }
    mem_free(cache->mem, old);
}

static void drop(struct raw_cache *cache, struct raw_block *block)
{
    uint64_t size_bytes = raw_block_memory_bytes(block);

    slot_remove(cache, block);
    if (block->is_cold) {
        DL_DELETE(cache->cold, block);
        cache->cold_bytes -= size_bytes;
    } else {
        DL_DELETE(cache->hot, block);
        cache->hot_bytes -= size_bytes;
    }
    cache->count--;
    block->is_cached = false;
    raw_block_unref(block);
}

void raw_cache_deinit(struct raw_cache *cache)
{
    while (cache->hot != NULL)
        drop(cache, cache->hot);
    while (cache->cold != NULL)
        drop(cache, cache->cold);
    mem_free(cache->mem, cache->slots);
    cache->slots = NULL;
    cache->slot_count = 0;
}

struct raw_block *raw_cache_find(const struct raw_cache *cache, uint64_t position)
{
    if (cache->count == 0)
        return NULL;
    for (uint32_t i = slot_of(cache, position); cache->slots[i] != NULL;
         i = (i + 1) & (cache->slot_count - 1)) {
        if (cache->slots[i]->position == position)
            return cache->slots[i];
    }
    return NULL;
}

void raw_cache_prefetch(const struct raw_cache *cache, uint64_t position)
{
    if (cache->count > 0)
        prefetch(cache->slots[slot_of(cache, position)],
            sizeof(struct raw_block) + DIRECTORY_HEAD * sizeof(struct raw_message));
}

static void evict(struct raw_cache *cache, struct raw_block *first, const uint64_t *used_bytes,
    uint64_t bytes_max)
{
    struct raw_block *block, *next;

    for (block = first; block != NULL && *used_bytes > bytes_max; block = next) {
        next = block->next;
        if (next != NULL && block->refs == 1) /* the newest stays: somebody waits for it */
            drop(cache, block);
    }
}

void raw_cache_favour_cold(struct raw_cache *cache)
{
    cache->favoured_bytes = cache->hot_bytes_max;
}

uint64_t raw_cache_cold_bytes_max(const struct raw_cache *cache)
{
    return cache->favoured_bytes > 0 ? cache->hot_bytes_max : cache->cold_bytes_max;
}

static void evict_both(struct raw_cache *cache)
{
    uint64_t cold_max = raw_cache_cold_bytes_max(cache);
    uint64_t hot_max = cache->hot_bytes_max + cache->cold_bytes_max - cold_max;

    evict(cache, cache->cold, &cache->cold_bytes, cold_max);
    evict(cache, cache->hot, &cache->hot_bytes, hot_max);
}

void raw_cache_add(struct raw_cache *cache, struct raw_block *block, bool is_cold)
{
    if (raw_cache_find(cache, block->position) != NULL)
        return;
    ASSERT(!block->is_cached);
    grow(cache);
    block->is_cached = true;
    block->is_cold = is_cold;
    slot_put(cache, raw_block_ref(block));
    cache->count++;
    if (is_cold) {
        DL_APPEND(cache->cold, block);
        cache->cold_bytes += raw_block_memory_bytes(block);
    } else {
        DL_APPEND(cache->hot, block);
        cache->hot_bytes += raw_block_memory_bytes(block);
        cache->favoured_bytes -= u64_min(cache->favoured_bytes, block->raw_bytes);
    }
    evict_both(cache);
}

void raw_cache_limit(struct raw_cache *cache, uint64_t bytes_max)
{
    cache->hot_bytes_max = bytes_max - bytes_max / 4;
    cache->cold_bytes_max = bytes_max / 4;
    evict_both(cache);
}
