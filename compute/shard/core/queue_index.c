/* A sorted array that loses its head by trims and every second entry when it is full. */
#include "compute/shard/core/queue_index.h"

#include "base/assert.h"

#define CAPACITY_FIRST    8

void queue_index_deinit(struct queue_index *index, struct mem *mem)
{
    mem_free(mem, index->entries);
    *index = (struct queue_index){ 0 };
}

static struct queue_index_entry *live(const struct queue_index *index)
{
    return index->entries + index->first;
}

static void thin(struct queue_index *index)
{
    struct queue_index_entry *entries = live(index);
    uint32_t kept = 0;

    for (uint32_t i = 0; i < index->count; i += 2)
        entries[kept++] = entries[i];
    index->count = kept;
    if (index->shift < QUEUE_INDEX_SHIFT_MAX)
        index->shift++;
}

/* How many blocks the walk would have without entry `i`. */
static uint64_t walk_without(const struct queue_index *index, uint32_t i)
{
    return live(index)[i + 1].position - live(index)[i - 1].position;
}

void queue_index_shorten(struct queue_index *index)
{
    while (index->count >= QUEUE_INDEX_SHORT_MAX) {
        uint32_t least = 1;

        for (uint32_t i = 2; i <= index->count - QUEUE_INDEX_SHORT_MAX / 2; i++) {
            if (walk_without(index, i) < walk_without(index, least))
                least = i;
        }
        index->count--;
        memmove(live(index) + least, live(index) + least + 1,
            (index->count - least) * sizeof(index->entries[0]));
    }
    if (index->first == 0)
        return;
    memmove(index->entries, live(index), index->count * sizeof(index->entries[0]));
    index->first = 0; /* what was trimmed does not make the array grow */
}

static void reserve_one(struct queue_index *index, struct mem *mem)
{
    if (index->count == QUEUE_INDEX_ENTRIES_MAX)
        thin(index);
    if (index->first + index->count < index->capacity)
        return;
    if (index->first > index->count) { /* mostly trimmed: move down instead of growing */
        memmove(index->entries, live(index), index->count * sizeof(index->entries[0]));
        index->first = 0;
        return;
    }
    uint32_t capacity = index->capacity == 0 ? CAPACITY_FIRST : 2 * index->capacity;
    index->entries = (struct queue_index_entry *)mem_realloc(
        mem, index->entries, capacity * sizeof(index->entries[0]));
    index->capacity = capacity;
}

void queue_index_add(struct queue_index *index, struct mem *mem,
    const struct queue_index_entry *entry, uint64_t raw_bytes)
{
    ASSERT_IF(index->count > 0, entry->offset > index->last_offset);
    ASSERT_IF(index->count > 0, entry->position >= index->last_position);
    if (!queue_index_wants(index, entry, raw_bytes))
        return;
    reserve_one(index, mem);
    live(index)[index->count++] = *entry;
    index->last_offset = entry->offset;
    index->last_position = entry->position;
    index->last_raw_bytes = raw_bytes;
}

const struct queue_index_entry *queue_index_find(const struct queue_index *index, uint64_t offset)
{
    uint32_t low = 0, high = index->count; /* entries before `low` are <= offset */

    while (low < high) {
        uint32_t middle = low + (high - low) / 2;

        if (live(index)[middle].offset <= offset)
            low = middle + 1;
        else
            high = middle;
    }
    return low == 0 ? NULL : live(index) + low - 1;
}

const struct queue_index_entry *queue_index_find_time(
    const struct queue_index *index, uint64_t time_ms)
{
    uint32_t low = 0, high = index->count;

    while (low < high) {
        uint32_t middle = low + (high - low) / 2;

        if (live(index)[middle].time_ms < time_ms)
            low = middle + 1;
        else
            high = middle;
    }
    return low == 0 ? NULL : live(index) + low - 1;
}

const struct queue_index_entry *queue_index_first(const struct queue_index *index)
{
    return index->count == 0 ? NULL : live(index);
}

const struct queue_index_entry *queue_index_last(const struct queue_index *index)
{
    return index->count == 0 ? NULL : live(index) + index->count - 1;
}

void queue_index_set_back(struct queue_index *index, uint64_t time_ms)
{
    for (uint32_t i = index->count; i > 0 && live(index)[i - 1].time_ms > time_ms; i--)
        live(index)[i - 1].time_ms = time_ms;
}

void queue_index_trim(struct queue_index *index, uint64_t position)
{
    while (index->count > 1 && live(index)[1].position < position) {
        index->first++;
        index->count--;
    }
    if (index->count > 0 && live(index)->position < position)
        live(index)->position = position;
    if (index->count == 1)
        index->last_position = live(index)->position;
}

size_t queue_index_bytes(const struct queue_index *index)
{
    return 20 + (size_t)index->count * 24; /* deltas, rarely longer */
}

void queue_index_encode(struct writer *out, const struct queue_index *index)
{
    struct queue_index_entry last = { 0 };

    writer_u8(out, index->shift);
    writer_varint(out, index->last_raw_bytes);
    writer_varint(out, index->count);
    for (uint32_t i = 0; i < index->count; i++) {
        const struct queue_index_entry *entry = live(index) + i;

        writer_varint(out, entry->offset - last.offset);
        writer_varint(out, entry->position - last.position);
        writer_varint(out, entry->time_ms - last.time_ms);
        last = *entry;
    }
}

static enum status entry_decode(struct reader *in, struct queue_index_entry *entry)
{
    uint64_t offset, position, time_ms;

    TRY(reader_varint(in, &offset));
    TRY(reader_varint(in, &position));
    TRY(reader_varint(in, &time_ms));
    if (offset > UINT64_MAX - entry->offset || position > UINT64_MAX - entry->position ||
        time_ms > UINT64_MAX - entry->time_ms)
        return STATUS_INVALID;
    entry->offset += offset;
    entry->position += position;
    entry->time_ms += time_ms;
    return STATUS_OK;
}

enum status queue_index_decode(struct reader *in, struct mem *mem, struct queue_index *out)
{
    struct queue_index index = { 0 };
    struct queue_index_entry entry = { 0 };
    uint64_t count;

    TRY(reader_u8(in, &index.shift));
    TRY(reader_varint(in, &index.last_raw_bytes));
    TRY(reader_varint(in, &count));
    if (index.shift > QUEUE_INDEX_SHIFT_MAX)
        return STATUS_INVALID;
    if (count > QUEUE_INDEX_ENTRIES_MAX || count > reader_left(in) / 3)
        return STATUS_INVALID;
    index.capacity = (uint32_t)count;
    if (count > 0)
        index.entries = (struct queue_index_entry *)mem_alloc(mem, count * sizeof(entry));
    for (; index.count < count; index.count++) {
        enum status status = entry_decode(in, &entry);

        if (status == STATUS_OK && index.count > 0 &&
            entry.offset <= index.entries[index.count - 1].offset)
            status = STATUS_INVALID;
        if (status != STATUS_OK) {
            queue_index_deinit(&index, mem);
            return status;
        }
        index.entries[index.count] = entry;
    }
    index.last_offset = entry.offset;
    index.last_position = entry.position;
    *out = index;
    return STATUS_OK;
}
