/* The input of `message import`, and the other bytes that the operator's path for messages reads.
 * The input is read as a file of lines, as a tail's cursor, and as the request and the answer of a
 * send. An accepted line must be a message that a compute node takes, and must survive an export
 * and a second import unchanged. */
#include <stdio.h>
#include <unistd.h>

#include "base/assert.h"
#include "net/proto/operator_message.h"
#include "tools/admin/messages/tail_cursor.h"
#include "tools/tidectl/cmd/messages/line_reader.h"
#include "tools/tidectl/cmd/messages/message_line.h"

#define LINE_BYTES_MAX 2048u /* small, so that the fuzzer reaches the limit */

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes);

static void try_line(struct mem *mem, struct arena *arena, struct bytes text)
{
    char error[MESSAGE_LINE_ERROR_BYTES];
    struct message_line line, again;
    struct record_message taken;

    if (message_line_is_empty(text))
        return;
    if (message_line_parse(text, arena, &line, error) != STATUS_OK) {
        ASSERT(error[0] != 0);
        return;
    }
    size_t size_bytes = record_message_check(&line.message);
    ASSERT(size_bytes > 0);
    struct writer out = writer_make(mem_alloc(mem, size_bytes), size_bytes);
    record_message_encode(&out, &line.message);
    ASSERT(operator_send_next(&(struct reader){ writer_slice(&out) }, arena, &taken) == STATUS_OK);
    taken.classic.serial |= line.is_classic; /* its line must be read by the same rules */
    char *printed = message_line_format(mem, &taken);
    ASSERT(printed != NULL);
    ASSERT(message_line_parse(bytes_from_text(printed), arena, &again, error) == STATUS_OK);
    ASSERT(bytes_equal(again.message.body, line.message.body));
    ASSERT(again.message.delivery_time_ms == line.message.delivery_time_ms);
    ASSERT(again.message.property_count == line.message.property_count);
    mem_free(mem, printed);
    mem_free(mem, out.base);
}

static void try_file(struct mem *mem, struct arena *arena, struct bytes in)
{
    static struct line_reader reader;
    static FILE *file;
    struct bytes text;

    if (file == NULL)
        file = tmpfile();
    ASSERT(file != NULL);
    ASSERT(ftruncate(fileno(file), 0) == 0);
    ASSERT(pwrite(fileno(file), in.base, in.size_bytes, 0) == (ssize_t)in.size_bytes);
    ASSERT(lseek(fileno(file), 0, SEEK_SET) == 0);
    line_reader_init(&reader, mem, fileno(file), LINE_BYTES_MAX);
    while (line_reader_next(&reader, 0, &text) == STATUS_OK) {
        ASSERT(reader.done_bytes <= in.size_bytes);
        try_line(mem, arena, text);
        arena_reset(arena);
    }
    line_reader_deinit(&reader);
}

static void try_others(struct mem *mem, struct arena *arena, struct bytes in)
{
    struct tail_cursor cursor;
    struct operator_send send;
    struct operator_sent sent;
    struct record_message message;
    char text[TAIL_CURSOR_TEXT_BYTES];

    if (tail_cursor_parse(in, &cursor) == STATUS_OK)
        tail_cursor_format(&cursor, text);
    if (operator_sent_decode(in, &sent) == STATUS_OK)
        ASSERT(strlen(sent.text) <= OPERATOR_TEXT_BYTES_MAX);
    struct reader records = { operator_send_decode(in, &send) == STATUS_OK ? send.records : in };
    while (operator_send_next(&records, arena, &message) == STATUS_OK)
        mem_free(mem, message_line_format(mem, &message));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes)
{
    struct arena arena;
    struct mem mem;

    mem_init(&mem, 0);
    arena_init(&arena, &mem, 32u << 20);
    try_file(&mem, &arena, bytes_make(data, size_bytes));
    try_others(&mem, &arena, bytes_make(data, size_bytes));
    arena_deinit(&arena);
    mem_deinit(&mem);
    return 0;
}
