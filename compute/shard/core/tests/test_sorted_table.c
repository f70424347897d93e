/* Goal: the table behaves like a sorted array, and its memory follows its size. Method: random
 * changes against such an array, with phases in which it grows and shrinks. */
#include <criterion/criterion.h>

#include "base/prng.h"
#include "compute/shard/core/sorted_table.h"

#define ITEMS_MAX 3000u

static struct sorted_slot model[ITEMS_MAX];
static uint32_t model_count;

static uint32_t model_index(uint64_t key)
{
    uint32_t i = 0;

    while (i < model_count && model[i].key < key)
        i++;
    return i;
}

static void compare(const struct sorted_table *table, uint64_t key)
{
    uint32_t i = model_index(key), at = sorted_table_seek(table, key);
    bool is_same = table->count == model_count && sorted_table_count_below(table, key) == i &&
                   sorted_table_is_below(table, key) == (i == model_count) &&
                   sorted_table_find(table, key) ==
                       (i < model_count && model[i].key == key ? model[i].item : NULL) &&
                   (i == model_count || sorted_table_at(table, i) == model[i].item);

    for (; i < model_count; i++)
        is_same &= sorted_table_next_item(table, &at) == model[i].item;
    if (!is_same || sorted_table_next(table, &at) != NULL)
        cr_assert_fail("they differ from key %llu on", (unsigned long long)key);
}

Test(sorted_table, random_changes_match_a_sorted_array)
{
    static const uint64_t key_counts[] = { 3, 1000, UINT64_MAX };
    static uint8_t items[60000];
    struct sorted_table table = { 0 };
    struct prng prng;
    struct mem mem;

    mem_init(&mem, 0);
    prng_init(&prng, 1);
    for (uint32_t step = 0; step < ARRAY_COUNT(items); step++) {
        uint64_t key = UINT64_MAX - prng_below(&prng, key_counts[step / 20000]);

        if (model_count < ITEMS_MAX && prng_chance(&prng, step / 5000 % 2 == 0 ? 800 : 190)) {
            uint32_t i = key == UINT64_MAX ? model_count : model_index(key + 1);

            memmove(model + i + 1, model + i, (model_count++ - i) * sizeof(model[0]));
            model[i] = (struct sorted_slot){ key, &items[step] };
            sorted_table_add(&table, &mem, key, &items[step]);
        } else if (model_count > 0) {
            uint32_t i = prng_chance(&prng, 300) ? 0 : (uint32_t)prng_below(&prng, model_count);

            key = model[i].key;
            sorted_table_remove(&table, &mem, key, model[i].item);
            memmove(model + i, model + i + 1, (--model_count - i) * sizeof(model[0]));
        }
        compare(&table, step % 16 == 0 ? 0 : key);
    }
    sorted_table_clear(&table, &mem);
    mem_deinit(&mem);
}

Test(sorted_table, scattered_survivors_keep_little_memory)
{
    const uint64_t count = 100000;
    struct sorted_table table = { 0 };
    struct mem mem;

    mem_init(&mem, 0);
    for (uint64_t key = 0; key < count; key++)
        sorted_table_add(&table, &mem, key, &table);
    cr_expect_lt(mem.used_bytes, count * (sizeof(struct sorted_slot) + 1));
    for (uint64_t key = 0; key < count; key++) {
        if (key % 100 != 0)
            sorted_table_remove(&table, &mem, key, &table);
    }
    cr_expect_lt(mem.used_bytes, count);
    sorted_table_clear(&table, &mem);
    mem_deinit(&mem);
}
