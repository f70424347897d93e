/* See apache_json.h. */
#include "tools/mirror/apache/apache_json.h"

#include "base/text.h"
#include "net/remoting/core/remoting_frame.h"
#include "net/json.h"

#define ESCAPED_BYTES_MAX 2048 /* a longer text keeps its escapes */

static bool is_space(uint8_t c)
{
    return c == ' ' || c == '\n' || c == '\r' || c == '\t';
}

/* Skips white space. Returns the next character, or 0 at the end. */
static uint8_t peek(struct bytes *rest)
{
    while (rest->size_bytes > 0 && is_space(rest->base[0]))
        *rest = bytes_after(*rest, 1);
    return rest->size_bytes > 0 ? rest->base[0] : 0;
}

static bool take(struct bytes *rest, uint8_t expected)
{
    if (peek(rest) != expected)
        return false;
    *rest = bytes_after(*rest, 1);
    return true;
}

static bool skip_text(struct bytes *rest)
{
    for (size_t at = 1; at < rest->size_bytes; at++) {
        if (rest->base[at] == '"') {
            *rest = bytes_after(*rest, at + 1);
            return true;
        }
        at += rest->base[at] == '\\';
    }
    return false;
}

static bool is_word_character(uint8_t c)
{
    return (c >= '0' && c <= '9') || ((c | 0x20) >= 'a' && (c | 0x20) <= 'z') || c == '-' ||
           c == '+' || c == '.';
}

static bool skip_word(struct bytes *rest)
{
    size_t at = 0;

    while (at < rest->size_bytes && is_word_character(rest->base[at]))
        at++;
    *rest = bytes_after(*rest, at);
    return at > 0;
}

/* NOLINTNEXTLINE(misc-no-recursion): JSON_DEPTH_MAX limits the depth. */
static bool skip_value(struct bytes *rest, unsigned depth)
{
    uint8_t first = peek(rest), last = first == '{' ? '}' : ']';

    if (first == '"')
        return skip_text(rest);
    if (first != '{' && first != '[')
        return skip_word(rest);
    if (depth == JSON_DEPTH_MAX)
        return false;
    *rest = bytes_after(*rest, 1);
    if (take(rest, last))
        return true;
    do {
        if (first == '{' && !(skip_value(rest, depth + 1) && take(rest, ':')))
            return false;
        if (!skip_value(rest, depth + 1))
            return false;
    } while (take(rest, ','));
    return take(rest, last);
}

static bool take_value(struct bytes *rest, struct bytes *out)
{
    (void)peek(rest);
    struct bytes before = *rest;
    if (!skip_value(rest, 0))
        return false;
    *out = bytes_make(before.base, before.size_bytes - rest->size_bytes);
    return true;
}

bool apache_json_is_object(struct bytes text)
{
    return peek(&text) == '{' && skip_value(&text, 0) && peek(&text) == 0 && text.size_bytes == 0;
}

struct apache_json_cursor apache_json_enter(struct bytes container)
{
    bool is_container = take(&container, '{') || take(&container, '[');

    return (struct apache_json_cursor){ .rest = is_container ? container : BYTES_NONE };
}

bool apache_json_next(struct apache_json_cursor *cursor)
{
    cursor->key = BYTES_NONE;
    if (!take_value(&cursor->rest, &cursor->value))
        return false;
    if (take(&cursor->rest, ':')) {
        cursor->key = cursor->value;
        if (!take_value(&cursor->rest, &cursor->value))
            return false;
    }
    (void)take(&cursor->rest, ',');
    return true;
}

uint32_t apache_json_count(struct bytes container)
{
    uint32_t count = 0;

    for (struct apache_json_cursor at = apache_json_enter(container); apache_json_next(&at);)
        count++;
    return count;
}

struct bytes apache_json_get(struct bytes object, const char *key)
{
    for (struct apache_json_cursor at = apache_json_enter(object); apache_json_next(&at);) {
        if (bytes_equal_text(apache_json_word(at.key), key))
            return at.value;
    }
    return BYTES_LITERAL("");
}

struct bytes apache_json_word(struct bytes value)
{
    if (value.base == NULL || value.size_bytes < 2 || value.base[0] != '"')
        return value;
    return bytes_make(value.base + 1, value.size_bytes - 2);
}

bool apache_json_is(struct bytes object, const char *key, const char *word)
{
    return bytes_equal_text(apache_json_word(apache_json_get(object, key)), word);
}

bool apache_json_parse_number(struct bytes value, int64_t *out)
{
    return remoting_parse_i64(apache_json_word(value), out);
}

int64_t apache_json_number(struct bytes object, const char *key, int64_t fallback)
{
    int64_t number;

    return apache_json_parse_number(apache_json_get(object, key), &number) ? number : fallback;
}

struct bytes apache_json_text(struct bytes value, struct arena *arena)
{
    struct bytes word = apache_json_word(value);
    char array[ESCAPED_BYTES_MAX], error[JSON_ERROR_BYTES];
    struct json_value *parsed;

    if (word.size_bytes == 0 || memchr(word.base, '\\', word.size_bytes) == NULL ||
        !text_format(array, sizeof(array), "[%.*s]", (int)value.size_bytes, value.base) ||
        json_parse(bytes_from_text(array), &parsed, error) != STATUS_OK)
        return arena_copy(arena, word);
    struct bytes text = arena_copy(arena, bytes_from_text(json_at_text(parsed, 0, "")));
    json_release(parsed);
    return text;
}
