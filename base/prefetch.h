/* With a thousand requests in flight, each has left the cache when its turn comes again. A miss
 * takes as long as a thousand instructions, but many can be under way at once. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#define PREFETCH_LINE_BYTES 64

/* Only a hint: any address will do, NULL too. */
static inline void prefetch(const void *base, size_t size_bytes)
{
    uintptr_t at = (uintptr_t)base & ~(uintptr_t)(PREFETCH_LINE_BYTES - 1);

    for (; at < (uintptr_t)base + size_bytes; at += PREFETCH_LINE_BYTES)
        __builtin_prefetch((const void *)at);
}
