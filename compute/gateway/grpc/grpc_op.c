/* The life of one request (grpc_private.h), and what its instance may hold of this node:
 * connections, requests at once, their bytes, and clients.
 *
 * While the cluster has more than one instance, one that holds half of a limit of the node gets no
 * more of it. Each refusal has the form of the node's own at that limit, which clients try again
 * after. The credential says whose a request is, so what has shown none counts for no instance. A
 * connection belongs to the instance of its first such request, and shares that instance's part of
 * the loop's time.
 *
 * Invariants: op->call is NULL from on_end on. An op is released exactly when its call is over and
 * busy_count is 0; a call never ends inside a call of ours to it. A tenant exists exactly while a
 * connection or an op counts in it. */
#define uthash_malloc(size)    mem_alloc(gateway->env->mem, size)
#define uthash_free(ptr, size) mem_free(gateway->env->mem, ptr)

#include <stdarg.h>

#include <apache/rocketmq/v2/service.pb-c.h>

#include "base/assert.h"
#include "base/hash.h"
#include "base/list.h"
#include "base/text.h"
#include "compute/gateway/grpc/grpc_private.h"
#include "compute/quota/metering.h"
#include "net/grpc/grpc.h"

#define OP_SPARES_MAX      1024 /* each with up to ARENA_KEPT_BYTES */
#define OP_USUAL_BYTES     3584 /* of the arena, by a send of 1 KB */
#define OP_ARENA_BYTES_MAX (4u * GRPC_REQUEST_BYTES_MAX)

struct grpc_tenant {
    struct instance_id instance;
    uint64_t connection_count, op_count, request_bytes;
    UT_hash_handle hh;
};

struct tenant_connection {
    struct grpc_gateway *gateway; /* borrowed */
    struct grpc_tenant *tenant;   /* borrowed; NULL: nobody's yet */
    uint64_t read_group;          /* that it is read by turns with; 0: none */
    struct session_connection clients;
    void (*closed)(void *context);
    void *context;
};

/* ---- an instance's half ---------------------------------------------------------------------- */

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

static bool is_refused(const struct grpc_op *op, uint64_t used, uint64_t limit)
{
    return is_at_half(op, used, limit) && (used >= limit - limit / 4 || !op->rpc->is_preferred);
}

static void say_half(
    const struct grpc_op *op, const char *what, uint64_t limit, char *out, size_t out_bytes)
{
    const struct view_instance *instance = grpc_op_instance(op);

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

static void refuse_at_half(struct grpc_op *op, const char *what, uint64_t limit)
{
    char text[256];

    note_refusal(op, what);
    say_half(op, what, limit, text, sizeof(text));
    /* A push consumer of Go asks again after 20 ms, on a new connection, unless it hears this. */
    if (op->language == CLIENT_GO && op->rpc == &receive_rpc)
        grpc_op_refuse_with(op, CODE_TOO_MANY_REQUESTS, "%s", text);
    else
        grpc_op_finish(op, GRPC_RESOURCE_EXHAUSTED, text);
}

/* ---- an instance's connections --------------------------------------------------------------- */

static void connection_leave(struct tenant_connection *connection)
{
    struct grpc_tenant *tenant = connection->tenant;

    if (tenant == NULL)
        return;
    ASSERT(tenant->connection_count > 0);
    tenant->connection_count--;
    connection->tenant = NULL;
    connection->read_group = 0;
    tenant_settle(connection->gateway, tenant);
}

static void connection_on_closed(void *context)
{
    struct tenant_connection *connection = (struct tenant_connection *)context;
    void (*closed)(void *closed_context) = connection->closed;
    void *closed_context = connection->context;

    connection_leave(connection);
    session_connection_close(&connection->clients);
    mem_free(connection->gateway->env->mem, connection);
    if (closed != NULL)
        closed(closed_context);
}

void grpc_gateway_accept(struct grpc_gateway *gateway, struct conn *conn, struct bytes received,
    void (*closed)(void *context), void *context)
{
    struct tenant_connection *connection =
        (struct tenant_connection *)mem_alloc(gateway->env->mem, sizeof(*connection));

    ASSERT(!gateway->is_stopping); /* the port takes no more before the gateway stops */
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
        !grpc_server_drop_idle(op->gateway->server, NULL, connection_is_of, tenant)) {
        grpc_call_goaway(op->call);
        refuse_at_half(op, "connection-limit", limit);
        return false;
    }
    connection->tenant = tenant;
    tenant->connection_count++;
    return true;
}

