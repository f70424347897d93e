/* See http_response.h. */
#include "tools/tidectl/core/http_response.h"

#include "base/text.h"

#define VERSION               "HTTP/1.1 "
#define CHUNK_SIZE_DIGITS_MAX 8

enum status http_response_status(struct bytes response, uint64_t *out)
{
    const size_t version_bytes = sizeof(VERSION) - 1;

    if (response.size_bytes < HTTP_RESPONSE_STATUS_BYTES ||
        memcmp(response.base, VERSION, version_bytes) != 0)
        return STATUS_INVALID;
    return text_parse_u64(
        bytes_make(response.base + version_bytes, HTTP_RESPONSE_STATUS_BYTES - version_bytes), out);
}

static uint8_t lower_case(uint8_t c)
{
    return c >= 'A' && c <= 'Z' ? (uint8_t)(c - 'A' + 'a') : c;
}

/* Takes one line from `rest`, and gives it without its CR LF. */
static enum status line_take(struct bytes *rest, struct bytes *out)
{
    for (size_t i = 0; i + 1 < rest->size_bytes; i++) {
        if (rest->base[i] == '\r' && rest->base[i + 1] == '\n') {
            *out = bytes_make(rest->base, i);
            *rest = bytes_after(*rest, i + 2);
            return STATUS_OK;
        }
    }
    return STATUS_INVALID;
}

static bool says_chunked(struct bytes line)
{
    const char *expected = "transfer-encoding:chunked";

    for (size_t i = 0; i < line.size_bytes; i++) {
        if (line.base[i] == ' ' || line.base[i] == '\t')
            continue;
        if (*expected == 0 || lower_case(line.base[i]) != (uint8_t)*expected)
            return false;
        expected++;
    }
    return *expected == 0;
}

static enum status chunk_size_parse(struct bytes line, size_t *out)
{
    static const char digits[] = "0123456789abcdef";
    size_t size_bytes = 0, i = 0;

    for (; i < line.size_bytes && line.base[i] != ';'; i++) {
        const char *digit =
            (const char *)memchr(digits, lower_case(line.base[i]), sizeof(digits) - 1);

        if (digit == NULL || i == CHUNK_SIZE_DIGITS_MAX)
            return STATUS_INVALID;
        size_bytes = size_bytes * 16 + (size_t)(digit - digits);
    }
    if (i == 0)
        return STATUS_INVALID;
    *out = size_bytes;
    return STATUS_OK;
}

enum status http_response_body(uint8_t *response, size_t size_bytes, struct bytes *out)
{
    struct bytes rest = bytes_make(response, size_bytes), line = BYTES_NONE;
    size_t body_bytes = 0, chunk_bytes = 0;
    bool is_chunked = false;

    do {
        TRY(line_take(&rest, &line));
        is_chunked |= says_chunked(line);
    } while (line.size_bytes > 0);
    while (is_chunked) {
        TRY(line_take(&rest, &line));
        TRY(chunk_size_parse(line, &chunk_bytes));
        if (chunk_bytes == 0)
            break;
        if (chunk_bytes > rest.size_bytes)
            return STATUS_INVALID;
        memmove(response + body_bytes, rest.base, chunk_bytes);
        body_bytes += chunk_bytes;
        rest = bytes_after(rest, chunk_bytes);
        TRY(line_take(&rest, &line));
        if (line.size_bytes > 0)
            return STATUS_INVALID;
    }
    *out = is_chunked ? bytes_make(response, body_bytes) : rest;
    return STATUS_OK;
}
