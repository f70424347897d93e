/* The internal rpc of a compute node: operations on shards that it owns, from the nodes that
 * clients spoke to (role compute in the certificate). A shard that is on its way here is waited
 * for; one that is not gets NOT_OWNER: one hop, never two. */
#pragma once

#include "compute/router/router.h"

struct forward_service;
struct rpc_server;

/* All pointers are borrowed. */
struct forward_service_options {
    struct env *env;
    struct compute_self *self;
    struct compute_metrics *metrics;
    struct tls_context *tls;
    struct cluster_view *view;
    struct ownership *ownership;
    struct router *router;
};

/* IN_USE with the holder's pid, DENIED, INVALID. */
MUST_USE enum status forward_service_open(const struct forward_service_options *options,
    const struct env_address *address, struct forward_service **out, uint32_t *holder_pid);
/* Returns the server, to which the node's other parts add their methods. */
struct rpc_server *forward_service_server(struct forward_service *service);
/* The shard is about to close here: interests in it are told to look elsewhere. */
void forward_service_shard_gone(struct forward_service *service, const struct shard *shard);
/* Connections close; `closed` when everything taken has come back. */
void forward_service_close(
    struct forward_service *service, void (*closed)(void *context), void *context);
