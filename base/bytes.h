/* A borrowed slice of bytes. It never owns what it points at. */
#pragma once

#include <string.h>

#include "base/base.h"

struct bytes {
    const uint8_t *base; /* borrowed; may be NULL when size_bytes is 0 */
    size_t size_bytes;
};

#define BYTES_NONE ((struct bytes){ NULL, 0 })
/* The bytes of a string literal, without its NUL. */
#define BYTES_LITERAL(text) ((struct bytes){ (const uint8_t *)(text), sizeof(text) - 1 })

static inline struct bytes bytes_make(const void *base, size_t size_bytes)
{
    return (struct bytes){ (const uint8_t *)base, size_bytes };
}

/* What follows the first `count` bytes. C forbids even NULL + 0. */
static inline struct bytes bytes_after(struct bytes in, size_t count)
{
    return bytes_make(count == 0 ? in.base : in.base + count, in.size_bytes - count);
}

static inline struct bytes bytes_from_text(const char *text)
{
    return (struct bytes){ (const uint8_t *)text, text == NULL ? 0 : strlen(text) };
}

static inline bool bytes_equal(struct bytes a, struct bytes b)
{
    return a.size_bytes == b.size_bytes &&
           (a.size_bytes == 0 || memcmp(a.base, b.base, a.size_bytes) == 0);
}

/* Takes as long wherever they differ: for what may be a secret. */
static inline bool bytes_equal_evenly(struct bytes a, struct bytes b)
{
    uint64_t difference = 0, x, y;
    size_t at = 0;

    if (a.size_bytes != b.size_bytes)
        return false;
    for (; at + sizeof(x) <= a.size_bytes; at += sizeof(x)) {
        memcpy(&x, a.base + at, sizeof(x));
        memcpy(&y, b.base + at, sizeof(y));
        difference |= x ^ y;
    }
    for (; at < a.size_bytes; at++)
        difference |= (uint64_t)(a.base[at] ^ b.base[at]);
    return difference == 0;
}

static inline bool bytes_equal_text(struct bytes a, const char *text)
{
    return bytes_equal(a, bytes_from_text(text));
}
