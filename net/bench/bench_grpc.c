/* What one unary call costs in this process, without sockets: `h2`: two HTTP/2 sessions and an
 * echo; `grpc`: the gRPC server's own work on top cannot be told from here, so a real server and
 * client talk over loopback in one loop, and the figure holds both ends and the kernel. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/env_uv/env_uv.h"
#include "net/grpc/grpc_client.h"
#include "net/grpc/grpc_server.h"
#include "net/grpc/h2.h"
#include "net/listener.h"
#include "net/tests/h2_fixture.h"

#define BODY_BYTES 1024

/* ---- sessions in memory --------------------------------------------------------------------- */

struct memory_bench {
    struct env *env;
    struct h2 *client, *server;
    unsigned ended;
};

static const struct h2_header ok_headers[] = {
    { { (const uint8_t *)":status", 7 }, { (const uint8_t *)"200", 3 } },
    { { (const uint8_t *)"content-type", 12 }, { (const uint8_t *)"application/grpc", 16 } },
};
static const struct h2_header ok_trailers[] = {
    { { (const uint8_t *)"grpc-status", 11 }, { (const uint8_t *)"0", 1 } },
};

static void server_on_headers(struct h2 *h2, struct h2_stream *stream,
    UNUSED const struct h2_header *headers, UNUSED unsigned count, UNUSED bool is_end,
    UNUSED void *context)
{
    h2_respond(h2, stream, ok_headers, 2, false);
}

static void server_on_body(
    struct h2 *h2, struct h2_stream *stream, struct bytes data, bool is_end, UNUSED void *context)
{
    h2_consume(h2, stream, data.size_bytes);
    if (!is_end)
        return;
    h2_fixture_send(h2, stream, bytes_make(data.base, 64));
    h2_end(h2, stream, ok_trailers, 1);
}

static void client_on_headers(UNUSED struct h2 *h2, UNUSED struct h2_stream *stream,
    UNUSED const struct h2_header *headers, UNUSED unsigned count, UNUSED bool is_end,
    UNUSED void *context)
{
}

static void client_on_body(struct h2 *h2, struct h2_stream *stream, struct bytes data,
    UNUSED bool is_end, UNUSED void *context)
{
    h2_consume(h2, stream, data.size_bytes);
}

static void on_stream_end(
    UNUSED struct h2 *h2, UNUSED struct h2_stream *stream, enum status reason, void *context)
{
    struct memory_bench *bench = (struct memory_bench *)context;

    ASSERT(reason == STATUS_OK);
    bench->ended++;
}

static const struct h2_handlers server_handlers = { server_on_headers, server_on_body, NULL,
    on_stream_end, NULL, NULL };
static const struct h2_handlers client_handlers = { client_on_headers, client_on_body, NULL,
    on_stream_end, NULL, NULL };

static void ask(struct memory_bench *bench, unsigned number)
{
    static const uint8_t body[BODY_BYTES] = { 0 };
    char id[32], time[32];
    (void)snprintf(id, sizeof(id), "%08x-0000-4000-8000-0000", number * 2654435761u);
    (void)snprintf(time, sizeof(time), "20261125T%06uZ", number % 1000000);
    const struct h2_header headers[] = {
        { BYTES_LITERAL(":method"), BYTES_LITERAL("POST") },
        { BYTES_LITERAL(":scheme"), BYTES_LITERAL("http") },
        { BYTES_LITERAL(":path"),
            BYTES_LITERAL("/apache.rocketmq.v2.MessagingService/SendMessage") },
        { BYTES_LITERAL(":authority"), BYTES_LITERAL("127.0.0.1:8081") },
        { BYTES_LITERAL("te"), BYTES_LITERAL("trailers") },
        { BYTES_LITERAL("content-type"), BYTES_LITERAL("application/grpc") },
        { BYTES_LITERAL("x-mq-language"), BYTES_LITERAL("JAVA") },
        { BYTES_LITERAL("x-mq-client-id"), BYTES_LITERAL("host@1234@0@abcdef") },
        { BYTES_LITERAL("x-mq-request-id"), bytes_from_text(id) },
        { BYTES_LITERAL("x-mq-date-time"), bytes_from_text(time) },
        { BYTES_LITERAL("grpc-timeout"), BYTES_LITERAL("2999876u") },
    };
    struct h2_stream *stream = h2_request(bench->client, headers, ARRAY_COUNT(headers), false);

    ASSERT(stream != NULL);
    h2_fixture_send(bench->client, stream, bytes_make(body, sizeof(body)));
    h2_end(bench->client, stream, NULL, 0);
}

/* Nanoseconds spent in the server's half. */
static uint64_t exchange(struct memory_bench *bench)
{
    uint64_t server_ns = 0;

    for (;;) {
        struct bytes up = h2_take(bench->client);
        uint64_t begun_ns = env_now_ns(bench->env);
        if (up.size_bytes > 0 && h2_feed(bench->server, up) != STATUS_OK)
            abort();
        struct bytes down = h2_take(bench->server);
        server_ns += env_now_ns(bench->env) - begun_ns;
        if (down.size_bytes > 0 && h2_feed(bench->client, down) != STATUS_OK)
            abort();
        if (up.size_bytes == 0 && down.size_bytes == 0)
            return server_ns;
    }
}

