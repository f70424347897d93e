/* See http_gzip.h. */
#include "net/program/http_gzip.h"

#define ZLIB_CONST
#include <strings.h>
#include <zlib.h>

#include "base/assert.h"
#include "base/text.h"

#define WINDOW_BITS  15
#define GZIP_WRAPPER 16 /* added to the window's bits */
#define MEMORY_LEVEL 8
#define OUTPUT_BYTES (16u << 10) /* the least free space for one call of the library */

struct http_gzip {
    struct mem *mem;
    z_stream stream;
    struct bytes rest;
    uint8_t *output;
    size_t capacity_bytes;
};

/* Returns what stands before the separator, without blanks, and leaves what follows in *text. */
static struct bytes take_until(struct bytes *text, uint8_t separator)
{
    size_t size_bytes = 0;

    if (text->size_bytes == 0)
        return *text;
    while (size_bytes < text->size_bytes && text->base[size_bytes] != separator)
        size_bytes++;
    struct bytes part = bytes_make(text->base, size_bytes);
    size_bytes = u64_min(size_bytes + 1, text->size_bytes);
    *text = bytes_make(text->base + size_bytes, text->size_bytes - size_bytes);
    return text_trim(part);
}

bool http_gzip_is_accepted(struct bytes header)
{
    while (header.size_bytes > 0) {
        struct bytes entry = take_until(&header, ',');
        struct bytes name = take_until(&entry, ';');

        if (name.size_bytes != 4 || strncasecmp((const char *)name.base, "gzip", 4) != 0)
            continue;
        bool is_wanted = entry.size_bytes == 0; /* else the rest is a weight, such as q=0.5 */
        for (size_t i = 0; i < entry.size_bytes; i++)
            is_wanted |= entry.base[i] >= '1' && entry.base[i] <= '9';
        return is_wanted;
    }
    return false;
}

struct http_gzip *http_gzip_begin(struct mem *mem, struct bytes text)
{
    struct http_gzip *gzip = (struct http_gzip *)mem_alloc(mem, sizeof(*gzip));

    gzip->mem = mem;
    gzip->rest = text;
    if (deflateInit2(&gzip->stream, Z_BEST_SPEED, Z_DEFLATED, WINDOW_BITS + GZIP_WRAPPER,
            MEMORY_LEVEL, Z_DEFAULT_STRATEGY) == Z_OK)
        return gzip;
    mem_free(mem, gzip);
    return NULL;
}

bool http_gzip_step(struct http_gzip *gzip)
{
    z_stream *stream = &gzip->stream;
    size_t part_bytes = u64_min(gzip->rest.size_bytes, HTTP_GZIP_STEP_BYTES);
    bool is_last = part_bytes == gzip->rest.size_bytes;
    int result;

    stream->next_in = gzip->rest.base;
    stream->avail_in = (uInt)part_bytes;
    do {
        if (gzip->capacity_bytes - stream->total_out < OUTPUT_BYTES) {
            gzip->capacity_bytes = 2 * gzip->capacity_bytes + OUTPUT_BYTES;
            gzip->output = (uint8_t *)mem_realloc(gzip->mem, gzip->output, gzip->capacity_bytes);
        }
        stream->next_out = gzip->output + stream->total_out;
        stream->avail_out = (uInt)(gzip->capacity_bytes - stream->total_out);
        result = deflate(stream, is_last ? Z_FINISH : Z_NO_FLUSH);
    } while (stream->avail_out == 0 && result != Z_STREAM_END);
    ASSERT(is_last == (result == Z_STREAM_END));
    gzip->rest = bytes_make(stream->next_in, gzip->rest.size_bytes - part_bytes);
    return is_last;
}

void http_gzip_end(struct http_gzip *gzip, char **out, size_t *out_bytes)
{
    *out = (char *)gzip->output;
    *out_bytes = gzip->stream.total_out;
    (void)deflateEnd(&gzip->stream);
    mem_free(gzip->mem, gzip);
}
