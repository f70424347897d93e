/* Passes a reset on to the broadcasting consumers of a group. They keep their offsets in local
 * files and never ask for the group's, so each one is sent the new offsets with request 220. */
#pragma once

#include "compute/gateway/remoting/remoting_op.h"

#define REMOTING_RESET_CLIENT_CODE 220 /* one-way */

/* Makes that request. The texts are borrowed. */
void remoting_broadcast_request(
    struct remoting_out *out, struct bytes group, struct bytes topic, struct bytes table);

/* Ends a request 222 whose reset the shards have made. `table` is the body of its answer, and must
 * live as long as the op. The op is refused if a running consumer cannot follow the reset. None
 * can follow one that is `only_back`, because the server does not know the consumers' offsets. */
void remoting_broadcast_reset(
    struct remoting_op *op, struct group_id group, struct bytes table, bool only_back);

struct rpc_server;

/* Serves GROUP_BROADCAST (net/proto/group.h), by which tidectl and the console do the same. */
void remoting_broadcast_serve(struct broker *broker, struct rpc_server *server);
