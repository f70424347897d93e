/* One call of the gRPC server: request headers, messages in, messages and trailers out. What it may
 * hold meanwhile is decided by grpc_admit.c. */
#include "base/assert.h"
#include "base/list.h"
#include "base/text.h"
#include "net/grpc/grpc_private.h"

#define NS_PER_S            UINT64_C(1000000000)
#define DEADLINE_NS_DEFAULT (30 * NS_PER_S)
#define DEADLINE_NS_MAX     (300 * NS_PER_S)
#define REFUSAL_TEXT_BYTES  512
#define SPARE_CALLS_MAX     1024 /* each with up to ARENA_KEPT_BYTES */

/* What this layer looks at in a request's headers. */
struct request_headers {
    struct bytes method, path, content_type, te, timeout, encoding;
    struct bytes metadata[GRPC_METADATA_MAX];
};

static struct grpc_call_state *state_of(const struct grpc_call *call)
{
    return CONTAINER_OF((uintptr_t)call, struct grpc_call_state, call);
}

/* ---- the object ------------------------------------------------------------------------------ */

static struct grpc_call_state *state_take(struct grpc_server *server)
{
    struct grpc_call_state *state = server->spare;

    server->call_count++;
    if (state != NULL) {
        struct arena arena = state->arena;

        server->spare = state->next;
        server->spare_count--;
        prefetch(server->spare, sizeof(*state));
        *state = (struct grpc_call_state){ .arena = arena };
    } else {
        state = (struct grpc_call_state *)mem_alloc(server->mem, sizeof(*state));
        /* Headers, the request, its decoded form, the answer before it is packed. */
        arena_init(&state->arena, server->mem, 4 * server->options.message_bytes_max);
    }
    state->call.arena = &state->arena;
    return state;
}

static void state_release(struct grpc_server *server, struct grpc_call_state *state)
{
    ASSERT(server->call_count > 0);
    server->call_count--;
    if (server->spare_count >= SPARE_CALLS_MAX) {
        arena_deinit(&state->arena);
        mem_free(server->mem, state);
        return;
    }
    arena_reset(&state->arena);
    state->next = server->spare;
    server->spare = state;
    server->spare_count++;
}

void grpc_call_empty(struct grpc_server *server, struct grpc_call_state *state)
{
    mem_free(server->mem, state->owned);
    state->owned = NULL;
    state->message = BYTES_NONE;
    grpc_metadata_drop(server->mem, state->metadata);
    state->metadata = NULL;
    arena_deinit(&state->arena);
}

/* ---- answers --------------------------------------------------------------------------------- */

static const struct h2_header response_headers[] = {
    { { (const uint8_t *)":status", 7 }, { (const uint8_t *)"200", 3 } },
    { { (const uint8_t *)"content-type", 12 }, { (const uint8_t *)"application/grpc", 16 } },
};

/* grpc-status and grpc-message: as trailers, or with `is_alone` in one block with the response's
 * headers, which ends the stream. `extra` may be NULL. */
static void answer_status(struct h2 *h2, struct h2_stream *stream, bool is_alone,
    enum grpc_code code, const char *text, const struct h2_header *extra)
{
    struct h2_header headers[5] = { response_headers[0], response_headers[1] };
    const char digits[2] = { '1', (char)('0' + code % 10) };
    char encoded[3 * GRPC_TEXT_BYTES_MAX];
    unsigned count = is_alone ? 2 : 0;

    ASSERT(code < 20);
    if (extra != NULL)
        headers[count++] = *extra;
    headers[count++] = (struct h2_header){ BYTES_LITERAL("grpc-status"),
        code < 10 ? bytes_make(digits + 1, 1) : bytes_make(digits, 2) };
    if (text != NULL && text[0] != '\0')
        headers[count++] = (struct h2_header){ BYTES_LITERAL("grpc-message"),
            bytes_make(encoded, grpc_percent_encode(bytes_from_text(text), encoded)) };
    if (is_alone)
        h2_respond(h2, stream, headers, count, true);
    else
        h2_end(h2, stream, headers, count);
}

/* Not gRPC at all: a plain HTTP answer. */
static void answer_http(struct h2 *h2, struct h2_stream *stream, const char *status)
{
    const struct h2_header header = { BYTES_LITERAL(":status"), bytes_from_text(status) };

    h2_respond(h2, stream, &header, 1, true);
}

