/* The only malloc of the product. Every allocation belongs to an owner (a node): it is counted, it
 * can be limited, and a simulated crash frees all that the node held in one call. Running out of
 * memory is not survived: mem_alloc() never returns NULL, it aborts with a report. */
#pragma once

#include "base/base.h"

#define MEM_KEPT_LISTS          80
#define MEM_SLAB_CELL_BYTES_MAX 1024 /* of the caller's bytes */
#define MEM_SLAB_CLASSES        29

struct mem_slabs {
    struct mem_slab *all;
    struct mem_slab *spare; /* empty, of no class */
    uint32_t count, spare_count;
    struct mem_slab *partial[MEM_SLAB_CLASSES]; /* with free cells */
};

/* The counts lack what other threads than the one of mem_init() did last: see mem_settle(). */
struct mem {
    uint64_t used_bytes;
    uint64_t peak_bytes;
    uint64_t block_count;
    uint64_t limit_bytes; /* 0: none; above it mem_try_alloc() says no */

    /* private */
    const void *home; /* the thread */
    struct mem_slabs slabs;

    /* private, under the lock */
    int64_t away_count, away_bytes; /* of other threads: not in the counts yet */
    struct mem_cell *away_cells;    /* that they have freed */
    struct mem_block *head;
    struct mem_block *kept[MEM_KEPT_LISTS]; /* freed large blocks, by size class */
    uint64_t kept_bytes;
    uint32_t kept_hand; /* the class that gives way next */
    bool lock; /* spins for a few instructions: workers and database threads allocate too */
};

void mem_init(struct mem *mem, uint64_t limit_bytes);

/* Brings the counts up to date, as every larger allocation of this thread does. */
void mem_settle(struct mem *mem);

/* Asserts that nothing is left: a leak is a mistake of ours. */
void mem_deinit(struct mem *mem);

/* Frees whatever is left: a node of the simulator that lost its power. */
void mem_release_all(struct mem *mem);

/* Zeroed, aligned for any type. The result is the caller's, until mem_free(). */
void *mem_alloc(struct mem *mem, size_t size_bytes);
/* The same, not zeroed; NULL above the limit. For what a client makes us keep. */
MUST_USE void *mem_try_alloc(struct mem *mem, size_t size_bytes);
/* Keeps the content; what is added is not zeroed. `pointer` may be NULL. */
void *mem_realloc(struct mem *mem, void *pointer, size_t size_bytes);
void mem_free(struct mem *mem, void *pointer); /* NULL is fine */
/* For O_DIRECT: `align_bytes` is a power of two, at most 4096; freed by mem_free(). */
void *mem_alloc_aligned(struct mem *mem, size_t size_bytes, size_t align_bytes);
/* Not zeroed: for what is written before it is read. */
void *mem_alloc_aligned_raw(struct mem *mem, size_t size_bytes, size_t align_bytes);
char *mem_copy_text(struct mem *mem, const char *text);
