/* Allocation, in two kinds.
 *
 *  - Cells: most allocations of a request are small, short-lived and many. They are cut from slabs
 *    by size class. A slab is one libc allocation; it goes back when its last cell is free and
 *    another slab of its class has a free one. Where a sanitizer looks there are no cells.
 *  - Blocks: each is one libc allocation: padding (aligned blocks only), a header, the caller's
 *    bytes. The headers form a list per owner, so that its memory can be given back in one call.
 *
 * Cells and the counts belong to the home thread, the one that called mem_init(), and it takes no
 * lock for them: a locked instruction waits for every write before it, also those that miss the
 * cache. Other threads get blocks only. What they take or give back waits under the lock until the
 * home thread next holds it. */
#include "base/mem.h"

#include <sched.h>
#include <stdlib.h>
#include <stdio.h>
#include <string.h>

#include "base/assert.h"
#include "base/list.h"

#ifdef TIDE_SLOW_CHECKS
#define SMALL_BYTES_MAX 0
#define KEPT_BYTES_MAX  0
#else
#define SMALL_BYTES_MAX MEM_SLAB_CELL_BYTES_MAX
#define KEPT_BYTES_MAX  (8u << 20) /* in all */
#endif
#define KEPT_BLOCK_BYTES_MAX (1u << 20) /* of one; larger ones are libc's business */
#define CELL_MARK            0x7E11CE11u
#define CELL_MARK_FREED      0xDEADCE11u
#define BLOCK_MARK           0x7E11A10Cu
#define BLOCK_MARK_FREED     0xDEADA10Cu
#define BLOCK_BYTES_MAX      (SIZE_MAX / 4)
#define ALIGN_BYTES_MAX      4096
#define FILL_NEW             0xA5 /* what was never written must not look like zero by luck */
#define FILL_FREED           0xDD
#define FILL_FREED_BYTES_MAX (64u << 10) /* ASan guards the rest, which is slow to touch */
#define SLAB_BYTES           16384u
#define FINE_BYTES           256u /* cells up to it: classes 16 bytes apart, above 64 */
#define FINE_CLASSES         16u
#define COARSE_BYTES         64u
#define SPARE_SLABS_MAX      64u
#define SPINS_MAX            256u

struct mem_cell {
    alignas(max_align_t) uint32_t size_bytes;
    uint32_t slab_offset; /* of this head in its slab */
    uint32_t owner;       /* low bits of the struct mem's address */
    uint32_t mark;        /* last, as in a struct mem_block */
};
static_assert(sizeof(struct mem_cell) == 16, "small blocks are common");

struct mem_slab {
    struct mem_slab *prev, *next;                 /* of all */
    struct mem_slab *partial_prev, *partial_next; /* of its size class; while it has a free cell */
    struct mem_cell *free; /* given back; the next one stands behind each head */
    uint32_t kind;
    uint32_t cell_bytes;
    uint32_t fresh_offset; /* of the first cell that was never taken */
    uint32_t used_count;
    alignas(max_align_t) uint8_t cells[];
};

struct mem_block {
    alignas(max_align_t) struct mem_block *prev;
    struct mem_block *next;
    struct mem *owner; /* borrowed */
    size_t size_bytes;
    uint32_t padding_bytes; /* between what libc gave and this header */
    uint32_t kept_class;    /* 1 + its list when it is freed; 0: none */
    uint32_t unused;
    uint32_t mark; /* last, as in a struct mem_cell */
};
static_assert(offsetof(struct mem_block, mark) + 4 == sizeof(struct mem_block), "see is_cell()");
static_assert(offsetof(struct mem_cell, mark) + 4 == sizeof(struct mem_cell), "see is_cell()");
static_assert(sizeof(struct mem_block) <= 48, "small blocks are common");
static_assert(sizeof(struct mem_block) % alignof(max_align_t) == 0, "the caller's alignment");

static void away_collect(struct mem *mem);

static bool is_home(const struct mem *mem)
{
    return mem->home == __builtin_thread_pointer();
}

