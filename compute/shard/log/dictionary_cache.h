/* The dictionaries that a node's readers have used last, so that few reads need a carrier. */
#pragma once

#include "base/compress.h"
#include "net/proto/ids.h"

#define DICTIONARY_CACHE_MAX 128u /* about 45 KiB each */

struct dictionary_cache_entry {
    struct segment_id segment;
    struct compress_dictionary *dictionary; /* a reference */
};

/* Zeroed. */
struct dictionary_cache {
    uint32_t count;
    struct dictionary_cache_entry
        entries[DICTIONARY_CACHE_MAX]; /* the most recently used one comes first */
};

void dictionary_cache_clear(struct dictionary_cache *cache);
/* Returns a reference, or NULL. */
struct compress_dictionary *dictionary_cache_get(
    struct dictionary_cache *cache, struct segment_id segment, uint32_t id);
/* Takes over the reference, which may be NULL. */
void dictionary_cache_put(struct dictionary_cache *cache, struct segment_id segment,
    struct compress_dictionary *dictionary);
