/* Goal and method as in test_env_contract.c, for listeners and streams. */
#include <criterion/criterion.h>
#include <unistd.h>

#include "base/tests/env_scenario.h"

#define ECHO_BYTES_MAX (5 * 1024 * 1024)

/* One end of a connection, and what came out of it. */
struct side {
    struct fixture *fixture;
    struct env *env;
    struct env_stream *stream;
    uint8_t *got;
    size_t got_bytes, capacity, wanted_bytes;
    bool has_wanted;
    bool has_ended;
    enum status end;
    bool is_open;
    bool must_be_silent;
    /* an echo: sends back what came, one piece at a time */
    struct env_req echo;
    unsigned echo_starts, echo_ends;
};

static void side_init(struct side *side, struct fixture *fixture, struct env *env, size_t capacity)
{
    *side = (struct side){ .fixture = fixture, .env = env, .capacity = capacity };
    side->got = (uint8_t *)mem_alloc(env->mem, capacity);
}

static void side_on_read(
    struct env_stream *stream, enum status status, struct bytes data, void *context)
{
    struct side *side = (struct side *)context;

    cr_assert_eq(stream, side->stream);
    cr_assert(!side->fixture->is_submitting);
    cr_assert(!side->has_ended, "a call after the last one");
    cr_assert(!side->must_be_silent, "a call after stop or close");
    if (status != STATUS_OK) {
        side->has_ended = true;
        side->end = status;
    } else {
        cr_assert_gt(data.size_bytes, 0);
        cr_assert_leq(side->got_bytes + data.size_bytes, side->capacity);
        memcpy(side->got + side->got_bytes, data.base, data.size_bytes);
        side->got_bytes += data.size_bytes;
        side->has_wanted = side->got_bytes >= side->wanted_bytes;
    }
    fixture_wake(side->fixture);
}

static void side_listen(struct side *side)
{
    side->fixture->is_submitting = true;
    env_stream_read_start(side->env, side->stream, side_on_read, side);
    side->fixture->is_submitting = false;
}

static void side_expect(struct side *side, size_t size_bytes)
{
    side->wanted_bytes = size_bytes;
    side->has_wanted = side->got_bytes >= size_bytes;
    fixture_run(side->fixture, &side->has_wanted);
}

static struct op *side_send(struct side *side, const void *base, size_t size_bytes)
{
    struct op *op = fixture_op(side->fixture);
    struct bytes slice = bytes_make(base, size_bytes);

    SUBMIT(op, env_stream_write(side->env, side->stream, &op->req, &slice, 1, fixture_on_op));
    memset(&slice, 0, sizeof(slice)); /* the array is not borrowed */
    return op;
}

static void side_close(struct side *side)
{
    struct op *op = fixture_op(side->fixture);

    side->must_be_silent = true;
    SUBMIT(op, env_stream_close(side->env, side->stream, &op->req, fixture_on_op));
    cr_assert_eq(fixture_wait(op), STATUS_OK);
    mem_free(side->env->mem, side->got);
}

static void side_on_accept(struct env_listener *listener, struct env_stream *stream, void *context)
{
    struct side *side = (struct side *)context;

    (void)listener;
    cr_assert(!side->is_open);
    side->stream = stream;
    side->is_open = true;
    fixture_wake(side->fixture);
}

static struct env_listener *listener_open(
    struct side *server, uint16_t port, struct env_address *out)
{
    struct env_listen_options options = {
        .address = { .port = port },
        .backlog = 16,
        .on_accept = side_on_accept,
        .context = server,
    };
    struct env_listener *listener = NULL;
    uint32_t holder_pid = 0;

    memcpy(options.address.host, server->fixture->host, sizeof(server->fixture->host));
    cr_assert_eq(env_listen(server->env, &options, &listener, &holder_pid), STATUS_OK);
    env_listener_address(server->env, listener, out);
    return listener;
}

static void listener_end(struct side *server, struct env_listener *listener)
{
    struct op *op = fixture_op(server->fixture);

    SUBMIT(op, env_listener_close(server->env, &op->req, listener, fixture_on_op));
    cr_assert_eq(fixture_wait(op), STATUS_OK);
}

