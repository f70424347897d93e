/* Goal: a segment's bytes are those of its durable blocks between trim and seal. Method: one with a
 * run of a full volume and a tail, made by hand. */
#include <criterion/criterion.h>

#include "storage/core/segment.h"

Test(segment, stored_bytes_between_trim_and_seal)
{
    struct segment_run run = { .first = 0, .count = 10, .bytes = 10000 };
    struct volume_row tail[] = { { .bytes = 200 }, { .bytes = 30 }, { .bytes = 4 } };
    struct segment segment = { .stored = 13,
        .durable = 12,
        .sealed_length = SEGMENT_OPEN,
        .runs = { &run, 1, 1 },
        .tail_first = 10,
        .tail_capacity = 3,
        .tail = tail };

    cr_assert_eq(segment_stored_bytes(&segment), 10230);
    segment.sealed_length = 11;
    cr_assert_eq(segment_stored_bytes(&segment), 10200);
    segment.trim_wanted = 4;
    cr_assert_eq(segment_stored_bytes(&segment), 6200);
    segment.trim_wanted = 20;
    cr_assert_eq(segment_stored_bytes(&segment), 0);
}
