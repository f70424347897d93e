/* The internal rpc of a compute node: operations on shards that it owns, from the nodes that
 * clients spoke to (role compute in the certificate). A shard that is on its way here is waited
 * for; one that is not gets NOT_OWNER: one hop, never two. */
#pragma once

#include "compute/shard/shard.h"

struct compute_node;
struct forward_service;

/* IN_USE with the holder's pid, DENIED, INVALID. */
MUST_USE enum status forward_service_open(struct compute_node *node,
    const struct env_address *address, struct forward_service **out, uint32_t *holder_pid);
void forward_service_screen(struct forward_service *service); /* by the node's `revoked` */
void forward_service_address(struct forward_service *service, struct env_address *out);
/* The shard is about to close here: interests in it are told to look elsewhere. */
void forward_service_shard_gone(struct forward_service *service, const struct shard *shard);
/* Connections close; `closed` when everything taken has come back. */
void forward_service_close(
    struct forward_service *service, void (*closed)(void *context), void *context);
