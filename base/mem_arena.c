/* Arenas (arena.h): chunks, the newest first; allocation bumps a position in the newest. What is
 * too big for a normal chunk gets one of its own behind the newest, which stays in use. The
 * position is in the struct arena, so that a chunk which has left the cache is only ever written
 * to. */
#include "base/arena.h"

#define CHUNK_BYTES_MIN 4096
#define CHUNK_BYTES_MAX (64 * 1024)
#define FILL_FREED      0xDD

struct arena_chunk {
    alignas(max_align_t) struct arena_chunk *next;
    size_t size_bytes;
};

static void chunk_use(struct arena *arena, struct arena_chunk *chunk, size_t size_bytes)
{
    arena->chunks = chunk;
    arena->at = (uint8_t *)(chunk + 1);
    arena->left_bytes = size_bytes;
}

/* NULL: no memory. */
static void *chunk_add(struct arena *arena, size_t taken_bytes)
{
    struct arena_chunk *newest = arena->chunks;
    size_t wanted_bytes =
        newest == NULL ? CHUNK_BYTES_MIN : u64_min(newest->size_bytes * 2, CHUNK_BYTES_MAX);
    size_t size_bytes = u64_max(wanted_bytes, taken_bytes);
    struct arena_chunk *chunk =
        (struct arena_chunk *)mem_try_alloc(arena->mem, sizeof(*chunk) + size_bytes);

    if (chunk == NULL)
        return NULL;
    arena->only_bytes = newest == NULL ? size_bytes : 0;
    if (taken_bytes > wanted_bytes && newest != NULL) {
        *chunk = (struct arena_chunk){ newest->next, size_bytes };
        newest->next = chunk;
        arena->used_bytes += taken_bytes;
        return chunk + 1;
    }
    *chunk = (struct arena_chunk){ newest, size_bytes };
    chunk_use(arena, chunk, size_bytes);
    return arena_bump(arena, taken_bytes);
}

void *mem_arena_take(struct arena *arena, size_t size_bytes)
{
    size_t left_bytes = arena->limit_bytes - u64_min(arena->limit_bytes, arena->used_bytes);

    if (size_bytes > left_bytes || size_bytes > SIZE_MAX / 2)
        return NULL;
    size_t taken_bytes = (size_t)u64_align_up(u64_max(size_bytes, 1), alignof(max_align_t));
    return taken_bytes <= arena->left_bytes ? arena_bump(arena, taken_bytes)
                                            : chunk_add(arena, taken_bytes);
}

void *mem_arena_take_zeroed(struct arena *arena, size_t size_bytes)
{
    void *pointer = arena_space(arena, size_bytes);

    return pointer == NULL ? NULL : memset(pointer, 0, size_bytes);
}

/* Leaves the first chunk of up to `kept_bytes`, or none. */
static void chunks_free(struct arena *arena, size_t kept_bytes)
{
    struct arena_chunk *chunk = arena->chunks, *next;

    arena->chunks = NULL;
    arena->only_bytes = 0;
    for (; chunk != NULL; chunk = next) {
        next = chunk->next;
        if (arena->chunks != NULL || chunk->size_bytes > kept_bytes) {
            mem_free(arena->mem, chunk);
            continue;
        }
        chunk->next = NULL;
        arena->chunks = chunk;
        arena->only_bytes = chunk->size_bytes;
    }
}

void mem_arena_release(struct arena *arena, size_t kept_bytes)
{
    if (arena->only_bytes == 0 || arena->only_bytes > kept_bytes)
        chunks_free(arena, kept_bytes);
    arena->used_bytes = arena->left_bytes = 0;
    arena->at = NULL;
    if (arena->chunks == NULL)
        return;
    chunk_use(arena, arena->chunks, arena->only_bytes);
#ifdef TIDE_SLOW_CHECKS
    memset(arena->at, FILL_FREED, arena->left_bytes);
#endif
}

struct bytes mem_arena_copy(struct arena *arena, struct bytes bytes)
{
    if (bytes.size_bytes == SIZE_MAX)
        return BYTES_NONE;
    uint8_t *copy = (uint8_t *)arena_space(arena, bytes.size_bytes + 1);
    if (copy == NULL)
        return BYTES_NONE;
    copy[bytes.size_bytes] = 0;
    if (bytes.size_bytes > 0)
        memcpy(copy, bytes.base, bytes.size_bytes);
    return bytes_make(copy, bytes.size_bytes);
}
