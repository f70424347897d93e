/* See remoting.h and remoting_private.h.
 *
 * A connection is a stranger's until a request on it has good credentials. A stranger has one
 * request at a time, and little time. Then it counts for the instance of that request.
 *
 * peer_step() alone reads frames and writes answers. It reads none while an answer waits for the
 * client, so what a connection holds is bounded by its requests at once. */
#include "compute/gateway/remoting/remoting_private.h"

#include <stdarg.h>
#include <stdio.h>

#include "base/assert.h"
#include "base/list.h"
#include "base/text.h"
#include "net/address.h"

#define NS_PER_MS       UINT64_C(1000000)
#define OP_MS           4500u /* Apache's admin client waits for 5 s */
#define OP_BYTES        8192u /* what any op holds */
#define OP_ARENA_BYTES  (8u * REMOTING_FRAME_BYTES_MAX)
#define PIECE_BYTES     (64u << 10) /* of an answer, written at once */
#define LINGER_MS       1000u
#define IDLE_TO_DROP_MS 1000u
#define REMARK_BYTES    768

#define NO_MEMORY "no memory for this request: try again"
#define NOT_SUPPORTED                                                                              \
    "this server speaks the gRPC protocol of RocketMQ 5 clients only: use rocketmq-client-java "   \
    "or another gRPC client"

struct remoting_peer {
    struct remoting *remoting; /* borrowed */
    struct conn *conn;
    struct env_address address;
    struct instance_id instance; /* 0: a stranger */
    uint8_t *input;
    size_t input_bytes;
    struct remoting_op *running, *answered;
    uint32_t op_count, stranger_count;
    uint64_t active_ns, frame_ns; /* its last request or answer; since when a frame is not whole */
    bool is_stepping, is_paused;
    bool is_ending; /* nothing more is read, and it closes behind its answers */
    bool is_closing;
    struct env_timer timer;
    void (*closed)(void *context);
    void *context;
    struct remoting_peer *prev, *next;
};

struct remoting_tenant {
    uint32_t peer_count;
    uint64_t held_bytes;
    uint64_t paid_ns; /* its changes so far take until then, at their rate */
};

struct remoting {
    struct broker *broker; /* borrowed */
    struct env *env;       /* borrowed */
    struct remoting_peer *peers;
    uint32_t op_count;
    uint64_t held_bytes;
    struct remoting_tenant tenants[COMPUTE_TENANT_SLOTS];
    void (*done)(void *context); /* it closes */
    void *done_context;
    struct env_req done_req;
};

static void peer_step(struct remoting_peer *peer);

static struct remoting_tenant *tenant_of(struct remoting *remoting, struct instance_id instance)
{
    return &remoting->tenants[instance.value % COMPUTE_TENANT_SLOTS];
}

/* ---- the end --------------------------------------------------------------------------------- */

static void remoting_on_done(struct env_req *req)
{
    struct remoting *remoting = CONTAINER_OF(req, struct remoting, done_req);
    void (*done)(void *context) = remoting->done;
    void *context = remoting->done_context;

    ASSERT(remoting->held_bytes == 0);
    mem_free(remoting->env->mem, remoting);
    done(context);
}

static void remoting_step_close(struct remoting *remoting)
{
    if (remoting->done != NULL && remoting->peers == NULL && remoting->op_count == 0)
        env_defer(remoting->env, &remoting->done_req, remoting_on_done);
}

static void op_release(struct remoting_op *op)
{
    struct remoting *remoting = op->remoting;

    tenant_of(remoting, op->base.grant.instance)->held_bytes -= op->held_bytes;
    remoting->held_bytes -= op->held_bytes;
    remoting->op_count--;
    arena_deinit(&op->base.arena);
    mem_free(remoting->env->mem, op->body);
    mem_free(remoting->env->mem, op);
    remoting_step_close(remoting);
}

/* It counts for its instance no more, and its ops go on without it. */
static void peer_leave(struct remoting_peer *peer)
{
    struct remoting_op *op, *next;

    if (peer->is_closing)
        return;
    peer->is_closing = true;
    env_timer_stop(peer->remoting->env, &peer->timer);
    if (peer->instance.value != 0)
        tenant_of(peer->remoting, peer->instance)->peer_count--;
    DL_FOREACH(peer->running, op)
    {
        op->peer = NULL;
    }
    DL_FOREACH_SAFE(peer->answered, op, next)
    {
        op_release(op);
    }
    peer->running = peer->answered = NULL;
}

