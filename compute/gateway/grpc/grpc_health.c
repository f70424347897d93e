/* The service grpc.health.v1.Health. It says what /readyz says, for the server as a whole (the
 * empty name) and for each of its services. */
#include <grpc/health/v1/health.pb-c.h>

#include "base/list.h"
#include "compute/gateway/grpc/grpc_standard.h"

#define WATCH_MS 250u /* between two looks at the node's readiness */

#define SERVING_STATUS Grpc__Health__V1__HealthCheckResponse__ServingStatus
#define HEALTH(name)   GRPC__HEALTH__V1__HEALTH_CHECK_RESPONSE__SERVING_STATUS__##name

struct grpc_health_watch {
    struct grpc_gateway *gateway; /* borrowed */
    struct grpc_call *call;       /* borrowed */
    SERVING_STATUS told;          /* UNKNOWN: its request has not come yet */
    struct env_timer timer;
    struct grpc_health_watch *prev, *next;
};

static SERVING_STATUS status_of_node(struct grpc_gateway *gateway)
{
    return gateway->options.not_ready(gateway->options.context) == NULL ? HEALTH(SERVING)
                                                                        : HEALTH(NOT_SERVING);
}

/* UNKNOWN: the request is not valid, and the call was ended. */
static SERVING_STATUS status_asked_for(
    struct grpc_gateway *gateway, struct grpc_call *call, struct bytes message)
{
    struct ProtobufCMessage *request;

    if (message.size_bytes > GRPC_STANDARD_REQUEST_BYTES_MAX ||
        grpc_unpack(&grpc__health__v1__health_check_request__descriptor, call->arena, message,
            &request) != STATUS_OK) {
        grpc_call_finish(call, GRPC_INVALID_ARGUMENT, "the request is not a HealthCheckRequest");
        return HEALTH(UNKNOWN);
    }
    const char *service = ((const Grpc__Health__V1__HealthCheckRequest *)request)->service;
    return service[0] == 0 || grpc_reflection_has_service(gateway, service)
               ? status_of_node(gateway)
               : HEALTH(SERVICE_UNKNOWN);
}

static void status_send(struct grpc_call *call, SERVING_STATUS status)
{
    Grpc__Health__V1__HealthCheckResponse answer = GRPC__HEALTH__V1__HEALTH_CHECK_RESPONSE__INIT;
    uint8_t packed[16];

    answer.status = status;
    grpc_call_send(call, bytes_make(packed, grpc_pack(&answer.base, packed)));
}

void grpc_health_on_check(struct grpc_call *call, struct bytes message, void *context)
{
    SERVING_STATUS status = status_asked_for((struct grpc_gateway *)context, call, message);

    if (status == HEALTH(SERVICE_UNKNOWN)) {
        grpc_call_finish(call, GRPC_NOT_FOUND, "no such service: leave the name empty");
    } else if (status != HEALTH(UNKNOWN)) {
        status_send(call, status);
        grpc_call_finish(call, GRPC_OK, NULL);
    }
}

/* ---- Watch ----------------------------------------------------------------------------------- */

static void watch_on_timer(struct env_timer *timer)
{
    struct grpc_health_watch *watch = CONTAINER_OF(timer, struct grpc_health_watch, timer);
    SERVING_STATUS status = status_of_node(watch->gateway);

    if (status != watch->told && grpc_call_is_writable(watch->call)) {
        watch->told = status;
        status_send(watch->call, status);
    }
    env_timer_after_ms(watch->gateway->env, timer, WATCH_MS, watch_on_timer);
}

static void watch_on_end(struct grpc_call *call, UNUSED enum status reason)
{
    struct grpc_health_watch *watch = (struct grpc_health_watch *)call->context;
    struct grpc_gateway *gateway = watch->gateway;

    env_timer_stop(gateway->env, &watch->timer);
    DL_DELETE(gateway->health_watches, watch);
    gateway->standard_count--;
    mem_free(gateway->env->mem, watch);
}

void grpc_health_on_watch_open(struct grpc_call *call, void *context)
{
    struct grpc_gateway *gateway = (struct grpc_gateway *)context;

    if (!grpc_standard_admit(gateway, call))
        return;
    struct grpc_health_watch *watch =
        (struct grpc_health_watch *)mem_alloc(gateway->env->mem, sizeof(*watch));
    watch->gateway = gateway;
    watch->call = call;
    DL_APPEND(gateway->health_watches, watch);
    call->context = watch;
    call->on_end = watch_on_end;
}

void grpc_health_on_watch(struct grpc_call *call, struct bytes message, UNUSED void *context)
{
    struct grpc_health_watch *watch = (struct grpc_health_watch *)call->context;

    if (watch->told != HEALTH(UNKNOWN)) {
        grpc_call_finish(call, GRPC_INTERNAL, "more than one message in a call that takes one");
        return;
    }
    watch->told = status_asked_for(watch->gateway, call, message);
    if (watch->told != HEALTH(UNKNOWN))
        status_send(call, watch->told);
    if (watch->told == HEALTH(SERVING) || watch->told == HEALTH(NOT_SERVING))
        env_timer_after_ms(watch->gateway->env, &watch->timer, WATCH_MS, watch_on_timer);
}

void grpc_health_on_watch_half_close(struct grpc_call *call, UNUSED void *context)
{
    if (((const struct grpc_health_watch *)call->context)->told == HEALTH(UNKNOWN))
        grpc_call_finish(call, GRPC_INTERNAL, "the request ended without a message");
}

void grpc_health_stop(struct grpc_gateway *gateway)
{
    struct grpc_health_watch *watch;

    DL_FOREACH(gateway->health_watches, watch)
    {
        env_timer_stop(gateway->env, &watch->timer);
        if (watch->told == HEALTH(SERVING))
            status_send(watch->call, HEALTH(NOT_SERVING));
        grpc_call_finish(watch->call, GRPC_UNAVAILABLE, "this node is stopping");
    }
}
