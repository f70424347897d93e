/* Compares queues that are written as text: a letter is a message, and its place is its offset. A
 * dot is a message that has expired. Reads are short, and have different lengths on each side. */
#include <criterion/criterion.h>

#include "tools/mirror/core/mirror_compare.h"

static uint32_t queue_read(const char *queue, uint64_t offset, uint32_t count_max, uint64_t *out)
{
    uint32_t count = 0;

    for (; count < count_max && queue[offset + count] != 0; count++) {
        cr_assert_neq(queue[offset + count], '.');
        out[count] = (uint8_t)queue[offset + count];
    }
    return count;
}

static struct mirror_compare run(
    const char *source, const char *target, struct mirror_cursor cursor)
{
    struct mirror_compare compare;
    uint64_t there[3], here[2];

    cursor.min_offset = strspn(target, ".");
    cursor.max_offset = strlen(target);
    mirror_compare_init(&compare, &cursor, strspn(source, "."), strlen(source));
    while (mirror_compare_continues(&compare))
        mirror_compare_add(&compare, there, queue_read(source, compare.source_offset, 3, there),
            here, queue_read(target, compare.target_offset, 2, here));
    return compare;
}

/* Of a lane that began at 0 and has copied up to `next`. */
static struct mirror_cursor lane(uint64_t run_end, uint64_t next)
{
    return (struct mirror_cursor){ .next = next, .run_end = run_end, .copied_count = next };
}

static void expect_gap(const struct mirror_compare *compare, uint32_t index, uint64_t first,
    uint64_t end, enum mirror_compare_reason reason)
{
    cr_assert_lt(index, compare->gap_count);
    cr_expect_eq(compare->gaps[index].first, first);
    cr_expect_eq(compare->gaps[index].end, end);
    cr_expect_eq(compare->gaps[index].reason, reason);
}

Test(mirror_compare, equal_queues_have_equal_checksums)
{
    struct mirror_compare compare = run("abcdefg", "abcdefg", lane(7, 7));

    cr_expect_eq(compare.difference, MIRROR_COMPARE_NONE);
    cr_expect_eq(compare.compared_count, 7);
    cr_expect_eq(compare.gap_count, 0);
    cr_expect_eq(compare.source_checksum, compare.target_checksum);
    cr_expect_neq(compare.source_checksum, run("abcdegf", "abcdegf", lane(7, 7)).source_checksum);
    cr_expect_eq(run("", "", lane(0, 0)).difference, MIRROR_COMPARE_NONE);
}

Test(mirror_compare, names_the_first_difference_and_counts_all)
{
    struct mirror_compare compare = run("abcdefg", "abcedfg", lane(7, 7));

    cr_expect_eq(compare.difference, MIRROR_COMPARE_CONTENT);
    cr_expect_eq(compare.difference_offset, 3);
    cr_expect_eq(compare.different_count, 2);
    cr_expect_neq(compare.source_checksum, compare.target_checksum);
}

Test(mirror_compare, finds_a_queue_that_ends_too_early)
{
    struct mirror_compare compare = run("abcdefg", "abcd", lane(7, 7));

    cr_expect_eq(compare.difference, MIRROR_COMPARE_MISSING_HERE);
    cr_expect_eq(compare.difference_offset, 4);
    cr_expect_eq(compare.different_count, 3);
    compare = run("abcde", "abcdefg", lane(7, 7));
    cr_expect_eq(compare.difference, MIRROR_COMPARE_MISSING_AT_SOURCE);
    cr_expect_eq(compare.difference_offset, 5);
    cr_expect_eq(compare.compared_count, 5);
}

Test(mirror_compare, says_what_only_one_side_has)
{
    struct mirror_compare compare = run("..cdefghi", "....efg", lane(7, 7));

    cr_expect_eq(compare.difference, MIRROR_COMPARE_NONE);
    cr_expect_eq(compare.first, 4);
    cr_expect_eq(compare.compared_count, 3);
    expect_gap(&compare, 0, 0, 2, MIRROR_COMPARE_EXPIRED_AT_SOURCE);
    expect_gap(&compare, 1, 2, 4, MIRROR_COMPARE_EXPIRED_HERE);
    expect_gap(&compare, 2, 7, 9, MIRROR_COMPARE_NOT_COPIED);
    cr_expect(mirror_compare_is_complete(&compare));
}

