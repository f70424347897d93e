/* One call of the gRPC server: request headers, messages in, messages and trailers out. */
#include "base/assert.h"
#include "base/list.h"
#include "base/text.h"
#include "net/grpc_private.h"

#define NS_PER_S            UINT64_C(1000000000)
#define DEADLINE_NS_DEFAULT (30 * NS_PER_S)
#define DEADLINE_NS_MAX     (300 * NS_PER_S)
#define REFUSAL_TEXT_BYTES  512

/* What this layer looks at in a request's headers. */
struct request_headers {
    struct bytes method, path, content_type, te, timeout, encoding;
};

static struct grpc_call_state *state_of(struct grpc_call *call)
{
    return CONTAINER_OF(call, struct grpc_call_state, call);
}

static struct h2 *h2_of(const struct grpc_call_state *state)
{
    return state->call.session->h2;
}

/* ---- answers -------------------------------------------------------------------------------- */

static void state_send_headers(struct grpc_call_state *state)
{
    if (state->is_headed)
        return;
    state->is_headed = true;
    grpc_answer_headers(h2_of(state), state->stream);
}

void grpc_call_finish(struct grpc_call *call, enum grpc_code code, const char *text)
{
    struct grpc_call_state *state = state_of(call);

    if (state->is_finished)
        return;
    state->is_finished = true;
    if (state->is_headed)
        grpc_answer_trailers(h2_of(state), state->stream, code, text);
    else
        grpc_answer_alone(h2_of(state), state->stream, code, text, NULL);
    state->is_headed = true;
    grpc_admit_answered(state);
    grpc_session_flush_later(call->session);
}

void *grpc_call_reserve(struct grpc_call *call, size_t size_bytes)
{
    struct grpc_call_state *state = state_of(call);

    ASSERT(state->reserved == NULL);
    ASSERT(size_bytes <= UINT32_MAX);
    if (state->is_finished)
        return NULL;
    state_send_headers(state);
    state->reserved =
        (uint8_t *)h2_reserve(h2_of(state), state->stream, GRPC_PREFIX_BYTES + size_bytes);
    return state->reserved == NULL ? NULL : state->reserved + GRPC_PREFIX_BYTES;
}

void grpc_call_commit(struct grpc_call *call, size_t used_bytes)
{
    struct grpc_call_state *state = state_of(call);
    struct grpc_session *session = call->session;

    ASSERT(state->reserved != NULL);
    grpc_prefix_write(state->reserved, used_bytes);
    state->reserved = NULL;
    h2_commit(session->h2, state->stream, GRPC_PREFIX_BYTES + used_bytes);
    if (h2_backlog_bytes(session->h2) > GRPC_BACKLOG_BYTES)
        session->is_above = true;
    grpc_session_flush_later(session);
}

void grpc_call_send(struct grpc_call *call, struct bytes message)
{
    struct grpc_call_state *state = state_of(call);

    if (state->is_finished)
        return;
    void *space = grpc_call_reserve(call, message.size_bytes);
    if (space == NULL) {
        h2_reset(h2_of(state), state->stream); /* no memory, or over already */
        grpc_session_flush_later(call->session);
        return;
    }
    if (message.size_bytes > 0)
        memcpy(space, message.base, message.size_bytes);
    grpc_call_commit(call, message.size_bytes);
}

bool grpc_call_is_writable(const struct grpc_call *call)
{
    struct grpc_call_state *state = state_of((struct grpc_call *)(uintptr_t)call);

    if (state->is_finished)
        return false;
    if (grpc_session_is_writable(call->session) &&
        h2_queued_bytes(state->stream) <= H2_STREAM_QUEUE_BYTES)
        return true;
    state->is_drain_wanted = true;
    return false;
}

void grpc_call_drain(struct grpc_call_state *state)
{
    if (!state->is_drain_wanted || !grpc_call_is_writable(&state->call))
        return;
    state->is_drain_wanted = false;
    if (state->call.on_drain != NULL)
        state->call.on_drain(&state->call);
}

/* ---- the end -------------------------------------------------------------------------------- */

