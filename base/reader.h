/* A checked cursor over foreign bytes: every read fails with INVALID instead of running over.
 * `out` is untouched on failure. LE is our own formats, BE is RocketMQ's remoting. */
#pragma once

#include "base/bytes.h"
#include "base/status.h"

struct reader {
    struct bytes rest;
};

static inline size_t reader_left(const struct reader *in)
{
    return in->rest.size_bytes;
}

static inline MUST_USE enum status reader_bytes(
    struct reader *in, size_t size_bytes, struct bytes *out)
{
    if (size_bytes > in->rest.size_bytes)
        return STATUS_INVALID;
    *out = bytes_make(in->rest.base, size_bytes);
    in->rest.base += size_bytes;
    in->rest.size_bytes -= size_bytes;
    return STATUS_OK;
}

static inline MUST_USE enum status reader_copy(struct reader *in, void *out, size_t size_bytes)
{
    struct bytes slice;

    TRY(reader_bytes(in, size_bytes, &slice));
    if (size_bytes > 0)
        memcpy(out, slice.base, size_bytes);
    return STATUS_OK;
}

#define READER_NUMBER(name, type, swap)                                                            \
    static inline MUST_USE enum status reader_##name(struct reader *in, type *out)                 \
    {                                                                                              \
        type value;                                                                                \
                                                                                                   \
        TRY(reader_copy(in, &value, sizeof(value)));                                               \
        *out = (type)swap(value);                                                                  \
        return STATUS_OK;                                                                          \
    }
READER_NUMBER(u8, uint8_t, )
READER_NUMBER(u16_le, uint16_t, )
READER_NUMBER(u32_le, uint32_t, )
READER_NUMBER(u64_le, uint64_t, )
READER_NUMBER(u16_be, uint16_t, __builtin_bswap16)
READER_NUMBER(u32_be, uint32_t, __builtin_bswap32)
READER_NUMBER(u64_be, uint64_t, __builtin_bswap64)
#undef READER_NUMBER

/* LEB128, at most 10 bytes, no overlong forms beyond that. */
static inline MUST_USE enum status reader_varint(struct reader *in, uint64_t *out)
{
    const uint8_t *at = in->rest.base;
    size_t left_bytes = in->rest.size_bytes, count = 1;

    if (left_bytes == 0)
        return STATUS_INVALID;
    uint64_t value = at[0];
    if (value >= 0x80) {
        size_t count_max = u64_min(left_bytes, 10);

        do {
            if (count == count_max)
                return STATUS_INVALID;
            /* The 1 takes back the top bit of the byte before. */
            value += ((uint64_t)at[count] - 1) << 7 * count;
        } while (at[count++] >= 0x80);
        if (count == 10 && at[9] > 1)
            return STATUS_INVALID;
    }
    in->rest = (struct bytes){ at + count, left_bytes - count };
    *out = value;
    return STATUS_OK;
}

/* A varint length, refused above `limit_bytes`, then that many bytes. */
static inline MUST_USE enum status reader_blob(
    struct reader *in, size_t limit_bytes, struct bytes *out)
{
    struct reader probe = *in;
    uint64_t size_bytes;

    TRY(reader_varint(&probe, &size_bytes));
    if (size_bytes > limit_bytes)
        return STATUS_INVALID;
    TRY(reader_bytes(&probe, (size_t)size_bytes, out));
    *in = probe;
    return STATUS_OK;
}