Test(mirror_compare, finds_late_messages_between_those_of_producers)
{
    struct mirror_compare compare = run("abcdef", "abcXYZdeXfY", lane(3, 6));

    cr_expect_eq(compare.difference, MIRROR_COMPARE_NONE);
    cr_expect_eq(compare.compared_count, 6);
    cr_expect_eq(run("....ef", "abcXYZdeXfY", lane(3, 6)).compared_count, 2);
    compare = run("abcdef", "abcXYZedXfY", lane(3, 6));
    cr_expect_eq(compare.difference, MIRROR_COMPARE_MISSING_HERE);
    cr_expect_eq(compare.difference_offset, 4);
    compare = run("abcdef", ".......eXfY", lane(3, 6));
    cr_expect_eq(compare.difference, MIRROR_COMPARE_NONE);
    expect_gap(&compare, 0, 0, 6, MIRROR_COMPARE_EXPIRED_HERE);
}

Test(mirror_compare, compares_the_run_behind_an_accepted_loss)
{
    const struct mirror_cursor cursor = { .next = 7,
        .run_first = 4,
        .run_end = 7,
        .run_target = 3,
        .copied_count = 6,
        .skipped_count = 1 };
    struct mirror_compare compare = run(".bcdefg", "abcefg", cursor);

    cr_expect_eq(compare.difference, MIRROR_COMPARE_NONE);
    cr_expect_eq(compare.compared_count, 3);
    expect_gap(&compare, 0, 0, 1, MIRROR_COMPARE_EXPIRED_AT_SOURCE);
    expect_gap(&compare, 1, 1, 4, MIRROR_COMPARE_ACCEPTED_LOSS);
    cr_expect_not(mirror_compare_is_complete(&compare));
}

Test(mirror_compare, follows_retention_and_failures_during_the_comparison)
{
    struct mirror_cursor cursor = lane(100, 100);
    struct mirror_compare compare;
    const uint64_t digest = 1;

    cursor.max_offset = 100;
    mirror_compare_init(&compare, &cursor, 0, 100);
    for (uint64_t min = 3; min < 60; min += 3) {
        mirror_compare_add(&compare, &digest, 1, &digest, 1);
        mirror_compare_source_bounds(&compare, min, 100);
        cr_assert_eq(compare.source_offset, min);
        cr_assert_eq(compare.target_offset, min);
    }
    cr_expect(mirror_compare_is_complete(&compare));
    mirror_compare_give_up(&compare);
    cr_expect_not(mirror_compare_continues(&compare));
    cr_expect_eq(compare.gap_count, MIRROR_COMPARE_GAPS_MAX);
    cr_expect_eq(compare.difference, MIRROR_COMPARE_NONE);
    cr_expect_not(mirror_compare_is_complete(&compare));
}

Test(mirror_compare, a_position_skips_only_copies_of_the_run)
{
    const struct mirror_cursor cursor = {
        .next = 150, .run_first = 100, .run_end = 140, .run_target = 10, .min_offset = 15
    };

    cr_expect_eq(mirror_compare_skipped(&cursor, 120, 30), 0);
    cr_expect_eq(mirror_compare_skipped(&cursor, 120, 20), 0);
    cr_expect_eq(mirror_compare_skipped(&cursor, 120, 33), 3);
    cr_expect_eq(mirror_compare_skipped(&cursor, 120, 99), 20);
    cr_expect_eq(mirror_compare_skipped(&cursor, 50, 18), 3); /* the first five have expired */
    cr_expect_eq(mirror_compare_skipped(&cursor, 145, 99), 0);
}

/* The source has 1, 2, 3, and the delayed message 3 became due here before 2 was copied. */
Test(mirror_compare, a_loose_message_is_passed_over_behind_the_run)
{
    const struct mirror_cursor cursor = {
        .next = 3, .run_end = 1, .copied_count = 3, .max_offset = 3
    };
    struct mirror_compare loose;

    mirror_compare_init(&loose, &cursor, 0, 3);
    loose.may_be_loose = true;
    cr_assert(!mirror_compare_pass(&loose, 1));
    mirror_compare_add(&loose, (const uint64_t[]){ 1, 2 }, 2, (const uint64_t[]){ 1, 3, 2 }, 3);
    cr_assert(mirror_compare_continues(&loose));
    cr_assert(mirror_compare_pass(&loose, 3));
    cr_assert(!mirror_compare_continues(&loose));
    cr_assert(loose.compared_count == 3 && loose.difference == MIRROR_COMPARE_NONE);
    mirror_compare_lack(&loose, 2);
    cr_assert(loose.difference == MIRROR_COMPARE_MISSING_HERE && loose.difference_offset == 2);
    cr_assert_neq(loose.source_checksum, loose.target_checksum);
}
