/* The crash report: the expression, where, a back trace, what was registered; then abort(). */
#include "base/assert.h"

#include <execinfo.h>
#include <stdio.h>
#include <stdlib.h>

#define BACK_TRACE_FRAMES_MAX 64
#define STDERR_DESCRIPTOR     2

/* The one mutable static of this floor: a crash belongs to the process, and assert_failed() has
 * nothing in its hands that leads to the env. It is read only on the way to abort(). */
static struct {
    void (*begin)(void);
    void (*print)(void *context);
    void *context;
} crash_report;

void assert_report_with(void (*print)(void *context), void *context)
{
    crash_report.print = print;
    crash_report.context = context;
}

void assert_begin_with(void (*begin)(void))
{
    crash_report.begin = begin;
}

void assert_failed(const char *expression, const char *file, int line, const char *function)
{
    void *frames[BACK_TRACE_FRAMES_MAX];
    void (*print)(void *context) = crash_report.print;

    crash_report.print = NULL; /* it may fail an assertion of its own */
    if (crash_report.begin != NULL)
        crash_report.begin();
    (void)fprintf(stderr, "assertion failed: %s\n  at %s:%d in %s (TideMQ %s)\nback trace:\n",
        expression, file, line, function, TIDE_VERSION);
    (void)fflush(stderr);
    int frame_count = backtrace(frames, BACK_TRACE_FRAMES_MAX);
    backtrace_symbols_fd(frames, frame_count, STDERR_DESCRIPTOR);
    if (print != NULL) {
        print(crash_report.context);
        (void)fflush(stderr);
    }
    abort();
}
