/* Goal: FILTER records have the bytes that stored logs have, their fold is idempotent, and it
 * survives what no owner writes. */
#include "compute/shard/core/state/filter_set.h"

#include <criterion/criterion.h>

Test(filter_set, golden_bytes)
{
    const struct record records[] = {
        { .type = RECORD_FILTER, .filter = { { 7 }, { 3 }, 9, 5, BYTES_LITERAL("\0\0") } },
        { .type = RECORD_WAIT, .wait = { { 7 }, { 3 }, 1, RECORD_WAIT_TAKE, 4, 129 } },
        { .type = RECORD_RELEASE, .batch = { .group = { 7 }, .topic = { 3 }, .queue = 1 } },
    };
    static const uint8_t wanted[] = { 8, 0, 0, 0, RECORD_FILTER, 1, 0, 0, 0, 7, 3, 9, 5, 2, 0, 0, 8,
        0, 0, 0, RECORD_WAIT, 1, 0, 0, 0, 7, 3, 1, 2, 4, 129, 1, 4, 0, 0, 0, RECORD_RELEASE, 1, 0,
        0, 0, 7, 3, 1 };
    uint8_t buffer[RECORD_SMALL_BYTES_MAX];
    struct writer out = writer_make(buffer, sizeof(buffer));

    for (size_t i = 0; i < ARRAY_COUNT(records); i++)
        record_encode(&out, &records[i]);
    cr_assert(bytes_equal(writer_slice(&out), bytes_make(wanted, sizeof(wanted))));
}

Test(filter_set, the_fold_has_a_limit_and_takes_any_bytes)
{
    struct record_filter record = { { 7 }, { 3 }, 0, 0, BYTES_LITERAL("no filter") };
    struct filter_sets sets = { 0 };
    struct mem mem;

    mem_init(&mem, 0);
    for (uint32_t i = 0; i < 2 * FILTER_SET_MAX; i++) {
        record.id = i / 2;
        cr_assert_eq(filter_sets_fold(&sets, &mem, &record), STATUS_OK);
    }
    record.id++;
    cr_assert_eq(filter_sets_fold(&sets, &mem, &record), STATUS_CORRUPT);
    struct filter_set *set = filter_sets_find(&sets, record.topic, record.group);
    cr_assert(filter_takes_all(filter_set_decoded(filter_set_find(set, 5))));
    record.encoded = BYTES_NONE;
    for (record.id = 0; record.id <= FILTER_SET_MAX; record.id++)
        cr_assert_eq(filter_sets_fold(&sets, &mem, &record), STATUS_OK);
    cr_assert_eq(sets.count, 0);
    cr_assert_eq(sets.memory_bytes, 0);
    filter_sets_deinit(&sets, &mem);
    mem_deinit(&mem);
}
