/* Chunks, limits, and what a reset keeps. */
#include <criterion/criterion.h>

#include "base/arena.h"
#include "base/prng.h"

Test(arena, zeroed_aligned_and_disjoint)
{
    enum { COUNT = 300 };
    struct mem mem;
    struct arena arena;
    struct prng prng;
    uint8_t *blocks[COUNT];
    size_t sizes[COUNT];

    mem_init(&mem, 0);
    arena_init(&arena, &mem, MIB(64));
    prng_init(&prng, 3);
    for (unsigned round = 0; round < 5; round++) {
        for (size_t i = 0; i < COUNT; i++) {
            sizes[i] = (size_t)prng_below(&prng, prng_chance(&prng, 50) ? 200000 : 400);
            blocks[i] = (uint8_t *)arena_alloc(&arena, sizes[i]);
            cr_assert_neq(blocks[i], NULL);
            cr_assert_eq((uintptr_t)blocks[i] % alignof(max_align_t), 0);
            for (size_t j = 0; j < sizes[i]; j++)
                cr_assert_eq(blocks[i][j], 0);
            memset(blocks[i], (int)i & 0xFF, sizes[i]);
        }
        for (size_t i = 0; i < COUNT; i++) {
            for (size_t j = 0; j < sizes[i]; j++)
                cr_assert_eq(blocks[i][j], (uint8_t)i);
        }
        arena_reset(&arena);
        cr_assert_leq(mem.block_count, 1); /* one chunk stays for the next request, a small one */
        cr_assert_leq(mem.used_bytes, ARENA_KEPT_BYTES + 64);
    }
    for (unsigned i = 0; i < 3; i++) {
        cr_assert_neq(arena_alloc(&arena, 100), NULL);
        arena_reset(&arena);
        cr_assert_eq(mem.block_count, 1);
    }
    arena_deinit(&arena);
    mem_deinit(&mem);
}

Test(arena, the_limit_is_an_answer)
{
    struct mem mem;
    struct arena arena;

    mem_init(&mem, 0);
    arena_init(&arena, &mem, 1000);
    cr_expect_null(arena_alloc(&arena, 1001));
    cr_expect_null(arena_alloc(&arena, SIZE_MAX));
    cr_expect_neq(arena_alloc(&arena, 1000), NULL); /* exactly */
    cr_expect_null(arena_alloc(&arena, 1));
    cr_expect_null(arena_copy(&arena, BYTES_LITERAL("x")).base);
    arena_reset(&arena);
    struct bytes copy = arena_copy(&arena, BYTES_LITERAL("x"));
    cr_expect(bytes_equal_text(copy, "x"));
    cr_expect_eq(copy.base[1], '\0');
    struct bytes none = arena_copy(&arena, BYTES_NONE);
    cr_expect_neq(none.base, NULL); /* empty is not "no space" */
    cr_expect_eq(none.size_bytes, 0);
    arena_deinit(&arena);
    mem_deinit(&mem);
}

/* Goal: many tiny allocations may not hold much more than the limit; nor may an owner's limit be
 * passed by its arenas. */
Test(arena, real_memory_is_bounded)
{
    struct mem mem;
    struct arena arena;

    mem_init(&mem, KIB(100));
    arena_init(&arena, &mem, KIB(50));
    while (arena_alloc(&arena, 1) != NULL)
        cr_assert_leq(mem.used_bytes, KIB(100));
    arena_deinit(&arena);
    arena_init(&arena, &mem, MIB(1));
    size_t got_bytes = 0;
    while (arena_alloc(&arena, 1000) != NULL)
        got_bytes += 1000;
    cr_expect_leq(got_bytes, KIB(100));
    cr_expect_geq(got_bytes, KIB(40));
    arena_deinit(&arena);
    mem_deinit(&mem);
}
