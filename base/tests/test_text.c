/* Numbers, hex, UTF-8, times, addresses, base64. */
#include <criterion/criterion.h>
#include <signal.h>

#include "base/prng.h"
#include "base/text.h"

Test(text, numbers)
{
    static const struct {
        const char *text;
        enum status status;
        uint64_t value;
    } rows[] = {
        { "0", STATUS_OK, 0 },
        { "007", STATUS_OK, 7 },
        { "18446744073709551615", STATUS_OK, UINT64_MAX },
        { "18446744073709551616", STATUS_INVALID, 1 },
        { "99999999999999999999", STATUS_INVALID, 1 },
        { "", STATUS_INVALID, 1 },
        { "+1", STATUS_INVALID, 1 },
        { "-1", STATUS_INVALID, 1 },
        { " 1", STATUS_INVALID, 1 },
        { "1 ", STATUS_INVALID, 1 },
        { "0x10", STATUS_INVALID, 1 },
    };

    for (size_t i = 0; i < ARRAY_COUNT(rows); i++) {
        uint64_t value = 1;

        cr_expect_eq(text_parse_u64(bytes_from_text(rows[i].text), &value), rows[i].status, "'%s'",
            rows[i].text);
        cr_expect_eq(value, rows[i].value, "'%s'", rows[i].text);
    }
}

Test(text, hex)
{
    static const uint8_t bytes[] = { 0x00, 0x9F, 0xA0, 0xFF };
    uint8_t back[4] = { 1, 1, 1, 1 };
    char out[9];

    text_hex(bytes, sizeof(bytes), false, out);
    cr_expect_str_eq(out, "009fa0ff");
    text_hex(bytes, sizeof(bytes), true, out);
    cr_expect_str_eq(out, "009FA0FF");
    cr_expect_eq(text_parse_hex(BYTES_LITERAL("009fA0g0"), back, 4), STATUS_INVALID);
    cr_expect_eq(text_parse_hex(BYTES_LITERAL("009fA0f"), back, 4), STATUS_INVALID);
    cr_expect_eq(text_parse_hex(BYTES_LITERAL("009fA0ff0"), back, 4), STATUS_INVALID);
    cr_expect_eq(back[0], 1);
    cr_expect_eq(text_parse_hex(BYTES_LITERAL("009fA0fF"), back, 4), STATUS_OK);
    cr_expect_eq(memcmp(back, bytes, 4), 0);
    text_hex(bytes, 0, false, out);
    cr_expect_str_eq(out, "");
}

Test(text, format_and_copy_say_what_did_not_fit)
{
    char out[5];

    cr_expect(text_format(out, sizeof(out), "%d", 1234));
    cr_expect_not(text_format(out, sizeof(out), "%d", 12345));
    cr_expect_str_eq(out, "1234");
    cr_expect(text_copy(out, sizeof(out), BYTES_LITERAL("abcd")));
    cr_expect_not(text_copy(out, sizeof(out), BYTES_LITERAL("abcde")));
    cr_expect_str_eq(out, "abcd");
    cr_expect(text_copy(out, sizeof(out), BYTES_NONE));
    cr_expect_str_eq(out, "");
}

/* Cases after Markus Kuhn's decoder test: each boundary from both sides. */
Test(text, utf8)
{
    static const struct {
        struct bytes text;
        bool expected;
    } rows[] = {
        { BYTES_LITERAL(""), true },
        { BYTES_LITERAL("plain\0nul"), true },
        { BYTES_LITERAL("\xC2\x80"), true },
        { BYTES_LITERAL("\xDF\xBF\xE0\xA0\x80"), true },
        { BYTES_LITERAL("\xED\x9F\xBF\xEE\x80\x80\xEF\xBF\xBF"), true },
        { BYTES_LITERAL("\xF0\x90\x80\x80\xF4\x8F\xBF\xBF"), true },
        { BYTES_LITERAL("\xC0\xAF"), false }, /* overlong */
        { BYTES_LITERAL("\xC1\xBF"), false },
        { BYTES_LITERAL("\xE0\x9F\xBF"), false },
        { BYTES_LITERAL("\xF0\x8F\xBF\xBF"), false },
        { BYTES_LITERAL("\xED\xA0\x80"), false }, /* surrogates */
        { BYTES_LITERAL("\xED\xBF\xBF"), false },
        { BYTES_LITERAL("\xF4\x90\x80\x80"), false }, /* above 10FFFF */
        { BYTES_LITERAL("\xF5\x80\x80\x80"), false },
        { BYTES_LITERAL("\xFF"), false },
        { BYTES_LITERAL("\x80"), false },  /* continuation alone */
        { BYTES_LITERAL("a\xC3"), false }, /* cut off */
        { BYTES_LITERAL("\xE2\x82"), false },
        { BYTES_LITERAL("\xF0\x9F\x98"), false },
        { BYTES_LITERAL("\xE2\x28\xA1"), false },
        { BYTES_LITERAL("\xF0\x9F\x28\x80"), false },
    };

    for (size_t i = 0; i < ARRAY_COUNT(rows); i++)
        cr_expect_eq(text_is_utf8(rows[i].text), rows[i].expected, "row %zu", i);
    cr_expect_eq(text_utf8_size(BYTES_LITERAL("\xF0\x9F\x98\x80x")), 4);
    cr_expect_eq(text_utf8_size(BYTES_NONE), 0);
}

