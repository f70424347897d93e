/* See crc32.h. */
#include "net/crc32.h"

#include <zlib.h>

uint32_t crc32_ieee(struct bytes data)
{
    return (uint32_t)crc32(0, data.base, (uInt)data.size_bytes);
}
