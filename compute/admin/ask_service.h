/* ASK_OPERATOR (net/proto/ask.h): an operator's question or order for the shards of an instance.
 * Any compute node takes it. An order goes into the audit under the operator's certificate. */
#pragma once

#include "compute/compute_node.h"
#include "net/rpc/rpc_server.h"

void ask_service_serve(struct compute_node *node, struct rpc_server *server);
