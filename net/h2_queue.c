/* A list of chunks; the standard ones go back to the shelf. */
#include "net/h2_queue.h"

#include "base/assert.h"

#define SHELF_COUNT_MAX 32

struct h2_chunk {
    struct h2_chunk *next;
    size_t space_bytes;
    size_t used_bytes;
    size_t taken_bytes;
    uint8_t base[];
};

void h2_queue_shelf_init(struct h2_shelf *shelf, struct mem *mem)
{
    *shelf = (struct h2_shelf){ .mem = mem };
}

void h2_queue_shelf_trim(struct h2_shelf *shelf, unsigned keep_count)
{
    while (shelf->free_count > keep_count) {
        struct h2_chunk *chunk = shelf->free;

        shelf->free = chunk->next;
        shelf->free_count--;
        mem_free(shelf->mem, chunk);
    }
}

static struct h2_chunk *chunk_new(struct h2_shelf *shelf, size_t size_bytes)
{
    struct h2_chunk *chunk = shelf->free;

    if (size_bytes <= H2_QUEUE_CHUNK_BYTES && chunk != NULL) {
        shelf->free = chunk->next;
        shelf->free_count--;
    } else {
        if (size_bytes < H2_QUEUE_CHUNK_BYTES)
            size_bytes = H2_QUEUE_CHUNK_BYTES;
        if (size_bytes > SIZE_MAX / 2)
            return NULL;
        chunk = (struct h2_chunk *)mem_try_alloc(shelf->mem, sizeof(*chunk) + size_bytes);
        if (chunk == NULL)
            return NULL;
        chunk->space_bytes = size_bytes;
    }
    chunk->next = NULL;
    chunk->used_bytes = 0;
    chunk->taken_bytes = 0;
    return chunk;
}

static void chunk_free(struct h2_shelf *shelf, struct h2_chunk *chunk)
{
    if (chunk->space_bytes != H2_QUEUE_CHUNK_BYTES || shelf->free_count >= SHELF_COUNT_MAX) {
        mem_free(shelf->mem, chunk);
        return;
    }
    chunk->next = shelf->free;
    shelf->free = chunk;
    shelf->free_count++;
}

void h2_queue_clear(struct h2_queue *queue, struct h2_shelf *shelf)
{
    struct h2_chunk *chunk = queue->head;

    if (queue->reserved != NULL && queue->reserved != queue->tail)
        chunk_free(shelf, queue->reserved);
    while (chunk != NULL) {
        struct h2_chunk *next = chunk->next;

        chunk_free(shelf, chunk);
        chunk = next;
    }
    *queue = (struct h2_queue){ 0 };
}

void *h2_queue_reserve(struct h2_queue *queue, struct h2_shelf *shelf, size_t size_bytes)
{
    struct h2_chunk *tail = queue->tail;

    ASSERT(queue->reserved == NULL);
    if (tail == NULL || size_bytes > tail->space_bytes - tail->used_bytes)
        queue->reserved = chunk_new(shelf, size_bytes);
    else
        queue->reserved = tail;
    if (queue->reserved == NULL)
        return NULL;
    return queue->reserved->base + queue->reserved->used_bytes;
}

void h2_queue_commit(struct h2_queue *queue, struct h2_shelf *shelf, size_t used_bytes)
{
    struct h2_chunk *chunk = queue->reserved;

    ASSERT(chunk != NULL);
    ASSERT(used_bytes <= chunk->space_bytes - chunk->used_bytes);
    queue->reserved = NULL;
    chunk->used_bytes += used_bytes;
    queue->size_bytes += used_bytes;
    if (chunk == queue->tail)
        return;
    if (used_bytes == 0) {
        chunk_free(shelf, chunk);
        return;
    }
    if (queue->tail == NULL)
        queue->head = chunk;
    else
        queue->tail->next = chunk;
    queue->tail = chunk;
}

void h2_queue_take(struct h2_queue *queue, struct h2_shelf *shelf, uint8_t *out, size_t size_bytes)
{
    ASSERT(size_bytes <= queue->size_bytes);
    ASSERT(queue->reserved == NULL);
    queue->size_bytes -= size_bytes;
    while (size_bytes > 0) {
        struct h2_chunk *chunk = queue->head;
        size_t take = u64_min(size_bytes, chunk->used_bytes - chunk->taken_bytes);

        memcpy(out, chunk->base + chunk->taken_bytes, take);
        chunk->taken_bytes += take;
        out += take;
        size_bytes -= take;
        if (chunk->taken_bytes < chunk->used_bytes)
            break;
        queue->head = chunk->next;
        if (queue->head == NULL)
            queue->tail = NULL;
        chunk_free(shelf, chunk);
    }
    ASSERT(size_bytes == 0);
}