static void state_tell_end(struct grpc_call_state *state, enum status reason)
{
    if (state->is_told)
        return;
    state->is_told = true;
    if (state->call.on_end != NULL)
        state->call.on_end(&state->call, reason);
}

/* A refusal of ours: the handler, if it knows the call, hears INVALID. */
void grpc_call_fail(struct grpc_call_state *state, enum grpc_code code, const char *text)
{
    state->end_reason = STATUS_INVALID;
    grpc_call_finish(&state->call, code, text);
    grpc_reader_deinit(&state->reader); /* what follows is dropped unread */
}

static void state_on_deadline(struct env_timer *timer)
{
    struct grpc_call_state *state = CONTAINER_OF(timer, struct grpc_call_state, deadline);
    struct grpc_session *session = state->call.session;

    state->end_reason = STATUS_TIMEOUT;
    if (state->is_finished || h2_queued_bytes(state->stream) > 0) {
        state->is_finished = true;
        h2_reset(session->h2, state->stream); /* the peer does not read: trailers would wait too */
        grpc_session_flush_later(session);
    } else {
        grpc_call_finish(&state->call, GRPC_DEADLINE_EXCEEDED, "the deadline has passed");
    }
    state_tell_end(state, STATUS_TIMEOUT);
}

void grpc_call_blame(struct grpc_call *call)
{
    h2_blame(h2_of(state_of(call)));
    grpc_session_flush_later(call->session);
}

void grpc_call_clear_deadline(struct grpc_call *call)
{
    call->deadline_ns = 0;
    env_timer_stop(call->session->env, &state_of(call)->deadline);
}

/* ---- messages in ---------------------------------------------------------------------------- */

static void state_dispatch(struct grpc_call_state *state)
{
    const struct grpc_method *method = state->call.method;

    if (!state->has_message) {
        grpc_call_fail(state, GRPC_INTERNAL, "the request ended without a message");
        return;
    }
    if (!grpc_admit_hold(state)) {
        grpc_call_fail(state, GRPC_RESOURCE_EXHAUSTED, "this node holds too many requests: again");
        return;
    }
    state->is_dispatched = true;
    if (method->kind == GRPC_SERVER_STREAM)
        state_send_headers(state);
    method->on_message(&state->call, state->message, state->call.session->server->options.context);
    if (state->is_passing)
        state->message.base = NULL; /* its size is still accounted for */
    state->is_passing = false;
}

struct bytes grpc_call_keep(struct grpc_call *call)
{
    struct grpc_call_state *state = state_of(call);

    if (state->is_passing)
        state->message = arena_copy(&state->arena, state->message);
    state->is_passing = false;
    return state->message;
}

/* Keeps the one message of a call until its end, unless it is whole and goes to the handler now. */
static void state_keep(struct grpc_call_state *state, struct bytes message)
{
    if (state->has_message) {
        grpc_call_fail(state, GRPC_INTERNAL, "more than one message in a call that takes one");
        return;
    }
    state->has_message = true;
    state->message = message;
    if (message.size_bytes == 0 || message.base == state->owned)
        return;
    state->owned = grpc_reader_give(&state->reader, message);
    if (state->owned != NULL)
        return;
    if (state->is_last) {
        state->is_passing = true;
        return;
    }
    state->message = arena_copy(&state->arena, message);
    if (state->message.base == NULL)
        grpc_call_fail(state, GRPC_RESOURCE_EXHAUSTED, "no memory for the message");
}

static void state_take_message(struct grpc_call_state *state, struct bytes message)
{
    const struct grpc_method *method = state->call.method;

    if (method->kind == GRPC_BIDI)
        method->on_message(&state->call, message, state->call.session->server->options.context);
    else
        state_keep(state, message);
}

