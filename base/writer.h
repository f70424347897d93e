/* A bounded cursor for encoding. Running over sets `failed` and writes nothing more, so an encoder
 * checks once, at its end, with writer_done(). LE is our own formats, BE is RocketMQ's remoting. */
#pragma once

#include "base/bytes.h"
#include "base/status.h"

struct writer {
    uint8_t *base; /* borrowed */
    size_t size_bytes;
    size_t used_bytes;
    bool failed;
};

static inline struct writer writer_make(void *base, size_t size_bytes)
{
    return (struct writer){ (uint8_t *)base, size_bytes, 0, false };
}

static inline struct bytes writer_slice(const struct writer *out)
{
    return bytes_make(out->base, out->used_bytes);
}

/* STATUS_TOO_LARGE if anything did not fit. */
static inline MUST_USE enum status writer_done(const struct writer *out)
{
    return out->failed ? STATUS_TOO_LARGE : STATUS_OK;
}

/* Space for `size_bytes` to be filled by the caller, or NULL (and failed). */
static inline void *writer_reserve(struct writer *out, size_t size_bytes)
{
    if (out->failed || size_bytes > out->size_bytes - out->used_bytes) {
        out->failed = true;
        return NULL;
    }
    void *space = out->base + out->used_bytes;
    out->used_bytes += size_bytes;
    return space;
}

static inline void writer_copy(struct writer *out, const void *from, size_t size_bytes)
{
    void *space = writer_reserve(out, size_bytes);

    /* A test of `space` would make gcc assume that `base` can be NULL, and warn in LTO builds. */
    if (!out->failed && size_bytes > 0)
        memcpy(space, from, size_bytes);
}

static inline void writer_bytes(struct writer *out, struct bytes slice)
{
    writer_copy(out, slice.base, slice.size_bytes);
}

#define WRITER_NUMBER(name, type, swap)                                                            \
    static inline void writer_##name(struct writer *out, type value)                               \
    {                                                                                              \
        type wire = (type)swap(value);                                                             \
                                                                                                   \
        writer_copy(out, &wire, sizeof(wire));                                                     \
    }
WRITER_NUMBER(u8, uint8_t, )
WRITER_NUMBER(u16_le, uint16_t, )
WRITER_NUMBER(u32_le, uint32_t, )
WRITER_NUMBER(u64_le, uint64_t, )
WRITER_NUMBER(u16_be, uint16_t, __builtin_bswap16)
WRITER_NUMBER(u32_be, uint32_t, __builtin_bswap32)
WRITER_NUMBER(u64_be, uint64_t, __builtin_bswap64)
#undef WRITER_NUMBER

/* Fills in what was not known when it was written: `at` counts from the writer's base. */
static inline void writer_patch_u32_le(struct writer *out, size_t at, uint32_t value)
{
    if (!out->failed)
        memcpy(out->base + at, &value, sizeof(value)); /* little endian, as all we run on */
}

static inline void writer_varint(struct writer *out, uint64_t value)
{
    if (value < 0x80) {
        writer_u8(out, (uint8_t)value);
        return;
    }
    size_t size_bytes = (64 + 6 - (size_t)__builtin_clzll(value)) / 7;
    uint8_t *at = (uint8_t *)writer_reserve(out, size_bytes);
    if (at == NULL)
        return;
    for (; value >= 0x80; value >>= 7)
        *at++ = (uint8_t)(value | 0x80);
    *at = (uint8_t)value;
}

/* A varint length, then the bytes: reader_blob() reads it. */
static inline void writer_blob(struct writer *out, struct bytes slice)
{
    writer_varint(out, slice.size_bytes);
    writer_bytes(out, slice);
}
