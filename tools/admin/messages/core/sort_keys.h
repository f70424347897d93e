/* The order of rows for qsort(), by several numbers. */
#pragma once

#include "base/bytes.h"

/* Takes pairs such as { a->shard, b->shard }. The first pair that differs decides. */
#define SORT_KEYS(...)                                                                             \
    sort_keys_compare((const uint64_t[][2]){ __VA_ARGS__ },                                        \
        sizeof((const uint64_t[][2]){ __VA_ARGS__ }) / sizeof(uint64_t[2]))

static inline int sort_keys_compare(const uint64_t (*keys)[2], size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (keys[i][0] != keys[i][1])
            return keys[i][0] < keys[i][1] ? -1 : 1;
    }
    return 0;
}
