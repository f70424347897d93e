/* Goal: the checksum is that of zlib, for every size and alignment. Method: compare the two. */
#include <criterion/criterion.h>
#include <zlib.h>

#include "net/crc32.h"

Test(crc32, equals_that_of_zlib)
{
    static uint8_t data[1200];

    for (size_t i = 0; i < sizeof(data); i++)
        data[i] = (uint8_t)(i * i * 31 >> 3);
    for (size_t skip = 0; skip < 3; skip++) {
        for (uInt size = 0; size <= sizeof(data) - skip; size++)
            cr_assert_eq(crc32_ieee(bytes_make(data + skip, size)), crc32(0, data + skip, size),
                "%u bytes", size);
    }
}
