/* Checks the parts of a request that only this protocol has, and passes the others on to
 * compute/broker/validate.h. Each check returns true, or fills `out` and returns false. */
#pragma once

#include "compute/gateway/grpc/grpc_private.h"

PB(MessageQueue);
PB(SendMessageRequest);
PB(FilterExpression);
struct Google__Protobuf__Duration;

/* Returns k for a broker named "<instance>-s<k>", and UINT32_MAX for any other name. */
uint32_t grpc_check_shard_number(const PB(MessageQueue) * queue);
/* `wanted` points into the expression and the arena. A NULL filter matches all messages. */
MUST_USE bool grpc_check_filter(const PB(FilterExpression) * filter, struct arena *arena,
    struct filter *wanted, struct refusal *out);
/* The same, and the cluster's format must support the filter's type. */
MUST_USE bool grpc_check_served_filter(struct request *request, const PB(FilterExpression) * filter,
    struct filter *wanted, struct refusal *out);
/* Accepts `low_ms` to 12 h, and refuses NULL. */
MUST_USE bool grpc_check_invisible(const struct Google__Protobuf__Duration *duration,
    uint64_t low_ms, uint64_t *out_ms, struct refusal *out);
/* Checks the type of client in its Telemetry settings. */
MUST_USE bool grpc_check_client(const PB(Settings) * settings, struct refusal *out);
/* Checks the rest of the settings. */
MUST_USE bool grpc_check_settings(
    const PB(Settings) * settings, struct arena *arena, struct refusal *out);
/* Converts and validates a SendMessage (grpc_send.c). `messages` has space for the request's
 * messages, up to SEND_MESSAGES_MAX. They point into the request and the arena. */
MUST_USE bool grpc_send_decode(const PB(SendMessageRequest) * request, struct arena *arena,
    struct record_message *messages, struct refusal *out);

/* Rounds up to milliseconds, and saturates. Returns 0 for a negative duration. */
uint64_t grpc_check_given_ms(const struct Google__Protobuf__Duration *duration);

/* The same for a duration that may be absent, which means 0. */
static inline uint64_t grpc_duration_ms(const struct Google__Protobuf__Duration *duration)
{
    return duration == NULL ? 0 : grpc_check_given_ms(duration);
}
