/* The connections of the gRPC server. A session is one of them: it moves bytes between its conn and
 * its h2, whose streams are the calls of grpc_call.c, and it ends when it is idle or stuck.
 *
 * Only a connection that has stopped reading is closed for memory. The shorter the memory, the
 * sooner a connection counts as stopped. One that reads slowly and has much to read gets no new
 * calls. */
#include "base/assert.h"
#include "base/list.h"
#include "base/text.h"
#include "net/grpc/grpc_private.h"

#define MESSAGE_BYTES_MAX    (16 * 1024 * 1024 + 64 * 1024)
#define CONNECTION_BYTES_MAX (64 * 1024 * 1024)
#define BYTES_MAX            (128 * 1024 * 1024)
#define EARLY_NOTICE_NS      UINT64_C(3000000000)
#define IDLE_MS              600000
#define DROP_NS              10000000000u /* without a call for so long, if its place is wanted */
#define STUCK_NS             30000000000u /* nothing left the process although something waits */
#define STUCK_SHORT_NS       10000000000u /* the same while memory is short */
#define STUCK_URGENT_NS      1000000000u  /* and while it is used up */
#define STUCK_LOOK_MS        100u
#define BACKLOG_BYTES_MAX    MIB(64)  /* above it the session gets no new calls */
#define UNTAKEN_SMALL        KIB(256) /* in answered calls; it may always have so much */
#define ANSWERED_SOFT        8
#define ANSWERED_HARD        4
#define CLOSE_LINGER_MS      1000
#define NEVER                UINT64_MAX

static void session_flush(struct grpc_session *session);
static void session_on_timer(struct env_timer *timer);
static void session_on_lingering(struct env_timer *timer);
static void server_on_done(struct env_req *req);

/* ---- slow readers ---------------------------------------------------------------------------- */

static size_t session_backlog_bytes(const struct grpc_session *session)
{
    return h2_backlog_bytes(session->h2) + conn_pending_bytes(session->conn);
}

static void session_close(struct grpc_session *session, uint64_t linger_ms)
{
    if (session->is_closing && linger_ms > 0)
        return;
    session->is_closing = true;
    env_timer_stop(session->env, &session->timer);
    if (linger_ms > 0)
        env_timer_after_ms(session->env, &session->timer, 0, session_on_lingering);
    conn_close(session->conn, linger_ms);
}

/* Output waits and nothing has left for `limit_ns`, between this look and one before it. */
static bool session_is_stuck(struct grpc_session *session, uint64_t now_ns, uint64_t limit_ns)
{
    uint64_t delivered_bytes = session->taken_bytes - conn_pending_bytes(session->conn);

    if (session_backlog_bytes(session) == 0) {
        session->looked_ns = 0;
        return false;
    }
    if (session->looked_ns == 0 || delivered_bytes != session->delivered_bytes) {
        session->delivered_bytes = delivered_bytes;
        session->looked_ns = now_ns;
        return false;
    }
    return now_ns >= session->looked_ns + limit_ns;
}

/* A flood writes a line for each doubling. */
void grpc_session_shed(const struct grpc_session *session, const char *what, size_t held_bytes)
{
    struct grpc_server *server = session->server;

    server->shed_count++;
    if (server->options.on_shed != NULL) {
        char text[128];

        (void)text_format(text, sizeof(text), "the node dropped %s", what);
        server->options.on_shed(session->closed_context, text, session->backlog_bytes > 0);
    }
    if ((server->shed_count & (server->shed_count - 1)) == 0)
        LOG_EVENT(session->env, LOG_WARN, "grpc_server.shed",
            "peer=%s what=\"%s\" bytes=%zu count=%llu", session->peer, what, held_bytes,
            (unsigned long long)server->shed_count);
}

static void session_cut(struct grpc_session *session, const char *what, size_t held_bytes)
{
    struct grpc_server *server = session->server;

    grpc_session_shed(session, what, held_bytes);
    server->answered_bytes -= session->untaken_bytes; /* they go with the connection */
    server->backlog_bytes -= session->backlog_bytes;
    session->untaken_bytes = session->answered_bytes = session->backlog_bytes = 0;
    session->is_cut = true;
    session_close(session, 0);
}

static bool server_is_short(const struct grpc_server *server)
{
    return server->answered_bytes > server->options.bytes_max / ANSWERED_SOFT ||
           server->backlog_bytes > server->options.bytes_max / 4;
}

