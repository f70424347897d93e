/* Core. Recent raw blocks by log position, bounded by bytes. Blocks that the owner appended and
 * blocks that were loaded for a late reader have budgets of their own: a consumer that starts three
 * days back does not push the tail out. A block that somebody else holds too stays. First in, first
 * out. */
#pragma once

#include "compute/shard/core/raw_block.h"

struct block_cache {
    uint64_t hot_bytes, cold_bytes;
    uint32_t count;

    /* private */
    struct mem *mem;
    uint64_t hot_bytes_max, cold_bytes_max;
    struct raw_block *hot, *cold; /* oldest first */
    struct raw_block **slots;     /* open addressing by position */
    uint32_t slot_count;
};

void block_cache_init(struct block_cache *cache, struct mem *mem, uint64_t bytes_max);
/* From now on; what is above it goes. */
void block_cache_limit(struct block_cache *cache, uint64_t bytes_max);
void block_cache_deinit(struct block_cache *cache);
/* NULL: not there. Borrowed: raw_block_ref() to keep it. */
struct raw_block *block_cache_find(const struct block_cache *cache, uint64_t position);
/* A sealed block; the cache takes a reference of its own. Nothing happens if the position is there.
 */
void block_cache_add(struct block_cache *cache, struct raw_block *block, bool is_cold);
