/* Goal: it finds what was added and not removed, and nothing else. Method: beside an array. */
#include <criterion/criterion.h>

#include "base/prng.h"
#include "compute/shard/core/state/shard_state.h"

Test(queue_table, agrees_with_an_array)
{
    static struct shard_queue queues[3000];
    static bool is_there[ARRAY_COUNT(queues)];
    struct queue_table table = { 0 };
    struct prng prng;
    struct mem mem;

    mem_init(&mem, 0);
    prng_init(&prng, 1);
    for (uint32_t i = 0; i < ARRAY_COUNT(queues); i++)
        queues[i] = (struct shard_queue){ .topic = { 1 + i % 70 }, .queue = i / 70 };
    for (uint32_t step = 0; step < 100000; step++) {
        uint64_t i = prng_below(&prng, u64_min(1 + step / 10, ARRAY_COUNT(queues)));

        queue_table_prefetch(&table, queues[i].topic, queues[i].queue);
        cr_assert_eq(queue_table_find(&table, queues[i].topic, queues[i].queue),
            is_there[i] ? &queues[i] : NULL);
        if (is_there[i])
            queue_table_remove(&table, &queues[i]);
        else
            queue_table_add(&table, &mem, &queues[i]);
        is_there[i] = !is_there[i];
    }
    queue_table_deinit(&table, &mem);
    cr_assert_eq(mem.used_bytes, 0);
    mem_release_all(&mem);
}
