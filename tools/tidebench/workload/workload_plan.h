/* The topics and groups of a workload. A plan is a text with lines of three kinds:
 *
 *   topic NAME QUEUES WEIGHT normal|delay    gets a share of the sends in proportion to its weight
 *   group NAME RETRY_QUEUES steady|late      has one push consumer; a late one pauses (--pause)
 *   reads TOPIC FILTER QUEUE|all             is a subscription of the group above it
 *
 * RETRY_QUEUES is the number of queues in the group's classic retry topic. FILTER is `*`, or tags
 * that are joined by `||`. Only the classic protocol can read a single queue. */
#pragma once

#include "base/bytes.h"
#include "base/status.h"

#define WORKLOAD_NAME_BYTES        64
#define WORKLOAD_TOPICS_MAX        1024
#define WORKLOAD_GROUPS_MAX        256
#define WORKLOAD_QUEUES_MAX        128
#define WORKLOAD_SUBSCRIPTIONS_MAX 32 /* of a group */
#define WORKLOAD_READERS_MAX       8  /* of a topic; the ledger has a bit for each */
#define WORKLOAD_TAG_COUNT         5
#define WORKLOAD_ALL_QUEUES        UINT32_MAX

struct workload_tag {
    const char *name;
    uint32_t percent; /* of each topic's messages */
};

extern const struct workload_tag workload_tags[WORKLOAD_TAG_COUNT];

struct workload_subscription {
    uint32_t topic_index;
    uint32_t queue;
    uint8_t tags;       /* a bit for each of workload_tags */
    uint8_t reader_bit; /* among the readers of the topic */
    char filter[WORKLOAD_NAME_BYTES];
};

struct workload_topic {
    char name[WORKLOAD_NAME_BYTES];
    uint32_t queue_count;
    uint64_t weight_sum; /* of this topic and all earlier ones */
    bool is_delayed;
    uint32_t reader_count;
    const struct workload_subscription *readers[WORKLOAD_READERS_MAX];
};

struct workload_group {
    char name[WORKLOAD_NAME_BYTES];
    uint32_t retry_queue_count;
    bool is_late;
    uint32_t subscription_count;
    struct workload_subscription subscriptions[WORKLOAD_SUBSCRIPTIONS_MAX];
};

struct workload_plan {
    uint32_t topic_count, group_count;
    struct workload_topic topics[WORKLOAD_TOPICS_MAX];
    struct workload_group groups[WORKLOAD_GROUPS_MAX];
};

/* Adds one line to a plan, which begins zeroed. Returns INVALID if the line is malformed, names an
 * unknown topic or tag, or exceeds a limit. */
MUST_USE enum status workload_plan_add(struct workload_plan *plan, const char *line);
/* Returns NULL if the group does not read the topic. */
const struct workload_subscription *workload_plan_subscription(
    const struct workload_group *group, uint32_t topic_index);
