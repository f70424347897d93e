/* See remoting_op.h. An op is in its peer's list from its arrival until it is answered. It counts
 * for the peer and the gateway until it is released, which can be later. */
#include "compute/gateway/remoting/remoting_op.h"

#include <stdio.h>

#include "base/list.h"
#include "base/prefetch.h"
#include "base/text.h"
#include "compute/broker/validate.h"
#include "compute/gateway/remoting/admin/remoting_unserved.h"
#include "compute/gateway/remoting/remoting_route.h"
#include "compute/gateway/remoting/remoting_send.h"
#include "compute/gateway/remoting/safety/remoting_errors.h"
#include "compute/gateway/remoting/buffer/remoting_buffer.h"
#include "net/json.h"

#define NS_PER_MS         UINT64_C(1000000)
#define OP_BYTES          4096u       /* an estimate of what any op holds beside its frame */
#define OP_FIRST_BYTES    2944u       /* of the arena: enough for a usual send or pull */
#define OP_ARENA_BYTES    (32u << 20) /* the messages of the largest batch fit */
#define ANSWER_MARGIN_MS  100u        /* for an operation's own error, which says more than ours */
#define BUSY_TIMEOUT_MS   5000u       /* a call with a longer timeout is expected to wait */
#define JSON_BODY_BYTES   (1u << 20)
#define JSON_MEMORY_SHARE 16u /* parsed JSON takes about this many times its size */
#define REMARK_BYTES      768

enum call_index {
#define CALL(code, function, timeout_ms, flags) CALL_##code,
#include "compute/gateway/remoting/remoting_calls.def"
#undef CALL
};

static const struct remoting_call calls[] = {
#define CALL(code, function, timeout_ms, flags) { remoting_##function, timeout_ms, flags },
#include "compute/gateway/remoting/remoting_calls.def"
#undef CALL
};

static void refuse_unknown(struct remoting_op *op)
{
    remoting_op_refuse(op, REMOTING_NOT_SUPPORTED, "request type %d not supported: %s",
        (int)op->frame.code, remoting_unserved_advice(op->frame.code));
}

static const struct remoting_call unknown_call = { refuse_unknown, BUSY_TIMEOUT_MS,
    REMOTING_CALL_BASIC | REMOTING_CALL_OPEN };