/* The op's connection belongs to an instance that was deleted. */
static bool tenant_is_orphan(const struct grpc_op *op)
{
    const struct tenant_connection *connection =
        (const struct tenant_connection *)grpc_call_connection_context(op->call);

    return connection->tenant != NULL &&
           cluster_view_instance(op->node->view, connection->tenant->instance) == NULL;
}

/* ---- an instance's requests ------------------------------------------------------------------ */

static bool request_enter(struct grpc_op *op, struct grpc_tenant *tenant)
{
    if (is_refused(op, tenant->op_count, op->gateway->op_count_max)) {
        refuse_at_half(op, "limit on requests at once", op->gateway->op_count_max);
        return false;
    }
    /* What is held counts, not this one: the largest request may be more than half. */
    if (is_refused(op, tenant->request_bytes, op->node->config->request_bytes)) {
        refuse_at_half(op, "request-bytes", op->node->config->request_bytes);
        return false;
    }
    op->tenant = tenant;
    op->tenant_bytes = grpc_call_held_bytes(op->call);
    tenant->op_count++;
    tenant->request_bytes += op->tenant_bytes;
    return true;
}

/* By its last send or receive. */
static void connection_group(struct grpc_op *op, struct tenant_connection *connection)
{
    uint64_t group = compute_read_group(
        connection->tenant == NULL ? op->grant.instance : connection->tenant->instance,
        op->rpc == &send_rpc);

    if (group == connection->read_group ||
        (connection->read_group != 0 && op->rpc != &send_rpc && op->rpc != &receive_rpc))
        return;
    connection->read_group = group;
    grpc_call_read_group(op->call, group);
}

/* Counts an op that has its grant. False: it was refused. */
static bool tenant_enter(struct grpc_op *op)
{
    struct tenant_connection *connection =
        (struct tenant_connection *)grpc_call_connection_context(op->call);
    struct grpc_tenant *tenant = connection->tenant;

    ASSERT(op->tenant == NULL);
    connection_group(op, connection);
    if (tenant != NULL && tenant->instance.value == op->grant.instance.value)
        return request_enter(op, tenant);
    if (tenant_is_orphan(op))
        connection_leave(connection);
    tenant = tenant_take(op->gateway, op->grant.instance);
    bool is_in = (connection->tenant != NULL || connection_enter(op, connection, tenant)) &&
                 request_enter(op, tenant);
    tenant_settle(op->gateway, tenant);
    return is_in;
}

uint64_t grpc_op_connection_count(const struct grpc_op *op)
{
    return op->tenant->connection_count;
}

static void tenant_leave(struct grpc_op *op)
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

/* ---- an instance's clients ------------------------------------------------------------------- */

struct session *grpc_op_find_session(const struct grpc_op *op)
{
    return session_find(op->node->sessions, op->grant.instance, bytes_from_text(op->client_id));
}

static bool sessions_are_at_half(const struct grpc_op *op)
{
    return is_at_half(op, session_count_of(op->node->sessions, op->grant.instance),
        op->node->config->client_limit);
}