/* Both ends of one connection; the listener is gone again. */
static void pair_open(struct fixture *fixture, struct side *server, struct side *client)
{
    struct env_address address;
    struct op *op = fixture_op(fixture);

    side_init(server, fixture, fixture->env, ECHO_BYTES_MAX);
    side_init(client, fixture, fixture->client, ECHO_BYTES_MAX);
    struct env_listener *listener = listener_open(server, 0, &address);
    SUBMIT(op, env_connect(fixture->client, &op->req, &address, &client->stream, fixture_on_op));
    cr_assert_eq(fixture_wait(op), STATUS_OK);
    fixture_run(fixture, &server->is_open);
    listener_end(server, listener);
}

/* ---- bytes ----------------------------------------------------------------------------------- */

static void echo_on_read(
    struct env_stream *stream, enum status status, struct bytes data, void *context);

static void echo_on_written(struct env_req *req)
{
    struct side *side = CONTAINER_OF(req, struct side, echo);

    cr_assert_eq(req->status, STATUS_OK);
    side->echo_ends++;
    env_stream_read_start(side->env, side->stream, echo_on_read, side);
}

static void echo_on_read(
    struct env_stream *stream, enum status status, struct bytes data, void *context)
{
    struct side *side = (struct side *)context;

    cr_assert_eq(status, STATUS_OK);
    cr_assert_eq(side->echo_starts, side->echo_ends, "a call after stop");
    env_stream_read_stop(side->env, stream);
    memcpy(side->got, data.base, data.size_bytes); /* borrowed until return */
    struct bytes slice = bytes_make(side->got, data.size_bytes);
    side->echo_starts++;
    env_stream_write(side->env, stream, &side->echo, &slice, 1, echo_on_written);
}

SCENARIO(an_echo_returns_every_byte_in_order)
{
    static const size_t sizes[] = { 1, 2, 1000, 65535, 65536, 65537, 1000000, ECHO_BYTES_MAX };
    struct bytes slices[ENV_WRITE_SLICES_MAX];
    struct side server, client;

    pair_open(fixture, &server, &client);
    uint8_t *sent = (uint8_t *)mem_alloc(fixture->client->mem, ECHO_BYTES_MAX);
    for (size_t i = 0; i < ECHO_BYTES_MAX; i++)
        sent[i] = (uint8_t)(i ^ (i >> 8) ^ (i >> 16) * 31);
    env_stream_read_start(server.env, server.stream, echo_on_read, &server);
    side_listen(&client);
    for (unsigned s = 0; s < ARRAY_COUNT(sizes); s++) {
        /* uneven slices, some of them empty */
        size_t piece = sizes[s] / ENV_WRITE_SLICES_MAX;
        size_t at = 0;
        for (unsigned i = 0; i < ENV_WRITE_SLICES_MAX; i++) {
            size_t size = i + 1 == ENV_WRITE_SLICES_MAX ? sizes[s] - at : piece * (i % 2);
            slices[i] = bytes_make(sent + at, size);
            at += size;
        }
        client.got_bytes = 0;
        struct op *op = fixture_op(fixture);
        SUBMIT(op, env_stream_write(client.env, client.stream, &op->req, slices,
                       ENV_WRITE_SLICES_MAX, fixture_on_op));
        side_expect(&client, sizes[s]);
        cr_assert_eq(fixture_wait(op), STATUS_OK);
        cr_assert_eq(op->req.result, sizes[s]);
        cr_assert_eq(client.got_bytes, sizes[s]);
        cr_assert_eq(memcmp(client.got, sent, sizes[s]), 0, "%zu bytes", sizes[s]);
    }
    fixture_pause(fixture); /* the last piece was here before its write completed */
    cr_assert_eq(server.echo_starts, server.echo_ends);
    struct op *nothing = side_send(&client, NULL, 0);
    cr_assert_eq(fixture_wait(nothing), STATUS_OK);
    mem_free(fixture->client->mem, sent);
    env_stream_read_stop(server.env, server.stream);
    side_close(&client);
    side_close(&server);
}

