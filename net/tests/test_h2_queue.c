/* Goal: bytes leave in the order in which they came, whatever the sizes, and memory is given back.
 * Method: drawn reserves, commits and takes against a plain counter of bytes. */
#include <criterion/criterion.h>

#include "base/prng.h"
#include "net/h2_queue.h"

Test(h2_queue, drawn_sizes)
{
    struct mem mem;
    struct h2_shelf shelf;
    struct h2_queue queue = { 0 };
    struct prng prng;
    static uint8_t out[20000];
    uint64_t written = 0, taken = 0;

    mem_init(&mem, 0);
    prng_init(&prng, 7);
    h2_queue_shelf_init(&shelf, &mem);
    for (unsigned round = 0; round < 20000; round++) {
        if (prng_below(&prng, 2) == 0) {
            size_t fixture = (size_t)prng_below(&prng, prng_below(&prng, 10) == 0 ? 20000 : 600);
            size_t used = (size_t)prng_below(&prng, fixture + 1);
            uint8_t *base = (uint8_t *)h2_queue_reserve(&queue, &shelf, fixture);

            for (size_t i = 0; i < used; i++)
                base[i] = (uint8_t)((written + i) * 7);
            h2_queue_commit(&queue, &shelf, used);
            written += used;
        } else {
            size_t take = (size_t)prng_below(&prng, 20000);

            if (take > queue.size_bytes)
                take = queue.size_bytes;
            h2_queue_take(&queue, &shelf, out, take);
            for (size_t i = 0; i < take; i++)
                cr_assert_eq(out[i], (uint8_t)((taken + i) * 7));
            taken += take;
        }
        cr_assert_eq(queue.size_bytes, written - taken);
    }
    cr_assert_not_null(h2_queue_reserve(&queue, &shelf, 100000)); /* given up in the middle */
    h2_queue_clear(&queue, &shelf);
    h2_queue_shelf_trim(&shelf, 0);
    mem_deinit(&mem);
}

Test(h2_queue, memory_has_an_end)
{
    struct mem mem;
    struct h2_shelf shelf;
    struct h2_queue queue = { 0 };

    mem_init(&mem, 100000);
    h2_queue_shelf_init(&shelf, &mem);
    cr_assert_null(h2_queue_reserve(&queue, &shelf, 200000));
    cr_assert_null(h2_queue_reserve(&queue, &shelf, SIZE_MAX - 10));
    cr_assert_not_null(h2_queue_reserve(&queue, &shelf, 1000));
    h2_queue_commit(&queue, &shelf, 1000);
    cr_assert_eq(queue.size_bytes, 1000);
    h2_queue_clear(&queue, &shelf);
    h2_queue_shelf_trim(&shelf, 0);
    mem_deinit(&mem);
}
