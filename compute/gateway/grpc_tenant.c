/* See grpc_tenant.h. Invariant: a tenant exists exactly while a connection or an op counts in
 * it. */
#define uthash_malloc(size)    mem_alloc(gateway->env->mem, size)
#define uthash_free(ptr, size) mem_free(gateway->env->mem, ptr)

#include "compute/gateway/grpc_tenant.h"

#include <apache/rocketmq/v2/service.pb-c.h>

#include "base/assert.h"
#include "base/hash.h"
#include "base/text.h"

struct grpc_tenant {
    struct instance_id instance;
    uint64_t connection_count, op_count, request_bytes;
    UT_hash_handle hh;
};

struct tenant_connection {
    struct grpc_gateway *gateway; /* borrowed */
    struct grpc_tenant *tenant;   /* borrowed; NULL: nobody's yet */
    bool is_grouped;              /* it is read by turns with its tenant's others */
    void (*closed)(void *context);
    void *context;
};

/* ---- counts ---------------------------------------------------------------------------------- */

static struct grpc_tenant *tenant_take(struct grpc_gateway *gateway, struct instance_id instance)
{
    struct grpc_tenant *tenant;

    HASH_FIND(hh, gateway->tenants, &instance, sizeof(instance), tenant);
    if (tenant != NULL)
        return tenant;
    tenant = (struct grpc_tenant *)mem_alloc(gateway->env->mem, sizeof(*tenant));
    tenant->instance = instance;
    HASH_ADD(hh, gateway->tenants, instance, sizeof(tenant->instance), tenant);
    return tenant;
}

static void tenant_settle(struct grpc_gateway *gateway, struct grpc_tenant *tenant)
{
    if (tenant->connection_count > 0 || tenant->op_count > 0)
        return;
    ASSERT(tenant->request_bytes == 0);
    HASH_DELETE(hh, gateway->tenants, tenant);
    mem_free(gateway->env->mem, tenant);
}

static bool is_at_half(const struct grpc_op *op, uint64_t used, uint64_t limit)
{
    return used >= u64_max(limit / 2, 1) && cluster_view_instance_count(op->node->view) > 1;
}

/* Some clients never finish a start whose Telemetry was refused, and what is not acknowledged is
 * delivered again: such requests may go on to three quarters. */
static bool is_refused(const struct grpc_op *op, uint64_t used, uint64_t limit)
{
    const struct ProtobufCMessageDescriptor *request = op->rpc->request;

    if (!is_at_half(op, used, limit))
        return false;
    return used >= limit - limit / 4 ||
           (request != NULL && request != PB_DESCRIPTOR(ack_message_request) &&
               request != PB_DESCRIPTOR(change_invisible_duration_request) &&
               request != PB_DESCRIPTOR(forward_message_to_dead_letter_queue_request) &&
               request != PB_DESCRIPTOR(notify_client_termination_request));
}

static void say_half(
    const struct grpc_op *op, const char *what, uint64_t limit, char *out, size_t out_bytes)
{
    const struct view_instance *instance =
        cluster_view_instance(op->node->view, op->grant.instance);

    (void)text_format(out, out_bytes,
        "instance \"%.64s\" has half of this node's %s of %llu; the rest is kept for other "
        "instances",
        instance == NULL ? "?" : instance->name, what, (unsigned long long)limit);
}

/* A flood writes a line for each doubling. */
static void note_refusal(struct grpc_op *op, const char *what)
{
    uint64_t count = ++op->gateway->tenant_refused_count;

    if ((count & (count - 1)) == 0)
        LOG_EVENT(op->gateway->env, LOG_WARN, "instance.refused",
            "instance=%llu limit=\"%s\" count=%llu", (unsigned long long)op->grant.instance.value,
            what, (unsigned long long)count);
}

static void refuse(struct grpc_op *op, const char *what, uint64_t limit)
{
    char text[256];

    note_refusal(op, what);
    say_half(op, what, limit, text, sizeof(text));
    /* A push consumer of Go asks again after 20 ms, on a new connection, unless it hears this. */
    if (op->language == CLIENT_GO && op->rpc->request == PB_DESCRIPTOR(receive_message_request))
        grpc_op_refuse_with(op, CODE_TOO_MANY_REQUESTS, "%s", text);
    else
        grpc_op_finish(op, GRPC_RESOURCE_EXHAUSTED, text);
}

/* ---- connections ----------------------------------------------------------------------------- */

static void connection_leave(struct tenant_connection *connection)
{
    struct grpc_tenant *tenant = connection->tenant;

    if (tenant == NULL)
        return;
    ASSERT(tenant->connection_count > 0);
    tenant->connection_count--;
    connection->tenant = NULL;
    connection->is_grouped = false;
    tenant_settle(connection->gateway, tenant);
}

