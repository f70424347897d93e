/* Goal: the journal's bytes are fixed, and no damage passes as something else. Method: golden
 * bytes, round trips of every entry and row, truncation at every byte, every single bit flipped, an
 * earlier life of the volume. */
#include <criterion/criterion.h>

#include "base/text.h"
#include "storage/core/journal_format.h"

static const struct uuid id = { { 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16 } };

static alignas(8) uint8_t page[JOURNAL_PAGE_BYTES];

Test(journal_format, head)
{
    struct journal_head head = { .cluster = id,
        .node = { { 2 } },
        .disk = { { 3 } },
        .volume = { { 4 } },
        .number = 5,
        .generation = 6,
        .bytes = MIB(1) },
                        got;
    char hex[193];

    journal_format_head_encode(&head, page);
    text_hex(page, 96, false, hex);
    cr_assert_str_eq(hex, "544d515601000000"
                          "0102030405060708090a0b0c0d0e0f10"
                          "02000000000000000000000000000000"
                          "03000000000000000000000000000000"
                          "04000000000000000000000000000000"
                          "0500000000000000"
                          "0600000000000000"
                          "0000100000000000");
    cr_assert_eq(journal_format_head_decode(bytes_make(page, sizeof(page)), &got), STATUS_OK);
    cr_assert(uuid_equal(got.disk, head.disk));
    cr_assert_eq(got.generation, 6);
    cr_assert_eq(got.bytes, MIB(1));
    cr_assert_eq(
        journal_format_head_decode(bytes_make(page, sizeof(page) - 1), &got), STATUS_INVALID);
    for (size_t bit = 0; bit < sizeof(page) * 8; bit += bit < 1024 ? 1 : 211) {
        page[bit / 8] ^= (uint8_t)(1u << bit % 8);
        cr_assert_neq(journal_format_head_decode(bytes_make(page, sizeof(page)), &got), STATUS_OK);
        page[bit / 8] ^= (uint8_t)(1u << bit % 8);
    }
    head.bytes = 4096; /* too small for anything */
    journal_format_head_encode(&head, page);
    cr_assert_eq(journal_format_head_decode(bytes_make(page, sizeof(page)), &got), STATUS_CORRUPT);
}

static const uint8_t a_block[BLOCK_HEADER_BYTES] = { 7, 8, 9 };

static const struct journal_entry entries[] = {
    { .type = JOURNAL_SEGMENT,
        .segment = { { 1 }, 2, 3 },
        .base = 4,
        .replica_count = 2,
        .replicas = { { { 5 } }, { { 6 } } } },
    { .type = JOURNAL_FENCE, .fence = { .shard = { 7 }, .epoch = 8, .owner = { { { 9 } }, 10 } } },
    { .type = JOURNAL_APPEND,
        .segment = { { 1 }, 2, 3 },
        .durable_upto = 11,
        .lac = 12,
        .first = 13,
        .base = 4,
        .count = 1,
        .blocks = { a_block, sizeof(a_block) } },
    { .type = JOURNAL_APPEND, .segment = { { 1 }, 2, 3 }, .lac = 14, .first = 14, .base = 4 },
    { .type = JOURNAL_SEALED, .segment = { { 1 }, 2, 3 }, .length = 15, .seal_index = 16 },
    { .type = JOURNAL_TRIM, .segment = { { 1 }, 2, 3 }, .first = 17 },
    { .type = JOURNAL_MARK,
        .segment = { { 1 }, 2, 3 },
        .length = 18,
        .suspect_length = 19,
        .health = 2,
        .is_cut = true },
};

static size_t encode_all(uint8_t *out, size_t size_bytes, uint32_t seed)
{
    struct writer writer = writer_make(out, size_bytes);

    for (size_t i = 0; i < ARRAY_COUNT(entries); i++)
        journal_format_entry_encode(&writer, seed, &entries[i]);
    cr_assert_eq(writer_done(&writer), STATUS_OK);
    return writer.used_bytes;
}

