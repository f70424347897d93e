/* The answer to PROBE_GAUGES, the same for every role. */
#pragma once

#include "net/proto/probe.h"
#include "net/rpc/rpc_server.h"

/* With the gauges as they are: the role has refreshed them, as for a scrape. */
/* `more` appends the gauges about other nodes (probe_node_encode()), and may be NULL. */
void probe_service_answer(struct env *env, struct rpc_request *request,
    void (*more)(struct writer *out, void *context), void *context);
