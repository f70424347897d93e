/* Core. Describes a group whose consumers ask for the new messages of a topic and get none from
 * some queue, although it has some. Pauses, quotas, caps and the order within a message group are
 * not reported. */
#pragma once

#include "net/proto/ids.h"

enum blocked_cause {
    BLOCKED_NONE,
    BLOCKED_HELD,    /* its consumers hold as many unacknowledged messages as a queue allows */
    BLOCKED_MEMORY,  /* the instance's memory level has lowered a limit, or allows no first read */
    BLOCKED_FILTER,  /* too many messages or message groups wait for another member's filter */
    BLOCKED_RETRIES, /* it has as many retries as a queue can have in the cluster's format */
    BLOCKED_REORDER, /* it has become ordered, and takes older messages one at a time first */
    BLOCKED_CLASSIC, /* the group's classic pull consumers use the queue */
};

struct blocked_group {
    struct group_id group;
    struct topic_id topic;
    uint32_t queue;           /* the one that has been blocked longest */
    enum blocked_cause cause; /* of that queue, now */
    uint64_t for_ms;          /* without interruption, and at most since this owner began */
};

/* It must not change the shard. */
typedef void (*blocked_visit)(const struct blocked_group *blocked, void *context);