bool grpc_session_is_congested(const struct grpc_session *session)
{
    const struct grpc_server *server = session->server;

    return session->backlog_bytes > BACKLOG_BYTES_MAX ||
           (session->untaken_bytes > UNTAKEN_SMALL &&
               server->answered_bytes > server->options.bytes_max / ANSWERED_HARD) ||
           (session->backlog_bytes > GRPC_BACKLOG_BYTES &&
               server->backlog_bytes > 2 * server->options.bytes_max);
}

/* A slow link shows progress only every few seconds, because the kernel's buffer is large. So the
 * short limit applies only to a connection that holds much. */
static void server_on_look(struct env_timer *timer)
{
    struct grpc_server *server = CONTAINER_OF(timer, struct grpc_server, look);
    uint64_t now_ns = env_now_ns(server->options.env);
    struct grpc_session *session;

    DL_FOREACH(server->sessions, session)
    {
        bool is_urgent = grpc_session_is_congested(session) ||
                         server->backlog_bytes > 2 * server->options.bytes_max;

        if (session->backlog_bytes > 0 && !session->is_closing && server_is_short(server) &&
            session_is_stuck(session, now_ns, is_urgent ? STUCK_URGENT_NS : STUCK_SHORT_NS))
            session_cut(session, "a reader that stopped", session->backlog_bytes);
    }
    server->is_looking = server_is_short(server);
    if (server->is_looking)
        env_timer_after_ms(server->options.env, timer, STUCK_LOOK_MS, server_on_look);
}

/* Only after a flush: one durable block answers thousands of calls, and most leave at once. */
static void session_count_output(struct grpc_session *session, size_t backlog_bytes)
{
    struct grpc_server *server = session->server;

    server->answered_bytes += session->answered_bytes - session->untaken_bytes;
    session->untaken_bytes = session->answered_bytes;
    server->backlog_bytes += backlog_bytes - session->backlog_bytes;
    session->backlog_bytes = backlog_bytes;
    if (backlog_bytes == 0 || server->is_looking || !server_is_short(server))
        return;
    server->is_looking = true;
    env_timer_after_ms(session->env, &server->look, STUCK_LOOK_MS, server_on_look);
}

/* ---- output --------------------------------------------------------------------------------- */

static void session_on_flush(struct env_req *req)
{
    struct grpc_session *session = CONTAINER_OF(req, struct grpc_session, flush_req);

    session->is_flush_due = false;
    if (session->conn == NULL)
        mem_free(session->env->mem, session); /* it closed meanwhile */
    else
        session_flush(session);
}

void grpc_session_flush_later(struct grpc_session *session)
{
    if (session->conn == NULL || session->is_feeding || session->is_flush_due)
        return;
    session->is_flush_due = true;
    env_defer(session->env, &session->flush_req, session_on_flush);
}

/* The earliest of what may become due; late is fine, the timer looks again. */
static uint64_t session_wake_at_ns(const struct grpc_session *session, size_t backlog_bytes)
{
    uint64_t at_ns = h2_wake_at_ns(session->h2);

    if (session->call_count == 0)
        at_ns = u64_min(at_ns, session->idle_since_ns + session->idle_ms * 1000000);
    if (backlog_bytes > 0)
        at_ns = u64_min(at_ns, session->looked_ns + STUCK_NS);
    return at_ns;
}

static void session_arm(struct grpc_session *session, size_t backlog_bytes)
{
    uint64_t at_ns = session_wake_at_ns(session, backlog_bytes);

    if (at_ns >= session->armed_at_ns)
        return;
    session->armed_at_ns = at_ns;
    env_timer_start(session->env, &session->timer, at_ns, session_on_timer);
}

/* Below the half again: who was told to wait may go on. */
static void session_drain(struct grpc_session *session)
{
    struct grpc_call_state *state;

    session->is_above = false;
    DL_FOREACH(session->calls, state)
    {
        if (state->is_drain_wanted && !session->is_above)
            grpc_call_drain(state);
    }
}

