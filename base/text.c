/* Small texts in and out. Parsers look at all of their input before they touch what is out. */
#include "base/text.h"

#include <stdarg.h>
#include <stdckdint.h>
#include <stdio.h>
#include <strings.h>

#include "base/assert.h"

static const char base64_url_alphabet[] =
    "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

enum status text_parse_u64(struct bytes text, uint64_t *out)
{
    uint64_t value = 0;

    if (text.size_bytes == 0)
        return STATUS_INVALID;
    for (size_t i = 0; i < text.size_bytes; i++) {
        uint8_t byte = text.base[i];

        if (byte < '0' || byte > '9')
            return STATUS_INVALID;
        if (ckd_mul(&value, value, 10) || ckd_add(&value, value, byte - '0'))
            return STATUS_INVALID;
    }
    *out = value;
    return STATUS_OK;
}

void text_hex(const void *base, size_t size_bytes, bool upper, char *out)
{
    const char *digits = upper ? "0123456789ABCDEF" : "0123456789abcdef";
    const uint8_t *at = (const uint8_t *)base;

    for (size_t i = 0; i < size_bytes; i++) {
        *out++ = digits[at[i] >> 4];
        *out++ = digits[at[i] & 0xF];
    }
    *out = '\0';
}

/* 0 to 15; 16 for what is no digit. */
static unsigned hex_value(uint8_t digit)
{
    if (digit >= '0' && digit <= '9')
        return (unsigned)(digit - '0');
    if (digit >= 'a' && digit <= 'f')
        return (unsigned)(digit - 'a') + 10;
    if (digit >= 'A' && digit <= 'F')
        return (unsigned)(digit - 'A') + 10;
    return 16;
}

enum status text_parse_hex(struct bytes text, void *out, size_t out_bytes)
{
    uint8_t *to = (uint8_t *)out;

    if (text.size_bytes / 2 != out_bytes || text.size_bytes % 2 != 0)
        return STATUS_INVALID;
    for (size_t i = 0; i < text.size_bytes; i++) {
        if (hex_value(text.base[i]) > 15)
            return STATUS_INVALID;
    }
    for (size_t i = 0; i < out_bytes; i++)
        to[i] = (uint8_t)(hex_value(text.base[2 * i]) << 4 | hex_value(text.base[2 * i + 1]));
    return STATUS_OK;
}

bool text_format(char *out, size_t out_bytes, const char *format, ...)
{
    va_list arguments;

    ASSERT(out_bytes > 0);
    va_start(arguments, format);
    int length = vsnprintf(out, out_bytes, format, arguments);
    va_end(arguments);
    ASSERT(length >= 0);
    return (size_t)length < out_bytes;
}

bool text_copy(char *out, size_t out_bytes, struct bytes text)
{
    ASSERT(out_bytes > 0);
    bool fits = text.size_bytes < out_bytes;
    size_t copied_bytes = fits ? text.size_bytes : out_bytes - 1;

    if (copied_bytes > 0)
        memcpy(out, text.base, copied_bytes);
    out[copied_bytes] = '\0';
    return fits;
}

size_t text_utf8_size(struct bytes text)
{
    const uint8_t *at = text.base;

    if (text.size_bytes == 0)
        return 0;
    if (at[0] < 0x80)
        return 1;
    /* The second byte's range excludes overlong forms, surrogates and what lies above 10FFFF. */
    size_t size_bytes = at[0] >= 0xF0 ? 4 : at[0] >= 0xE0 ? 3 : 2;
    uint8_t low = at[0] == 0xE0 ? 0xA0 : at[0] == 0xF0 ? 0x90 : 0x80;
    uint8_t high = at[0] == 0xED ? 0x9F : at[0] == 0xF4 ? 0x8F : 0xBF;
    if (at[0] < 0xC2 || at[0] > 0xF4 || text.size_bytes < size_bytes)
        return 0;
    if (at[1] < low || at[1] > high)
        return 0;
    for (size_t i = 2; i < size_bytes; i++) {
        if ((at[i] & 0xC0) != 0x80)
            return 0;
    }
    return size_bytes;
}