static void peer_close(struct remoting_peer *peer, uint64_t linger_ms)
{
    if (peer->is_closing)
        return;
    peer_leave(peer);
    conn_close(peer->conn, linger_ms);
}

static void peer_on_close(UNUSED struct conn *conn, UNUSED enum status reason, void *context)
{
    struct remoting_peer *peer = (struct remoting_peer *)context;
    struct remoting *remoting = peer->remoting;

    peer_leave(peer);
    DL_DELETE(remoting->peers, peer);
    peer->closed(peer->context);
    mem_free(remoting->env->mem, peer->input);
    mem_free(remoting->env->mem, peer);
    remoting_step_close(remoting);
}

/* Of `host` and of `instance`; NULL and 0: any. */
static bool drop_idle(struct remoting *remoting, const char *host, struct instance_id instance)
{
    struct remoting_peer *peer, *oldest = NULL;

    DL_FOREACH(remoting->peers, peer)
    {
        if (!peer->is_closing && peer->op_count == 0 &&
            (host == NULL || strcmp(host, peer->address.host) == 0) &&
            (instance.value == 0 || instance.value == peer->instance.value) &&
            (oldest == NULL || peer->active_ns < oldest->active_ns))
            oldest = peer;
    }
    if (oldest == NULL ||
        env_now_ns(remoting->env) < oldest->active_ns + IDLE_TO_DROP_MS * NS_PER_MS)
        return false;
    peer_close(oldest, 0);
    return true;
}

bool remoting_drop_idle(struct remoting *remoting, const char *host)
{
    return drop_idle(remoting, host, (struct instance_id){ 0 });
}

void remoting_drop_all(struct remoting *remoting)
{
    struct remoting_peer *peer;

    DL_FOREACH(remoting->peers, peer)
    {
        peer->is_ending = true;
        peer_step(peer);
    }
}

void remoting_close(struct remoting *remoting, void (*done)(void *context), void *context)
{
    ASSERT(remoting->done == NULL);
    remoting->done = done;
    remoting->done_context = context;
    remoting_drop_all(remoting);
    remoting_step_close(remoting);
}

/* ---- answers --------------------------------------------------------------------------------- */

static void op_answer(
    struct remoting_op *op, enum remoting_code code, const char *remark, char *body)
{
    struct remoting_peer *peer = op->peer;

    ASSERT(!op->is_answered);
    op->is_answered = true;
    op->body = body;
    op->base.broker->metrics->remoting_refused_count += code != REMOTING_SUCCESS;
    if (peer == NULL) {
        op_release(op);
        return;
    }
    if (op->request.wants_answer) {
        op->unwritten[1] = bytes_from_text(body == NULL ? "" : body);
        op->unwritten[0] = remoting_frame_head(
            &op->request, code, remark, op->unwritten[1].size_bytes, &op->base.arena);
    }
    if (op->request.wants_answer && op->unwritten[0].base == NULL) { /* no memory */
        op->unwritten[1] = BYTES_NONE;
        peer->is_ending = true;
    }
    DL_DELETE(peer->running, op);
    DL_APPEND(peer->answered, op);
    peer_step(peer);
}

void remoting_op_answer(struct remoting_op *op, const char *remark, char *body)
{
    op_answer(op, REMOTING_SUCCESS, remark, body);
}

void remoting_op_refuse(struct remoting_op *op, enum remoting_code code, const char *format, ...)
{
    char remark[REMARK_BYTES];
    va_list arguments;

    va_start(arguments, format);
    (void)vsnprintf(remark, sizeof(remark), format, arguments);
    va_end(arguments);
    op_answer(op, code, remark, NULL);
}

/* ---- limits ---------------------------------------------------------------------------------- */

/* A quarter of request-bytes for all, and half of that for one instance among several. An instance
 * that holds nothing but this op is not refused for its size. */
