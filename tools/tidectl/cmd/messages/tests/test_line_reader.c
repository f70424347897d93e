/* Goal: each line end and encoding gives the same lines and numbers, however the bytes arrive.
 * Method: a pipe that gets one byte at a time. */
#include "tools/tidectl/cmd/messages/line_reader.h"

#include <criterion/criterion.h>
#include <unistd.h>

#include "base/text.h"

static struct line_reader reader;
static char seen[128];

/* Returns the status that ended the reading. `seen` has each line as "NUMBER:TEXT;". */
static enum status read_all(struct bytes input, size_t line_bytes_max)
{
    struct mem mem;
    struct bytes text;
    enum status status;
    int ends[2];

    mem_init(&mem, 0);
    cr_assert_eq(pipe(ends), 0);
    line_reader_init(&reader, &mem, ends[0], line_bytes_max);
    seen[0] = 0;
    size_t written = 0;
    while ((status = line_reader_next(&reader, 0, &text)) == STATUS_OK || status == STATUS_AGAIN) {
        if (status == STATUS_OK)
            (void)text_format(seen + strlen(seen), sizeof(seen) - strlen(seen), "%u:%.*s;",
                (unsigned)reader.number, (int)text.size_bytes, (const char *)text.base);
        else if (written < input.size_bytes)
            cr_assert_eq(write(ends[1], input.base + written++, 1), 1);
        else
            cr_assert_eq(close(ends[1]), 0);
    }
    line_reader_deinit(&reader);
    mem_deinit(&mem);
    return status;
}

Test(line_reader, reads_all_line_ends_and_utf16)
{
    const struct bytes inputs[] = {
        BYTES_LITERAL("a\n\n\xc4\x8a\n"),
        BYTES_LITERAL("a\r\n\r\n\xc4\x8a"),
        BYTES_LITERAL("a\r\r\xc4\x8a\r"),
        BYTES_LITERAL("\xff\xfe"
                      "a\0\r\0\n\0\r\0\n\0\n\x01\r\0\n\0"),
        BYTES_LITERAL("\xfe\xff\0a\0\n\0\n\x01\n"),
    };

    for (size_t i = 0; i < ARRAY_COUNT(inputs); i++) {
        cr_expect_eq(read_all(inputs[i], 16), STATUS_END);
        cr_expect_str_eq(seen, "1:a;2:;3:\xc4\x8a;", "input %zu: %s", i, seen);
        cr_expect_eq(reader.done_bytes, inputs[i].size_bytes);
    }
    cr_expect(read_all(BYTES_LITERAL(""), 16) == STATUS_END && reader.number == 0);
}

Test(line_reader, refuses_a_long_line_before_its_end)
{
    cr_expect_eq(read_all(BYTES_LITERAL("1234\n123456789\n"), 4), STATUS_TOO_LARGE);
    cr_expect_str_eq(seen, "1:1234;");
    cr_expect(reader.number == 2 && reader.done_bytes == 10);
}

Test(line_reader, refuses_half_a_character)
{
    cr_expect_eq(read_all(BYTES_LITERAL("\xff\xfex\0\n\0y"), 16), STATUS_INVALID);
    cr_expect_eq(reader.number, 2);
}
