/* What requests may hold, and answers that nobody reads.
 *
 * Of a connection: a message is charged by its declared length while it comes. One that does not
 * fit waits, unread beyond its stream's window, until others are done.
 *
 * Of all connections: what counts is what is really here.
 *  - Requests that are not whole yet (headers and the part of the message that came): they stand in
 *    one list, oldest first, and above a quarter of the budget the oldest are refused. Who sends at
 *    a normal pace is never old; a small request is whole with the bytes that began it.
 *  - Requests that handlers have: above the budget the next one is refused.
 *  - Calls that are answered and not over, because their answers are not taken: an eighth of it,
 * then readers that take nothing go after a second; at a quarter the worst goes at once.
 *  - Output: above the budget the session that keeps most waiting is cut off. */
#include "base/assert.h"
#include "base/list.h"
#include "net/grpc_private.h"

#define UNFINISHED_SHARE 4           /* of the budget: a quarter */
#define BACKLOG_SMALL    (64 * 1024) /* whoever keeps less is never cut off for others */
#define ANSWERED_SOFT    8
#define ANSWERED_HARD    4
#define STUCK_LOOK_NS    100000000u
#define STUCK_NS         1000000000u
#define CALL_BYTES       12288 /* of all its objects, in all layers */

/* ---- of a connection ------------------------------------------------------------------------ */

static void session_unlink_waiting(struct grpc_session *session, struct grpc_call_state *state)
{
    if (!state->is_waiting)
        return;
    state->is_waiting = false;
    session->waiting_bytes -= state->unread_bytes;
    DL_DELETE2(session->waiting, state, waiting_prev, waiting_next);
}

static bool session_has_space(const struct grpc_session *session, size_t size_bytes)
{
    return session->held_bytes == 0 ||
           session->held_bytes + size_bytes <= session->server->options.connection_bytes_max;
}

void grpc_admit_charge(struct grpc_call_state *state, size_t size_bytes)
{
    state->charged_bytes += size_bytes;
    state->call.session->held_bytes += size_bytes;
}

static void session_admit(struct grpc_session *session)
{
    while (session->waiting != NULL) {
        struct grpc_call_state *state = session->waiting;

        if (!session_has_space(session, state->reader.declared_bytes))
            return;
        session_unlink_waiting(session, state);
        grpc_admit_charge(state, state->reader.declared_bytes);
        h2_consume(session->h2, state->stream, state->unread_bytes);
        state->unread_bytes = 0;
        grpc_session_flush_later(session);
    }
}

void grpc_admit_release(struct grpc_call_state *state)
{
    struct grpc_session *session = state->call.session;

    session_unlink_waiting(session, state);
    session->held_bytes -= state->charged_bytes;
    state->charged_bytes = 0;
    session_admit(session);
}

void grpc_admit_whole(struct grpc_call_state *state, size_t message_bytes)
{
    session_unlink_waiting(state->call.session, state); /* it is whole, so it is here */
    if (state->charged_bytes == 0)
        grpc_admit_charge(state, message_bytes);
}

void grpc_admit_more(struct grpc_call_state *state, size_t read_bytes)
{
    struct grpc_session *session = state->call.session;
    size_t declared_bytes = state->reader.declared_bytes;

    if (!state->is_waiting && state->charged_bytes == 0 && declared_bytes > 0) {
        if (session->waiting == NULL && session_has_space(session, declared_bytes)) {
            grpc_admit_charge(state, declared_bytes);
        } else {
            state->is_waiting = true;
            DL_APPEND2(session->waiting, state, waiting_prev, waiting_next);
        }
    }
    if (!state->is_waiting) {
        h2_consume(session->h2, state->stream, read_bytes);
        return;
    }
    state->unread_bytes += read_bytes;
    session->waiting_bytes += read_bytes;
    if (session->waiting_bytes > GRPC_WAITING_BYTES_MAX)
        grpc_call_fail(state, GRPC_RESOURCE_EXHAUSTED, "too many bytes wait on this connection");
}

/* ---- of all --------------------------------------------------------------------------------- */

/* A flood writes a line for each doubling. */
static void server_shed(struct grpc_server *server, const struct grpc_session *session,
    const char *what, size_t held_bytes)
{
    server->shed_count++;
    if ((server->shed_count & (server->shed_count - 1)) == 0)
        LOG_EVENT(session->env, LOG_WARN, "grpc_server.shed",
            "peer=%s what=\"%s\" bytes=%zu count=%llu", session->peer, what, held_bytes,
            (unsigned long long)server->shed_count);
}

static void unfinished_unlink(struct grpc_call_state *state)
{
    struct grpc_server *server = state->call.session->server;

    if (!state->is_unfinished)
        return;
    state->is_unfinished = false;
    server->unfinished_bytes -= state->counted_bytes;
    state->counted_bytes = 0;
    DL_DELETE2(server->unfinished, state, unfinished_prev, unfinished_next);
}

