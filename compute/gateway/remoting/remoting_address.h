/* The store host of this node: the address in its classic messages and message ids. Go's orderly
 * consumer, and other clients' send-backs without a broker name, connect to it. So do tools that
 * look up an id. The field has space only for an IPv4 address, so names are resolved here.
 *
 * The store host is the first of these that has an IPv4 address:
 *
 *   1. `remoting-advertise`, which also works when this node is gone
 *   2. `advertise`
 *   3. the host of the node's internal address, with the port of `advertise`
 *
 * Many systems resolve their own name to a loopback address, so such a result comes last. Names are
 * resolved again and again in the background. After a failure, the last result stays. */
#pragma once

#include "compute/gateway/remoting/remoting_peer.h"

#define REMOTING_ADDRESS_REFRESH_MS 10000u
#define REMOTING_ADDRESS_RETRY_MS   2000u /* after a failed lookup */

/* Keeps remoting->store_host current, from the next turn of the loop on. */
struct remoting_address *remoting_address_create(struct remoting *remoting);
/* Returns true while a name's first lookup may still change the store host. */
bool remoting_address_is_pending(const struct remoting_address *address);
void remoting_address_stop(struct remoting_address *address);
/* Precondition: it is stopped, and the gateway has no task. */
void remoting_address_destroy(struct remoting_address *address);
