/* One gRPC client connection. States: CONNECTING -> SECURING (TLS) -> OPEN -> CLOSED; on_close is
 * the last thing in each case, from the loop. A call is reported once; its object goes when its
 * stream has ended. */
#include "net/grpc/grpc_client.h"

#include "base/assert.h"
#include "base/list.h"
#include "base/text.h"
#include "net/grpc/grpc.h"
#include "net/grpc/grpc_server.h"

#define MESSAGE_BYTES_MAX (64 * 1024 * 1024)
#define HEADERS_OWN       8
#define METADATA_MAX      40
#define CLOSE_LINGER_MS   1000
#define AUTHORITY_BYTES   (ENV_HOST_BYTES_MAX + 16)
#define CODE_NONE         -1

enum client_state { CONNECTING, SECURING, OPEN, CLOSED };

struct grpc_client_call {
    struct grpc_client *client; /* borrowed */
    struct h2_stream *stream;
    struct grpc_client_request request; /* callbacks and their context only */
    struct grpc_reader reader;
    struct env_timer timer;
    int code;   /* of the trailers, or ours; CODE_NONE: not known */
    char *text; /* owned, decoded */
    size_t text_bytes;
    bool is_told;
};

struct grpc_client {
    struct grpc_client_options options;
    struct env *env; /* borrowed */
    enum client_state state;
    enum status close_reason;
    bool is_closing; /* by grpc_client_close() */
    bool is_flush_due;
    bool is_feeding;
    struct env_stream *stream; /* while CONNECTING */
    struct conn *conn;
    struct h2 *h2;
    struct env_req connect_req, flush_req, close_req;
    char authority[AUTHORITY_BYTES];
    char server_name[AUTHORITY_BYTES];
};

/* ---- calls ---------------------------------------------------------------------------------- */

static void call_tell_end(struct grpc_client_call *call, int code, struct bytes text)
{
    if (call->is_told)
        return;
    call->is_told = true;
    env_timer_stop(call->client->env, &call->timer);
    if (call->request.on_end != NULL)
        call->request.on_end(call, code, text, call->request.context);
}

static void call_fail(struct grpc_client_call *call, int code, const char *text)
{
    h2_reset(call->client->h2, call->stream);
    call_tell_end(call, code, bytes_from_text(text));
}

/* grpc-status and grpc-message, from trailers or from a block that is both. */
static void call_read_status(
    struct grpc_client_call *call, const struct h2_header *headers, unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        uint64_t code;

        if (bytes_equal_text(headers[i].name, "grpc-status")) {
            call->code = GRPC_INTERNAL;
            if (text_parse_u64(headers[i].value, &code) == STATUS_OK && code <= 16)
                call->code = (int)code;
        } else if (bytes_equal_text(headers[i].name, "grpc-message") && call->text == NULL) {
            call->text = (char *)mem_alloc(call->client->env->mem, headers[i].value.size_bytes);
            call->text_bytes = grpc_percent_decode(headers[i].value, call->text);
        }
    }
}

static void client_on_headers(UNUSED struct h2 *h2, struct h2_stream *stream,
    const struct h2_header *headers, unsigned count, bool is_end, UNUSED void *context)
{
    struct grpc_client_call *call = (struct grpc_client_call *)h2_stream_context(stream);
    char text[64];

    if (is_end)
        call_read_status(call, headers, count);
    if (call->code != CODE_NONE)
        return; /* trailers only */
    for (unsigned i = 0; i < count; i++) {
        if (!bytes_equal_text(headers[i].name, ":status") ||
            bytes_equal_text(headers[i].value, "200"))
            continue;
        (void)text_format(text, sizeof(text), "HTTP status %.*s",
            (int)u64_min(headers[i].value.size_bytes, 3), (const char *)headers[i].value.base);
        call_fail(call,
            bytes_equal_text(headers[i].value, "503") ? GRPC_UNAVAILABLE : GRPC_INTERNAL, text);
        return;
    }
}

