/* See line_reader.h. */
#include "tools/tidectl/cmd/messages/line_reader.h"

#include <errno.h>
#include <poll.h>
#include <unistd.h>

#include "base/text.h"

#define MARK_BYTES 2u /* `line` begins with the byte-order mark, which text_decode() needs */

void line_reader_init(struct line_reader *reader, struct mem *mem, int input, size_t line_bytes_max)
{
    memset(reader, 0, sizeof(*reader));
    reader->mem = mem;
    reader->input = input;
    reader->line_bytes_max = line_bytes_max;
    reader->line_capacity = MARK_BYTES + LINE_READER_CHUNK_BYTES;
    reader->line = (uint8_t *)mem_alloc(mem, reader->line_capacity);
}

void line_reader_deinit(struct line_reader *reader)
{
    mem_free(reader->mem, reader->line);
    mem_free(reader->mem, reader->decoded);
}

/* Keeps the bytes of an incomplete code unit. */
static enum status chunk_fill(struct line_reader *reader, int wait_ms)
{
    struct pollfd watched = { .fd = reader->input, .events = POLLIN };

    reader->chunk_bytes -= reader->chunk_used;
    memmove(reader->chunk, reader->chunk + reader->chunk_used, reader->chunk_bytes);
    reader->chunk_used = 0;
    if (poll(&watched, 1, wait_ms) <= 0)
        return STATUS_AGAIN;
    ssize_t count = read(reader->input, reader->chunk + reader->chunk_bytes,
        sizeof(reader->chunk) - reader->chunk_bytes);
    if (count < 0)
        return errno == EINTR || errno == EAGAIN ? STATUS_AGAIN : STATUS_IO;
    reader->chunk_bytes += (size_t)count;
    reader->is_at_end = count == 0;
    return STATUS_OK;
}

static enum status width_find(struct line_reader *reader, int wait_ms)
{
    while (reader->chunk_bytes < MARK_BYTES && !reader->is_at_end)
        TRY(chunk_fill(reader, wait_ms));
    reader->is_big_endian = memcmp(reader->chunk, "\xFE\xFF", MARK_BYTES) == 0;
    reader->width = 1;
    if (reader->is_big_endian || memcmp(reader->chunk, "\xFF\xFE", MARK_BYTES) == 0) {
        memcpy(reader->line, reader->chunk, MARK_BYTES);
        reader->width = 2;
        reader->done_bytes = reader->chunk_used = MARK_BYTES;
    }
    return STATUS_OK;
}

static unsigned unit_at(const struct line_reader *reader, size_t index)
{
    const uint8_t *at = reader->chunk + index;

    if (reader->width == 1)
        return at[0];
    return reader->is_big_endian ? (unsigned)at[0] << 8 | at[1] : (unsigned)at[1] << 8 | at[0];
}

static void chunk_skip(struct line_reader *reader, size_t size_bytes)
{
    reader->chunk_used += size_bytes;
    reader->done_bytes += size_bytes;
}

/* Moves the chunk's bytes into the line. Returns true if the line has ended. */
static bool chunk_scan(struct line_reader *reader)
{
    if (reader->is_after_cr && unit_at(reader, reader->chunk_used) == '\n')
        chunk_skip(reader, reader->width);
    size_t end = reader->chunk_used;
    while (end + reader->width <= reader->chunk_bytes && unit_at(reader, end) != '\n' &&
           unit_at(reader, end) != '\r')
        end += reader->width;
    size_t size_bytes = end - reader->chunk_used;
    bool has_ended = end + reader->width <= reader->chunk_bytes;

    if (MARK_BYTES + reader->line_bytes + size_bytes > reader->line_capacity) {
        reader->line_capacity *= 2;
        reader->line = (uint8_t *)mem_realloc(reader->mem, reader->line, reader->line_capacity);
    }
    memcpy(reader->line + MARK_BYTES + reader->line_bytes, reader->chunk + reader->chunk_used,
        size_bytes);
    reader->line_bytes += size_bytes;
    reader->is_after_cr = has_ended && unit_at(reader, end) == '\r';
    chunk_skip(reader, size_bytes + (has_ended ? reader->width : 0));
    return has_ended;
}

static enum status line_give(struct line_reader *reader, struct bytes *out)
{
    size_t size_bytes = reader->line_bytes;

    reader->number++;
    reader->line_bytes = 0;
    if (size_bytes > reader->line_bytes_max * reader->width)
        return STATUS_TOO_LARGE;
    if (reader->is_at_end && reader->chunk_used < reader->chunk_bytes &&
        reader->chunk_bytes - reader->chunk_used < reader->width)
        return STATUS_INVALID;
    if (reader->width == 1) {
        *out = bytes_make(reader->line + MARK_BYTES, size_bytes);
        return STATUS_OK;
    }
    struct bytes marked = bytes_make(reader->line, MARK_BYTES + size_bytes);
    reader->decoded =
        (char *)mem_realloc(reader->mem, reader->decoded, TEXT_DECODED_BYTES(marked.size_bytes));
    TRY(text_decode(marked, reader->decoded, &size_bytes));
    *out = bytes_make(reader->decoded, size_bytes);
    return STATUS_OK;
}

enum status line_reader_next(struct line_reader *reader, int wait_ms, struct bytes *out)
{
    if (reader->width == 0)
        TRY(width_find(reader, wait_ms));
    for (;;) {
        size_t left_bytes = reader->chunk_bytes - reader->chunk_used;

        if (left_bytes >= reader->width) {
            if (chunk_scan(reader) || reader->line_bytes > reader->line_bytes_max * reader->width)
                return line_give(reader, out);
        } else if (reader->is_at_end) {
            return reader->line_bytes + left_bytes > 0 ? line_give(reader, out) : STATUS_END;
        } else {
            TRY(chunk_fill(reader, wait_ms));
        }
    }
}
