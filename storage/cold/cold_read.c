/* See cold_read.h. A waiting read keeps no pointers, because its segment may be trimmed and its
 * chunks evicted. It starts from the beginning whenever a download ends. */
#include "storage/cold/cold_read.h"

#include "storage/cold/cold_cache.h"
#include "storage/cold/cold_private.h"
#include "storage/segments/segment_store_list.h"

struct attempt {
    struct cold_read *op;
    struct segment *segment;
    struct cold_index index;
    uint64_t bytes_max;
    uint32_t numbers[STORAGE_READ_MANY_MAX]; /* of the wanted chunks, ascending */
    const struct cold_entry *entries[STORAGE_READ_MANY_MAX];
    uint32_t count;
};

/* Returns the index of the read's n-th block, or UINT64_MAX. */
static uint64_t wanted_block(const struct cold_read *op, uint32_t n)
{
    if (op->list == NULL)
        return op->range.index + n;
    return n < op->list->count ? op->list->indexes[n] : UINT64_MAX;
}

static void choose_chunks(struct attempt *attempt)
{
    const struct cold_read *op = attempt->op;
    uint32_t number = cold_layout_find(attempt->index, op->range.index);
    uint64_t size_bytes = attempt->index.chunks[number].size_bytes;
    uint64_t bytes_max = op->list == NULL ? attempt->bytes_max : SEGMENT_STORE_LIST_BYTES_MAX;

    attempt->numbers[attempt->count++] = number;
    for (uint32_t n = 1; n < STORAGE_READ_MANY_MAX && size_bytes < bytes_max; n++) {
        if (wanted_block(op, n) >= attempt->segment->cold.upload.length)
            break;
        uint32_t next =
            op->list == NULL ? number + 1 : cold_layout_find(attempt->index, wanted_block(op, n));
        if (next == number || next == attempt->index.count)
            continue;
        attempt->numbers[attempt->count++] = number = next;
        size_bytes += attempt->index.chunks[number].size_bytes;
    }
}

static void load_chunks(struct attempt *attempt)
{
    struct cold_cache *cache = attempt->op->cold->cache;
    const uint32_t *numbers = attempt->numbers;

    for (uint32_t first = 0, end = 1; first < attempt->count; first = end++) {
        while (end < attempt->count && numbers[end] == numbers[end - 1] + 1)
            end++;
        cold_cache_load(
            cache, attempt->segment, attempt->index, numbers[first], numbers[end - 1] + 1);
    }
    for (uint32_t i = 0; i < attempt->count; i++)
        attempt->entries[i] = cold_cache_use(cache, attempt->segment, numbers[i]);
    cold_cache_load_ahead(cache, attempt->segment, attempt->index, numbers[attempt->count - 1]);
}

/* Copies the wanted blocks of a chunk. Returns false if the response has to end there. */
static bool take_blocks(struct attempt *attempt, const struct cold_entry *entry, struct writer *out)
{
    struct storage_read_result *result = &attempt->op->result;
    struct reader in = { bytes_make(entry->bytes, entry->chunk.size_bytes) };
    struct block_header header;
    struct bytes block;

    while (reader_left(&in) > 0) {
        if (block_header_decode(in.rest, &header) != STATUS_OK ||
            !segment_equal(header.segment, attempt->segment->id) ||
            reader_bytes(&in, BLOCK_HEADER_BYTES + (size_t)header.payload_bytes, &block) !=
                STATUS_OK)
            return false;
        if (header.index != wanted_block(attempt->op, result->count))
            continue;
        if (result->count > 0 && out->used_bytes + block.size_bytes > attempt->bytes_max)
            return false;
        writer_bytes(out, block);
        result->count++;
    }
    return true;
}

static void finish(struct cold_read *op, enum status status)
{
    cold_read_cancel(op);
    op->status = status;
    op->done(op);
}

static void answer(struct attempt *attempt, uint32_t ready_count)
{
    struct cold_read *op = attempt->op;
    struct mem *mem = op->cold->env->mem;
    size_t size_bytes = 0;

    for (uint32_t i = 0; i < ready_count; i++)
        size_bytes += attempt->entries[i]->chunk.size_bytes;
    struct writer out = writer_make(mem_realloc(mem, NULL, size_bytes), size_bytes);
    op->result =
        (struct storage_read_result){ .durable_length = attempt->segment->cold.upload.length };
    for (uint32_t i = 0; i < ready_count && take_blocks(attempt, attempt->entries[i], &out);)
        i++;
    ASSERT(!out.failed);
    op->result.blocks = writer_slice(&out);
    op->cold->store->stats.read_bytes += out.used_bytes;
    finish(op, op->result.count > 0 ? STATUS_OK : STATUS_UNAVAILABLE);
    mem_free(mem, out.base);
}

