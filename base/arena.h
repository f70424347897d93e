/* Bounded bump memory of one request: everything is freed at once, when the operation is idle. */
#pragma once

#include "base/bytes.h"
#include "base/mem.h"
#include "base/prefetch.h"

#define ARENA_KEPT_BYTES 8192

struct arena {
    /* private */
    struct mem *mem; /* borrowed */
    struct arena_chunk *chunks;
    uint8_t *at; /* in the newest */
    size_t left_bytes;
    size_t only_bytes; /* the chunk's size, if there is exactly one */
    size_t used_bytes;
    size_t limit_bytes;
};

/* In mem_arena.c. Release keeps one chunk, if there is one of up to `kept_bytes`. */
MUST_USE void *mem_arena_take(struct arena *arena, size_t size_bytes);
MUST_USE void *mem_arena_take_zeroed(struct arena *arena, size_t size_bytes);
struct bytes mem_arena_copy(struct arena *arena, struct bytes bytes);
void mem_arena_release(struct arena *arena, size_t kept_bytes);

/* `limit_bytes`: above it arena_alloc() returns NULL, to be answered as OVERLOAD or TOO_LARGE. */
static inline void arena_init(struct arena *arena, struct mem *mem, size_t limit_bytes)
{
    *arena = (struct arena){ .mem = mem, .limit_bytes = limit_bytes };
}

/* Lends memory that the arena uses first, until its next reset. It saves an allocation.
 * Precondition: the arena is new, and the memory and its size are aligned for any type. */
static inline void arena_lend(struct arena *arena, void *memory, size_t size_bytes)
{
    arena->at = (uint8_t *)memory;
    arena->left_bytes = size_bytes;
}

static inline void arena_reset(struct arena *arena)
{
    mem_arena_release(arena, ARENA_KEPT_BYTES);
}

static inline void arena_deinit(struct arena *arena)
{
    mem_arena_release(arena, 0);
}

/* Private: the newest chunk has so many bytes left. */
static inline void *arena_bump(struct arena *arena, size_t taken_bytes)
{
    uint8_t *pointer = arena->at;

    arena->at += taken_bytes;
    arena->left_bytes -= taken_bytes;
    arena->used_bytes += taken_bytes;
    return pointer;
}

/* What it was given, and what it keeps ready. */
static inline size_t arena_held_bytes(const struct arena *arena)
{
    return arena->used_bytes + arena->left_bytes;
}

/* So many bytes will be taken soon. */
static inline void arena_prefetch(const struct arena *arena, size_t size_bytes)
{
    prefetch(arena->at, u64_min(size_bytes, arena->left_bytes));
}

/* Aligned for any type, or NULL above the limit. Not zeroed: for what is written whole. */
static inline MUST_USE void *arena_space(struct arena *arena, size_t size_bytes)
{
    size_t taken_bytes = ((size_bytes - 1) | (alignof(max_align_t) - 1)) + 1;

    /* A size of 0 is none here, and an absurd one is refused there. */
    if (taken_bytes - 1 >= arena->left_bytes || arena->used_bytes + size_bytes > arena->limit_bytes)
        return mem_arena_take(arena, size_bytes);
    return arena_bump(arena, taken_bytes);
}

/* The same, zeroed. */
static inline MUST_USE void *arena_alloc(struct arena *arena, size_t size_bytes)
{
    return mem_arena_take_zeroed(arena, size_bytes);
}

/* A copy with a NUL behind it (not counted in size_bytes); base is NULL above the limit. */
static inline struct bytes arena_copy(struct arena *arena, struct bytes bytes)
{
    return mem_arena_copy(arena, bytes);
}
