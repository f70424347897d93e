/* Stands between the code and log_event(), by the linker's --wrap, and keeps the events' names. */
#include "base/tests/event_spy.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/assert.h"
#include "base/log.h"

#define EVENTS_MAX       512
#define EVENT_BYTES_MAX  64
#define VALUES_BYTES_MAX 8192 /* more than a line holds: the log still does the cutting */

void spied_event(struct log *log, enum log_level level, const char *event, const char *format,
    ...) __asm__("__wrap_log_event") PRINTF_LIKE(4, 5);
void real_event(struct log *log, enum log_level level, const char *event, const char *format,
    ...) __asm__("__real_log_event") PRINTF_LIKE(4, 5);

static char seen[EVENTS_MAX][EVENT_BYTES_MAX];
static unsigned seen_count;

bool event_spy_has_seen(const char *event)
{
    for (unsigned i = 0; i < seen_count; i++) {
        if (strncmp(seen[i], event, EVENT_BYTES_MAX - 1) == 0)
            return true;
    }
    return false;
}

void spied_event(struct log *log, enum log_level level, const char *event, const char *format, ...)
{
    char values[VALUES_BYTES_MAX];
    va_list arguments;

    if (!event_spy_has_seen(event)) {
        ASSERT(seen_count < EVENTS_MAX);
        (void)snprintf(seen[seen_count++], EVENT_BYTES_MAX, "%s", event);
    }
    va_start(arguments, format);
    (void)vsnprintf(values, sizeof(values), format, arguments);
    va_end(arguments);
    real_event(log, level, event, "%s", values);
}
