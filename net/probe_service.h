/* The answer to PROBE_GAUGES, the same for every role. */
#pragma once

#include "net/proto/probe.h"
#include "net/rpc_server.h"

/* With the gauges as they are: the role has refreshed them, as for a scrape. */
void probe_service_answer(struct env *env, struct rpc_request *request);