/* The waiting thread may have preempted the lock's holder, which then needs this core. */
static __attribute__((noinline)) void lock_wait(struct mem *mem)
{
    for (uint32_t count = 1; __atomic_test_and_set(&mem->lock, __ATOMIC_ACQUIRE); count++) {
        if (count % SPINS_MAX == 0)
            (void)sched_yield();
    }
}

static void mem_lock(struct mem *mem)
{
    if (__atomic_test_and_set(&mem->lock, __ATOMIC_ACQUIRE))
        lock_wait(mem);
    if (is_home(mem))
        away_collect(mem);
}

static void mem_unlock(struct mem *mem)
{
    __atomic_clear(&mem->lock, __ATOMIC_RELEASE);
}

static void fill_slow(UNUSED void *base, UNUSED int pattern, UNUSED size_t size_bytes)
{
#ifdef TIDE_SLOW_CHECKS
    memset(base, pattern, size_bytes);
#endif
}

/* On the home thread. Others read `used_bytes`, for the limit. */
static void count_home(struct mem *mem, int64_t count, int64_t size_bytes)
{
    uint64_t used_bytes = mem->used_bytes + (uint64_t)size_bytes;

    mem->block_count += (uint64_t)count;
    __atomic_store_n(&mem->used_bytes, used_bytes, __ATOMIC_RELAXED);
    if (size_bytes > 0)
        mem->peak_bytes = u64_max(mem->peak_bytes, used_bytes);
}

static void count_locked(struct mem *mem, int64_t count, int64_t size_bytes)
{
    if (is_home(mem)) {
        count_home(mem, count, size_bytes);
        return;
    }
    mem->away_count += count;
    mem->away_bytes += size_bytes;
}

static void link_locked(struct mem *mem, struct mem_block *block)
{
    block->prev = NULL;
    block->next = mem->head;
    if (mem->head != NULL)
        mem->head->prev = block;
    mem->head = block;
    count_locked(mem, 1, (int64_t)block->size_bytes);
}

static void unlink_locked(struct mem *mem, struct mem_block *block)
{
    if (block->prev != NULL)
        block->prev->next = block->next;
    else
        mem->head = block->next;
    if (block->next != NULL)
        block->next->prev = block->prev;
    count_locked(mem, -1, -(int64_t)block->size_bytes);
}

/* ---- cells ----------------------------------------------------------------------------------- */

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

static bool slab_has_cell(const struct mem_slab *slab)
{
    return slab->free != NULL || slab->fresh_offset + slab->cell_bytes <= SLAB_BYTES;
}

static struct mem_slab *slab_new(struct mem_slabs *slabs, uint32_t kind)
{
    struct mem_slab *slab = slabs->spare;

    if (slab != NULL) {
        slabs->spare = slab->next;
        slabs->spare_count--;
    } else if ((slab = (struct mem_slab *)malloc(SLAB_BYTES)) == NULL) {
        return NULL;
    }
    *slab = (struct mem_slab){ .kind = kind,
        /* behind a head there must be space for a pointer */
        .cell_bytes = (uint32_t)u64_max(class_bytes(kind), 32),
        .fresh_offset = (uint32_t)sizeof(struct mem_slab) };
    DL_APPEND(slabs->all, slab);
    slabs->count++;
    DL_APPEND2(slabs->partial[kind], slab, partial_prev, partial_next);
    return slab;
}

/* NULL: libc has no more. The head's mark is the caller's. */
static struct mem_cell *slab_take(struct mem_slabs *slabs, size_t size_bytes)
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
        __builtin_prefetch(slab->free);
    } else {
        cell = (struct mem_cell *)(void *)((uint8_t *)slab + slab->fresh_offset);
        cell->slab_offset = slab->fresh_offset;
        slab->fresh_offset += slab->cell_bytes;
    }
    cell->size_bytes = (uint32_t)size_bytes;
    slab->used_count++;
    if (!slab_has_cell(slab))
        DL_DELETE2(slabs->partial[kind], slab, partial_prev, partial_next);
    return cell;
}

