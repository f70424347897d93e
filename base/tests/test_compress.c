/* Frames that are right, that lie and that are broken. */
#include <criterion/criterion.h>

#include "base/compress.h"
#include "base/prng.h"

#define FRAME_BYTES_MAX(raw_bytes) ((raw_bytes) + (raw_bytes) / 256 + 64) /* zstd's bound */
#define RAW_BYTES_MAX (256 * 1024)

static struct mem mem;
static struct compress *compress;

static void start(void)
{
    mem_init(&mem, 0);
    compress = compress_create(&mem);
}

static void stop(void)
{
    compress_destroy(compress);
    mem_deinit(&mem); /* zstd's own memory was in it */
}

TestSuite(compress, .init = start, .fini = stop);

Test(compress, round_trip_of_any_size)
{
    uint8_t *raw = (uint8_t *)mem_alloc(&mem, RAW_BYTES_MAX);
    uint8_t *back = (uint8_t *)mem_alloc(&mem, RAW_BYTES_MAX + 1);
    uint8_t *frame = (uint8_t *)mem_alloc(&mem, FRAME_BYTES_MAX(RAW_BYTES_MAX));
    struct prng prng;

    prng_init(&prng, 6);
    for (unsigned round = 0; round < 60; round++) {
        size_t raw_bytes = (size_t)(prng_below(&prng, RAW_BYTES_MAX + 1) >> prng_below(&prng, 19));
        size_t frame_bytes = FRAME_BYTES_MAX(raw_bytes);
        bool is_text = prng_chance(&prng, 500);

        if (round == 0)
            raw_bytes = 0;
        for (size_t i = 0; i < raw_bytes; i++)
            raw[i] = is_text ? (uint8_t)('a' + i % 7) : (uint8_t)prng_next(&prng);
        cr_assert_eq(
            compress_encode(compress, bytes_make(raw, raw_bytes), frame, &frame_bytes), STATUS_OK);
        if (is_text && raw_bytes > 1000)
            cr_assert_lt(frame_bytes, raw_bytes / 10);
        struct bytes whole = bytes_make(frame, frame_bytes);
        memset(back, 0, raw_bytes + 1);
        cr_assert_eq(compress_decode(compress, whole, back, raw_bytes), STATUS_OK);
        cr_assert_eq(memcmp(raw, back, raw_bytes), 0);
        cr_assert_eq(back[raw_bytes], 0);
        cr_assert_eq(compress_decode(compress, whole, back, raw_bytes + 1), STATUS_CORRUPT);
        if (raw_bytes > 0)
            cr_assert_eq(compress_decode(compress, whole, back, raw_bytes - 1), STATUS_CORRUPT);
        size_t small_bytes = frame_bytes - 1;
        cr_assert_eq(compress_encode(compress, bytes_make(raw, raw_bytes), frame, &small_bytes),
            STATUS_TOO_LARGE);
        cr_assert_eq(small_bytes, frame_bytes - 1); /* untouched */
    }
    mem_free(&mem, raw);
    mem_free(&mem, back);
    mem_free(&mem, frame);
}

/* Frames made by hand: header flags, window, content size, one raw block "abc" (3 << 3 | last). */
Test(compress, frames_that_lie)
{
#define MAGIC "\x28\xB5\x2F\xFD"
#define ABC                                                                                        \
    "\x19\x00\x00"                                                                                 \
    "abc"
    static const struct {
        const char *what;
        struct bytes frame;
        enum status status;
    } rows[] = {
        { "a good one", BYTES_LITERAL(MAGIC "\x80\x60\x03\x00\x00\x00" ABC), STATUS_OK },
        { "window log 23", BYTES_LITERAL(MAGIC "\x80\x68\x03\x00\x00\x00" ABC), STATUS_CORRUPT },
        { "no content size", BYTES_LITERAL(MAGIC "\x00\x60" ABC), STATUS_CORRUPT },
        { "says more", BYTES_LITERAL(MAGIC "\x80\x60\x04\x00\x00\x00" ABC), STATUS_CORRUPT },
        { "says 3, holds 6",
            BYTES_LITERAL(MAGIC "\x80\x60\x03\x00\x00\x00"
                                "\x18\x00\x00"
                                "abc" ABC),
            STATUS_CORRUPT },
        { "says 3, one byte repeated a million times",
            BYTES_LITERAL(MAGIC "\x80\x60\x03\x00\x00\x00\x03\x00\x80"
                                "a"),
            STATUS_CORRUPT },
        { "a dictionary", BYTES_LITERAL(MAGIC "\x81\x60\x07\x03\x00\x00\x00" ABC), STATUS_CORRUPT },
        { "a byte behind", BYTES_LITERAL(MAGIC "\x80\x60\x03\x00\x00\x00" ABC "x"),
            STATUS_CORRUPT },
        { "a second frame behind",
            BYTES_LITERAL(MAGIC "\x80\x60\x03\x00\x00\x00" ABC MAGIC "\x20\x00\x01\x00\x00"),
            STATUS_CORRUPT },
        { "a skippable frame",
            BYTES_LITERAL("\x50\x2A\x4D\x18\x03\x00\x00\x00"
                          "abc"),
            STATUS_CORRUPT },
        { "nothing", BYTES_LITERAL(""), STATUS_CORRUPT },
        { "magic only", BYTES_LITERAL(MAGIC), STATUS_CORRUPT },
        { "noise", BYTES_LITERAL("GET / HTTP/1.1\r\n\r\n"), STATUS_CORRUPT },
    };

    for (size_t i = 0; i < ARRAY_COUNT(rows); i++) {
        uint8_t out[3];

        cr_expect_eq(compress_decode(compress, rows[i].frame, out, sizeof(out)), rows[i].status,
            "%s", rows[i].what);
    }
}

/* Goal: no truncation passes and no flipped bit makes the decoder leave its fixture (the sanitizer
 * build sees that); the contexts stay good for the next frame. */
Test(compress, every_truncation_and_many_flips)
{
    uint8_t raw[2000];
    uint8_t out[2000];
    uint8_t frame[4000];
    size_t frame_bytes = sizeof(frame);
    struct prng prng;

    prng_init(&prng, 8);
    for (size_t i = 0; i < sizeof(raw); i++)
        raw[i] = (uint8_t)(prng_below(&prng, 4) * 50);
    cr_assert_eq(
        compress_encode(compress, bytes_make(raw, sizeof(raw)), frame, &frame_bytes), STATUS_OK);
    for (size_t cut_bytes = 0; cut_bytes < frame_bytes; cut_bytes++)
        cr_assert_eq(compress_decode(compress, bytes_make(frame, cut_bytes), out, sizeof(out)),
            STATUS_CORRUPT);
    for (unsigned round = 0; round < 4000; round++) {
        uint8_t *at = frame + prng_below(&prng, frame_bytes);
        uint8_t bit = (uint8_t)(1u << prng_below(&prng, 8));

        *at ^= bit;
        enum status status =
            compress_decode(compress, bytes_make(frame, frame_bytes), out, sizeof(out));
        cr_assert(status == STATUS_OK || status == STATUS_CORRUPT);
        *at ^= bit;
    }
    cr_expect_eq(
        compress_decode(compress, bytes_make(frame, frame_bytes), out, sizeof(out)), STATUS_OK);
    cr_expect_eq(memcmp(raw, out, sizeof(raw)), 0);
}