bool remoting_op_reserve(struct remoting_op *op, size_t size_bytes)
{
    struct remoting *remoting = op->remoting;
    struct remoting_tenant *tenant = tenant_of(remoting, op->base.grant.instance);
    uint64_t limit_bytes = op->base.broker->config->request_bytes / 4;
    bool is_shared = cluster_view_instance_count(op->base.broker->view) > 1;

    if (remoting->held_bytes - op->held_bytes >= limit_bytes ||
        (is_shared && tenant->held_bytes - op->held_bytes >= limit_bytes / 2)) {
        remoting_op_refuse(op, REMOTING_SYSTEM_BUSY,
            "the memory limit for classic requests is reached (request-bytes): try again");
        return false;
    }
    op->held_bytes += size_bytes;
    tenant->held_bytes += size_bytes;
    remoting->held_bytes += size_bytes;
    return true;
}

void *remoting_op_alloc(struct remoting_op *op, size_t size_bytes)
{
    void *memory = arena_alloc(&op->base.arena, size_bytes);

    if (memory == NULL)
        remoting_op_refuse(op, REMOTING_SYSTEM_BUSY, NO_MEMORY);
    return memory;
}

bool remoting_op_may_change(struct remoting_op *op)
{
    struct remoting_tenant *tenant = tenant_of(op->remoting, op->base.grant.instance);
    const uint64_t each_ns = 1000 * NS_PER_MS / REMOTING_CHANGES_PER_S;
    uint64_t now_ns = env_now_ns(op->base.broker->env);
    uint64_t paid_ns = u64_max(tenant->paid_ns, now_ns) + each_ns;

    if (paid_ns > now_ns + REMOTING_CHANGES_BURST * each_ns) {
        remoting_op_refuse(op, REMOTING_SYSTEM_BUSY,
            "an instance may make or change %u topics and groups a second here: try again",
            REMOTING_CHANGES_PER_S);
        return false;
    }
    tenant->paid_ns = paid_ns;
    return true;
}

/* The op's connection begins to count for its instance. False: the op was refused. */
static bool peer_enter(struct remoting_peer *peer, struct remoting_op *op)
{
    struct remoting_tenant *tenant = tenant_of(peer->remoting, op->base.grant.instance);
    uint64_t limit = u64_min(
        REMOTING_CONNECTIONS_MAX, u64_max(op->base.broker->config->connection_limit / 8, 2));

    if (tenant->peer_count >= limit && !drop_idle(peer->remoting, NULL, op->base.grant.instance)) {
        peer->is_ending = true;
        remoting_op_refuse(op, REMOTING_SYSTEM_BUSY,
            "an instance may have %llu classic connections to a node", (unsigned long long)limit);
        return false;
    }
    peer->instance = op->base.grant.instance;
    tenant->peer_count++;
    if (cluster_view_instance_count(op->base.broker->view) > 1)
        conn_read_group(peer->conn, compute_read_group(peer->instance, false));
    return true;
}

/* ---- a request ------------------------------------------------------------------------------- */

/* The broker's only error here is that the metadata service does not answer. */
static void op_refuse(struct request *base, const struct refusal *refusal)
{
    remoting_op_refuse(
        CONTAINER_OF(base, struct remoting_op, base), REMOTING_SYSTEM_BUSY, "%s", refusal->text);
}

/* An op is never abandoned, and has no session and no tenant. So it needs no other callback. */
static const struct request_protocol protocol = { .refuse = op_refuse };

static void op_on_confirmed(struct request *base)
{
    struct remoting_op *op = CONTAINER_OF(base, struct remoting_op, base);

    op->on_confirmed(op);
}

void remoting_op_confirm(struct remoting_op *op, remoting_op_next next)
{
    op->on_confirmed = next;
    request_confirm(&op->base, op_on_confirmed);
}

/* Guessing costs the connection. */
static void op_refuse_stranger(struct remoting_op *op, const char *text)
{
    struct remoting_peer *peer = op->peer;
    bool is_known = remoting_admin_call(op->request.code) != NULL;

    if (++peer->stranger_count >= REMOTING_STRANGER_MAX || (!is_known && peer->instance.value == 0))
        peer->is_ending = true;
    remoting_op_refuse(op, is_known ? REMOTING_NO_PERMISSION : REMOTING_NOT_SUPPORTED, "%s",
        is_known ? text : NOT_SUPPORTED);
}

static bool peer_is_loopback(const struct remoting_peer *peer)
{
    return address_is_loopback(peer->address.host) ||
           strncmp(peer->address.host, "::ffff:127.", 11) == 0;
}

