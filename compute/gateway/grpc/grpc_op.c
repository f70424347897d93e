/* The life of one gRPC request (grpc_private.h), and the gateway's side of a connection.
 *
 * Invariants: op->call is NULL from on_end on. An op is released exactly when its call is over and
 * it has no holds. A call never ends inside a call of ours to it. */
#include <apache/rocketmq/v2/service.pb-c.h>

#include "base/assert.h"
#include "base/list.h"
#include "base/text.h"
#include "compute/broker/tenant.h"
#include "compute/gateway/grpc/grpc_private.h"
#include "compute/quota/metering.h"
#include "net/grpc/grpc.h"

#define OP_SPARES_MAX      1024 /* each with up to ARENA_KEPT_BYTES */
#define OP_USUAL_BYTES     3584 /* of the arena, by a send of 1 KB */
#define SLOW_SEND_NS       UINT64_C(1000000000) /* a shorter deadline is the client's fault */
#define OP_ARENA_BYTES_MAX (4u * GRPC_REQUEST_BYTES_MAX)

struct connection {
    struct grpc_gateway *gateway; /* borrowed */
    struct tenant *tenant;        /* NULL: no request was authenticated yet */
    uint64_t read_group;          /* 0: none yet */
    struct sdk sdk;               /* of its last request */
    struct access_source source;
    struct session_connection clients;
    struct overload_sender sender;
    uint64_t holding_until_ns; /* see grpc_op_protect() */
    void (*closed)(void *context);
    void *context;
};

/* ---- connections ----------------------------------------------------------------------------- */

static struct connection *connection_of(const struct grpc_op *op)
{
    return (struct connection *)grpc_call_connection_context(op->call);
}

static void connection_on_closed(void *context)
{
    struct connection *connection = (struct connection *)context;
    void (*closed)(void *closed_context) = connection->closed;
    void *closed_context = connection->context;

    tenant_end_connection(connection->gateway->broker, &connection->tenant);
    session_connection_close(&connection->clients);
    mem_free(connection->gateway->env->mem, connection);
    if (closed != NULL)
        closed(closed_context);
}

void grpc_gateway_accept(struct grpc_gateway *gateway, struct conn *conn, struct bytes received,
    void (*closed)(void *context), void *context)
{
    struct connection *connection =
        (struct connection *)mem_alloc(gateway->env->mem, sizeof(*connection));
    struct env_address peer;

    ASSERT(!gateway->is_stopping); /* the port takes no more before the gateway stops */
    *connection = (struct connection){ .gateway = gateway, .closed = closed, .context = context };
    conn_peer_address(conn, &peer);
    access_source_parse(peer.host, &connection->source);
    grpc_server_accept(gateway->server, conn, received, connection_on_closed, connection);
}

static bool connection_is_of(const void *context, const void *tenant)
{
    return ((const struct connection *)context)->tenant == tenant;
}

bool grpc_gateway_drop_idle(
    struct grpc_gateway *gateway, const char *host, const struct tenant *tenant)
{
    return !gateway->is_stopping && grpc_server_drop_idle(gateway->server, host,
                                        tenant == NULL ? NULL : connection_is_of, tenant);
}

void grpc_op_protect(struct grpc_op *op, uint64_t until_ns)
{
    struct connection *connection = op->call == NULL ? NULL : connection_of(op);

    if (connection != NULL)
        connection->holding_until_ns = u64_max(connection->holding_until_ns, until_ns);
}

bool grpc_gateway_drop_refused(struct grpc_gateway *gateway, const char *host)
{
    return !gateway->is_stopping && grpc_server_drop_refused(gateway->server, host);
}

static bool connection_has_tenant(const void *context, UNUSED const void *wanted)
{
    return ((const struct connection *)context)->tenant != NULL;
}

const struct tenant *grpc_gateway_tenant_at(struct grpc_gateway *gateway, const char *host)
{
    const struct connection *connection =
        gateway->is_stopping ? NULL
                             : (const struct connection *)grpc_server_find(
                                   gateway->server, host, connection_has_tenant, NULL);

    return connection == NULL ? NULL : connection->tenant;
}

