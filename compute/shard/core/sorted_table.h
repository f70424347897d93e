/* Core. Items in the order of their 64-bit keys, for tables that can have millions of entries. The
 * slots lie in chunks, so an insertion or a removal moves at most one chunk's slots. Clients choose
 * some of the keys, which rules out a hash table. Several items may share a key.
 *
 * A cursor is a uint32_t. It starts at 0, and is valid until an item is added or removed. */
#pragma once

#include "base/mem.h"

#define SORTED_TABLE_CHUNK_SLOTS 256u

struct sorted_slot {
    uint64_t key;
    void *item; /* borrowed */
};

struct sorted_chunk {
    uint64_t last_key;
    struct sorted_slot *slots; /* owned; those from `first` on are in use */
    uint16_t first, count, capacity;
};

/* A zeroed table is empty. */
struct sorted_table {
    uint32_t count;

    /* private */
    uint32_t chunk_count, chunk_capacity;
    struct sorted_chunk *chunks;
};

/* Frees the table's own memory, and leaves it empty. */
void sorted_table_clear(struct sorted_table *table, struct mem *mem);
/* Adds the item behind those that have the same key. */
void sorted_table_add(struct sorted_table *table, struct mem *mem, uint64_t key, void *item);
/* Precondition: the table has this item under this key. */
void sorted_table_remove(
    struct sorted_table *table, struct mem *mem, uint64_t key, const void *item);
/* Returns the first item with this key, or NULL. */
void *sorted_table_find(const struct sorted_table *table, uint64_t key);
/* Returns a cursor at the first slot whose key is not below `key`. */
uint32_t sorted_table_seek(const struct sorted_table *table, uint64_t key);
/* Returns how many keys are below `key`. This and the next take one step for each chunk. */
uint32_t sorted_table_count_below(const struct sorted_table *table, uint64_t key);
/* Precondition: `index` is below the table's count. */
void *sorted_table_at(const struct sorted_table *table, uint32_t index);

/* Returns the slot under the cursor, and moves the cursor behind it. Returns NULL at the end. */
static inline const struct sorted_slot *sorted_table_next(
    const struct sorted_table *table, uint32_t *at)
{
    for (uint32_t i = *at / SORTED_TABLE_CHUNK_SLOTS; i < table->chunk_count;
        *at = ++i * SORTED_TABLE_CHUNK_SLOTS) {
        const struct sorted_chunk *chunk = &table->chunks[i];

        if (*at % SORTED_TABLE_CHUNK_SLOTS < chunk->count)
            return &chunk->slots[chunk->first + (*at)++ % SORTED_TABLE_CHUNK_SLOTS];
    }
    return NULL;
}

/* The same, but it returns the slot's item. */
static inline void *sorted_table_next_item(const struct sorted_table *table, uint32_t *at)
{
    const struct sorted_slot *slot = sorted_table_next(table, at);

    return slot == NULL ? NULL : slot->item;
}

/* Returns true if no key of the table is at or above `key`. */
static inline bool sorted_table_is_below(const struct sorted_table *table, uint64_t key)
{
    return table->count == 0 || table->chunks[table->chunk_count - 1].last_key < key;
}
