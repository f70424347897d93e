/* The output queues of conn.c: bytes in a list of chunks, none of which is empty. */
#pragma once

#include "base/assert.h"
#include "base/bytes.h"
#include "base/mem.h"

#define CONN_CHUNK_BYTES      16384 /* one full TLS record */
#define CONN_CHUNK_BUSY_BYTES 65536 /* once a queue holds more than this */

struct chunk {
    struct chunk *next;
    size_t start, end, capacity;
    uint8_t data[];
};

struct chunk_queue {
    struct chunk *head, *tail;
    size_t bytes;
};

/* Space behind the last chunk; false: memory is at its limit. */
static inline bool queue_reserve(struct chunk_queue *queue, struct mem *mem, size_t wanted_bytes)
{
    if (queue->tail != NULL && queue->tail->end < queue->tail->capacity)
        return true;
    size_t capacity =
        queue->bytes > CONN_CHUNK_BUSY_BYTES ? CONN_CHUNK_BUSY_BYTES : CONN_CHUNK_BYTES;
    if (capacity < wanted_bytes)
        capacity = wanted_bytes;
    struct chunk *chunk = (struct chunk *)mem_try_alloc(mem, sizeof(*chunk) + capacity);
    if (chunk == NULL)
        return false;
    chunk->next = NULL;
    chunk->start = chunk->end = 0;
    chunk->capacity = capacity;
    if (queue->tail == NULL)
        queue->head = chunk;
    else
        queue->tail->next = chunk;
    queue->tail = chunk;
    return true;
}

static inline bool queue_append(struct chunk_queue *queue, struct mem *mem, struct bytes data)
{
    while (data.size_bytes > 0) {
        if (!queue_reserve(queue, mem, data.size_bytes))
            return false;
        struct chunk *tail = queue->tail;
        size_t take = (size_t)u64_min(tail->capacity - tail->end, data.size_bytes);
        memcpy(tail->data + tail->end, data.base, take);
        tail->end += take;
        queue->bytes += take;
        data.base += take;
        data.size_bytes -= take;
    }
    return true;
}

static inline void queue_consume(struct chunk_queue *queue, struct mem *mem, size_t size_bytes)
{
    ASSERT(size_bytes <= queue->bytes);
    queue->bytes -= size_bytes;
    while (size_bytes > 0) {
        struct chunk *head = queue->head;
        size_t take = (size_t)u64_min(head->end - head->start, size_bytes);
        head->start += take;
        size_bytes -= take;
        if (head->start < head->end)
            break;
        queue->head = head->next;
        if (queue->head == NULL)
            queue->tail = NULL;
        mem_free(mem, head);
    }
}

static inline void queue_clear(struct chunk_queue *queue, struct mem *mem)
{
    while (queue->head != NULL) {
        struct chunk *head = queue->head;
        queue->head = head->next;
        mem_free(mem, head);
    }
    *queue = (struct chunk_queue){ NULL, NULL, 0 };
}
