/* See timer_merge.h. The heap is not that of base/heap.h, because a key needs more than 64 bits. */
#include "compute/shard/core/state/timers/timer_merge.h"

#include <stdlib.h>

#include "base/array.h"
#include "base/assert.h"
#include "compute/shard/core/state/shard_state.h"
#include "compute/shard/core/state/timers/timer_page.h"

#define CAPACITY_FIRST 16u

void timer_merge_deinit(struct timer_merge *merge, struct mem *mem)
{
    for (uint32_t i = 0; i < merge->count; i++)
        mem_free(mem, merge->batches[i]);
    mem_free(mem, (void *)merge->batches);
    *merge = (struct timer_merge){ 0 };
}

/* ---- the heap -------------------------------------------------------------------------------- */

static bool is_before(const struct timer_batch *a, const struct timer_batch *b)
{
    return timer_key_is_before(a->items[a->next].key, b->items[b->next].key);
}

static void insert(struct timer_merge *merge, struct mem *mem, struct timer_batch *batch)
{
    uint32_t at = merge->count++;

    ARRAY_GROW(mem, merge->batches, at, merge->capacity, CAPACITY_FIRST);
    for (; at > 0 && is_before(batch, merge->batches[(at - 1) / 2]); at = (at - 1) / 2)
        merge->batches[at] = merge->batches[(at - 1) / 2];
    merge->batches[at] = batch;
    merge->memory_bytes += batch->memory_bytes;
}

static void replace_first(struct timer_merge *merge, struct timer_batch *batch)
{
    uint32_t at = 0;

    for (uint32_t child = 1; child < merge->count; at = child, child = 2 * at + 1) {
        if (child + 1 < merge->count && is_before(merge->batches[child + 1], merge->batches[child]))
            child++;
        if (!is_before(merge->batches[child], batch))
            break;
        merge->batches[at] = merge->batches[child];
    }
    merge->batches[at] = batch;
}

void timer_merge_advance(struct timer_merge *merge)
{
    struct timer_batch *batch = merge->batches[0];

    batch->next++;
    ASSERT(batch->next < batch->count);
    replace_first(merge, batch);
}

void timer_merge_drop(struct timer_merge *merge, struct mem *mem)
{
    ASSERT(merge->count > 0);
    struct timer_batch *batch = merge->batches[0];

    merge->memory_bytes -= batch->memory_bytes;
    if (--merge->count > 0)
        replace_first(merge, merge->batches[merge->count]);
    mem_free(mem, batch);
}

bool timer_merge_is_interleaved(const struct timer_merge *merge)
{
    uint32_t count = 0;

    for (uint32_t i = 1; i < merge->count; i++) {
        const struct timer_batch *first = merge->batches[0], *other = merge->batches[i];

        count +=
            timer_key_is_before(other->items[other->next].key, first->items[first->count - 1].key);
    }
    return count > 0 && count >= merge->count / 2;
}

/* ---- a batch from a block -------------------------------------------------------------------- */

/* The body is borrowed from the block, whose records were checked when it was loaded. */
static bool item_read(const struct timer_page *page, const struct raw_block *block, uint32_t index,
    struct timer_item *out)
{
    const struct raw_message *message = &block->messages[index];
    struct reader in = { bytes_after(bytes_make(block->raw, block->raw_bytes), message->at) };
    struct record_frame frame;
    struct record record;

    if (message->topic != page->queue->topic.value || message->queue != page->queue->queue ||
        !timer_page_is_waiting(page, message->offset))
        return false;
    ASSERT(record_next(&in, &frame) == STATUS_OK);
    ASSERT(record_decode(&frame, &record) == STATUS_OK);
    if ((record.type != RECORD_TIMER && record.type != RECORD_CARRY) ||
        record.timer.link != RECORD_LINK_NEAR)
        return false;
    *out = (struct timer_item){ .key = { record.message.delivery_time_ms, message->offset },
        .queue = record.timer.queue,
        .body = raw_block_body(block, index) };
    return true;
}

/* Equal keys are copies of one message, so their order does not matter. */
static int item_compare(const void *left, const void *right)
{
    const struct timer_key a = ((const struct timer_item *)left)->key;
    const struct timer_key b = ((const struct timer_item *)right)->key;

    return (int)timer_key_is_before(b, a) - (int)timer_key_is_before(a, b);
}

bool timer_merge_add(struct timer_merge *merge, struct mem *mem, const struct timer_page *page,
    const struct raw_block *block)
{
    struct timer_item *items = (struct timer_item *)mem_realloc(
        mem, NULL, (block->message_count + (size_t)1) * sizeof(*items));
    size_t size_bytes = sizeof(struct timer_batch);
    uint32_t count = 0;

    for (uint32_t i = 0; i < block->message_count; i++) {
        if (item_read(page, block, i, &items[count]))
            size_bytes += sizeof(*items) + items[count++].body.size_bytes;
    }
    if (count == 0) {
        mem_free(mem, items);
        return false;
    }
    qsort(items, count, sizeof(*items), item_compare);
    struct timer_batch *batch = (struct timer_batch *)mem_realloc(mem, NULL, size_bytes);
    *batch = (struct timer_batch){ .position = block->position,
        .page = page->queue->queue,
        .count = count,
        .memory_bytes = size_bytes };
    uint8_t *body = (uint8_t *)&batch->items[count];
    for (uint32_t i = 0; i < count; i++) {
        memcpy(body, items[i].body.base, items[i].body.size_bytes);
        batch->items[i] = items[i];
        batch->items[i].body.base = body;
        body += items[i].body.size_bytes;
    }
    mem_free(mem, items);
    insert(merge, mem, batch);
    return true;
}
