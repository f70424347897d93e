/* A line is put together on the stack, at most LINE_BYTES_MAX long, and handed to the sink in one
 * piece. Control characters (C1 ones too) and bytes that are no UTF-8 are written as \xNN, so that
 * neither a second line nor a terminal's escape sequence can be smuggled in. */
#include "base/log.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/assert.h"
#include "base/mem.h"
#include "base/text.h"

#define LINE_BYTES_MAX   2048 /* with the newline */
#define CUT_MARK         "..."
#define ESCAPE_BYTES_MAX 4 /* of one byte */
#define LEVEL_COUNT      4

struct log {
    struct mem *mem; /* borrowed */
    struct log_options options;
    uint64_t counts[LEVEL_COUNT];
};

struct line {
    char text[LINE_BYTES_MAX];
    size_t used_bytes;
    bool is_cut;
};

static const char *const level_names[] = { "DEBUG", "INFO", "WARN", "ERROR" };
static_assert(ARRAY_COUNT(level_names) == LEVEL_COUNT, "a name for each level");

/* Bytes are kept for the mark, the newline and the NUL. */
static bool line_add(struct line *line, const void *base, size_t size_bytes)
{
    size_t left_bytes = LINE_BYTES_MAX - sizeof(CUT_MARK) - 1 - line->used_bytes;

    if (line->is_cut || size_bytes > left_bytes) {
        line->is_cut = true;
        return false;
    }
    memcpy(line->text + line->used_bytes, base, size_bytes);
    line->used_bytes += size_bytes;
    return true;
}

static bool is_harmless(struct bytes character)
{
    if (character.size_bytes == 1)
        return character.base[0] >= 0x20 && character.base[0] != 0x7F;
    bool is_c1 = character.base[0] == 0xC2 && character.base[1] < 0xA0;
    bool is_line_end = character.size_bytes == 3 && character.base[0] == 0xE2 &&
                       character.base[1] == 0x80 &&
                       (character.base[2] == 0xA8 || character.base[2] == 0xA9);
    return !is_c1 && !is_line_end;
}

static void line_add_escaped(struct line *line, struct bytes text)
{
    while (text.size_bytes > 0) {
        size_t size_bytes = text_utf8_size(text);
        char escape[ESCAPE_BYTES_MAX + 1];

        if (size_bytes > 0 && is_harmless(bytes_make(text.base, size_bytes))) {
            if (!line_add(line, text.base, size_bytes))
                return;
        } else {
            size_bytes = 1;
            bool fits = *text.base == '\n'
                            ? text_format(escape, sizeof(escape), "\\n")
                            : text_format(escape, sizeof(escape), "\\x%02x", (unsigned)*text.base);
            ASSERT(fits);
            if (!line_add(line, escape, strlen(escape)))
                return;
        }
        text = bytes_make(text.base + size_bytes, text.size_bytes - size_bytes);
    }
}

/* Terminates; the NUL is not counted. */
static void line_end(struct line *line)
{
    if (line->is_cut) {
        memcpy(line->text + line->used_bytes, CUT_MARK, sizeof(CUT_MARK) - 1);
        line->used_bytes += sizeof(CUT_MARK) - 1;
    }
    line->text[line->used_bytes++] = '\n';
    line->text[line->used_bytes] = '\0';
    ASSERT(line->used_bytes < LINE_BYTES_MAX);
}

struct log *log_create(struct mem *mem, const struct log_options *options)
{
    struct log *log = (struct log *)mem_alloc(mem, sizeof(*log));

    ASSERT(options->write != NULL);
    ASSERT(options->wall_ms != NULL);
    log->mem = mem;
    log->options = *options;
    return log;
}

void log_destroy(struct log *log)
{
    if (log != NULL)
        mem_free(log->mem, log);
}

void log_event(struct log *log, enum log_level level, const char *event, const char *format, ...)
{
    struct line line = { .used_bytes = 0 };
    char time[TEXT_TIME_BYTES];
    char values[LINE_BYTES_MAX];
    va_list arguments;

    if (log == NULL || level < log->options.level)
        return;
    ASSERT((unsigned)level < LEVEL_COUNT);
    text_time(log->options.wall_ms(log->options.context), time);
    va_start(arguments, format);
    int values_bytes = vsnprintf(values, sizeof(values), format, arguments);
    va_end(arguments);
    ASSERT(values_bytes >= 0);

    (void)line_add(&line, time, strlen(time));
    (void)line_add(&line, " ", 1);
    (void)line_add(&line, level_names[level], strlen(level_names[level]));
    (void)line_add(&line, " ", 1);
    line_add_escaped(&line, bytes_from_text(event));
    if (values_bytes > 0) {
        (void)line_add(&line, " ", 1);
        line_add_escaped(&line, bytes_from_text(values));
        if ((size_t)values_bytes >= sizeof(values))
            line.is_cut = true;
    }
    line_end(&line);
    log->counts[level]++;
    log->options.write(log->options.context, level, line.text, line.used_bytes);
}

uint64_t log_count(const struct log *log, enum log_level level)
{
    ASSERT((unsigned)level < LEVEL_COUNT);
    return log->counts[level];
}