/* A top bit is set if one of the eight bytes is below a space or above a tilde. */
static uint64_t unprintable_bits(uint64_t word)
{
    const uint64_t ones = UINT64_C(0x0101010101010101);

    return ((word - ' ' * ones) | (word + ones) | word) & 0x80 * ones;
}

/* Eight bytes at a time. The last ones overlap those before. */
bool text_is_printable_ascii(struct bytes text)
{
    uint64_t bits = 0, word;
    uint32_t halves[2];

    if (text.size_bytes >= sizeof(word)) {
        for (size_t at = 0; at + sizeof(word) < text.size_bytes; at += sizeof(word)) {
            memcpy(&word, text.base + at, sizeof(word));
            bits |= unprintable_bits(word);
        }
        memcpy(&word, text.base + text.size_bytes - sizeof(word), sizeof(word));
        return (bits | unprintable_bits(word)) == 0;
    }
    if (text.size_bytes >= sizeof(halves[0])) {
        memcpy(&halves[0], text.base, sizeof(halves[0]));
        memcpy(&halves[1], text.base + text.size_bytes - sizeof(halves[1]), sizeof(halves[1]));
        return unprintable_bits((uint64_t)halves[0] << 32 | halves[1]) == 0;
    }
    for (size_t at = 0; at < text.size_bytes; at++)
        bits |= text.base[at] < ' ' || text.base[at] > '~';
    return bits == 0;
}

/* Returns how many bytes at the start of the text are ASCII. */
static size_t ascii_prefix_bytes(struct bytes text)
{
    uint64_t word;
    size_t at = 0;

    for (; at + sizeof(word) <= text.size_bytes; at += sizeof(word)) {
        memcpy(&word, text.base + at, sizeof(word));
        if ((word & UINT64_C(0x8080808080808080)) != 0)
            break;
    }
    while (at < text.size_bytes && text.base[at] < 0x80)
        at++;
    return at;
}

bool text_is_utf8(struct bytes text)
{
    for (;;) {
        text = bytes_after(text, ascii_prefix_bytes(text));
        if (text.size_bytes == 0)
            return true;
        size_t size_bytes = text_utf8_size(text);
        if (size_bytes == 0)
            return false;
        text = bytes_after(text, size_bytes);
    }
}

/* ---- files of people ------------------------------------------------------------------------- */

struct text_form {
    uint8_t mark[4];
    uint8_t mark_bytes, unit_bytes;
    bool is_big; /* endian */
};

/* A longer mark stands before the one that it begins with. */
static struct text_form form_of(struct bytes in)
{
    static const struct text_form forms[] = {
        { { 0xFF, 0xFE, 0, 0 }, 4, 4, false },
        { { 0, 0, 0xFE, 0xFF }, 4, 4, true },
        { { 0xEF, 0xBB, 0xBF }, 3, 1, false },
        { { 0xFF, 0xFE }, 2, 2, false },
        { { 0xFE, 0xFF }, 2, 2, true },
    };
    struct text_form plain = { { 0 }, 0, 1, false };

    for (size_t i = 0; i < ARRAY_COUNT(forms); i++) {
        if (in.size_bytes >= forms[i].mark_bytes &&
            memcmp(in.base, forms[i].mark, forms[i].mark_bytes) == 0)
            return forms[i];
    }
    if (in.size_bytes >= 2 && (in.base[0] == 0) != (in.base[1] == 0)) { /* it begins with ASCII */
        plain.unit_bytes = 2;
        plain.is_big = in.base[0] == 0;
    }
    return plain;
}

static uint32_t unit_at(const uint8_t *at, const struct text_form *form)
{
    uint32_t unit = 0;

    for (unsigned i = 0; i < form->unit_bytes; i++)
        unit = unit << 8 | at[form->is_big ? i : form->unit_bytes - 1u - i];
    return unit;
}

/* One character of UTF-16 or UTF-32; *in goes on behind it. */
static MUST_USE enum status wide_next(
    struct bytes *in, const struct text_form *form, uint32_t *character)
{
    size_t size_bytes = form->unit_bytes;

