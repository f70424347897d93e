/* The answering end of internal calls.
 *
 * A session is one connection with its requests. It lives until the connection is closed and every
 * request of it was answered. A request stands in `waiting` until it is answered, or in `cancelled`
 * once its caller gave up or went; there its answer is dropped.
 *
 * A stranger is a session that has not shown a certificate, or one that is refused. Strangers
 * cannot keep nodes out: the oldest goes when their address has too many, or the port is full.
 *
 * Back-pressure: while the output of a session is above its limit, or the payloads of its
 * unanswered requests are above RPC_SESSION_PAYLOAD_BYTES_MAX, nothing more is read from it. One
 * frame may lie half-read beside them, so a peer holds at most twice that. */
#include "net/rpc/rpc_server.h"

#include "base/assert.h"
#include "base/list.h"
#include "net/rpc/frame.h"
#include "net/listener.h"

#define RPC_SERVER_INFLIGHT_LIMIT     4096
#define RPC_SERVER_CONNECTION_LIMIT   1024
#define RPC_STRANGERS_MAX             64 /* of one address */
#define RPC_SESSION_PAYLOAD_BYTES_MAX (FRAME_PAYLOAD_BYTES_MAX + (64u << 10))
#define SLOTS_MIN                     16u         /* a power of two */
#define RPC_CLOSE_LINGER_MS           250         /* answers that are on their way */
#define RPC_PAUSED_MS                 1000        /* half of what a client takes for a dead link */
#define RPC_ROLES_ALL                 UINT32_MAX
#define RPC_UNKNOWN_MS                1500u /* less than a client takes for a dead link */
#define RPC_UNKNOWN_LOOK_MS           5u
#define RPC_NEWCOMERS_MAX             64u
#define RPC_NEWCOMER_MS               10000u
#define RPC_NEWCOMER_BYTES_MAX        (32u << 10)

struct rpc_method {
    uint16_t method;
    uint32_t roles;
    rpc_handler handler;
    void *context;
};

struct rpc_server {
    struct rpc_server_options options;
    struct env *env;           /* borrowed */
    struct listener *listener; /* NULL: closing or closed */
    bool is_listening;         /* the listener is not gone yet */
    bool is_closing;
    struct rpc_method *methods; /* sorted by number */
    uint32_t method_count;
    uint16_t only_method; /* 0: all methods are answered */
    struct rpc_session *sessions;
    uint32_t inflight_count;
    rpc_server_judge judge; /* or NULL */
    const void *screen_context;
    struct bytes refusal;
    uint64_t dropped_count; /* strangers */
    struct env_req closed_req;
    bool closed_wanted;
    void (*closed)(void *context);
    void *closed_context;
};

struct rpc_session {
    struct rpc_server *server; /* borrowed */
    struct conn *conn;         /* NULL once closed */
    struct env_address peer_address;
    struct frame_reader reader;
    struct rpc_request *waiting, *cancelled;
    struct rpc_request **slots; /* `waiting` by number */
    uint32_t slot_count, waiting_count;
    uint64_t payload_bytes;
    bool is_paused;
    bool is_refused;        /* its certificate is */
    bool is_dropped;        /* as a stranger; it closes */
    struct env_timer timer; /* while it is */
    uint32_t refused_count; /* calls that this peer may not make */
    bool is_newcomer;
    uint64_t newcomer_bytes;
    struct env_timer newcomer_timer;
    uint64_t unknown_until_ms; /* 0: it is judged */
    struct env_timer unknown_timer;
    struct rpc_session *prev, *next;
};

/* What the handler sees, and where its payload lies: behind it, or in the frame reader's buffer. */
struct rpc_request_box {
    struct rpc_request request;
    uint8_t *owned;
    uint8_t data[];
};

/* ---- requests that wait ---------------------------------------------------------------------- */

/* They stand in order, and by number, so that a cancel finds its own among tens of thousands.
 * Callers number their calls densely (rpc_client.c): the lower bits are as good as a hash. */
