/* One code for everything that can fail, and five classes, because callers act on classes.
 *
 * RETRY      nothing happened; the same request may be made again (perhaps later)
 * REROUTE    nothing happened; somebody else has to be asked
 * UNCERTAIN  it may or may not have happened: never reported as a definite failure
 * FINAL      nothing happened and asking again will not help
 * FATAL      the disk, the memory or the bytes are broken: the component stops
 *
 * A status carries no text of its own: context goes to one log line where it is known. */
#pragma once

#include "base/base.h"

#define STATUS_LIST(X)                                                                             \
    X(OK, OK, "ok")                                                                                \
    X(AGAIN, RETRY, "try again")                                                                   \
    X(OVERLOAD, RETRY, "overloaded")                                                               \
    X(THROTTLED, RETRY, "throttled")                                                               \
    X(FULL, RETRY, "no space left")                                                                \
    X(UNAVAILABLE, RETRY, "not reachable")                                                         \
    X(NOT_LEADER, REROUTE, "not the leader")                                                       \
    X(NOT_OWNER, REROUTE, "not the owner")                                                         \
    X(SEALED, REROUTE, "sealed")                                                                   \
    X(FENCED, REROUTE, "fenced by a later epoch")                                                  \
    X(TIMEOUT, UNCERTAIN, "no answer in time")                                                     \
    X(DISCONNECTED, UNCERTAIN, "connection lost before the answer")                                \
    X(DEPOSED, UNCERTAIN, "ownership was lost before the answer")                                  \
    X(INVALID, FINAL, "invalid")                                                                   \
    X(TOO_LARGE, FINAL, "too large")                                                               \
    X(DENIED, FINAL, "not allowed")                                                                \
    X(UNAUTHENTICATED, FINAL, "not authenticated")                                                 \
    X(NOT_FOUND, FINAL, "not found")                                                               \
    X(EXISTS, FINAL, "exists already")                                                             \
    X(CONFLICT, FINAL, "conflict")                                                                 \
    X(COLLISION, FINAL, "two owners claim one epoch")                                              \
    X(GAP, FINAL, "not the next one")                                                              \
    X(EXPIRED, FINAL, "expired")                                                                   \
    X(CANCELLED, FINAL, "cancelled")                                                               \
    X(UNSUPPORTED, FINAL, "not supported")                                                         \
    X(VERSION, FINAL, "unknown version")                                                           \
    X(IN_USE, FINAL, "in use")                                                                     \
    X(END, FINAL, "end of input")                                                                  \
    X(IO, FATAL, "input or output error")                                                          \
    X(CORRUPT, FATAL, "corrupt")                                                                   \
    X(NO_MEMORY, FATAL, "out of memory")

enum status {
#define STATUS_ENUM(name, class, text) STATUS_##name,
    STATUS_LIST(STATUS_ENUM)
#undef STATUS_ENUM
        STATUS_COUNT
};

enum status_class {
    STATUS_CLASS_OK,
    STATUS_CLASS_RETRY,
    STATUS_CLASS_REROUTE,
    STATUS_CLASS_UNCERTAIN,
    STATUS_CLASS_FINAL,
    STATUS_CLASS_FATAL,
};

struct status_row {
    const char *name, *text;
    enum status_class status_class;
};
extern const struct status_row status_rows[STATUS_COUNT];

/* A number as a status. One that we do not know, from the wire or from memory that was overwritten,
 * is STATUS_CORRUPT. */
static inline enum status status_from_u32(uint32_t value)
{
    return value < STATUS_COUNT ? (enum status)value : STATUS_CORRUPT;
}

static inline MUST_USE enum status_class status_class(enum status status)
{
    return status_rows[status_from_u32((uint32_t)status)].status_class;
}

/* Upper-case name ("NOT_FOUND") and short text ("not found"); static strings, never NULL. */
const char *status_name(enum status status);
const char *status_text(enum status status);

/* Pass a failure up where nothing needs cleaning. */
#define TRY(expression)                                                                            \
    do {                                                                                           \
        enum status try_status_ = (expression);                                                    \
        if (__builtin_expect(try_status_ != STATUS_OK, 0))                                         \
            return try_status_;                                                                    \
    } while (0)
