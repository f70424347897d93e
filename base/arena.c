/* A list of chunks, the newest first; allocation bumps a position in the newest. What is too big
 * for a normal chunk gets one of its own behind the newest, so that its space is not given up. */
#include "base/arena.h"

#include "base/assert.h"

#define CHUNK_BYTES_MIN   4096
#define CHUNK_BYTES_MAX   (64 * 1024)
#define ARENA_ALIGN_BYTES _Alignof(max_align_t)
#define FILL_RESET        0xDD

struct arena_chunk {
    _Alignas(max_align_t) struct arena_chunk *next;
    size_t size_bytes;
    size_t used_bytes;
};

static uint8_t *chunk_base(struct arena_chunk *chunk)
{
    return (uint8_t *)(chunk + 1);
}

static struct arena_chunk *chunk_new(struct arena *arena, size_t size_bytes)
{
    struct arena_chunk *chunk =
        (struct arena_chunk *)mem_try_alloc(arena->mem, sizeof(*chunk) + size_bytes);

    if (chunk != NULL)
        *chunk = (struct arena_chunk){ .size_bytes = size_bytes };
    return chunk;
}

static struct arena_chunk *chunk_with_space(struct arena *arena, size_t size_bytes)
{
    struct arena_chunk *newest = arena->chunks;

    if (newest != NULL && size_bytes <= newest->size_bytes - newest->used_bytes)
        return newest;
    size_t wanted_bytes = newest == NULL ? CHUNK_BYTES_MIN : newest->size_bytes * 2;
    if (wanted_bytes > CHUNK_BYTES_MAX)
        wanted_bytes = CHUNK_BYTES_MAX;
    bool is_big = size_bytes > wanted_bytes;
    struct arena_chunk *chunk = chunk_new(arena, is_big ? size_bytes : wanted_bytes);
    if (chunk == NULL)
        return NULL;
    if (is_big && newest != NULL) {
        chunk->next = newest->next;
        newest->next = chunk;
    } else {
        chunk->next = newest;
        arena->chunks = chunk;
    }
    return chunk;
}

void arena_init(struct arena *arena, struct mem *mem, size_t limit_bytes)
{
    *arena = (struct arena){ .mem = mem, .limit_bytes = limit_bytes };
}

void arena_reset(struct arena *arena)
{
    struct arena_chunk *chunk = arena->chunks;
    struct arena_chunk *kept = NULL;

    while (chunk != NULL) {
        struct arena_chunk *next = chunk->next;

        if (kept == NULL && chunk->size_bytes <= ARENA_KEPT_BYTES) {
#ifdef TIDE_SLOW_CHECKS
            memset(chunk_base(chunk), FILL_RESET, chunk->used_bytes);
#endif
            chunk->used_bytes = 0;
            chunk->next = NULL;
            kept = chunk;
        } else {
            mem_free(arena->mem, chunk);
        }
        chunk = next;
    }
    arena->chunks = kept;
    arena->used_bytes = 0;
}

void arena_deinit(struct arena *arena)
{
    struct arena_chunk *chunk = arena->chunks;

    while (chunk != NULL) {
        struct arena_chunk *next = chunk->next;

        mem_free(arena->mem, chunk);
        chunk = next;
    }
    arena->chunks = NULL;
    arena->used_bytes = 0;
}

void *arena_space(struct arena *arena, size_t size_bytes)
{
    size_t left_bytes =
        arena->limit_bytes > arena->used_bytes ? arena->limit_bytes - arena->used_bytes : 0;

    if (size_bytes > left_bytes || size_bytes > SIZE_MAX / 2)
        return NULL;
    size_t space_bytes = (size_t)u64_align_up(size_bytes == 0 ? 1 : size_bytes, ARENA_ALIGN_BYTES);
    struct arena_chunk *chunk = chunk_with_space(arena, space_bytes);
    if (chunk == NULL)
        return NULL;
    ASSERT(space_bytes <= chunk->size_bytes - chunk->used_bytes);
    uint8_t *pointer = chunk_base(chunk) + chunk->used_bytes;
    chunk->used_bytes += space_bytes;
    arena->used_bytes += space_bytes;
    return pointer;
}

void *arena_alloc(struct arena *arena, size_t size_bytes)
{
    void *pointer = arena_space(arena, size_bytes);

    if (pointer != NULL)
        memset(pointer, 0, size_bytes);
    return pointer;
}

struct bytes arena_copy(struct arena *arena, struct bytes bytes)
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
