/* Bounded bump memory of one request: everything is freed at once, when the operation is idle. */
#pragma once

#include "base/bytes.h"
#include "base/mem.h"

#define ARENA_KEPT_BYTES 8192

struct arena {
    /* private */
    struct mem *mem; /* borrowed */
    struct arena_chunk *chunks;
    size_t used_bytes;
    size_t limit_bytes;
};

/* In mem.c. Release keeps one chunk, if there is one of up to `kept_bytes`. */
MUST_USE void *mem_arena_take(struct arena *arena, size_t size_bytes, bool zeroed);
struct bytes mem_arena_copy(struct arena *arena, struct bytes bytes);
void mem_arena_release(struct arena *arena, size_t kept_bytes);

/* `limit_bytes`: above it arena_alloc() returns NULL, to be answered as OVERLOAD or TOO_LARGE. */
static inline void arena_init(struct arena *arena, struct mem *mem, size_t limit_bytes)
{
    *arena = (struct arena){ .mem = mem, .limit_bytes = limit_bytes };
}

static inline void arena_reset(struct arena *arena)
{
    mem_arena_release(arena, ARENA_KEPT_BYTES);
}

static inline void arena_deinit(struct arena *arena)
{
    mem_arena_release(arena, 0);
}

/* Aligned for any type, or NULL above the limit. Not zeroed: for what is written whole. */
static inline MUST_USE void *arena_space(struct arena *arena, size_t size_bytes)
{
    return mem_arena_take(arena, size_bytes, false);
}

/* The same, zeroed. */
static inline MUST_USE void *arena_alloc(struct arena *arena, size_t size_bytes)
{
    return mem_arena_take(arena, size_bytes, true);
}

/* A copy with a NUL behind it (not counted in size_bytes); base is NULL above the limit. */
static inline struct bytes arena_copy(struct arena *arena, struct bytes bytes)
{
    return mem_arena_copy(arena, bytes);
}
