/* Keeps sends cheap when a topic has grown and its traffic has fallen again. All its
 * shards are then on one node. Sends that were spread over all of them would make many small
 * blocks, so the node uses only a few shards at a time. The choice moves on every ten minutes, so
 * that all shards fill evenly. */
#pragma once

#include "compute/broker/broker.h"

#define NARROWING_SHARDS    4u
#define NARROWING_PERIOD_MS 600000u

/* Consumers that pull divide the queues among themselves, so they need all queues to be used. */
static inline bool narrowing_applies(const struct view_topic *topic)
{
    return topic->grown_ms != 0 &&
           (topic->asked_queue_count != 0 || topic->placed_shards.size_bytes > 0) &&
           (topic->uses & META_USE_PULLED) == 0;
}

/* Returns the queue at which a send with this hash begins its search. */
uint32_t narrowing_choose(struct broker *broker, const struct view_topic *topic,
    const struct layout *layout, uint32_t hash);
