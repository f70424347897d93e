/* What a client reads when something is refused: codes of the protocol, and one sentence. The one
 * table from our statuses to theirs is in grpc_answer.c. */
#pragma once

#include <stdarg.h>

#include "base/status.h"

/* Names of generated code, short enough to read; usable where a *.pb-c.h was included. */
#define PB(name)            struct Apache__Rocketmq__V2__##name
#define PB_ENUM(name)       APACHE__ROCKETMQ__V2__##name
#define PB_INIT(name)       APACHE__ROCKETMQ__V2__##name##__INIT
#define PB_DESCRIPTOR(name) (&apache__rocketmq__v2__##name##__descriptor)

#define REFUSAL_TEXT_BYTES 448

enum client_code {
#define CODE(name, number) CODE_##name = (number),
#include "compute/gateway/grpc/client_codes.def"
#undef CODE
};

struct refusal {
    enum client_code code;
    char text[REFUSAL_TEXT_BYTES];
};

/* What was asked for: the same status reads differently to a sender and to a consumer. */
enum answer_kind { ANSWER_SEND, ANSWER_RECEIVE, ANSWER_RECEIPT };

/* Fills it and returns false, so that a check can `return grpc_answer_refuse(...)`. */
bool grpc_answer_refuse(struct refusal *out, enum client_code code, const char *format, ...)
    PRINTF_LIKE(3, 4);
void grpc_answer_refuse_with(struct refusal *out, enum client_code code, const char *format,
    va_list arguments) PRINTF_LIKE(3, 0);
/* `status` is not OK. */
void grpc_answer_from(enum status status, enum answer_kind kind, struct refusal *out);