/* A client that cannot connect again would lose its deliveries, or could not commit. */
static bool connection_may_go(const void *context, const void *tenant)
{
    const struct connection *connection = (const struct connection *)context;

    if (connection->tenant != tenant ||
        connection->holding_until_ns > env_turn_ns(connection->gateway->env))
        return false;
    for (const struct session *session = connection->clients.sessions; session != NULL;
        session = session->open_next) {
        if (session->held_count > 0 ||
            session->busy_until_ns > env_turn_ns(connection->gateway->env))
            return false;
    }
    return true;
}

bool grpc_gateway_evict(struct grpc_gateway *gateway, const struct tenant *tenant)
{
    struct connection *connection =
        gateway->is_stopping ? NULL
                             : (struct connection *)grpc_server_drop_newest(
                                   gateway->server, connection_may_go, tenant);

    if (connection != NULL)
        tenant_end_connection(gateway->broker, &connection->tenant);
    return connection != NULL;
}

static void connection_count_refusal(
    const struct connection *connection, enum ceiling ceiling, const char *text)
{
    if (connection->tenant != NULL)
        ceilings_hit(
            connection->gateway->broker->ceilings, connection->tenant->instance, ceiling, text);
}

void grpc_op_on_shed(void *context, const char *text, bool has_unread_answers)
{
    connection_count_refusal((const struct connection *)context,
        has_unread_answers ? CEILING_OUTPUT : CEILING_REQUEST_BYTES, text);
}

static void connection_attach(struct request *base, struct session *session)
{
    const struct grpc_op *op = grpc_op_of(base);
    struct session_connection *clients = &connection_of(op)->clients;

    clients->is_proxied = grpc_call_is_proxied(op->call);
    session_attach(session, clients);
    (void)text_copy(
        session->address, sizeof(session->address), bytes_from_text(grpc_call_peer(op->call)));
}

/* By its last send or receive. */
static void connection_group(struct grpc_op *op, struct connection *connection)
{
    uint64_t group = compute_read_group(
        connection->tenant == NULL ? op->base.grant.instance : connection->tenant->instance,
        op->rpc == &grpc_send_rpc);

    if (group == connection->read_group ||
        (connection->read_group != 0 && op->rpc != &grpc_send_rpc && op->rpc != &grpc_receive_rpc))
        return;
    connection->read_group = group;
    grpc_call_read_group(op->call, group);
}

/* Counts an authenticated op for its instance. A refusal has the same form as at the node's own
 * limit, after which clients retry. */
static bool op_admit(struct grpc_op *op)
{
    struct connection *connection = connection_of(op);
    char why[TENANT_TEXT_BYTES];
    uint64_t owner = connection->tenant == NULL ? 0 : connection->tenant->instance.value;

    connection_group(op, connection);
    if (op->rpc == &grpc_send_rpc)
        connection->holding_until_ns = u64_max(connection->holding_until_ns,
            op->base.begun_ns + TENANT_SENDING_MS * UINT64_C(1000000));
    enum tenant_verdict verdict = tenant_admit(
        &op->base, &connection->tenant, grpc_call_held_bytes(op->call), op->rpc->urgency, why);
    if (owner != 0 && (connection->tenant == NULL || connection->tenant->instance.value != owner))
        connection->read_group = 0; /* the connection's instance was deleted */
    if (owner == 0)
        grpc_call_mark_refused(op->call, connection->tenant == NULL);
    if (verdict == TENANT_ADMITTED)
        return true;
    if (verdict == TENANT_TOO_MANY_CONNECTIONS)
        grpc_call_goaway(op->call);
    if (op->rpc == &grpc_receive_rpc && sdk_has(&op->base.sdk, SDK_BACKS_OFF_IF_THROTTLED))
        return request_refuse_with(&op->base, CODE_TOO_MANY_REQUESTS, "%s", why);
    grpc_op_finish(op, GRPC_RESOURCE_EXHAUSTED, why);
    return false;
}

