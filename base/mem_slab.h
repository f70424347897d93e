/* Small blocks of one struct mem, cut from slabs by size class: most allocations of a request are
 * small, short-lived and many. Private to mem.c, which holds its lock around each call.
 *
 * A slab is one libc allocation; it goes back when its last cell is free and another slab of its
 * class has space. Cells carry a head of 16 bytes, whose mark says what they are. */
#pragma once

#include "base/base.h"

#define MEM_SLAB_CELL_BYTES_MAX 1024 /* of the caller's bytes */
#define MEM_SLAB_CLASSES        29

struct mem_slab;

struct mem_slabs {
    struct mem_slab *all;
    uint32_t count;
    struct mem_slab *partial[MEM_SLAB_CLASSES]; /* with free cells */
};

struct mem_cell {
    _Alignas(max_align_t) uint32_t size_bytes;
    uint32_t slab_offset; /* of this head in its slab */
    uint32_t owner;       /* low bits of the struct mem's address */
    uint32_t mark;        /* last, as in a struct mem_block */
};
_Static_assert(sizeof(struct mem_cell) == 16, "small blocks are common");

/* NULL: libc has no more. `size_bytes` <= MEM_SLAB_CELL_BYTES_MAX; the head's mark is the caller's.
 */
struct mem_cell *mem_slab_take(struct mem_slabs *slabs, size_t size_bytes);
void mem_slab_give(struct mem_slabs *slabs, struct mem_cell *cell);
/* What the cell could hold without moving. */
size_t mem_slab_space(const struct mem_cell *cell);
/* All slabs go back to libc, with all that is in them. */
void mem_slab_release_all(struct mem_slabs *slabs);
