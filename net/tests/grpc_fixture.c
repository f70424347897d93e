/* The service, the port and the clients of grpc_fixture.h. */
#include "net/tests/grpc_fixture.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/text.h"
#include "net/tests/h2_fixture.h"

/* ---- the service ---------------------------------------------------------------------------- */

struct job { /* of a call that does not answer at once; in its arena */
    struct grpc_call *call;
    struct env_timer timer;
    struct grpc_fixture *g;
    struct bytes message;
    uint64_t left;
    size_t each_bytes;
};

static struct job *job_of(struct grpc_call *call, struct grpc_fixture *g, struct bytes message)
{
    struct job *job = (struct job *)arena_alloc(call->arena, sizeof(*job));

    job->call = call;
    job->g = g;
    job->message = message;
    call->context = job;
    return job;
}

struct arrived {
    struct grpc_arrival arrival;
    struct grpc_fixture *g;
};

static void service_on_arrival(struct grpc_arrival *arrival, bool has_arrived)
{
    struct arrived *arrived = CONTAINER_OF(arrival, struct arrived, arrival);
    struct grpc_fixture *g = arrived->g;

    g->arrived_count += has_arrived;
    g->lost_count += !has_arrived;
    mem_free(g->fixture->env->mem, arrived);
    fixture_wake(g->fixture);
}

static void service_on_end(struct grpc_call *call, enum status reason)
{
    struct job *job = (struct job *)call->context;
    struct service_ends *ends = &job->g->ends;

    env_timer_stop(job->g->fixture->env, &job->timer);
    if (reason == STATUS_OK) {
        struct arrived *arrived =
            (struct arrived *)mem_alloc(job->g->fixture->env->mem, sizeof(*arrived));

        ends->ok++;
        arrived->g = job->g;
        arrived->arrival.done = service_on_arrival;
        grpc_call_await_arrival(call, &arrived->arrival);
    } else if (reason == STATUS_CANCELLED)
        ends->cancelled++;
    else if (reason == STATUS_DISCONNECTED)
        ends->disconnected++;
    else if (reason == STATUS_TIMEOUT)
        ends->timeout++;
    else if (reason == STATUS_INVALID)
        ends->invalid++;
    else
        ends->other++;
    fixture_wake(job->g->fixture);
}

static struct job *service_begin(struct grpc_call *call, struct bytes message, void *context)
{
    struct grpc_fixture *g = (struct grpc_fixture *)context;
    struct job *job = job_of(call, g, message);

    call->on_end = service_on_end;
    g->begun_count++;
    if (call->session->held_bytes > g->held_bytes_max)
        g->held_bytes_max = call->session->held_bytes;
    return job;
}

static void echo_on_message(struct grpc_call *call, struct bytes message, void *context)
{
    (void)service_begin(call, message, context);
    grpc_call_send(call, message);
    grpc_call_finish(call, GRPC_OK, NULL);
    grpc_call_finish(call, GRPC_INTERNAL, "ignored");
    grpc_call_send(call, message); /* ignored too */
}

static void later_on_timer(struct env_timer *timer)
{
    struct job *job = CONTAINER_OF(timer, struct job, timer);

    grpc_call_send(job->call, job->message);
    grpc_call_finish(job->call, GRPC_OK, NULL);
}

/* The message begins with how many milliseconds later. */
static void later_on_message(struct grpc_call *call, struct bytes message, void *context)
{
    struct job *job = service_begin(call, message, context);

    cr_assert(grpc_call_keep(call, &job->message)); /* a copy, with a NUL behind it */
    uint64_t ms = strtoull((const char *)job->message.base, NULL, 10);
    env_timer_after_ms(job->g->fixture->env, &job->timer, ms, later_on_timer);
}

static void never_on_message(struct grpc_call *call, struct bytes message, void *context)
{
    (void)service_begin(call, message, context);
}

static void fail_on_message(struct grpc_call *call, struct bytes message, void *context)
{
    (void)service_begin(call, message, context);
    grpc_call_finish(call, GRPC_PERMISSION_DENIED, "not for you: 100% sure \xe2\x82\xac");
}

static void stranger_on_message(struct grpc_call *call, struct bytes message, void *context)
{
    (void)service_begin(call, message, context);
    grpc_call_blame(call);
    grpc_call_finish(call, GRPC_UNAUTHENTICATED, "who are you?");
}

