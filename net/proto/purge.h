/* The removal of a topic's old messages, from FORMAT_GROWTH on.
 *
 *   ASK_PURGE_PLAN   a purge_request; the answer is a purge_counts. Nothing is removed
 *   ASK_TOPIC_PURGE  the same, and the messages are removed
 *
 * A purge names a store time, and a shard refuses it as INVALID until its log reaches that time.
 * So a repeated request removes no message that was sent after the first one succeeded. */
#pragma once

#include "net/proto/ids.h"

struct purge_request {
    struct topic_id topic;
    uint64_t before_ms; /* messages that were stored earlier are removed */
    /* 1: a mirror's copies stay from the first that some group has yet to receive. A mirror copies
     * only a group's position, so any of them may be a delivery that the source has spared. */
    uint64_t spares_copies;
};

struct purge_counts {
    uint64_t now_ms; /* the time of the shard's log */
    uint64_t removed_count;
    uint64_t newer_count; /* messages that stay in the queues */

    /* The following fields count what the purge keeps. */
    uint64_t delivery_count; /* unacknowledged deliveries of removed messages, in all groups */
    uint64_t timer_count, transaction_count;
};

/* Returns false for the internal topics: retries, dead letters, timers and half messages. */
static inline bool purge_applies_to(struct topic_id topic)
{
    return topic.value != 0 && topic.value < TOPIC_RETRY_BIT;
}