static void call_on_message(struct grpc_client_call *call, struct bytes message, bool is_gzip)
{
    struct mem *mem = call->client->env->mem;
    uint8_t *inflated = NULL;
    size_t inflated_bytes;

    if (is_gzip) {
        if (grpc_gunzip(mem, message, MESSAGE_BYTES_MAX, &inflated, &inflated_bytes) != STATUS_OK) {
            call_fail(call, GRPC_INTERNAL, "the response is compressed, but not with gzip");
            return;
        }
        message = bytes_make(inflated, inflated_bytes);
    }
    if (!call->is_told && call->request.on_message != NULL)
        call->request.on_message(call, message, call->request.context);
    mem_free(mem, inflated);
}

static void client_on_body(struct h2 *h2, struct h2_stream *stream, struct bytes data,
    UNUSED bool is_end, UNUSED void *context)
{
    struct grpc_client_call *call = (struct grpc_client_call *)h2_stream_context(stream);

    h2_consume(h2, stream, data.size_bytes);
    while (!call->is_told) {
        struct bytes message;
        bool is_gzip;
        enum status status = grpc_reader_next(&call->reader, &data, &message, &is_gzip);

        if (status == STATUS_AGAIN)
            return;
        if (status != STATUS_OK) {
            call_fail(call, GRPC_INTERNAL, "the response cannot be decoded");
            return;
        }
        call_on_message(call, message, is_gzip);
    }
}

static void client_on_trailers(UNUSED struct h2 *h2, struct h2_stream *stream,
    const struct h2_header *headers, unsigned count, UNUSED void *context)
{
    call_read_status((struct grpc_client_call *)h2_stream_context(stream), headers, count);
}

static void call_end_by(struct grpc_client_call *call, enum status reason)
{
    if (call->code != CODE_NONE)
        call_tell_end(call, call->code, bytes_make(call->text, call->text_bytes));
    else if (reason == STATUS_DISCONNECTED || reason == STATUS_UNAVAILABLE)
        call_tell_end(call, GRPC_UNAVAILABLE, BYTES_LITERAL("the connection was lost"));
    else if (reason == STATUS_CANCELLED)
        call_tell_end(call, GRPC_CANCELLED, BYTES_LITERAL("the stream was reset"));
    else
        call_tell_end(call, GRPC_INTERNAL, BYTES_LITERAL("the stream ended without a status"));
}

static void client_on_stream_end(
    UNUSED struct h2 *h2, struct h2_stream *stream, enum status reason, UNUSED void *context)
{
    struct grpc_client_call *call = (struct grpc_client_call *)h2_stream_context(stream);
    struct mem *mem = call->client->env->mem;

    call_end_by(call, reason);
    env_timer_stop(call->client->env, &call->timer);
    grpc_reader_deinit(&call->reader);
    mem_free(mem, call->text);
    mem_free(mem, call);
}

static const struct h2_handlers client_h2_handlers = {
    .on_headers = client_on_headers,
    .on_body = client_on_body,
    .on_trailers = client_on_trailers,
    .on_stream_end = client_on_stream_end,
};

/* ---- connection ----------------------------------------------------------------------------- */

static void client_flush(struct grpc_client *client)
{
    if (client->state != OPEN)
        return;
    while (conn_is_writable(client->conn)) {
        struct bytes data = h2_take(client->h2);

        if (data.size_bytes == 0)
            break;
        conn_write(client->conn, data);
    }
    if (h2_is_done(client->h2))
        conn_close(client->conn, CLOSE_LINGER_MS);
}

static void client_free(struct grpc_client *client)
{
    if (!client->is_flush_due)
        mem_free(client->env->mem, client);
}

static void client_on_flush(struct env_req *req)
{
    struct grpc_client *client = CONTAINER_OF(req, struct grpc_client, flush_req);

    client->is_flush_due = false;
    if (client->state == CLOSED)
        client_free(client);
    else
        client_flush(client);
}

static void client_flush_later(struct grpc_client *client)
{
    if (client->state != OPEN || client->is_feeding || client->is_flush_due)
        return;
    client->is_flush_due = true;
    env_defer(client->env, &client->flush_req, client_on_flush);
}

static void client_report_close(struct grpc_client *client, enum status reason)
{
    client->state = CLOSED;
    if (client->options.on_close != NULL)
        client->options.on_close(client, reason, client->options.context);
    client_free(client);
}