struct session *grpc_op_session(struct grpc_op *op)
{
    if (sessions_are_at_half(op) && grpc_op_find_session(op) == NULL)
        return NULL;
    struct session *session =
        session_touch(op->node->sessions, op->grant.instance, bytes_from_text(op->client_id));
    if (session == NULL || op->call == NULL ||
        session->connection == grpc_call_connection(op->call) + 1)
        return session;
    session->connection = grpc_call_connection(op->call) + 1;
    struct session_connection *clients =
        &((struct tenant_connection *)grpc_call_connection_context(op->call))->clients;
    clients->is_proxied = grpc_call_is_proxied(op->call);
    session_attach(session, clients);
    grpc_members_note(session, op);
    return session;
}

void grpc_op_refuse_session(struct grpc_op *op)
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

/* ---- life ------------------------------------------------------------------------------------ */

static struct grpc_op *op_take(struct grpc_gateway *gateway)
{
    struct grpc_op *op = gateway->spare;

    if (op != NULL) {
        struct arena arena = op->arena;

        gateway->spare = op->next;
        gateway->spare_count--;
        if (gateway->spare != NULL) { /* which the request before has fetched */
            prefetch(gateway->spare->next, sizeof(*op));
            arena_prefetch(&gateway->spare->arena, OP_USUAL_BYTES);
        }
        memset(op, 0, sizeof(*op));
        op->arena = arena;
    } else {
        op = (struct grpc_op *)mem_alloc(gateway->env->mem, sizeof(*op));
        arena_init(&op->arena, gateway->env->mem, OP_ARENA_BYTES_MAX);
    }
    op->gateway = gateway;
    op->node = gateway->node;
    DL_APPEND(gateway->ops, op);
    gateway->op_count++;
    return op;
}

static void op_release(struct grpc_op *op)
{
    struct grpc_gateway *gateway = op->gateway;

    if (op->rpc->release != NULL)
        op->rpc->release(op);
    tenant_leave(op);
    DL_DELETE(gateway->ops, op);
    gateway->op_count--;
    if (gateway->spare_count >= OP_SPARES_MAX) {
        arena_deinit(&op->arena);
        mem_free(gateway->env->mem, op);
    } else {
        arena_reset(&op->arena);
        op->next = gateway->spare;
        gateway->spare = op;
        gateway->spare_count++;
    }
    if (gateway->is_stopping)
        grpc_gateway_step_stop(gateway);
}

void grpc_op_drop_spares(struct grpc_gateway *gateway)
{
    while (gateway->spare != NULL) {
        struct grpc_op *op = gateway->spare;

        gateway->spare = op->next;
        gateway->spare_count--;
        arena_deinit(&op->arena);
        mem_free(gateway->env->mem, op);
    }
}

static void op_settle(struct grpc_op *op)
{
    if (op->call == NULL && op->busy_count == 0)
        op_release(op);
}

void grpc_op_hold(struct grpc_op *op)
{
    op->busy_count++;
}

void grpc_op_unhold(struct grpc_op *op)
{
    ASSERT(op->busy_count > 0);
    ASSERT(op->call == NULL);
    op->busy_count--;
}

bool grpc_op_resume(struct grpc_op *op)
{
    ASSERT(op->busy_count > 0);
    op->busy_count--;
    if (op->call != NULL)
        return true;
    op_settle(op);
    return false;
}

static void op_on_end(struct grpc_call *call, enum status reason)
{
    struct grpc_op *op = (struct grpc_op *)call->context;

    if (op->given != NULL)
        grpc_given_end(op->given, call, reason);
    metering_answered(op->node->metering, op->grant.instance, call, op->answered_bytes);
    op->given = NULL;
    op->call = NULL;
    if (op->busy_count > 0 && op->rpc->cancel != NULL)
        op->rpc->cancel(op);
    op_settle(op);
}

/* ---- answers --------------------------------------------------------------------------------- */

bool grpc_op_send_all(
    struct grpc_op *op, const struct ProtobufCMessage *const *messages, unsigned count)
{
    size_t size_bytes;

    if (op->call == NULL || !grpc_call_send_all(op->call, messages, count, &size_bytes))
        return false;
    op->answered_bytes += size_bytes;
    return true;
}