Test(text, time)
{
    static const struct {
        uint64_t wall_ms;
        const char *expected;
    } rows[] = {
        { 0, "1970-01-01T00:00:00.000Z" },
        { 951782399999, "2000-02-28T23:59:59.999Z" },
        { 951782400000, "2000-02-29T00:00:00.000Z" },
        { 951868800000, "2000-03-01T00:00:00.000Z" },
        { 1709251199000, "2024-02-29T23:59:59.000Z" },
        { 1795663578123, "2026-11-26T03:26:18.123Z" },
        { 4107542400000, "2100-03-01T00:00:00.000Z" }, /* 2100 is no leap year */
        { 253402300799999, "9999-12-31T23:59:59.999Z" },
        { UINT64_MAX, "584556019-04-03T14:25:51.615Z" },
    };

    for (size_t i = 0; i < ARRAY_COUNT(rows); i++) {
        char out[TEXT_TIME_BYTES];

        text_time(rows[i].wall_ms, out);
        cr_expect_str_eq(out, rows[i].expected);
    }
}

Test(text, addresses)
{
    static const struct {
        const char *text;
        const char *host; /* NULL: invalid */
        uint16_t port;
    } rows[] = {
        { "127.0.0.1:8080", "127.0.0.1", 8080 },
        { "mq-1.example.org:65535", "mq-1.example.org", 65535 },
        { "n1:0", "n1", 0 },
        { "[::1]:9876", "::1", 9876 },
        { "[fe80::1]:1", "fe80::1", 1 },
        { "::1:9876", NULL, 0 }, /* v6 wants brackets */
        { "[::1]", NULL, 0 },
        { "[]:1", NULL, 0 },
        { "[host]:1", NULL, 0 },
        { "[::1:1", NULL, 0 },
        { "host", NULL, 0 },
        { "host:", NULL, 0 },
        { ":80", NULL, 0 },
        { "host:65536", NULL, 0 },
        { "host:-1", NULL, 0 },
        { "host:8 ", NULL, 0 },
        { "ho st:8", NULL, 0 },
        { "host/x:8", NULL, 0 },
        { "", NULL, 0 },
        { "this-name-is-longer-than-its-size:1", NULL, 0 },
    };

    for (size_t i = 0; i < ARRAY_COUNT(rows); i++) {
        char host[24] = "untouched";
        uint16_t port = 1;
        enum status status =
            text_parse_address(bytes_from_text(rows[i].text), host, sizeof(host), &port);

        cr_expect_eq(status, rows[i].host == NULL ? STATUS_INVALID : STATUS_OK, "%s", rows[i].text);
        cr_expect_str_eq(host, rows[i].host == NULL ? "untouched" : rows[i].host);
        if (rows[i].host != NULL)
            cr_expect_eq(port, rows[i].port);
    }
}

