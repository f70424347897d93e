/* The standard services of gRPC: health checks (grpc_health.c) and server reflection
 * (grpc_reflection.c). They need no credentials, and tell nothing about any instance. The context
 * of each handler is the gateway. */
#pragma once

#include "compute/gateway/grpc/grpc_private.h"

#define GRPC_STANDARD_REQUEST_BYTES_MAX 4096u

/* An open stream keeps its connection from being closed as idle. So streams without credentials may
 * hold only a tenth of the node's connections. False: the call was refused. Otherwise its on_end
 * takes it out of gateway->standard_count again. */
static inline bool grpc_standard_admit(struct grpc_gateway *gateway, struct grpc_call *call)
{
    if (gateway->is_stopping) {
        grpc_call_finish(call, GRPC_UNAVAILABLE, "this node is stopping");
        return false;
    }
    if (gateway->standard_count >= u64_max(gateway->broker->config->connection_limit / 10, 1)) {
        grpc_call_finish(call, GRPC_RESOURCE_EXHAUSTED,
            "too many streams of health checks and reflection are open at this node");
        return false;
    }
    gateway->standard_count++;
    return true;
}

void grpc_health_on_check(struct grpc_call *call, struct bytes message, void *context);
/* Watch is served as a BIDI call, since the others have a deadline. */
void grpc_health_on_watch_open(struct grpc_call *call, void *context);
void grpc_health_on_watch(struct grpc_call *call, struct bytes message, void *context);
void grpc_health_on_watch_half_close(struct grpc_call *call, void *context);
/* Watchers hear NOT_SERVING, and their calls end. */
void grpc_health_stop(struct grpc_gateway *gateway);

void grpc_reflection_on_open(struct grpc_call *call, void *context);
void grpc_reflection_on_message(struct grpc_call *call, struct bytes message, void *context);
/* Is this the full name of a service of the client port? */
bool grpc_reflection_has_service(struct grpc_gateway *gateway, const char *name);
void grpc_reflection_destroy(struct grpc_gateway *gateway);