/* ---- life ------------------------------------------------------------------------------------ */

static struct grpc_op *op_take(struct grpc_gateway *gateway)
{
    struct grpc_op *op = gateway->spare;

    if (op != NULL) {
        struct arena arena = op->base.arena;

        gateway->spare = op->next;
        gateway->spare_count--;
        if (gateway->spare != NULL) { /* which the request before has fetched */
            prefetch(gateway->spare->next, sizeof(*op));
            arena_prefetch(&gateway->spare->base.arena, OP_USUAL_BYTES);
        }
        memset(op, 0, sizeof(*op));
        op->base.arena = arena;
    } else {
        op = (struct grpc_op *)mem_alloc(gateway->env->mem, sizeof(*op));
        arena_init(&op->base.arena, gateway->env->mem, OP_ARENA_BYTES_MAX);
    }
    op->gateway = gateway;
    op->base.broker = gateway->broker;
    DL_APPEND(gateway->ops, op);
    gateway->op_count++;
    return op;
}

static void op_release(struct request *base)
{
    struct grpc_op *op = grpc_op_of(base);
    struct grpc_gateway *gateway = op->gateway;

    if (op->rpc->release != NULL)
        op->rpc->release(op);
    tenant_end_request(base);
    DL_DELETE(gateway->ops, op);
    gateway->op_count--;
    gateway->finishing_count -= op->rpc->urgency == TENANT_FINISHING;
    if (gateway->spare_count >= OP_SPARES_MAX) {
        arena_deinit(&op->base.arena);
        mem_free(gateway->env->mem, op);
    } else {
        arena_reset(&op->base.arena);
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
        arena_deinit(&op->base.arena);
        mem_free(gateway->env->mem, op);
    }
}

static void op_on_end(struct grpc_call *call, enum status reason)
{
    struct grpc_op *op = (struct grpc_op *)call->context;

    if (op->given != NULL)
        grpc_given_end(op->given, call, reason);
    if (reason == STATUS_TIMEOUT && op->rpc == &grpc_send_rpc &&
        env_turn_ns(op->gateway->env) > op->base.begun_ns + SLOW_SEND_NS)
        request_count_refusal(
            &op->base, CODE_PROXY_TIMEOUT, "a send was not confirmed before its deadline");
    if (op->output_bytes > 0)
        sharing_remove(&op->base.broker->output->bytes, op->base.grant.instance, op->output_bytes);
    metering_answered(op->base.broker->metering, op->base.grant.instance, call, op->answered_bytes);
    op->given = NULL;
    op->call = NULL;
    op->base.is_abandoned = true;
    if (request_is_held(&op->base) && op->rpc->cancel != NULL)
        op->rpc->cancel(&op->base);
    if (!request_is_held(&op->base))
        op_release(&op->base);
}

/* ---- answers --------------------------------------------------------------------------------- */

/* Only the answers with messages count as output. */
static void count_answer(struct grpc_op *op, size_t size_bytes)
{
    op->answered_bytes += size_bytes;
    if (op->call->method->kind != GRPC_SERVER_STREAM)
        return;
    op->output_bytes += size_bytes;
    sharing_add(&op->base.broker->output->bytes, op->base.grant.instance, size_bytes);
}

bool grpc_op_send_all(
    struct grpc_op *op, const struct ProtobufCMessage *const *messages, unsigned count)
{
    size_t size_bytes;

    if (op->call == NULL || !grpc_call_send_all(op->call, messages, count, &size_bytes))
        return false;
    count_answer(op, size_bytes);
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
    if (code == GRPC_RESOURCE_EXHAUSTED)
        request_count_refusal(&op->base, CODE_TOO_MANY_REQUESTS, text);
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
    count_answer(op, message.size_bytes);
    grpc_op_finish(op, GRPC_OK, NULL);
}

PB(Status) grpc_op_status(enum client_code code, const char *text)
{
    PB(Status) status = PB_INIT(STATUS);

    status.code = (Apache__Rocketmq__V2__Code)code;
    status.message = (char *)(uintptr_t)text;
    return status;
}

