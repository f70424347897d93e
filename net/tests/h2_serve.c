/* net/grpc/h2.h behind a port, for cluster-tests/e2e/clients/test_http2_conformance.py: it answers
 * each request that has ended with a short body. Prints its port on 127.0.0.1, and serves until it
 * is killed. */
#include <stdio.h>

#include "base/env_uv/env_uv.h"
#include "net/conn.h"
#include "net/listener.h"
#include "net/tests/h2_fixture.h"

#define LINGER_MS 30000 /* h2spec closes first, also on a busy machine */

struct served {
    struct env *env;
    struct h2 *h2;
    bool is_closing;
};

static void answer(struct h2 *h2, struct h2_stream *stream)
{
    const struct h2_header ok = { BYTES_LITERAL(":status"), BYTES_LITERAL("200") };

    h2_respond(h2, stream, &ok, 1, false);
    h2_fixture_send(h2, stream, BYTES_LITERAL("a short body"));
    h2_end(h2, stream, NULL, 0);
}

static void on_headers(struct h2 *h2, struct h2_stream *stream,
    UNUSED const struct h2_header *headers, UNUSED unsigned count, bool is_end,
    UNUSED void *context)
{
    if (is_end)
        answer(h2, stream);
}

static void on_body(
    struct h2 *h2, struct h2_stream *stream, struct bytes data, bool is_end, UNUSED void *context)
{
    h2_consume(h2, stream, data.size_bytes);
    if (is_end)
        answer(h2, stream);
}

static void on_stream_end(UNUSED struct h2 *h2, UNUSED struct h2_stream *stream,
    UNUSED enum status reason, UNUSED void *context)
{
}

static void on_data(struct conn *conn, struct bytes data, void *context)
{
    struct served *served = (struct served *)context;

    if (served->is_closing)
        return;
    enum status status = h2_feed(served->h2, data);
    while ((data = h2_take(served->h2)).size_bytes > 0)
        conn_write(conn, data);
    served->is_closing = status != STATUS_OK || h2_is_done(served->h2);
    if (served->is_closing)
        conn_close(conn, LINGER_MS);
}

static void on_close(UNUSED struct conn *conn, UNUSED enum status reason, void *context)
{
    struct served *served = (struct served *)context;

    h2_destroy(served->h2);
    mem_free(served->env->mem, served);
}

static void on_stream(UNUSED struct listener *listener, struct env_stream *stream, void *context)
{
    static const struct h2_handlers session = { on_headers, on_body, NULL, on_stream_end, NULL,
        NULL };
    static const struct conn_handlers bytes = { NULL, on_data, NULL, on_close };
    struct env *env = (struct env *)context;
    struct served *served = (struct served *)mem_alloc(env->mem, sizeof(*served));

    served->env = env;
    served->h2 =
        h2_create(&(struct h2_options){ .env = env, .handlers = &session, .stream_limit = 100 });
    (void)conn_create(&(struct conn_options){
        .env = env, .stream = stream, .closes_last = true, .handlers = &bytes, .context = served });
}

int main(void)
{
    struct listener_options options = { .address = { "127.0.0.1", 0 }, .on_stream = on_stream };
    struct listener *listener;
    uint32_t holder_pid;

    if (env_uv_create(&(struct env_uv_options){ .log_level = LOG_WARN }, &options.env) != STATUS_OK)
        return 1;
    options.context = options.env;
    if (listener_open(&options, &listener, &holder_pid) != STATUS_OK)
        return 1;
    listener_address(listener, &options.address);
    if (printf("%u\n", (unsigned)options.address.port) < 0 || fflush(stdout) != 0)
        return 1;
    env_uv_run(options.env);
    return 0;
}
