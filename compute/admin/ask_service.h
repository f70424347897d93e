/* ASK_OPERATOR (net/proto/ask.h): an operator's question or order for the shards of an instance.
 * Any compute node takes it. An order goes into the audit under the operator's certificate. */
#pragma once

#include "compute/router/ask_all.h"
#include "net/rpc/rpc_server.h"

/* The caller fills in the pointers, which are borrowed, and zeroes the rest. */
struct ask_service {
    struct env *env;
    struct asker *asker;

    /* private */
    uint32_t open_count;
};

void ask_service_serve(struct ask_service *service, struct rpc_server *server);
/* Sets ask->caller and ask->user for the audit, from the certificate and from ask->request.
 * Returns DENIED if another role than a voter names an actor, or if a voter's order names none. */
MUST_USE enum status ask_service_name_caller(const struct tls_peer *peer, struct ask_all *ask);
