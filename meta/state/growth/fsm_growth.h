/* Adds shards to instances and queues to topics. No queue ever moves (net/proto/layout.h).
 *
 * Queues that reach a new shard are *closed* at first: consumers read them, but producers are not
 * offered them. TOPIC_OPEN opens them when the consumers have had the time to find them. The row
 * has all of that state, so any leader can finish a growth. */
#pragma once

#include "meta/state/fsm_call.h"

/* Stores the rows of the instance's shards from number `first` on. */
MUST_USE enum status fsm_growth_make_shards(
    struct fsm_call *call, const struct meta_instance *instance, uint32_t first);
/* Raises the number of shards, or refuses. The caller stores the instance's row, and may not refuse
 * afterwards. */
MUST_USE enum status fsm_growth_add_shards(
    struct fsm_call *call, struct meta_instance *instance, uint32_t shard_count);

/* These two choose shards by the loads in the command. They store nothing, and the topic's table
 * is in the call's arena. The first places all queues of a new topic, whose `shard_base` breaks
 * ties. The second adds queues, which are open unless the topic has closed ones. */
void fsm_growth_place_topic(
    struct fsm_call *call, const struct meta_instance *instance, struct meta_topic *topic);
void fsm_growth_add_queues(struct fsm_call *call, const struct meta_instance *instance,
    struct meta_topic *topic, uint32_t queue_count);
/* A user has asked for `queue_count` queues, which is also the consent for classic producers to
 * use them. The topic may have more already. */
MUST_USE enum status fsm_growth_ask_for_queues(
    struct fsm_call *call, struct meta_topic *topic, uint32_t queue_count);
