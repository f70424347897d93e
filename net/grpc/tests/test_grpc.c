/* Goal: gRPC's encodings do what the protocol says, and refuse what lies. Method: tables; messages
 * cut at every place; gzip made by zlib itself. */
#include <criterion/criterion.h>

#include "net/grpc/grpc.c" /* zlib is included there alone */

static struct mem mem;

static void open_mem(void)
{
    mem_init(&mem, 0);
}

static void close_mem(void)
{
    mem_deinit(&mem);
}

TestSuite(grpc, .init = open_mem, .fini = close_mem);

static size_t put_message(uint8_t *out, uint8_t flag, size_t size, uint8_t fill)
{
    grpc_prefix_write(out, size);
    out[0] = flag;
    memset(out + GRPC_PREFIX_BYTES, fill, size);
    return GRPC_PREFIX_BYTES + size;
}

Test(grpc, messages_however_they_are_cut)
{
    static uint8_t wire[200000];
    static const size_t sizes[] = { 0, 1, 300, 0, 70000, 100000, 7 };
    static const size_t pieces[] = { 1, 2, 3, 5, 6, 1000, 65536, 200000 };
    size_t used = 0;

    for (unsigned i = 0; i < 7; i++)
        used += put_message(wire + used, i == 2, sizes[i], (uint8_t)i);
    for (unsigned p = 0; p < 8; p++) {
        struct grpc_reader reader;
        unsigned count = 0;

        grpc_reader_init(&reader, &mem, 100000);
        for (size_t at = 0; at < used; at += pieces[p]) {
            struct bytes input =
                bytes_make(wire + at, used - at < pieces[p] ? used - at : pieces[p]);
            struct bytes message;
            bool is_compressed;
            enum status status;

            while ((status = grpc_reader_next(&reader, &input, &message, &is_compressed)) ==
                   STATUS_OK) {
                cr_assert_eq(message.size_bytes, sizes[count]);
                cr_assert_eq(is_compressed, count == 2);
                for (size_t i = 0; i < message.size_bytes; i += 97)
                    cr_assert_eq(message.base[i], count);
                count++;
            }
            cr_assert_eq(status, STATUS_AGAIN);
            cr_assert_eq(input.size_bytes, 0);
        }
        cr_assert_eq(count, 7, "pieces of %zu: %u", pieces[p], count);
        cr_assert(grpc_reader_is_between(&reader));
        grpc_reader_deinit(&reader);
    }
}

/* A length alone does not make us keep memory; what is too large is refused by its prefix. */
Test(grpc, lengths_that_lie)
{
    struct grpc_reader reader;
    uint8_t wire[64];
    struct bytes message, input;
    bool is_compressed;

    grpc_reader_init(&reader, &mem, 16 << 20);
    grpc_prefix_write(wire, 16 << 20);
    input = bytes_make(wire, 10);
    cr_assert_eq(grpc_reader_next(&reader, &input, &message, &is_compressed), STATUS_AGAIN);
    cr_assert_eq(reader.declared_bytes, 16 << 20);
    cr_assert(!grpc_reader_is_between(&reader));
    cr_assert_leq(mem.used_bytes, 64 * 1024);
    grpc_reader_deinit(&reader);
    grpc_reader_init(&reader, &mem, 16 << 20);
    grpc_prefix_write(wire, (16 << 20) + 1);
    input = bytes_make(wire, 5);
    cr_assert_eq(grpc_reader_next(&reader, &input, &message, &is_compressed), STATUS_TOO_LARGE);
    grpc_reader_init(&reader, &mem, 16 << 20);
    wire[0] = 2;
    input = bytes_make(wire, 1);
    cr_assert_eq(grpc_reader_next(&reader, &input, &message, &is_compressed), STATUS_INVALID);
    mem.limit_bytes = 1000;
    grpc_reader_init(&reader, &mem, 16 << 20);
    grpc_prefix_write(wire, 2000);
    input = bytes_make(wire, 60);
    cr_assert_eq(grpc_reader_next(&reader, &input, &message, &is_compressed), STATUS_OVERLOAD);
    grpc_reader_deinit(&reader);
    mem.limit_bytes = 0;
}

static size_t gzip(const void *base, size_t size, uint8_t *out, size_t fixture)
{
    z_stream stream = { .next_in = (Bytef *)(uintptr_t)base, .avail_in = (uInt)size };

    cr_assert_eq(
        deflateInit2(&stream, 9, Z_DEFLATED, GZIP_WINDOW_BITS, 8, Z_DEFAULT_STRATEGY), Z_OK);
    stream.next_out = out;
    stream.avail_out = (uInt)fixture;
    cr_assert_eq(deflate(&stream, Z_FINISH), Z_STREAM_END);
    size_t used = fixture - stream.avail_out;
    deflateEnd(&stream);
    return used;
}

