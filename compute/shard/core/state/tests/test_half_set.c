/* Goal: an outcome is right or forgotten, never wrong, and one that has just come is known.
 * Method: more transactions than outcomes are kept, against the rule that made them. */
#include <criterion/criterion.h>

#include "compute/shard/core/state/half_set.h"

static struct mem mem;
static struct half_set *set;
static uint64_t next;

static void open_set(void)
{
    mem_init(&mem, 0);
    set = half_set_create(&mem);
}

static void close_set(void)
{
    half_set_destroy(set, &mem);
    mem_deinit(&mem);
}

static enum status begin(uint64_t offset)
{
    half_set_advance(set, next, offset);
    next = offset + 1;
    return half_set_put(set, offset,
        &(struct record_message){ .offset = offset, .message_id = BYTES_LITERAL("id") }, 1);
}

/* Through a checkpoint; each shorter one is refused. */
static void reload(bool with_cuts)
{
    struct writer out = writer_make(mem_alloc(&mem, half_set_bytes(set)), half_set_bytes(set));

    half_set_encode(&out, set);
    cr_assert(!out.failed);
    for (size_t size = with_cuts ? 0 : out.used_bytes; size <= out.used_bytes; size++) {
        half_set_destroy(set, &mem);
        set = half_set_create(&mem);
        enum status status =
            half_set_decode(&(struct reader){ bytes_make(out.base, size) }, &mem, next, set);
        cr_assert_eq(status == STATUS_OK, size == out.used_bytes);
    }
    mem_free(&mem, out.base);
}

Test(half_set, outcomes_over_a_wrap_and_late_ones, .init = open_set, .fini = close_set)
{
    for (uint64_t i = 0; i < HALF_OUTCOMES + 5000; i++) {
        cr_assert(begin(i) == STATUS_OK);
        if (i >= 2)
            half_set_end(set, &mem, i, i % 3 != 0, next);
    }
    half_set_end(set, &mem, 0, false, next);
    half_set_end(set, &mem, 1, true, next);
    reload(false);
    cr_assert_eq(half_set_count(set), 0);
    for (uint64_t i = 0; i < next; i++) {
        enum half_outcome outcome = i % 3 != 0 ? HALF_COMMITTED : HALF_ROLLED_BACK;

        if (half_set_outcome(set, i, next) != (i >= 2 && i < 5000 ? HALF_FORGOTTEN : outcome))
            cr_assert_fail("number %llu", (unsigned long long)i);
    }
}

Test(half_set, what_lay_in_a_gap_is_not_taken_for_committed, .init = open_set, .fini = close_set)
{
    cr_assert_eq(begin(0), STATUS_OK);
    cr_assert_eq(begin(5), STATUS_OK);
    reload(true);
    cr_assert_eq(half_set_outcome(set, 3, next), HALF_FORGOTTEN);
    half_set_end(set, &mem, 0, true, next);
    cr_assert_eq(half_set_outcome(set, 0, next), HALF_COMMITTED);
}

Test(half_set, the_fullest_fits_its_bound, .init = open_set, .fini = close_set)
{
    for (uint64_t i = 0; i < HALF_WHOLE_MAX; i++)
        cr_assert(begin(i) == STATUS_OK);
    cr_assert_not(half_set_is_sliced(set));
    cr_assert_leq(half_set_bytes(set), HALF_SET_BYTES_MAX);
    reload(false);
    for (uint64_t i = 0; i < HALF_WHOLE_MAX; i++) {
        uint64_t number = i * 7919 % HALF_WHOLE_MAX;

        cr_assert(half_set_find(set, number) != NULL);
        half_set_end(set, &mem, number, true, next);
        cr_assert(half_set_find(set, number) == NULL);
    }
    cr_assert_eq(half_set_count(set), 0);
}

Test(half_set, too_many_are_corruption, .init = open_set, .fini = close_set)
{
    for (uint64_t i = 0; i < HALF_LIST_MAX; i++) {
        if (begin(i) != STATUS_OK)
            cr_assert_fail("number %llu", (unsigned long long)i);
    }
    cr_assert_eq(begin(next), STATUS_CORRUPT);
    cr_assert_leq(half_set_bytes(set), HALF_SET_BYTES_MAX);
}

Test(half_set, a_slice_that_is_cut_or_misplaced_is_refused, .init = open_set, .fini = close_set)
{
    uint8_t bytes[1024];
    struct writer out = writer_make(bytes, sizeof(bytes));

    cr_assert(begin(2000) == STATUS_OK && begin(2001) == STATUS_OK);
    half_set_park(set, half_set_find(set, 2000), 77);
    cr_assert_eq(half_slice_from(set, 1), 2);
    half_slice_encode(&out, set, 2, true);
    cr_assert_leq(out.used_bytes, half_slice_bytes(set, 2));
    for (size_t size = 0; size <= out.used_bytes; size++) {
        half_set_destroy(set, &mem);
        set = half_set_create(&mem);
        cr_assert_neq(half_slice_decode(&(struct reader){ bytes_make(bytes, size) }, 1, next, set),
            STATUS_OK);
        enum status status =
            half_slice_decode(&(struct reader){ bytes_make(bytes, size) }, 2, next, set);
        cr_assert_eq(status == STATUS_OK, size == out.used_bytes);
    }
    cr_expect(set->parked.count == 1 && set->parked.at->parked_ms == 77);
    cr_expect(set->open.count == 1 && set->open.at->sender.is_known);
    cr_expect_eq(
        half_slice_decode(&(struct reader){ writer_slice(&out) }, 2, next, set), STATUS_INVALID);
}