    if (in->size_bytes < size_bytes)
        return STATUS_INVALID;
    *character = unit_at(in->base, form);
    if (size_bytes == 2 && *character >= 0xD800 && *character < 0xDC00 && in->size_bytes >= 4) {
        uint32_t low = unit_at(in->base + 2, form);

        if (low >= 0xDC00 && low < 0xE000) {
            *character = 0x10000 + ((*character - 0xD800) << 10) + (low - 0xDC00);
            size_bytes = 4;
        }
    }
    if ((*character >= 0xD800 && *character < 0xE000) || *character > 0x10FFFF)
        return STATUS_INVALID;
    *in = bytes_make(in->base + size_bytes, in->size_bytes - size_bytes);
    return STATUS_OK;
}

static size_t utf8_put(uint32_t character, char *out)
{
    size_t size_bytes = character < 0x80 ? 1 : character < 0x800 ? 2 : character < 0x10000 ? 3 : 4;
    static const uint8_t heads[] = { 0, 0, 0xC0, 0xE0, 0xF0 };

    for (size_t i = size_bytes - 1; i > 0; i--) {
        out[i] = (char)(0x80 | (character & 0x3F));
        character >>= 6;
    }
    out[0] = (char)(heads[size_bytes] | character);
    return size_bytes;
}

/* In place: CRLF and CR become '\n', a Ctrl-Z at the end goes. */
static size_t lines_end_alike(char *text, size_t size_bytes)
{
    size_t used = 0;

    if (size_bytes > 0 && text[size_bytes - 1] == 0x1A)
        size_bytes--;
    for (size_t i = 0; i < size_bytes; i++) {
        if (text[i] == '\r' && i + 1 < size_bytes && text[i + 1] == '\n')
            continue;
        text[used++] = text[i] == '\r' ? '\n' : text[i];
    }
    return used;
}

enum status text_decode(struct bytes in, char *out, size_t *out_bytes)
{
    struct text_form form = form_of(in);
    size_t used = 0;

    in = bytes_after(in, form.mark_bytes);
    if (form.unit_bytes == 1 && in.size_bytes > 0) {
        memcpy(out, in.base, in.size_bytes);
        used = in.size_bytes;
        in.size_bytes = 0;
    }
    while (in.size_bytes > 0) {
        uint32_t character;

        TRY(wide_next(&in, &form, &character));
        used += utf8_put(character, out + used);
    }
    if (used > 0 && memchr(out, 0, used) != NULL)
        return STATUS_INVALID;
    used = lines_end_alike(out, used);
    out[used] = '\0';
    *out_bytes = used;
    return STATUS_OK;
}

/* Bytes of the blank that `text` begins with, or 0. */
static size_t blank_size(struct bytes text)
{
    /* No-break space, Ogham mark, spaces of typography with the marks of direction behind them,
     * narrow, mathematical, word joiner, ideographic, byte-order mark inside a text. */
    static const struct {
        uint32_t first, last;
    } blanks[] = { { '\t', '\r' }, { ' ', ' ' }, { 0xA0, 0xA0 }, { 0x1680, 0x1680 },
        { 0x2000, 0x200F }, { 0x2028, 0x202F }, { 0x205F, 0x2060 }, { 0x2066, 0x2069 },
        { 0x3000, 0x3000 }, { 0xFEFF, 0xFEFF } };
    static const uint8_t head_masks[] = { 0, 0x7F, 0x1F, 0x0F, 0x07 };
    size_t size_bytes = text_utf8_size(text);
    uint32_t character = size_bytes == 0 ? 0 : text.base[0] & head_masks[size_bytes];

    for (size_t i = 1; i < size_bytes; i++)
        character = character << 6 | (text.base[i] & 0x3F);
    for (size_t i = 0; i < ARRAY_COUNT(blanks); i++) {
        if (character >= blanks[i].first && character <= blanks[i].last)
            return size_bytes;
    }
    return 0;
}

struct bytes text_trim(struct bytes text)
{
    size_t size_bytes;

    while ((size_bytes = blank_size(text)) > 0)
        text = bytes_make(text.base + size_bytes, text.size_bytes - size_bytes);
    while (text.size_bytes > 0) {
        size_t last = text.size_bytes - 1; /* where the last character begins */

        while (last > 0 && (text.base[last] & 0xC0) == 0x80)
            last--;
        size_bytes = blank_size(bytes_make(text.base + last, text.size_bytes - last));
        if (size_bytes == 0 || size_bytes != text.size_bytes - last)
            break;
        text.size_bytes = last;
    }
    return text;
}

