/* The instruction and the table against published vectors and each other. */
#include <criterion/criterion.h>

#include "base/checksum.h"
#include "base/prng.h"

/* RFC 3720, appendix B.4, and the usual check value. */
Test(crc32c, published_vectors)
{
    uint8_t rows[4][32];
    static const uint32_t expected[] = { 0x8A9136AA, 0x62A8AB43, 0x46DD794E, 0x113FDB5C };

    for (size_t i = 0; i < 32; i++) {
        rows[0][i] = 0;
        rows[1][i] = 0xFF;
        rows[2][i] = (uint8_t)i;
        rows[3][i] = (uint8_t)(31 - i);
    }
    for (size_t i = 0; i < ARRAY_COUNT(expected); i++) {
        cr_expect_eq(crc32c(0, rows[i], 32), expected[i], "row %zu", i);
        cr_expect_eq(checksum_crc32c_portable(0, rows[i], 32), expected[i], "row %zu", i);
    }
    cr_expect_eq(crc32c(0, "123456789", 9), 0xE3069283);
    cr_expect_eq(crc32c(0, NULL, 0), 0);
    cr_expect_eq(checksum_crc32c_portable(0, NULL, 0), 0);
}

/* Goal: instruction and table agree at any start, length and split; a flipped bit shows. */
Test(crc32c, both_ways_agree_and_parts_add_up)
{
    uint8_t data[2600]; /* above 768 bytes there are lanes */
    struct prng prng;

    prng_init(&prng, 2);
    prng_fill(&prng, data, sizeof(data));
    for (unsigned round = 0; round < 5000; round++) {
        size_t start = (size_t)prng_below(&prng, 16);
        size_t size_bytes = (size_t)prng_below(&prng, sizeof(data) - start) + 1;
        size_t split = (size_t)prng_below(&prng, size_bytes);
        uint32_t whole = crc32c(0, data + start, size_bytes);
        uint32_t first = crc32c(0, data + start, split);

        cr_assert_eq(checksum_crc32c_portable(0, data + start, size_bytes), whole);
        cr_assert_eq(crc32c(first, data + start + split, size_bytes - split), whole);
        uint8_t *flipped = data + start + prng_below(&prng, size_bytes);
        *flipped ^= (uint8_t)(1u << prng_below(&prng, 8));
        cr_assert_neq(crc32c(0, data + start, size_bytes), whole);
    }
}
