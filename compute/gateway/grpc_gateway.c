/* The method table, and the order of a stop: parked polls are answered empty, streams end, GOAWAY,
 * calls get their time, then what outlives its call comes back; `done` is last. RPCs that are not
 * in the table are UNIMPLEMENTED. */
#include "base/assert.h"
#include "base/list.h"
#include "compute/gateway/grpc_private.h"
#include "net/proto/limits.h"

#define SERVICE "/apache.rocketmq.v2.MessagingService/"

static const struct grpc_method gateway_methods[] = {
    { .path = SERVICE "SendMessage", .kind = GRPC_UNARY, .on_message = grpc_send_on_message },
    { .path = SERVICE "ReceiveMessage",
        .kind = GRPC_SERVER_STREAM,
        .on_message = grpc_receive_on_message },
    { .path = SERVICE "AckMessage", .kind = GRPC_UNARY, .on_message = grpc_ack_on_message },
    { .path = SERVICE "ChangeInvisibleDuration",
        .kind = GRPC_UNARY,
        .on_message = grpc_ack_on_invisible },
    { .path = SERVICE "ForwardMessageToDeadLetterQueue",
        .kind = GRPC_UNARY,
        .on_message = grpc_ack_on_dead },
    { .path = SERVICE "QueryOffset", .kind = GRPC_UNARY, .on_message = grpc_offset_on_query },
    { .path = SERVICE "GetOffset", .kind = GRPC_UNARY, .on_message = grpc_offset_on_get },
    { .path = SERVICE "UpdateOffset", .kind = GRPC_UNARY, .on_message = grpc_offset_on_update },
    { .path = SERVICE "PullMessage",
        .kind = GRPC_SERVER_STREAM,
        .on_message = grpc_pull_on_message },
    { .path = SERVICE "Heartbeat", .kind = GRPC_UNARY, .on_message = grpc_session_on_heartbeat },
    { .path = SERVICE "QueryRoute", .kind = GRPC_UNARY, .on_message = grpc_route_on_query },
    { .path = SERVICE "QueryAssignment",
        .kind = GRPC_UNARY,
        .on_message = grpc_route_on_assignment },
    { .path = SERVICE "NotifyClientTermination",
        .kind = GRPC_UNARY,
        .on_message = grpc_session_on_goodbye },
    { .path = SERVICE "Telemetry",
        .kind = GRPC_BIDI,
        .on_message = grpc_session_on_message,
        .on_open = grpc_session_on_open,
        .on_half_close = grpc_session_on_half_close },
};

struct grpc_gateway *grpc_gateway_create(struct compute_node *node)
{
    struct grpc_gateway *gateway =
        (struct grpc_gateway *)mem_alloc(node->env->mem, sizeof(*gateway));
    const struct grpc_server_options options = { .env = node->env,
        .methods = gateway_methods,
        .method_count = ARRAY_COUNT(gateway_methods),
        .context = gateway,
        .message_bytes_max = GRPC_REQUEST_BYTES_MAX,
        .bytes_max = (size_t)node->config->request_bytes };

    gateway->node = node;
    gateway->env = node->env;
    gateway->op_count_max = GATEWAY_OPS_MAX;
    gateway->server = grpc_server_create(&options);
    return gateway;
}

void grpc_gateway_accept(struct grpc_gateway *gateway, struct conn *conn, struct bytes received,
    void (*closed)(void *context), void *context)
{
    ASSERT(!gateway->is_stopping); /* the port takes no more before the gateway stops */
    grpc_op_accept(gateway, conn, received, closed, context);
}

bool grpc_gateway_drop_idle(struct grpc_gateway *gateway, const char *host)
{
    return !gateway->is_stopping && grpc_server_drop_idle(gateway->server, host);
}

static void gateway_on_done(struct env_req *req)
{
    struct grpc_gateway *gateway = CONTAINER_OF(req, struct grpc_gateway, done_req);

    gateway->done(gateway->done_context);
}

void grpc_gateway_step_stop(struct grpc_gateway *gateway)
{
    if (gateway->done == NULL || gateway->server != NULL || gateway->op_count > 0 ||
        gateway->given_count > 0)
        return;
    env_defer(gateway->env, &gateway->done_req, gateway_on_done);
}

static void gateway_on_server_closed(void *context)
{
    struct grpc_gateway *gateway = (struct grpc_gateway *)context;

    gateway->server = NULL;
    grpc_gateway_step_stop(gateway);
}

void grpc_gateway_stop(
    struct grpc_gateway *gateway, uint64_t linger_ms, void (*done)(void *context), void *context)
{
    ASSERT(!gateway->is_stopping);
    gateway->is_stopping = true;
    gateway->done = done;
    gateway->done_context = context;
    grpc_receive_stop(gateway);
    grpc_pull_stop(gateway);
    grpc_session_stop(gateway);
    grpc_server_close(gateway->server, linger_ms, gateway_on_server_closed, gateway);
}

void grpc_gateway_user_changed(struct grpc_gateway *gateway, struct user_id user)
{
    struct grpc_op *op;

    DL_FOREACH(gateway->ops, op)
    {
        if (op->grant.user.value == user.value && op->call != NULL &&
            op->call->method->kind != GRPC_UNARY && !access_holds(op->node->access, &op->grant))
            grpc_op_refuse_with(op, CODE_UNAUTHORIZED,
                "the user of this request was deleted, disabled or given another secret");
    }
}

void grpc_gateway_instance_gone(struct grpc_gateway *gateway, const struct view_instance *instance)
{
    struct grpc_op *op;

    DL_FOREACH(gateway->ops, op)
    {
        if (op->grant.instance.value != instance->id.value)
            continue;
        op->on_refuse = NULL; /* there is nothing to wait for, and nothing to go on with */
        grpc_op_refuse_with(op, CODE_UNAUTHORIZED, "instance \"%s\" was deleted", instance->name);
    }
    grpc_session_forget(gateway, instance->id);
}

uint64_t grpc_gateway_shed_count(const struct grpc_gateway *gateway)
{
    return gateway->server == NULL ? 0 : grpc_server_shed_count(gateway->server);
}

void grpc_gateway_destroy(struct grpc_gateway *gateway)
{
    ASSERT(gateway->server == NULL);
    ASSERT(gateway->op_count == 0);
    ASSERT(gateway->given_count == 0);
    ASSERT(gateway->tenants == NULL);
    grpc_op_drop_spares(gateway);
    mem_free(gateway->env->mem, gateway->again);
    mem_free(gateway->env->mem, gateway);
}