static void state_send_headers(struct grpc_call_state *state)
{
    if (state->is_headed)
        return;
    state->is_headed = true;
    h2_respond(state->call.session->h2, state->stream, response_headers,
        ARRAY_COUNT(response_headers), false);
}

void grpc_call_finish(struct grpc_call *call, enum grpc_code code, const char *text)
{
    struct grpc_call_state *state = state_of(call);

    if (state->is_finished)
        return;
    state->is_finished = true;
    answer_status(state->call.session->h2, state->stream, !state->is_headed, code, text, NULL);
    state->is_headed = true;
    grpc_admit_answered(state);
    grpc_session_flush_later(call->session);
}

/* A buffer for messages with their prefixes. NULL: the call is over, or there is no memory. */
static uint8_t *state_reserve(struct grpc_call_state *state, size_t size_bytes)
{
    if (state->is_finished)
        return NULL;
    state_send_headers(state);
    return (uint8_t *)h2_reserve(state->call.session->h2, state->stream, size_bytes);
}

static void state_commit(struct grpc_call_state *state, size_t size_bytes)
{
    struct grpc_session *session = state->call.session;

    h2_commit(session->h2, state->stream, size_bytes);
    if (h2_backlog_bytes(session->h2) > GRPC_BACKLOG_BYTES)
        session->is_above = true;
    grpc_session_flush_later(session);
}

void grpc_call_send(struct grpc_call *call, struct bytes message)
{
    struct grpc_call_state *state = state_of(call);
    uint8_t *at = state_reserve(state, GRPC_PREFIX_BYTES + message.size_bytes);

    if (at != NULL) {
        state_commit(state, grpc_message_write(at, message));
    } else if (!state->is_finished) {
        h2_reset(call->session->h2, state->stream); /* no memory, or over already */
        grpc_session_flush_later(call->session);
    }
}

bool grpc_call_send_all(struct grpc_call *call, const struct ProtobufCMessage *const *messages,
    unsigned count, size_t *out_bytes)
{
    struct grpc_packer *packer = &call->session->server->packer;
    size_t framed_bytes = grpc_packer_prepare(packer, messages, count);
    uint8_t *at = state_reserve(state_of(call), framed_bytes);

    if (at == NULL)
        return false;
    grpc_packer_write(packer, at);
    state_commit(state_of(call), framed_bytes);
    *out_bytes = framed_bytes - (size_t)count * GRPC_PREFIX_BYTES;
    return true;
}

bool grpc_call_is_sent(const struct grpc_call *call)
{
    return call->session->conn != NULL && h2_queued_bytes(state_of(call)->stream) == 0;
}

bool grpc_call_is_writable(const struct grpc_call *call)
{
    struct grpc_call_state *state = state_of(call);

    if (state->is_finished)
        return false;
    if (call->session->conn != NULL && !call->session->is_above &&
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
    h2_blame(call->session->h2);
    grpc_session_flush_later(call->session);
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
        grpc_call_fail(
            state, GRPC_RESOURCE_EXHAUSTED, "this node holds too many requests: retry later");
        return;
    }
    state->is_dispatched = true;
    /* The response's headers go with its first message. Sent now, they would cost a long poll one
     * more write, and its client one more wake-up. */
    method->on_message(&state->call, state->message, state->call.session->server->options.context);
    if (state->is_passing)
        state->message.base = NULL; /* its size is still accounted for */
    state->is_passing = false;
}

bool grpc_call_keep(struct grpc_call *call, struct bytes *message)
{
    struct grpc_call_state *state = state_of(call);

    if (state->is_passing) {
        struct bytes copy = arena_copy(&state->arena, state->message);

        if (copy.base == NULL)
            return false;
        state->message = copy;
    }
    state->is_passing = false;
    *message = state->message;
    return true;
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
        grpc_call_fail(
            state, GRPC_INTERNAL, "the message is compressed, but grpc-encoding is missing");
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

static void call_on_body(
    struct h2 *h2, struct h2_stream *stream, struct bytes data, bool is_end, UNUSED void *context)
{
    struct grpc_call_state *state = (struct grpc_call_state *)h2_stream_context(stream);
    size_t read_bytes = data.size_bytes;

    if (state == NULL) {
        h2_consume(h2, stream, read_bytes); /* refused: what still comes is dropped */
        return;
    }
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
        if (is_compressed)
            state_take_compressed(state, message);
        else
            state_take_message(state, message);
        state_message_done(state);
    }
    if (state->is_finished)
        h2_consume(h2, stream, read_bytes);
    else
        grpc_admit_more(state, read_bytes);
    if (is_end && !state->is_finished)
        state_half_close(state);
    grpc_admit_count(state);
}

