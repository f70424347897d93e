/* Tells a backup how far a shard's log is committed (net/proto/backup.h). Only the owner knows: a
 * replica may hold blocks that a seal will cut off. */
#pragma once

#include "compute/ownership.h"
#include "net/rpc/rpc_server.h"

/* All pointers are borrowed. */
struct committed_service {
    struct env *env;
    struct ownership *ownership;
};

void committed_serve(struct committed_service *service, struct rpc_server *server);
