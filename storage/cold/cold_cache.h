/* The chunks and indexes that this node has downloaded for readers, or is downloading. All bytes in
 * it are verified. A failure stays for a moment too, so that retries do not flood the bucket. */
#pragma once

#include "base/hash.h"
#include "storage/cold/core/cold_layout.h"
#include "storage/core/segment.h"

#define COLD_CACHE_INDEX   UINT32_MAX /* the number under which an upload's index is kept */
#define COLD_CACHE_RUN_MAX 64u        /* chunks in one download */

enum cold_entry_state {
    COLD_ENTRY_LOADING,
    COLD_ENTRY_READY,
    COLD_ENTRY_FAILED,
    COLD_ENTRY_BAD, /* The bucket has answered, and the object is missing or has other bytes. */
};

/* An entry stays valid until the current callback returns. */
struct cold_entry {
    enum cold_entry_state state;
    uint8_t *bytes; /* when it is ready */
    struct cold_chunk chunk;
    uint32_t streak; /* how many chunks in a row readers have wanted, up to this one */

    /* private */
    uint64_t key[2];
    struct instance_id instance;
    uint64_t used_ms;
    UT_hash_handle hh;
    struct cold_entry *prev, *next;
};

struct cold;
struct cold_cache;

struct cold_cache *cold_cache_create(struct cold *cold);
void cold_cache_destroy(struct cold_cache *cache);
/* Frees what was not used lately, and what exceeds the limit. */
void cold_cache_expire(struct cold_cache *cache);
/* Returns NULL if the chunk is not in the cache. Else it counts as wanted by a reader. */
struct cold_entry *cold_cache_use(
    struct cold_cache *cache, const struct segment *segment, uint32_t number);
/* Returns true if a download for the instance of this shard is in flight. */
bool cold_cache_is_loading_for(const struct cold_cache *cache, struct shard_id shard);
/* These begin to download what is missing, as far as the limits allow. */
void cold_cache_load_index(struct cold_cache *cache, const struct segment *segment);
void cold_cache_load(struct cold_cache *cache, const struct segment *segment,
    struct cold_index index, uint32_t first, uint32_t end);
/* Reads ahead if the chunk `number` ends a run of wanted chunks. */
void cold_cache_load_ahead(struct cold_cache *cache, const struct segment *segment,
    struct cold_index index, uint32_t number);
