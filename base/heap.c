/* An array as a binary tree: each node is before (key, sequence) both its children. */
#include "base/heap.h"

#include "base/assert.h"

#define CAPACITY_FIRST 16

static bool is_before(const struct heap_node *a, const struct heap_node *b)
{
    return a->key < b->key || (a->key == b->key && a->sequence < b->sequence);
}

static void place(struct heap *heap, uint32_t index, struct heap_node *node)
{
    heap->nodes[index] = node;
    node->index_plus_one = index + 1;
}

static void sift_up(struct heap *heap, uint32_t index, struct heap_node *node)
{
    while (index > 0) {
        uint32_t parent = (index - 1) / 2;

        if (!is_before(node, heap->nodes[parent]))
            break;
        place(heap, index, heap->nodes[parent]);
        index = parent;
    }
    place(heap, index, node);
}

static void sift_down(struct heap *heap, uint32_t index, struct heap_node *node)
{
    for (;;) {
        uint32_t child = 2 * index + 1;

        if (child >= heap->count)
            break;
        if (child + 1 < heap->count && is_before(heap->nodes[child + 1], heap->nodes[child]))
            child++;
        if (!is_before(heap->nodes[child], node))
            break;
        place(heap, index, heap->nodes[child]);
        index = child;
    }
    place(heap, index, node);
}

void heap_init(struct heap *heap, struct mem *mem)
{
    *heap = (struct heap){ .mem = mem };
}

void heap_deinit(struct heap *heap)
{
    for (uint32_t i = 0; i < heap->count; i++)
        heap->nodes[i]->index_plus_one = 0;
    mem_free(heap->mem, heap->nodes);
    *heap = (struct heap){ .mem = heap->mem };
}

void heap_insert(struct heap *heap, struct heap_node *node)
{
    ASSERT(!heap_contains(node));
    if (heap->count == heap->capacity) {
        ASSERT(heap->capacity < UINT32_MAX / 4);
        heap->capacity = heap->capacity == 0 ? CAPACITY_FIRST : heap->capacity * 2;
        heap->nodes = (struct heap_node **)mem_realloc(
            heap->mem, heap->nodes, heap->capacity * sizeof(struct heap_node *));
    }
    node->sequence = heap->sequence++;
    heap->count++;
    sift_up(heap, heap->count - 1, node);
}

void heap_remove(struct heap *heap, struct heap_node *node)
{
    ASSERT(heap_contains(node));
    uint32_t index = node->index_plus_one - 1;
    ASSERT(index < heap->count);
    ASSERT(heap->nodes[index] == node);

    heap->count--;
    node->index_plus_one = 0;
    if (index == heap->count)
        return;
    struct heap_node *last = heap->nodes[heap->count]; /* fills the gap, then finds its place */
    if (index > 0 && is_before(last, heap->nodes[(index - 1) / 2]))
        sift_up(heap, index, last);
    else
        sift_down(heap, index, last);
}

struct heap_node *heap_first(const struct heap *heap)
{
    return heap->count == 0 ? NULL : heap->nodes[0];
}
