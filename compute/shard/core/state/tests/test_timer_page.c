/* Goal: a page finds its spots as a plain array would, and is the same after a checkpoint; bytes
 * that no owner could have written are refused. Method: drawn changes beside a model. */
#include <criterion/criterion.h>

#include "base/prng.h"
#include "compute/shard/core/state/timers/timer_page.h"

#define POSITIONS 2000u

static enum status decode(struct mem *mem, struct bytes bytes, struct timer_page *out)
{
    struct reader in = { bytes };

    *out = (struct timer_page){ 0 };
    return timer_page_decode(&in, mem, out);
}

static void expect_as(const struct timer_page *page, const uint64_t *model, struct prng *prng)
{
    uint64_t from = prng_below(prng, POSITIONS), until_ms = prng_below(prng, 1000);
    uint64_t earliest = UINT64_MAX, lowest = UINT64_MAX, next = UINT64_MAX;

    for (uint64_t i = POSITIONS; i-- > 0;) {
        if (model[i] == 0)
            continue;
        earliest = u64_min(earliest, model[i]);
        lowest = i;
        next = i >= from && model[i] <= until_ms ? i : next;
    }
    const struct timer_spot *spot = timer_page_sweep(page, from, until_ms);
    const struct timer_spot *first = timer_page_first(page);
    cr_assert_eq(first == NULL ? UINT64_MAX : model[first->position], earliest);
    cr_assert_eq(timer_page_due_ms(page), earliest);
    cr_assert_eq(timer_page_lowest(page), lowest);
    cr_assert_eq(spot == NULL ? UINT64_MAX : spot->position, next);
}

Test(timer_page, spots_are_found_as_in_an_array)
{
    static uint64_t model[POSITIONS];
    static uint8_t buffer[1u << 16];
    struct timer_page page = { .count = 1, .waiting_count = 1 }, loaded;
    struct prng prng;
    struct mem mem;

    mem_init(&mem, 0);
    prng_init(&prng, 1);
    for (uint64_t end = 0, round = 0; round < 20000; round++) {
        uint64_t due_ms = 1 + prng_below(&prng, 100000), position = prng_below(&prng, end + 1);

        if (end + 1 < POSITIONS && prng_chance(&prng, 700)) {
            end += prng_below(&prng, 2);
            const struct timer_spot copy = { .position = end, .due_ms = due_ms };
            cr_assert_eq(timer_page_add(&page, &mem, copy), STATUS_OK);
            model[end] = model[end] == 0 ? due_ms : u64_min(model[end], due_ms);
        } else {
            bool goes = prng_chance(&prng, 600);

            timer_page_move(&page, &mem, position, goes ? UINT64_MAX : due_ms % 1000 + 1);
            model[position] = goes || model[position] == 0 ? 0 : due_ms % 1000 + 1;
        }
        expect_as(&page, model, &prng);
        if (round % 100 != 0 || page.spot_count == 0)
            continue;
        struct writer out = writer_make(buffer, timer_page_bytes(&page));
        timer_page_encode(&out, &page);
        cr_assert_eq(decode(&mem, writer_slice(&out), &loaded), STATUS_OK);
        expect_as(&loaded, model, &prng);
        timer_page_deinit(&loaded, &mem);
    }
    timer_page_deinit(&page, &mem);
    mem_deinit(&mem);
}

Test(timer_page, what_no_owner_wrote_is_refused)
{
    /* first count fired recalled, chain, walk, ended, spots */
    static const struct {
        const char *name;
        uint8_t bytes[20];
        enum status status;
    } pages[] = {
        { "good", { 5, 2, 0, 0, 0, 0, 0, 0, 0, 0, 1, 1, 1, 7, 2 }, STATUS_OK },
        { "no timer", { 5, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0 }, STATUS_INVALID },
        { "one ended that never was", { 5, 2, 0, 0, 0, 0, 0, 0, 0, 0, 1, 4, 1, 7, 2 },
            STATUS_INVALID },
        { "one waits nowhere", { 5, 2, 0, 0, 0, 0, 0, 0, 0, 0, 1, 1, 0 }, STATUS_INVALID },
        { "a spot of nobody", { 5, 2, 0, 0, 0, 0, 0, 0, 0, 0, 1, 3, 1, 7, 2 }, STATUS_INVALID },
        { "a chain that ends first", { 5, 2, 0, 0, 3, 3, 9, 0, 0, 0, 0, 0 }, STATUS_INVALID },
        { "a spot twice", { 5, 2, 0, 0, 0, 0, 0, 0, 0, 0, 0, 2, 7, 2, 0, 2 }, STATUS_INVALID },
    };
    struct timer_page page;
    struct mem mem;

    mem_init(&mem, 0);
    for (size_t i = 0; i < ARRAY_COUNT(pages); i++) {
        cr_expect_eq(decode(&mem, bytes_make(pages[i].bytes, sizeof(pages[i].bytes)), &page),
            pages[i].status, "%s", pages[i].name);
        timer_page_deinit(&page, &mem);
    }
    mem_deinit(&mem);
}
