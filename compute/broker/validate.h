/* The rules for names, messages, filters and invisible times. They need no lookup. Each function
 * returns true, or fills `out` and returns false. All input comes from clients. */
#pragma once

#include "base/arena.h"
#include "compute/broker/refusal.h"
#include "net/proto/filter.h"
#include "net/proto/record.h"

#define VALIDATE_PROPERTIES_MAX          128 /* user properties of one message */
#define VALIDATE_MESSAGE_GROUP_BYTES_MAX 63
#define VALIDATE_FILTER_BYTES_MAX        65535u /* of a tag expression */
#define VALIDATE_INVISIBLE_MS_MIN        10000
#define VALIDATE_INVISIBLE_MS_MAX        (12u * 3600 * 1000)

MUST_USE bool validate_topic(struct bytes name, struct refusal *out);
/* Also rejects the names of system topics. */
MUST_USE bool validate_send_topic(struct bytes name, struct refusal *out);
MUST_USE bool validate_group(struct bytes name, struct refusal *out);
/* `count` is the number of messages in one send. */
MUST_USE bool validate_batch(size_t count, struct refusal *out);
/* `check_delay_ms` is the delay that the client wants before the first transaction check, or 0. */
MUST_USE bool validate_message(
    const struct record_message *message, uint64_t check_delay_ms, struct refusal *out);
/* These two parse an expression. The filter points into the expression and the arena. */
MUST_USE bool validate_tag_filter(
    struct bytes expression, struct arena *arena, struct filter *filter, struct refusal *out);
MUST_USE bool validate_sql_filter(
    struct bytes expression, struct arena *arena, struct filter *filter, struct refusal *out);
/* A classic producer's tag can have any character. An expression beyond the limits gets the filter
 * that takes all messages, because classic clients compare the tags again. */
MUST_USE bool validate_classic_tag_filter(
    struct bytes expression, struct arena *arena, struct filter *filter, struct refusal *out);
MUST_USE bool validate_invisible(int64_t invisible_ms, uint64_t min_ms, struct refusal *out);

/* Returns true for the names that a gRPC producer may not give to a user property. */
bool validate_is_system_property(struct bytes key);
/* Returns RocketMQ's name for a type of message or topic. */
const char *validate_type_name(int type);
