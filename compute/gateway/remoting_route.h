/* An instance as the classic protocol tells of it, in its JSON: one cluster, whose brokers are the
 * shards. Any node answers for all of them, so each has the address of the node that is asked. */
#pragma once

#include "compute/broker/broker.h"

#define REMOTING_CLUSTER "DefaultCluster"

/* Each returns a text from the node's memory, the caller's to free. */

/* TopicRouteData. Without a topic: a route that names every broker. */
char *remoting_route_topic(
    struct broker *broker, const struct view_instance *instance, const struct view_topic *topic);
/* ClusterInfo. */
char *remoting_route_cluster(struct broker *broker, const struct view_instance *instance);
/* TopicConfig, with the queues of all brokers together. */
char *remoting_route_config(struct broker *broker, const struct view_topic *topic);