static void count_some(struct grpc_call *call)
{
    struct job *job = (struct job *)call->context;
    struct grpc_fixture *g = job->g;

    while (job->left > 0 && grpc_call_is_writable(call)) {
        void *message = malloc(job->each_bytes + 1);

        cr_assert_not_null(message);
        memset(message, (int)(job->left & 0xff), job->each_bytes);
        grpc_call_send(call, bytes_make(message, job->each_bytes));
        free(message);
        job->left--;
    }
    size_t backlog = h2_backlog_bytes(call->session->h2) + conn_pending_bytes(call->session->conn);
    if (backlog > g->backlog_bytes_max)
        g->backlog_bytes_max = backlog;
    if (job->left == 0)
        grpc_call_finish(call, GRPC_OK, NULL);
}

/* "count size": that many messages, as fast as the peer takes them. */
static void count_on_message(struct grpc_call *call, struct bytes message, void *context)
{
    struct job *job = service_begin(call, message, context);
    char *rest;

    cr_assert(grpc_call_keep(call, &job->message));
    job->left = strtoull((const char *)job->message.base, &rest, 10);
    job->each_bytes = (size_t)strtoull(rest, NULL, 10);
    call->on_drain = count_some;
    count_some(call);
}

static void mark_on_message(struct grpc_call *call, struct bytes message, void *context)
{
    char text[256];
    struct bytes mark = grpc_call_metadata(call, 0);

    (void)service_begin(call, message, context);
    (void)text_format(text, sizeof(text), "%.*s %d %d %d", (int)mark.size_bytes,
        (const char *)mark.base, grpc_call_is_secure(call), grpc_call_is_loopback(call),
        grpc_call_metadata(call, 1).base == NULL);
    cr_assert_gt(grpc_call_connection(call), 0);
    cr_assert_not_null(strchr(grpc_call_peer(call), ':'));
    grpc_call_send(call, bytes_from_text(text));
    grpc_call_finish(call, GRPC_OK, NULL);
}

static void chat_on_open(struct grpc_call *call, void *context)
{
    (void)service_begin(call, BYTES_NONE, context);
    cr_assert_eq(call->deadline_ns == 0, grpc_call_metadata(call, 3).base == NULL);
}

static void chat_on_message(struct grpc_call *call, struct bytes message, UNUSED void *context)
{
    grpc_call_send(call, message);
    if (bytes_equal_text(message, "bye"))
        grpc_call_finish(call, GRPC_OK, NULL);
}

static void listen_on_half_close(struct grpc_call *call, UNUSED void *context)
{
    grpc_call_finish(call, GRPC_OK, "heard you");
}

static const struct grpc_method methods[] = {
    { "/t.T/Echo", GRPC_UNARY, echo_on_message, NULL, NULL, NULL, false },
    { "/t.T/Later", GRPC_UNARY, later_on_message, NULL, NULL, NULL, false },
    { "/t.T/Never", GRPC_UNARY, never_on_message, NULL, NULL, NULL, false },
    { "/t.T/Fail", GRPC_UNARY, fail_on_message, NULL, NULL, NULL, true },
    { "/t.T/Stranger", GRPC_UNARY, stranger_on_message, NULL, NULL, NULL, false },
    { "/t.T/Mark", GRPC_UNARY, mark_on_message, NULL, NULL, NULL, false },
    { "/t.T/Count", GRPC_SERVER_STREAM, count_on_message, NULL, NULL, NULL, false },
    { "/t.T/Wait", GRPC_SERVER_STREAM, never_on_message, NULL, NULL, NULL, false },
    { "/t.T/Chat", GRPC_BIDI, chat_on_message, chat_on_open, NULL, NULL, false },
    { "/t.T/Listen", GRPC_BIDI, chat_on_message, chat_on_open, listen_on_half_close, NULL, false },
};

/* ---- the port ------------------------------------------------------------------------------- */

static void port_on_closed(void *context)
{
    struct grpc_fixture *g = (struct grpc_fixture *)context;

    g->closed_count++;
    fixture_wake(g->fixture);
}

static void port_on_secured(struct conn *conn, void *context)
{
    struct grpc_fixture *g = (struct grpc_fixture *)context;

    cr_assert_str_eq(conn_alpn(conn), "h2");
    grpc_server_accept(g->server, conn, BYTES_NONE, port_on_closed, g);
}

