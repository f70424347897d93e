/* See dictionary_cache.h. */
#include "compute/shard/log/dictionary_cache.h"

#include <string.h>

void dictionary_cache_clear(struct dictionary_cache *cache)
{
    while (cache->count > 0)
        compress_dictionary_unref(cache->entries[--cache->count].dictionary);
}

static void move_to_front(struct dictionary_cache *cache, uint32_t at)
{
    const struct dictionary_cache_entry entry = cache->entries[at];

    memmove(cache->entries + 1, cache->entries, at * sizeof(entry));
    cache->entries[0] = entry;
}

static bool find(struct dictionary_cache *cache, struct segment_id segment, uint32_t id)
{
    for (uint32_t i = 0; i < cache->count; i++) {
        if (segment_equal(cache->entries[i].segment, segment) &&
            compress_dictionary_id(cache->entries[i].dictionary) == id) {
            move_to_front(cache, i);
            return true;
        }
    }
    return false;
}

struct compress_dictionary *dictionary_cache_get(
    struct dictionary_cache *cache, struct segment_id segment, uint32_t id)
{
    return id != 0 && find(cache, segment, id)
               ? compress_dictionary_ref(cache->entries[0].dictionary)
               : NULL;
}

void dictionary_cache_put(struct dictionary_cache *cache, struct segment_id segment,
    struct compress_dictionary *dictionary)
{
    if (dictionary == NULL || find(cache, segment, compress_dictionary_id(dictionary))) {
        compress_dictionary_unref(dictionary);
        return;
    }
    if (cache->count == DICTIONARY_CACHE_MAX)
        compress_dictionary_unref(cache->entries[--cache->count].dictionary);
    cache->entries[cache->count] = (struct dictionary_cache_entry){ segment, dictionary };
    move_to_front(cache, cache->count++);
}
