/* What a request may contain, before anything is looked up: names, sizes, times, filters. Each
 * check says true, or fills the refusal: the code of the protocol and a sentence for a person. */
#pragma once

#include "base/arena.h"
#include "compute/gateway/grpc/grpc_answer.h"
#include "net/proto/filter.h"

#define CHECK_PROPERTIES_MAX      128 /* user properties of one message */
#define CHECK_GROUP_KEY_BYTES_MAX 63
#define CHECK_TAGS_MAX            FILTER_TAGS_MAX /* in one filter expression */
#define CHECK_FILTER_BYTES_MAX    65535u          /* of an expression of tags */
#define CHECK_INVISIBLE_MS_MIN    10000
#define CHECK_INVISIBLE_MS_MAX    (12u * 3600 * 1000)

PB(Resource);
PB(Message);
PB(MessageQueue);
PB(SendMessageRequest);
PB(FilterExpression);
PB(Settings);
struct Google__Protobuf__Duration;

/* Resources may be absent (NULL). */
MUST_USE bool grpc_check_topic(const PB(Resource) * topic, struct refusal *out);
MUST_USE bool grpc_check_send_topic(const PB(Resource) * topic, struct refusal *out);
MUST_USE bool grpc_check_group(const PB(Resource) * group, struct refusal *out);
/* "<instance>-s<k>" names shard k; anything else names none: UINT32_MAX. */
uint32_t grpc_check_shard_number(const PB(MessageQueue) * queue);
/* A whole SendMessage; the refusal is the first fault that was found. */
MUST_USE bool grpc_check_message_send(const PB(SendMessageRequest) * request, struct refusal *out);
/* The type that a message's properties give it; a number of the protocol. */
int grpc_check_message_type(const PB(Message) * message);
const char *grpc_check_message_type_name(int type);
/* *wanted points into the expression and the arena. NULL filter: all. */
MUST_USE bool grpc_check_filter(const PB(FilterExpression) * filter, struct arena *arena,
    struct filter *wanted, struct refusal *out);
/* At least `low_ms`, at most 12 h; NULL is refused. Fractions of a millisecond are rounded up. */
MUST_USE bool grpc_check_invisible(const struct Google__Protobuf__Duration *duration,
    uint64_t low_ms, uint64_t *out_ms, struct refusal *out);
/* 0 for NULL and for what is negative; saturates. */
uint64_t grpc_check_duration_ms(const struct Google__Protobuf__Duration *duration);
/* What a client says of itself on Telemetry: what it is, then all the rest. */
MUST_USE bool grpc_check_client(const PB(Settings) * settings, struct refusal *out);
MUST_USE bool grpc_check_settings(
    const PB(Settings) * settings, struct arena *arena, struct refusal *out);