Test(grpc, gzip_in)
{
    static uint8_t plain[3 << 20], packed[4 << 20];
    uint8_t *out;
    size_t size, out_bytes;
    uint64_t state = 1;

    for (size_t i = 0; i < sizeof(plain); i++) { /* 4 bits of 8 are noise: packs to about a half */
        state = state * 6364136223846793005u + 1442695040888963407u;
        plain[i] = (uint8_t)(state >> 60);
    }
    static const size_t sizes[] = { 0, 1, 1000, 65536, 65537, sizeof(plain) };
    for (unsigned i = 0; i < 6; i++) {
        size = gzip(plain, sizes[i], packed, sizeof(packed));
        cr_assert_eq(grpc_gunzip(&mem, bytes_make(packed, size), sizeof(plain), &out, &out_bytes),
            STATUS_OK);
        cr_assert_eq(out_bytes, sizes[i]);
        cr_assert_eq(memcmp(out, plain, sizes[i]), 0);
        mem_free(&mem, out);
    }
    struct bytes whole = bytes_make(packed, size);
    cr_assert_eq(grpc_gunzip(&mem, whole, sizeof(plain) - 1, &out, &out_bytes), STATUS_TOO_LARGE);
    for (size_t cut = 0; cut < 40; cut++) { /* cut off: never a message */
        struct bytes part = bytes_make(packed, cut < 20 ? cut : size - (cut - 19));
        cr_assert_eq(grpc_gunzip(&mem, part, sizeof(plain), &out, &out_bytes), STATUS_INVALID);
    }
    packed[size] = 0; /* something behind it */
    cr_assert_eq(grpc_gunzip(&mem, bytes_make(packed, size + 1), sizeof(plain), &out, &out_bytes),
        STATUS_INVALID);
    packed[size / 2] ^= 0x10;
    cr_assert_neq(grpc_gunzip(&mem, whole, sizeof(plain), &out, &out_bytes), STATUS_OK);
    cr_assert_eq(
        grpc_gunzip(&mem, BYTES_LITERAL("no gzip at all"), 100, &out, &out_bytes), STATUS_INVALID);
}

Test(grpc, gzip_bombs)
{
    static uint8_t zeros[16 << 20], packed[64 * 1024];
    uint8_t *out;
    size_t out_bytes;
    size_t size = gzip(zeros, sizeof(zeros), packed, sizeof(packed));

    cr_assert_lt(size, sizeof(zeros) / 1000);
    cr_assert_eq(grpc_gunzip(&mem, bytes_make(packed, size), sizeof(zeros), &out, &out_bytes),
        STATUS_TOO_LARGE);
    cr_assert_leq(mem.peak_bytes, 2 * GRPC_GZIP_RATIO_MAX * size + 200000);
    size = gzip(zeros, 60000, packed, sizeof(packed)); /* small: the ratio does not matter */
    cr_assert_eq(
        grpc_gunzip(&mem, bytes_make(packed, size), sizeof(zeros), &out, &out_bytes), STATUS_OK);
    cr_assert_eq(out_bytes, 60000);
    mem_free(&mem, out);
}

Test(grpc, timeouts)
{
    static const struct {
        const char *text;
        uint64_t ns;
    } good[] = {
        { "0n", 0 },
        { "99999999n", 99999999 },
        { "250u", 250000 },
        { "3000m", UINT64_C(3000000000) },
        { "3S", UINT64_C(3000000000) },
        { "2M", UINT64_C(120000000000) },
        { "1H", UINT64_C(3600000000000) },
        { "31535999M", UINT64_C(1892159940000000000) }, /* Java's Telemetry */
        { "99999999H", UINT64_MAX / 4 },
    };
    static const char *bad[] = { "", "S", "1", "-1S", "1s", "100000000n", "1 S", "1.5S", "0x1S",
        "1SS", "+1S", " 1S" };
    uint64_t ns = 77;
    char text[GRPC_TIMEOUT_BYTES];

    for (unsigned i = 0; i < sizeof(good) / sizeof(good[0]); i++) {
        cr_assert_eq(grpc_timeout_parse(bytes_from_text(good[i].text), &ns), STATUS_OK);
        cr_assert_eq(ns, good[i].ns, "%s", good[i].text);
    }
    for (unsigned i = 0; i < sizeof(bad) / sizeof(bad[0]); i++) {
        ns = 77;
        cr_assert_eq(
            grpc_timeout_parse(bytes_from_text(bad[i]), &ns), STATUS_INVALID, "%s", bad[i]);
        cr_assert_eq(ns, 77);
    }
    for (uint64_t i = 1; i < UINT64_MAX / 4 / 3;
         i *= 3) { /* back: never shorter, nearly the same */
        grpc_timeout_format(i, text);
        cr_assert_eq(grpc_timeout_parse(bytes_from_text(text), &ns), STATUS_OK, "%s", text);
        cr_assert_geq(ns, i);
        cr_assert_leq(ns - i, i / 1000);
    }
}

