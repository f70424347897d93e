/* The connections of one node to all nodes of one role, by uuid; addresses come from Watch. */
#pragma once

#include "net/proto/ids.h"
#include "net/rpc/rpc_client.h"

struct rpc_peers;

struct rpc_peers_options {
    struct env *env;
    struct tls_context *tls;
    enum tls_role role;      /* theirs: their certificates must say so */
    uint32_t inflight_limit; /* calls at once to one of them; 0: rpc_client's */
    struct uuid cluster;
    /* A node's connection came up or went. May be NULL. */
    void (*on_state)(struct uuid node, bool is_up, void *context);
    void *context;
};

struct rpc_peers *rpc_peers_create(const struct rpc_peers_options *options);
/* From a NODE row of that role; a changed address reconnects. */
void rpc_peers_node(struct rpc_peers *peers, struct uuid node, const struct env_address *address);
/* It left, and its uuid may never come back: no further attempts, as if nobody had told of it. Also
 * inside on_state. */
void rpc_peers_forget(struct rpc_peers *peers, struct uuid node);
/* The payload is copied. A call to a node that nobody told of ends UNAVAILABLE. */
void rpc_peers_call(struct rpc_peers *peers, struct uuid node, struct rpc_call *call);
void rpc_peers_cancel(struct rpc_peers *peers, struct rpc_call *call);
bool rpc_peers_is_up(const struct rpc_peers *peers, struct uuid node);
/* Its last connection, or the last attempt at one, ended: it is not there as far as we can see. */
bool rpc_peers_is_down(const struct rpc_peers *peers, struct uuid node);
/* Its NODE row says that it was removed, for ever: once it is not there, it is not tried again. */
void rpc_peers_remove(struct rpc_peers *peers, struct uuid node);
bool rpc_peers_is_removed(const struct rpc_peers *peers, struct uuid node);
void rpc_peers_close(struct rpc_peers *peers, void (*closed)(void *context), void *context);
