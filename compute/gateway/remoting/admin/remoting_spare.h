/* Decides whether a tool's request is meant for the spare broker (remoting_route.h). Tools send
 * some requests to each broker of a route, and add up the answers or join them. The spare answers
 * these with nothing.
 *
 * A request does not name its broker. If both brokers have one address, the tool sends the same
 * request twice on one connection, and the second one counts as the spare's. */
#pragma once

#include "compute/gateway/remoting/remoting_op.h"

#define REMOTING_SPARE_PAIR_MS   2000u /* between the two requests */
#define REMOTING_SPARE_PAIRS_MAX 256u  /* that wait for their second request; the oldest goes */

struct remoting_spare_pair {
    uint64_t hash; /* of the connection and the request */
    uint64_t until_ns;
};

/* `topic` is the one whose route the tool follows, or NULL for a group's retry topic. Call it once
 * for an op. */
bool remoting_spare_is_meant(const struct remoting_op *op, const struct view_topic *topic);
