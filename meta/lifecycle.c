/* See lifecycle.h. */
#include "meta/lifecycle.h"

#include <stdarg.h>
#include <stdio.h>

void lifecycle_fail(const struct lifecycle *life, enum status status, const char *format, ...)
{
    char reason[NODE_REASON_BYTES];
    va_list args;

    va_start(args, format);
    (void)vsnprintf(reason, sizeof(reason), format, args);
    va_end(args);
    life->fail(life->context, status, reason);
}

void lifecycle_on_idle(const struct lifecycle *life)
{
    ASSERT(lifecycle_is(life, NODE_CLOSING));
    life->on_idle(life->context);
}
