/* Goal: a segment's bytes are those of its durable blocks between trim and seal. Method: one with a
 * run of a full volume and a tail, made by hand. And what it says that it lacks. */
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

Test(segment, lacks_what_is_bad_or_was_asked_for_in_vain_unless_it_is_given_up)
{
    struct volume volume = { .number = 1 };
    struct segment_run runs[] = { { .first = 0, .count = 3, .volume = &volume },
        { .first = 5, .count = 5, .volume = &volume } };
    struct segment segment = { .stored = 10,
        .durable = 10,
        .sealed_length = SEGMENT_OPEN,
        .has_bad = true,
        .bad_at = 7,
        .runs = { runs, 2, 2 },
        .tail_first = 10 };

    cr_assert_eq(segment_first_lacked(&segment), SEGMENT_NOT_CORRUPT);
    segment.sealed_length = 20;
    cr_assert_eq(segment_first_lacked(&segment), 3);
    segment.lost_end = 5;
    cr_assert_eq(segment_first_lacked(&segment), 7);
    segment.lost_end = 8;
    cr_assert_eq(segment_first_lacked(&segment), SEGMENT_NOT_CORRUPT, "its end is on its way");
    segment.repair_vain_count = 1;
    cr_assert_eq(segment_first_lacked(&segment), 10);
    segment.lost_end = 12;
    cr_assert_eq(segment_first_lacked(&segment), 12);
    segment.lost_end = 20;
    cr_assert_eq(segment_first_lacked(&segment), SEGMENT_NOT_CORRUPT);
}

Test(segment, an_only_replica_is_written_off_when_the_loss_of_its_whole_end_is_accepted)
{
    struct volume volume = { .number = 1 };
    struct segment_run run = { .first = 0, .count = 3, .volume = &volume };
    struct segment segment = { .stored = 3,
        .durable = 3,
        .sealed_length = 6,
        .replica_count = 1,
        .bad_at = SEGMENT_NOT_CORRUPT,
        .runs = { &run, 1, 1 },
        .tail_first = 3 };

    cr_assert_not(segment_is_written_off(&segment));
    segment.lost_first = 3;
    segment.lost_end = 5;
    cr_assert_not(segment_is_written_off(&segment));
    segment.lost_end = 6;
    cr_assert(segment_is_written_off(&segment));
    segment.bad_at = 1;
    cr_assert_not(segment_is_written_off(&segment));
    segment.bad_at = SEGMENT_NOT_CORRUPT;
    segment.replica_count = 3;
    cr_assert_not(segment_is_written_off(&segment));
}