static void port_on_data(UNUSED struct conn *conn, UNUSED struct bytes data, UNUSED void *context)
{
    cr_assert_fail("bytes before the session");
}

static void port_on_close(UNUSED struct conn *conn, UNUSED enum status reason, void *context)
{
    port_on_closed(context);
}

static const struct conn_handlers port_handlers = { port_on_secured, port_on_data, NULL,
    port_on_close };

static void port_on_stream(
    UNUSED struct listener *listener, struct env_stream *stream, void *context)
{
    struct grpc_fixture *g = (struct grpc_fixture *)context;
    struct conn_options options = { .env = g->fixture->env,
        .stream = stream,
        .tls = g->server_tls,
        .closes_last = true,
        .handlers = &port_handlers,
        .write_limit_bytes = 256 * 1024,
        .context = g };
    struct conn *conn = conn_create(&options);

    if (g->server_tls == NULL)
        grpc_server_accept(g->server, conn, BYTES_NONE, port_on_closed, g);
}

static void client_on_open(UNUSED struct grpc_client *client, void *context)
{
    struct grpc_fixture *g = (struct grpc_fixture *)context;

    g->is_client_open = true;
    fixture_wake(g->fixture);
}

static void client_on_close(UNUSED struct grpc_client *client, enum status reason, void *context)
{
    struct grpc_fixture *g = (struct grpc_fixture *)context;

    cr_assert(!g->is_client_closed);
    g->is_client_closed = true;
    g->client_reason = reason;
    fixture_wake(g->fixture);
}

static void fixture_tls(struct grpc_fixture *g)
{
    const struct net_identity port = { .is_public_port = true, .wants_h2 = true };
    const struct net_identity user = { .is_public_client = true, .wants_h2 = true };

    net_pki_open(&g->pki, g->fixture->env);
    g->server_tls = net_context(&g->pki, g->fixture->env, &port);
    g->client_tls = net_context(&g->pki, g->fixture->client, &user);
}

void grpc_fixture_open(
    struct grpc_fixture *g, struct fixture *fixture, const struct grpc_fixture_options *options)
{
    static const struct bytes metadata[] = { { (const uint8_t *)"x-mark", 6 },
        { (const uint8_t *)"x-none", 6 }, { (const uint8_t *)"x-long", 6 },
        { (const uint8_t *)"grpc-timeout", 12 } };
    struct grpc_server_options server = { .env = fixture->env,
        .metadata = metadata,
        .metadata_count = ARRAY_COUNT(metadata),
        .methods = methods,
        .method_count = ARRAY_COUNT(methods),
        .context = g,
        .message_bytes_max = options->message_bytes_max,
        .connection_bytes_max = options->connection_bytes_max,
        .bytes_max = options->bytes_max,
        .idle_ms = options->idle_ms };
    struct listener_options listen = {
        .env = fixture->env, .on_stream = port_on_stream, .context = g
    };
    uint32_t holder_pid;

    memset(g, 0, sizeof(*g));
    g->fixture = fixture;
    if (options->is_tls)
        fixture_tls(g);
    g->server = grpc_server_create(&server);
    memcpy(listen.address.host, fixture->host, sizeof(fixture->host));
    cr_assert_eq(listener_open(&listen, &g->listener, &holder_pid), STATUS_OK);
    listener_address(g->listener, &g->address);
    memcpy(g->address.host, fixture->host, sizeof(fixture->host));
    struct grpc_client_options client = { .env = fixture->client,
        .address = g->address,
        .tls = g->client_tls,
        .authority = options->is_tls ? "localhost:443" : NULL,
        .on_open = client_on_open,
        .on_close = client_on_close,
        .context = g };
    g->client = grpc_client_open(&client);
    fixture_run(fixture, &g->is_client_open);
}

static void fixture_set(void *flag)
{
    *(bool *)flag = true;
}

static void fixture_on_server_done(void *context)
{
    struct grpc_fixture *g = (struct grpc_fixture *)context;

    g->is_server_closed = true;
    fixture_wake(g->fixture);
}

