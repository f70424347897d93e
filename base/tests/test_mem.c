/* Counting, limits, alignment, release of all. */
#include <criterion/criterion.h>
#include <pthread.h>
#include <signal.h>

#include "base/mem.h"
#include "base/prng.h"

Test(mem, counts_what_is_held)
{
    struct mem mem;

    mem_init(&mem, 0);
    uint8_t *a = (uint8_t *)mem_alloc(&mem, 100);
    uint8_t *b = (uint8_t *)mem_alloc(&mem, 0);
    cr_expect_neq(a, NULL);
    cr_expect_neq(b, NULL);
    cr_expect_eq((uintptr_t)a % alignof(max_align_t), 0);
    for (size_t i = 0; i < 100; i++)
        cr_assert_eq(a[i], 0);
    cr_expect_eq(mem.used_bytes, 100);
    cr_expect_eq(mem.block_count, 2);
    char *text = mem_copy_text(&mem, "tide");
    cr_expect_str_eq(text, "tide");
    mem_free(&mem, a);
    mem_free(&mem, b);
    mem_free(&mem, NULL);
    cr_expect_eq(mem.used_bytes, 5);
    cr_expect_eq(mem.peak_bytes, 105);
    mem_free(&mem, text);
    mem_deinit(&mem);
}

Test(mem, the_limit_binds_only_what_may_say_no)
{
    struct mem mem;

    mem_init(&mem, 100);
    void *a = mem_try_alloc(&mem, 60);
    cr_expect_neq(a, NULL);
    cr_expect_null(mem_try_alloc(&mem, 41));
    cr_expect_null(mem_try_alloc(&mem, SIZE_MAX));
    void *b = mem_try_alloc(&mem, 40);
    cr_expect_neq(b, NULL);
    void *c = mem_alloc(&mem, 10); /* our own needs pass */
    cr_expect_null(mem_try_alloc(&mem, 1));
    mem_free(&mem, a);
    mem_free(&mem, b);
    mem_free(&mem, c);
    mem_deinit(&mem);
    mem_init(&mem, 0);
    cr_expect_null(mem_try_alloc(&mem, SIZE_MAX)); /* absurd, not fatal */
    mem_deinit(&mem);
}

Test(mem, aligned_blocks_are_aligned_and_freed_like_others)
{
    struct mem mem;
    void *blocks[13];

    mem_init(&mem, 0);
    for (unsigned shift = 0; shift <= 12; shift++) {
        size_t align_bytes = (size_t)1 << shift;

        uint8_t *block = (uint8_t *)mem_alloc_aligned(&mem, 5000 + shift, align_bytes);
        cr_assert_eq((uintptr_t)block % align_bytes, 0);
        cr_assert_eq(block[0] | block[4999 + shift], 0);
        memset(block, 0xFF, 5000 + shift);
        blocks[shift] = block;
    }
    for (unsigned shift = 0; shift <= 12; shift += 2)
        mem_free(&mem, blocks[shift]);
    cr_expect_eq(mem.block_count, 6);
    mem_release_all(&mem);
    mem_deinit(&mem);
}

/* Goal: random traffic keeps content, counts and the list of blocks right. */
Test(mem, random_traffic)
{
    enum { SLOTS = 64 };
    struct mem mem;
    struct prng prng;
    uint8_t *blocks[SLOTS] = { NULL };
    size_t sizes[SLOTS] = { 0 };
    uint64_t held_bytes = 0;

    mem_init(&mem, 0);
    prng_init(&prng, 7);
    for (unsigned round = 0; round < 20000; round++) {
        size_t slot = (size_t)prng_below(&prng, SLOTS);
        size_t size_bytes = (size_t)prng_below(&prng, prng_chance(&prng, 800) ? 300 : 3000);

        for (size_t i = 0; i < sizes[slot]; i++)
            cr_assert_eq(blocks[slot][i], (uint8_t)slot);
        held_bytes -= sizes[slot];
        if (prng_chance(&prng, 300)) {
            mem_free(&mem, blocks[slot]);
            blocks[slot] = NULL;
            size_bytes = 0;
        } else {
            blocks[slot] = (uint8_t *)mem_realloc(&mem, blocks[slot], size_bytes);
            size_t kept_bytes = size_bytes < sizes[slot] ? size_bytes : sizes[slot];
            for (size_t i = 0; i < kept_bytes; i++)
                cr_assert_eq(blocks[slot][i], (uint8_t)slot);
            memset(blocks[slot], (int)slot, size_bytes);
        }
        sizes[slot] = size_bytes;
        held_bytes += size_bytes;
        cr_assert_eq(mem.used_bytes, held_bytes);
    }
    mem_release_all(&mem);
    cr_expect_eq(mem.used_bytes, 0);
    cr_expect_eq(mem.block_count, 0);
    void *again = mem_alloc(&mem, 1); /* a node that starts again */
    mem_free(&mem, again);
    mem_deinit(&mem);
}

Test(mem, a_leak_aborts, .signal = SIGABRT)
{
    struct mem mem;

    mem_init(&mem, 0);
    (void)mem_alloc(&mem, 1);
    mem_deinit(&mem);
}

Test(mem, a_stranger_cannot_free, .signal = SIGABRT)
{
    struct mem mine;
    struct mem other;

    mem_init(&mine, 0);
    mem_init(&other, 0);
    mem_free(&other, mem_alloc(&mine, 8));
}

/* Goal: a crowd of small blocks of all sizes overlaps nowhere, and its slabs go back when it is
 * gone, whatever the order of the frees. Method: each block is filled with its own number. */
