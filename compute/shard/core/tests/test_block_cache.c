/* Goal: what was added is found until its budget is used up by newer ones; what somebody holds, and
 * the newest, stay; late readers do not push out the tail. */
#include <criterion/criterion.h>

#include "base/prng.h"
#include "compute/shard/core/raw_block.h"

static struct raw_block *block_of(struct mem *mem, uint64_t position, size_t size_bytes)
{
    struct raw_block *block = raw_block_create(mem, position, 0);

    (void)raw_block_add(block,
        &(struct record){ .type = RECORD_TRIM, .time_ms = 1, .trim_position = position },
        size_bytes);
    return block;
}

static void add(struct raw_cache *cache, struct mem *mem, uint64_t position, bool is_cold)
{
    struct raw_block *block = block_of(mem, position, 10000);

    raw_cache_add(cache, block, is_cold);
    raw_block_unref(block);
}

Test(block_cache, budgets_first_in_first_out_held_ones_stay)
{
    struct mem mem;
    struct raw_cache cache;

    mem_init(&mem, 0);
    raw_cache_init(&cache, &mem, 400000); /* 300,000 and 100,000 */
    cr_expect_eq(raw_cache_find(&cache, 1), NULL);
    struct raw_block *held = block_of(&mem, 0, 10000);
    raw_cache_add(&cache, held, false);
    for (uint64_t i = 1; i < 1000; i++) {
        add(&cache, &mem, i, false);
        cr_assert_leq(cache.hot_bytes, 300000);
        cr_assert_neq(raw_cache_find(&cache, i), NULL);
    }
    cr_expect_eq(raw_cache_find(&cache, 0), held);
    cr_expect_eq(raw_cache_find(&cache, 1), NULL);
    cr_expect_neq(raw_cache_find(&cache, 980), NULL);
    uint32_t count = cache.count;
    for (uint64_t i = 5000; i < 6000; i++)
        add(&cache, &mem, i, true);
    cr_expect_leq(cache.cold_bytes, 100000);
    cr_expect_neq(raw_cache_find(&cache, 980), NULL, "the tail is still there");
    cr_expect_gt(cache.count, count);
    add(&cache, &mem, 999, true); /* there already */
    cr_expect(!raw_cache_find(&cache, 999)->is_cold);
    raw_block_unref(held);
    raw_cache_deinit(&cache);
    mem_deinit(&mem);
}

Test(block_cache, one_block_above_the_budget_stays_until_the_next)
{
    struct mem mem;
    struct raw_cache cache;

    mem_init(&mem, 0);
    raw_cache_init(&cache, &mem, 4000);
    add(&cache, &mem, 1, true);
    cr_expect_neq(raw_cache_find(&cache, 1), NULL);
    add(&cache, &mem, 2, true);
    cr_expect_eq(raw_cache_find(&cache, 1), NULL);
    cr_expect_neq(raw_cache_find(&cache, 2), NULL);
    raw_cache_deinit(&cache);
    mem_deinit(&mem);
}

Test(block_cache, random_positions_are_found_through_collisions)
{
    struct mem mem;
    struct raw_cache cache;
    struct prng prng;

    mem_init(&mem, 0);
    prng_init(&prng, 9);
    raw_cache_init(&cache, &mem, 3000000);
    for (uint32_t i = 0; i < 3000; i++) {
        uint64_t position = prng_below(&prng, 1500) * 64;

        add(&cache, &mem, position, prng_chance(&prng, 500));
        cr_assert_neq(raw_cache_find(&cache, position), NULL);
        uint64_t other = prng_below(&prng, 1500) * 64 + 1;
        cr_assert_eq(raw_cache_find(&cache, other), NULL);
    }
    raw_cache_deinit(&cache);
    mem_deinit(&mem);
}