SCENARIO(writes_in_flight_go_out_in_order)
{
    struct side server, client;
    struct op *ops[100];
    size_t size_bytes = 50001;

    pair_open(fixture, &server, &client);
    uint8_t *sent = (uint8_t *)mem_alloc(fixture->client->mem, 100 * size_bytes);
    for (size_t i = 0; i < 100 * size_bytes; i++)
        sent[i] = (uint8_t)(i ^ (i >> 8) ^ (i >> 16) * 31);
    for (unsigned i = 0; i < 100; i++)
        ops[i] = side_send(&client, sent + i * size_bytes, size_bytes);
    fixture_pause(fixture);
    side_listen(&server);
    side_expect(&server, 100 * size_bytes);
    fixture_settle(fixture);
    cr_assert_eq(memcmp(server.got, sent, 100 * size_bytes), 0);
    for (unsigned i = 0; i < 100; i++)
        cr_assert_eq(ops[i]->req.status, STATUS_OK);
    mem_free(fixture->client->mem, sent);
    side_close(&client);
    side_close(&server);
}

SCENARIO(read_stop_holds_data_back)
{
    struct side server, client;

    pair_open(fixture, &server, &client);
    side_listen(&server);
    cr_assert_eq(fixture_wait(side_send(&client, "one", 3)), STATUS_OK);
    side_expect(&server, 3);
    env_stream_read_stop(server.env, server.stream);
    env_stream_read_stop(server.env, server.stream);
    server.must_be_silent = true;
    cr_assert_eq(fixture_wait(side_send(&client, "two", 3)), STATUS_OK);
    cr_assert_eq(fixture_wait(side_send(&client, "three", 5)), STATUS_OK);
    fixture_pause(fixture);
    cr_assert_eq(server.got_bytes, 3);
    server.must_be_silent = false;
    side_listen(&server);
    side_expect(&server, 11);
    cr_assert_arr_eq(server.got, "onetwothree", 11);
    side_close(&client);
    fixture_run(fixture, &server.has_ended);
    side_close(&server);
}

/* ---- ends ------------------------------------------------------------------------------------ */

SCENARIO(an_orderly_end_comes_after_the_data_and_once)
{
    struct side server, client;

    pair_open(fixture, &server, &client);
    struct op *last = side_send(&client, "last words", 10);
    cr_assert_eq(fixture_wait(last), STATUS_OK);
    side_close(&client);
    fixture_pause(fixture);
    side_listen(&server); /* nothing was lost while it did not listen */
    fixture_run(fixture, &server.has_ended);
    cr_assert_eq(server.end, STATUS_END);
    cr_assert_eq(server.got_bytes, 10);
    side_listen(&server); /* after the end: nothing more */
    fixture_pause(fixture);
    side_close(&server);
}

/* Whoever goes on writing to a peer that left is told, and no write stays unanswered. */
SCENARIO(writes_to_a_peer_that_left_all_complete)
{
    struct side server, client;
    unsigned failed_count = 0;

    pair_open(fixture, &server, &client);
    uint8_t *sent = (uint8_t *)mem_alloc(fixture->client->mem, 1000000);
    side_close(&server);
    struct op *ops[30];
    for (unsigned i = 0; i < 30; i++)
        ops[i] = side_send(&client, sent, 1000000);
    for (unsigned i = 0; i < 30; i++) {
        enum status status = fixture_wait(ops[i]);
        cr_assert(status == STATUS_OK || status == STATUS_DISCONNECTED);
        failed_count += status != STATUS_OK;
        cr_assert_eq(failed_count > 0, status != STATUS_OK, "none succeeds after one that failed");
    }
    cr_assert_gt(failed_count, 0);
    side_listen(&client);
    fixture_run(fixture, &client.has_ended);
    cr_assert(client.end == STATUS_END || client.end == STATUS_DISCONNECTED);
    cr_assert_eq(fixture_wait(side_send(&client, sent, 10)), STATUS_DISCONNECTED);
    mem_free(fixture->client->mem, sent);
    side_close(&client);
}