static void client_on_data(UNUSED struct conn *conn, struct bytes data, void *context)
{
    struct grpc_client *client = (struct grpc_client *)context;

    if (client->state != OPEN)
        return;
    client->is_feeding = true;
    enum status status = h2_feed(client->h2, data);
    MAYBE(status != STATUS_OK); /* then h2_is_done(), once it is flushed */
    client->is_feeding = false;
    client_flush(client);
}

static void client_on_conn_drain(UNUSED struct conn *conn, void *context)
{
    client_flush((struct grpc_client *)context);
}

static void client_on_conn_close(UNUSED struct conn *conn, enum status reason, void *context)
{
    struct grpc_client *client = (struct grpc_client *)context;

    client->state = CLOSED; /* nothing is flushed for what calls still say */
    if (client->h2 != NULL)
        h2_destroy(client->h2);
    client->h2 = NULL;
    client->conn = NULL;
    client_report_close(client, client->is_closing ? STATUS_CANCELLED : reason);
}

static void client_begin(struct grpc_client *client)
{
    struct h2_options options = {
        .env = client->env, .is_client = true, .handlers = &client_h2_handlers, .context = client
    };

    client->state = OPEN;
    client->h2 = h2_create(&options);
    client_flush(client);
    if (client->options.on_open != NULL)
        client->options.on_open(client, client->options.context);
}

static void client_on_secured(struct conn *conn, void *context)
{
    struct grpc_client *client = (struct grpc_client *)context;

    if (client->is_closing)
        return;
    if (strcmp(conn_alpn(conn), "h2") != 0)
        conn_close(conn, 0);
    else
        client_begin(client);
}

static const struct conn_handlers client_conn_handlers = {
    .on_secured = client_on_secured,
    .on_data = client_on_data,
    .on_drain = client_on_conn_drain,
    .on_close = client_on_conn_close,
};

static void client_on_stream_closed(struct env_req *req)
{
    client_report_close(CONTAINER_OF(req, struct grpc_client, close_req), STATUS_CANCELLED);
}

static void client_on_connect(struct env_req *req)
{
    struct grpc_client *client = CONTAINER_OF(req, struct grpc_client, connect_req);

    if (req->status != STATUS_OK) {
        client_report_close(client, client->is_closing ? STATUS_CANCELLED : req->status);
        return;
    }
    if (client->is_closing) {
        env_stream_close(client->env, client->stream, &client->close_req, client_on_stream_closed);
        return;
    }
    struct conn_options options = { .env = client->env,
        .stream = client->stream,
        .tls = client->options.tls,
        .is_client = true,
        .server_name = client->server_name,
        .handlers = &client_conn_handlers,
        .context = client };
    client->conn = conn_create(&options);
    client->state = SECURING;
    if (client->options.tls == NULL)
        client_begin(client);
}

static void client_name_server(struct grpc_client *client)
{
    const struct env_address *address = &client->options.address;
    const char *authority = client->options.authority;
    bool is_v6 = strchr(address->host, ':') != NULL;
    uint16_t port;

    (void)text_copy(client->server_name, AUTHORITY_BYTES, bytes_from_text(address->host));
    if (authority == NULL) {
        (void)text_format(client->authority, AUTHORITY_BYTES, is_v6 ? "[%s]:%u" : "%s:%u",
            address->host, (unsigned)address->port);
        return;
    }
    (void)text_copy(client->authority, AUTHORITY_BYTES, bytes_from_text(authority));
    if (text_parse_address(
            bytes_from_text(authority), client->server_name, AUTHORITY_BYTES, &port) != STATUS_OK)
        (void)text_copy(client->server_name, AUTHORITY_BYTES, bytes_from_text(authority));
}

struct grpc_client *grpc_client_open(const struct grpc_client_options *options)
{
    struct grpc_client *client =
        (struct grpc_client *)mem_alloc(options->env->mem, sizeof(*client));

    client->options = *options;
    client->env = options->env;
    client_name_server(client);
    env_connect(client->env, &client->connect_req, &client->options.address, &client->stream,
        client_on_connect);
    return client;
}

