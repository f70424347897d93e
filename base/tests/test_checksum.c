/* Digests against published vectors. */
#include <criterion/criterion.h>

#include "base/checksum.h"

/* Goal: the digests are the published ones, so that files and peers agree for ever. */
Test(checksum, published_vectors)
{
    cr_expect_eq(checksum_xxh3(BYTES_NONE), 0x2D06800538D394C2u);
    cr_expect_eq(checksum_xxh3(BYTES_LITERAL("abc")), 0x78AF5F94892F3950u);
    cr_expect_eq(
        checksum_xxh3_seeded(BYTES_LITERAL("abc"), 0), checksum_xxh3(BYTES_LITERAL("abc")));
    cr_expect_neq(
        checksum_xxh3_seeded(BYTES_LITERAL("abc"), 1), checksum_xxh3(BYTES_LITERAL("abc")));
}