void grpc_fixture_close(struct grpc_fixture *g)
{
    bool never = false;

    if (!g->is_client_closed)
        grpc_client_close(g->client);
    fixture_run(g->fixture, &g->is_client_closed);
    if (!g->is_server_closed) {
        grpc_server_close(g->server, 100, fixture_on_server_done, g);
        fixture_run(g->fixture, &g->is_server_closed);
    }
    listener_close(g->listener, fixture_set, &g->is_listener_closed);
    while (!g->is_listener_closed)
        fixture_pause(g->fixture);
    if (g->server_tls != NULL) {
        tls_context_destroy(g->server_tls);
        tls_context_destroy(g->client_tls);
        net_pki_close(&g->pki);
    }
    MAYBE(never);
    cr_assert_eq(g->ends.other, 0);
    cr_assert_eq(
        g->arrived_count + g->lost_count, g->ends.ok, "each answer's arrival is told once");
    cr_assert_eq(
        g->ends.ok + g->ends.cancelled + g->ends.disconnected + g->ends.timeout + g->ends.invalid,
        g->begun_count, "each call ended once");
}

/* ---- the client ----------------------------------------------------------------------------- */

static void asked_on_message(
    UNUSED struct grpc_client_call *call, struct bytes message, void *context)
{
    struct asked *asked = (struct asked *)context;

    cr_assert(!asked->is_done);
    if (asked->message_count++ == 0)
        (void)text_copy(asked->first, sizeof(asked->first), message);
    asked->message_bytes += message.size_bytes;
    for (size_t i = 0; i < message.size_bytes; i++)
        asked->sum += message.base[i];
    fixture_wake(asked->g->fixture);
}

static void asked_on_end(
    UNUSED struct grpc_client_call *call, int code, struct bytes text, void *context)
{
    struct asked *asked = (struct asked *)context;

    cr_assert(!asked->is_done, "an end after the end");
    asked->is_done = true;
    asked->code = code;
    (void)text_copy(asked->text, sizeof(asked->text), text);
    fixture_wake(asked->g->fixture);
}

void grpc_fixture_ask(struct grpc_fixture *g, struct asked *asked, const char *path,
    struct bytes message, bool keep_open, uint64_t timeout_ms)
{
    char full[64];
    const struct h2_header mark = { BYTES_LITERAL("x-mark"), BYTES_LITERAL("blue") };

    (void)text_format(full, sizeof(full), "/t.T/%s", path);
    struct grpc_client_request request = { .path = full,
        .metadata = &mark,
        .metadata_count = 1,
        .message = message,
        .keep_open = keep_open,
        .timeout_ms = timeout_ms,
        .on_message = asked_on_message,
        .on_end = asked_on_end,
        .context = asked };
    *asked = (struct asked){ .g = g };
    asked->call = grpc_client_start(g->client, &request);
    cr_assert_not_null(asked->call);
}

void grpc_fixture_call(struct grpc_fixture *g, struct asked *asked, const char *path,
    struct bytes message, uint64_t timeout_ms)
{
    grpc_fixture_ask(g, asked, path, message, false, timeout_ms);
    fixture_run(g->fixture, &asked->is_done);
}

/* ---- raw HTTP/2 ----------------------------------------------------------------------------- */

static void raw_keep(
    const struct h2_header *headers, unsigned count, const char *name, char *out, size_t out_bytes)
{
    for (unsigned i = 0; i < count; i++) {
        if (bytes_equal_text(headers[i].name, name))
            (void)text_copy(out, out_bytes, headers[i].value);
    }
}

static void raw_on_trailers(UNUSED struct h2 *h2, UNUSED struct h2_stream *stream,
    const struct h2_header *headers, unsigned count, void *context)
{
    struct raw *raw = (struct raw *)context;

    raw_keep(headers, count, ":status", raw->status, sizeof(raw->status));
    raw_keep(headers, count, "grpc-status", raw->code, sizeof(raw->code));
    raw_keep(headers, count, "grpc-message", raw->text, sizeof(raw->text));
    raw_keep(headers, count, "grpc-accept-encoding", raw->encoding, sizeof(raw->encoding));
}

static void raw_on_headers(struct h2 *h2, struct h2_stream *stream, const struct h2_header *headers,
    unsigned count, UNUSED bool is_end, void *context)
{
    raw_on_trailers(h2, stream, headers, count, context);
}

static void raw_on_body(
    struct h2 *h2, struct h2_stream *stream, struct bytes data, UNUSED bool is_end, void *context)
{
    struct raw *raw = (struct raw *)context;