static void state_take_compressed(struct grpc_call_state *state, struct bytes message)
{
    const struct grpc_server *server = state->call.session->server;
    uint8_t *inflated;
    size_t inflated_bytes;

    if (!state->is_gzip) {
        grpc_call_fail(state, GRPC_INTERNAL, "a compressed message without grpc-encoding");
        return;
    }
    enum status status = grpc_gunzip(
        server->mem, message, server->options.message_bytes_max, &inflated, &inflated_bytes);
    if (status == STATUS_TOO_LARGE || status == STATUS_OVERLOAD) {
        grpc_call_fail(state, GRPC_RESOURCE_EXHAUSTED,
            "the message is too large once decompressed (limit 16 MiB, 100 times)");
        return;
    }
    if (status != STATUS_OK) {
        grpc_call_fail(state, GRPC_INTERNAL, "the message is not gzip");
        return;
    }
    ASSERT(state->owned == NULL || state->has_message);
    mem_free(server->mem, state->owned);
    state->owned = inflated;
    grpc_admit_charge(state, inflated_bytes);
    state_take_message(state, bytes_make(inflated, inflated_bytes));
}

static void state_refuse_message(struct grpc_call_state *state, enum status status)
{
    char text[REFUSAL_TEXT_BYTES];

    if (status == STATUS_TOO_LARGE) {
        (void)text_format(text, sizeof(text), "a message of %zu bytes is above the limit of %zu",
            state->reader.declared_bytes, state->call.session->server->options.message_bytes_max);
        grpc_call_fail(state, GRPC_RESOURCE_EXHAUSTED, text);
    } else if (status == STATUS_OVERLOAD) {
        grpc_call_fail(state, GRPC_RESOURCE_EXHAUSTED, "no memory for the message");
    } else {
        grpc_call_fail(state, GRPC_INTERNAL, "a message begins with an unknown flag");
    }
}

static void state_half_close(struct grpc_call_state *state)
{
    const struct grpc_method *method = state->call.method;
    char text[REFUSAL_TEXT_BYTES];

    if (!grpc_reader_is_between(&state->reader)) {
        (void)text_format(text, sizeof(text),
            "the request ended inside a message (its prefix says %zu bytes)",
            state->reader.declared_bytes);
        grpc_call_fail(state, GRPC_INTERNAL, text);
    } else if (method->kind != GRPC_BIDI) {
        state_dispatch(state);
    } else if (method->on_half_close != NULL) {
        method->on_half_close(&state->call, state->call.session->server->options.context);
    } else {
        grpc_call_finish(&state->call, GRPC_OK, NULL);
    }
}

/* BIDI: what was charged for a message that has been handled. */
static void state_message_done(struct grpc_call_state *state)
{
    if (state->call.method->kind != GRPC_BIDI)
        return;
    mem_free(state->call.session->server->mem, state->owned);
    state->owned = NULL;
    grpc_admit_release(state);
}

void grpc_call_receive(struct grpc_call_state *state, struct bytes data, bool is_end)
{
    struct grpc_session *session = state->call.session;
    size_t read_bytes = data.size_bytes;

    while (!state->is_finished) {
        struct bytes message;
        bool is_compressed;
        enum status status = grpc_reader_next(&state->reader, &data, &message, &is_compressed);

        if (status == STATUS_AGAIN)
            break;
        if (status != STATUS_OK) {
            state_refuse_message(state, status);
            break;
        }
        state->is_last = is_end && data.size_bytes == 0;
        grpc_admit_whole(state, message.size_bytes);
        h2_consume(session->h2, state->stream, state->unread_bytes);
        state->unread_bytes = 0;
        if (is_compressed)
            state_take_compressed(state, message);
        else
            state_take_message(state, message);
        state_message_done(state);
    }
    if (state->is_finished)
        h2_consume(session->h2, state->stream, read_bytes);
    else
        grpc_admit_more(state, read_bytes);
    if (is_end && !state->is_finished)
        state_half_close(state);
    grpc_admit_count(state);
}

/* ---- begin and end -------------------------------------------------------------------------- */

