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

/* `limit_bytes`: above it arena_alloc() returns NULL, to be answered as OVERLOAD or TOO_LARGE. */
void arena_init(struct arena *arena, struct mem *mem, size_t limit_bytes);
void arena_reset(struct arena *arena); /* keeps one chunk of up to ARENA_KEPT_BYTES */
void arena_deinit(struct arena *arena);
/* Zeroed, aligned for any type, or NULL above the limit. */
MUST_USE void *arena_alloc(struct arena *arena, size_t size_bytes);
/* The same, not zeroed: for what is written whole. */
MUST_USE void *arena_space(struct arena *arena, size_t size_bytes);
/* A copy with a NUL behind it (not counted in size_bytes); base is NULL above the limit. */
struct bytes arena_copy(struct arena *arena, struct bytes bytes);
