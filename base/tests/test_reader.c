/* Both cursors: round trips, truncations, lies. */
#include <criterion/criterion.h>

#include "base/prng.h"
#include "base/reader.h"
#include "base/writer.h"

#define BUFFER_BYTES 512

struct sample {
    uint8_t u8;
    uint16_t u16_le, u16_be;
    uint32_t u32_le, u32_be;
    uint64_t u64_le, u64_be, varint;
    int64_t i64_le;
    uint8_t blob[40];
    size_t blob_bytes;
};

static void sample_draw(struct prng *prng, struct sample *sample)
{
    prng_fill(prng, sample, sizeof(*sample));
    sample->varint >>= prng_below(prng, 64);
    sample->blob_bytes = (size_t)prng_below(prng, sizeof(sample->blob) + 1);
}

static void sample_write(struct writer *out, const struct sample *sample)
{
    writer_u8(out, sample->u8);
    writer_u16_le(out, sample->u16_le);
    writer_u16_be(out, sample->u16_be);
    writer_u32_le(out, sample->u32_le);
    writer_u32_be(out, sample->u32_be);
    writer_u64_le(out, sample->u64_le);
    writer_u64_be(out, sample->u64_be);
    writer_u64_le(out, (uint64_t)sample->i64_le);
    writer_varint(out, sample->varint);
    writer_blob(out, bytes_make(sample->blob, sample->blob_bytes));
}

static enum status sample_read(struct reader *in, struct sample *sample)
{
    struct bytes blob;

    TRY(reader_u8(in, &sample->u8));
    TRY(reader_u16_le(in, &sample->u16_le));
    TRY(reader_u16_be(in, &sample->u16_be));
    TRY(reader_u32_le(in, &sample->u32_le));
    TRY(reader_u32_be(in, &sample->u32_be));
    TRY(reader_u64_le(in, &sample->u64_le));
    TRY(reader_u64_be(in, &sample->u64_be));
    TRY(reader_u64_le(in, (uint64_t *)&sample->i64_le));
    TRY(reader_varint(in, &sample->varint));
    TRY(reader_blob(in, sizeof(sample->blob), &blob));
    sample->blob_bytes = blob.size_bytes;
    memcpy(sample->blob, blob.base, blob.size_bytes);
    return STATUS_OK;
}

/* Goal: what is written is read back; every shorter input is refused, every smaller space is too
 * large, and neither touches a byte outside (which the sanitizer build checks). */
Test(reader, round_trip_and_every_truncation)
{
    struct prng prng;

    prng_init(&prng, 1);
    for (unsigned round = 0; round < 200; round++) {
        uint8_t buffer[BUFFER_BYTES];
        struct sample sample;
        struct sample back;
        struct writer out = writer_make(buffer, sizeof(buffer));

        sample_draw(&prng, &sample);
        sample_write(&out, &sample);
        cr_assert_eq(writer_done(&out), STATUS_OK);
        size_t full_bytes = out.used_bytes;
        struct reader in = { writer_slice(&out) };
        memcpy(&back, &sample, sizeof(back)); /* what lies behind the blob is not encoded */
        cr_assert_eq(sample_read(&in, &back), STATUS_OK);
        cr_assert_eq(reader_left(&in), 0);
        cr_assert_eq(memcmp(&back, &sample, sizeof(back)), 0);

        for (size_t cut_bytes = 0; cut_bytes < full_bytes; cut_bytes++) {
            uint8_t small[BUFFER_BYTES];
            struct reader short_in = { bytes_make(buffer, cut_bytes) };
            struct writer short_out = writer_make(small, cut_bytes);

            cr_assert_eq(sample_read(&short_in, &back), STATUS_INVALID);
            sample_write(&short_out, &sample);
            cr_assert_eq(writer_done(&short_out), STATUS_TOO_LARGE);
            cr_assert_leq(short_out.used_bytes, cut_bytes);
            cr_assert_eq(memcmp(small, buffer, short_out.used_bytes), 0);
        }
    }
}