static struct rpc_request **slot_of(const struct rpc_session *session, uint64_t call_id)
{
    return &session->slots[call_id & (session->slot_count - 1)];
}

static void slot_put(struct rpc_session *session, struct rpc_request *request)
{
    struct rpc_request **slot = slot_of(session, request->call_id);

    request->slot_next = *slot;
    *slot = request;
}

static void slots_grow(struct rpc_session *session)
{
    struct mem *mem = session->server->env->mem;
    struct rpc_request *request;

    mem_free(mem, session->slots);
    session->slot_count = u32_max(SLOTS_MIN, 2 * session->slot_count);
    session->slots =
        (struct rpc_request **)mem_alloc(mem, session->slot_count * sizeof(session->slots[0]));
    DL_FOREACH(session->waiting, request)
    {
        slot_put(session, request);
    }
}

static void waiting_add(struct rpc_session *session, struct rpc_request *request)
{
    if (session->waiting_count == session->slot_count)
        slots_grow(session);
    slot_put(session, request);
    DL_APPEND(session->waiting, request);
    session->waiting_count++;
}

static void waiting_remove(struct rpc_session *session, struct rpc_request *request)
{
    struct rpc_request **at = slot_of(session, request->call_id);

    while (*at != request)
        at = &(*at)->slot_next;
    *at = request->slot_next;
    DL_DELETE(session->waiting, request);
    session->waiting_count--;
}

static struct rpc_request *waiting_find(const struct rpc_session *session, uint64_t call_id)
{
    struct rpc_request *request = session->slot_count == 0 ? NULL : *slot_of(session, call_id);

    while (request != NULL && request->call_id != call_id)
        request = request->slot_next;
    return request;
}

/* ---- the end --------------------------------------------------------------------------------- */

static void server_on_over(struct env_req *req)
{
    struct rpc_server *server = CONTAINER_OF(req, struct rpc_server, closed_req);
    struct mem *mem = server->env->mem;
    void (*closed)(void *context) = server->closed;
    void *context = server->closed_context;

    mem_free(mem, server->methods);
    mem_free(mem, server);
    if (closed != NULL)
        closed(context);
}

static void server_over_if_gone(struct rpc_server *server)
{
    if (!server->is_closing || server->is_listening || server->sessions != NULL ||
        server->closed_wanted)
        return;
    ASSERT(server->inflight_count == 0);
    server->closed_wanted = true;
    env_defer(server->env, &server->closed_req, server_on_over);
}

/* Nothing may touch the session after it. */
static void session_end(struct rpc_session *session)
{
    struct rpc_server *server = session->server;

    if (session->conn != NULL || session->waiting != NULL || session->cancelled != NULL)
        return;
    DL_DELETE(server->sessions, session);
    frame_reader_deinit(&session->reader);
    mem_free(server->env->mem, session->slots);
    mem_free(server->env->mem, session);
    server_over_if_gone(server);
}

/* Tells each handler once; it may answer in there. */
static void session_cancel(struct rpc_session *session, struct rpc_request *request)
{
    waiting_remove(session, request);
    DL_APPEND(session->cancelled, request);
    request->is_cancelled = true;
    if (request->on_cancel != NULL)
        request->on_cancel(request);
}

static void session_cancel_all(struct rpc_session *session)
{
    while (session->waiting != NULL)
        session_cancel(session, session->waiting);
}

static void session_on_close(struct conn *conn, UNUSED enum status reason, void *context)
{
    struct rpc_session *session = (struct rpc_session *)context;
    struct rpc_server *server = session->server;

    ASSERT(session->conn == conn);
    if (server->listener != NULL)
        listener_released(server->listener, &session->peer_address);
    if (server->options.on_peer_gone != NULL && !server->is_closing && conn_is_secure(conn) &&
        conn_peer(conn)->role != TLS_ROLE_NEWCOMER)
        server->options.on_peer_gone(conn_peer(conn), server->options.context);
    env_timer_stop(server->env, &session->timer);
    env_timer_stop(server->env, &session->newcomer_timer);
    env_timer_stop(server->env, &session->unknown_timer);
    session_cancel_all(session);
    session->conn = NULL; /* only now: a session that is answered in on_cancel stays */
    session_end(session);
}

