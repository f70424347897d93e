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

/* The protocol's codes that this gateway gives. */
enum client_code {
    CODE_OK = 20000,
    CODE_MULTIPLE_RESULTS = 30000,
    CODE_BAD_REQUEST = 40000,
    CODE_ILLEGAL_ACCESS_POINT = 40001,
    CODE_ILLEGAL_TOPIC = 40002,
    CODE_ILLEGAL_CONSUMER_GROUP = 40003,
    CODE_ILLEGAL_MESSAGE_TAG = 40004,
    CODE_ILLEGAL_MESSAGE_KEY = 40005,
    CODE_ILLEGAL_MESSAGE_GROUP = 40006,
    CODE_ILLEGAL_MESSAGE_PROPERTY_KEY = 40007,
    CODE_ILLEGAL_MESSAGE_ID = 40009,
    CODE_ILLEGAL_FILTER_EXPRESSION = 40010,
    CODE_ILLEGAL_INVISIBLE_TIME = 40011,
    CODE_INVALID_RECEIPT_HANDLE = 40013,
    CODE_MESSAGE_PROPERTY_CONFLICT_WITH_TYPE = 40014,
    CODE_UNRECOGNIZED_CLIENT_TYPE = 40015,
    CODE_MESSAGE_CORRUPTED = 40016,
    CODE_CLIENT_ID_REQUIRED = 40017,
    CODE_ILLEGAL_OFFSET = 40019,
    CODE_INVALID_CLIENT_PROPERTIES = 40021,
    CODE_UNAUTHORIZED = 40100,
    CODE_FORBIDDEN = 40300,
    CODE_MESSAGE_NOT_FOUND = 40401,
    CODE_TOPIC_NOT_FOUND = 40402,
    CODE_CONSUMER_GROUP_NOT_FOUND = 40403,
    CODE_OFFSET_NOT_FOUND = 40404,
    CODE_PAYLOAD_TOO_LARGE = 41300,
    CODE_MESSAGE_BODY_TOO_LARGE = 41301,
    CODE_MESSAGE_BODY_EMPTY = 41302,
    CODE_TOO_MANY_REQUESTS = 42900,
    CODE_MESSAGE_PROPERTIES_TOO_LARGE = 43101,
    CODE_INTERNAL_SERVER_ERROR = 50001,
    CODE_PROXY_TIMEOUT = 50400,
    CODE_MASTER_PERSISTENCE_TIMEOUT = 50401,
    CODE_UNSUPPORTED = 50500,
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