/* RFC 4648, section 10, without padding. */
Test(text, base64_url_vectors)
{
    static const struct {
        const char *plain;
        const char *encoded;
    } rows[] = {
        { "", "" },
        { "f", "Zg" },
        { "fo", "Zm8" },
        { "foo", "Zm9v" },
        { "foob", "Zm9vYg" },
        { "fooba", "Zm9vYmE" },
        { "foobar", "Zm9vYmFy" },
        { "\xFB\xFF\xBF", "-_-_" },
    };
    static const char *const refused[] = { "Z", "Zm9vY", "Zg==", "Zh", "Zm9", "Zm+v", "Zm/v",
        "Zm9v Yg", "Zm\x80v" };

    for (size_t i = 0; i < ARRAY_COUNT(rows); i++) {
        char encoded[16];
        uint8_t plain[16];
        size_t plain_bytes = sizeof(plain);
        size_t exact_bytes = strlen(rows[i].encoded) + 1;

        cr_expect_eq(
            text_base64_url(bytes_from_text(rows[i].plain), encoded, exact_bytes), STATUS_OK);
        cr_expect_str_eq(encoded, rows[i].encoded);
        cr_expect_eq(text_base64_url(bytes_from_text(rows[i].plain), encoded, exact_bytes - 1),
            STATUS_TOO_LARGE);
        cr_expect_eq(text_parse_base64_url(bytes_from_text(rows[i].encoded), plain, &plain_bytes),
            STATUS_OK);
        cr_expect(bytes_equal_text(bytes_make(plain, plain_bytes), rows[i].plain));
        if (plain_bytes > 0) {
            plain_bytes--;
            cr_expect_eq(
                text_parse_base64_url(bytes_from_text(rows[i].encoded), plain, &plain_bytes),
                STATUS_TOO_LARGE);
        }
    }
    for (size_t i = 0; i < ARRAY_COUNT(refused); i++) {
        uint8_t plain[16];
        size_t plain_bytes = sizeof(plain);

        cr_expect_eq(text_parse_base64_url(bytes_from_text(refused[i]), plain, &plain_bytes),
            STATUS_INVALID, "%s", refused[i]);
        cr_expect_eq(plain_bytes, sizeof(plain));
    }
}

Test(text, base64_url_round_trip)
{
    struct prng prng;

    prng_init(&prng, 12);
    for (unsigned round = 0; round < 2000; round++) {
        uint8_t plain[100];
        uint8_t back[100];
        char encoded[140];
        size_t plain_bytes = (size_t)prng_below(&prng, sizeof(plain) + 1);
        size_t back_bytes = plain_bytes; /* exactly the fixture it needs */

        prng_fill(&prng, plain, plain_bytes);
        cr_assert_eq(
            text_base64_url(bytes_make(plain, plain_bytes), encoded, sizeof(encoded)), STATUS_OK);
        cr_assert_eq(text_parse_base64_url(bytes_from_text(encoded), back, &back_bytes), STATUS_OK);
        cr_assert(bytes_equal(bytes_make(plain, plain_bytes), bytes_make(back, back_bytes)));
    }
}

/* Goal: one text, however an editor saved it. Method: the same two lines in every form; what is no
 * text is refused. */
Test(text, files_of_every_editor)
{
#define FORM(name, text, status)                                                                   \
    {                                                                                              \
        name, { (const uint8_t *)(text), sizeof(text) - 1 }, status                                \
    }
    static const struct {
        const char *name;
        struct bytes in;
        enum status status;
    } rows[] = {
        FORM("plain", "a=\xC3\xA9\nb\n", STATUS_OK),
        FORM("mark",
            "\xEF\xBB\xBF"
            "a=\xC3\xA9\nb\n",
            STATUS_OK),
        FORM("CRLF", "a=\xC3\xA9\r\nb\r\n", STATUS_OK),
        FORM("CR", "a=\xC3\xA9\rb\r", STATUS_OK),
        FORM("mixed, Ctrl-Z", "a=\xC3\xA9\rb\r\n\x1A", STATUS_OK),
        FORM("UTF-16",
            "\xFF\xFE"
            "a\0=\0\xE9\0\r\0\n\0b\0\n\0",
            STATUS_OK),
        FORM("UTF-16, big", "\xFE\xFF\0a\0=\0\xE9\0\n\0b\0\n", STATUS_OK),
        FORM("UTF-16 without a mark", "a\0=\0\xE9\0\n\0b\0\n\0", STATUS_OK),
        FORM("UTF-16, big, without a mark", "\0a\0=\0\xE9\0\n\0b\0\n", STATUS_OK),
        FORM("UTF-32", "\xFF\xFE\0\0a\0\0\0=\0\0\0\xE9\0\0\0\n\0\0\0b\0\0\0\n\0\0\0", STATUS_OK),
        FORM("UTF-32, big", "\0\0\xFE\xFF\0\0\0a\0\0\0=\0\0\0\xE9\0\0\0\n\0\0\0b\0\0\0\n",
            STATUS_OK),
        FORM("binary", "a\nb\0c", STATUS_INVALID),
        FORM("half a unit",
            "\xFF\xFE"
            "a\0b",
            STATUS_INVALID),
        FORM("half a pair", "\xFF\xFE\x3D\xD8", STATUS_INVALID),
        FORM("a pair turned round", "\xFF\xFE\x00\xDE\x3D\xD8", STATUS_INVALID),
    };
#undef FORM

    for (size_t i = 0; i < ARRAY_COUNT(rows); i++) {
        char out[TEXT_DECODED_BYTES(64)] = "";
        size_t out_bytes = 0;

        cr_expect_eq(text_decode(rows[i].in, out, &out_bytes), rows[i].status, "%s", rows[i].name);
        if (rows[i].status == STATUS_OK) {
            cr_expect_str_eq(out, "a=\xC3\xA9\nb\n", "%s: %s", rows[i].name, out);
            cr_expect_eq(out_bytes, 7, "%s", rows[i].name);
        }
    }
    char out[TEXT_DECODED_BYTES(0)];
    size_t out_bytes = 1;
    cr_expect_eq(text_decode(BYTES_NONE, out, &out_bytes), STATUS_OK);
    cr_expect_eq(out_bytes, 0);
}