static bool is_in(const struct cold_entry *entry, enum cold_entry_state state)
{
    return entry != NULL && entry->state == state;
}

/* Precondition: the index or the first chunk is bad. */
static uint64_t bad_end(const struct attempt *attempt)
{
    uint32_t next = attempt->numbers[0];

    for (uint32_t i = 0; i < attempt->count; i++)
        next +=
            attempt->numbers[i] == next && (i == 0 || is_in(attempt->entries[i], COLD_ENTRY_BAD));
    return next < attempt->index.count ? attempt->index.chunks[next].first
                                       : attempt->segment->cold.upload.length;
}

/* The first block cannot be answered, because this entry is not ready. */
static void wait_or_fail(struct attempt *attempt, const struct cold_entry *entry, bool is_late)
{
    struct segment_cold *state = &attempt->segment->cold;
    struct cold_read *op = attempt->op;

    bool is_damaged =
        op->range.index >= state->damaged_first && op->range.index < state->damaged_end;
    if (is_in(entry, COLD_ENTRY_BAD) || (is_in(entry, COLD_ENTRY_FAILED) && is_damaged)) {
        bool is_lost = segment_is_given_up(attempt->segment, op->range.index) ||
                       BUG(op->cold->env, missing_object_is_lost);

        if (!is_damaged)
            state->plan.audit = COLD_DEPTH_ALL;
        op->bad_end = bad_end(attempt);
        finish(op, is_lost ? STATUS_CORRUPT : STATUS_UNAVAILABLE);
    } else if (is_late || is_in(entry, COLD_ENTRY_FAILED)) {
        finish(op, STATUS_UNAVAILABLE);
    }
}

static void step(struct cold_read *op)
{
    struct cold *cold = op->cold;
    struct attempt attempt = { .op = op,
        .bytes_max = u64_min(op->range.bytes_max, SEGMENT_STORE_LIST_BYTES_MAX) };
    bool is_late = env_now_ns(cold->env) >= op->deadline_ns;
    uint32_t ready_count = 0;

    if (!cold->is_closing && cold->settings.generation != 0)
        attempt.segment = segment_store_cold_find(cold->store, op->range.segment, op->range.index);
    if (attempt.segment == NULL) {
        finish(op, STATUS_UNAVAILABLE);
        return;
    }
    cold_cache_load_index(cold->cache, attempt.segment);
    const struct cold_entry *index = cold_cache_use(cold->cache, attempt.segment, COLD_CACHE_INDEX);
    if (!is_in(index, COLD_ENTRY_READY)) {
        wait_or_fail(&attempt, index, is_late);
        return;
    }
    attempt.index = (struct cold_index){ (const struct cold_chunk *)(const void *)index->bytes,
        index->chunk.size_bytes / (uint32_t)sizeof(struct cold_chunk) };
    choose_chunks(&attempt);
    load_chunks(&attempt);
    while (ready_count < attempt.count && is_in(attempt.entries[ready_count], COLD_ENTRY_READY))
        ready_count++;
    if (ready_count == 0)
        wait_or_fail(&attempt, attempt.entries[0], is_late);
    else if (is_late || ready_count == attempt.count ||
             !is_in(attempt.entries[ready_count], COLD_ENTRY_LOADING))
        answer(&attempt, ready_count);
}

static void on_timer(struct env_timer *timer)
{
    struct cold_read *op = CONTAINER_OF(timer, struct cold_read, timer);

    env_timer_start(op->cold->env, timer, op->deadline_ns, on_timer);
    step(op);
}

void cold_read_submit(struct cold *cold, struct cold_read *op)
{
    ASSERT(!cold->is_closing);
    op->cold = cold;
    op->deadline_ns = env_now_ns(cold->env) + op->wait_ms * 1000000u;
    DL_APPEND(cold->reads, op);
    env_timer_after_ms(cold->env, &op->timer, 0, on_timer);
}

void cold_read_cancel(struct cold_read *op)
{
    env_timer_stop(op->cold->env, &op->timer);
    DL_DELETE(op->cold->reads, op);
}

void cold_read_resume(struct cold *cold)
{
    struct cold_read *op, *next;

    /* An instance without a download gets the free one, however long the others have waited. */
    DL_FOREACH_SAFE(cold->reads, op, next)
    {
        if (!cold_cache_is_loading_for(cold->cache, op->range.segment.shard))
            step(op);
    }
    DL_FOREACH_SAFE(cold->reads, op, next)
    {
        step(op);
    }
}