/* ---- begin and end -------------------------------------------------------------------------- */

/* Of two with one name, the first. */
static void request_note(const struct grpc_server *server, struct request_headers *request,
    const struct h2_header *header)
{
    for (unsigned i = 0; i < server->options.metadata_count; i++) {
        if (request->metadata[i].base == NULL &&
            bytes_equal(header->name, server->options.metadata[i])) {
            request->metadata[i] = header->value;
            return;
        }
    }
}

static struct request_headers request_read(
    const struct grpc_server *server, const struct h2_header *headers, unsigned count)
{
    struct request_headers request = { 0 };

    for (unsigned i = 0; i < count; i++) {
        struct bytes name = headers[i].name;

        if (bytes_equal(name, BYTES_LITERAL(":path")))
            request.path = headers[i].value;
        else if (bytes_equal(name, BYTES_LITERAL(":method")))
            request.method = headers[i].value;
        else if (bytes_equal(name, BYTES_LITERAL("content-type")))
            request.content_type = headers[i].value;
        else if (bytes_equal(name, BYTES_LITERAL("te")))
            request.te = headers[i].value;
        else if (bytes_equal(name, BYTES_LITERAL("grpc-timeout")))
            request.timeout = headers[i].value;
        else if (bytes_equal(name, BYTES_LITERAL("grpc-encoding")))
            request.encoding = headers[i].value;
        request_note(server, &request, &headers[i]);
    }
    return request;
}

static const struct grpc_method *method_find(const struct grpc_server *server, struct bytes path)
{
    for (unsigned i = 0; i < server->options.method_count; i++) {
        if (bytes_equal(server->paths[i], path))
            return &server->options.methods[i];
    }
    return NULL;
}

/* The method, or NULL: refused and answered. */
static const struct grpc_method *request_check(
    struct grpc_session *session, struct h2_stream *stream, const struct request_headers *request)
{
    static const struct h2_header accepted = { { (const uint8_t *)"grpc-accept-encoding", 20 },
        { (const uint8_t *)"identity,gzip", 13 } };
    const struct grpc_method *method = method_find(session->server, request->path);
    char text[REFUSAL_TEXT_BYTES];

