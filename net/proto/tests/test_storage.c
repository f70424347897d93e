/* Goal: storage's calls are read as they were written, and bytes that lie are refused with `out`
 * untouched. Method: round trips, truncation at every byte, counts and lengths that lie. */
#include <criterion/criterion.h>

#include "net/proto/storage_rpc.h"

static const struct uuid some = { { 1, 2, 3 } };

Test(storage_rpc, append_round_trip_and_truncation)
{
    uint8_t blocks[BLOCK_HEADER_BYTES * 2] = { 7 }, bytes[1024];
    struct storage_append_part part = { .segment = { { 1 }, 2, 3 },
        .owner = { some, 4 },
        .epoch = 2,
        .first = 5,
        .count = 2,
        .lac = 6,
        .base = 7,
        .chain_prev = 8,
        .replica_count = 2,
        .replicas = { some, { { 9 } } },
        .blocks = bytes_make(blocks, sizeof(blocks)) };
    struct storage_append_part got;
    struct writer out = writer_make(bytes, sizeof(bytes));
    uint16_t count = 0;

    storage_parts_encode_begin(&out, 1);
    storage_append_encode_part(&out, &part);
    cr_assert_eq(writer_done(&out), STATUS_OK);
    cr_assert_leq(out.used_bytes, STORAGE_APPEND_PART_BYTES + sizeof(blocks));
    struct reader in = { writer_slice(&out) };
    cr_assert_eq(storage_parts_decode_begin(&in, &count), STATUS_OK);
    cr_assert_eq(count, 1);
    cr_assert_eq(storage_append_decode_part(&in, &got), STATUS_OK);
    cr_assert_eq(reader_left(&in), 0);
    cr_assert(segment_equal(got.segment, part.segment));
    cr_assert(owner_equal(got.owner, part.owner));
    cr_assert_eq(got.first, 5);
    cr_assert_eq(got.count, 2);
    cr_assert_eq(got.lac, 6);
    cr_assert_eq(got.base, 7);
    cr_assert_eq(got.chain_prev, 8);
    cr_assert_eq(got.replica_count, 2);
    cr_assert(uuid_equal(got.replicas[1], part.replicas[1]));
    cr_assert(bytes_equal(got.blocks, part.blocks));
    for (size_t i = 2; i < out.used_bytes; i++) {
        struct reader cut = { bytes_make(bytes + 2, i - 2) };

        got.first = 77;
        cr_assert_neq(storage_append_decode_part(&cut, &got), STATUS_OK);
        cr_assert_eq(got.first, 77);
    }
}

Test(storage_rpc, append_lies)
{
    uint8_t bytes[1024];
    struct storage_append_part part = { .segment = { { 1 }, 2, 3 }, .epoch = 2 }, got;
    const struct {
        uint64_t first;
        uint32_t count;
        size_t blocks_bytes;
    } lies[] = { { 0, 2, BLOCK_HEADER_BYTES * 2 - 1 }, { 0, 0, 1 },
        { UINT64_MAX, 1, BLOCK_HEADER_BYTES }, { 0, UINT32_MAX, BLOCK_HEADER_BYTES } };
    uint8_t blocks[BLOCK_HEADER_BYTES * 2] = { 0 };

    for (size_t i = 0; i < ARRAY_COUNT(lies); i++) {
        struct writer out = writer_make(bytes, sizeof(bytes));

        part.first = lies[i].first;
        part.count = lies[i].count;
        part.blocks = bytes_make(blocks, lies[i].blocks_bytes);
        storage_append_encode_part(&out, &part);
        struct reader in = { writer_slice(&out) };
        cr_assert_eq(storage_append_decode_part(&in, &got), STATUS_INVALID, "lie %zu", i);
    }
    const uint16_t counts[] = { 0, STORAGE_PARTS_MAX + 1, UINT16_MAX };
    for (size_t i = 0; i < ARRAY_COUNT(counts); i++) {
        struct writer out = writer_make(bytes, sizeof(bytes));
        uint16_t count;

        storage_parts_encode_begin(&out, counts[i]);
        struct reader in = { writer_slice(&out) };
        cr_assert_eq(storage_parts_decode_begin(&in, &count), STATUS_INVALID);
    }
}

