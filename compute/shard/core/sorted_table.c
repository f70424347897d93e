/* See sorted_table.h. Only an empty table has an empty chunk. Small neighbours are merged, so the
 * memory follows the number of items. */
#include "compute/shard/core/sorted_table.h"

#include <string.h>

#include "base/array.h"
#include "base/assert.h"

#define CHUNK_SLOTS    SORTED_TABLE_CHUNK_SLOTS
#define CAPACITY_FIRST 4u

void sorted_table_clear(struct sorted_table *table, struct mem *mem)
{
    for (uint32_t i = 0; i < table->chunk_count; i++)
        mem_free(mem, table->chunks[i].slots);
    mem_free(mem, table->chunks);
    *table = (struct sorted_table){ 0 };
}

/* ---- searching ------------------------------------------------------------------------------- */

/* Returns the first chunk that has a key at or above `key`. Precondition: there is one. */
static inline uint32_t chunk_index(const struct sorted_table *table, uint64_t key)
{
    return BISECT(i, 0, table->chunk_count - 1, table->chunks[i].last_key < key);
}

static inline uint32_t slot_index(const struct sorted_chunk *chunk, uint64_t key)
{
    const struct sorted_slot *slots = chunk->slots + chunk->first;
    uint32_t low = 0, high = chunk->count;

    if (key <= slots[0].key)
        return 0;
    uint64_t step = key - slots[0].key; /* offsets often have no gaps */
    if (step < high && slots[step].key == key && slots[step - 1].key < key)
        return (uint32_t)step;
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;

        if (slots[middle].key < key)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

uint32_t sorted_table_seek(const struct sorted_table *table, uint64_t key)
{
    if (sorted_table_is_below(table, key))
        return table->chunk_count * CHUNK_SLOTS;
    uint32_t i = chunk_index(table, key);
    return i * CHUNK_SLOTS + slot_index(&table->chunks[i], key);
}

void *sorted_table_find(const struct sorted_table *table, uint64_t key)
{
    if (sorted_table_is_below(table, key))
        return NULL;
    const struct sorted_chunk *chunk = &table->chunks[chunk_index(table, key)];
    const struct sorted_slot *slot = &chunk->slots[chunk->first + slot_index(chunk, key)];
    return slot->key == key ? slot->item : NULL;
}

uint32_t sorted_table_count_below(const struct sorted_table *table, uint64_t key)
{
    if (sorted_table_is_below(table, key))
        return table->count;
    uint32_t at = sorted_table_seek(table, key), count = at % CHUNK_SLOTS;
    for (uint32_t i = 0; i < at / CHUNK_SLOTS; i++)
        count += table->chunks[i].count;
    return count;
}

void *sorted_table_at(const struct sorted_table *table, uint32_t index)
{
    const struct sorted_chunk *chunk = table->chunks;

    ASSERT(index < table->count);
    for (; index >= chunk->count; chunk++)
        index -= chunk->count;
    return chunk->slots[chunk->first + index].item;
}

/* ---- chunks ---------------------------------------------------------------------------------- */

static void chunk_insert(struct sorted_table *table, struct mem *mem, uint32_t i)
{
    ARRAY_GROW(mem, table->chunks, table->chunk_count, table->chunk_capacity, 1);
    ARRAY_OPEN(table->chunks, table->chunk_count, i);
    table->chunks[i] = (struct sorted_chunk){ 0 };
}

static void chunk_drop(struct sorted_table *table, struct mem *mem, uint32_t i)
{
    mem_free(mem, table->chunks[i].slots);
    ARRAY_REMOVE(table->chunks, table->chunk_count, i);
}

/* Makes space for `more` slots at the chunk's end. */
static void chunk_reserve(struct sorted_chunk *chunk, struct mem *mem, uint32_t more)
{
    uint32_t capacity = u32_max(chunk->capacity, CAPACITY_FIRST);

    ASSERT(chunk->count + more <= CHUNK_SLOTS);
    if (chunk->first > 0)
        memmove(chunk->slots, chunk->slots + chunk->first, chunk->count * sizeof(chunk->slots[0]));
    chunk->first = 0;
    while (capacity < CHUNK_SLOTS && capacity < 2 * chunk->count + more)
        capacity *= 2;
    if (capacity != chunk->capacity)
        chunk->slots = (struct sorted_slot *)mem_realloc(
            mem, chunk->slots, capacity * sizeof(chunk->slots[0]));
    chunk->capacity = (uint16_t)capacity;
}

/* Moves the last `count` slots of `from` to the end of `to`. */
static void chunk_move(
    struct sorted_chunk *to, struct mem *mem, struct sorted_chunk *from, uint32_t count)
{
    chunk_reserve(to, mem, count);
    from->count = (uint16_t)(from->count - count);
    memcpy(to->slots + to->count, from->slots + from->first + from->count,
        count * sizeof(to->slots[0]));
    to->count = (uint16_t)(to->count + count);
    to->last_key = from->last_key;
    if (from->count > 0)
        from->last_key = from->slots[from->first + from->count - 1].key;
}

/* ---- changes --------------------------------------------------------------------------------- */

/* Returns the chunk that gets the key, which is not full. Rising keys fill their chunks whole. */
static struct sorted_chunk *chunk_for(struct sorted_table *table, struct mem *mem, uint64_t key)
{
    if (key == UINT64_MAX || sorted_table_is_below(table, key + 1)) {
        if (table->chunk_count == 0 || table->chunks[table->chunk_count - 1].count == CHUNK_SLOTS)
            chunk_insert(table, mem, table->chunk_count);
        table->chunks[table->chunk_count - 1].last_key = key;
        return &table->chunks[table->chunk_count - 1];
    }
    uint32_t i = chunk_index(table, key + 1);
    if (table->chunks[i].count < CHUNK_SLOTS)
        return &table->chunks[i];
    chunk_insert(table, mem, i + 1);
    chunk_move(&table->chunks[i + 1], mem, &table->chunks[i], CHUNK_SLOTS / 2);
    return &table->chunks[key < table->chunks[i].last_key ? i : i + 1];
}

void sorted_table_add(struct sorted_table *table, struct mem *mem, uint64_t key, void *item)
{
    struct sorted_chunk *chunk = chunk_for(table, mem, key);
    uint32_t i = chunk->count;

    if (chunk->first + chunk->count == chunk->capacity)
        chunk_reserve(chunk, mem, 1);
    struct sorted_slot *slots = chunk->slots + chunk->first;
    if (key < chunk->last_key) {
        i = slot_index(chunk, key + 1);
        memmove(slots + i + 1, slots + i, (chunk->count - i) * sizeof(slots[0]));
    }
    slots[i] = (struct sorted_slot){ key, item };
    chunk->count++;
    table->count++;
}

static void merge_if_small(struct sorted_table *table, struct mem *mem, uint32_t i)
{
    struct sorted_chunk *chunk = &table->chunks[i];

    if (i + 1 >= table->chunk_count || chunk[0].count + chunk[1].count > CHUNK_SLOTS / 2)
        return;
    chunk_move(&chunk[0], mem, &chunk[1], chunk[1].count);
    chunk_drop(table, mem, i + 1);
}

/* Returns the cursor behind the item's slot. */
static uint32_t behind_item(const struct sorted_table *table, uint64_t key, const void *item)
{
    uint32_t at = sorted_table_seek(table, key);
    const struct sorted_slot *slot;

    do {
        slot = sorted_table_next(table, &at);
        ASSERT(slot != NULL);
    } while (slot->item != item);
    return at;
}

void sorted_table_remove(
    struct sorted_table *table, struct mem *mem, uint64_t key, const void *item)
{
    uint32_t at = 0;
    const struct sorted_slot *slot = sorted_table_next(table, &at);

    /* Messages are mostly acknowledged in order, so the first slot is tried without a search. */
    ASSERT(slot != NULL);
    if (slot->item != item || slot->key != key)
        at = behind_item(table, key, item);
    uint32_t i = (at - 1) / CHUNK_SLOTS, k = (at - 1) % CHUNK_SLOTS;
    struct sorted_chunk *chunk = &table->chunks[i];
    struct sorted_slot *slots = chunk->slots + chunk->first;

    table->count--;
    chunk->count--;
    if (k == 0)
        chunk->first = (uint16_t)(chunk->count == 0 ? 0 : chunk->first + 1);
    else if (k == chunk->count)
        chunk->last_key = slots[k - 1].key;
    else
        memmove(slots + k, slots + k + 1, (chunk->count - k) * sizeof(slots[0]));
    if (table->chunk_count == 1)
        return;
    if (chunk->count == 0)
        chunk_drop(table, mem, i);
    else
        merge_if_small(table, mem, i);
    if (i > 0)
        merge_if_small(table, mem, i - 1);
}