void grpc_op_answer_ok(struct request *base)
{
    PB(HeartbeatResponse) answer = PB_INIT(HEARTBEAT_RESPONSE); /* all such answers are alike */
    PB(Status) ok = grpc_op_status(CODE_OK, "OK");

    answer.status = &ok;
    grpc_op_answer(grpc_op_of(base), &answer.base);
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
        grpc_unpack(op->rpc->request, &op->base.arena, op->message, &op->request) != STATUS_OK)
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
    if (connection_of(op)->tenant == NULL)
        grpc_call_mark_refused(op->call, true);
    if (refusal->code >= CODE_TOO_MANY_REQUESTS)
        request_count_refusal(&op->base, refusal->code, refusal->text);
    if (op->on_refuse != NULL) {
        void (*later)(struct grpc_op *, const struct refusal *) = op->on_refuse;

        op->on_refuse = NULL;
        later(op, refusal);
        return;
    }
    if (op->rpc == &grpc_ack_rpc && grpc_ack_fail_call(op, refusal->code, refusal->text))
        return;
    answer.status = &status;
    answer.receipt_handle = receipt_asked_about(op);
    (void)op_send(op, &answer.base);
    if (op->rpc == &grpc_receive_rpc)
        grpc_messages_send_time(op);
    if (op->call->method->kind != GRPC_BIDI || is_orderly_end(refusal->code))
        grpc_op_finish(op, GRPC_OK, NULL);
    else
        grpc_op_finish(op,
            refusal->code < CODE_INTERNAL_SERVER_ERROR ? GRPC_INVALID_ARGUMENT : GRPC_INTERNAL,
            refusal->text);
}

static void op_refuse(struct request *base, const struct refusal *refusal)
{
    grpc_op_refuse(grpc_op_of(base), refusal);
}

static void op_redirect(struct request *base)
{
    grpc_op_finish(
        grpc_op_of(base), GRPC_UNAVAILABLE, "this node is leaving: nothing happened, ask another");
}

static const struct request_protocol protocol = { .refuse = op_refuse,
    .redirect = op_redirect,
    .release = op_release,
    .attach = connection_attach };

/* ---- begin ----------------------------------------------------------------------------------- */

