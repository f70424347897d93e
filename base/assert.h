/* Assertions for our own mistakes; on in every build, release too. Bytes from a client, a peer or a
 * disk are never asserted: they are checked and refused. A failed one prints a crash report (the
 * expression, where, a back trace) and aborts. */
#pragma once

#include "base/base.h"

#define ASSERT(condition)                                                                          \
    do {                                                                                           \
        if (__builtin_expect(!(condition), 0))                                                     \
            assert_failed(#condition, __FILE__, __LINE__, __func__);                               \
    } while (0)
#define ASSERT_IF(premise, condition) ASSERT(!(premise) || (condition))

/* May be O(n): compiled in for sanitizer builds, tests and simulation only. */
#ifdef TIDE_SLOW_CHECKS
#define ASSERT_SLOW(condition) ASSERT(condition)
#else
#define ASSERT_SLOW(condition) ((void)sizeof(condition))
#endif

/* Documents "sometimes true, sometimes not": checks nothing. */
#define MAYBE(condition) ((void)sizeof(condition))

NO_RETURN void assert_failed(
    const char *expression, const char *file, int line, const char *function);

/* `print` adds to a crash report on stderr: a test says what it was doing. NULL takes it away. */
void assert_report_with(void (*print)(void *context), void *context);
/* `begin` runs before the first word of a report, which may wait where nobody reads it. */
void assert_begin_with(void (*begin)(void));
