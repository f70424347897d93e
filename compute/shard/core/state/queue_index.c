/* A sorted array that loses its head by trims and every second entry when it is full. */
#include "compute/shard/core/state/queue_index.h"

#include "base/array.h"
#include "base/assert.h"

#define CAPACITY_FIRST  8
#define SHRINK_FACTOR   8
#define LINK_STEP       (QUEUE_INDEX_LEVEL_MAX + 1)
#define SHIFT_HAS_LINKS 128u
#define SHIFT_IS_FINE   64u

void queue_index_deinit(struct queue_index *index, struct mem *mem)
{
    mem_free(mem, index->entries);
    *index = (struct queue_index){ 0 };
}

static struct queue_index_entry *live(const struct queue_index *index)
{
    return index->entries + index->first;
}

static void move_down(struct queue_index *index)
{
    if (index->first == 0)
        return;
    memmove(index->entries, live(index), index->count * sizeof(index->entries[0]));
    index->first = 0;
}

/* An entry with a link stands for a whole run: those stay, unless they are most. */
static void thin(struct queue_index *index)
{
    struct queue_index_entry *entries = live(index);
    uint32_t kept = 0, link_count = 0;

    for (uint32_t i = 0; i < index->count; i++)
        link_count += entries[i].link != 0;
    for (uint32_t i = 0, other_count = 0; i < index->count; i++) {
        if ((entries[i].link != 0 && link_count <= index->count / 4 * 3) || other_count++ % 2 == 0)
            entries[kept++] = entries[i];
    }
    index->count = kept;
    index->is_fine = false;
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
    move_down(index); /* what was trimmed does not make the array grow */
}

