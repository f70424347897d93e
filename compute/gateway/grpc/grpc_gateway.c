/* The method table, and the order of a stop: parked polls are answered empty, streams end, GOAWAY,
 * calls get their time; `done` is last. RPCs that are not
 * in the table are UNIMPLEMENTED. */
#include "base/assert.h"
#include "base/list.h"
#include "compute/gateway/grpc/admin/grpc_admin.h"
#include "compute/gateway/grpc/grpc_private.h"
#include "compute/gateway/grpc/grpc_standard.h"
#include "net/proto/limits.h"

#define SERVICE "/apache.rocketmq.v2.MessagingService/"
#define METHOD(name, call_kind, rpc)                                                               \
    .path = SERVICE name, .kind = (call_kind), .on_message = grpc_op_on_message, .data = &(rpc)
#define ADMIN_SERVICE "/apache.rocketmq.v2.Admin/"
#define ADMIN(name, rpc)                                                                           \
    .path = ADMIN_SERVICE name, .on_message = grpc_op_on_message, .data = &(rpc)
#define REFLECTION(version)                                                                        \
    .path = "/grpc.reflection." version ".ServerReflection/ServerReflectionInfo",                  \
    .kind = GRPC_BIDI, .on_message = grpc_reflection_on_message,                                   \
    .on_open = grpc_reflection_on_open

#define NAME(text)                                                                                 \
    {                                                                                              \
        (const uint8_t *)(text), sizeof(text) - 1                                                  \
    }

static const struct bytes gateway_headers[] = {
    [HEADER_AUTHORIZATION] = NAME("authorization"),
    [HEADER_DATE_TIME] = NAME("x-mq-date-time"),
    [HEADER_CLIENT_ID] = NAME("x-mq-client-id"),
    [HEADER_LANGUAGE] = NAME("x-mq-language"),
    [HEADER_VERSION] = NAME("x-mq-client-version"),
};

static const struct grpc_method gateway_methods[] = {
    { METHOD("SendMessage", GRPC_UNARY, grpc_send_rpc) },
    { METHOD("ReceiveMessage", GRPC_SERVER_STREAM, grpc_receive_rpc) },
    { METHOD("AckMessage", GRPC_UNARY, grpc_ack_rpc), .is_urgent = true },
    { METHOD("ChangeInvisibleDuration", GRPC_UNARY, grpc_ack_invisible_rpc), .is_urgent = true },
    { METHOD("ForwardMessageToDeadLetterQueue", GRPC_UNARY, grpc_ack_dead_rpc), .is_urgent = true },
    { METHOD("RecallMessage", GRPC_UNARY, grpc_recall_rpc) },
    { METHOD("EndTransaction", GRPC_UNARY, grpc_transaction_end_rpc), .is_urgent = true },
    { METHOD("QueryOffset", GRPC_UNARY, grpc_queue_query_rpc) },
    { METHOD("GetOffset", GRPC_UNARY, grpc_queue_get_rpc) },
    { METHOD("UpdateOffset", GRPC_UNARY, grpc_queue_update_rpc), .is_urgent = true },
    { METHOD("PullMessage", GRPC_SERVER_STREAM, grpc_queue_pull_rpc) },
    { METHOD("SyncLiteSubscription", GRPC_UNARY, grpc_lite_sync_rpc) },
    { METHOD("Heartbeat", GRPC_UNARY, grpc_session_heartbeat_rpc), .is_urgent = true },
    { METHOD("QueryRoute", GRPC_UNARY, grpc_route_rpc) },
    { METHOD("QueryAssignment", GRPC_UNARY, grpc_route_assignment_rpc) },
    { METHOD("NotifyClientTermination", GRPC_UNARY, grpc_session_goodbye_rpc), .is_urgent = true },
    { .path = SERVICE "Telemetry",
        .kind = GRPC_BIDI,
        .on_message = grpc_session_on_message,
        .on_open = grpc_op_on_open,
        .on_half_close = grpc_session_on_half_close,
        .data = &grpc_session_telemetry_rpc,
        .is_urgent = true },
    { ADMIN("DescribeTopicStatus", grpc_admin_topic_rpc) },
    { ADMIN("GetTopicRoute", grpc_admin_route_rpc) },
    { ADMIN("GetProxyRuntimeStats", grpc_admin_stats_rpc) },
    { ADMIN("AdminSendMessage", grpc_admin_send_rpc) },
    { ADMIN("QueryMessage", grpc_admin_query_rpc) },
    { ADMIN("DescribeGroupAccumulation", grpc_admin_lag_rpc) },
    { ADMIN("QueryTimeSpan", grpc_admin_span_rpc) },
    { ADMIN("ResetGroupOffset", grpc_admin_reset_rpc) },
    { ADMIN("ListSubscription", grpc_admin_list_rpc) },
    { ADMIN("DescribeSubscription", grpc_admin_describe_rpc) },
    { ADMIN("ListConsumerConnection", grpc_admin_connections_rpc) },
    { ADMIN("GetConsumerRunningInfo", grpc_admin_running_rpc) },
    { ADMIN("DeleteSubscription", grpc_admin_delete_rpc) },
    { ADMIN("PrintThreadStackTrace", grpc_admin_command_rpc) },
    { ADMIN("VerifyMessage", grpc_admin_command_rpc) },
    { .path = ADMIN_SERVICE "ChangeLogLevel", .on_message = grpc_admin_on_log_level },
    { .path = "/grpc.health.v1.Health/Check", .on_message = grpc_health_on_check },
    { .path = "/grpc.health.v1.Health/Watch",
        .kind = GRPC_BIDI,
        .on_message = grpc_health_on_watch,
        .on_open = grpc_health_on_watch_open,
        .on_half_close = grpc_health_on_watch_half_close },
    { REFLECTION("v1") },
    { REFLECTION("v1alpha") },
};

