/* The witnesses' calls survive a round trip, and truncated or implausible bytes are refused. */
#include <criterion/criterion.h>

#include "net/proto/witness.h"

static uint8_t bytes[4096], list[1024];

Test(witness, a_report_and_a_standing_come_back_and_truncated_ones_are_refused)
{
    const struct witness_report report = { { { 7 } }, META_ROLE_STORAGE, { 9, 3, 77 }, 2,
        { { 8 } } };
    const struct witness_standing standing = {
        .applied = { 5, 2, 1 }, .last = { 6, 2, 2 }, .watch_index = 4, .is_forked = true
    };
    struct writer out = writer_make(bytes, sizeof(bytes));
    struct witness_report heard;
    struct witness_standing told;

    witness_report_encode(&out, &report);
    cr_assert_eq(out.used_bytes, WITNESS_REPORT_BYTES);
    for (size_t size = 0; size < out.used_bytes; size++)
        cr_assert_eq(witness_report_decode(bytes_make(bytes, size), &heard),
            size == WITNESS_REPORT_BYTES_LEAST ? STATUS_OK : STATUS_INVALID);
    cr_assert(uuid_is_zero(heard.leader));
    cr_assert_eq(witness_report_decode(bytes_make(bytes, out.used_bytes + 8), &heard), STATUS_OK);
    cr_assert(heard.mark.index == 9 && heard.mark.term == 3 && heard.mark.chain == 77 &&
              heard.needed_era == 2 && heard.leader.bytes[0] == 8);
    out.used_bytes = 0;
    witness_standing_encode(&out, &standing);
    cr_assert_eq(out.used_bytes, WITNESS_STANDING_BYTES);
    cr_assert_eq(witness_standing_decode(writer_slice(&out), &told), STATUS_OK);
    cr_assert(told.last.index == 6 && told.watch_index == 4 && !witness_vouches(&told));
}

Test(witness, implausible_marks_are_refused)
{
    static const struct witness_mark marks[] = { { UINT64_MAX, 1, 0 }, { 1, UINT64_MAX, 0 },
        { 1, 0, 0 }, { 0, 1, 0 } };
    struct witness_report heard;

    for (size_t i = 0; i < ARRAY_COUNT(marks); i++) {
        struct writer out = writer_make(bytes, sizeof(bytes));

        witness_report_encode(&out, &(struct witness_report){ .mark = marks[i] });
        cr_assert_eq(witness_report_decode(writer_slice(&out), &heard), STATUS_INVALID, "%zu", i);
    }
}

Test(witness, holdings_are_checked_item_by_item)
{
    const struct witness_copy copy = { .id = { { 1 }, 2, 3 },
        .length = 4,
        .sealed_length = UINT64_MAX,
        .replica_count = 1,
        .replicas = { { { 1 } } } };
    struct writer copies = writer_make(list, sizeof(list)), out = writer_make(bytes, sizeof(bytes));
    struct witness_holdings holdings = { .has_leader = false }, heard;

    witness_copy_encode(&copies, &copy);
    holdings.copies = writer_slice(&copies);
    witness_holdings_encode(&out, &holdings);
    cr_assert_eq(witness_holdings_decode(writer_slice(&out), &heard), STATUS_OK);
    out.used_bytes--; /* as version 0.12.0 writes them, without peers */
    cr_assert_eq(witness_holdings_decode(writer_slice(&out), &heard), STATUS_OK);
    holdings.copies.size_bytes--;
    out.used_bytes = 0;
    witness_holdings_encode(&out, &holdings);
    cr_assert_eq(witness_holdings_decode(writer_slice(&out), &heard), STATUS_INVALID);

    /* A row of another table could change nodes or shards by way of a recovery. */
    copies.used_bytes = out.used_bytes = 0;
    meta_row_encode(&copies, &(struct meta_row){ .table = META_TABLE_SHARD, .shard.id = { 1 } });
    witness_holdings_encode(&out, &(struct witness_holdings){ .rows = writer_slice(&copies) });
    cr_assert_eq(witness_holdings_decode(writer_slice(&out), &heard), STATUS_INVALID);
}
