/* An instance as classic clients see it: one cluster with one broker, whose queue ids are the
 * topic's queue numbers. Any node serves all queues, so a shard that moves changes no route.
 *
 * The broker's address is the client's home node, chosen by a rendezvous hash of the client's
 * address. Clients retry a failed send at another broker name. So an instance can have a write-only
 * spare broker, with the same queues, at the second node of that hash. Without a second node the
 * spare is at the home node, because a producer's list of queues must not change. */
#pragma once

#include "compute/gateway/remoting/remoting_op.h"

#define REMOTING_NEW_QUEUES_MAX 8u /* of a topic that a send creates */

/* The addresses point into the view, so they are valid only in this turn. */
struct remoting_homes {
    const char *home;
    const char *spare; /* NULL: there is none */
    bool is_spare;     /* this node is the spare, and another is the home */
};

/* Precondition: the op is not a stranger's. */
struct remoting_homes remoting_route_homes(const struct remoting_op *op);
/* Returns the store host for a message that a tool looks up by its id, at any node. The tool shows
 * the message as consumed only if that host is the broker's address. */
struct remoting_host remoting_route_store_host(const struct remoting_op *op);
/* Returns the protocol's bits for an enum meta_permission. */
uint32_t remoting_route_permission(uint8_t permission);

/* Returns the name of the group whose retry topic this is, or an empty slice. */
static inline struct bytes remoting_retry_group(struct bytes topic_name)
{
    const size_t prefix_bytes = sizeof(RETRY_TOPIC_PREFIX) - 1;

    if (topic_name.size_bytes <= prefix_bytes ||
        memcmp(topic_name.base, RETRY_TOPIC_PREFIX, prefix_bytes) != 0)
        return BYTES_NONE;
    return bytes_after(topic_name, prefix_bytes);
}
/* Answers an unsigned route query if an instance has opened its routes for it. Returns false, and
 * does nothing, if none has. Precondition: the op has no grant. */
MUST_USE bool remoting_route_answer_open(struct remoting_op *op);