SCENARIO(close_completes_writes_in_flight_first)
{
    struct side server, client;
    struct op *ops[40];
    unsigned cancelled_count = 0;

    pair_open(fixture, &server, &client);
    uint8_t *sent = (uint8_t *)mem_alloc(fixture->client->mem, 1000000);
    side_listen(&client);
    for (unsigned i = 0; i < 40; i++) /* more than a kernel holds; nobody reads */
        ops[i] = side_send(&client, sent, 1000000);
    struct op *close = fixture_op(fixture);
    client.must_be_silent = true;
    SUBMIT(close, env_stream_close(client.env, client.stream, &close->req, fixture_on_op));
    cr_assert_eq(fixture_wait(close), STATUS_OK);
    for (unsigned i = 0; i < 40; i++) {
        cr_assert(ops[i]->is_done);
        cr_assert_lt(ops[i]->order, close->order);
        cr_assert(ops[i]->req.status == STATUS_OK || ops[i]->req.status == STATUS_CANCELLED);
        cancelled_count += ops[i]->req.status == STATUS_CANCELLED;
    }
    cr_assert_gt(cancelled_count, 0);
    mem_free(fixture->client->mem, sent);
    mem_free(fixture->client->mem, client.got);
    side_close(&server);
}

static void close_in_callback(
    struct env_stream *stream, enum status status, struct bytes data, void *context)
{
    struct side *side = (struct side *)context;
    struct op *op = fixture_op(side->fixture);

    (void)status;
    (void)data;
    cr_assert(!side->has_ended, "a call after close");
    side->has_ended = true;
    env_stream_close(side->env, stream, &op->req, fixture_on_op);
}

SCENARIO(a_read_callback_may_write_and_close)
{
    struct side server, client;

    pair_open(fixture, &server, &client);
    env_stream_read_start(server.env, server.stream, close_in_callback, &server);
    (void)side_send(&client, "a", 1);
    (void)side_send(&client, "b", 1);
    fixture_run(fixture, &server.has_ended);
    side_listen(&client);
    fixture_run(fixture, &client.has_ended);
    fixture_settle(fixture);
    mem_free(server.env->mem, server.got);
    side_close(&client);
}

/* ---- listeners ------------------------------------------------------------------------------- */

SCENARIO(a_listener_has_its_address_alone)
{
    struct side server;
    struct env_address address, again;
    struct env_listener *second = NULL;
    uint32_t holder_pid = 0;

    side_init(&server, fixture, fixture->env, 64);
    struct env_listener *listener = listener_open(&server, 0, &address);
    cr_assert_neq(address.port, 0);
    struct env_listen_options options = {
        .address = address,
        .backlog = 1,
        .on_accept = side_on_accept,
    };
    cr_assert_eq(env_listen(fixture->env, &options, &second, &holder_pid), STATUS_IN_USE);
    cr_assert_null(second);
    if (fixture->has_pids)
        cr_assert_eq(holder_pid, (uint32_t)getpid());
    listener_end(&server, listener);

    listener = listener_open(&server, address.port, &again); /* free again */
    cr_assert_eq(again.port, address.port);
    cr_assert_str_eq(again.host, address.host);
    struct op *op = fixture_op(fixture);
    struct env_stream *client = NULL;
    SUBMIT(op, env_connect(fixture->client, &op->req, &again, &client, fixture_on_op));
    cr_assert_eq(fixture_wait(op), STATUS_OK);
    fixture_run(fixture, &server.is_open);
    struct env_address peer;
    env_stream_peer(fixture->client, client, &peer);
    cr_assert_str_eq(peer.host, address.host);
    cr_assert_eq(peer.port, address.port);
    env_stream_peer(fixture->env, server.stream, &peer);
    cr_assert_str_not_empty(peer.host);
    listener_end(&server, listener); /* streams outlive it */
    struct op *close = fixture_op(fixture);
    SUBMIT(close, env_stream_close(fixture->client, client, &close->req, fixture_on_op));
    cr_assert_eq(fixture_wait(close), STATUS_OK);
    side_close(&server);
}

