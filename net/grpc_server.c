/* The sessions of a port, and what they share: methods, spare calls, the orderly end. */
#include "base/assert.h"
#include "base/list.h"
#include "net/grpc_private.h"

#define MESSAGE_BYTES_MAX    (16 * 1024 * 1024 + 64 * 1024)
#define CONNECTION_BYTES_MAX (64 * 1024 * 1024)
#define BYTES_MAX            (128 * 1024 * 1024)
#define IDLE_MS              600000
#define DROP_NS              10000000000u /* without a call for so long, if its place is wanted */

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
    server->paths = (struct bytes *)mem_alloc(mem, options->method_count * sizeof(*server->paths));
    for (unsigned i = 0; i < options->method_count; i++)
        server->paths[i] = bytes_from_text(options->methods[i].path);
    return server;
}

const struct grpc_method *grpc_server_method(const struct grpc_server *server, struct bytes path)
{
    for (unsigned i = 0; i < server->options.method_count; i++) {
        if (bytes_equal(server->paths[i], path))
            return &server->options.methods[i];
    }
    return NULL;
}

struct grpc_call_state *grpc_server_call_take(struct grpc_server *server)
{
    struct grpc_call_state *state = server->spare;

    server->call_count++;
    if (state != NULL) {
        struct arena arena = state->arena;

        server->spare = state->next;
        server->spare_count--;
        *state = (struct grpc_call_state){ .arena = arena };
    } else {
        state = (struct grpc_call_state *)mem_alloc(server->mem, sizeof(*state));
        /* Headers, the request, its decoded form, the answer before it is packed. */
        arena_init(&state->arena, server->mem, 4 * server->options.message_bytes_max);
    }
    state->call.arena = &state->arena;
    return state;
}

void grpc_server_call_release(struct grpc_server *server, struct grpc_call_state *state)
{
    ASSERT(server->call_count > 0);
    server->call_count--;
    if (server->spare_count >= GRPC_SPARE_CALLS_MAX) {
        arena_deinit(&state->arena);
        mem_free(server->mem, state);
        return;
    }
    arena_reset(&state->arena);
    state->next = server->spare;
    server->spare = state;
    server->spare_count++;
}

void grpc_server_call_empty(struct grpc_server *server, struct grpc_call_state *state)
{
    mem_free(server->mem, state->owned);
    state->owned = NULL;
    state->message = BYTES_NONE;
    state->headers = NULL;
    state->header_count = 0;
    arena_deinit(&state->arena);
    arena_init(&state->arena, server->mem, 4 * server->options.message_bytes_max);
}

void grpc_server_accept(struct grpc_server *server, struct conn *conn, struct bytes received,
    void (*closed)(void *context), void *context)
{
    struct grpc_session *session = grpc_session_create(server, conn, closed, context);

    session->number = ++server->session_number;
    DL_APPEND(server->sessions, session);
    server->session_count++;
    if (server->is_closing)
        grpc_session_goaway(session);
    grpc_session_feed(session, received);
}

static void server_on_done(struct env_req *req)
{
    struct grpc_server *server = CONTAINER_OF(req, struct grpc_server, done_req);
    struct mem *mem = server->mem;
    void (*done)(void *context) = server->done;
    void *context = server->done_context;

    ASSERT(server->call_count == 0);
    env_timer_stop(server->options.env, &server->linger);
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

void grpc_server_session_gone(struct grpc_server *server, struct grpc_session *session)
{
    DL_DELETE(server->sessions, session);
    server->session_count--;
    if (server->is_closing && server->session_count == 0)
        env_defer(server->options.env, &server->done_req, server_on_done);
}

static void server_on_linger(struct env_timer *timer)
{
    struct grpc_server *server = CONTAINER_OF(timer, struct grpc_server, linger);

    for (struct grpc_session *s = server->sessions; s != NULL; s = s->next)
        grpc_session_close(s, 0);
}

void grpc_server_close(
    struct grpc_server *server, uint64_t linger_ms, void (*done)(void *context), void *context)
{
    ASSERT(!server->is_closing);
    server->is_closing = true;
    server->done = done;
    server->done_context = context;
    for (struct grpc_session *s = server->sessions; s != NULL; s = s->next)
        grpc_session_goaway(s);
    if (server->session_count == 0)
        env_defer(server->options.env, &server->done_req, server_on_done);
    else
        env_timer_after_ms(server->options.env, &server->linger, linger_ms, server_on_linger);
}

/* `host`, `is_wanted`: NULL for any. */
static bool server_drop_idle(struct grpc_server *server, const char *host,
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
        grpc_session_close(found, 0);
    return found != NULL;
}

bool grpc_server_drop_idle(struct grpc_server *server, const char *host)
{
    return server_drop_idle(server, host, NULL, NULL);
}

bool grpc_server_drop_idle_of(struct grpc_server *server,
    bool (*is_wanted)(const void *context, const void *wanted), const void *wanted)
{
    return server_drop_idle(server, NULL, is_wanted, wanted);
}

uint32_t grpc_server_session_count(const struct grpc_server *server)
{
    return server->session_count;
}

uint32_t grpc_server_call_count(const struct grpc_server *server)
{
    return server->call_count;
}

uint64_t grpc_server_shed_count(const struct grpc_server *server)
{
    return server->shed_count;
}
