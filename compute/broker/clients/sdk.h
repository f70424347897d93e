/* Workarounds for client SDKs. A client names its language and version, and the table in sdk.c
 * turns them into flags. No other code tests a language or a version.
 *
 * Each flag names a behaviour of the client. An unknown client has no flags. */
#pragma once

#include "base/bytes.h"

enum sdk_flag {
    /* Routes. */
    /* The client connects to the nodes that a route names. */
    SDK_USES_ROUTES = 1u << 0,
    /* Its producers never refresh their first route. */
    SDK_KEEPS_FIRST_ROUTE = 1u << 1,
    /* It refreshes routes over its first connection, even after that node has fallen silent. */
    SDK_KEEPS_ACCESS_POINT = 1u << 2,
    /* It spreads all calls over one list of addresses, and needs a single assignment. */
    SDK_HAS_ONE_ADDRESS_LIST = 1u << 3,
    /* A push consumer sends its calls to any of its configured addresses, and to no other. */
    SDK_USES_ACCESS_POINTS_ONLY = 1u << 4,
    /* With several configured IPv4 addresses, it needs such a list for each node of a route. */
    SDK_NEEDS_ADDRESS_LISTS = 1u << 5,
    /* It joins host and port with a colon, so an IPv6 address needs brackets. */
    SDK_NEEDS_IPV6_BRACKETS = 1u << 6,

    /* Settings and heartbeats. */
    /* After refused settings it hangs, or runs without a retry policy. */
    SDK_MISHANDLES_REFUSED_SETTINGS = 1u << 7,
    /* With several topics, it misses answers to its settings until it has asked for all routes. */
    SDK_MISSES_FIRST_SETTINGS = 1u << 8,
    /* It understands only exponential retry policies, and computes too short a delay from them. */
    SDK_NEEDS_EXPONENTIAL_RETRY = 1u << 9,
    /* It reads the seconds of a retry interval as milliseconds. */
    SDK_MISREADS_SECONDS = 1u << 10,
    /* A push consumer can call itself a simple consumer, or omit the request for renewal. */
    SDK_HIDES_PUSH_CONSUMER = 1u << 11,

    /* Sending. */
    /* A message object keeps its id, so a deliberate second send looks like a retry. */
    SDK_REUSES_MESSAGE_IDS = 1u << 12,
    /* It deadlocks if two transaction checks arrive at the same time. */
    SDK_NEEDS_SERIAL_CHECKS = 1u << 13,

    /* Receiving. */
    /* Its gRPC library rejects a frame above 4 MiB. */
    SDK_LIMITS_FRAMES = 1u << 14,
    /* It hands a gzip-encoded body to the application without decoding it. */
    SDK_LACKS_GZIP = 1u << 15,
    /* A push consumer waits for all its open polls whenever it looks up an assignment. */
    SDK_WAITS_FOR_POLLS = 1u << 16,
    /* A push consumer has few threads for polls, so it must not get extra assignments. */
    SDK_HAS_FEW_POLL_THREADS = 1u << 17,
    /* A push consumer's polls queue behind each other, so a long poll delays other topics. */
    SDK_QUEUES_POLLS = 1u << 18,
    /* A push consumer does not limit the number of messages that it holds. */
    SDK_HAS_UNBOUNDED_CACHE = 1u << 19,
    /* A push consumer breaks the order, or retries without end, if a batch has two messages. */
    SDK_NEEDS_SINGLE_ORDERED = 1u << 20,
    /* It polls again at once after any error. */
    SDK_NEVER_BACKS_OFF = 1u << 21,
    /* A push consumer backs off only after TOO_MANY_REQUESTS. Other SDKs do the opposite. */
    SDK_BACKS_OFF_IF_THROTTLED = 1u << 22,

    /* Acknowledging. */
    /* A push consumer retries that call without end after INVALID_RECEIPT_HANDLE. */
    SDK_RETRIES_INVALID_ACK = 1u << 23,
    SDK_RETRIES_INVALID_NACK = 1u << 24,
    SDK_RETRIES_INVALID_DEAD_LETTER = 1u << 25,
    /* A push consumer asks for a retry delay that does not follow its group's policy. */
    SDK_IGNORES_RETRY_POLICY = 1u << 26,
    /* If the move of a message to the dead letters fails in any way, an ordered push consumer
     * acknowledges that message. The workaround relies on SDK_NEEDS_SINGLE_ORDERED. */
    SDK_ACKS_FAILED_DEAD_LETTER = 1u << 27,
    /* It tells the application that an acknowledgement succeeded, unless the gRPC call fails. */
    SDK_IGNORES_ACK_CODE = 1u << 28,
};

struct sdk {
    uint32_t flags;                 /* enum sdk_flag */
    char language[16], version[24]; /* as the client sent them; truncated if they are longer */
};

/* A zeroed struct is the result for an empty language and version. */
void sdk_identify(struct sdk *sdk, struct bytes language, struct bytes version);
/* Returns the language as operators see it. */
const char *sdk_language_name(const struct sdk *sdk);

static inline bool sdk_has(const struct sdk *sdk, enum sdk_flag flag)
{
    return (sdk->flags & (uint32_t)flag) != 0;
}