static void bench_memory(struct env *env, unsigned in_flight, unsigned rounds)
{
    struct memory_bench bench = { .env = env };
    struct h2_options options = { .env = env, .handlers = &server_handlers, .context = &bench };
    uint64_t server_ns = 0;

    bench.server = h2_create(&options);
    options.is_client = true;
    options.handlers = &client_handlers;
    bench.client = h2_create(&options);
    (void)exchange(&bench);
    for (unsigned round = 0; round < rounds; round++) {
        for (unsigned i = 0; i < in_flight; i++)
            ask(&bench, round * in_flight + i);
        server_ns += exchange(&bench);
    }
    unsigned calls = rounds * in_flight;
    ASSERT(bench.ended == 2 * calls);
    (void)printf("h2    in_flight=%-3u calls=%-7u server_us_per_call=%.2f\n", in_flight, calls,
        (double)server_ns / calls / 1000);
    h2_destroy(bench.client);
    h2_destroy(bench.server);
}

/* ---- server and client over loopback -------------------------------------------------------- */

struct loop_bench {
    struct env *env;
    struct listener *listener;
    struct grpc_server *server;
    struct grpc_client *client;
    unsigned started, ended, wanted;
    unsigned parts_left;
};

static void echo(struct grpc_call *call, struct bytes message, UNUSED void *context)
{
    grpc_call_send(call, bytes_make(message.base, 64));
    grpc_call_finish(call, GRPC_OK, NULL);
}

static const struct grpc_method methods[] = {
    { "/apache.rocketmq.v2.MessagingService/SendMessage", GRPC_UNARY, echo, NULL, NULL, NULL, false },
};

static void port_on_data(UNUSED struct conn *conn, UNUSED struct bytes data, UNUSED void *context)
{
}

static void port_on_close(UNUSED struct conn *conn, UNUSED enum status reason, UNUSED void *context)
{
}

/* For the moment until the session takes over. */
static const struct conn_handlers port_handlers = { NULL, port_on_data, NULL, port_on_close };

static void port_on_stream(
    UNUSED struct listener *listener, struct env_stream *stream, void *context)
{
    struct loop_bench *bench = (struct loop_bench *)context;
    struct conn_options options = {
        .env = bench->env, .stream = stream, .handlers = &port_handlers
    };

    grpc_server_accept(bench->server, conn_create(&options), BYTES_NONE, NULL, NULL);
}

static void loop_ask(struct loop_bench *bench);

static void loop_on_end(
    UNUSED struct grpc_client_call *call, int code, UNUSED struct bytes text, void *context)
{
    struct loop_bench *bench = (struct loop_bench *)context;

    ASSERT(code == GRPC_OK);
    bench->ended++;
    if (bench->started < bench->wanted)
        loop_ask(bench);
    else if (bench->ended == bench->wanted)
        env_uv_stop(bench->env);
}

static void loop_ask(struct loop_bench *bench)
{
    static const uint8_t body[BODY_BYTES] = { 0 };
    const struct grpc_client_request request = { .path = methods[0].path,
        .message = bytes_make(body, sizeof(body)),
        .timeout_ms = 3000,
        .on_end = loop_on_end,
        .context = bench };

    bench->started++;
    ASSERT(grpc_client_start(bench->client, &request) != NULL);
}

static void loop_on_open(UNUSED struct grpc_client *client, void *context)
{
    env_uv_stop(((struct loop_bench *)context)->env);
}

static void part_done(void *context)
{
    struct loop_bench *bench = (struct loop_bench *)context;

    if (--bench->parts_left == 0)
        env_uv_stop(bench->env);
}

static void loop_on_close(
    UNUSED struct grpc_client *client, UNUSED enum status reason, void *context)
{
    part_done(context);
}

static void bench_loop(struct env *env, unsigned in_flight, unsigned calls)
{
    struct loop_bench bench = { .env = env, .wanted = calls };
    struct grpc_server_options server = { .env = env, .methods = methods, .method_count = 1 };
    struct listener_options listen = {
        .env = env, .address = { "127.0.0.1", 0 }, .on_stream = port_on_stream, .context = &bench
    };
    struct grpc_client_options client = {
        .env = env, .on_open = loop_on_open, .on_close = loop_on_close, .context = &bench
    };
    uint32_t holder_pid;

    bench.server = grpc_server_create(&server);
    if (listener_open(&listen, &bench.listener, &holder_pid) != STATUS_OK)
        abort();
    listener_address(bench.listener, &client.address);
    bench.client = grpc_client_open(&client);
    env_uv_run(env);
    uint64_t begun_ns = env_now_ns(env);
    for (unsigned i = 0; i < in_flight; i++)
        loop_ask(&bench);
    env_uv_run(env);
    (void)printf("grpc  in_flight=%-3u calls=%-7u us_per_call_both_ends=%.2f\n", in_flight, calls,
        (double)(env_now_ns(env) - begun_ns) / calls / 1000);
    bench.parts_left = 3;
    grpc_client_close(bench.client);
    grpc_server_close(bench.server, 100, part_done, &bench);
    listener_close(bench.listener, part_done, &bench);
    env_uv_run(env);
}

int main(int count, char **arguments)
{
    bool is_smoke = count > 1 && strcmp(arguments[1], "--smoke") == 0;
    unsigned scale = is_smoke ? 1 : 100;
    struct env_uv_options options = { .log_level = LOG_WARN };
    struct env *env;

    if (env_uv_create(&options, &env) != STATUS_OK)
        return 1;
    bench_memory(env, 1, 1000 * scale);
    bench_memory(env, 10, 200 * scale);
    bench_memory(env, 100, 20 * scale);
    bench_loop(env, 1, 300 * scale);
    bench_loop(env, 10, 1000 * scale);
    bench_loop(env, 100, 2000 * scale);
    env_uv_destroy(env);
    return 0;
}
