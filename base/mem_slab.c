/* Slabs and their free lists: see mem_slab.h. */
#include "base/mem_slab.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/list.h"

#define SLAB_BYTES   16384u
#define FINE_BYTES   256u /* cells up to it: classes 16 bytes apart, above 64 */
#define FINE_CLASSES 16u
#define COARSE_BYTES 64u

struct mem_slab {
    struct mem_slab *prev, *next;                 /* of all */
    struct mem_slab *partial_prev, *partial_next; /* of its size class; while it has a free cell */
    struct mem_cell *free; /* given back; the next one stands behind each head */
    uint32_t kind;
    uint32_t cell_bytes;
    uint32_t fresh_offset; /* of the first cell that was never taken */
    uint32_t used_count;
    _Alignas(max_align_t) uint8_t cells[];
};

static uint32_t class_of(size_t size_bytes)
{
    uint32_t total_bytes = (uint32_t)(size_bytes + sizeof(struct mem_cell));

    if (total_bytes <= FINE_BYTES)
        return (total_bytes + 15) / 16 - 1;
    return FINE_CLASSES + (total_bytes - FINE_BYTES - 1) / COARSE_BYTES;
}

static uint32_t class_bytes(uint32_t kind)
{
    return kind < FINE_CLASSES ? (kind + 1) * 16
                               : FINE_BYTES + (kind - FINE_CLASSES + 1) * COARSE_BYTES;
}

static struct mem_slab *slab_of(struct mem_cell *cell)
{
    return (struct mem_slab *)(void *)((uint8_t *)cell - cell->slab_offset);
}

static struct mem_cell **next_of(struct mem_cell *cell)
{
    return (struct mem_cell **)(void *)(cell + 1);
}

static bool slab_has_space(const struct mem_slab *slab)
{
    return slab->free != NULL || slab->fresh_offset + slab->cell_bytes <= SLAB_BYTES;
}

static struct mem_slab *slab_new(struct mem_slabs *slabs, uint32_t kind)
{
    struct mem_slab *slab = (struct mem_slab *)malloc(SLAB_BYTES);

    if (slab == NULL)
        return NULL;
    *slab = (struct mem_slab){ .kind = kind,
        /* behind a head there must be space for a pointer */
        .cell_bytes = (uint32_t)u64_max(class_bytes(kind), 32),
        .fresh_offset = (uint32_t)sizeof(struct mem_slab) };
    DL_APPEND(slabs->all, slab);
    slabs->count++;
    DL_APPEND2(slabs->partial[kind], slab, partial_prev, partial_next);
    return slab;
}

struct mem_cell *mem_slab_take(struct mem_slabs *slabs, size_t size_bytes)
{
    uint32_t kind = class_of(size_bytes);
    struct mem_slab *slab = slabs->partial[kind];

    ASSERT(kind < MEM_SLAB_CLASSES);
    if (slab == NULL)
        slab = slab_new(slabs, kind);
    if (slab == NULL)
        return NULL;
    struct mem_cell *cell = slab->free;
    if (cell != NULL) {
        slab->free = *next_of(cell);
    } else {
        cell = (struct mem_cell *)(void *)((uint8_t *)slab + slab->fresh_offset);
        cell->slab_offset = slab->fresh_offset;
        slab->fresh_offset += slab->cell_bytes;
    }
    cell->size_bytes = (uint32_t)size_bytes;
    slab->used_count++;
    if (!slab_has_space(slab))
        DL_DELETE2(slabs->partial[kind], slab, partial_prev, partial_next);
    return cell;
}

void mem_slab_give(struct mem_slabs *slabs, struct mem_cell *cell)
{
    struct mem_slab *slab = slab_of(cell);
    struct mem_slab **partial = &slabs->partial[slab->kind];

    ASSERT(slab->used_count > 0);
    if (!slab_has_space(
            slab)) /* in front: the fewer slabs are in use, the sooner others are empty */
        DL_PREPEND2(*partial, slab, partial_prev, partial_next);
    *next_of(cell) = slab->free;
    slab->free = cell;
    slab->used_count--;
    if (slab->used_count > 0 || (*partial)->partial_next == NULL)
        return;
    DL_DELETE2(*partial, slab, partial_prev, partial_next);
    DL_DELETE(slabs->all, slab);
    slabs->count--;
    free(slab);
}

size_t mem_slab_space(const struct mem_cell *cell)
{
    return class_bytes(class_of(cell->size_bytes)) - sizeof(*cell);
}

void mem_slab_release_all(struct mem_slabs *slabs)
{
    while (slabs->all != NULL) {
        struct mem_slab *slab = slabs->all;

        DL_DELETE(slabs->all, slab);
        free(slab);
    }
    *slabs = (struct mem_slabs){ 0 };
}
