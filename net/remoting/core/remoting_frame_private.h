/* The decoder and the encoder of frames share these definitions. */
#pragma once

#include "net/remoting/core/remoting_frame.h"

#define FORM_JSON        0u
#define FORM_BINARY      1u
#define ESCAPE_BYTES     6u /* \u0001 */
#define EACH_BYTE(value) (UINT64_C(0x0101010101010101) * (value))

/* Returns a word in which the lowest set bit is in the first quote or backslash of `word`, or 0. */
static inline uint64_t json_special_bits(uint64_t word)
{
    static_assert(__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__, "the first byte is the lowest");
    uint64_t quotes = word ^ EACH_BYTE('"'), slashes = word ^ EACH_BYTE('\\');

    return ((quotes - EACH_BYTE(1)) | (slashes - EACH_BYTE(1))) & ~word & EACH_BYTE(0x80);
}