static void reserve_one(struct queue_index *index, struct mem *mem)
{
    if (index->count == QUEUE_INDEX_ENTRIES_MAX)
        thin(index);
    if (index->first + index->count < index->capacity)
        return;
    if (index->first > index->count) { /* mostly trimmed: move down instead of growing */
        move_down(index);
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
    uint32_t low = BISECT(i, 0, index->count, live(index)[i].offset <= offset);

    return low == 0 ? NULL : live(index) + low - 1;
}

void queue_index_page_out(struct queue_index *index, struct mem *mem,
    const struct queue_index_entry *entries, uint32_t count, uint64_t position)
{
    const struct queue_index_entry *found = queue_index_find(index, entries[0].offset);
    uint32_t level = 0;

    for (uint32_t i = 0; i < count; i++)
        level = u32_max(level, queue_index_level(&entries[i]));
    if (found == NULL || found->offset != entries[0].offset || level == QUEUE_INDEX_LEVEL_MAX ||
        found->position > position || position > UINT64_MAX / LINK_STEP ||
        entries[count - 1].offset >= live(index)[index->count - 1].offset)
        return;
    uint32_t first = (uint32_t)(found - live(index)), end = first + 1;
    while (live(index)[end].offset <= entries[count - 1].offset)
        end++;
    live(index)[first].link = position * LINK_STEP + level + 1;
    index->has_links = true;
    memmove(live(index) + first + 1, live(index) + end, (index->count - end) * sizeof(*found));
    index->count -= end - first - 1;
    if (index->capacity / SHRINK_FACTOR <= index->count)
        return;
    move_down(index);
    index->capacity /= 2;
    index->entries = (struct queue_index_entry *)mem_realloc(
        mem, index->entries, index->capacity * sizeof(*found));
}

const struct queue_index_entry *queue_index_find_time(
    const struct queue_index *index, uint64_t time_ms)
{
    uint32_t low = BISECT(i, 0, index->count, live(index)[i].time_ms < time_ms);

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

void queue_index_begin_at(struct queue_index *index, uint64_t offset)
{
    while (index->count > 1 && live(index)[1].offset <= offset) {
        index->first++;
        index->count--;
    }
}

void queue_index_trim(struct queue_index *index, uint64_t position)
{
    while (index->count > 1 && live(index)[1].position < position) {
        index->first++;
        index->count--;
    }
    if (index->count > 0 && live(index)->position < position)
        live(index)->position = position;
    if (index->count > 0 && queue_index_page(live(index)) < position)
        live(index)->link = 0;
    if (index->count == 1)
        index->last_position = live(index)->position;
}

size_t queue_index_bytes(const struct queue_index *index)
{
    return 20 + (size_t)index->count *
                    (index->has_links ? QUEUE_INDEX_LINKED_BYTES_MAX : 24); /* steps are short */
}

void queue_index_entries_encode(
    struct writer *out, const struct queue_index_entry *entries, uint32_t count, bool has_links)
{
    struct queue_index_entry last = { 0 };

    for (uint32_t i = 0; i < count; i++) {
        const struct queue_index_entry *entry = &entries[i];

        writer_varint(out, entry->offset - last.offset);
        writer_varint(out, entry->position - last.position);
        writer_varint(out, entry->time_ms - last.time_ms);
        if (has_links)
            writer_varint(out, entry->link == 0 ? 0 : entry->link - entry->position * LINK_STEP);
        last = *entry;
    }
}

void queue_index_encode(struct writer *out, const struct queue_index *index)
{
    writer_u8(out, (uint8_t)(index->shift | (index->has_links ? SHIFT_HAS_LINKS : 0) |
                             (index->is_fine ? SHIFT_IS_FINE : 0)));
    writer_varint(out, index->last_raw_bytes);
    writer_varint(out, index->count);
    if (index->count > 0)
        queue_index_entries_encode(out, live(index), index->count, index->has_links);
}

static enum status entry_decode(struct reader *in, struct queue_index_entry *entry, bool has_links)
{
    uint64_t offset, position, time_ms, link = 0;

    TRY(reader_varint(in, &offset));
    TRY(reader_varint(in, &position));
    TRY(reader_varint(in, &time_ms));
    if (has_links)
        TRY(reader_varint(in, &link));
    if (offset > UINT64_MAX - entry->offset || position > UINT64_MAX - entry->position ||
        time_ms > UINT64_MAX - entry->time_ms)
        return STATUS_INVALID;
    entry->offset += offset;
    entry->position += position;
    entry->time_ms += time_ms;
    if (link != 0 && (link % LINK_STEP == 0 || entry->position > (UINT64_MAX - link) / LINK_STEP))
        return STATUS_INVALID;
    entry->link = link == 0 ? 0 : link + entry->position * LINK_STEP;
    return STATUS_OK;
}

enum status queue_index_entries_decode(
    struct reader *in, struct queue_index_entry *out, uint32_t count, bool has_links)
{
    struct queue_index_entry entry = { 0 };

    for (uint32_t i = 0; i < count; i++) {
        TRY(entry_decode(in, &entry, has_links));
        if (i > 0 && entry.offset == out[i - 1].offset)
            return STATUS_INVALID;
        out[i] = entry;
    }
    return STATUS_OK;
}

enum status queue_index_decode(struct reader *in, struct mem *mem, struct queue_index *out)
{
    struct queue_index index = { 0 };
    uint64_t count;

    TRY(reader_u8(in, &index.shift));
    TRY(reader_varint(in, &index.last_raw_bytes));
    TRY(reader_varint(in, &count));
    index.has_links = index.shift >= SHIFT_HAS_LINKS;
    index.is_fine = (index.shift & SHIFT_IS_FINE) != 0;
    index.shift %= SHIFT_IS_FINE;
    if (index.shift > QUEUE_INDEX_SHIFT_MAX)
        return STATUS_INVALID;
    if (count > QUEUE_INDEX_ENTRIES_MAX || count > reader_left(in) / 3)
        return STATUS_INVALID;
    index.count = index.capacity = (uint32_t)count;
    if (count > 0) {
        index.entries = (struct queue_index_entry *)mem_alloc(mem, count * sizeof(*index.entries));
        if (queue_index_entries_decode(in, index.entries, index.count, index.has_links) !=
            STATUS_OK) {
            queue_index_deinit(&index, mem);
            return STATUS_INVALID;
        }
        index.last_offset = index.entries[count - 1].offset;
        index.last_position = index.entries[count - 1].position;
    }
    *out = index;
    return STATUS_OK;
}
