/* Reaches classic clients at any compute node. A client of this node is called directly. For any
 * other, all nodes are asked who has it, and the request then goes to one of them. So a client with
 * connections to two nodes gets it once. */
#pragma once

#include "compute/gateway/remoting/core/remoting_forward_codec.h"
#include "compute/gateway/remoting/remoting_op.h"

struct rpc_server;

/* `status` is OK if the client has responded; `response` is then valid until the function returns.
 * NOT_FOUND: no node has the client. UNAVAILABLE: a node that may have it did not answer. OVERLOAD:
 * too much is being forwarded. With any other status, the client may have got the request. */
typedef void (*remoting_forward_done)(
    void *context, enum status status, const struct remoting_out *response);

/* Sends a request, which is copied, to a client of the op's instance, and waits for the response
 * until the op's time is over. `done` runs once, and never inside this call. The caller holds the
 * op meanwhile. */
void remoting_forward_call(struct remoting_op *op, struct bytes client_id,
    const struct remoting_out *request, remoting_forward_done done, void *context);
/* Returns the rest of a sentence that begins with the client. Precondition: `status` is not OK. */
const char *remoting_forward_explain(enum status status);

/* The producers are sorted by client id and then by group, and are valid until the function
 * returns. A client has one entry for each of its producer groups. */
typedef void (*remoting_forward_listed)(
    struct remoting_op *op, const struct remoting_producer *producers, uint32_t count);
/* Lists the producers of the op's instance at all compute nodes. `group` selects one producer
 * group, unless it is empty. It holds the op itself, and refuses it if a node does not answer. */
void remoting_forward_producers(
    struct remoting_op *op, struct bytes group, remoting_forward_listed next);

/* A client can wait for a reply before its first heartbeat on a connection. Its request message
 * then says who it is. Precondition: the connection has had no heartbeat. */
void remoting_forward_note_requester(
    struct remoting_peer *peer, const struct record_message *message);

/* ---- for remoting.c and the node ------------------------------------------------------------- */

struct remoting_forward *remoting_forward_create(struct remoting *remoting);
/* Refuses further calls of other nodes. */
void remoting_forward_stop(struct remoting_forward *forward);
/* Precondition: it is stopped, and no task of the gateway is left. */
void remoting_forward_destroy(struct remoting_forward *forward);
/* Returns the first of this node's classic connections, or NULL. */
const struct remoting_peer *remoting_forward_peers(const struct broker *broker);
/* Adds the method to the node's internal port, which outlives the gateway. */
void remoting_forward_serve(struct broker *broker, struct rpc_server *server);