Test(reader, known_bytes)
{
    uint8_t buffer[32];
    struct writer out = writer_make(buffer, sizeof(buffer));
    static const uint8_t expected[] = { 0x02, 0x01, 0x01, 0x02, 0x04, 0x03, 0x02, 0x01, 0x01, 0x02,
        0x03, 0x04, 0xAC, 0x02 };

    writer_u16_le(&out, 0x0102);
    writer_u16_be(&out, 0x0102);
    writer_u32_le(&out, 0x01020304);
    writer_u32_be(&out, 0x01020304);
    writer_varint(&out, 300);
    cr_expect(bytes_equal(writer_slice(&out), bytes_make(expected, sizeof(expected))));
}

Test(reader, varints_at_their_limits)
{
    static const struct {
        const char *text;
        size_t size_bytes;
        enum status status;
        uint64_t value;
    } rows[] = {
        { "\x00", 1, STATUS_OK, 0 },
        { "\x7F", 1, STATUS_OK, 127 },
        { "\x80\x01", 2, STATUS_OK, 128 },
        { "\xFF\xFF\xFF\xFF\xFF\xFF\xFF\xFF\xFF\x01", 10, STATUS_OK, UINT64_MAX },
        { "\xFF\xFF\xFF\xFF\xFF\xFF\xFF\xFF\xFF\x02", 10, STATUS_INVALID, 42 },
        { "\x80\x80\x80\x80\x80\x80\x80\x80\x80\x80\x00", 11, STATUS_INVALID, 42 },
        { "\x80", 1, STATUS_INVALID, 42 },
        { "", 0, STATUS_INVALID, 42 },
    };

    for (size_t i = 0; i < ARRAY_COUNT(rows); i++) {
        struct reader in = { bytes_make(rows[i].text, rows[i].size_bytes) };
        uint64_t value = 42; /* untouched on failure */

        cr_expect_eq(reader_varint(&in, &value), rows[i].status, "row %zu", i);
        cr_expect_eq(value, rows[i].value, "row %zu", i);
    }
}

Test(reader, a_blob_that_lies_is_refused_and_nothing_is_consumed)
{
    static const struct {
        const char *text;
        size_t size_bytes;
    } rows[] = {
        { "\x05"
          "abcd",
            5 }, /* longer than what is there */
        { "\x04"
          "abcd",
            5 }, /* above the limit of 3 */
        { "\xFF\xFF\xFF\xFF\xFF\xFF\xFF\xFF\xFF\x01"
          "ab",
            12 }, /* would wrap around */
    };

    for (size_t i = 0; i < ARRAY_COUNT(rows); i++) {
        struct reader in = { bytes_make(rows[i].text, rows[i].size_bytes) };
        struct bytes out = BYTES_LITERAL("kept");

        cr_expect_eq(reader_blob(&in, i == 0 ? 100 : 3, &out), STATUS_INVALID, "row %zu", i);
        cr_expect_eq(reader_left(&in), rows[i].size_bytes);
        cr_expect(bytes_equal_text(out, "kept"));
    }
    struct reader in = { BYTES_LITERAL("\x03"
                                       "abc") };
    struct bytes out;
    cr_expect_eq(reader_blob(&in, 3, &out), STATUS_OK);
    cr_expect(bytes_equal_text(out, "abc"));
}

Test(writer, a_failed_writer_writes_nothing_more)
{
    uint8_t buffer[4] = { 9, 9, 9, 9 };
    struct writer out = writer_make(buffer, sizeof(buffer));

    writer_u64_le(&out, 1);
    writer_u8(&out, 1); /* would fit */
    cr_expect_eq(writer_done(&out), STATUS_TOO_LARGE);
    cr_expect_eq(out.used_bytes, 0);
    cr_expect_eq(buffer[0], 9);
    cr_expect_null(writer_reserve(&out, 0));
}
