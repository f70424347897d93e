/* The memory that calls of the gRPC server may hold.
 *
 * Of a connection: a message is charged by its declared length while it comes. Clients interleave
 * the bodies that they have queued, so only a few large ones may come at once. One that does not
 * fit waits, unread beyond its stream's window, until others are done.
 * Windows are narrow meanwhile. Those that hardly move lose their turn, and go on beside the next:
 * a proxy may have their rest behind the bytes of one that waits, or they are of a slow client.
 * It may also be the link that is slow. So while anything moves, only a few go on side by side.
 *
 * Of all connections: what counts is what is really here.
 *  - Requests that are not whole yet (headers and the part of the message that came): they stand in
 *    one list, oldest first. Above a quarter of the budget, the read group that holds most loses
 *    its oldest. A small request is whole with the bytes that began it.
 *  - Requests that handlers have: above the budget the next one is refused.
 *  - Answers that are not taken cost their connection, not the call: see grpc_server.c. */
#include "base/list.h"
#include "net/grpc/grpc_private.h"

#define COMING_BYTES_MAX  MIB(4)  /* declared, of admitted messages that are not whole */
#define WAITING_BYTES_MAX MIB(16) /* that came already, of messages that have to wait */
#define TURN_LOOK_MS      30
#define TURN_BYTES_MIN    KIB(128) /* have to come within so many PINGs, one a look */
#define TURN_PINGS        2
#define SLOW_BYTES_MAX    MIB(8) /* declared, of admitted ones: above it a slow turn goes on */
#define UNFINISHED_SHARE  4      /* of the budget: a quarter */
#define CALL_BYTES        12288  /* of all its objects, in all layers */
#define BEGUN_BYTES       1024   /* the same before a handler has it, less its arena */

/* ---- what a connection may hold -------------------------------------------------------------- */

static void session_unlink_waiting(struct grpc_session *session, struct grpc_call_state *state)
{
    if (!state->is_waiting)
        return;
    state->is_waiting = false;
    session->waiting_bytes -= state->unread_bytes;
    DL_DELETE2(session->waiting, state, waiting_prev, waiting_next);
}

static bool session_fits(const struct grpc_session *session, size_t size_bytes)
{
    if (session->coming_bytes > 0 && session->coming_bytes + size_bytes > COMING_BYTES_MAX)
        return false;
    return session->held_bytes == 0 ||
           session->held_bytes + size_bytes <= session->server->options.connection_bytes_max;
}

void grpc_admit_charge(struct grpc_call_state *state, size_t size_bytes)
{
    state->charged_bytes += size_bytes;
    state->call.session->held_bytes += size_bytes;
}

static void coming_begin(struct grpc_call_state *state)
{
    state->coming_bytes = state->reader.declared_bytes;
    state->call.session->coming_bytes += state->coming_bytes;
    grpc_admit_charge(state, state->coming_bytes);
}

static void coming_end(struct grpc_call_state *state)
{
    session_unlink_waiting(state->call.session, state);
    state->call.session->coming_bytes -= state->coming_bytes;
    state->coming_bytes = 0;
}

static void session_narrow(struct grpc_session *session, bool is_narrow)
{
    uint64_t now_ns = env_turn_ns(session->env);

    if (is_narrow)
        session->waited_ns = now_ns;
    else if (now_ns < session->waited_ns + GRPC_NARROW_NS)
        return; /* each change is a SETTINGS frame, and peers count those */
    h2_narrow(session->h2, is_narrow);
}

static void turn_begin(struct grpc_session *session)
{
    session->turn.came_bytes = 0;
    session->turn.ping_count = 0;
    session->turn.has_moved = false;
}

static void session_admit(struct grpc_session *session)
{
    while (session->waiting != NULL) {
        struct grpc_call_state *state = session->waiting;

        if (!session_fits(session, state->reader.declared_bytes))
            return;
        session_unlink_waiting(session, state);
        coming_begin(state);
        turn_begin(session);
        h2_consume(session->h2, state->stream, state->unread_bytes);
        state->unread_bytes = 0;
        grpc_session_flush_later(session);
    }
}

/* What is admitted holds up nobody any more. The node's limit for what is really here stays. */
static void turn_lapse(struct grpc_session *session)
{
    struct grpc_call_state *state;

    DL_FOREACH(session->calls, state)
    state->coming_bytes = 0;
    session->coming_bytes = 0;
    session_admit(session);
}

/* Declared, of admitted messages that are not whole: also of those whose turn has lapsed. */
static size_t session_admitted_bytes(const struct grpc_session *session)
{
    const struct grpc_call_state *state;
    size_t size_bytes = 0;

    DL_FOREACH(session->calls, state)
    size_bytes += state->is_unfinished ? state->charged_bytes : 0;
    return size_bytes;
}

static void turn_on_look(struct env_timer *timer);

static void turn_look_later(struct grpc_session *session)
{
    env_timer_after_ms(session->env, &session->turn.timer, TURN_LOOK_MS, turn_on_look);
}

/* Time alone says little: the peer may be far away or paused, or this process was. But one that
 * answers PINGs could have sent, too. */
static void turn_on_look(struct env_timer *timer)
{
    struct grpc_session *session = CONTAINER_OF(timer, struct grpc_session, turn.timer);
    struct grpc_turn *turn = &session->turn;

    if (session->waiting == NULL || session->is_closing)
        return;
    turn_look_later(session);
    if (turn->came_bytes >= TURN_BYTES_MIN || session->coming_bytes == 0) {
        turn_begin(session);
        return;
    }
    if (h2_answered_ping(session->h2) < session->ping)
        return;
    if (turn->ping_count++ < TURN_PINGS)
        grpc_session_ping(session);
    else if (turn->has_moved && session_admitted_bytes(session) > SLOW_BYTES_MAX)
        turn_begin(session);
    else
        turn_lapse(session);
}

