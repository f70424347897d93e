/* The order in which the mirror copies the queues of resent dead letters. */
#include <criterion/criterion.h>

#include "tools/mirror/tidemq/tidemq_private.h"

Test(tidemq_copies, queues_that_stay_behind_do_not_starve_the_others)
{
    struct mirror_copies queues[7], *selected[2];
    struct mirror_catalog catalog = { .copies = queues, .copies_count = ARRAY_COUNT(queues) };
    uint32_t turn = 0, turns_of[ARRAY_COUNT(queues)] = { 0 };

    for (size_t i = 0; i < ARRAY_COUNT(queues); i++)
        queues[i] = (struct mirror_copies){ .lane.topic = { 1 }, .max_offset = 10 };
    queues[3].next = 10;
    for (int step = 0; step < 3; step++) {
        cr_assert_eq(tidemq_copies_select(&catalog, &turn, selected, 2), 2);
        turns_of[selected[0] - queues]++;
        turns_of[selected[1] - queues]++;
    }
    for (size_t i = 0; i < ARRAY_COUNT(queues); i++)
        cr_assert_eq(turns_of[i], i != 3, "queue %zu had %u turns", i, turns_of[i]);

    catalog.copies_count = 1; /* the source has deleted groups, so the turn is beyond the end */
    cr_assert_eq(tidemq_copies_select(&catalog, &turn, selected, 2), 1);
    cr_assert_eq(selected[0], &queues[0]);
}