static void session_flush(struct grpc_session *session)
{
    if (session->is_closing)
        return;
    while (conn_is_writable(session->conn)) {
        struct bytes data = h2_take(session->h2);

        if (data.size_bytes == 0)
            break;
        session->taken_bytes += data.size_bytes;
        conn_write(session->conn, data);
    }
    size_t backlog_bytes = session_backlog_bytes(session);
    session_count_output(session, backlog_bytes);
    if (h2_is_done(session->h2)) {
        if (h2_reason(session->h2) != NULL)
            LOG_EVENT(session->env, LOG_WARN, "grpc_session.refused", "peer=%s reason=\"%s\"",
                session->peer, h2_reason(session->h2));
        session_close(session, CLOSE_LINGER_MS);
        return;
    }
    /* Refusals have not stopped it, so it ignores its answers. */
    if (backlog_bytes > BACKLOG_BYTES_MAX + 2 * session->server->options.bytes_max ||
        (session->untaken_bytes > UNTAKEN_SMALL &&
            session->server->answered_bytes > 2 * session->server->options.bytes_max)) {
        session_cut(session, "a reader that asks for more than it reads", backlog_bytes);
        return;
    }
    if (backlog_bytes > GRPC_BACKLOG_BYTES)
        session->is_above = true;
    else if (session->is_above && backlog_bytes < GRPC_BACKLOG_BYTES / 2)
        session_drain(session);
    if (backlog_bytes > 0 && session->looked_ns == 0)
        session->looked_ns = env_now_ns(session->env);
    session_arm(session, backlog_bytes);
}

/* ---- what arrived --------------------------------------------------------------------------- */

void grpc_session_ping(struct grpc_session *session)
{
    h2_ping(session->h2, ++session->ping);
    grpc_session_flush_later(session);
}

/* Who comes while a PING is on its way waits for the next. */
static void session_ping(struct grpc_session *session)
{
    if (session->arrivals != NULL && h2_answered_ping(session->h2) >= session->ping)
        grpc_session_ping(session);
}

void grpc_call_await_arrival(struct grpc_call *call, struct grpc_arrival *arrival)
{
    struct grpc_session *session = call->session;
    struct h2_stream *stream = CONTAINER_OF(call, struct grpc_call_state, call)->stream;

    arrival->stream = h2_stream_id(stream);
    arrival->is_unwanted = h2_stream_is_reset(stream);
    arrival->ping = session->ping + 1;
    DL_APPEND(session->arrivals, arrival);
    session_ping(session);
}

void grpc_session_on_late_reset(UNUSED struct h2 *h2, int32_t id, void *context)
{
    struct grpc_session *session = (struct grpc_session *)context;
    struct grpc_arrival *arrival;

    DL_FOREACH(session->arrivals, arrival)
    {
        if (arrival->stream == id)
            arrival->is_unwanted = true;
    }
}

static void session_tell_arrivals(struct grpc_session *session, uint64_t ping, bool has_arrived)
{
    while (session->arrivals != NULL && session->arrivals->ping <= ping) {
        struct grpc_arrival *arrival = session->arrivals;

        DL_DELETE(session->arrivals, arrival);
        arrival->done(arrival, has_arrived && !arrival->is_unwanted);
    }
}

static void session_feed(struct grpc_session *session, struct bytes data)
{
    if (session->is_closing)
        return;
    session->is_feeding = true;
    enum status status = h2_feed(session->h2, data);
    MAYBE(status != STATUS_OK); /* then h2_is_done(), once it is flushed */
    session_tell_arrivals(session, h2_answered_ping(session->h2), true);
    session_ping(session);
    session->is_feeding = false;
    session_flush(session);
}

/* ---- time ----------------------------------------------------------------------------------- */

static void session_on_timer(struct env_timer *timer)
{
    struct grpc_session *session = CONTAINER_OF(timer, struct grpc_session, timer);
    uint64_t now_ns = env_now_ns(session->env);

    session->armed_at_ns = NEVER;
    if (session_is_stuck(session, now_ns, STUCK_NS)) {
        LOG_EVENT(session->env, LOG_WARN, "grpc_session.stuck", "peer=%s bytes=%zu", session->peer,
            session_backlog_bytes(session));
        session_close(session, 0);
        return;
    }
    h2_tick(session->h2);
    if (session->call_count == 0 && now_ns >= session->idle_since_ns + session->idle_ms * 1000000) {
        bool is_early = session->idle_ms < session->server->options.idle_ms;

        session->idle_since_ns = now_ns;
        session->idle_ms = session->server->options.idle_ms;
        if (is_early) /* the next call may be on its way, and clients do not retry a refused one */
            h2_goaway_within(session->h2, EARLY_NOTICE_NS);
        else
            h2_goaway(session->h2);
    }
    session_flush(session);
}

/* The connection may stay for a second, but no answer leaves any more: its calls end now. */
static void session_on_lingering(struct env_timer *timer)
{
    struct grpc_session *session = CONTAINER_OF(timer, struct grpc_session, timer);

    h2_end_streams(session->h2);
    session_tell_arrivals(session, UINT64_MAX, false);
    session_count_output(session, session_backlog_bytes(session));
}

/* ---- from conn ------------------------------------------------------------------------------ */