    if (!bytes_equal_text(request->method, "POST")) {
        answer_http(session->h2, stream, "405");
    } else if (!grpc_is_content_type(request->content_type)) {
        answer_http(session->h2, stream, "415");
    } else if (!bytes_equal_text(request->te, "trailers")) {
        answer_status(session->h2, stream, true, GRPC_INVALID_ARGUMENT,
            "the header \"te: trailers\" is missing: does a proxy strip it?", NULL);
    } else if (method == NULL) {
        (void)text_format(text, sizeof(text), "unknown method %.*s",
            (int)u64_min(request->path.size_bytes, 256), (const char *)request->path.base);
        answer_status(session->h2, stream, true, GRPC_UNIMPLEMENTED, text, NULL);
    } else if (request->encoding.size_bytes > 0 && !bytes_equal_text(request->encoding, "gzip") &&
               !bytes_equal_text(request->encoding, "identity")) {
        answer_status(session->h2, stream, true, GRPC_UNIMPLEMENTED,
            "grpc-encoding: only identity and gzip are supported", &accepted);
    } else if (!method->is_urgent && grpc_session_is_congested(session)) {
        grpc_session_shed(session, "a request of a slow reader", session->backlog_bytes);
        answer_status(session->h2, stream, true, GRPC_RESOURCE_EXHAUSTED,
            "this connection has too many unread answers: retry later", NULL);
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

/* A proxy adds its headers to every request, so the first one of a connection is enough. */
static void session_look_for_proxy(
    struct grpc_session *session, const struct h2_header *headers, unsigned count)
{
    static const char *const names[] = { "x-forwarded-for", "x-forwarded-proto", "forwarded",
        "via" };

    session->has_had_request = true;
    for (unsigned i = 0; i < count; i++) {
        for (size_t k = 0; k < ARRAY_COUNT(names); k++) {
            if (bytes_equal_text(headers[i].name, names[k]))
                h2_note_proxy(session->h2);
        }
    }
}

static void call_on_headers(UNUSED struct h2 *h2, struct h2_stream *stream,
    const struct h2_header *headers, unsigned header_count, bool is_end, void *context)
{
    struct grpc_session *session = (struct grpc_session *)context;
    struct grpc_server *server = session->server;
    struct request_headers request = request_read(server, headers, header_count);
    const struct grpc_method *method = request_check(session, stream, &request);

    if (!session->has_had_request)
        session_look_for_proxy(session, headers, header_count);
    if (method == NULL)
        return;
    struct grpc_call_state *state = state_take(server);
    state->call.method = method;
    state->call.session = session;
    state->stream = stream;
    state->is_gzip = bytes_equal_text(request.encoding, "gzip");
    grpc_reader_init(&state->reader, server->mem, server->options.message_bytes_max);
    h2_stream_set_context(stream, state);
    DL_APPEND(session->calls, state);
    session->call_count++;
    session->idle_ms = session->server->options.idle_ms;
    state->metadata = grpc_metadata_take(
        server->mem, &session->metadata, request.metadata, server->options.metadata_count);
    if (state->metadata == NULL) {
        grpc_call_fail(state, GRPC_RESOURCE_EXHAUSTED, "no memory for the headers");
        return;
    }
    state->header_bytes = state->metadata->size_bytes;
    if (state_set_deadline(state, request.timeout) != STATUS_OK) {
        grpc_call_fail(state, GRPC_INVALID_ARGUMENT,
            "grpc-timeout: the value must be 1 to 8 digits and a unit");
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

static void call_on_end(
    UNUSED struct h2 *h2, struct h2_stream *stream, enum status reason, void *context)
{
    struct grpc_call_state *state = (struct grpc_call_state *)h2_stream_context(stream);
    struct grpc_session *session = (struct grpc_session *)context;
    struct grpc_server *server = session->server;

    if (state == NULL)
        return;
    env_timer_stop(session->env, &state->deadline);
    state->is_finished = true;
    state_tell_end(state, state->end_reason != STATUS_OK ? state->end_reason : reason);
    DL_DELETE(session->calls, state);
    session->call_count--;
    if (session->call_count == 0)
        session->idle_since_ns = env_now_ns(session->env);
    grpc_reader_deinit(&state->reader);
    mem_free(server->mem, state->owned);
    grpc_metadata_drop(server->mem, state->metadata);
    grpc_admit_close(state);
    state_release(server, state);
}

static void call_on_drain(UNUSED struct h2 *h2, struct h2_stream *stream, UNUSED void *context)
{
    struct grpc_call_state *state = (struct grpc_call_state *)h2_stream_context(stream);

    if (state != NULL)
        grpc_call_drain(state);
}

const struct h2_handlers grpc_call_handlers = {
    .on_headers = call_on_headers,
    .on_body = call_on_body,
    .on_stream_end = call_on_end,
    .on_stream_drain = call_on_drain,
    .on_late_reset = grpc_session_on_late_reset,
};

/* ---- what a handler may ask ----------------------------------------------------------------- */

struct bytes grpc_call_metadata(const struct grpc_call *call, unsigned index)
{
    ASSERT(index < GRPC_METADATA_MAX);
    return state_of(call)->metadata->values[index];
}

void grpc_call_prefetch(const struct grpc_call *call)
{
    prefetch(state_of(call), sizeof(struct grpc_call_state));
    h2_stream_prefetch(state_of(call)->stream);
}

const char *grpc_call_peer(const struct grpc_call *call)
{
    return call->session->peer;
}

bool grpc_call_is_secure(const struct grpc_call *call)
{
    return call->session->is_secure;
}

bool grpc_call_is_proxied(const struct grpc_call *call)
{
    return h2_peer_is_proxy(call->session->h2);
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

void grpc_call_mark_refused(struct grpc_call *call, bool is_refused)
{
    call->session->is_refused = is_refused;
}

void grpc_call_read_group(struct grpc_call *call, uint64_t group)
{
    call->session->read_group = group;
    if (call->session->conn != NULL)
        conn_read_group(call->session->conn, group);
}

size_t grpc_call_held_bytes(const struct grpc_call *call)
{
    return state_of(call)->hold_bytes;
}
