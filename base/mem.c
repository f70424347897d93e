/* Small blocks are cells of slabs (mem_slab.h). Each other block is one libc allocation: padding
 * (aligned blocks only), a header, the caller's bytes. The headers form a list per owner, so that
 * an owner's memory can be given back in one call. Where a sanitizer looks each block is its own.
 */
#include "base/mem.h"

#include <stdlib.h>
#include <stdio.h>
#include <string.h>

#include "base/assert.h"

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

struct mem_block {
    _Alignas(max_align_t) struct mem_block *prev;
    struct mem_block *next;
    struct mem *owner; /* borrowed */
    size_t size_bytes;
    uint32_t padding_bytes; /* between what libc gave and this header */
    uint32_t kept_class;    /* 1 + its list when it is freed; 0: none */
    uint32_t unused;
    uint32_t mark; /* last, as in a struct mem_cell */
};
_Static_assert(offsetof(struct mem_block, mark) + 4 == sizeof(struct mem_block), "see is_cell()");
_Static_assert(offsetof(struct mem_cell, mark) + 4 == sizeof(struct mem_cell), "see is_cell()");
_Static_assert(sizeof(struct mem_block) <= 48, "small blocks are common");
_Static_assert(sizeof(struct mem_block) % _Alignof(max_align_t) == 0, "the caller's alignment");

static void mem_lock(struct mem *mem)
{
    while (__atomic_test_and_set(&mem->lock, __ATOMIC_ACQUIRE)) {
    }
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

static void count_locked(struct mem *mem, size_t size_bytes)
{
    mem->block_count++;
    mem->used_bytes += size_bytes;
    mem->peak_bytes = u64_max(mem->peak_bytes, mem->used_bytes);
}

static void uncount_locked(struct mem *mem, size_t size_bytes)
{
    ASSERT(mem->block_count > 0);
    ASSERT(mem->used_bytes >= size_bytes);
    mem->block_count--;
    mem->used_bytes -= size_bytes;
}

static void link_locked(struct mem *mem, struct mem_block *block)
{
    block->prev = NULL;
    block->next = mem->head;
    if (mem->head != NULL)
        mem->head->prev = block;
    mem->head = block;
    count_locked(mem, block->size_bytes);
}

static void unlink_locked(struct mem *mem, struct mem_block *block)
{
    if (block->prev != NULL)
        block->prev->next = block->next;
    else
        mem->head = block->next;
    if (block->next != NULL)
        block->next->prev = block->prev;
    uncount_locked(mem, block->size_bytes);
}

/* ---- small ---------------------------------------------------------------------------------- */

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
    mem_lock(mem);
    struct mem_cell *cell = mem_slab_take(&mem->slabs, size_bytes);
    if (cell != NULL)
        count_locked(mem, size_bytes);
    mem_unlock(mem);
    if (cell == NULL)
        return NULL;
    cell->owner = (uint32_t)(uintptr_t)mem;
    cell->mark = CELL_MARK;
    if (zeroed)
        memset(cell + 1, 0, size_bytes);
    return cell + 1;
}

static void cell_free(struct mem *mem, struct mem_cell *cell)
{
    cell->mark = CELL_MARK_FREED;
    mem_lock(mem);
    uncount_locked(mem, cell->size_bytes);
    mem_slab_give(&mem->slabs, cell);
    mem_unlock(mem);
}