static bool op_send(struct grpc_op *op, const struct ProtobufCMessage *message)
{
    return grpc_op_send_all(op, &message, 1);
}

void grpc_op_finish(struct grpc_op *op, enum grpc_code code, const char *text)
{
    if (op->call == NULL || op->is_answered)
        return;
    op->is_answered = true;
    grpc_call_finish(op->call, code, text);
}

void grpc_op_answer(struct grpc_op *op, const struct ProtobufCMessage *message)
{
    if (op->call == NULL || op->is_answered)
        return;
    if (op_send(op, op->reword != NULL ? op->reword(op, message) : message))
        grpc_op_finish(op, GRPC_OK, NULL);
    else
        grpc_op_finish(op, GRPC_RESOURCE_EXHAUSTED, "no memory for the answer");
}

void grpc_op_answer_packed(struct grpc_op *op, struct bytes message)
{
    if (op->call == NULL || op->is_answered)
        return;
    grpc_call_send(op->call, message);
    op->answered_bytes += message.size_bytes;
    grpc_op_finish(op, GRPC_OK, NULL);
}

PB(Status) grpc_op_status(enum client_code code, const char *text)
{
    PB(Status) status = PB_INIT(STATUS);

    status.code = (Apache__Rocketmq__V2__Code)code;
    status.message = (char *)(uintptr_t)text;
    return status;
}

void grpc_op_answer_ok(struct grpc_op *op)
{
    PB(HeartbeatResponse) answer = PB_INIT(HEARTBEAT_RESPONSE); /* all such answers are alike */
    PB(Status) ok = grpc_op_status(CODE_OK, "OK");

    answer.status = &ok;
    grpc_op_answer(op, &answer.base);
}

/* Codes that end a Telemetry stream in order; the others are errors of the stream. */
static bool is_orderly_end(enum client_code code)
{
    return code == CODE_UNAUTHORIZED || code == CODE_CLIENT_ID_REQUIRED ||
           code == CODE_TOO_MANY_REQUESTS;
}

/* Python takes the receipt out of the answer to ChangeInvisibleDuration before it looks at the
 * status: without one its next try names no message, and is told that there is nothing to do. */
static char *receipt_asked_about(struct grpc_op *op)
{
    bool is_invisible = op->rpc->request == PB_DESCRIPTOR(change_invisible_duration_request);

    if (is_invisible && op->request == NULL && /* refused before anybody looked into it */
        grpc_unpack(op->rpc->request, &op->arena, op->message, &op->request) != STATUS_OK)
        op->request = NULL;
    return is_invisible && op->request != NULL
               ? ((const PB(ChangeInvisibleDurationRequest) *)op->request)->receipt_handle
               : (char *)(uintptr_t)protobuf_c_empty_string;
}

void grpc_op_refuse(struct grpc_op *op, const struct refusal *refusal)
{
    PB(Status) status = grpc_op_status(refusal->code, refusal->text);
    /* Field 1 of every answer, and of Telemetry's command, is the status. */
    PB(ChangeInvisibleDurationResponse) answer = PB_INIT(CHANGE_INVISIBLE_DURATION_RESPONSE);

    if (op->call == NULL || op->is_answered)
        return;
    if (op->on_refuse != NULL) {
        void (*later)(struct grpc_op *, const struct refusal *) = op->on_refuse;

        op->on_refuse = NULL;
        later(op, refusal);
        return;
    }
    answer.status = &status;
    answer.receipt_handle = receipt_asked_about(op);
    (void)op_send(op, &answer.base);
    if (op->rpc == &receive_rpc)
        grpc_messages_send_time(op);
    if (op->call->method->kind != GRPC_BIDI || is_orderly_end(refusal->code))
        grpc_op_finish(op, GRPC_OK, NULL);
    else
        grpc_op_finish(op,
            refusal->code < CODE_INTERNAL_SERVER_ERROR ? GRPC_INVALID_ARGUMENT : GRPC_INTERNAL,
            refusal->text);
}