static void request_header(struct request_headers *out, const struct h2_header *header)
{
    static const struct {
        struct bytes name;
        size_t field;
    } fields[] = {
        { { (const uint8_t *)":path", 5 }, offsetof(struct request_headers, path) },
        { { (const uint8_t *)":method", 7 }, offsetof(struct request_headers, method) },
        { { (const uint8_t *)"content-type", 12 }, offsetof(struct request_headers, content_type) },
        { { (const uint8_t *)"te", 2 }, offsetof(struct request_headers, te) },
        { { (const uint8_t *)"grpc-timeout", 12 }, offsetof(struct request_headers, timeout) },
        { { (const uint8_t *)"grpc-encoding", 13 }, offsetof(struct request_headers, encoding) },
    };

    for (unsigned i = 0; i < ARRAY_COUNT(fields); i++) {
        if (!bytes_equal(header->name, fields[i].name))
            continue;
        *(struct bytes *)(void *)((char *)out + fields[i].field) = header->value;
        return;
    }
}

/* The method, or NULL: refused and answered. */
static const struct grpc_method *request_check(
    struct grpc_session *session, struct h2_stream *stream, const struct request_headers *request)
{
    static const struct h2_header accepted = { { (const uint8_t *)"grpc-accept-encoding", 20 },
        { (const uint8_t *)"identity,gzip", 13 } };
    const struct grpc_method *method = grpc_server_method(session->server, request->path);
    char text[REFUSAL_TEXT_BYTES];

    if (!bytes_equal_text(request->method, "POST")) {
        grpc_answer_http(session->h2, stream, "405");
    } else if (!grpc_is_content_type(request->content_type)) {
        grpc_answer_http(session->h2, stream, "415");
    } else if (!bytes_equal_text(request->te, "trailers")) {
        grpc_answer_alone(session->h2, stream, GRPC_INVALID_ARGUMENT,
            "the header \"te: trailers\" is missing: does a proxy strip it?", NULL);
    } else if (method == NULL) {
        (void)text_format(text, sizeof(text), "unknown method %.*s",
            (int)u64_min(request->path.size_bytes, 256), (const char *)request->path.base);
        grpc_answer_alone(session->h2, stream, GRPC_UNIMPLEMENTED, text, NULL);
    } else if (request->encoding.size_bytes > 0 && !bytes_equal_text(request->encoding, "gzip") &&
               !bytes_equal_text(request->encoding, "identity")) {
        grpc_answer_alone(session->h2, stream, GRPC_UNIMPLEMENTED,
            "grpc-encoding: only identity and gzip are understood", &accepted);
    } else {
        return method;
    }
    return NULL;
}

static enum status state_set_deadline(struct grpc_call_state *state, struct bytes timeout)
{
    enum grpc_kind kind = state->call.method->kind;
    uint64_t timeout_ns = kind == GRPC_UNARY ? DEADLINE_NS_DEFAULT : DEADLINE_NS_MAX;

    if (timeout.size_bytes > 0)
        TRY(grpc_timeout_parse(timeout, &timeout_ns));
    else if (kind == GRPC_BIDI)
        return STATUS_OK;
    if (kind != GRPC_BIDI)
        timeout_ns = u64_min(timeout_ns, DEADLINE_NS_MAX);
    state->call.deadline_ns = env_turn_ns(state->call.session->env) + timeout_ns;
    env_timer_start(
        state->call.session->env, &state->deadline, state->call.deadline_ns, state_on_deadline);
    return STATUS_OK;
}

/* Names and values into the call's arena, one piece. */
static bool state_keep_headers(
    struct grpc_call_state *state, const struct h2_header *headers, unsigned count)
{
    size_t size_bytes = count * sizeof(*headers);

    for (unsigned i = 0; i < count; i++)
        size_bytes += headers[i].name.size_bytes + headers[i].value.size_bytes;
    state->header_bytes = size_bytes;
    state->headers = (struct h2_header *)arena_space(&state->arena, size_bytes);
    if (state->headers == NULL)
        return false;
    uint8_t *text = (uint8_t *)(state->headers + count);
    for (unsigned i = 0; i < count; i++) {
        struct bytes name = headers[i].name, value = headers[i].value;

        /* A header's value follows its name already: one copy for both. */
        ASSERT(value.size_bytes == 0 || value.base == name.base + name.size_bytes);
        memcpy(text, name.base, name.size_bytes + value.size_bytes);
        state->headers[i].name = bytes_make(text, name.size_bytes);
        state->headers[i].value = bytes_make(text + name.size_bytes, value.size_bytes);
        text += name.size_bytes + value.size_bytes;
    }
    state->header_count = count;
    return true;
}

