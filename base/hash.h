/* uthash, with our allocation left to the caller: maps iterate in insertion order, so they are
 * deterministic. Keys that a client chooses use the _BYHASHVALUE forms with the node's seed and
 * checksum_xxh3_seeded(). Running out of memory aborts, as everywhere. */
#pragma once

#include <stdint.h>
#include <stdlib.h>
#include <string.h>

/* Most keys are an id or two, and uthash's own function takes 250 instructions for one. */
static inline unsigned hash_of(const void *key, size_t size_bytes)
{
    const uint64_t odd = UINT64_C(0x9E3779B97F4A7C15);
    uint64_t hash = size_bytes, word;

    for (size_t at = 0; at < size_bytes; at += sizeof(word)) {
        word = 0;
        if (size_bytes - at >= sizeof(word))
            memcpy(&word, (const char *)key + at, sizeof(word));
        else
            memcpy(&word, (const char *)key + at, size_bytes - at);
        hash = (hash ^ word) * odd;
        hash ^= hash >> 32;
    }
    return (unsigned)(hash * odd >> 32);
}

#define HASH_FUNCTION(key, size_bytes, hash) ((hash) = hash_of(key, size_bytes))
#define HASH_NONFATAL_OOM                    0
#define uthash_fatal(message)                abort()
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wsign-conversion"
#include <uthash.h>
#pragma GCC diagnostic pop

/* A table grows when a chain reaches this length. Each step along a chain is a cache miss, and
 * uthash's own limit of 10 allows about three entries in an average chain. */
#undef HASH_BKT_CAPACITY_THRESH
#define HASH_BKT_CAPACITY_THRESH 6u
