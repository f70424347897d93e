/* A binary heap of intrusive nodes ordered by (key, sequence): equal keys leave in the order in
 * which they came, so timers fire deterministically. The array grows; nodes are the caller's. */
#pragma once

#include "base/mem.h"

struct heap_node {
    uint64_t key; /* set before heap_insert() */

    /* private */
    uint64_t sequence;
    uint32_t index_plus_one; /* 0: not in a heap */
};

struct heap {
    uint32_t count;

    /* private */
    struct mem *mem;
    struct heap_node **nodes;
    uint32_t capacity;
    uint64_t sequence;
};

void heap_init(struct heap *heap, struct mem *mem);
void heap_deinit(struct heap *heap);
void heap_insert(struct heap *heap, struct heap_node *node);
void heap_remove(struct heap *heap, struct heap_node *node); /* must be in it */
struct heap_node *heap_first(const struct heap *heap);       /* NULL: empty */
static inline bool heap_contains(const struct heap_node *node)
{
    return node->index_plus_one != 0;
}