void grpc_call_open(struct grpc_session *session, struct h2_stream *stream,
    const struct h2_header *headers, unsigned header_count, bool is_end)
{
    struct grpc_server *server = session->server;
    struct request_headers request = { 0 };

    for (unsigned i = 0; i < header_count; i++)
        request_header(&request, &headers[i]);
    const struct grpc_method *method = request_check(session, stream, &request);
    if (method == NULL)
        return;
    struct grpc_call_state *state = grpc_server_call_take(server);
    state->call.method = method;
    state->call.session = session;
    state->stream = stream;
    state->is_gzip = bytes_equal_text(request.encoding, "gzip");
    grpc_reader_init(&state->reader, server->mem, server->options.message_bytes_max);
    h2_stream_set_context(stream, state);
    DL_APPEND(session->calls, state);
    session->call_count++;
    if (!state_keep_headers(state, headers, header_count)) {
        grpc_call_fail(state, GRPC_RESOURCE_EXHAUSTED, "no memory for the headers");
        return;
    }
    if (state_set_deadline(state, request.timeout) != STATUS_OK) {
        grpc_call_fail(state, GRPC_INVALID_ARGUMENT, "grpc-timeout: 1 to 8 digits and a unit");
        return;
    }
    if (method->kind == GRPC_BIDI) {
        state->is_dispatched = true;
        state_send_headers(state);
        if (method->on_open != NULL)
            method->on_open(&state->call, server->options.context);
    }
    if (is_end && !state->is_finished)
        state_half_close(state);
    grpc_admit_count(state);
}

void grpc_call_close(struct grpc_call_state *state, enum status reason)
{
    struct grpc_session *session = state->call.session;
    struct grpc_server *server = session->server;

    env_timer_stop(session->env, &state->deadline);
    state->is_finished = true;
    state_tell_end(state, state->end_reason != STATUS_OK ? state->end_reason : reason);
    DL_DELETE(session->calls, state);
    session->call_count--;
    if (session->call_count == 0)
        session->idle_since_ns = env_now_ns(session->env);
    grpc_reader_deinit(&state->reader);
    mem_free(server->mem, state->owned);
    grpc_admit_close(state);
    grpc_server_call_release(server, state);
}

/* ---- what a handler may ask ----------------------------------------------------------------- */

struct bytes grpc_call_metadata(const struct grpc_call *call, const char *name)
{
    const struct grpc_call_state *state = state_of((struct grpc_call *)(uintptr_t)call);
    struct bytes wanted = bytes_from_text(name);

    for (unsigned i = 0; i < state->header_count; i++) {
        if (bytes_equal(state->headers[i].name, wanted))
            return state->headers[i].value;
    }
    return BYTES_NONE;
}

const char *grpc_call_peer(const struct grpc_call *call)
{
    return call->session->peer;
}

bool grpc_call_is_secure(const struct grpc_call *call)
{
    return call->session->is_secure;
}

bool grpc_call_is_loopback(const struct grpc_call *call)
{
    return call->session->is_loopback;
}

uint64_t grpc_call_connection(const struct grpc_call *call)
{
    return call->session->number;
}

void *grpc_call_connection_context(const struct grpc_call *call)
{
    return call->session->closed_context;
}

void grpc_call_read_group(struct grpc_call *call, uint64_t group)
{
    if (call->session->conn != NULL)
        conn_read_group(call->session->conn, group);
}

size_t grpc_call_held_bytes(const struct grpc_call *call)
{
    return state_of((struct grpc_call *)(uintptr_t)call)->hold_bytes;
}

void grpc_call_goaway(struct grpc_call *call)
{
    grpc_session_goaway(call->session);
}

void grpc_call_await_arrival(struct grpc_call *call, struct grpc_arrival *arrival)
{
    grpc_session_await_arrival(call->session, state_of(call)->stream, arrival);
}