void grpc_op_refuse_with(struct grpc_op *op, enum client_code code, const char *format, ...)
{
    struct refusal refusal;
    va_list arguments;

    va_start(arguments, format);
    grpc_answer_refuse_with(&refusal, code, format, arguments);
    va_end(arguments);
    grpc_op_refuse(op, &refusal);
}

/* A new cluster: to try again does not help until somebody adds nodes. Only of an operation that
 * has waited for its shard to the end, so the walk through the view is rare. */
static void say_missing_storage(struct grpc_op *op, struct refusal *refusal)
{
    const struct view_instance *instance = grpc_op_instance(op);

    if (instance == NULL || env_now_ns(op->node->env) < op->until_ns)
        return;
    uint32_t count = cluster_view_storage_count(op->node->view);
    if (count < instance->replicas)
        (void)grpc_answer_refuse(refusal, refusal->code,
            "the instance keeps %u copies, and the cluster has %u storage nodes: nothing "
            "happened; its operator has to add some",
            instance->replicas, count);
}

void grpc_op_fail(struct grpc_op *op, enum status status, enum answer_kind kind)
{
    struct refusal refusal;

    if (op->node->is_stopping && (status_class(status) == STATUS_CLASS_RETRY ||
                                     status_class(status) == STATUS_CLASS_REROUTE)) {
        grpc_op_finish(op, GRPC_UNAVAILABLE, "this node is leaving: nothing happened, ask another");
        return;
    }
    grpc_answer_from(status, kind, &refusal);
    if (status == STATUS_AGAIN || status == STATUS_UNAVAILABLE ||
        status_class(status) == STATUS_CLASS_REROUTE)
        say_missing_storage(op, &refusal);
    grpc_op_refuse(op, &refusal);
}

/* ---- memory ---------------------------------------------------------------------------------- */

void *grpc_op_alloc(struct grpc_op *op, size_t size_bytes)
{
    void *memory = arena_alloc(&op->arena, size_bytes);

    if (memory == NULL)
        grpc_op_refuse_with(op, CODE_TOO_MANY_REQUESTS, "out of memory for this request");
    return memory;
}

/* ---- begin ----------------------------------------------------------------------------------- */

static void op_run(struct grpc_op *op)
{
    if (op->rpc->request != NULL) {
        enum status status = grpc_unpack(op->rpc->request, &op->arena, op->message, &op->request);

        if (status != STATUS_OK) {
            grpc_op_finish(op,
                status == STATUS_OVERLOAD ? GRPC_RESOURCE_EXHAUSTED : GRPC_INVALID_ARGUMENT,
                status == STATUS_OVERLOAD ? "no memory for the request"
                                          : "the request is not a valid protobuf message, or a "
                                            "string in it has a NUL character");
            return;
        }
    }
    op->rpc->run(op);
}

/* "5.1.2", "5.0.1-rc1", "5.0.1.1": three numbers, and what follows is not looked at. */
static uint32_t op_version(struct grpc_op *op)
{
    struct bytes text = grpc_call_metadata(op->call, HEADER_VERSION);
    uint32_t parts[3] = { 0 }, count = 0;

    (void)text_copy(op->version_text, sizeof(op->version_text), text);
    for (size_t i = 0; i < text.size_bytes && count < 3; i++) {
        if (text.base[i] == '.')
            count++;
        else if (text.base[i] < '0' || text.base[i] > '9')
            break;
        else if ((parts[count] = parts[count] * 10 + (uint32_t)(text.base[i] - '0')) > 255)
            return 0;
    }
    return CLIENT_VERSION(parts[0], parts[1], parts[2]);
}