/* ---- times, addresses, base64 ---------------------------------------------------------------- */

/* Days since 1970 to a date, counting years from March so that the leap day is the last of a year
 * (Howard Hinnant's civil_from_days, for days that are not negative). */
void text_time(uint64_t wall_ms, char *out)
{
    uint64_t second = wall_ms / 1000;
    uint64_t day = second / 86400 + 719468; /* since 0000-03-01 */
    uint64_t era = day / 146097;            /* of 400 years */
    uint64_t day_of_era = day % 146097;
    uint64_t year_of_era =
        (day_of_era - day_of_era / 1460 + day_of_era / 36524 - day_of_era / 146096) / 365;
    uint64_t day_of_year = day_of_era - (365 * year_of_era + year_of_era / 4 - year_of_era / 100);
    uint64_t month_from_march = (5 * day_of_year + 2) / 153;
    uint64_t month = month_from_march < 10 ? month_from_march + 3 : month_from_march - 9;
    uint64_t year = era * 400 + year_of_era + (month <= 2 ? 1 : 0);

    bool fits = text_format(out, TEXT_TIME_BYTES, "%04llu-%02u-%02uT%02u:%02u:%02u.%03uZ",
        (unsigned long long)year, (unsigned)month,
        (unsigned)(day_of_year - (153 * month_from_march + 2) / 5 + 1),
        (unsigned)(second / 3600 % 24), (unsigned)(second / 60 % 60), (unsigned)(second % 60),
        (unsigned)(wall_ms % 1000));
    ASSERT(fits);
}

static bool is_host_byte(uint8_t byte, bool is_v6)
{
    if (is_v6)
        return hex_value(byte) < 16 || byte == ':' || byte == '.';
    return (byte >= '0' && byte <= '9') || (byte >= 'a' && byte <= 'z') ||
           (byte >= 'A' && byte <= 'Z') || byte == '.' || byte == '-' || byte == '_';
}

enum status text_parse_address(struct bytes text, char *host, size_t host_bytes, uint16_t *port)
{
    size_t colon = text.size_bytes; /* the last one */
    uint64_t number;

    do {
        if (colon == 0)
            return STATUS_INVALID;
        colon--;
    } while (text.base[colon] != ':');
    TRY(text_parse_u64(bytes_make(text.base + colon + 1, text.size_bytes - colon - 1), &number));
    if (number > UINT16_MAX)
        return STATUS_INVALID;

    struct bytes name = bytes_make(text.base, colon);
    bool is_v6 = colon > 0 && text.base[0] == '[';
    if (is_v6) {
        if (colon < 2 || text.base[colon - 1] != ']')
            return STATUS_INVALID;
        name = bytes_make(text.base + 1, colon - 2);
        if (name.size_bytes == 0 || memchr(name.base, ':', name.size_bytes) == NULL)
            return STATUS_INVALID;
    }
    if (name.size_bytes == 0 || name.size_bytes >= host_bytes)
        return STATUS_INVALID;
    for (size_t i = 0; i < name.size_bytes; i++) {
        if (!is_host_byte(name.base[i], is_v6))
            return STATUS_INVALID;
    }
    (void)text_copy(host, host_bytes, name);
    *port = (uint16_t)number;
    return STATUS_OK;
}

enum status text_base64_url(struct bytes in, char *out, size_t out_bytes)
{
    if (in.size_bytes > SIZE_MAX / 2)
        return STATUS_TOO_LARGE;
    size_t need_bytes = in.size_bytes / 3 * 4 + (in.size_bytes % 3 * 4 + 2) / 3 + 1;
    uint32_t bits = 0;
    unsigned bit_count = 0;