static void slab_give(struct mem_slabs *slabs, struct mem_cell *cell)
{
    struct mem_slab *slab = slab_of(cell);
    struct mem_slab **partial = &slabs->partial[slab->kind];

    ASSERT(slab->used_count > 0);
    /* In front: the fewer slabs are in use, the sooner others are empty. */
    if (!slab_has_cell(slab))
        DL_PREPEND2(*partial, slab, partial_prev, partial_next);
    *next_of(cell) = slab->free;
    slab->free = cell;
    slab->used_count--;
    if (slab->used_count > 0 || (*partial)->partial_next == NULL)
        return;
    DL_DELETE2(*partial, slab, partial_prev, partial_next);
    DL_DELETE(slabs->all, slab);
    slabs->count--;
    if (slabs->spare_count == SPARE_SLABS_MAX) {
        free(slab);
        return;
    }
    slab->next = slabs->spare;
    slabs->spare = slab;
    slabs->spare_count++;
}

static bool is_small(size_t size_bytes)
{
    return SMALL_BYTES_MAX > 0 && size_bytes <= SMALL_BYTES_MAX;
}

/* The head's last word stands before the caller's bytes in both kinds. */
static bool is_cell(const void *pointer)
{
    return ((const uint32_t *)pointer)[-1] == CELL_MARK;
}

static struct mem_cell *cell_of(const struct mem *mem, void *pointer)
{
    struct mem_cell *cell = (struct mem_cell *)pointer - 1;

    ASSERT(cell->mark == CELL_MARK);
    ASSERT(cell->owner == (uint32_t)(uintptr_t)mem);
    return cell;
}

static void *cell_new(struct mem *mem, size_t size_bytes, bool zeroed)
{
    struct mem_cell *cell = slab_take(&mem->slabs, size_bytes);

    if (cell == NULL)
        return NULL;
    count_home(mem, 1, (int64_t)size_bytes);
    cell->owner = (uint32_t)(uintptr_t)mem;
    cell->mark = CELL_MARK;
    return zeroed ? memset(cell + 1, 0, size_bytes) : cell + 1;
}

static void cell_give(struct mem *mem, struct mem_cell *cell)
{
    count_home(mem, -1, -(int64_t)cell->size_bytes);
    slab_give(&mem->slabs, cell);
}

static void cell_free(struct mem *mem, struct mem_cell *cell)
{
    cell->mark = CELL_MARK_FREED;
    if (is_home(mem)) {
        cell_give(mem, cell);
        return;
    }
    mem_lock(mem);
    *next_of(cell) = mem->away_cells;
    mem->away_cells = cell;
    mem_unlock(mem);
}

static void away_collect(struct mem *mem)
{
    count_home(mem, mem->away_count, mem->away_bytes);
    mem->away_count = mem->away_bytes = 0;
    while (mem->away_cells != NULL) {
        struct mem_cell *cell = mem->away_cells;

        mem->away_cells = *next_of(cell);
        cell_give(mem, cell);
    }
}

/* In place if the cell is large enough. */
static void *cell_realloc(struct mem *mem, struct mem_cell *cell, size_t size_bytes)
{
    size_t kept_bytes = (size_t)u64_min(cell->size_bytes, size_bytes);

    if (is_home(mem) && is_small(size_bytes) &&
        size_bytes <= class_bytes(class_of(cell->size_bytes)) - sizeof(*cell)) {
        count_home(mem, 0, (int64_t)size_bytes - cell->size_bytes);
        cell->size_bytes = (uint32_t)size_bytes;
        return cell + 1;
    }
    void *moved = mem_realloc(mem, NULL, size_bytes);
    memcpy(moved, cell + 1, kept_bytes);
    cell_free(mem, cell);
    return moved;
}

/* ---- blocks --------------------------------------------------------------------------------- */

static struct mem_block *block_of(const struct mem *mem, void *pointer)
{
    struct mem_block *block = (struct mem_block *)pointer - 1;

    ASSERT(block->mark == BLOCK_MARK);
    ASSERT(block->owner == mem);
    return block;
}

