/* Positions are looked up by open addressing; two lists, oldest first, decide who leaves. */
#include "compute/shard/core/block_cache.h"

#include "base/assert.h"
#include "base/list.h"

#define SLOTS_FIRST 64

void block_cache_init(struct block_cache *cache, struct mem *mem, uint64_t bytes_max)
{
    *cache = (struct block_cache){
        .mem = mem, .hot_bytes_max = bytes_max - bytes_max / 4, .cold_bytes_max = bytes_max / 4
    };
}

static uint32_t slot_of(const struct block_cache *cache, uint64_t position)
{
    return (uint32_t)((position * 0x9E3779B97F4A7C15u) >> 32) & (cache->slot_count - 1);
}

static void slot_put(struct block_cache *cache, struct raw_block *block)
{
    uint32_t i = slot_of(cache, block->position);

    while (cache->slots[i] != NULL)
        i = (i + 1) & (cache->slot_count - 1);
    cache->slots[i] = block;
}

/* Linear probing without tombstones: what follows in the run is put again. */
static void slot_remove(struct block_cache *cache, const struct raw_block *block)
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

static void grow(struct block_cache *cache)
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

static void drop(struct block_cache *cache, struct raw_block *block)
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

void block_cache_deinit(struct block_cache *cache)
{
    while (cache->hot != NULL)
        drop(cache, cache->hot);
    while (cache->cold != NULL)
        drop(cache, cache->cold);
    mem_free(cache->mem, cache->slots);
    cache->slots = NULL;
    cache->slot_count = 0;
}

struct raw_block *block_cache_find(const struct block_cache *cache, uint64_t position)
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

static void evict(struct block_cache *cache, struct raw_block *first, const uint64_t *used_bytes,
    uint64_t bytes_max)
{
    struct raw_block *block, *next;

    for (block = first; block != NULL && *used_bytes > bytes_max; block = next) {
        next = block->next;
        if (next != NULL && block->refs == 1) /* the newest stays: somebody waits for it */
            drop(cache, block);
    }
}

void block_cache_add(struct block_cache *cache, struct raw_block *block, bool is_cold)
{
    if (block_cache_find(cache, block->position) != NULL)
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
        evict(cache, cache->cold, &cache->cold_bytes, cache->cold_bytes_max);
    } else {
        DL_APPEND(cache->hot, block);
        cache->hot_bytes += raw_block_memory_bytes(block);
        evict(cache, cache->hot, &cache->hot_bytes, cache->hot_bytes_max);
    }
}

void block_cache_limit(struct block_cache *cache, uint64_t bytes_max)
{
    cache->hot_bytes_max = bytes_max - bytes_max / 4;
    cache->cold_bytes_max = bytes_max / 4;
    evict(cache, cache->cold, &cache->cold_bytes, cache->cold_bytes_max);
    evict(cache, cache->hot, &cache->hot_bytes, cache->hot_bytes_max);
}