void grpc_client_close(struct grpc_client *client)
{
    if (client->is_closing)
        return;
    client->is_closing = true;
    if (client->state == OPEN) {
        h2_goaway(client->h2);
        if (!client->is_feeding) /* else whoever feeds flushes */
            client_flush(client);
    }
    if (client->conn != NULL)
        conn_close(client->conn, client->state == OPEN ? CLOSE_LINGER_MS : 0);
}

/* ---- requests ------------------------------------------------------------------------------- */

static void call_on_timer(struct env_timer *timer)
{
    struct grpc_client_call *call = CONTAINER_OF(timer, struct grpc_client_call, timer);
    struct grpc_client *client = call->client; /* who is told may close it, which ends the call */

    call_fail(call, GRPC_DEADLINE_EXCEEDED, "no answer within the deadline");
    client_flush_later(client);
}

static unsigned request_headers(const struct grpc_client *client,
    const struct grpc_client_request *request, char *timeout, struct h2_header *out)
{
    unsigned count = 0;
    const struct h2_header own[] = {
        { BYTES_LITERAL(":method"), BYTES_LITERAL("POST") },
        { BYTES_LITERAL(":scheme"),
            client->options.tls == NULL ? BYTES_LITERAL("http") : BYTES_LITERAL("https") },
        { BYTES_LITERAL(":path"), bytes_from_text(request->path) },
        { BYTES_LITERAL(":authority"), bytes_from_text(client->authority) },
        { BYTES_LITERAL("te"), BYTES_LITERAL("trailers") },
        { BYTES_LITERAL("content-type"), BYTES_LITERAL("application/grpc") },
        { BYTES_LITERAL("user-agent"), BYTES_LITERAL("tidemq/" TIDE_VERSION) },
    };

    memcpy(out, own, sizeof(own));
    count = ARRAY_COUNT(own);
    if (request->timeout_ms != 0) {
        grpc_timeout_format(request->timeout_ms * 1000000, timeout);
        out[count++] =
            (struct h2_header){ BYTES_LITERAL("grpc-timeout"), bytes_from_text(timeout) };
    }
    ASSERT(request->metadata_count <= METADATA_MAX);
    for (unsigned i = 0; i < request->metadata_count; i++)
        out[count++] = request->metadata[i];
    return count;
}

struct grpc_client_call *grpc_client_start(
    struct grpc_client *client, const struct grpc_client_request *request)
{
    struct h2_header headers[HEADERS_OWN + METADATA_MAX];
    char timeout[GRPC_TIMEOUT_BYTES];

    if (client->state != OPEN || client->is_closing)
        return NULL;
    unsigned count = request_headers(client, request, timeout, headers);
    struct h2_stream *stream = h2_request(client->h2, headers, count, false);
    if (stream == NULL)
        return NULL;
    struct grpc_client_call *call =
        (struct grpc_client_call *)mem_alloc(client->env->mem, sizeof(*call));
    call->client = client;
    call->stream = stream;
    call->request = *request;
    call->code = CODE_NONE;
    grpc_reader_init(&call->reader, client->env->mem, MESSAGE_BYTES_MAX);
    h2_stream_set_context(stream, call);
    if (request->message.base != NULL || !request->keep_open)
        grpc_client_send(call, request->message);
    if (!request->keep_open)
        h2_end(client->h2, stream, NULL, 0);
    if (request->timeout_ms != 0)
        env_timer_after_ms(client->env, &call->timer, request->timeout_ms, call_on_timer);
    client_flush_later(client);
    return call;
}

void grpc_client_send(struct grpc_client_call *call, struct bytes message)
{
    struct h2 *h2 = call->client->h2;
    uint8_t *buffer =
        (uint8_t *)h2_reserve(h2, call->stream, GRPC_PREFIX_BYTES + message.size_bytes);

    if (buffer == NULL)
        return; /* over: on_end tells */
    h2_commit(h2, call->stream, grpc_message_write(buffer, message));
    client_flush_later(call->client);
}

void grpc_client_half_close(struct grpc_client_call *call)
{
    h2_end(call->client->h2, call->stream, NULL, 0);
    client_flush_later(call->client);
}

void grpc_client_cancel(struct grpc_client_call *call)
{
    h2_reset(call->client->h2, call->stream);
    client_flush_later(call->client);
}