static NO_RETURN void out_of_memory(const struct mem *mem, size_t size_bytes)
{
    (void)fprintf(stderr, "out of memory: %zu bytes asked, %llu bytes in use (peak %llu)\n",
        size_bytes, (unsigned long long)mem->used_bytes, (unsigned long long)mem->peak_bytes);
    assert_failed("out of memory", __FILE__, __LINE__, __func__);
}

/* Large blocks have eight sizes a doubling, so that a freed one fits the next, still warm. Returns
 * 1 + the class; 0: it is not kept, and exactly as large as asked. */
static uint32_t kept_class(size_t size_bytes, size_t *capacity)
{
    *capacity = size_bytes;
    if (KEPT_BYTES_MAX == 0 || size_bytes <= MEM_SLAB_CELL_BYTES_MAX ||
        size_bytes > KEPT_BLOCK_BYTES_MAX)
        return 0;
    uint32_t doubling = 63 - (uint32_t)__builtin_clzll(size_bytes - 1);
    size_t eighths = (size_bytes - 1) >> (doubling - 3);
    *capacity = (eighths + 1) << (doubling - 3);
    return 1 + (doubling - 10) * 8 + (uint32_t)eighths - 8;
}
static_assert(MEM_SLAB_CELL_BYTES_MAX == 1 << 10, "the first class begins there");
static_assert(KEPT_BLOCK_BYTES_MAX == 1 << (10 + MEM_KEPT_LISTS / 8), "the last class ends there");

static size_t kept_capacity(const struct mem_block *block)
{
    uint32_t number = block->kept_class - 1;

    return (size_t)(9 + number % 8) << (7 + number / 8);
}

static struct mem_block *kept_pop_locked(struct mem *mem, uint32_t list)
{
    struct mem_block *block = mem->kept[list];

    if (block == NULL)
        return NULL;
    mem->kept[list] = block->next;
    __builtin_prefetch(block->next);
    mem->kept_bytes -= kept_capacity(block);
    return block;
}

/* Returns what libc gets back: nothing, blocks of a class that was not asked for as much lately, or
 * this one; a list by `next`. */
static struct mem_block *kept_give_locked(struct mem *mem, struct mem_block *block)
{
    struct mem_block *evicted = NULL;

    if (block->kept_class == 0)
        return block;
    while (mem->kept_bytes + kept_capacity(block) > KEPT_BYTES_MAX) {
        mem->kept_hand = (mem->kept_hand + 1) % MEM_KEPT_LISTS;
        struct mem_block *old = kept_pop_locked(mem, mem->kept_hand);
        if (old == NULL)
            continue;
        old->next = evicted;
        evicted = old;
    }
    block->mark = BLOCK_MARK_FREED;
    block->next = mem->kept[block->kept_class - 1];
    mem->kept[block->kept_class - 1] = block;
    mem->kept_bytes += kept_capacity(block);
    return evicted;
}

static void *kept_new(struct mem *mem, size_t size_bytes, uint32_t kind, bool zeroed)
{
    mem_lock(mem);
    struct mem_block *block = kept_pop_locked(mem, kind - 1);
    if (block != NULL) {
        block->mark = BLOCK_MARK;
        block->size_bytes = size_bytes;
        link_locked(mem, block);
    }
    mem_unlock(mem);
    if (block != NULL && zeroed)
        memset(block + 1, 0, size_bytes);
    return block == NULL ? NULL : block + 1;
}

