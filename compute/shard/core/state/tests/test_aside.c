/* Goal: a cursor keeps its place when items go, and begins anew with another filter. */
#include "compute/shard/core/state/aside.h"

#include <criterion/criterion.h>

Test(aside, a_cursor_outlives_the_items_that_it_has_seen)
{
    struct live_filter filter = { .slot = FILTER_SET_MAX - 1, .serial = 1 };
    struct aside_item *items[3];
    struct mem mem;

    mem_init(&mem, 0);
    struct aside *aside = aside_create(&mem);
    for (size_t i = 0; i < ARRAY_COUNT(items); i++)
        items[i] = aside_add(aside, NULL, NULL);
    aside_cursor(aside, &filter)->seen = items[1];
    aside_remove(aside, items[1]);
    cr_assert_eq(aside_next(aside, aside_cursor(aside, &filter)), items[2]);
    aside_remove(aside, items[0]);
    cr_assert_eq(aside_next(aside, aside_cursor(aside, &filter)), items[2]);
    aside_cursor(aside, &filter)->seen = items[2];
    cr_assert_null(aside_next(aside, aside_cursor(aside, &filter)));
    filter.serial++;
    cr_assert_eq(aside_next(aside, aside_cursor(aside, &filter)), items[2]);
    aside_destroy(aside);
    mem_deinit(&mem);
}
