/* Reads a file or a pipe line by line, in constant memory. Lines may end with LF, CRLF or CR. A
 * file with a byte-order mark of UTF-16, as PowerShell writes it, is converted to UTF-8. */
#pragma once

#include "base/bytes.h"
#include "base/mem.h"
#include "base/status.h"

#define LINE_READER_CHUNK_BYTES (64u << 10)

struct line_reader {
    uint64_t number;     /* out: of the last line that was returned or refused, from 1 */
    uint64_t done_bytes; /* out: of the input, up to the end of that line */

    /* private */
    struct mem *mem;
    int input;
    size_t line_bytes_max;
    uint8_t chunk[LINE_READER_CHUNK_BYTES];
    size_t chunk_bytes, chunk_used;
    uint8_t *line;
    size_t line_bytes, line_capacity;
    char *decoded;
    unsigned width; /* bytes of a code unit; 0: not known yet */
    bool is_big_endian, is_after_cr, is_at_end;
};

void line_reader_init(
    struct line_reader *reader, struct mem *mem, int input, size_t line_bytes_max);
void line_reader_deinit(struct line_reader *reader);
/* Returns the next line without its end. It is valid until the next call. Returns AGAIN if the
 * input had no data for `wait_ms` or a signal came, END after the last line, TOO_LARGE as soon as a
 * line exceeds the limit, INVALID for broken UTF-16, and IO with errno. */
MUST_USE enum status line_reader_next(struct line_reader *reader, int wait_ms, struct bytes *out);