Test(storage_rpc, the_other_structs)
{
    uint8_t bytes[1024], blocks[BLOCK_HEADER_BYTES] = { 3 };
    struct storage_append_result append = { STATUS_GAP, { { 1 }, 2, 3 }, 4, 5, STORAGE_LIMBO,
        true },
                                 a;
    struct storage_fence_part fence = { { 1 }, 2, { some, 3 }, true, { { 1 }, 2, 4 }, 5, 1,
        { some } },
                              f;
    struct storage_fence_result fenced = { STATUS_OK, { 1 }, 2, 3, 4, 5, 6, STORAGE_CORRUPT, true },
                                g;
    struct storage_read_request read = { { { 1 }, 2, 3 }, 4, 5 }, r;
    struct storage_read_result result = { 1, 9, bytes_make(blocks, sizeof(blocks)) }, s;
    size_t ends[5];
    struct writer out = writer_make(bytes, sizeof(bytes));

    storage_append_result_encode(&out, &append);
    cr_assert_leq(ends[0] = out.used_bytes, STORAGE_RESULT_BYTES);
    storage_fence_encode_part(&out, &fence);
    ends[1] = out.used_bytes;
    storage_fence_result_encode(&out, &fenced);
    cr_assert_leq((ends[2] = out.used_bytes) - ends[1], STORAGE_RESULT_BYTES);
    storage_read_encode(&out, &read);
    ends[3] = out.used_bytes;
    storage_read_result_encode(&out, &result);
    ends[4] = out.used_bytes;
    struct reader in = { writer_slice(&out) };
    cr_assert_eq(storage_append_result_decode(&in, &a), STATUS_OK);
    cr_assert_eq(storage_fence_decode_part(&in, &f), STATUS_OK);
    cr_assert_eq(storage_fence_result_decode(&in, &g), STATUS_OK);
    cr_assert_eq(storage_read_decode(&in, &r), STATUS_OK);
    cr_assert_eq(storage_read_result_decode(&in, &s), STATUS_OK);
    cr_assert_eq(reader_left(&in), 0);
    cr_assert(a.status == STATUS_GAP && a.durable_length == 4 && a.health == STORAGE_LIMBO);
    cr_assert(a.is_nearly_full && a.epoch == 5);
    cr_assert(f.has_segment && f.base == 5 && f.replica_count == 1 && f.segment.seq == 4);
    cr_assert(g.suspect_length == 4 && g.chain == 5 && g.lac_hint == 6 && g.cut_at_boot);
    cr_assert(r.index == 4 && r.bytes_max == 5);
    cr_assert(s.count == 1 && s.durable_length == 9 && bytes_equal(s.blocks, result.blocks));

    /* Every cut is refused. */
    for (size_t i = 0; i < out.used_bytes; i++) {
        struct reader cut = { bytes_make(bytes, i) };
        enum status status = storage_append_result_decode(&cut, &a);

        if (status == STATUS_OK)
            status = storage_fence_decode_part(&cut, &f);
        if (status == STATUS_OK)
            status = storage_fence_result_decode(&cut, &g);
        if (status == STATUS_OK)
            status = storage_read_decode(&cut, &r);
        if (status == STATUS_OK)
            status = storage_read_result_decode(&cut, &s);
        cr_assert_neq(status, STATUS_OK, "%zu", i);
    }
}

/* An unknown status, health or flag, a suspect length below the valid one, a foreign shard. */
Test(storage_rpc, values_out_of_range)
{
    uint8_t bytes[256];
    struct storage_append_result append = { STATUS_OK, { { 1 }, 2, 3 }, 4, 5, STORAGE_CLEAN,
        false },
                                 a;
    struct storage_fence_result fenced = { STATUS_OK, { 1 }, 2, 3, 2, 5, 6, STORAGE_CLEAN, false },
                                g;
    struct storage_fence_part fence = { { 1 }, 2, { some, 3 }, true, { { 2 }, 2, 4 }, 5, 1,
        { some } },
                              f;
    const struct {
        size_t at;
        uint8_t value;
    } bad[] = { { 0, STATUS_COUNT }, { 3, 1 }, { 40, STORAGE_CORRUPT + 1 }, { 41, 2 } };

    for (size_t i = 0; i < ARRAY_COUNT(bad); i++) {
        struct writer out = writer_make(bytes, sizeof(bytes));

        storage_append_result_encode(&out, &append);
        bytes[bad[i].at] = bad[i].value;
        struct reader in = { writer_slice(&out) };
        cr_assert_eq(storage_append_result_decode(&in, &a), STATUS_INVALID, "%zu", i);
    }
    struct writer out = writer_make(bytes, sizeof(bytes));
    storage_fence_result_encode(&out, &fenced);
    struct reader in = { writer_slice(&out) };
    cr_assert_eq(storage_fence_result_decode(&in, &g), STATUS_INVALID);
    out = writer_make(bytes, sizeof(bytes));
    storage_fence_encode_part(&out, &fence);
    in.rest = writer_slice(&out);
    cr_assert_eq(storage_fence_decode_part(&in, &f), STATUS_INVALID);
}