/* An admin client also sends heartbeats. They are not supported, and leave its connection open. */
static void op_authenticate(struct remoting_op *op)
{
    struct remoting_peer *peer = op->peer;
    remoting_op_next call = remoting_admin_call(op->request.code);
    char text[ACCESS_TEXT_BYTES];
    bool is_unknown;

    if (peer == NULL) {
        remoting_op_answer(op, "", NULL);
        return;
    }
    const struct access_classic request = {
        .access_key = remoting_frame_field(&op->request, "AccessKey"),
        .signature = remoting_frame_field(&op->request, "Signature"),
        .fields = remoting_frame_signed(&op->request, &op->base.arena),
        .is_secure = conn_is_secure(peer->conn),
        .is_loopback = peer_is_loopback(peer),
    };
    if (request.fields.base == NULL) {
        remoting_op_refuse(op, REMOTING_SYSTEM_BUSY, NO_MEMORY);
        return;
    }
    if (access_authenticate_classic(
            op->base.broker->access, &request, &op->base.grant, &is_unknown, text) != STATUS_OK) {
        if (is_unknown && !op->base.is_confirmed && call != NULL)
            remoting_op_confirm(op, op_authenticate);
        else
            op_refuse_stranger(op, text);
        return;
    }
    if (peer->instance.value == 0 && !peer_enter(peer, op))
        return;
    if (call == NULL)
        remoting_op_refuse(op, REMOTING_NOT_SUPPORTED, NOT_SUPPORTED);
    else if (remoting_op_reserve(op, OP_BYTES + 3 * request.fields.size_bytes))
        call(op);
}

static void op_begin(struct remoting_peer *peer, struct bytes frame)
{
    struct remoting *remoting = peer->remoting;
    struct remoting_op *op = (struct remoting_op *)mem_alloc(remoting->env->mem, sizeof(*op));

    op->base.broker = remoting->broker;
    op->base.protocol = &protocol;
    op->remoting = remoting;
    op->base.until_ns = env_now_ns(remoting->env) + OP_MS * NS_PER_MS;
    arena_init(&op->base.arena, remoting->env->mem, OP_ARENA_BYTES);
    remoting->op_count++;
    if (remoting_frame_decode(frame, &op->base.arena, &op->request) != STATUS_OK) {
        peer->is_ending = true;
        op_release(op);
        return;
    }
    op->peer = peer;
    DL_APPEND(peer->running, op);
    peer->op_count++;
    peer->is_ending = op->request.is_cut;
    op->base.broker->metrics->remoting_count++;
    if (!op->request.is_cut)
        op_authenticate(op);
    else if (remoting_admin_call(op->request.code) == NULL)
        remoting_op_refuse(op, REMOTING_NOT_SUPPORTED, NOT_SUPPORTED);
    else
        remoting_op_refuse(op, REMOTING_INVALID_PARAMETER, "a classic request may have %u bytes",
            REMOTING_FRAME_BYTES_MAX);
}

/* ---- a connection ---------------------------------------------------------------------------- */

static void peer_write(struct remoting_peer *peer)
{
    while (peer->answered != NULL && conn_is_writable(peer->conn)) {
        struct remoting_op *op = peer->answered;
        struct bytes *part = &op->unwritten[op->unwritten[0].size_bytes > 0 ? 0 : 1];
        size_t size_bytes = (size_t)u64_min(part->size_bytes, PIECE_BYTES);

        peer->active_ns = env_now_ns(peer->remoting->env);
        if (size_bytes > 0) {
            conn_write(peer->conn, bytes_make(part->base, size_bytes));
            *part = bytes_after(*part, size_bytes);
        }
        if (op->unwritten[0].size_bytes + op->unwritten[1].size_bytes > 0)
            continue;
        DL_DELETE(peer->answered, op);
        peer->op_count--;
        op_release(op);
    }
}

static bool peer_may_read(const struct remoting_peer *peer)
{
    return !peer->is_ending && peer->answered == NULL &&
           peer->op_count < (peer->instance.value == 0 ? 1 : REMOTING_REQUESTS_MAX);
}