/* ---- output ---------------------------------------------------------------------------------- */

static void session_write(struct rpc_session *session, enum frame_kind kind, uint16_t method,
    uint64_t call_id, enum status status, struct bytes payload)
{
    struct frame_header header = {
        .kind = (uint8_t)kind, .method = method, .call_id = call_id, .status = (uint32_t)status
    };

    frame_write(session->conn, session->server->options.cluster_uuid, header, payload);
}

/* An answer with an id that no call has: while nothing is read, a cancel is not answered either,
 * and a peer that hears nothing would take us for gone; see session_on_cancel(). */
static void session_on_paused(struct env_timer *timer)
{
    struct rpc_session *session = CONTAINER_OF(timer, struct rpc_session, timer);

    if (conn_is_writable(session->conn))
        session_write(session, FRAME_ANSWER, 0, UINT64_MAX, STATUS_OVERLOAD, BYTES_NONE);
    env_timer_after_ms(session->server->env, timer, RPC_PAUSED_MS, session_on_paused);
}

/* Reads exactly while what reading brings can be held. */
static void session_pace(struct rpc_session *session)
{
    if (session->conn == NULL || !conn_is_open(session->conn))
        return;
    bool is_full =
        !conn_is_writable(session->conn) || session->payload_bytes > RPC_SESSION_PAYLOAD_BYTES_MAX;
    if (is_full == session->is_paused)
        return;
    session->is_paused = is_full;
    if (is_full) {
        conn_read_pause(session->conn);
        session_on_paused(&session->timer);
    } else {
        env_timer_stop(session->server->env, &session->timer);
        conn_read_resume(session->conn);
    }
}

static void session_on_drain(UNUSED struct conn *conn, void *context)
{
    session_pace((struct rpc_session *)context);
}

static void session_refuse_call(
    struct rpc_session *session, const struct frame_header *call, enum status status)
{
    const struct tls_peer *peer = conn_peer(session->conn);

    session->refused_count++; /* a line for each doubling, not one for each call */
    if ((session->refused_count & (session->refused_count - 1)) == 0)
        LOG_EVENT(session->server->env, LOG_WARN, "rpc_server.call_refused",
            "peer=%s port=%u role=%d node=%02x%02x%02x%02x method=0x%04x reason=%s count=%u",
            session->peer_address.host, (unsigned)session->peer_address.port, (int)peer->role,
            peer->node_uuid[0], peer->node_uuid[1], peer->node_uuid[2], peer->node_uuid[3],
            call->method, status_name(status), session->refused_count);
    if (call->kind == FRAME_REQUEST)
        session_write(session, FRAME_ANSWER, call->method, call->call_id, status,
            session->is_refused ? session->server->refusal : BYTES_NONE);
}

/* ---- answers --------------------------------------------------------------------------------- */

void rpc_request_answer(struct rpc_request *request, enum status status, struct bytes payload)
{
    rpc_request_answer_parts(request, status, payload, BYTES_NONE);
}

void rpc_request_answer_parts(
    struct rpc_request *request, enum status status, struct bytes first, struct bytes second)
{
    const struct frame_header header = { .kind = FRAME_ANSWER,
        .method = request->method,
        .call_id = request->call_id,
        .status = (uint32_t)status };
    struct rpc_session *session = request->session;
    struct rpc_server *server = session->server;
    struct rpc_request_box *box = CONTAINER_OF(request, struct rpc_request_box, request);