static const struct remoting_call *call_of(int32_t wanted)
{
    switch (wanted) {
#define CALL(code, function, timeout_ms, flags)                                                    \
    case code:                                                                                     \
        return &calls[CALL_##code];
#include "compute/gateway/remoting/remoting_calls.def"
#undef CALL
    default:
        return &unknown_call;
    }
}

static bool is_send(const struct remoting_op *op)
{
    return (op->call->flags & REMOTING_CALL_SEND) != 0;
}

/* ---- the end of an op ------------------------------------------------------------------------ */

static void op_release(struct request *base)
{
    struct remoting_op *op = remoting_op_of(base);
    struct remoting_peer *peer = op->origin;
    struct remoting *remoting = op->remoting;

    tenant_end_request(base);
    peer->busy_bytes -= op->busy_bytes;
    peer->op_count--;
    remoting->request_bytes -= op->counted_bytes;
    remoting->op_count--;
    remoting->finishing_count -= (op->call->flags & REMOTING_CALL_LAST) != 0;
    arena_deinit(&base->arena);
    mem_free(remoting->env->mem, op);
    remoting_peer_on_op_end(peer);
}

/* An op that is still held is released by its last request_resume(). */
static void op_finish(struct remoting_op *op)
{
    ASSERT(!op->base.is_abandoned);
    op->base.is_abandoned = true;
    env_timer_stop(op->remoting->env, &op->timer);
    DL_DELETE(op->origin->ops, op);
    if (request_is_held(&op->base) && op->cancel != NULL) {
        request_hold(&op->base);
        op->cancel(op);
        request_unhold(&op->base);
    }
    if (!request_is_held(&op->base))
        op_release(&op->base);
    else
        remoting_peer_on_op_end(op->origin);
}

void remoting_op_abandon(struct remoting_op *op)
{
    ASSERT(op->peer == NULL);
    op_finish(op);
}

void remoting_op_answer(struct remoting_op *op, const struct remoting_out *answer)
{
    if (op->peer != NULL && (op->frame.flags & REMOTING_FLAG_ONEWAY) == 0)
        remoting_peer_write(
            op->peer, answer, op->frame.opaque, REMOTING_FLAG_RESPONSE, op->frame.is_binary);
    op_finish(op);
}

void remoting_op_answer_body(struct remoting_op *op, struct bytes body)
{
    struct remoting_out answer;

    if (body.size_bytes > REMOTING_FRAME_BYTES_MAX - REMOTING_HEADER_BYTES_MAX) {
        remoting_op_refuse(op, REMOTING_SYSTEM_ERROR,
            "the answer has %zu bytes, which is more than a frame can hold", body.size_bytes);
        return;
    }
    remoting_out_init(&answer, REMOTING_SUCCESS);
    answer.body = body;
    remoting_op_answer(op, &answer);
}

/* Go clients split some answers by hand, and expect no spaces in them. */
void remoting_op_answer_json(struct remoting_op *op, struct json_value *json)
{
    struct mem *mem = op->remoting->env->mem;
    char *text = json_print(mem, json, JSON_STYLE_WIRE);

    json_release(json);
    remoting_op_answer_body(op, bytes_from_text(text));
    mem_free(mem, text);
}

bool remoting_op_refuse(struct remoting_op *op, enum remoting_code code, const char *format, ...)
{
    struct remoting_out answer;
    char remark[REMARK_BYTES];
    va_list arguments;

    va_start(arguments, format);
    (void)vsnprintf(remark, sizeof(remark), format, arguments);
    va_end(arguments);
    op->origin->was_refused = true;
    remoting_buffer_note_refusal(op, code, remark);
    request_count_refusal(&op->base,
        code == REMOTING_SYSTEM_BUSY || code == REMOTING_SERVICE_NOT_AVAILABLE ||
                code == REMOTING_FLOW_CONTROL
            ? CODE_TOO_MANY_REQUESTS
            : CODE_BAD_REQUEST,
        remark);
    op->base.broker->metrics->remoting_refused_count +=
        code != REMOTING_QUERY_NOT_FOUND && code != REMOTING_PULL_NOT_FOUND;
    if (remoting_errors_withhold(op, &code, remark)) {
        op_finish(op);
        return false;
    }
    remoting_out_init(&answer, (int32_t)code);
    answer.remark = bytes_from_text(remark);
    remoting_op_answer(op, &answer);
    return false;
}

static bool refuse_timeout(struct remoting_op *op)
{
    /* A tool's request may be waiting for a client, which is no fault of the cluster. */
    if ((op->call->flags & (REMOTING_CALL_SEND | REMOTING_CALL_GROUP | REMOTING_CALL_LAST)) != 0)
        op->base.ceiling = CEILING_UNAVAILABLE;
    return remoting_op_refuse(op, REMOTING_SYSTEM_ERROR, "%s",
        is_send(op) ? "not confirmed in time: the message may or may not have been stored"
                    : "not confirmed in time: the request may or may not have taken effect");
}

static void on_timeout(struct env_timer *timer)
{
    (void)refuse_timeout(CONTAINER_OF(timer, struct remoting_op, timer));
}

/* Java before 5.3.0 does not retry a send after SYSTEM_BUSY. */
static enum remoting_code busy_code(const struct remoting_op *op)
{
    return is_send(op) ? REMOTING_SERVICE_NOT_AVAILABLE : REMOTING_SYSTEM_BUSY;
}

/* ---- the broker's callbacks ------------------------------------------------------------------ */

static enum remoting_code code_of(const struct remoting_op *op, enum client_code code)
{
    static const struct {
        enum client_code from;
        enum remoting_code to;
    } codes[] = { { CODE_UNAUTHORIZED, REMOTING_NO_PERMISSION },
        { CODE_FORBIDDEN, REMOTING_NO_PERMISSION },
        { CODE_TOPIC_NOT_FOUND, REMOTING_TOPIC_NOT_EXIST },
        { CODE_CONSUMER_GROUP_NOT_FOUND, REMOTING_GROUP_NOT_EXIST },
        { CODE_MESSAGE_NOT_FOUND, REMOTING_QUERY_NOT_FOUND },
        { CODE_OFFSET_NOT_FOUND, REMOTING_QUERY_NOT_FOUND },
        { CODE_ILLEGAL_FILTER_EXPRESSION, REMOTING_SUBSCRIPTION_PARSE_FAILED },
        { CODE_ILLEGAL_TOPIC, REMOTING_INVALID_PARAMETER },
        { CODE_UNSUPPORTED, REMOTING_NOT_SUPPORTED },
        { CODE_PROXY_TIMEOUT, REMOTING_SYSTEM_ERROR } };

    for (size_t i = 0; i < ARRAY_COUNT(codes); i++) {
        if (codes[i].from == code)
            return codes[i].to;
    }
    if (code == CODE_TOO_MANY_REQUESTS || code == CODE_INTERNAL_SERVER_ERROR)
        return busy_code(op);
    return is_send(op) ? REMOTING_MESSAGE_ILLEGAL : REMOTING_INVALID_PARAMETER;
}

static void on_refuse(struct request *base, const struct refusal *refusal)
{
    struct remoting_op *op = remoting_op_of(base);

    /* The broker's text advises a retry with the same id, which only helps a gRPC client. */
    if (refusal->code == CODE_MASTER_PERSISTENCE_TIMEOUT) {
        (void)refuse_timeout(op);
        return;
    }
    request_count_refusal(base, refusal->code, refusal->text);
    remoting_op_refuse(op,
        op->refusal_code != REMOTING_SUCCESS ? op->refusal_code : code_of(op, refusal->code), "%s",
        refusal->text);
}

static void on_redirect(struct request *base)
{
    base->ceiling = CEILING_NONE;
    remoting_op_refuse(remoting_op_of(base), REMOTING_SERVICE_NOT_AVAILABLE,
        "this node is shutting down: nothing happened, try again");
}

/* A classic connection carries no stream that a session could use. */
static void on_attach(UNUSED struct request *base, UNUSED struct session *session)
{
}

static const struct request_protocol protocol = {
    .refuse = on_refuse, .redirect = on_redirect, .release = op_release, .attach = on_attach
};

/* ---- helpers --------------------------------------------------------------------------------- */

bool remoting_op_number(
    struct remoting_op *op, const char *key, int64_t min, int64_t max, int64_t *out)
{
    if (remoting_parse_i64(remoting_op_field(op, key), out) && *out >= min && *out <= max)
        return true;
    return remoting_op_refuse(op, REMOTING_INVALID_PARAMETER,
        "the field %s must be a number from %lld to %lld", key, (long long)min, (long long)max);
}

struct json_value *remoting_op_json(struct remoting_op *op)
{
    size_t size_bytes = op->frame.body.size_bytes;
    char error[JSON_ERROR_BYTES];
    struct json_value *json;

    if (size_bytes > JSON_BODY_BYTES) {
        remoting_op_refuse(op, REMOTING_INVALID_PARAMETER,
            "the request's body has %zu bytes, the limit is %u", size_bytes, JSON_BODY_BYTES);
        return NULL;
    }
    if (!remoting_op_reserve(op, JSON_MEMORY_SHARE * size_bytes))
        return NULL;
    if (json_parse(op->frame.body, &json, error) == STATUS_OK)
        return json;
    remoting_op_refuse(
        op, REMOTING_INVALID_PARAMETER, "the request's body is not valid JSON: %s", error);
    return NULL;
}

const struct view_instance *remoting_op_instance(struct remoting_op *op)
{
    const struct view_instance *instance = cluster_view_instance(op->base.broker->view,
        BUG(op->base.broker->env, classic_crossed) ? (struct instance_id){ 1 }
                                                   : op->base.grant.instance);

    if (instance == NULL)
        remoting_op_refuse(op, REMOTING_NO_PERMISSION, "the instance of this client was deleted");
    return instance;
}

static void on_confirmed(struct request *base)
{
    remoting_op_of(base)->on_confirmed(remoting_op_of(base));
}

void remoting_op_confirm(struct remoting_op *op, remoting_op_next next)
{
    op->on_confirmed = next;
    request_confirm(&op->base, on_confirmed);
}

/* The op's own memory is left out, so that an op is never refused for its size alone. */
static bool reserve_at_node(struct remoting_op *op, size_t size_bytes)
{
    struct remoting *remoting = op->remoting;

    if (remoting->request_bytes - op->counted_bytes >= op->base.broker->config->request_bytes &&
        !remoting_buffer_takes(op)) {
        op->base.ceiling = CEILING_REQUEST_BYTES;
        return remoting_op_refuse(op, busy_code(op),
            "this node's memory for requests is used up (request-bytes): try again");
    }
    op->counted_bytes += size_bytes;
    remoting->request_bytes += size_bytes;
    return true;
}

bool remoting_op_reserve(struct remoting_op *op, size_t size_bytes)
{
    tenant_add_bytes(&op->base, size_bytes);
    return reserve_at_node(op, size_bytes);
}

bool remoting_op_count_change(struct remoting *remoting, struct instance_id instance)
{
    uint64_t *used_ns = &remoting->changes_ns[instance.value % COMPUTE_TENANT_SLOTS];
    const uint64_t each_ns = 1000 * NS_PER_MS / REMOTING_CHANGES_PER_S;
    uint64_t now_ns = env_now_ns(remoting->env);
    uint64_t next_ns = u64_max(*used_ns, now_ns) + each_ns;

    if (next_ns > now_ns + REMOTING_CHANGES_BURST * each_ns)
        return false;
    *used_ns = next_ns;
    return true;
}

bool remoting_op_may_change(struct remoting_op *op)
{
    if (!remoting_op_count_change(op->remoting, op->base.grant.instance))
        return remoting_op_refuse(op, busy_code(op),
            "an instance may create or change %u topics and groups a second at one node: try again",
            REMOTING_CHANGES_PER_S);
    return true;
}

bool remoting_op_filter(
    struct remoting_op *op, bool is_sql, struct bytes expression, struct filter *out)
{
    struct refusal refusal;

    *out = (struct filter){ 0 };
    if (!is_sql && expression.size_bytes == 0)
        return true;
    size_t before_bytes = arena_held_bytes(&op->base.arena);
    if (is_sql ? validate_sql_filter(expression, &op->base.arena, out, &refusal)
               : validate_classic_tag_filter(expression, &op->base.arena, out, &refusal))
        return remoting_op_reserve(
            op, expression.size_bytes + arena_held_bytes(&op->base.arena) - before_bytes);
    request_refuse(&op->base, &refusal);
    return false;
}

void remoting_op_hurry_all(struct remoting_peer *peer)
{
    struct remoting_op *op, *next;

    DL_FOREACH_SAFE(peer->ops, op, next)
    {
        if (op->hurry != NULL)
            op->hurry(op);
    }
}

/* ---- the beginning of an op ------------------------------------------------------------------ */

/* Go does not mark its one-way sends. Other clients repeat a send that got no answer. */
static bool outlasts_client(const struct remoting_op *op)
{
    if (is_send(op))
        return (op->frame.flags & REMOTING_FLAG_ONEWAY) != 0 ||
               op->frame.language == REMOTING_LANGUAGE_GO;
    return (op->call->flags & REMOTING_CALL_LAST) != 0 ||
           BUG(op->remoting->env, gone_client_served);
}

void remoting_op_protect(struct remoting_op *op, uint64_t ms)
{
    op->origin->holding_until_ns =
        u64_max(op->origin->holding_until_ns, env_turn_ns(op->remoting->env) + ms * NS_PER_MS);
}

static enum tenant_urgency urgency_of(const struct remoting_op *op)
{
    if ((op->call->flags & REMOTING_CALL_LAST) != 0)
        return TENANT_FINISHING;
    return (op->call->flags & REMOTING_CALL_URGENT) != 0 ? TENANT_URGENT : TENANT_USUAL;
}

static bool has_too_many(const struct remoting_op *op)
{
    uint32_t factor = urgency_of(op) == TENANT_FINISHING ? 2 : 1;

    return op->origin->op_count > factor * REMOTING_REQUESTS_MAX ||
           tenant_count_like(urgency_of(op), op->remoting->op_count,
               op->remoting->finishing_count) > op->base.broker->request_limit;
}

static void op_run(struct remoting_op *op)
{
    struct remoting_peer *peer = op->origin;
    struct broker *broker = op->base.broker;
    bool is_new = peer->tenant == NULL;
    /* The header counts twice, because the check of the signature has copied its fields. */
    size_t size_bytes = 2 * op->frame_bytes - op->frame.body.size_bytes + OP_BYTES / 4;
    char why[TENANT_TEXT_BYTES];

    if ((op->peer == NULL || peer->is_gone) && !outlasts_client(op)) {
        op_finish(op);
        return;
    }
    if (has_too_many(op) && !remoting_buffer_takes(op)) {
        op->base.ceiling = CEILING_REQUESTS;
        remoting_op_refuse(op, busy_code(op),
            "too many requests are in flight: %u are allowed for a connection, and %u for a node",
            REMOTING_REQUESTS_MAX, broker->request_limit);
        return;
    }
    enum tenant_verdict verdict =
        tenant_admit(&op->base, &peer->tenant, size_bytes, urgency_of(op), why);
    if (verdict != TENANT_ADMITTED &&
        !(verdict == TENANT_TOO_MANY_REQUESTS && remoting_buffer_takes(op))) {
        peer->is_ending |= verdict == TENANT_TOO_MANY_CONNECTIONS;
        remoting_op_refuse(op, busy_code(op), "%s", why);
        return;
    }
    /* The connection's heartbeats and answers are one instance's, so it cannot serve another. */
    if (!is_new && peer->grant.instance.value != op->base.grant.instance.value &&
        peer->client != NULL) {
        if (!access_holds(broker->access, &peer->grant)) {
            remoting_peer_end(peer);
            remoting_op_refuse(op, busy_code(op),
                "the user of this connection has moved to another instance: connect again");
            return;
        }
        remoting_op_refuse(op, REMOTING_NO_PERMISSION,
            "this connection belongs to another instance: give each client its own instance name");
        return;
    }
    peer->grant = op->base.grant;
    if (is_new) {
        peer->is_producer = is_send(op);
        remoting_peer_on_admitted(peer);
    }
    if ((op->call->flags & (REMOTING_CALL_HOLDS | REMOTING_CALL_SEND)) != 0)
        remoting_op_protect(op, is_send(op) ? TENANT_SENDING_MS : TENANT_HOLDING_MS);
    if (is_send(op) && (op->frame.flags & REMOTING_FLAG_ONEWAY) != 0)
        remoting_peer_keep(peer);
    if (reserve_at_node(op, size_bytes) &&
        ((op->call->flags & REMOTING_CALL_BASIC) != 0 ||
            request_has_format(&op->base, FORMAT_CLASSIC, "clients of the classic protocol")))
        op->call->run(op);
}

static struct access_classic credentials_of(
    const struct remoting_op *op, const struct remoting_peer *peer)
{
    return (struct access_classic){ .access_key = remoting_op_field(op, "AccessKey"),
        .signature = remoting_op_field(op, "Signature"),
        .body = op->frame.body,
        .is_secure = peer->is_secure,
        .is_loopback = peer->is_loopback,
        .source = peer->source };
}

/* Tries each way in which clients sign. */
static enum status check_signature(struct remoting_op *op, bool *is_unknown, char *text)
{
    struct access *access = op->base.broker->access;
    enum status status = STATUS_OVERLOAD;
    int signing = REMOTING_SIGNS_ALL;

    if (op->credentials != NULL) {
        status =
            access_authenticate_classic(access, op->credentials, &op->base.grant, is_unknown, text);
        if (status == STATUS_OK)
            return status;
        signing++;
    }
    struct access_classic request = credentials_of(op, op->origin);
    if (request.access_key.size_bytes == 0)
        return access_authenticate_classic(access, &request, &op->base.grant, is_unknown, text);
    for (; signing < REMOTING_SIGNING_COUNT && status != STATUS_OK; signing++) {
        if (remoting_frame_signed(&op->frame, (enum remoting_signing)signing, &op->base.arena,
                &request.fields) == STATUS_OK)
            status =
                access_authenticate_classic(access, &request, &op->base.grant, is_unknown, text);
    }
    return status;
}

static void op_authenticate(struct remoting_op *op)
{
    struct remoting_peer *peer = op->origin;
    char text[ACCESS_TEXT_BYTES];
    bool is_unknown = false;

    text[0] = 0;
    if (check_signature(op, &is_unknown, text) == STATUS_OK) {
        op->base.is_confirmed = false;
        op_run(op);
        return;
    }
    if (is_unknown && !op->base.is_confirmed && op->call != &unknown_call) {
        remoting_op_confirm(op, op_authenticate);
        return;
    }
    op->base.grant = (struct access_grant){ 0 };
    op->is_stranger = true;
    if (op->call->run == remoting_route_topic &&
        remoting_op_field(op, "AccessKey").size_bytes == 0 && remoting_route_answer_open(op))
        return;
    /* Guessing a secret costs the connection. */
    peer->is_ending |= ++peer->stranger_count >= REMOTING_STRANGER_MAX;
    op->context = (void *)arena_copy(&op->base.arena, bytes_from_text(text)).base;
    if ((op->call->flags & REMOTING_CALL_OPEN) != 0 && op->context != NULL)
        op->call->run(op);
    else
        remoting_op_refuse(op, REMOTING_NO_PERMISSION, "%s", text);
}

static void refuse_cut(struct remoting_op *op, enum remoting_cut cut)
{
    if (cut == REMOTING_CUT_NO_MEMORY && op->origin->tenant != NULL)
        ceilings_hit(op->base.broker->ceilings, op->origin->tenant->instance, CEILING_REQUEST_BYTES,
            "the memory for incomplete requests is used up");
    if (cut == REMOTING_CUT_NO_MEMORY)
        remoting_op_refuse(op, busy_code(op),
            "this node's memory for incomplete requests is used up (request-bytes): try again");
    else
        remoting_op_refuse(op, is_send(op) ? REMOTING_MESSAGE_ILLEGAL : REMOTING_INVALID_PARAMETER,
            "the request is too large: a message's body, or a batch, may have %u bytes",
            BODY_BYTES_MAX);
}

static void op_start(struct remoting_op *op, struct remoting_peer *peer)
{
    struct remoting *remoting = peer->remoting;
    struct request *base = &op->base;

    op->call = call_of(op->frame.code);
    /* If a client closes with an unread answer, its kernel drops the requests that it has not sent
     * yet. Only the client library sends heartbeats, so a tool still gets its answer. */
    if ((op->call->flags & REMOTING_CALL_QUIET) != 0 &&
        op->frame.language == REMOTING_LANGUAGE_GO && peer->client != NULL)
        op->frame.flags |= REMOTING_FLAG_ONEWAY;
    op->remoting = remoting;
    op->peer = op->origin = peer;
    op->busy_bytes = op->call->timeout_ms <= BUSY_TIMEOUT_MS ? OP_BYTES + op->frame_bytes : 0;
    base->broker = remoting->broker;
    base->protocol = &protocol;
    base->connection = peer->id;
    base->begun_ns = env_turn_ns(remoting->env);
    base->waited_ns = remoting->env->read_delay.waited_ns;
    base->until_ns = base->begun_ns + (op->call->timeout_ms - ANSWER_MARGIN_MS) * NS_PER_MS;
    base->has_deadline = true;
    base->may_create_group = (op->call->flags & REMOTING_CALL_GROUP) != 0;
    env_timer_start(
        remoting->env, &op->timer, base->until_ns + ANSWER_MARGIN_MS * NS_PER_MS, on_timeout);

    DL_APPEND(peer->ops, op);
    peer->op_count++;
    peer->busy_bytes += op->busy_bytes;
    peer->language = op->frame.language;
    peer->version = op->frame.version;
    peer->is_binary = op->frame.is_binary;
    remoting->op_count++;
    remoting->finishing_count += (op->call->flags & REMOTING_CALL_LAST) != 0;
    remoting->broker->metrics->remoting_count++;
}

/* One allocation holds an op, the beginning of its arena, and its frame. */
struct op_memory {
    struct remoting_op op; /* first, because it is freed as that */
    alignas(max_align_t) uint8_t first[OP_FIRST_BYTES];
    uint8_t frame[];
};

static void op_discard(struct mem *mem, struct remoting_op *op)
{
    arena_deinit(&op->base.arena);
    mem_free(mem, op);
}

/* Returns an op that has not started, or NULL if the frame is malformed. */
static struct remoting_op *op_decode(struct mem *mem, struct bytes frame)
{
    struct op_memory *memory =
        (struct op_memory *)mem_realloc(mem, NULL, sizeof(*memory) + frame.size_bytes);
    struct remoting_op *op = &memory->op;

    prefetch(memory, sizeof(*memory)); /* it has left the cache since its last use */
    memcpy(memory->frame, frame.base, frame.size_bytes);
    memset(op, 0, sizeof(*op));
    arena_init(&op->base.arena, mem, OP_ARENA_BYTES);
    arena_lend(&op->base.arena, memory->first, sizeof(memory->first));
    op->frame_bytes = frame.size_bytes;
    if (remoting_frame_decode(memory->frame, frame.size_bytes, &op->base.arena, &op->frame) ==
        STATUS_OK)
        return op;
    op_discard(mem, op);
    return NULL;
}

/* Prepares the usual way of signing. Returns false if the op is not signed. */
static bool op_keep_credentials(struct remoting_op *op, const struct remoting_peer *peer)
{
    struct access_classic *kept =
        (struct access_classic *)arena_space(&op->base.arena, sizeof(*kept));

    if (kept == NULL)
        return false;
    *kept = credentials_of(op, peer);
    if (kept->access_key.size_bytes == 0 || remoting_frame_signed(&op->frame, REMOTING_SIGNS_ALL,
                                                &op->base.arena, &kept->fields) != STATUS_OK)
        return false;
    op->credentials = kept;
    return true;
}

void remoting_op_read_ahead(struct remoting_peer *peer, struct bytes input, size_t frame_bytes_max,
    struct remoting_op_ahead *ahead)
{
    struct access_classic *credentials[HMAC_MANY_MAX];
    struct remoting_prefix prefix;
    size_t signed_count = 0;

    if (ahead->next < ahead->count)
        return;
    ahead->next = ahead->count = 0;
    while (ahead->count < HMAC_MANY_MAX && remoting_frame_prefix(input, &prefix) == STATUS_OK &&
           prefix.frame_bytes <= u64_min(input.size_bytes, frame_bytes_max)) {
        struct remoting_op *op =
            op_decode(peer->remoting->env->mem, bytes_make(input.base, prefix.frame_bytes));

        if (op == NULL)
            break;
        ahead->ops[ahead->count++] = op;
        if (op_keep_credentials(op, peer))
            credentials[signed_count++] = op->credentials;
        input = bytes_after(input, prefix.frame_bytes);
    }
    if (signed_count > 1)
        access_sign_ahead(peer->remoting->broker->access, credentials, signed_count);
}

void remoting_op_drop_ahead(struct remoting_peer *peer, struct remoting_op_ahead *ahead)
{
    while (ahead->next < ahead->count)
        op_discard(peer->remoting->env->mem, ahead->ops[ahead->next++]);
}

/* One-way sends are never retried, so TCP only slows them. Go does not mark its one-way sends.
 * Consumers need their retries, and a requester waits for its reply. */
static bool is_overloading(struct remoting_op *op)
{
    struct remoting_peer *peer = op->origin;
    struct bytes fields[REMOTING_SEND_FIELD_COUNT];
    int64_t born_ms = 0;

    if (op->call->run != remoting_send || peer->tenant == NULL || peer->buffer != NULL ||
        outlasts_client(op))
        return false;
    remoting_send_fields(&op->frame, fields);
    struct bytes topic = fields[REMOTING_SEND_TOPIC];
    if (topic.size_bytes == 0 || topic.base[0] == '%')
        return false;
    if (!remoting_parse_i64(fields[REMOTING_SEND_BORN_TIME], &born_ms) || born_ms < 0)
        born_ms = 0;
    return tenant_is_overloading(op->base.broker, peer->tenant, &peer->sender, (uint64_t)born_ms);
}

static void refuse_overload(struct remoting_peer *peer, int32_t opaque, bool is_binary)
{
    struct remoting_out answer;

    peer->remoting->broker->metrics->remoting_refused_count++;
    remoting_out_init(&answer, REMOTING_FLOW_CONTROL);
    answer.remark = BYTES_LITERAL(TENANT_OVERLOAD_TEXT);
    remoting_peer_write(peer, &answer, opaque, REMOTING_FLAG_RESPONSE, is_binary);
}

/* Each refusal takes time from the accepted sends. So after one, the next send is not decoded. */
static bool refuses_again(struct remoting_peer *peer, struct bytes frame)
{
    struct broker *broker = peer->remoting->broker;
    struct remoting_prefix prefix;
    struct remoting_skim skim;

    if (!peer->is_overloading || broker->env->read_delay.behind_ns == 0 || peer->tenant == NULL ||
        peer->buffer != NULL || remoting_frame_prefix(frame, &prefix) != STATUS_OK ||
        !remoting_skim_send(
            bytes_make(frame.base + REMOTING_PREFIX_BYTES, prefix.header_bytes), &skim) ||
        !tenant_is_overloading(broker, peer->tenant, &peer->sender, skim.born_ms))
        return false;
    broker->metrics->remoting_count++;
    refuse_overload(peer, skim.opaque, false);
    return true;
}

bool remoting_op_begin(struct remoting_peer *peer, struct bytes frame, enum remoting_cut cut,
    struct remoting_op_ahead *ahead)
{
    struct mem *mem = peer->remoting->env->mem;

    if (ahead->next == ahead->count && refuses_again(peer, frame))
        return true;
    struct remoting_op *op =
        ahead->next < ahead->count ? ahead->ops[ahead->next++] : op_decode(mem, frame);
    if (op == NULL)
        return false;
    ASSERT(op->frame_bytes == frame.size_bytes);
    if ((op->frame.flags & REMOTING_FLAG_RESPONSE) != 0) {
        if (cut == REMOTING_WHOLE)
            remoting_peer_on_response(peer, &op->frame);
        op_discard(mem, op);
        return true;
    }
    op_start(op, peer);
    peer->is_overloading = peer->remoting->env->read_delay.behind_ns > 0 && is_overloading(op);
    if (peer->is_overloading) {
        refuse_overload(peer, op->frame.opaque, op->frame.is_binary);
        op_finish(op);
    } else if (cut == REMOTING_WHOLE) {
        op_authenticate(op);
    } else {
        refuse_cut(op, cut);
    }
    return true;
}