/* Begins the requests that are whole, as far as it may. */
static void peer_read(struct remoting_peer *peer)
{
    struct bytes rest = bytes_make(peer->input, peer->input_bytes);
    size_t frame_bytes = 0;

    while (peer_may_read(peer)) {
        enum status status = remoting_frame_size(rest, &frame_bytes);

        peer->is_ending = status == STATUS_INVALID;
        if (status != STATUS_OK || frame_bytes > rest.size_bytes)
            break;
        peer->active_ns = env_now_ns(peer->remoting->env);
        peer->frame_ns = 0;
        op_begin(peer, bytes_make(rest.base, frame_bytes));
        rest = bytes_after(rest, frame_bytes);
        peer_write(peer);
    }
    if (rest.size_bytes == 0) {
        mem_free(peer->remoting->env->mem, peer->input);
        peer->input = NULL;
    } else if (rest.size_bytes < peer->input_bytes) {
        memmove(peer->input, rest.base, rest.size_bytes);
    }
    peer->input_bytes = rest.size_bytes;
}

static void peer_on_timer(struct env_timer *timer)
{
    peer_close(CONTAINER_OF(timer, struct remoting_peer, timer), 0);
}

static uint64_t peer_deadline_ns(struct remoting_peer *peer)
{
    uint64_t quiet_ms =
        peer->instance.value == 0 && peer->op_count == 0 ? REMOTING_FRAME_MS : REMOTING_IDLE_MS;

    if (peer->answered != NULL)
        return peer->active_ns + REMOTING_READ_MS * NS_PER_MS;
    if (peer->input_bytes == 0 || !peer_may_read(peer))
        return peer->active_ns + quiet_ms * NS_PER_MS;
    if (peer->frame_ns == 0)
        peer->frame_ns = env_now_ns(peer->remoting->env);
    return peer->frame_ns + REMOTING_FRAME_MS * NS_PER_MS;
}

static void peer_step(struct remoting_peer *peer)
{
    if (peer->is_stepping || peer->is_closing)
        return;
    peer->is_stepping = true;
    peer_write(peer);
    peer_read(peer);
    peer->is_stepping = false;
    if (peer->is_ending && peer->running == NULL &&
        (peer->answered == NULL || peer->remoting->done != NULL)) {
        peer_close(peer, LINGER_MS);
        return;
    }
    if (peer->is_paused && peer_may_read(peer))
        conn_read_resume(peer->conn);
    else if (!peer->is_paused && !peer_may_read(peer))
        conn_read_pause(peer->conn);
    peer->is_paused = !peer_may_read(peer);
    env_timer_start(peer->remoting->env, &peer->timer, peer_deadline_ns(peer), peer_on_timer);
}

static void peer_on_data(UNUSED struct conn *conn, struct bytes data, void *context)
{
    struct remoting_peer *peer = (struct remoting_peer *)context;

    if (peer->is_ending || peer->is_closing || data.size_bytes == 0)
        return;
    peer->input = (uint8_t *)mem_realloc(
        peer->remoting->env->mem, peer->input, peer->input_bytes + data.size_bytes);
    memcpy(peer->input + peer->input_bytes, data.base, data.size_bytes);
    peer->input_bytes += data.size_bytes;
    peer_step(peer);
}

static void peer_on_drain(UNUSED struct conn *conn, void *context)
{
    peer_step((struct remoting_peer *)context);
}

static const struct conn_handlers peer_handlers = {
    .on_data = peer_on_data,
    .on_drain = peer_on_drain,
    .on_close = peer_on_close,
};

void remoting_accept(struct remoting *remoting, struct conn *conn, struct bytes received,
    void (*closed)(void *context), void *context)
{
    struct remoting_peer *peer =
        (struct remoting_peer *)mem_alloc(remoting->env->mem, sizeof(*peer));

    ASSERT(remoting->done == NULL);
    peer->remoting = remoting;
    peer->conn = conn;
    peer->closed = closed;
    peer->context = context;
    peer->active_ns = env_now_ns(remoting->env);
    conn_peer_address(conn, &peer->address);
    DL_APPEND(remoting->peers, peer);
    conn_set_handlers(conn, &peer_handlers, peer);
    peer_on_data(conn, received, peer);
}

struct remoting *remoting_create(struct broker *broker)
{
    struct remoting *remoting = (struct remoting *)mem_alloc(broker->env->mem, sizeof(*remoting));

    remoting->broker = broker;
    remoting->env = broker->env;
    return remoting;
}
