/* Answers TOPIC_CLIENTS (net/proto/topic_clients.h) from the clients of both gateways. */
#pragma once

#include "compute/broker/broker.h"
#include "net/proto/topic_clients.h"

struct rpc_server;

/* Writes this node's answer. Precondition: `out` is empty. */
void client_lists_write(
    struct broker *broker, const struct topic_clients_request *request, struct writer *out);
/* Adds the method to the node's internal port. */
void client_lists_serve(struct broker *broker, struct rpc_server *server);