    ASSERT(!request->is_answered);
    ASSERT(first.size_bytes + second.size_bytes <= FRAME_PAYLOAD_BYTES_MAX);
    request->is_answered = true;
    if (!request->is_cancelled && !request->is_one_way)
        frame_write_parts(session->conn, server->options.cluster_uuid, header, first, second);
    if (request->is_cancelled)
        DL_DELETE(session->cancelled, request);
    else
        waiting_remove(session, request);
    session->payload_bytes -= request->payload.size_bytes;
    server->inflight_count--;
    mem_free(server->env->mem, box->owned);
    mem_free(server->env->mem, box);
    session_pace(session);
    session_end(session);
}

bool rpc_request_item(struct rpc_request *request, struct bytes payload)
{
    ASSERT(payload.size_bytes <= FRAME_PAYLOAD_BYTES_MAX);
    if (request->is_cancelled || request->is_one_way)
        return true;
    if (!conn_is_writable(request->session->conn))
        return false;
    session_write(
        request->session, FRAME_ITEM, request->method, request->call_id, STATUS_OK, payload);
    return true;
}

/* ---- input ----------------------------------------------------------------------------------- */

static const struct rpc_method *server_find(const struct rpc_server *server, uint16_t method)
{
    uint32_t low = 0;
    uint32_t high = server->method_count;

    while (low < high) {
        uint32_t middle = low + (high - low) / 2;

        if (server->methods[middle].method < method)
            low = middle + 1;
        else
            high = middle;
    }
    bool found = low < server->method_count && server->methods[low].method == method;
    return found ? &server->methods[low] : NULL;
}

static uint32_t session_roles(const struct rpc_session *session)
{
    if (!conn_is_secure(session->conn))
        return RPC_ROLES_ALL;
    return 1u << (unsigned)conn_peer(session->conn)->role;
}

static bool session_is_ours(const struct rpc_session *session, const uint8_t uuid[16])
{
    static const uint8_t unknown[16] = { 0 };
    bool is_operator = (session_roles(session) & (1u << TLS_ROLE_OPERATOR)) != 0;

    return memcmp(session->server->options.cluster_uuid, uuid, 16) == 0 ||
           ((is_operator || session->is_newcomer) && memcmp(unknown, uuid, 16) == 0);
}

/* NULL: memory is at its limit. Takes the frame's buffer. */
static struct rpc_request *session_make_request(struct rpc_session *session, struct frame *frame)
{
    struct env *env = session->server->env;
    size_t inline_bytes = frame->owned == NULL ? frame->payload.size_bytes : 0;
    struct rpc_request_box *box =
        (struct rpc_request_box *)mem_try_alloc(env->mem, sizeof(*box) + inline_bytes);

    if (box == NULL)
        return NULL;
    memset(box, 0, sizeof(*box));
    box->owned = frame->owned;
    frame->owned = NULL;
    struct rpc_request *request = &box->request;
    request->method = frame->header.method;
    request->payload = frame->payload;
    if (box->owned == NULL && inline_bytes > 0) {
        memcpy(box->data, frame->payload.base, inline_bytes);
        request->payload.base = box->data;
    }
    if (frame->header.deadline_ms > 0)
        request->deadline_ns = env_now_ns(env) + frame->header.deadline_ms * 1000000ull;
    request->peer = *conn_peer(session->conn);
    request->session = session;
    request->call_id = frame->header.call_id;
    request->is_one_way = frame->header.kind == FRAME_ONE_WAY;
    return request;
}

static void session_on_call(struct rpc_session *session, struct frame *frame)
{
    struct rpc_server *server = session->server;
    const struct rpc_method *method = server_find(server, frame->header.method);

    if (session->is_refused) {
        session_refuse_call(session, &frame->header, STATUS_UNAUTHENTICATED);
        return;
    }
    if (server->only_method != 0 && frame->header.method != server->only_method) {
        session_refuse_call(session, &frame->header, STATUS_UNAVAILABLE);
        return;
    }
    if (method == NULL) {
        session_refuse_call(session, &frame->header, STATUS_UNSUPPORTED);
        return;
    }
    if ((method->roles & session_roles(session)) == 0) {
        session_refuse_call(session, &frame->header, STATUS_DENIED);
        return;
    }
    struct rpc_request *request = NULL;
    if (server->inflight_count < server->options.inflight_limit)
        request = session_make_request(session, frame);
    if (request == NULL) {
        session_refuse_call(session, &frame->header, STATUS_OVERLOAD);
        return;
    }
    server->inflight_count++;
    session->payload_bytes += request->payload.size_bytes;
    waiting_add(session, request);
    method->handler(request, method->context);
}

