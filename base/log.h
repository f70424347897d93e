/* Event lines: `2026-11-25T03:26:18.123Z INFO segment.sealed shard=3 len=17`. An event name
 * (noun.past_tense), then key=value. INFO: an operator would ask. WARN: degraded but served.
 * ERROR: a promise broken. Nothing per record, no payloads, no secrets. Values are escaped. */
#pragma once

#include "base/base.h"

enum log_level { LOG_DEBUG, LOG_INFO, LOG_WARN, LOG_ERROR };

struct log; /* sink and level; made by the env's backend and hung on env */

/* `write` gets one whole line with its newline; `wall_ms` is asked for each line. */
struct log_options {
    enum log_level level;
    void (*write)(void *context, enum log_level level, const char *line, size_t size_bytes);
    uint64_t (*wall_ms)(void *context);
    void *context;
};

struct mem;
struct log *log_create(struct mem *mem, const struct log_options *options);
void log_destroy(struct log *log);
/* `log` may be NULL (nothing happens). format gives the key=value part; "" for none. */
void log_event(struct log *log, enum log_level level, const char *event, const char *format, ...)
    PRINTF_LIKE(4, 5);
/* How many lines of a level were written. */
uint64_t log_count(const struct log *log, enum log_level level);

#define LOG_EVENT(env, level, event, ...) log_event((env)->log, level, event, __VA_ARGS__)
