/* Tells a backup how far a shard's log is committed (net/proto/backup.h). Only the owner knows: a
 * replica may hold blocks that a seal will cut off. */
#pragma once

#include "compute/compute_node.h"
#include "net/rpc/rpc_server.h"

void committed_serve(struct compute_node *node, struct rpc_server *server);