static void session_on_data(UNUSED struct conn *conn, struct bytes data, void *context)
{
    session_feed((struct grpc_session *)context, data);
}

static void session_on_drain(UNUSED struct conn *conn, void *context)
{
    session_flush((struct grpc_session *)context);
}

static void session_on_close(UNUSED struct conn *conn, UNUSED enum status reason, void *context)
{
    struct grpc_session *session = (struct grpc_session *)context;
    struct grpc_server *server = session->server;
    void (*closed)(void *closed_context) = session->closed;
    void *closed_context = session->closed_context;

    session->is_closing = true;
    session->is_feeding = true; /* nothing is flushed for what the calls still say */
    env_timer_stop(session->env, &session->timer);
    h2_destroy(session->h2);
    env_timer_stop(session->env, &session->turn.timer);
    session_tell_arrivals(session, UINT64_MAX, false);
    ASSERT(session->calls == NULL);
    ASSERT(session->held_bytes == 0);
    ASSERT(session->waiting == NULL);
    grpc_metadata_drop(server->mem, session->metadata);
    session->conn = NULL;
    session_count_output(session, 0);
    DL_DELETE(server->sessions, session);
    server->session_count--;
    if (server->is_closing && server->session_count == 0)
        env_defer(server->options.env, &server->done_req, server_on_done);
    if (!session->is_flush_due)
        mem_free(session->env->mem, session);
    if (closed != NULL)
        closed(closed_context);
}

static const struct conn_handlers session_conn_handlers = {
    .on_data = session_on_data,
    .on_drain = session_on_drain,
    .on_close = session_on_close,
};

static void session_goaway(struct grpc_session *session)
{
    h2_goaway(session->h2);
    grpc_session_flush_later(session);
}

void grpc_call_goaway(struct grpc_call *call)
{
    session_goaway(call->session);
}

void grpc_call_shorten_idle(struct grpc_call *call, uint64_t idle_ms)
{
    call->session->idle_ms = u64_min(call->session->idle_ms, idle_ms);
}

static void session_name_peer(struct grpc_session *session)
{
    struct env_address address;

    conn_peer_address(session->conn, &address);
    bool is_v6 = strchr(address.host, ':') != NULL;
    (void)text_format(session->peer, sizeof(session->peer), is_v6 ? "[%s]:%u" : "%s:%u",
        address.host, (unsigned)address.port);
    session->is_loopback = strncmp(address.host, "127.", 4) == 0 ||
                           strcmp(address.host, "::1") == 0 ||
                           strncmp(address.host, "::ffff:127.", 11) == 0;
    session->is_secure = conn_is_secure(session->conn);
}

/* ---- the server ------------------------------------------------------------------------------ */

struct grpc_server *grpc_server_create(const struct grpc_server_options *options)
{
    struct mem *mem = options->env->mem;
    struct grpc_server *server = (struct grpc_server *)mem_alloc(mem, sizeof(*server));

    server->options = *options;
    server->mem = mem;
    if (server->options.message_bytes_max == 0)
        server->options.message_bytes_max = MESSAGE_BYTES_MAX;
    if (server->options.connection_bytes_max == 0)
        server->options.connection_bytes_max = CONNECTION_BYTES_MAX;
    if (server->options.bytes_max == 0)
        server->options.bytes_max = BYTES_MAX;
    if (server->options.idle_ms == 0)
        server->options.idle_ms = IDLE_MS;
    ASSERT(server->options.message_bytes_max <= server->options.connection_bytes_max);
    ASSERT(options->metadata_count <= GRPC_METADATA_MAX);
    server->paths = (struct bytes *)mem_alloc(mem, options->method_count * sizeof(*server->paths));
    for (unsigned i = 0; i < options->method_count; i++)
        server->paths[i] = bytes_from_text(options->methods[i].path);
    return server;
}

void grpc_server_accept(struct grpc_server *server, struct conn *conn, struct bytes received,
    void (*closed)(void *context), void *context)
{
    struct env *env = server->options.env;
    struct grpc_session *session = (struct grpc_session *)mem_alloc(env->mem, sizeof(*session));
    struct h2_options options = { .env = env,
        .handlers = &grpc_call_handlers,
        .context = session,
        .context_bytes = sizeof(struct grpc_call_state) };

    session->server = server;
    session->env = env;
    session->conn = conn;
    session->closed = closed;
    session->closed_context = context;
    session->idle_since_ns = env_now_ns(env);
    session->idle_ms = server->options.idle_ms;
    session->armed_at_ns = NEVER;
    session->h2 = h2_create(&options);
    session_name_peer(session);
    conn_set_handlers(conn, &session_conn_handlers, session);
    session->number = ++server->session_number;
    DL_APPEND(server->sessions, session);
    server->session_count++;
    if (server->is_closing)
        session_goaway(session);
    session_feed(session, received);
}

