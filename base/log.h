/* Event lines: `2026-11-25T03:26:18.123Z INFO segment.sealed shard=3 len=17`. An event name
 * (noun.past_tense), then key=value. INFO: an operator would ask. WARN: degraded but served.
 * ERROR: a promise broken. Nothing per record, no payloads, no secrets. Values are escaped. The
 * last lines are kept in a ring for the crash report. */
#pragma once

#include "base/base.h"

enum log_level { LOG_DEBUG, LOG_INFO, LOG_WARN, LOG_ERROR };

struct log; /* sink, level, ring; made by the env's backend and hung on env */

/* `write` gets one whole line with its newline; `wall_ms` is asked for each line. */
struct log_options {
    enum log_level level;
    void (*write)(void *context, enum log_level level, const char *line, size_t size_bytes);
    uint64_t (*wall_ms)(void *context);
    void *context;
    uint32_t ring_lines; /* 0: none */
};

struct mem;
struct log *log_create(struct mem *mem, const struct log_options *options);
void log_destroy(struct log *log);
/* `log` may be NULL (nothing happens). format gives the key=value part; "" for none. */
void log_event(struct log *log, enum log_level level, const char *event, const char *format, ...)
    PRINTF_LIKE(4, 5);
/* How many lines of a level were written: simulation fails on an ERROR. */
uint64_t log_count(const struct log *log, enum log_level level);
/* Lines of the ring, oldest first. */
void log_ring_each(
    const struct log *log, void (*visit)(void *context, const char *line), void *context);
/* The ring of `log` is printed if the process fails an assertion; until log_destroy(). */
void log_report_on_crash(struct log *log);

#define LOG_EVENT(env, level, event, ...) log_event((env)->log, level, event, __VA_ARGS__)