Test(grpc, texts)
{
    static const struct {
        const char *plain, *encoded;
    } cases[] = {
        { "", "" },
        { "all is well", "all is well" },
        { "100%", "100%25" },
        { "a\nb", "a%0Ab" },
        { "gr\xc3\xbc\xc3\x9f", "gr%C3%BC%C3%9F" },
        { "\x7f\x01~", "%7F%01~" },
    };
    static char out[3 * GRPC_TEXT_BYTES_MAX], back[4000];
    static char longest[2000];

    for (unsigned i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        size_t used = grpc_percent_encode(bytes_from_text(cases[i].plain), out);
        cr_assert(
            bytes_equal_text(bytes_make(out, used), cases[i].encoded), "%s", cases[i].encoded);
        used = grpc_percent_decode(bytes_make(out, used), back);
        cr_assert(bytes_equal_text(bytes_make(back, used), cases[i].plain));
    }
    memset(longest, 1, sizeof(longest));
    cr_assert_eq(grpc_percent_encode(bytes_make(longest, sizeof(longest)), out), sizeof(out));
    /* what is no escape stays */
    cr_assert_eq(grpc_percent_decode(BYTES_LITERAL("50% %4 %zz %"), back), 12);
    cr_assert_eq(memcmp(back, "50% %4 %zz %", 12), 0);
}

Test(grpc, content_types)
{
    cr_assert(grpc_is_content_type(BYTES_LITERAL("application/grpc")));
    cr_assert(grpc_is_content_type(BYTES_LITERAL("application/grpc+proto")));
    cr_assert(grpc_is_content_type(BYTES_LITERAL("application/grpc; charset=utf-8")));
    cr_assert(!grpc_is_content_type(BYTES_LITERAL("application/grpc-web")));
    cr_assert(!grpc_is_content_type(BYTES_LITERAL("application/json")));
    cr_assert(!grpc_is_content_type(BYTES_NONE));
}

/* Random bytes, of which `plain_bytes` from `plain_at` on are zeros. */
static enum status gzip_fits(
    size_t plain_at, size_t plain_bytes, size_t excess_bytes, size_t *out_bytes)
{
    static uint8_t data[MIB(1)], packed[MIB(1)];
    uint64_t state = 88172645463325252u;
    uint8_t *back;
    size_t back_bytes;

    for (size_t i = 0; i < sizeof(data); i++) {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        data[i] = (uint8_t)(state >> 32);
    }
    memset(data + plain_at, 0, plain_bytes);
    *out_bytes = sizeof(data) - excess_bytes;
    TRY(grpc_gzip_to_fit(&mem, bytes_make(data, sizeof(data)), packed, out_bytes));
    cr_assert_leq(*out_bytes, sizeof(data) - excess_bytes);
    cr_assert_eq(
        grpc_gunzip(&mem, bytes_make(packed, *out_bytes), sizeof(data), &back, &back_bytes),
        STATUS_OK);
    cr_assert(bytes_equal(bytes_make(back, back_bytes), bytes_make(data, sizeof(data))));
    mem_free(&mem, back);
    return STATUS_OK;
}

Test(grpc, gzip_compresses_only_as_much_as_it_takes_to_fit)
{
    size_t size_bytes;

    cr_assert_eq(gzip_fits(0, MIB(1), 500, &size_bytes), STATUS_OK);
    cr_expect_gt(size_bytes, MIB(1) - KIB(128));
    cr_expect_eq(gzip_fits(0, MIB(1), KIB(200), &size_bytes), STATUS_OK);
    cr_expect_eq(gzip_fits(KIB(500), 2000, 500, &size_bytes), STATUS_OK);
    cr_expect_eq(gzip_fits(MIB(1) - 2000, 2000, 500, &size_bytes), STATUS_OK);
    cr_expect_eq(gzip_fits(0, 2000, 3000, &size_bytes), STATUS_TOO_LARGE);
    cr_expect_eq(gzip_fits(0, 0, 1, &size_bytes), STATUS_TOO_LARGE);
    cr_expect_eq(gzip_fits(0, MIB(1), MIB(1), &size_bytes), STATUS_TOO_LARGE);
}
