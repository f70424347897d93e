/* The internal rpc of a compute node: operations on shards that it owns, from the nodes that
 * clients spoke to (role compute in the certificate). A shard that is on its way here is waited
 * for; one that is not gets NOT_OWNER: one hop, never two. */
#pragma once

#include "compute/shard/shard.h"

struct compute_node;
struct relay_service;

/* IN_USE with the holder's pid, DENIED, INVALID. */
MUST_USE enum status relay_service_open(struct compute_node *node,
    const struct env_address *address, struct relay_service **out, uint32_t *holder_pid);
void relay_service_address(struct relay_service *service, struct env_address *out);
/* The shard is about to close here: interests in it are told to look elsewhere. */
void relay_service_shard_gone(struct relay_service *service, const struct shard *shard);
/* Connections close; `closed` when everything taken has come back. */
void relay_service_close(
    struct relay_service *service, void (*closed)(void *context), void *context);