struct grpc_gateway *grpc_gateway_create(const struct grpc_gateway_options *options)
{
    struct broker *broker = options->broker;
    struct grpc_gateway *gateway =
        (struct grpc_gateway *)mem_alloc(broker->env->mem, sizeof(*gateway));
    const struct grpc_server_options server = { .env = broker->env,
        .methods = gateway_methods,
        .method_count = ARRAY_COUNT(gateway_methods),
        .metadata = gateway_headers,
        .metadata_count = ARRAY_COUNT(gateway_headers),
        .context = gateway,
        .on_shed = grpc_op_on_shed,
        .message_bytes_max = GRPC_REQUEST_BYTES_MAX,
        .bytes_max = (size_t)broker->config->request_bytes };

    gateway->options = *options;
    gateway->broker = broker;
    gateway->env = broker->env;
    gateway->server = grpc_server_create(&server);
    return gateway;
}

void grpc_gateway_drop_all(struct grpc_gateway *gateway)
{
    if (!gateway->is_stopping)
        grpc_server_drop_all(gateway->server);
}

static void gateway_on_done(struct env_req *req)
{
    struct grpc_gateway *gateway = CONTAINER_OF(req, struct grpc_gateway, done_req);

    gateway->done(gateway->done_context);
}

void grpc_gateway_step_stop(struct grpc_gateway *gateway)
{
    if (gateway->done == NULL || gateway->server != NULL || gateway->op_count > 0)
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
    grpc_health_stop(gateway);
    for (struct grpc_op *op = gateway->ops; op != NULL; op = op->next) {
        if (op->rpc->stop != NULL)
            op->rpc->stop(&op->base);
    }
    grpc_server_close(gateway->server, linger_ms, gateway_on_server_closed, gateway);
}

void grpc_gateway_user_changed(struct grpc_gateway *gateway, struct user_id user)
{
    struct grpc_op *op;

    DL_FOREACH(gateway->ops, op)
    {
        const struct access_grant *grant = &op->base.grant;
        bool is_affected =
            grant->user.value == user.value || grant->user.value == 0 || grant->is_unsigned;

        if (!is_affected || op->call == NULL || op->call->method->kind == GRPC_UNARY ||
            op->is_answered)
            continue;
        /* A refusal must end the call now: a delayed one would leave its poll parked. */
        void (*on_refuse)(struct grpc_op *, const struct refusal *) = op->on_refuse;
        op->on_refuse = NULL;
        if (!access_holds(op->base.broker->access, grant))
            request_refuse_with(&op->base, CODE_UNAUTHORIZED, "%s",
                grant->is_unsigned
                    ? "this client's network no longer belongs to the same user"
                    : "the user of this request was deleted, disabled or given another secret");
        else if (op->rpc->recheck != NULL && !BUG(gateway->env, parked_poll_keeps_right))
            op->rpc->recheck(op);
        if (!op->is_answered)
            op->on_refuse = on_refuse;
    }
}

void grpc_gateway_instance_gone(struct grpc_gateway *gateway, const struct view_instance *instance)
{
    struct grpc_op *op;

    DL_FOREACH(gateway->ops, op)
    {
        if (op->base.grant.instance.value != instance->id.value)
            continue;
        op->on_refuse = NULL; /* there is nothing to wait for, and nothing to go on with */
        request_refuse_with(
            &op->base, CODE_UNAUTHORIZED, "instance \"%s\" was deleted", instance->name);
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
    ASSERT(gateway->standard_count == 0);
    grpc_reflection_destroy(gateway);
    grpc_op_drop_spares(gateway);
    mem_free(gateway->env->mem, gateway->repeats);
    mem_free(gateway->env->mem, gateway->askers);
    mem_free(gateway->env->mem, gateway);
}