/* Nobody waits for this answer. It says that we are there to one that has heard nothing from us for
 * as long as it waited, and would give the connection up. */
static void session_on_cancel(struct rpc_session *session, struct rpc_request *request)
{
    if (!request->is_one_way)
        session_write(
            session, FRAME_ANSWER, request->method, request->call_id, STATUS_CANCELLED, BYTES_NONE);
    session_cancel(session, request);
}

static enum status session_on_frame(struct rpc_session *session, struct frame *frame)
{
    struct rpc_request *request;

    if (!session_is_ours(session, frame->header.cluster_uuid))
        return STATUS_DENIED;
    switch ((enum frame_kind)frame->header.kind) {
    case FRAME_REQUEST:
    case FRAME_ONE_WAY:
        session_on_call(session, frame);
        return STATUS_OK;
    case FRAME_CANCEL:
        request = waiting_find(session, frame->header.call_id);
        if (request != NULL)
            session_on_cancel(session, request);
        return STATUS_OK;
    case FRAME_ANSWER:
    case FRAME_ITEM:
        break;
    }
    return STATUS_INVALID;
}

static void newcomer_on_late(struct env_timer *timer)
{
    conn_close(CONTAINER_OF(timer, struct rpc_session, newcomer_timer)->conn, 0);
}

static bool session_has_certificate(const struct rpc_session *session)
{
    enum tls_role role = conn_peer(session->conn)->role;

    return role != TLS_ROLE_NONE && role != TLS_ROLE_NEWCOMER;
}

/* False: the peer is unknown. */
static bool session_screen(struct rpc_session *session)
{
    const struct rpc_server *server = session->server;
    enum rpc_server_verdict verdict = RPC_SERVER_ADMITTED;

    if (server->judge != NULL && session_has_certificate(session))
        verdict = server->judge(conn_peer(session->conn), server->screen_context);
    session->is_refused = verdict != RPC_SERVER_ADMITTED;
    return verdict != RPC_SERVER_UNKNOWN;
}

static void unknown_on_timer(struct env_timer *timer)
{
    struct rpc_session *session = CONTAINER_OF(timer, struct rpc_session, unknown_timer);
    struct env *env = session->server->env;

    if (!conn_is_open(session->conn))
        return;
    if (session_screen(session)) {
        session->unknown_until_ms = 0;
        conn_read_resume(session->conn);
    } else if (env_now_ms(env) >= session->unknown_until_ms) {
        conn_close(session->conn, 0);
    } else {
        env_timer_after_ms(env, timer, RPC_UNKNOWN_LOOK_MS, unknown_on_timer);
    }
}

/* The oldest gives way: who only sits there cannot keep out who has something to say. */
static void session_on_secured(struct conn *conn, void *context)
{
    struct rpc_session *session = (struct rpc_session *)context, *other, *oldest = NULL;
    uint32_t count = 0;

    if (!session_screen(session)) {
        session->unknown_until_ms = env_now_ms(session->server->env) + RPC_UNKNOWN_MS;
        conn_read_pause(conn);
        unknown_on_timer(&session->unknown_timer);
    }
    if (conn_peer(conn)->role != TLS_ROLE_NEWCOMER)
        return;
    DL_FOREACH(session->server->sessions, other)
    {
        if (other->is_newcomer && other->conn != NULL && conn_is_open(other->conn) && count++ == 0)
            oldest = other;
    }
    if (count >= RPC_NEWCOMERS_MAX)
        conn_close(oldest->conn, 0);
    session->is_newcomer = true;
    env_timer_after_ms(
        session->server->env, &session->newcomer_timer, RPC_NEWCOMER_MS, newcomer_on_late);
}

