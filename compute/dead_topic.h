/* Topics by name and by id, dead letters included: "%DLQ%" and a group's name is the topic of what
 * that group failed on. It has no row: one queue in each shard, it is there as long
 * as the group, and read like others; only shards write to it. Pointers stay valid as
 * cluster_view.h says. */
#pragma once

#include "compute/cluster_view.h"

#define DEAD_TOPIC_PREFIX "%DLQ%"

const struct view_topic *dead_topic_find(
    struct cluster_view *view, struct instance_id instance, struct bytes name);
const struct view_topic *dead_topic_find_by_id(struct cluster_view *view, struct topic_id id);