SCENARIO(connecting_to_nobody_is_unavailable)
{
    struct side server;
    struct env_address address;
    struct env_stream *stream = NULL;

    side_init(&server, fixture, fixture->env, 64);
    listener_end(&server, listener_open(&server, 0, &address)); /* a port that was free */
    struct op *refused = fixture_op(fixture);
    SUBMIT(refused, env_connect(fixture->client, &refused->req, &address, &stream, fixture_on_op));
    cr_assert_eq(fixture_wait(refused), STATUS_UNAVAILABLE);

    struct env_address nobody = { .host = "no-such-host.invalid", .port = 1 };
    struct op *unknown = fixture_op(fixture);
    SUBMIT(unknown, env_connect(fixture->client, &unknown->req, &nobody, &stream, fixture_on_op));
    enum status status = fixture_wait(unknown); /* a machine without a resolver cannot tell */
    cr_assert(status == STATUS_NOT_FOUND || status == STATUS_UNAVAILABLE);
    cr_assert_null(stream);
    mem_free(server.env->mem, server.got);
}

SCENARIO(a_name_resolves_to_its_ipv4_addresses)
{
    struct op *op = fixture_op(fixture), *other = fixture_op(fixture);
    struct env_ipv4_list found;

    SUBMIT(op, env_resolve(fixture->env, &op->req, "localhost", &found, fixture_on_op));
    cr_assert_eq(fixture_wait(op), STATUS_OK);
    cr_assert_gt(found.count, 0);
    cr_expect_eq(found.addresses[0], 0x7F000001);
    SUBMIT(other, env_resolve(fixture->env, &other->req, "2001:db8::1", &found, fixture_on_op));
    cr_assert_eq(fixture_wait(other), STATUS_OK);
    cr_expect_eq(found.count, 0);
}

struct acceptor {
    struct side sides[20];
    unsigned count;
    bool has_all;
    struct fixture *fixture;
};

static void acceptor_on_accept(
    struct env_listener *listener, struct env_stream *stream, void *context)
{
    struct acceptor *acceptor = (struct acceptor *)context;

    (void)listener;
    cr_assert_lt(acceptor->count, ARRAY_COUNT(acceptor->sides));
    acceptor->sides[acceptor->count++].stream = stream;
    acceptor->has_all = acceptor->count == ARRAY_COUNT(acceptor->sides);
    fixture_wake(acceptor->fixture);
}

SCENARIO(many_connect_at_once)
{
    struct acceptor acceptor = { .fixture = fixture };
    struct env_stream *clients[ARRAY_COUNT(acceptor.sides)];
    struct op *ops[ARRAY_COUNT(acceptor.sides)];
    struct env_listener *listener = NULL;
    struct env_address address;
    uint32_t holder_pid = 0;
    struct env_listen_options options = {
        .backlog = 64,
        .on_accept = acceptor_on_accept,
        .context = &acceptor,
    };

    memcpy(options.address.host, fixture->host, sizeof(fixture->host));
    cr_assert_eq(env_listen(fixture->env, &options, &listener, &holder_pid), STATUS_OK);
    env_listener_address(fixture->env, listener, &address);
    for (unsigned i = 0; i < ARRAY_COUNT(ops); i++) {
        ops[i] = fixture_op(fixture);
        SUBMIT(ops[i],
            env_connect(fixture->client, &ops[i]->req, &address, &clients[i], fixture_on_op));
    }
    fixture_run(fixture, &acceptor.has_all);
    fixture_settle(fixture);
    for (unsigned i = 0; i < ARRAY_COUNT(ops); i++) {
        cr_assert_eq(ops[i]->req.status, STATUS_OK);
        struct op *op = fixture_op(fixture);
        SUBMIT(op, env_stream_close(fixture->client, clients[i], &op->req, fixture_on_op));
        op = fixture_op(fixture);
        SUBMIT(
            op, env_stream_close(fixture->env, acceptor.sides[i].stream, &op->req, fixture_on_op));
    }
    struct op *op = fixture_op(fixture);
    SUBMIT(op, env_listener_close(fixture->env, &op->req, listener, fixture_on_op));
}