Test(journal_format, entries)
{
    static uint8_t bytes[2048];
    size_t size_bytes = encode_all(bytes, sizeof(bytes), 99);
    struct reader in = { bytes_make(bytes, size_bytes) };
    struct journal_entry got;
    char hex[129];

    text_hex(bytes, 61, false, hex);
    cr_assert_str_eq(hex, "020000004d00000000000000" /* type, fields, tail */ "4bdd2936"
                          "0100000000000000"
                          "0200000000000000"
                          "03000000"
                          "0400000000000000"
                          "02"
                          "05000000000000000000000000000000");
    for (size_t i = 0; i < ARRAY_COUNT(entries); i++) {
        const struct journal_entry *want = &entries[i];

        cr_assert_eq(journal_format_entry_decode(&in, 99, &got), STATUS_OK, "entry %zu", i);
        cr_assert_eq(got.type, want->type);
        cr_assert(segment_equal(got.segment, want->segment));
        cr_assert(owner_equal(got.fence.owner, want->fence.owner));
        cr_assert(bytes_equal(got.blocks, want->blocks));
        cr_assert(got.first == want->first && got.lac == want->lac && got.base == want->base);
        cr_assert(got.count == want->count && got.durable_upto == want->durable_upto);
        cr_assert(got.fence.epoch == want->fence.epoch &&
                  got.fence.shard.value == want->fence.shard.value);
        cr_assert(got.length == want->length && got.seal_index == want->seal_index);
        cr_assert(got.suspect_length == want->suspect_length && got.health == want->health);
        cr_assert(got.is_cut == want->is_cut && got.replica_count == want->replica_count);
        cr_assert(uuid_equal(got.replicas[1], want->replicas[1]));
    }
    cr_assert_eq(reader_left(&in), 0);

    /* Another seed, any cut, any bit of what its crc covers. */
    in.rest = bytes_make(bytes, size_bytes);
    cr_assert_eq(journal_format_entry_decode(&in, 98, &got), STATUS_CORRUPT);
    size_t first_bytes = 77;
    for (size_t i = 0; i < first_bytes; i++) {
        in.rest = bytes_make(bytes, i);
        cr_assert_neq(journal_format_entry_decode(&in, 99, &got), STATUS_OK);
    }
    for (size_t bit = 0; bit < first_bytes * 8; bit++) {
        bytes[bit / 8] ^= (uint8_t)(1u << bit % 8);
        in.rest = bytes_make(bytes, size_bytes);
        cr_assert_neq(journal_format_entry_decode(&in, 99, &got), STATUS_OK, "bit %zu", bit);
        bytes[bit / 8] ^= (uint8_t)(1u << bit % 8);
    }
}

/* A commit is whole or it is not: every bit counts, padding too; an earlier life does not validate.
 */
Test(journal_format, commit)
{
    static alignas(8) uint8_t bytes[3 * JOURNAL_PAGE_BYTES];
    uint32_t seed = journal_format_seed(id, 7);
    size_t body = encode_all(bytes + JOURNAL_COMMIT_HEADER_BYTES, 4000, seed);
    struct journal_commit commit = { .seq = 3,
        .previous_seq = 2,
        .last_durable_seq = 2,
        .generation = 7,
        .incarnation = 4,
        .position = 8192,
        .entry_count = ARRAY_COUNT(entries),
        .body_bytes = (uint32_t)body },
                          got;
    struct bytes found;
    char hex[161];

    memset(bytes + JOURNAL_PAGE_BYTES, 0xEE, 2 * JOURNAL_PAGE_BYTES);
    journal_format_commit_seal(bytes, seed, &commit);
    text_hex(bytes, 76, false, hex);
    cr_assert_str_eq(hex, "544d514301000000"
                          "0300000000000000"
                          "0200000000000000"
                          "0200000000000000"
                          "0700000000000000"
                          "0400000000000000"
                          "0020000000000000"
                          "07000000"
                          "1b020000"
                          "0000000000000000"
                          "00000000");
    struct bytes all = bytes_make(bytes, sizeof(bytes));
    cr_assert_eq(journal_format_commit_decode(all, seed, 7, 8192, &got, &found), STATUS_OK);
    cr_assert_eq(found.size_bytes, body);
    cr_assert_eq(got.last_durable_seq, 2);
    cr_assert_eq(journal_format_commit_decode(all, seed, 7, 4096, &got, &found), STATUS_CORRUPT,
        "written elsewhere");
    cr_assert_eq(journal_format_commit_decode(all, seed, 8, 8192, &got, &found), STATUS_INVALID);
    cr_assert_eq(
        journal_format_commit_decode(all, journal_format_seed(id, 8), 7, 8192, &got, &found),
        STATUS_CORRUPT, "an earlier life");
    cr_assert_eq(journal_format_commit_decode(
                     bytes_make(bytes, JOURNAL_PAGE_BYTES - 1), seed, 7, 8192, &got, &found),
        STATUS_CORRUPT);
    for (size_t i = 0; i < JOURNAL_COMMIT_HEADER_BYTES; i++)
        cr_assert_neq(
            journal_format_commit_decode(bytes_make(bytes, i), seed, 7, 8192, &got, &found),
            STATUS_OK);
    for (size_t bit = 0; bit < JOURNAL_PAGE_BYTES * 8; bit++) {
        bytes[bit / 8] ^= (uint8_t)(1u << bit % 8);
        cr_assert_neq(journal_format_commit_decode(all, seed, 7, 8192, &got, &found), STATUS_OK);
        bytes[bit / 8] ^= (uint8_t)(1u << bit % 8);
    }
}

