/* An array as a tree with four children to a node: each entry is before (key, sequence) all its
 * children. The keys stand in the array, so that finding a place reads none of the nodes. */
#include "base/heap.h"

#include "base/assert.h"

#define CAPACITY_FIRST 16
#define CHILDREN       4

struct heap_entry {
    uint64_t key, sequence;
    struct heap_node *node;
};

static bool is_before(const struct heap_entry *a, const struct heap_entry *b)
{
    return a->key < b->key || (a->key == b->key && a->sequence < b->sequence);
}

static void place(struct heap *heap, uint32_t index, struct heap_entry entry)
{
    heap->entries[index] = entry;
    entry.node->index_plus_one = index + 1;
}

static void sift_up(struct heap *heap, uint32_t index, struct heap_entry entry)
{
    while (index > 0) {
        uint32_t parent = (index - 1) / CHILDREN;

        if (!is_before(&entry, &heap->entries[parent]))
            break;
        place(heap, index, heap->entries[parent]);
        index = parent;
    }
    place(heap, index, entry);
}

static void sift_down(struct heap *heap, uint32_t index, struct heap_entry entry)
{
    for (uint32_t first; (first = CHILDREN * index + 1) < heap->count;) {
        uint32_t least = first;

        for (uint32_t i = first + 1; i < first + CHILDREN && i < heap->count; i++)
            least = is_before(&heap->entries[i], &heap->entries[least]) ? i : least;
        if (!is_before(&heap->entries[least], &entry))
            break;
        place(heap, index, heap->entries[least]);
        index = least;
    }
    place(heap, index, entry);
}

void heap_init(struct heap *heap, struct mem *mem)
{
    *heap = (struct heap){ .mem = mem };
}

void heap_deinit(struct heap *heap)
{
    for (uint32_t i = 0; i < heap->count; i++)
        heap->entries[i].node->index_plus_one = 0;
    mem_free(heap->mem, heap->entries);
    *heap = (struct heap){ .mem = heap->mem };
}

void heap_insert(struct heap *heap, struct heap_node *node)
{
    ASSERT(!heap_contains(node));
    if (heap->count == heap->capacity) {
        ASSERT(heap->capacity < UINT32_MAX / (2 * CHILDREN));
        heap->capacity = heap->capacity == 0 ? CAPACITY_FIRST : heap->capacity * 2;
        heap->entries = (struct heap_entry *)mem_realloc(
            heap->mem, heap->entries, heap->capacity * sizeof(struct heap_entry));
    }
    heap->count++;
    sift_up(heap, heap->count - 1, (struct heap_entry){ node->key, heap->sequence++, node });
}

void heap_remove(struct heap *heap, struct heap_node *node)
{
    ASSERT(heap_contains(node));
    uint32_t index = node->index_plus_one - 1;
    ASSERT(index < heap->count);
    ASSERT(heap->entries[index].node == node);

    heap->count--;
    node->index_plus_one = 0;
    if (index == heap->count)
        return;
    struct heap_entry last = heap->entries[heap->count]; /* fills the gap, then finds its place */
    if (index > 0 && is_before(&last, &heap->entries[(index - 1) / CHILDREN]))
        sift_up(heap, index, last);
    else
        sift_down(heap, index, last);
}

struct heap_node *heap_first(const struct heap *heap)
{
    return heap->count == 0 ? NULL : heap->entries[0].node;
}