/* Goal: the longest result of each size fits the space that is promised. */
Test(text, decoded_files_fit)
{
    uint8_t in[12];
    char out[TEXT_DECODED_BYTES(sizeof(in))];
    size_t out_bytes = 0;

    for (size_t size_bytes = 2; size_bytes <= sizeof(in); size_bytes += 2) {
        for (size_t i = 0; i < size_bytes; i += 2) { /* U+FFFF takes three bytes */
            in[i] = 0xFF;
            in[i + 1] = i == 0 ? 0xFE : 0xFF;
        }
        cr_assert_eq(text_decode(bytes_make(in, size_bytes), out, &out_bytes), STATUS_OK);
        cr_expect_eq(out_bytes, (size_bytes - 2) / 2 * 3);
        cr_expect_lt(out_bytes, TEXT_DECODED_BYTES(size_bytes));
    }
}

Test(text, blanks_of_every_editor)
{
    static const char *const rows[][2] = { { "", "" }, { " \t", "" }, { " a b ", "a b" },
        { "\xC2\xA0"
          "a\xE3\x80\x80",
            "a" },
        { "\xEF\xBB\xBF"
          "a\xE2\x80\x8B ",
            "a" },
        { "\xC3\xA9 ", "\xC3\xA9" },
        { "\xA0"
          "a\x80",
            "\xA0"
            "a\x80" },
        { "\x80\x80", "\x80\x80" } };

    for (size_t i = 0; i < ARRAY_COUNT(rows); i++)
        cr_expect(bytes_equal_text(text_trim(bytes_from_text(rows[i][0])), rows[i][1]), "%zu", i);
}

Test(text, printable_ascii_looks_at_every_byte)
{
    uint8_t text[26];

    cr_assert(text_is_printable_ascii(BYTES_NONE));
    for (size_t size_bytes = 1; size_bytes <= sizeof(text); size_bytes++) {
        for (size_t at = 0; at < size_bytes; at++) {
            for (unsigned byte = 0; byte < 256; byte++) {
                memset(text, at % 2 == 0 ? ' ' : '~', sizeof(text));
                text[at] = (uint8_t)byte;
                if (text_is_printable_ascii(bytes_make(text, size_bytes)) !=
                    (byte >= ' ' && byte <= '~'))
                    cr_assert_fail("%u at %zu of %zu", byte, at, size_bytes);
            }
        }
    }
}

/* ASCII is checked eight bytes at a time, so a character is tried at each position of a word. */
Test(text, utf8_at_every_position)
{
    uint8_t text[40];

    for (size_t size_bytes = 1; size_bytes < sizeof(text); size_bytes++) {
        for (size_t at = 0; at < size_bytes; at++) {
            memset(text, 2, sizeof(text));
            cr_assert(text_is_utf8(bytes_make(text, size_bytes)));
            text[at] = 0xC3;
            cr_assert_not(text_is_utf8(bytes_make(text, size_bytes)));
            text[at + 1] = 0xA9;
            cr_assert_eq(text_is_utf8(bytes_make(text, size_bytes)), at + 1 < size_bytes);
        }
    }
}
