/* Asks a newly connected classic producer about the parked transactions of its producer groups.
 * Each connection and group gets one tour through the instance's shards (transaction_tour.h). */
#pragma once

#include "compute/gateway/remoting/remoting_peer.h"

/* One tour. The caller keeps the head of their list, which starts as NULL. */
struct remoting_welcome;

/* Adds a tour, unless the connection has had one for this remoting_producer_group(). */
void remoting_welcome_if_new(
    struct remoting_welcome **list, struct remoting_peer *peer, uint64_t group);
/* Continues each tour that is not waiting for a shard. Its calls count as tasks of the gateway. */
void remoting_welcome_step_all(struct remoting_welcome **list);
/* Precondition: no task of the gateway is left. */
void remoting_welcome_drop_all(struct remoting_welcome **list);
