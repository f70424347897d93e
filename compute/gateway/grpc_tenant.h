/* What an instance holds of this node: connections, requests at once, their bytes, and clients.
 * While the cluster has more than one instance, one that holds half of a limit of the node gets no
 * more of it. Each refusal has the form of the node's own at that limit, which clients try again
 * after.  The credential says whose a request is, so what has shown none counts for no instance. A
 * connection belongs to the instance of its first such request, and shares that instance's part
 * of the loop's time. */
#pragma once

#include "compute/gateway/grpc_private.h"

/* Gives the connection to the server, as grpc_server_accept(). */
void grpc_tenant_accept(struct grpc_gateway *gateway, struct conn *conn, struct bytes received,
    void (*closed)(void *context), void *context);
/* Counts an op that has its grant. False: it was refused. */
MUST_USE bool grpc_tenant_enter(struct grpc_op *op);
/* The op is released, counted or not. */
void grpc_tenant_leave(struct grpc_op *op);
/* The op's connection belongs to an instance that was deleted. */
bool grpc_tenant_is_orphan(const struct grpc_op *op);
/* session_touch() of the op's client. NULL: there is no space, and grpc_tenant_refuse_session()
 * says which. */
struct session *grpc_tenant_session(struct grpc_op *op);
void grpc_tenant_refuse_session(struct grpc_op *op);