static void op_on_confirm(struct cluster_view_confirm *confirm)
{
    struct grpc_op *op = (struct grpc_op *)confirm->context;
    grpc_op_next next = op->on_confirmed;

    if (!grpc_op_resume(op))
        return;
    if (confirm->status != STATUS_OK) {
        grpc_op_refuse_with(op, CODE_INTERNAL_SERVER_ERROR,
            "the metadata service does not answer, so what is not known here cannot be confirmed: "
            "try again");
        return;
    }
    next(op);
}

static void op_await_view(struct grpc_op *op, grpc_op_next next)
{
    op->on_confirmed = next;
    op->confirm = (struct cluster_view_confirm){ .done = op_on_confirm, .context = op };
    grpc_op_hold(op);
}

void grpc_op_confirm(struct grpc_op *op, grpc_op_next next)
{
    op->is_confirmed = true;
    op_await_view(op, next);
    cluster_view_confirm_submit(op->node->view, &op->confirm);
}

void grpc_op_reach(struct grpc_op *op, uint64_t index, grpc_op_next next)
{
    op_await_view(op, next);
    cluster_view_confirm_reach(op->node->view, &op->confirm, index);
}

static enum client_language op_language(struct grpc_op *op)
{
    static const struct {
        const char *name;
        enum client_language language;
    } names[] = { { "JAVA", CLIENT_JAVA }, { "GO", CLIENT_GO }, { "CPP", CLIENT_CPP },
        { "DOTNET", CLIENT_DOTNET }, { "PYTHON", CLIENT_PYTHON }, { "RUST", CLIENT_RUST },
        { "NODE_JS", CLIENT_NODE_JS }, { "HTTP", CLIENT_NODE_JS } /* so it calls itself here */ };
    struct bytes name = grpc_call_metadata(op->call, HEADER_LANGUAGE);

    (void)text_copy(op->language_text, sizeof(op->language_text), name);
    for (unsigned i = 0; i < ARRAY_COUNT(names) && name.size_bytes > 0; i++) {
        if (bytes_equal_text(name, names[i].name))
            return names[i].language;
    }
    return CLIENT_ANY;
}

/* Guessing costs the connection. */
static void op_refuse_unknown(struct grpc_op *op, const char *text)
{
    grpc_call_blame(op->call);
    op->language = op_language(op);
    if (!receive_refuse_later(op, text))
        grpc_op_refuse_with(op, CODE_UNAUTHORIZED, "%s", text);
}

static void op_authenticate(struct grpc_op *op)
{
    const struct access_request request = {
        .authorization = grpc_call_metadata(op->call, HEADER_AUTHORIZATION),
        .date_time = grpc_call_metadata(op->call, HEADER_DATE_TIME),
        .is_secure = grpc_call_is_secure(op->call),
        .is_loopback = grpc_call_is_loopback(op->call),
    };
    char text[ACCESS_TEXT_BYTES];
    bool is_unknown;

    if (access_authenticate(op->node->access, &request, &op->grant, &is_unknown, text) !=
        STATUS_OK) {
        if (!is_unknown || op->is_confirmed) {
            op_refuse_unknown(
                op, is_unknown && tenant_is_orphan(op)
                        ? "the instance of this client was deleted, and its access keys with it"
                        : text);
            return;
        }
        if (grpc_call_keep(op->call, &op->message))
            grpc_op_confirm(op, op_authenticate);
        else
            grpc_op_finish(op, GRPC_RESOURCE_EXHAUSTED, "no memory for the request");
        return;
    }
    op->is_confirmed = false; /* the next negative look-up is another one */
    struct bytes client_id = grpc_call_metadata(op->call, HEADER_CLIENT_ID);
    if (client_id.size_bytes == 0 && op->rpc->is_admin)
        client_id = BYTES_LITERAL("admin");
    if (!text_copy(op->client_id, sizeof(op->client_id), client_id) ||
        op->client_id[strspn(op->client_id, " \t")] == 0) {
        grpc_op_refuse_with(op, CODE_CLIENT_ID_REQUIRED,
            "the header x-mq-client-id is missing, blank or longer than 255 bytes (client id "
            "cannot be empty)");
        return;
    }
    op->language = op_language(op);
    op->version = op_version(op);
    if (tenant_enter(op))
        op_run(op);
}