    raw->body_bytes += data.size_bytes;
    if (!raw->is_lazy)
        h2_consume(h2, stream, data.size_bytes);
}

static void raw_on_stream_end(
    UNUSED struct h2 *h2, UNUSED struct h2_stream *stream, enum status reason, void *context)
{
    struct raw *raw = (struct raw *)context;

    raw->is_done = true;
    raw->reason = reason;
    fixture_wake(raw->g->fixture);
}

static const struct h2_handlers raw_h2_handlers = { raw_on_headers, raw_on_body, raw_on_trailers,
    raw_on_stream_end, NULL, NULL };

void raw_flush(struct raw *raw)
{
    for (struct bytes data = h2_take(raw->h2); data.size_bytes > 0; data = h2_take(raw->h2))
        conn_write(raw->conn, data);
}

static void raw_on_data(UNUSED struct conn *conn, struct bytes data, void *context)
{
    struct raw *raw = (struct raw *)context;
    enum status status = h2_feed(raw->h2, data);

    MAYBE(status == STATUS_OK);
    raw_flush(raw);
}

static void raw_on_close(UNUSED struct conn *conn, UNUSED enum status reason, void *context)
{
    struct raw *raw = (struct raw *)context;

    h2_destroy(raw->h2);
    raw->conn = NULL;
    raw->h2 = NULL;
    raw->is_closed = true;
    fixture_wake(raw->g->fixture);
}

static const struct conn_handlers raw_conn_handlers = { NULL, raw_on_data, NULL, raw_on_close };

void raw_open(struct raw *raw, struct grpc_fixture *g)
{
    struct h2_options h2_options = {
        .env = g->fixture->client, .is_client = true, .handlers = &raw_h2_handlers, .context = raw
    };
    struct conn_options options = { .env = g->fixture->client,
        .stream = net_connect(g->fixture, &g->address),
        .is_client = true,
        .handlers = &raw_conn_handlers,
        .write_limit_bytes = 64 << 20,
        .context = raw };

    cr_assert_null(g->server_tls);
    *raw = (struct raw){ .g = g };
    raw->h2 = h2_create(&h2_options);
    raw->conn = conn_create(&options);
    raw_flush(raw);
}

void raw_close(struct raw *raw)
{
    if (raw->conn != NULL)
        conn_close(raw->conn, 0);
    fixture_run(raw->g->fixture, &raw->is_closed);
}

struct h2_stream *raw_ask(struct raw *raw, const struct h2_header *more, unsigned more_count,
    struct bytes body, bool is_end)
{
    struct h2_header headers[16] = {
        { BYTES_LITERAL(":method"), BYTES_LITERAL("POST") },
        { BYTES_LITERAL(":scheme"), BYTES_LITERAL("http") },
        { BYTES_LITERAL(":path"), BYTES_LITERAL("/t.T/Echo") },
        { BYTES_LITERAL(":authority"), BYTES_LITERAL("a") },
        { BYTES_LITERAL("te"), BYTES_LITERAL("trailers") },
        { BYTES_LITERAL("content-type"), BYTES_LITERAL("application/grpc") },
    };
    unsigned count = 6;

    for (unsigned i = 0; i < more_count; i++) {
        unsigned at = 0;
        while (at < count && !bytes_equal(headers[at].name, more[i].name))
            at++;
        headers[at] = more[i];
        if (at == count)
            count++;
        else if (more[i].value.size_bytes == 0)
            headers[at] = headers[--count];
    }
    raw->is_done = false;
    raw->status[0] = raw->code[0] = raw->text[0] = raw->encoding[0] = '\0';
    raw->body_bytes = 0;
    struct h2_stream *stream = h2_request(raw->h2, headers, count, false);
    cr_assert_not_null(stream);
    if (body.size_bytes > 0)
        h2_fixture_send(raw->h2, stream, body);
    if (is_end)
        h2_end(raw->h2, stream, NULL, 0);
    raw_flush(raw);
    return stream;
}

void raw_call(struct raw *raw, const struct h2_header *more, unsigned more_count, struct bytes body,
    bool is_end)
{
    (void)raw_ask(raw, more, more_count, body, is_end);
    fixture_run(raw->g->fixture, &raw->is_done);
}