static void session_wait(struct grpc_session *session, struct grpc_call_state *state)
{
    if (session->waiting == NULL) {
        turn_begin(session);
        turn_look_later(session);
    }
    state->is_waiting = true;
    DL_APPEND2(session->waiting, state, waiting_prev, waiting_next);
}

void grpc_admit_whole(struct grpc_call_state *state, size_t size_bytes)
{
    if (state->charged_bytes == 0)
        grpc_admit_charge(state, size_bytes);
    if (state->coming_bytes == 0 && !state->is_waiting)
        return; /* it came in one piece */
    coming_end(state);
    h2_consume(state->call.session->h2, state->stream, state->unread_bytes);
    state->unread_bytes = 0;
    session_admit(state->call.session);
}

void grpc_admit_release(struct grpc_call_state *state)
{
    struct grpc_session *session = state->call.session;

    coming_end(state);
    session->held_bytes -= state->charged_bytes;
    state->charged_bytes = 0;
    session_admit(session);
}

void grpc_admit_more(struct grpc_call_state *state, size_t read_bytes)
{
    struct grpc_session *session = state->call.session;
    size_t declared_bytes = state->reader.declared_bytes;

    if (!state->is_waiting && state->charged_bytes == 0 && declared_bytes > 0) {
        if (session->waiting == NULL && session_fits(session, declared_bytes))
            coming_begin(state);
        else
            session_wait(session, state);
        session_narrow(session, state->is_waiting);
    }
    if (state->coming_bytes > 0)
        session->turn.came_bytes += read_bytes;
    if (!state->is_waiting) {
        session->turn.has_moved |= state->charged_bytes > 0 && read_bytes > 0;
        h2_consume(session->h2, state->stream, read_bytes);
        return;
    }
    state->unread_bytes += read_bytes;
    session->waiting_bytes += read_bytes;
    if (session->waiting_bytes > WAITING_BYTES_MAX)
        grpc_call_fail(state, GRPC_RESOURCE_EXHAUSTED,
            "too many bytes are waiting on this connection: retry later");
}

/* ---- what all connections may hold ----------------------------------------------------------- */

static void unfinished_unlink(struct grpc_call_state *state)
{
    struct grpc_server *server = state->call.session->server;

    if (!state->is_unfinished)
        return;
    state->is_unfinished = false;
    fair_ledger_remove(
        &server->unfinished_bytes, server->mem, state->counted_group, state->counted_bytes);
    state->counted_bytes = 0;
    DL_DELETE2(server->unfinished, state, unfinished_prev, unfinished_next);
}

static size_t unfinished_bytes(const struct grpc_call_state *state)
{
    size_t size_bytes = state->reader.is_taken ? 0 : state->reader.capacity;

    if (state->is_finished)
        return 0;
    if (state->is_dispatched)
        return size_bytes;
    return size_bytes + BEGUN_BYTES + state->header_bytes + arena_held_bytes(&state->arena) +
           (state->owned != NULL ? state->message.size_bytes : 0);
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
        state->counted_group = state->call.session->read_group;
        DL_APPEND2(server->unfinished, state, unfinished_prev, unfinished_next);
    }
    struct fair_ledger *ledger = &server->unfinished_bytes;
    if (size_bytes > state->counted_bytes)
        fair_ledger_add(
            ledger, server->mem, state->counted_group, size_bytes - state->counted_bytes);
    else
        fair_ledger_remove(
            ledger, server->mem, state->counted_group, state->counted_bytes - size_bytes);
    state->counted_bytes = size_bytes;
    while (ledger->total > server->options.bytes_max / UNFINISHED_SHARE) {
        uint64_t largest = fair_ledger_largest(ledger)->tenant;
        struct grpc_call_state *oldest = server->unfinished;

        while (oldest->counted_group != largest)
            oldest = oldest->unfinished_next;
        grpc_session_shed(oldest->call.session, "an unfinished request", ledger->total);
        unfinished_unlink(oldest);
        grpc_call_fail(oldest, GRPC_RESOURCE_EXHAUSTED,
            "this node holds too many unfinished requests: retry the request");
        if (!oldest->is_dispatched)
            grpc_call_empty(server, oldest); /* its answer may wait for a reader */
    }
}

void grpc_admit_answered(struct grpc_call_state *state)
{
    struct grpc_session *session = state->call.session;

    session->server->hold_bytes -= state->hold_bytes;
    state->hold_bytes = 0;
    if (session->is_cut || state->answered_bytes > 0)
        return;
    state->answered_bytes = CALL_BYTES + state->header_bytes + state->message.size_bytes;
    session->answered_bytes += state->answered_bytes;
}

bool grpc_admit_hold(struct grpc_call_state *state)
{
    struct grpc_session *session = state->call.session;
    struct grpc_server *server = session->server;
    size_t size_bytes = state->message.size_bytes + state->header_bytes;

    if (server->hold_bytes + size_bytes > server->options.bytes_max) {
        grpc_session_shed(session, "a request", server->hold_bytes);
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
    if (!session->is_cut)
        session->answered_bytes -= state->answered_bytes;
    state->answered_bytes = 0;
    grpc_admit_release(state);
}