Test(mem, slabs_go_back_when_a_crowd_is_gone)
{
    enum { CROWD = 20000 };
    static uint8_t *crowd[CROWD];
    struct mem mem;
    struct prng prng;

    mem_init(&mem, 0);
    prng_init(&prng, 11);
    for (unsigned order = 0; order < 3; order++) {
        for (uint32_t i = 0; i < CROWD; i++) {
            size_t size_bytes = i % (MEM_SLAB_CELL_BYTES_MAX + 1);

            crowd[i] = (uint8_t *)mem_alloc(&mem, size_bytes);
            cr_assert_eq((uintptr_t)crowd[i] % alignof(max_align_t), 0);
            for (size_t k = 0; k < size_bytes; k++)
                cr_assert_eq(crowd[i][k], 0);
            memset(crowd[i], (int)(i % 251), size_bytes);
        }
        for (uint32_t i = CROWD - 1; i > 0 && order == 2; i--) {
            uint32_t other = (uint32_t)prng_below(&prng, i + 1);
            uint8_t *block = crowd[i];

            cr_assert_eq(block == NULL, false);
            crowd[i] = crowd[other];
            crowd[other] = block;
        }
        for (uint32_t i = 0; i < CROWD && order < 2; i++) {
            for (size_t k = 0; k < i % (MEM_SLAB_CELL_BYTES_MAX + 1); k++)
                cr_assert_eq(crowd[i][k], (uint8_t)(i % 251));
        }
        for (uint32_t i = 0; i < CROWD; i++)
            mem_free(&mem, crowd[order == 1 ? CROWD - 1 - i : i]);
        cr_assert_eq(mem.used_bytes, 0);
        cr_assert_leq(mem.slabs.count, MEM_SLAB_CLASSES);
    }
    mem_deinit(&mem);
}

/* A large block in memory that cells stood in before is not taken for one of them. */
Test(mem, large_blocks_are_told_from_cells)
{
    struct mem mem;
    uint8_t *blocks[64];

    mem_init(&mem, 0);
    for (unsigned round = 0; round < 50; round++) {
        for (unsigned i = 0; i < 64; i++) {
            blocks[i] = (uint8_t *)mem_realloc(&mem, NULL, i % 2 == 0 ? 1000 : 1100);
            for (unsigned k = 0; k < 1000; k += 4)
                memcpy(blocks[i] + k, &(uint32_t){ 0x7E11CE11u }, 4); /* the mark of a cell */
        }
        for (unsigned i = 0; i < 64; i++)
            mem_free(&mem, blocks[i]);
    }
    cr_expect_eq(mem.used_bytes, 0);
    mem_deinit(&mem);
}

/* Freed buffers of the sizes in use are kept within a bound, and given out zeroed. */
Test(mem, kept_blocks_are_bounded_and_clean)
{
    struct mem mem;
    static uint8_t *blocks[2000];

    mem_init(&mem, 0);
    for (unsigned round = 0; round < 4; round++) {
        for (unsigned i = 0; i < 2000; i++) {
            size_t size_bytes = i % 3 == 0 ? 16384 : i % 3 == 1 ? 4096 : 2000 + i;

            blocks[i] = (uint8_t *)mem_alloc(&mem, size_bytes);
            cr_assert_eq(blocks[i][0] | blocks[i][size_bytes - 1], 0);
            memset(blocks[i], 0xFF, size_bytes);
        }
        for (unsigned i = 0; i < 2000; i++)
            mem_free(&mem, blocks[i]);
        cr_assert_eq(mem.used_bytes, 0);
        cr_assert_leq(mem.kept_bytes, 8u << 20);
    }
    mem_deinit(&mem);
}

#ifndef TIDE_SLOW_CHECKS /* the sanitizers of those builds find it themselves, and end otherwise   \
                          */
Test(mem, freed_twice_aborts, .signal = SIGABRT)
{
    struct mem mem;

    mem_init(&mem, 0);
    void *block = mem_alloc(&mem, 40);

    (void)mem_alloc(&mem, 40); /* the slab stays */
    mem_free(&mem, block);
    mem_free(&mem, block);
}
#endif

struct away {
    struct mem *mem;
    void *given[500], *taken[500];
};

static void *away_run(void *argument)
{
    struct away *away = (struct away *)argument;

    for (size_t i = 0; i < ARRAY_COUNT(away->given); i++) {
        away->taken[i] =
            i % 2 == 0 ? mem_realloc(away->mem, away->given[i], 10) : mem_alloc(away->mem, 10);
        if (i % 2 != 0)
            mem_free(away->mem, away->given[i]);
    }
    return NULL;
}

/* A worker frees and moves what the home thread took, while that goes on without a lock. */
Test(mem, another_thread_takes_and_gives_back)
{
    struct mem mem;
    struct away away = { .mem = &mem };
    pthread_t thread;

    mem_init(&mem, 0);
    for (size_t i = 0; i < ARRAY_COUNT(away.given); i++)
        away.given[i] = memset(mem_alloc(&mem, 24), (int)(i % 251), 24);
    cr_assert_eq(pthread_create(&thread, NULL, away_run, &away), 0);
    for (size_t i = 0; i < 20000; i++)
        mem_free(&mem, mem_alloc(&mem, i % 100 == 0 ? 5000 : 24));
    cr_assert_eq(pthread_join(thread, NULL), 0);
    mem_settle(&mem);
    cr_expect_eq(mem.used_bytes, 10 * ARRAY_COUNT(away.taken));
    cr_expect_eq(mem.block_count, ARRAY_COUNT(away.taken));
    for (size_t i = 0; i < ARRAY_COUNT(away.taken); i++) {
        cr_assert_eq(((uint8_t *)away.taken[i])[9], i % 2 == 0 ? i % 251 : 0);
        mem_free(&mem, away.taken[i]);
    }
    mem_deinit(&mem);
}