void grpc_op_on_message(struct grpc_call *call, struct bytes message, void *context)
{
    struct grpc_gateway *gateway = (struct grpc_gateway *)context;

    if (gateway->op_count >= gateway->op_count_max) {
        grpc_call_finish(call, GRPC_RESOURCE_EXHAUSTED, "too many requests at once");
        return;
    }
    struct grpc_op *op = op_take(gateway);
    uint64_t now_ns = env_turn_ns(gateway->env);
    uint64_t margin_ns = GATEWAY_MARGIN_SEND_MS * UINT64_C(1000000);

    op->call = call;
    op->rpc = (const struct grpc_op_rpc *)call->method->data;
    op->message = message;
    op->begun_ns = now_ns;
    op->until_ns = call->deadline_ns > now_ns + margin_ns ? call->deadline_ns - margin_ns : now_ns;
    call->context = op;
    call->on_end = op_on_end;
    op_authenticate(op);
}

void grpc_op_on_open(struct grpc_call *call, void *context)
{
    grpc_op_on_message(call, BYTES_NONE, context);
}

/* ---- topics ---------------------------------------------------------------------------------- */

static const char *instance_name(struct grpc_op *op)
{
    const struct view_instance *instance = cluster_view_instance(op->node->view,
        BUG(op->node->env, text_crossed) ? (struct instance_id){ 1 } : op->grant.instance);

    return instance == NULL ? "?" : instance->name;
}

void grpc_op_refuse_missing(struct grpc_op *op, enum client_code code, const char *what)
{
    const char *instance = instance_name(op), *name = (const char *)op->name.base;
    int name_bytes = (int)op->name.size_bytes;
    bool is_default = strcmp(instance, "default") == 0; /* tidectl takes that one by itself */
    const char *of_apache =
        code == CODE_TOPIC_NOT_FOUND ? " (No topic route info in name server for the topic)" : "";

    grpc_op_refuse_with(op, code,
        "%s \"%.*s\" does not exist in instance \"%s\"%s; to create it: tidectl %s create %.*s%s%s",
        what, name_bytes, name, instance, of_apache, what, name_bytes, name,
        is_default ? "" : " --instance ", is_default ? "" : instance);
}

static void op_find_topic(struct grpc_op *op)
{
    const struct view_topic *topic =
        cluster_view_topic(op->node->view, op->grant.instance, op->name);

    if (topic == NULL && BUG(op->node->env, topic_crossed))
        topic = cluster_view_topic(op->node->view, (struct instance_id){ 1 }, op->name);
    if (topic != NULL && topic->queue_count > 0) {
        op->is_confirmed = false;
        op->on_topic(op, topic);
    } else if (!op->is_confirmed) {
        grpc_op_confirm(op, op_find_topic);
    } else if (op->rpc->takes_no_topic) {
        op->on_topic(op, NULL);
    } else {
        grpc_op_refuse_topic(op);
    }
}

void grpc_op_refuse_topic(struct grpc_op *op)
{
    grpc_op_refuse_missing(op, CODE_TOPIC_NOT_FOUND, "topic");
}

void grpc_op_topic(struct grpc_op *op, struct bytes name, grpc_op_topic_next next)
{
    op->name = name;
    op->on_topic = next;
    op_find_topic(op);
}

bool grpc_op_may_read(struct grpc_op *op, const struct view_topic *topic)
{
    if (access_authorize(&op->grant, ACCESS_SUBSCRIBE, topic, NULL) == STATUS_OK)
        return true;
    grpc_op_refuse_with(
        op, CODE_FORBIDDEN, "no readable queue: topic \"%s\" may not be read", topic->name);
    return false;
}
