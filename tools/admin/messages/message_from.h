/* Where `message tail` begins, in every queue: `earliest`, `latest`, an offset as 4711, the last
 * ten as -10, a while ago as -15m, or an RFC 3339 time as 2026-12-18T12:42:00+08:00. Every
 * time argument of tidectl is read by this parser. */
#pragma once

#include "base/status.h"

enum message_from_kind {
    MESSAGE_FROM_EARLIEST,
    MESSAGE_FROM_LATEST,
    MESSAGE_FROM_OFFSET, /* value */
    MESSAGE_FROM_LAST,   /* value: so many before the end */
    MESSAGE_FROM_TIME,   /* value: ms since 1970 */
};

struct message_from {
    enum message_from_kind kind;
    uint64_t value;
};

MUST_USE enum status message_from_parse(
    const char *text, uint64_t wall_ms, struct message_from *out);
/* An offset can put a time of 1970-01-01 before the epoch. message_from_parse() reads that as 0,
 * which selects the same messages. A caller that stores the time has to refuse it. */
bool message_from_is_before_1970(const char *text);