static void session_on_data(struct conn *conn, struct bytes data, void *context)
{
    struct rpc_session *session = (struct rpc_session *)context;
    struct mem *mem = session->server->env->mem;
    enum status status = STATUS_OK;

    session->newcomer_bytes += session->is_newcomer ? data.size_bytes : 0;
    if (session->newcomer_bytes > RPC_NEWCOMER_BYTES_MAX)
        status = STATUS_TOO_LARGE;
    while (status == STATUS_OK && conn_is_open(conn)) {
        struct frame frame;
        bool is_ready;

        status = frame_reader_next(&session->reader, &data, &frame, &is_ready);
        if (status != STATUS_OK || !is_ready)
            break;
        status = session_on_frame(session, &frame);
        mem_free(mem, frame.owned);
    }
    if (status == STATUS_OK) {
        session_pace(session);
        return;
    }
    LOG_EVENT(session->server->env, LOG_WARN, "rpc_server.frame_refused",
        "peer=%s port=%u reason=%s", session->peer_address.host,
        (unsigned)session->peer_address.port,
        status == STATUS_DENIED ? "\"another cluster\"" : status_name(status));
    conn_close(conn, 0);
}

/* ---- who is let in --------------------------------------------------------------------------- */

void rpc_server_screen(
    struct rpc_server *server, rpc_server_judge judge, const void *context, struct bytes answer)
{
    struct rpc_session *session;

    server->judge = judge;
    server->screen_context = context;
    server->refusal = answer;
    /* Handlers may answer anything in on_cancel; a session that has its connection stays. */
    DL_FOREACH(server->sessions, session)
    {
        if (session->conn == NULL || session->unknown_until_ms != 0 ||
            BUG(server->env, standing_connection_stays))
            continue;
        if (!session_screen(session)) {
            conn_close(session->conn, 0);
            continue;
        }
        while (session->is_refused && session->waiting != NULL) {
            struct rpc_request *request = session->waiting;

            if (!request->is_one_way)
                session_write(session, FRAME_ANSWER, request->method, request->call_id,
                    STATUS_UNAUTHENTICATED, answer);
            session_cancel(session, request);
        }
    }
}

/* Closes the oldest stranger of that address (NULL: of any), if there are `least` of them. */
static bool server_drop_stranger(
    struct rpc_server *server, const struct env_address *address, uint32_t least)
{
    struct rpc_session *session, *oldest = NULL;
    uint32_t count = 0;

    DL_FOREACH(server->sessions, session)
    {
        if (session->conn == NULL || session->is_dropped ||
            (session_has_certificate(session) && !session->is_refused) ||
            (address != NULL && strcmp(address->host, session->peer_address.host) != 0))
            continue;
        if (count++ == 0)
            oldest = session;
    }
    if (oldest == NULL || count < least || server->options.tls == NULL)
        return false;
    server->dropped_count++;
    if ((server->dropped_count & (server->dropped_count - 1)) == 0)
        LOG_EVENT(server->env, LOG_WARN, "rpc_server.stranger_dropped", "peer=%s count=%llu",
            oldest->peer_address.host, (unsigned long long)server->dropped_count);
    oldest->is_dropped = true;
    conn_close(oldest->conn, 0);
    return true;
}

static bool server_make_space(const struct env_address *peer, void *context)
{
    return server_drop_stranger((struct rpc_server *)context, peer, 1);
}

static const struct conn_handlers session_handlers = {
    .on_secured = session_on_secured,
    .on_data = session_on_data,
    .on_drain = session_on_drain,
    .on_close = session_on_close,
};

/* ---- life ------------------------------------------------------------------------------------ */