Test(journal_format, rows)
{
    static uint8_t bytes[1024];
    struct writer out = writer_make(bytes, sizeof(bytes));
    struct journal_table table = { true, 1, 1, 1 }, table_got;
    struct journal_volume_row volume = { 1, 2, id, MIB(1), 4096, 8192 }, volume_got;
    struct journal_fence_row fence = { { 1 }, 2, { id, 3 } }, fence_got;
    struct journal_segment_row segment = { .segment = { { 1 }, 2, 3 },
        .base = 4,
        .replica_count = 1,
        .replicas = { id },
        .first = 5,
        .first_chain = 6,
        .length = 7,
        .chain = 8,
        .suspect_length = 9,
        .lac = 10,
        .sealed_length = 11,
        .seal_index = 12,
        .health = 1,
        .is_cut = true },
                               segment_got;

    journal_rows_table_encode(&out, &table);
    size_t start = out.used_bytes;
    journal_rows_volume_encode(&out, &volume);
    cr_assert_eq(out.used_bytes - start, JOURNAL_VOLUME_ROW_BYTES);
    journal_rows_fence_encode(&out, &fence);
    journal_rows_segment_encode(&out, &segment);
    cr_assert_eq(out.used_bytes - start,
        JOURNAL_VOLUME_ROW_BYTES + JOURNAL_FENCE_ROW_BYTES + JOURNAL_SEGMENT_ROW_BYTES);
    struct reader in = { writer_slice(&out) };
    cr_assert_eq(journal_rows_table_decode(&in, &table_got), STATUS_OK);
    cr_assert(table_got.is_unverified);
    cr_assert_eq(journal_rows_volume_decode(&in, &volume_got), STATUS_OK);
    cr_assert(volume_got.footer_bytes == 8192 && uuid_equal(volume_got.volume, id));
    cr_assert_eq(journal_rows_fence_decode(&in, &fence_got), STATUS_OK);
    cr_assert(owner_equal(fence_got.owner, fence.owner));
    cr_assert_eq(journal_rows_segment_decode(&in, &segment_got), STATUS_OK);
    cr_assert(segment_got.chain == 8 && segment_got.lac == 10 && segment_got.is_cut);
    cr_assert(segment_got.sealed_length == 11 && segment_got.first_chain == 6);
    for (size_t i = 0; i < out.used_bytes; i++) { /* counts that lie, and every cut */
        in.rest = bytes_make(bytes, i);
        cr_assert_eq(journal_rows_table_decode(&in, &table_got), STATUS_INVALID);
    }
    segment.first = 8; /* above its length */
    out = writer_make(bytes, sizeof(bytes));
    journal_rows_segment_encode(&out, &segment);
    in.rest = writer_slice(&out);
    cr_assert_eq(journal_rows_segment_decode(&in, &segment_got), STATUS_INVALID);
}

Test(journal_format, footer)
{
    static uint8_t bytes[256];
    struct writer out = writer_make(bytes, sizeof(bytes));
    struct journal_footer footer = { 2, 3, id, 1 }, footer_got;
    struct journal_run run = { { { 1 }, 2, 3 }, 4, 2 }, run_got;
    struct volume_row item = { 5, 6, 7 }, item_got;

    journal_rows_footer_encode(&out, &footer);
    journal_rows_run_encode(&out, &run);
    journal_rows_block_encode(&out, &item);
    journal_rows_block_encode(&out, &item);
    struct reader in = { writer_slice(&out) };
    cr_assert_eq(journal_rows_footer_decode(&in, &footer_got), STATUS_OK);
    cr_assert_eq(journal_rows_run_decode(&in, &run_got), STATUS_OK);
    cr_assert_eq(journal_rows_block_decode(&in, &item_got), STATUS_OK);
    cr_assert(footer_got.next_generation == 3 && run_got.first == 4 && item_got.chain == 7);
    in.rest = bytes_make(bytes, out.used_bytes - VOLUME_ROW_BYTES);
    cr_assert_eq(journal_rows_footer_decode(&in, &footer_got), STATUS_OK);
    cr_assert_eq(journal_rows_run_decode(&in, &run_got), STATUS_INVALID, "fewer items than said");
    in.rest = bytes_make(bytes, 33);
    cr_assert_eq(journal_rows_footer_decode(&in, &footer_got), STATUS_INVALID);
}