static size_t unfinished_bytes(const struct grpc_call_state *state)
{
    size_t size_bytes = state->reader.is_taken ? 0 : state->reader.space_bytes;

    if (state->is_finished)
        return 0;
    if (!state->is_dispatched)
        size_bytes += state->header_bytes + state->message.size_bytes + CALL_BYTES;
    return size_bytes;
}

void grpc_admit_count(struct grpc_call_state *state)
{
    struct grpc_server *server = state->call.session->server;
    size_t size_bytes = unfinished_bytes(state);

    if (size_bytes == 0) {
        unfinished_unlink(state);
        return;
    }
    if (!state->is_unfinished) {
        state->is_unfinished = true;
        DL_APPEND2(server->unfinished, state, unfinished_prev, unfinished_next);
    }
    server->unfinished_bytes += size_bytes - state->counted_bytes;
    state->counted_bytes = size_bytes;
    while (server->unfinished_bytes > server->options.bytes_max / UNFINISHED_SHARE) {
        struct grpc_call_state *oldest = server->unfinished;

        server_shed(
            server, oldest->call.session, "an unfinished request", server->unfinished_bytes);
        unfinished_unlink(oldest);
        grpc_call_fail(oldest, GRPC_RESOURCE_EXHAUSTED,
            "this node holds too many unfinished requests: send it again");
        if (!oldest->is_dispatched)
            grpc_server_call_empty(server, oldest); /* its answer may wait for a reader */
    }
}

static void session_cut(struct grpc_session *session, const char *what, size_t held_bytes)
{
    struct grpc_server *server = session->server;

    server_shed(server, session, what, held_bytes);
    server->answered_bytes -= session->answered_bytes; /* they go with the connection */
    session->answered_bytes = 0;
    session->is_cut = true;
    grpc_session_close(session, 0);
}

/* Looks now and then, so that `stuck` is seen between two looks. */
static void server_cut_stuck(struct grpc_server *server, uint64_t now_ns)
{
    struct grpc_session *session;

    if (now_ns < server->looked_ns + STUCK_LOOK_NS)
        return;
    server->looked_ns = now_ns;
    DL_FOREACH(server->sessions, session)
    {
        if (!session->is_closing && grpc_session_is_stuck(session, now_ns, STUCK_NS))
            session_cut(session, "a reader that stopped", server->answered_bytes);
    }
}

void grpc_admit_answered(struct grpc_call_state *state)
{
    struct grpc_session *session = state->call.session, *worst = session, *other;
    struct grpc_server *server = session->server;

    server->hold_bytes -= state->hold_bytes;
    state->hold_bytes = 0;
    if (session->is_cut || state->answered_bytes > 0)
        return;
    state->answered_bytes = CALL_BYTES + state->header_bytes + state->message.size_bytes;
    session->answered_bytes += state->answered_bytes;
    server->answered_bytes += state->answered_bytes;
    if (server->answered_bytes <= server->options.bytes_max / ANSWERED_SOFT)
        return;
    server_cut_stuck(server, env_now_ns(session->env));
    if (server->answered_bytes <= server->options.bytes_max / ANSWERED_HARD)
        return;
    DL_FOREACH(server->sessions, other)
    {
        if (other->answered_bytes > worst->answered_bytes)
            worst = other;
    }
    session_cut(worst, "answers that are not taken", server->answered_bytes);
}

bool grpc_admit_hold(struct grpc_call_state *state)
{
    struct grpc_session *session = state->call.session;
    struct grpc_server *server = session->server;
    size_t size_bytes = state->message.size_bytes + state->header_bytes;

    if (server->hold_bytes + size_bytes > server->options.bytes_max) {
        server_shed(server, session, "a request", server->hold_bytes);
        return false;
    }
    state->hold_bytes = size_bytes;
    server->hold_bytes += size_bytes;
    return true;
}

void grpc_admit_close(struct grpc_call_state *state)
{
    struct grpc_session *session = state->call.session;
    struct grpc_server *server = session->server;

    unfinished_unlink(state);
    server->hold_bytes -= state->hold_bytes;
    state->hold_bytes = 0;
    if (!session->is_cut) {
        session->answered_bytes -= state->answered_bytes;
        server->answered_bytes -= state->answered_bytes;
    }
    state->answered_bytes = 0;
    grpc_admit_release(state);
}

void grpc_admit_backlog(struct grpc_session *session, size_t backlog_bytes)
{
    struct grpc_server *server = session->server;
    struct grpc_session *slowest = session, *other;

    server->backlog_bytes += backlog_bytes - session->backlog_bytes;
    session->backlog_bytes = backlog_bytes;
    if (server->backlog_bytes <= server->options.bytes_max)
        return;
    DL_FOREACH(server->sessions, other)
    {
        if (other->backlog_bytes > slowest->backlog_bytes && !other->is_closing)
            slowest = other;
    }
    if (slowest->backlog_bytes < BACKLOG_SMALL || slowest->is_closing)
        return;
    server_shed(server, slowest, "a slow reader", server->backlog_bytes);
    server->backlog_bytes -= slowest->backlog_bytes; /* it goes with the connection */
    slowest->backlog_bytes = 0;
    grpc_session_close(slowest, 0);
}