    if (need_bytes > out_bytes)
        return STATUS_TOO_LARGE;
    for (; in.size_bytes >= 3; in = bytes_after(in, 3)) {
        uint32_t group = (uint32_t)in.base[0] << 16 | (uint32_t)in.base[1] << 8 | in.base[2];

        *out++ = base64_url_alphabet[group >> 18];
        *out++ = base64_url_alphabet[group >> 12 & 0x3F];
        *out++ = base64_url_alphabet[group >> 6 & 0x3F];
        *out++ = base64_url_alphabet[group & 0x3F];
    }
    for (size_t i = 0; i < in.size_bytes; i++) {
        bits = (bits << 8 | in.base[i]) & 0xFFFF;
        for (bit_count += 8; bit_count >= 6; bit_count -= 6)
            *out++ = base64_url_alphabet[bits >> (bit_count - 6) & 0x3F];
    }
    if (bit_count > 0)
        *out++ = base64_url_alphabet[bits << (6 - bit_count) & 0x3F];
    *out = '\0';
    return STATUS_OK;
}

/* 0 to 63; 64 for what is not in the alphabet. */
static unsigned base64_url_value(uint8_t byte)
{
    static const uint8_t values[256] = {
        /* clang-format off */
         0,  0,  0,  0,  0,  0,  0,  0,  0,  0,  0,  0,  0,  0,  0,  0,
         0,  0,  0,  0,  0,  0,  0,  0,  0,  0,  0,  0,  0,  0,  0,  0,
         0,  0,  0,  0,  0,  0,  0,  0,  0,  0,  0,  0,  0, 126,  0,  0,
        116, 117, 118, 119, 120, 121, 122, 123, 124, 125,  0,  0,  0,  0,  0,  0,
         0, 64, 65, 66, 67, 68, 69, 70, 71, 72, 73, 74, 75, 76, 77, 78,
        79, 80, 81, 82, 83, 84, 85, 86, 87, 88, 89,  0,  0,  0,  0, 127,
         0, 90, 91, 92, 93, 94, 95, 96, 97, 98, 99, 100, 101, 102, 103, 104,
        105, 106, 107, 108, 109, 110, 111, 112, 113, 114, 115,  0,  0,  0,  0,  0,
        /* clang-format on */
    }; /* each with 64 added */

    return values[byte] ^ 64u;
}

enum status text_parse_base64_url(struct bytes in, uint8_t *out, size_t *out_bytes)
{
    size_t need_bytes = in.size_bytes / 4 * 3 + in.size_bytes % 4 * 3 / 4;
    uint32_t bits = 0;
    unsigned bit_count = 0;

    if (in.size_bytes % 4 == 1)
        return STATUS_INVALID;
    unsigned all_bits = 0;
#pragma GCC unroll 4
    for (size_t i = 0; i < in.size_bytes; i++)
        all_bits |= base64_url_value(in.base[i]);
    if (all_bits > 63)
        return STATUS_INVALID;
    if (need_bytes > *out_bytes)
        return STATUS_TOO_LARGE;
    /* The bits behind the last byte are zero, so that each value has one text. */
    if (in.size_bytes % 4 != 0) {
        unsigned spare_mask = in.size_bytes % 4 == 2 ? 0xF : 0x3;
        if ((base64_url_value(in.base[in.size_bytes - 1]) & spare_mask) != 0)
            return STATUS_INVALID;
    }
    for (; in.size_bytes >= 4; in = bytes_after(in, 4)) {
        uint32_t group = base64_url_value(in.base[0]) << 18 | base64_url_value(in.base[1]) << 12 |
                         base64_url_value(in.base[2]) << 6 | base64_url_value(in.base[3]);

        *out++ = (uint8_t)(group >> 16);
        *out++ = (uint8_t)(group >> 8);
        *out++ = (uint8_t)group;
    }
    for (size_t i = 0; i < in.size_bytes; i++) {
        bits = (bits << 6 | base64_url_value(in.base[i])) & 0x3FFF;
        bit_count += 6;
        if (bit_count >= 8) {
            bit_count -= 8;
            *out++ = (uint8_t)(bits >> bit_count);
        }
    }
    *out_bytes = need_bytes;
    return STATUS_OK;
}

bool text_equal_any_case(struct bytes text, const char *other)
{
    return text.size_bytes == strlen(other) &&
           (text.size_bytes == 0 ||
               strncasecmp((const char *)text.base, other, text.size_bytes) == 0);
}