static void op_run(struct grpc_op *op)
{
    if (op->rpc->request != NULL) {
        enum status status =
            grpc_unpack(op->rpc->request, &op->base.arena, op->message, &op->request);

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

/* The requests of a connection nearly always name the same SDK. */
static void op_identify(struct grpc_op *op)
{
    struct sdk *last = &connection_of(op)->sdk;
    struct bytes language = grpc_call_metadata(op->call, HEADER_LANGUAGE);
    struct bytes version = grpc_call_metadata(op->call, HEADER_VERSION);

    if (!bytes_equal_text(language, last->language) || !bytes_equal_text(version, last->version))
        sdk_identify(last, language, version);
    op->base.sdk = *last;
}

/* Guessing costs the connection. */
static void op_refuse_unknown(struct grpc_op *op, const char *text)
{
    grpc_call_blame(op->call);
    op_identify(op);
    if (!grpc_receive_refuse_later(op, text))
        request_refuse_with(&op->base, CODE_UNAUTHORIZED, "%s", text);
}

static void op_authenticate(struct request *base)
{
    struct grpc_op *op = grpc_op_of(base);
    const struct access_request request = {
        .authorization = grpc_call_metadata(op->call, HEADER_AUTHORIZATION),
        .date_time = grpc_call_metadata(op->call, HEADER_DATE_TIME),
        .is_secure = grpc_call_is_secure(op->call),
        .is_loopback = grpc_call_is_loopback(op->call),
        .source = connection_of(op)->source,
    };
    char text[ACCESS_TEXT_BYTES];
    bool is_unknown;

    if (access_authenticate(
            op->base.broker->access, &request, &op->base.grant, &is_unknown, text) != STATUS_OK) {
        if (!is_unknown || op->base.is_confirmed) {
            op_refuse_unknown(
                op, is_unknown && tenant_is_deleted(base->broker, connection_of(op)->tenant)
                        ? "the instance of this client was deleted, and its access keys with it"
                        : text);
            return;
        }
        if (grpc_call_keep(op->call, &op->message))
            request_confirm(base, op_authenticate);
        else
            grpc_op_finish(op, GRPC_RESOURCE_EXHAUSTED, "no memory for the request");
        return;
    }
    op->base.is_confirmed = false; /* the next negative look-up is another one */
    struct bytes client_id = grpc_call_metadata(op->call, HEADER_CLIENT_ID);
    if (client_id.size_bytes == 0 && op->rpc->is_admin)
        client_id = BYTES_LITERAL("admin");
    if (!text_copy(op->base.client_id, sizeof(op->base.client_id), client_id) ||
        op->base.client_id[strspn(op->base.client_id, " \t")] == 0) {
        request_refuse_with(&op->base, CODE_CLIENT_ID_REQUIRED,
            "the header x-mq-client-id is missing, blank or longer than 255 bytes (client id "
            "cannot be empty)");
        return;
    }
    op_identify(op);
    if (op_admit(op))
        op_run(op);
}

void grpc_op_on_message(struct grpc_call *call, struct bytes message, void *context)
{
    struct grpc_gateway *gateway = (struct grpc_gateway *)context;
    const struct grpc_op_rpc *rpc = (const struct grpc_op_rpc *)call->method->data;
    struct connection *connection = (struct connection *)grpc_call_connection_context(call);
    const struct env_read_delay delay = gateway->env->read_delay;

    if (delay.behind_ns > 0 && connection->tenant != NULL &&
        (rpc == &grpc_send_rpc || BUG(gateway->env, overload_refuses_acks)) &&
        grpc_overload_refuse(gateway, call, message, connection->tenant, &connection->sender))
        return;
    if (tenant_count_like(rpc->urgency, gateway->op_count, gateway->finishing_count) >=
        gateway->broker->request_limit) {
        connection_count_refusal(connection, CEILING_REQUESTS, "too many requests at once");
        grpc_call_finish(call, GRPC_RESOURCE_EXHAUSTED, "too many requests at once");
        return;
    }
    struct grpc_op *op = op_take(gateway);
    uint64_t now_ns = env_turn_ns(gateway->env);
    uint64_t margin_ns = GATEWAY_MARGIN_SEND_MS * UINT64_C(1000000);

    op->base.protocol = &protocol;
    op->call = call;
    op->rpc = rpc;
    gateway->finishing_count += rpc->urgency == TENANT_FINISHING;
    op->message = message;
    op->base.begun_ns = now_ns;
    op->base.waited_ns = delay.waited_ns;
    op->base.until_ns =
        call->deadline_ns > now_ns + margin_ns ? call->deadline_ns - margin_ns : now_ns;
    op->base.has_deadline = call->deadline_ns != 0;
    op->base.may_create_group = !op->rpc->is_admin;
    op->base.connection = grpc_call_connection(call);
    call->context = op;
    call->on_end = op_on_end;
    op_authenticate(&op->base);
}

void grpc_op_on_open(struct grpc_call *call, void *context)
{
    grpc_op_on_message(call, BYTES_NONE, context);
}

/* ---- lookups --------------------------------------------------------------------------------- */

static void op_on_topic(struct request *base, const struct view_topic *topic)
{
    grpc_op_of(base)->on_topic(grpc_op_of(base), topic);
}

void grpc_op_topic(struct grpc_op *op, struct bytes name, grpc_op_topic_next next)
{
    op->on_topic = next;
    request_find_topic(&op->base, name, op_on_topic);
}

static void op_on_group(struct request *base, const struct view_group *group)
{
    grpc_op_of(base)->on_group(grpc_op_of(base), group);
}

void grpc_op_group(struct grpc_op *op, struct bytes name, grpc_op_group_next next)
{
    op->on_group = next;
    request_find_group(&op->base, name, op_on_group);
}
