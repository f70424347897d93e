/* Escapes text, and measures it with the C library's tables; see admin_text.h. */
#include "tools/admin/admin_text.h"

#include <locale.h>
#include <wchar.h>

#include "base/text.h"

/* Returns the bytes of the first character. An invalid byte counts as one, with the code point 0.
 * Precondition: `text_bytes` is not 0. */
static size_t character_read(const char *text, size_t text_bytes, uint32_t *point)
{
    size_t size = text_utf8_size(bytes_make(text, text_bytes));

    *point = 0;
    if (size == 0)
        return 1;
    *point = (uint8_t)text[0] & (size == 1 ? 0x7Fu : 0xFFu >> (size + 1));
    for (size_t i = 1; i < size; i++)
        *point = *point << 6 | ((uint8_t)text[i] & 0x3Fu);
    return size;
}

static bool is_control(uint32_t point)
{
    return point < 0x20 || (point >= 0x7F && point <= 0x9F) ||
           (point >= 0x2028 && point <= 0x202E) || (point >= 0x2066 && point <= 0x2069);
}

void admin_text_escape(const char *text, bool keeps_lines, char *out, size_t out_bytes)
{
    size_t text_bytes = strlen(text), used = 0;

    for (size_t i = 0; i < text_bytes;) {
        char shown[16];
        uint32_t point;
        size_t size = character_read(text + i, text_bytes - i, &point);

        if (!is_control(point) || (keeps_lines && (point == '\n' || point == '\t')))
            (void)text_copy(shown, sizeof(shown), bytes_make(text + i, size));
        else if (size == 1)
            (void)text_format(shown, sizeof(shown), "\\x%02x", (uint8_t)text[i]);
        else
            (void)text_format(shown, sizeof(shown), "\\u%04x", point);
        size_t shown_bytes = strlen(shown);
        if (used + shown_bytes >= out_bytes)
            break;
        memcpy(out + used, shown, shown_bytes);
        used += shown_bytes;
        i += size;
    }
    out[used] = 0;
}

/* The output is UTF-8 whatever the user's locale is, so the widths come from C.UTF-8. */
static unsigned character_width(uint32_t point)
{
    static locale_t utf8;
    static bool is_loaded;

    if (point < 0x80)
        return 1;
    if (!is_loaded)
        utf8 = newlocale(LC_CTYPE_MASK, "C.UTF-8", (locale_t)0);
    is_loaded = true;
    if (utf8 == (locale_t)0)
        return 1;
    locale_t before = uselocale(utf8);
    int width = wcwidth((typeof(L' '))point); /* With -Wc++-compat, clang objects to wchar_t. */
    (void)uselocale(before);
    return width < 0 ? 1 : (unsigned)width;
}

/* Returns the bytes that fit into `columns`, and their width in *width. */
static size_t measure(const char *text, size_t text_bytes, unsigned columns, unsigned *width)
{
    size_t used = 0;

    for (*width = 0; used < text_bytes;) {
        const char *end =
            text[used] == '\033' ? (const char *)memchr(text + used, 'm', text_bytes - used) : NULL;
        uint32_t point;

        if (end != NULL) {
            used = (size_t)(end - text) + 1;
            continue;
        }
        size_t size = character_read(text + used, text_bytes - used, &point);
        unsigned more = character_width(point);
        if (more > columns - *width)
            break;
        *width += more;
        used += size;
    }
    return used;
}

unsigned admin_text_width(const char *text)
{
    unsigned width;

    (void)measure(text, strlen(text), UINT32_MAX, &width);
    return width;
}

size_t admin_text_fit(const char *text, size_t text_bytes, unsigned columns)
{
    unsigned width;

    return measure(text, text_bytes, columns, &width);
}