/* NULL only if libc has no more, or the size is absurd. */
static void *block_new(struct mem *mem, size_t size_bytes, size_t padding_bytes, bool zeroed)
{
    if (size_bytes > BLOCK_BYTES_MAX)
        return NULL;
    size_t capacity = size_bytes;
    uint32_t kind = padding_bytes == 0 ? kept_class(size_bytes, &capacity) : 0;
    if (kind > 0) {
        void *kept = kept_new(mem, size_bytes, kind, zeroed);
        if (kept != NULL)
            return kept;
    }
    size_t raw_bytes = padding_bytes + sizeof(struct mem_block) + capacity;
    uint8_t *raw = (uint8_t *)(zeroed ? calloc(1, raw_bytes) : malloc(raw_bytes));
    if (raw == NULL)
        return NULL;
    struct mem_block *block = (struct mem_block *)(void *)raw;
    if (padding_bytes > 0) { /* twice what is needed: the rest falls behind the caller's bytes */
        uint64_t align_bytes = padding_bytes;
        uint64_t user = u64_align_up((uint64_t)(uintptr_t)(block + 1), align_bytes);
        block = (struct mem_block *)(uintptr_t)user - 1;
    }
    block->owner = mem;
    block->size_bytes = size_bytes;
    block->padding_bytes = (uint32_t)((uint8_t *)block - raw);
    block->kept_class = kind;
    block->mark = BLOCK_MARK;
    mem_lock(mem);
    link_locked(mem, block);
    mem_unlock(mem);
    return block + 1;
}

static void *any_new(struct mem *mem, size_t size_bytes, bool zeroed)
{
    return is_small(size_bytes) && is_home(mem) ? cell_new(mem, size_bytes, zeroed)
                                                : block_new(mem, size_bytes, 0, zeroed);
}

static void block_release(struct mem_block *block)
{
    void *raw = (uint8_t *)block - block->padding_bytes;

    block->mark = BLOCK_MARK_FREED;
    fill_slow(block + 1, FILL_FREED, (size_t)u64_min(block->size_bytes, FILL_FREED_BYTES_MAX));
    free(raw);
}

void mem_init(struct mem *mem, uint64_t limit_bytes)
{
    *mem = (struct mem){ .limit_bytes = limit_bytes, .home = __builtin_thread_pointer() };
}

void mem_settle(struct mem *mem)
{
    ASSERT(is_home(mem));
    mem_lock(mem);
    mem_unlock(mem);
}

void mem_deinit(struct mem *mem)
{
    away_collect(mem);
    if (mem->block_count != 0)
        (void)fprintf(stderr,
            "mem: %llu blocks left, %llu bytes, the newest large one has %zu bytes\n",
            (unsigned long long)mem->block_count, (unsigned long long)mem->used_bytes,
            mem->head == NULL ? 0 : mem->head->size_bytes);
    ASSERT(mem->block_count == 0);
    ASSERT(mem->used_bytes == 0);
    ASSERT(mem->head == NULL);
    mem_release_all(mem);
}

void mem_release_all(struct mem *mem)
{
    struct mem_block *block = mem->head;

    away_collect(mem);
    while (block != NULL) {
        struct mem_block *next = block->next;

        ASSERT(block->mark == BLOCK_MARK);
        ASSERT(block->owner == mem);
        block_release(block);
        block = next;
    }
    for (unsigned i = 0; i < MEM_KEPT_LISTS; i++) {
        while (mem->kept[i] != NULL)
            free(kept_pop_locked(mem, i));
    }
    while (mem->slabs.all != NULL) {
        struct mem_slab *slab = mem->slabs.all;

        DL_DELETE(mem->slabs.all, slab);
        free(slab);
    }
    while (mem->slabs.spare != NULL) {
        struct mem_slab *slab = mem->slabs.spare;

        mem->slabs.spare = slab->next;
        free(slab);
    }
    mem->slabs = (struct mem_slabs){ 0 };
    mem->head = NULL;
    mem->block_count = 0;
    mem->used_bytes = 0;
}

void *mem_alloc(struct mem *mem, size_t size_bytes)
{
    void *pointer = any_new(mem, size_bytes, true);

    if (pointer == NULL)
        out_of_memory(mem, size_bytes);
    return pointer;
}

void *mem_try_alloc(struct mem *mem, size_t size_bytes)
{
    uint64_t used_bytes = __atomic_load_n(&mem->used_bytes, __ATOMIC_RELAXED);
    uint64_t limit_bytes = mem->limit_bytes;

    if (limit_bytes != 0 && (used_bytes > limit_bytes || size_bytes > limit_bytes - used_bytes))
        return NULL;
    void *pointer = any_new(mem, size_bytes, false);
    if (pointer != NULL)
        fill_slow(pointer, FILL_NEW, size_bytes);
    return pointer;
}

