/* Goal: a block is read as it was written, its bytes are fixed, and no damage or lie passes.
 * Method: golden bytes, truncation at every byte, every single bit flipped, fields that lie. */
#include "net/proto/block.h"

#include <criterion/criterion.h>

#include "base/checksum.h"
#include "base/text.h"

static const struct block_header example = {
    .codec = BLOCK_CODEC_NONE,
    .segment = { { 0x0102030405060708u }, 9, 10 },
    .record_count = 3,
    .index = 11,
    .base = 12,
    .lac = 13,
    .first_time_ms = 14,
    .last_time_ms = 15,
    .raw_bytes = 5,
    .payload_bytes = 5,
    .raw_crc = 0x11223344,
};

static size_t make(uint8_t out[256], struct block_header header)
{
    memcpy(out + BLOCK_HEADER_BYTES, "hello", 5);
    header.payload_crc = crc32c(0, "hello", 5);
    header.chain = block_chain(0x55, &header);
    block_header_encode(&header, out);
    return BLOCK_HEADER_BYTES + 5;
}

Test(block, golden_bytes)
{
    uint8_t bytes[256];
    char hex[2 * BLOCK_HEADER_BYTES + 1];

    make(bytes, example);
    text_hex(bytes, BLOCK_HEADER_BYTES, false, hex);
    cr_assert_str_eq(hex, "544d5142010070000807060504030201"
                          "0900000000000000"
                          "0a000000"
                          "03000000"
                          "0b00000000000000"
                          "0c00000000000000"
                          "0d00000000000000"
                          "0e00000000000000"
                          "0f00000000000000"
                          "05000000"
                          "05000000"
                          "4cbb719a"
                          "7247b1f8"
                          "44332211"
                          "00000000000000000000000000000000"
                          "a24f993a");
}

Test(block, round_trip_and_neighbours)
{
    uint8_t bytes[256];
    struct block_header header;
    size_t block_bytes;
    size_t size_bytes = make(bytes, example);

    memset(bytes + size_bytes, 0xEE, sizeof(bytes) - size_bytes);
    cr_assert_eq(block_verify(bytes_make(bytes, sizeof(bytes)), &header, &block_bytes), STATUS_OK);
    cr_assert_eq(block_bytes, size_bytes);
    cr_assert(segment_equal(header.segment, example.segment));
    cr_assert_eq(header.lac, 13);
    cr_assert_eq(header.last_time_ms, 15);
    cr_assert_eq(header.chain, block_chain(0x55, &header));
}

Test(block, no_damage_passes)
{
    uint8_t bytes[256];
    struct block_header header;
    size_t block_bytes;
    size_t size_bytes = make(bytes, example);

    for (size_t i = 0; i < size_bytes; i++)
        cr_assert_neq(block_verify(bytes_make(bytes, i), &header, &block_bytes), STATUS_OK);
    for (size_t bit = 0; bit < size_bytes * 8; bit++) {
        bytes[bit / 8] ^= (uint8_t)(1u << bit % 8);
        cr_assert_neq(
            block_verify(bytes_make(bytes, size_bytes), &header, &block_bytes), STATUS_OK);
        bytes[bit / 8] ^= (uint8_t)(1u << bit % 8);
    }
    cr_assert_eq(block_verify(bytes_make(bytes, size_bytes), &header, &block_bytes), STATUS_OK);
}

/* The chain covers what all replicas share, and nothing that differs between them. */
Test(block, chain_covers_what_is_shared)
{
    struct block_header other = example;
    uint32_t chain = block_chain(1, &example);

    other.lac = other.first_time_ms = other.last_time_ms = 99;
    cr_assert_eq(block_chain(1, &other), chain);
    cr_assert_neq(block_chain(2, &example), chain);
#define DIFFERS(field)                                                                             \
    other = example;                                                                               \
    other.field++;                                                                                 \
    cr_assert_neq(block_chain(1, &other), chain, #field)
    DIFFERS(segment.shard.value);
    DIFFERS(segment.epoch);
    DIFFERS(segment.seq);
    DIFFERS(index);
    DIFFERS(record_count);
    DIFFERS(base);
    DIFFERS(raw_bytes);
    DIFFERS(payload_bytes);
    DIFFERS(payload_crc);
#undef DIFFERS
}

Test(block, lies_are_refused)
{
    struct block_header header, lie = example;
    uint8_t bytes[256];
    const struct {
        struct block_header change;
        enum status status;
    } cases[] = {
        { { .raw_bytes = BLOCK_RAW_BYTES_MAX + 1, .payload_bytes = 5 }, STATUS_TOO_LARGE },
        { { .raw_bytes = 5, .payload_bytes = BLOCK_BYTES_MAX }, STATUS_TOO_LARGE },
        { { .raw_bytes = 6, .payload_bytes = 5 }, STATUS_INVALID },
        { { .raw_bytes = 6, .payload_bytes = 5, .codec = BLOCK_CODEC_ZSTD }, STATUS_OK },
        { { .raw_bytes = 5, .payload_bytes = 5, .codec = 4 }, STATUS_VERSION },
        { { .raw_bytes = 6, .payload_bytes = 5, .codec = BLOCK_CODEC_DICTIONARY }, STATUS_INVALID },
        { { .raw_bytes = 5, .payload_bytes = 5, .index = 1, .older_carrier = 2 }, STATUS_INVALID },
        { { .raw_bytes = 5, .payload_bytes = 5, .index = UINT64_MAX }, STATUS_INVALID },
        { { .raw_bytes = 5, .payload_bytes = 5, .index = 9, .base = UINT64_MAX - 8 },
            STATUS_INVALID },
    };

    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        lie = cases[i].change;
        block_header_encode(&lie, bytes);
        cr_assert_eq(block_header_decode(bytes_make(bytes, BLOCK_HEADER_BYTES), &header),
            cases[i].status, "case %zu", i);
    }
}