static void server_on_stream(
    UNUSED struct listener *listener, struct env_stream *stream, void *context)
{
    struct rpc_server *server = (struct rpc_server *)context;
    struct rpc_session *session =
        (struct rpc_session *)mem_alloc(server->env->mem, sizeof(*session));
    struct conn_options options = {
        .env = server->env,
        .stream = stream,
        .tls = server->options.tls,
        .admits_newcomers = server->options.admits_newcomers,
        .handlers = &session_handlers,
        .context = session,
        .write_limit_bytes = FRAME_WRITE_LIMIT_BYTES,
    };

    session->server = server;
    frame_reader_init(&session->reader, server->env->mem);
    session->conn = conn_create(&options);
    conn_peer_address(session->conn, &session->peer_address);
    (void)server_drop_stranger(server, &session->peer_address, RPC_STRANGERS_MAX);
    DL_APPEND(server->sessions, session);
}

static void server_on_echo(struct rpc_request *request, UNUSED void *context)
{
    rpc_request_answer(request, STATUS_OK, request->payload);
}

enum status rpc_server_open(
    const struct rpc_server_options *options, struct rpc_server **out, uint32_t *holder_pid)
{
    struct mem *mem = options->env->mem;
    struct rpc_server *server = (struct rpc_server *)mem_alloc(mem, sizeof(*server));

    server->env = options->env;
    server->options = *options;
    if (server->options.inflight_limit == 0)
        server->options.inflight_limit = RPC_SERVER_INFLIGHT_LIMIT;
    if (server->options.connection_limit == 0)
        server->options.connection_limit = RPC_SERVER_CONNECTION_LIMIT;
    struct listener_options listener_options = {
        .env = options->env,
        .address = options->address,
        .connection_limit = server->options.connection_limit,
        .per_ip_limit = server->options.connection_limit,
        .make_space = server_make_space,
        .on_stream = server_on_stream,
        .context = server,
    };
    enum status status = listener_open(&listener_options, &server->listener, holder_pid);
    if (status != STATUS_OK) {
        mem_free(mem, server);
        return status;
    }
    server->is_listening = true;
    rpc_server_handle(server, RPC_SERVER_ECHO, 1u << TLS_ROLE_COMPUTE, server_on_echo, NULL);
    *out = server;
    return STATUS_OK;
}

void rpc_server_address(struct rpc_server *server, struct env_address *out)
{
    listener_address(server->listener, out);
}

void rpc_server_handle(
    struct rpc_server *server, uint16_t method, uint32_t roles, rpc_handler handler, void *context)
{
    uint32_t at = server->method_count;

    ASSERT(server_find(server, method) == NULL);
    server->methods = (struct rpc_method *)mem_realloc(
        server->env->mem, server->methods, (at + 1) * sizeof(server->methods[0]));
    while (at > 0 && server->methods[at - 1].method > method) {
        server->methods[at] = server->methods[at - 1];
        at--;
    }
    server->methods[at] = (struct rpc_method){ method, roles, handler, context };
    server->method_count++;
}

void rpc_server_restrict(struct rpc_server *server, uint16_t method)
{
    ASSERT_IF(method != 0, server_find(server, method) != NULL);
    server->only_method = method;
}

static void server_on_listener_closed(void *context)
{
    struct rpc_server *server = (struct rpc_server *)context;

    server->is_listening = false;
    server_over_if_gone(server);
}

void rpc_server_close(struct rpc_server *server, void (*closed)(void *context), void *context)
{
    struct rpc_session *session;

    ASSERT(!server->is_closing);
    server->is_closing = true;
    server->closed = closed;
    server->closed_context = context;
    listener_close(server->listener, server_on_listener_closed, server);
    server->listener = NULL;
    DL_FOREACH(server->sessions, session)
    {
        if (session->conn != NULL)
            conn_close(session->conn, RPC_CLOSE_LINGER_MS);
    }
    /* Handlers may answer anything in on_cancel, so sessions may go: look from the front again. */
    do {
        DL_FOREACH(server->sessions, session)
        {
            if (session->waiting != NULL)
                break;
        }
        if (session != NULL)
            session_cancel_all(session);
    } while (session != NULL);
}