static void connection_on_closed(void *context)
{
    struct tenant_connection *connection = (struct tenant_connection *)context;
    void (*closed)(void *closed_context) = connection->closed;
    void *closed_context = connection->context;

    connection_leave(connection);
    mem_free(connection->gateway->env->mem, connection);
    if (closed != NULL)
        closed(closed_context);
}

void grpc_tenant_accept(struct grpc_gateway *gateway, struct conn *conn, struct bytes received,
    void (*closed)(void *context), void *context)
{
    struct tenant_connection *connection =
        (struct tenant_connection *)mem_alloc(gateway->env->mem, sizeof(*connection));

    *connection =
        (struct tenant_connection){ .gateway = gateway, .closed = closed, .context = context };
    grpc_server_accept(gateway->server, conn, received, connection_on_closed, connection);
}

static bool connection_is_of(const void *context, const void *tenant)
{
    return ((const struct tenant_connection *)context)->tenant == tenant;
}

/* As at the node's limit, an idle connection makes space; here only one of the same instance. */
static bool connection_enter(
    struct grpc_op *op, struct tenant_connection *connection, struct grpc_tenant *tenant)
{
    uint64_t limit = op->node->config->connection_limit;

    if (is_refused(op, tenant->connection_count, limit) &&
        !grpc_server_drop_idle_of(op->gateway->server, connection_is_of, tenant)) {
        grpc_call_goaway(op->call);
        refuse(op, "connection-limit", limit);
        return false;
    }
    connection->tenant = tenant;
    tenant->connection_count++;
    return true;
}

bool grpc_tenant_is_orphan(const struct grpc_op *op)
{
    const struct tenant_connection *connection =
        (const struct tenant_connection *)grpc_call_connection_context(op->call);

    return connection->tenant != NULL &&
           cluster_view_instance(op->node->view, connection->tenant->instance) == NULL;
}

/* ---- requests -------------------------------------------------------------------------------- */

static bool op_enter(struct grpc_op *op, struct grpc_tenant *tenant)
{
    if (is_refused(op, tenant->op_count, op->gateway->op_count_max)) {
        refuse(op, "limit on requests at once", op->gateway->op_count_max);
        return false;
    }
    /* What is held counts, not this one: the largest request may be more than half. */
    if (is_refused(op, tenant->request_bytes, op->node->config->request_bytes)) {
        refuse(op, "request-bytes", op->node->config->request_bytes);
        return false;
    }
    op->tenant = tenant;
    op->tenant_bytes = grpc_call_held_bytes(op->call);
    tenant->op_count++;
    tenant->request_bytes += op->tenant_bytes;
    return true;
}

bool grpc_tenant_enter(struct grpc_op *op)
{
    struct tenant_connection *connection =
        (struct tenant_connection *)grpc_call_connection_context(op->call);
    struct grpc_tenant *tenant = connection->tenant;

    ASSERT(op->tenant == NULL);
    if (!connection->is_grouped && cluster_view_instance_count(op->node->view) > 1) {
        grpc_call_read_group(op->call, op->grant.instance.value);
        connection->is_grouped = true;
    }
    if (tenant != NULL && tenant->instance.value == op->grant.instance.value)
        return op_enter(op, tenant);
    if (grpc_tenant_is_orphan(op))
        connection_leave(connection);
    tenant = tenant_take(op->gateway, op->grant.instance);
    bool is_in = (connection->tenant != NULL || connection_enter(op, connection, tenant)) &&
                 op_enter(op, tenant);
    tenant_settle(op->gateway, tenant);
    return is_in;
}

void grpc_tenant_leave(struct grpc_op *op)
{
    struct grpc_tenant *tenant = op->tenant;

    if (tenant == NULL)
        return;
    ASSERT(tenant->op_count > 0);
    ASSERT(tenant->request_bytes >= op->tenant_bytes);
    tenant->op_count--;
    tenant->request_bytes -= op->tenant_bytes;
    op->tenant = NULL;
    tenant_settle(op->gateway, tenant);
}

/* ---- clients --------------------------------------------------------------------------------- */

static bool sessions_are_at_half(const struct grpc_op *op)
{
    return is_at_half(op, session_count_of(op->node->sessions, op->grant.instance),
        op->node->config->client_limit);
}

struct session *grpc_tenant_session(struct grpc_op *op)
{
    struct session_table *table = op->node->sessions;
    struct bytes client_id = bytes_from_text(op->client_id);

    if (sessions_are_at_half(op) && session_find(table, op->grant.instance, client_id) == NULL)
        return NULL;
    return session_touch(table, op->grant.instance, client_id);
}

void grpc_tenant_refuse_session(struct grpc_op *op)
{
    char text[256];

    if (!sessions_are_at_half(op)) {
        grpc_op_refuse_with(op, CODE_TOO_MANY_REQUESTS, "too many clients on this node");
        return;
    }
    note_refusal(op, "client-limit");
    say_half(op, "client-limit", op->node->config->client_limit, text, sizeof(text));
    grpc_op_refuse_with(op, CODE_TOO_MANY_REQUESTS, "too many clients: %s", text);
}
