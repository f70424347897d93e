/* The route that the admin API returns. It is Apache's TopicRouteData in JSON, with one broker for
 * each shard, as gRPC clients see them. Any node answers for all of them. */
#pragma once

#include "compute/broker/broker.h"

/* Returns a text from the node's memory, which the caller frees. */
char *grpc_admin_route(
    struct broker *broker, const struct view_instance *instance, const struct view_topic *topic);
