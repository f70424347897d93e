/* A refusal is the error that a client gets: a result code and one sentence for a person. */
#pragma once

#include <stdarg.h>

#include "base/status.h"

#define REFUSAL_TEXT_BYTES 448

enum client_code {
#define CODE(name, number) CODE_##name = (number),
#include "compute/broker/codes.def"
#undef CODE
};

struct refusal {
    enum client_code code;
    char text[REFUSAL_TEXT_BYTES]; /* UTF-8 */
};

/* The kind of request that failed. The same status means different things to a producer and to a
 * consumer. */
enum answer_kind { ANSWER_SEND, ANSWER_RECEIVE, ANSWER_RECEIPT };

/* Fills `out` and returns false, so that a check can end with `return refusal_set(...)`. */
bool refusal_set(struct refusal *out, enum client_code code, const char *format, ...)
    PRINTF_LIKE(3, 4);
void refusal_set_list(struct refusal *out, enum client_code code, const char *format,
    va_list arguments) PRINTF_LIKE(3, 0);
/* Translates an internal status. Precondition: `status` is not STATUS_OK. */
void refusal_from_status(enum status status, enum answer_kind kind, struct refusal *out);