/* In place if the cell has the space. */
static void *cell_realloc(struct mem *mem, struct mem_cell *cell, size_t size_bytes)
{
    size_t kept_bytes = (size_t)u64_min(cell->size_bytes, size_bytes);

    if (is_small(size_bytes) && size_bytes <= mem_slab_space(cell)) {
        mem_lock(mem);
        uncount_locked(mem, cell->size_bytes);
        count_locked(mem, size_bytes);
        mem_unlock(mem);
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
static uint32_t kept_class(size_t size_bytes, size_t *space_bytes)
{
    *space_bytes = size_bytes;
    if (KEPT_BYTES_MAX == 0 || size_bytes <= MEM_SLAB_CELL_BYTES_MAX ||
        size_bytes > KEPT_BLOCK_BYTES_MAX)
        return 0;
    uint32_t doubling = 63 - (uint32_t)__builtin_clzll(size_bytes - 1);
    size_t eighths = (size_bytes - 1) >> (doubling - 3);
    *space_bytes = (eighths + 1) << (doubling - 3);
    return 1 + (doubling - 10) * 8 + (uint32_t)eighths - 8;
}
_Static_assert(MEM_SLAB_CELL_BYTES_MAX == 1 << 10, "the first class begins there");
_Static_assert(KEPT_BLOCK_BYTES_MAX == 1 << (10 + MEM_KEPT_LISTS / 8), "the last class ends there");

static size_t kept_space(const struct mem_block *block)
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
    mem->kept_bytes -= kept_space(block);
    return block;
}

/* Returns what libc gets back: nothing, blocks of a class that was not asked for as much lately, or
 * this one; a list by `next`. */
static struct mem_block *kept_give_locked(struct mem *mem, struct mem_block *block)
{
    struct mem_block *evicted = NULL;

    if (block->kept_class == 0)
        return block;
    while (mem->kept_bytes + kept_space(block) > KEPT_BYTES_MAX) {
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
    mem->kept_bytes += kept_space(block);
    return evicted;
}

static void kept_release_all(struct mem *mem)
{
    for (unsigned i = 0; i < MEM_KEPT_LISTS; i++) {
        while (mem->kept[i] != NULL) {
            struct mem_block *block = mem->kept[i];

            mem->kept[i] = block->next;
            free(block);
        }
    }
    mem->kept_bytes = 0;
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
    if (padding_bytes == 0 && is_small(size_bytes))
        return cell_new(mem, size_bytes, zeroed);
    size_t space_bytes = size_bytes;
    uint32_t kind = padding_bytes == 0 ? kept_class(size_bytes, &space_bytes) : 0;
    if (kind > 0) {
        void *kept = kept_new(mem, size_bytes, kind, zeroed);
        if (kept != NULL)
            return kept;
    }
    size_t raw_bytes = padding_bytes + sizeof(struct mem_block) + space_bytes;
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

static void block_release(struct mem_block *block)
{
    void *raw = (uint8_t *)block - block->padding_bytes;

    block->mark = BLOCK_MARK_FREED;
    fill_slow(block + 1, FILL_FREED, block->size_bytes);
    free(raw);
}

void mem_init(struct mem *mem, uint64_t limit_bytes)
{
    *mem = (struct mem){ .limit_bytes = limit_bytes };
}

void mem_deinit(struct mem *mem)
{
    if (mem->block_count != 0)
        (void)fprintf(stderr,
            "mem: %llu blocks left, %llu bytes, the newest large one has %zu bytes\n",
            (unsigned long long)mem->block_count, (unsigned long long)mem->used_bytes,
            mem->head == NULL ? 0 : mem->head->size_bytes);
    ASSERT(mem->block_count == 0);
    ASSERT(mem->used_bytes == 0);
    ASSERT(mem->head == NULL);
    kept_release_all(mem);
    mem_slab_release_all(&mem->slabs);
}

void mem_release_all(struct mem *mem)
{
    struct mem_block *block = mem->head;

    while (block != NULL) {
        struct mem_block *next = block->next;

        ASSERT(block->mark == BLOCK_MARK);
        ASSERT(block->owner == mem);
        block_release(block);
        block = next;
    }
    kept_release_all(mem);
    mem_slab_release_all(&mem->slabs);
    mem->head = NULL;
    mem->block_count = 0;
    mem->used_bytes = 0;
}

void *mem_alloc(struct mem *mem, size_t size_bytes)
{
    void *pointer = block_new(mem, size_bytes, 0, true);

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
    void *pointer = block_new(mem, size_bytes, 0, false);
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
    size_t space_bytes, old_bytes = 0;

    if (size_bytes > BLOCK_BYTES_MAX)
        out_of_memory(mem, size_bytes);
    if (pointer != NULL && is_cell(pointer))
        return cell_realloc(mem, cell_of(mem, pointer), size_bytes);
    if (pointer != NULL) {
        struct mem_block *block = block_of(mem, pointer);

        ASSERT(block->padding_bytes == 0); /* an aligned block would lose its alignment */
        old_bytes = block->size_bytes;
        uint32_t kind = kept_class(size_bytes, &space_bytes);
        if (kind > 0 && kind == block->kept_class) {
            mem_lock(mem);
            uncount_locked(mem, old_bytes);
            count_locked(mem, size_bytes);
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
    void *moved = block_new(mem, size_bytes, 0, false);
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
    if (align_bytes <= _Alignof(max_align_t))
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