/* Of a block that libc may move: neither its old size nor its new one has a class. */
static struct mem_block *block_resize(struct mem *mem, struct mem_block *block, size_t size_bytes)
{
    mem_lock(mem);
    unlink_locked(mem, block);
    mem_unlock(mem);
    block = (struct mem_block *)realloc(block, sizeof(*block) + size_bytes);
    if (block == NULL)
        out_of_memory(mem, size_bytes);
    block->size_bytes = size_bytes;
    mem_lock(mem);
    link_locked(mem, block);
    mem_unlock(mem);
    return block;
}

void *mem_realloc(struct mem *mem, void *pointer, size_t size_bytes)
{
    size_t capacity, old_bytes = 0;

    if (size_bytes > BLOCK_BYTES_MAX)
        out_of_memory(mem, size_bytes);
    if (pointer != NULL && is_cell(pointer))
        return cell_realloc(mem, cell_of(mem, pointer), size_bytes);
    if (pointer != NULL) {
        struct mem_block *block = block_of(mem, pointer);

        ASSERT(block->padding_bytes == 0); /* an aligned block would lose its alignment */
        old_bytes = block->size_bytes;
        uint32_t kind = kept_class(size_bytes, &capacity);
        if (kind > 0 && kind == block->kept_class) {
            mem_lock(mem);
            count_locked(mem, 0, (int64_t)size_bytes - (int64_t)old_bytes);
            mem_unlock(mem);
            block->size_bytes = size_bytes;
            return pointer;
        }
        if (!is_small(size_bytes) && block->kept_class == 0 && kind == 0) {
            block = block_resize(mem, block, size_bytes);
            if (size_bytes > old_bytes)
                fill_slow((uint8_t *)(block + 1) + old_bytes, FILL_NEW, size_bytes - old_bytes);
            return block + 1;
        }
    }
    void *moved = any_new(mem, size_bytes, false);
    if (moved == NULL)
        out_of_memory(mem, size_bytes);
    if (pointer != NULL)
        memcpy(moved, pointer, (size_t)u64_min(old_bytes, size_bytes));
    mem_free(mem, pointer);
    return moved;
}

void mem_free(struct mem *mem, void *pointer)
{
    if (pointer == NULL)
        return;
    if (is_cell(pointer)) {
        cell_free(mem, cell_of(mem, pointer));
        return;
    }
    struct mem_block *block = block_of(mem, pointer);
    mem_lock(mem);
    unlink_locked(mem, block);
    block->next = NULL;
    struct mem_block *evicted = kept_give_locked(mem, block);
    mem_unlock(mem);
    while (evicted != NULL) {
        struct mem_block *next = evicted->next;

        block_release(evicted);
        evicted = next;
    }
}

static void *aligned_new(struct mem *mem, size_t size_bytes, size_t align_bytes, bool zeroed)
{
    ASSERT(align_bytes > 0);
    ASSERT(align_bytes <= ALIGN_BYTES_MAX);
    ASSERT((align_bytes & (align_bytes - 1)) == 0);
    if (align_bytes <= alignof(max_align_t))
        return mem_alloc(mem, size_bytes);
    void *pointer = block_new(mem, size_bytes, align_bytes, zeroed);
    if (pointer == NULL)
        out_of_memory(mem, size_bytes);
    ASSERT(((uintptr_t)pointer & (align_bytes - 1)) == 0);
    return pointer;
}

void *mem_alloc_aligned(struct mem *mem, size_t size_bytes, size_t align_bytes)
{
    return aligned_new(mem, size_bytes, align_bytes, true);
}

void *mem_alloc_aligned_raw(struct mem *mem, size_t size_bytes, size_t align_bytes)
{
    return aligned_new(mem, size_bytes, align_bytes, false);
}

char *mem_copy_text(struct mem *mem, const char *text)
{
    size_t size_bytes = strlen(text) + 1;
    char *copy = (char *)mem_alloc(mem, size_bytes);

    memcpy(copy, text, size_bytes);
    return copy;
}
