/* Each kind of field, against bytes that are written out here. */
#include <criterion/criterion.h>

#include "net/proto/fields.h"

struct sample {
    uint64_t wide;
    uint32_t number;
    bool flag, nonzero;
    struct bytes text;
    uint16_t later;
};

static const struct fields_entry sample_fields[] = {
    FIXED_FIELD(sample, wide, 1),
    FIXED_FIELD(sample, number, 4),
    FLAG_FIELD(sample, flag),
    NONZERO_FIELD(sample, nonzero),
    BLOB_FIELD(sample, text, 2),
    LATER_FIELDS,
    FIXED_FIELD(sample, later, 2),
};

static const uint8_t golden[] = { 7, 4, 3, 2, 1, 1, 1, 2, 'a', 'b', 9, 0 };
enum { FLAG_AT = 5, NONZERO_AT = 6, LENGTH_AT = 7, EARLIER_BYTES = 10 };

Test(fields, both_ways_by_one_table)
{
    const struct sample sample = { 7, 0x01020304, true, true, BYTES_LITERAL("ab"), 9 };
    struct sample back = { .wide = UINT64_MAX };
    struct reader in = { bytes_make(golden, sizeof(golden)) };
    uint8_t bytes[sizeof(golden)];
    struct writer out = writer_make(bytes, sizeof(bytes));

    fields_encode(&out, FIELDS(sample_fields), &sample);
    cr_assert_eq(writer_done(&out), STATUS_OK);
    cr_assert(bytes_equal(writer_slice(&out), in.rest));
    cr_assert_eq(fields_decode(&in, FIELDS(sample_fields), &back), STATUS_OK);
    cr_assert_eq(reader_left(&in), 0);
    cr_assert_eq(back.wide, 7);
    cr_assert_eq(back.number, sample.number);
    cr_assert(back.flag);
    cr_assert(bytes_equal(back.text, sample.text));
    cr_assert_eq(back.later, 9);
}

Test(fields, bytes_may_end_only_where_an_earlier_version_did)
{
    for (size_t size_bytes = 0; size_bytes < sizeof(golden); size_bytes++) {
        struct reader in = { bytes_make(golden, size_bytes) };
        struct sample back = { 0 };
        bool is_whole = size_bytes == EARLIER_BYTES;

        cr_assert_eq(fields_decode(&in, FIELDS(sample_fields), &back),
            is_whole ? STATUS_OK : STATUS_INVALID);
        cr_assert_eq(reader_left(&in), is_whole ? 0 : size_bytes);
    }
}

Test(fields, a_flag_and_a_length_are_checked)
{
    for (size_t at = FLAG_AT; at <= LENGTH_AT; at++) {
        uint8_t bytes[sizeof(golden)];
        struct reader in = { bytes_make(bytes, sizeof(bytes)) };
        struct sample back = { 0 };

        memcpy(bytes, golden, sizeof(bytes));
        bytes[at] = 3;
        cr_assert_eq(fields_decode(&in, FIELDS(sample_fields), &back),
            at == NONZERO_AT ? STATUS_OK : STATUS_INVALID);
    }
}