static void server_on_done(struct env_req *req)
{
    struct grpc_server *server = CONTAINER_OF(req, struct grpc_server, done_req);
    struct mem *mem = server->mem;
    void (*done)(void *context) = server->done;
    void *context = server->done_context;

    ASSERT(server->call_count == 0);
    ASSERT(server->unfinished_bytes.total == 0);
    env_timer_stop(server->options.env, &server->linger);
    env_timer_stop(server->options.env, &server->look);
    while (server->spare != NULL) {
        struct grpc_call_state *state = server->spare;

        server->spare = state->next;
        arena_deinit(&state->arena);
        mem_free(mem, state);
    }
    mem_free(mem, server->paths);
    mem_free(mem, server);
    if (done != NULL)
        done(context);
}

void grpc_server_drop_all(struct grpc_server *server)
{
    for (struct grpc_session *s = server->sessions; s != NULL; s = s->next)
        session_close(s, 0);
}

static void server_on_linger(struct env_timer *timer)
{
    grpc_server_drop_all(CONTAINER_OF(timer, struct grpc_server, linger));
}

void grpc_server_close(
    struct grpc_server *server, uint64_t linger_ms, void (*done)(void *context), void *context)
{
    ASSERT(!server->is_closing);
    server->is_closing = true;
    server->done = done;
    server->done_context = context;
    for (struct grpc_session *s = server->sessions; s != NULL; s = s->next)
        session_goaway(s);
    if (server->session_count == 0)
        env_defer(server->options.env, &server->done_req, server_on_done);
    else
        env_timer_after_ms(server->options.env, &server->linger, linger_ms, server_on_linger);
}

bool grpc_server_drop_idle(struct grpc_server *server, const char *host,
    bool (*is_wanted)(const void *context, const void *wanted), const void *wanted)
{
    uint64_t now_ns = env_now_ns(server->options.env);
    struct grpc_session *found = NULL;

    for (struct grpc_session *s = server->sessions; s != NULL; s = s->next) {
        struct env_address peer;

        if (s->conn == NULL || s->is_closing || s->call_count > 0 ||
            now_ns - s->idle_since_ns < DROP_NS ||
            (found != NULL && found->idle_since_ns <= s->idle_since_ns) ||
            (is_wanted != NULL && !is_wanted(s->closed_context, wanted)))
            continue;
        conn_peer_address(s->conn, &peer);
        if (host == NULL || strcmp(peer.host, host) == 0)
            found = s;
    }
    if (found != NULL)
        session_close(found, 0);
    return found != NULL;
}

void *grpc_server_drop_newest(struct grpc_server *server,
    bool (*is_wanted)(const void *context, const void *wanted), const void *wanted)
{
    struct grpc_session *s = server->sessions;

    for (uint32_t i = 0; i < server->session_count; i++) {
        s = s->prev;
        if (s->conn == NULL || s->is_closing || s->is_feeding ||
            !is_wanted(s->closed_context, wanted) || session_backlog_bytes(s) > 0)
            continue;
        session_close(s, 0);
        return s->closed_context;
    }
    return NULL;
}

bool grpc_server_drop_refused(struct grpc_server *server, const char *host)
{
    for (struct grpc_session *s = server->sessions; s != NULL; s = s->next) {
        struct env_address peer;

        if (!s->is_refused || s->conn == NULL || s->is_feeding)
            continue;
        conn_peer_address(s->conn, &peer);
        if (host != NULL && strcmp(peer.host, host) != 0)
            continue;
        s->is_refused = false;
        session_close(s, 0);
        return true;
    }
    return false;
}

void *grpc_server_find(struct grpc_server *server, const char *host,
    bool (*is_wanted)(const void *context, const void *wanted), const void *wanted)
{
    for (struct grpc_session *s = server->sessions; s != NULL; s = s->next) {
        struct env_address peer;

        if (s->conn == NULL || s->is_closing || !is_wanted(s->closed_context, wanted))
            continue;
        conn_peer_address(s->conn, &peer);
        if (strcmp(peer.host, host) == 0)
            return s->closed_context;
    }
    return NULL;
}

uint32_t grpc_server_session_count(const struct grpc_server *server)
{
    return server->session_count;
}

uint64_t grpc_server_shed_count(const struct grpc_server *server)
{
    return server->shed_count;
}
