/* Goal: calls of each kind work over real connections; each call ends exactly once on both sides
 * with the right reason; what is refused is refused with a code and a sentence; a slow, a greedy
 * and a silent client cost a bounded amount. Method: both backends; raw HTTP/2 for what no library
 * would send. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "base/env_sim/env_sim.h"
#include "net/tests/grpc_fixture.h"

static const struct grpc_fixture_options plain = { 0 };

static void wait_for(struct grpc_fixture *g, const unsigned *counter, unsigned wanted)
{
    for (unsigned i = 0; i < 3000 && *counter < wanted; i++)
        fixture_pause(g->fixture);
    cr_assert_geq(*counter, wanted, "%u of %u", *counter, wanted);
}

static void calls_of_each_kind(struct grpc_fixture *g)
{
    struct asked a, many[100];
    static uint8_t big[4 << 20];

    grpc_fixture_call(g, &a, "Echo", BYTES_LITERAL("hello"), 3000);
    cr_assert_eq(a.code, GRPC_OK);
    cr_assert_str_eq(a.first, "hello");
    grpc_fixture_call(g, &a, "Echo", BYTES_NONE, 0); /* an empty message is one */
    cr_assert_eq(a.message_count, 1);
    grpc_fixture_call(g, &a, "Fail", BYTES_LITERAL("x"), 3000);
    cr_assert_eq(a.code, GRPC_PERMISSION_DENIED);
    cr_assert_str_eq(a.text, "not for you: 100% sure \xe2\x82\xac");
    cr_assert_eq(a.message_count, 0);
    grpc_fixture_call(g, &a, "Count", BYTES_LITERAL("1000 3000"), 20000);
    cr_assert_eq(a.code, GRPC_OK);
    cr_assert_eq(a.message_count, 1000);
    cr_assert_eq(a.message_bytes, 3000000);
    memset(big, 1, sizeof(big));
    grpc_fixture_call(g, &a, "Echo", bytes_make(big, sizeof(big)), 20000);
    cr_assert_eq(a.code, GRPC_OK);
    cr_assert_eq(a.sum, sizeof(big));
    for (unsigned i = 0; i < 100; i++)
        grpc_fixture_ask(g, &many[i], i % 2 ? "Echo" : "Later",
            i % 2 ? BYTES_LITERAL("x") : BYTES_LITERAL("5 ms"), false, 20000);
    for (unsigned i = 0; i < 100; i++) {
        fixture_run(g->fixture, &many[i].is_done);
        cr_assert_eq(many[i].code, GRPC_OK);
        cr_assert_eq(many[i].message_count, 1);
    }
    cr_assert_eq(g->ends.ok, 105);
    wait_for(g, &g->arrived_count, 105);
    cr_assert_eq(g->lost_count, 0);
    cr_assert_eq(g->server->call_count, 0);
}

NET_SCENARIO(grpc_clear)
{
    struct grpc_fixture g;
    struct asked a;

    grpc_fixture_open(&g, fixture, &plain);
    calls_of_each_kind(&g);
    grpc_fixture_call(&g, &a, "Mark", BYTES_LITERAL("x"), 3000);
    cr_assert_str_eq(a.first, fixture->world == NULL ? "blue 0 1 1" : "blue 0 0 1");
    grpc_fixture_close(&g);
}

NET_SCENARIO(grpc_tls)
{
    struct grpc_fixture g;
    struct asked a;
    const struct grpc_fixture_options tls = { .is_tls = true };

    grpc_fixture_open(&g, fixture, &tls);
    calls_of_each_kind(&g);
    grpc_fixture_call(&g, &a, "Mark", BYTES_LITERAL("x"), 3000);
    cr_assert_str_eq(a.first, fixture->world == NULL ? "blue 1 1 1" : "blue 1 0 1");
    grpc_fixture_close(&g);
}

NET_SCENARIO(grpc_streams_both_ways)
{
    struct grpc_fixture g;
    struct asked a, b;
    static uint8_t big[300000];

    grpc_fixture_open(&g, fixture, &plain);
    memset(big, 1, sizeof(big));
    grpc_fixture_ask(&g, &a, "Chat", BYTES_NONE, true, 0);
    wait_for(&g, &g.begun_count, 1); /* opened before any message */
    for (unsigned i = 1; i <= 50; i++) {
        grpc_client_send(a.call, bytes_make(big, i * 6000));
        if (i % 10 == 0)
            wait_for(&g, &a.message_count, i);
    }
    cr_assert_eq(a.sum, 6000 * 51 * 25);
    cr_assert(!a.is_done);
    grpc_client_half_close(a.call); /* no handler: the server finishes */
    fixture_run(fixture, &a.is_done);
    cr_assert_eq(a.code, GRPC_OK);
    /* The server ends first, while the client's side is open. */
    grpc_fixture_ask(&g, &b, "Chat", BYTES_LITERAL("bye"), true, 60000);
    fixture_run(fixture, &b.is_done);
    cr_assert_eq(b.code, GRPC_OK);
    cr_assert_eq(b.message_count, 1);
    grpc_fixture_ask(&g, &b, "Listen", BYTES_LITERAL("x"), true, 0);
    wait_for(&g, &b.message_count, 1);
    grpc_client_half_close(b.call);
    fixture_run(fixture, &b.is_done);
    cr_assert_str_eq(b.text, "heard you");
    wait_for(&g, &g.ends.ok, 3);
    grpc_fixture_close(&g);
}

NET_SCENARIO(grpc_ends)
{
    struct grpc_fixture g;
    struct asked cancelled, late, late_stream, left, alive;

    grpc_fixture_open(&g, fixture, &plain);
    grpc_fixture_ask(&g, &cancelled, "Never", BYTES_LITERAL("x"), false, 0);
    wait_for(&g, &g.begun_count, 1);
    grpc_client_cancel(cancelled.call);
    fixture_run(fixture, &cancelled.is_done);
    cr_assert_eq(cancelled.code, GRPC_CANCELLED);
    wait_for(&g, &g.ends.cancelled, 1);
    /* The deadline ends it on both sides; the client's word is its own. */
    grpc_fixture_ask(&g, &late, "Never", BYTES_LITERAL("x"), false, 60);
    grpc_fixture_ask(&g, &late_stream, "Wait", BYTES_LITERAL("x"), false, 60);
    fixture_run(fixture, &late.is_done);
    fixture_run(fixture, &late_stream.is_done);
    cr_assert_eq(late.code, GRPC_DEADLINE_EXCEEDED);
    cr_assert_eq(late_stream.code, GRPC_DEADLINE_EXCEEDED);
    while (g.ends.timeout + g.ends.cancelled < 3)
        fixture_pause(fixture);
    /* A client that goes. */
    grpc_fixture_ask(&g, &left, "Never", BYTES_LITERAL("x"), false, 0);
    grpc_fixture_ask(&g, &alive, "Chat", BYTES_LITERAL("x"), true, 0);
    wait_for(&g, &alive.message_count, 1);
    wait_for(&g, &g.begun_count, 5);
    grpc_client_close(g.client);
    fixture_run(fixture, &g.is_client_closed);
    cr_assert_eq(left.code, GRPC_UNAVAILABLE);
    cr_assert_eq(alive.code, GRPC_UNAVAILABLE);
    wait_for(&g, &g.ends.disconnected, 2);
    wait_for(&g, &g.closed_count, 1);
    cr_assert_eq(grpc_server_session_count(g.server), 0);
    cr_assert_eq(g.server->call_count, 0);
    grpc_fixture_close(&g);
}

/* ---- refusals ------------------------------------------------------------------------------- */

#define H(name, value)                                                                             \
    {                                                                                              \
        { (const uint8_t *)name, sizeof(name) - 1 },                                               \
        {                                                                                          \
            (const uint8_t *)value, sizeof(value) - 1                                              \
        }                                                                                          \
    }
#define B(text)                                                                                    \
    {                                                                                              \
        (const uint8_t *)text, sizeof(text) - 1                                                    \
    }

NET_SCENARIO(grpc_refusals)
{
    static const struct {
        struct h2_header more[2];
        unsigned more_count;
        struct bytes body;
        bool is_open; /* the request does not end */
        const char *status, *code, *text;
    } cases[] = {
        { { H(":path", "/t.T/Nope") }, 1, B("\0\0\0\0\1x"), false, "200", "12",
            "unknown method /t.T/Nope" },
        { { H(":path", "/t.T/Nope") }, 1, B(""), true, "200", "12", "unknown method /t.T/Nope" },
        { { H(":method", "GET") }, 1, B(""), false, "405", "", "" },
        { { H("content-type", "application/json") }, 1, B("{}"), false, "415", "", "" },
        { { H("content-type", "") }, 1, B("x"), true, "415", "", "" },
        { { H("te", "") }, 1, B("\0\0\0\0\1x"), false, "200", "3",
            "the header \"te: trailers\" is missing: does a proxy strip it?" },
        { { H("grpc-timeout", "3 s") }, 1, B("\0\0\0\0\1x"), false, "200", "3",
            "grpc-timeout: the value must be 1 to 8 digits and a unit" },
        { { H("grpc-encoding", "zstd") }, 1, B("\0\0\0\0\1x"), false, "200", "12",
            "grpc-encoding: only identity and gzip are supported" },
        { { H("x-a", "b") }, 1, B(""), false, "200", "13", "the request ended without a message" },
        { { H("x-a", "b") }, 1, B("\0\0\0\0"), false, "200", "13",
            "the request ended inside a message (its prefix says 0 bytes)" },
        { { H("x-a", "b") }, 1, B("\0\0\0\0\5abc"), false, "200", "13",
            "the request ended inside a message (its prefix says 5 bytes)" },
        { { H("x-a", "b") }, 1, B("\0\0\0\0\1x\0\0\0\0\1y"), false, "200", "13",
            "more than one message in a call that takes one" },
        { { H("x-a", "b") }, 1, B("\0\0\0\0\1x\0"), false, "200", "13",
            "the request ended inside a message (its prefix says 0 bytes)" },
        { { H("x-a", "b") }, 1, B("\0\1\1\0\1"), true, "200", "8",
            "a message of 16842753 bytes is above the limit of 16842752" },
        { { H("x-a", "b") }, 1, B("\0\xff\xff\xff\xff"), true, "200", "8",
            "a message of 4294967295 bytes is above the limit of 16842752" },
        { { H("x-a", "b") }, 1, B("\2\0\0\0\1x"), true, "200", "13",
            "a message begins with an unknown flag" },
        { { H("x-a", "b") }, 1, B("\1\0\0\0\1x"), false, "200", "13",
            "the message is compressed, but grpc-encoding is missing" },
        { { H("grpc-encoding", "gzip") }, 1, B("\1\0\0\0\1x"), false, "200", "13",
            "the message is not gzip" },
        { { H("grpc-encoding", "gzip") }, 1, B("\0\0\0\0\1x"), false, "200", "0", "" },
        { { H("content-type", "application/grpc+proto"), H("grpc-timeout", "99999999H") }, 2,
            B("\0\0\0\0\1x"), false, "200", "0", "" },
        { { H(":path", "/t.T/Chat") }, 1, B("\0\0\0\0\1x\0\0\0\0\3bye"), true, "200", "0", "" },
        { { H(":path", "/t.T/Chat") }, 1, B("\0\0\0\0\1x\0\0\0"), false, "200", "13",
            "the request ended inside a message (its prefix says 0 bytes)" },
    };
    struct grpc_fixture g;
    struct raw raw;

    grpc_fixture_open(&g, fixture, &plain);
    raw_open(&raw, &g);
    for (unsigned i = 0; i < ARRAY_COUNT(cases); i++) {
        raw_call(&raw, cases[i].more, cases[i].more_count, cases[i].body, !cases[i].is_open);
        cr_assert_str_eq(raw.status, cases[i].status, "case %u: %s", i, raw.status);
        cr_assert_str_eq(raw.code, cases[i].code, "case %u: %s %s", i, raw.code, raw.text);
        cr_assert_str_eq(raw.text, cases[i].text, "case %u: %s", i, raw.text);
    }
    raw_call(&raw, &(const struct h2_header)H("grpc-encoding", "zstd"), 1, BYTES_NONE, true);
    cr_assert_str_eq(raw.encoding, "identity,gzip");
    cr_assert_eq(raw.g->closed_count, 0, "the connection serves on");
    cr_assert_eq(h2_stream_count(raw.h2), 0);
    raw_close(&raw);
    grpc_fixture_close(&g);
}

NET_SCENARIO(grpc_gzip_in)
{
    /* gzip of "hello hello hello hello\n", made by gzip -9n */
    static const uint8_t packed[] = { 1, 0, 0, 0, 29, 0x1f, 0x8b, 0x08, 0x00, 0x00, 0x00, 0x00,
        0x00, 0x02, 0x03, 0xcb, 0x48, 0xcd, 0xc9, 0xc9, 0x57, 0xc8, 0x40, 0x27, 0xb9, 0x00, 0x00,
        0x88, 0x59, 0x0b, 0x18, 0x00, 0x00, 0x00 };
    struct grpc_fixture g;
    struct raw raw;

    grpc_fixture_open(&g, fixture, &plain);
    raw_open(&raw, &g);
    raw_call(&raw, &(const struct h2_header)H("grpc-encoding", "gzip"), 1,
        bytes_make(packed, sizeof(packed)), true);
    cr_assert_str_eq(raw.code, "0", "%s", raw.text);
    cr_assert_eq(raw.body_bytes, 5 + 24);
    raw_close(&raw);
    grpc_fixture_close(&g);
}

/* ---- bounds --------------------------------------------------------------------------------- */

/* Eight messages of 1 MiB on a connection that may hold 2: they take turns, all are served. */
NET_SCENARIO(grpc_byte_budget)
{
    const struct grpc_fixture_options tight = { .message_bytes_max = 1 << 20,
        .connection_bytes_max = 2 << 20 };
    static uint8_t big[1 << 20];
    struct grpc_fixture g;
    struct asked a[8];

    memset(big, 'x', sizeof(big));
    memcpy(big, "10 ms", 6);
    grpc_fixture_open(&g, fixture, &tight);
    for (unsigned i = 0; i < 8; i++)
        grpc_fixture_ask(&g, &a[i], "Later", bytes_make(big, sizeof(big)), false, 20000);
    for (unsigned i = 0; i < 8; i++) {
        fixture_run(fixture, &a[i].is_done);
        cr_assert_eq(a[i].code, GRPC_OK, "%s", a[i].text);
        cr_assert_eq(a[i].message_bytes, sizeof(big));
    }
    cr_assert_leq(g.held_bytes_max, 2u << 20);
    grpc_fixture_call(&g, &a[0], "Echo", bytes_make(big, sizeof(big)), 3000);
    cr_assert_eq(a[0].code, GRPC_OK);
    grpc_fixture_close(&g);
}

static void reader_stops(struct grpc_fixture *g, struct raw *raw)
{
    conn_read_pause(raw->conn);
    (void)raw_ask(raw, &(const struct h2_header)H(":path", "/t.T/Count"), 1,
        bytes_make("\0\0\0\0\x0c"
                   "1000 1000000",
            17),
        true);
    wait_for(g, &g->begun_count, 1);
    for (unsigned i = 0; i < 20; i++)
        fixture_pause(g->fixture);
    cr_assert_lt(g->backlog_bytes_max, 3u << 20, "a stream holds 1 MiB and a message");
}

NET_SCENARIO(grpc_slow_reader_is_waited_for)
{
    struct grpc_fixture g;
    struct raw raw;
    struct asked a;

    grpc_fixture_open(&g, fixture, &plain);
    raw_open(&raw, &g);
    reader_stops(&g, &raw);
    grpc_fixture_call(&g, &a, "Echo", BYTES_LITERAL("others do not notice"), 3000);
    cr_assert_eq(a.code, GRPC_OK);
    conn_read_resume(raw.conn);
    fixture_run(fixture, &raw.is_done);
    cr_assert_eq(raw.body_bytes, 1000u * 1000005u);
    cr_assert_str_eq(raw.code, "0");
    raw_close(&raw);
    grpc_fixture_close(&g);
}

/* A flood ends its own connection, in order, and nobody else's. */
NET_SCENARIO(grpc_floods)
{
    static const char ping[] = "\0\0\x08\x06\0\0\0\0\0"
                               "12345678";
    struct grpc_fixture g;
    struct raw raw;
    struct asked a;

    grpc_fixture_open(&g, fixture, &plain);
    raw_open(&raw, &g);
    raw_call(&raw, NULL, 0, bytes_make("\0\0\0\0\1x", 6), true);
    for (unsigned i = 0; i < 1000; i++)
        conn_write(raw.conn, bytes_make(ping, sizeof(ping) - 1));
    fixture_run(fixture, &raw.is_closed);
    wait_for(&g, &g.closed_count, 1);
    struct h2_stream *streams[300]; /* resets without having had an answer */
    raw_open(&raw, &g);
    for (unsigned i = 0; i < 300 && !raw.is_closed; i++) {
        streams[i] = raw_ask(&raw, &(const struct h2_header)H(":path", "/t.T/Never"), 1,
            bytes_make("\0\0\0\0\1x", 6), true);
        if (i % 20 == 19)
            fixture_pause(fixture);
        if (!raw.is_closed)
            h2_reset(raw.h2, streams[i]);
    }
    if (!raw.is_closed)
        raw_flush(&raw);
    fixture_run(fixture, &raw.is_closed);
    wait_for(&g, &g.closed_count, 2);
    cr_assert_lt(g.begun_count, 160);
    cr_assert_eq(g.server->call_count, 0);
    grpc_fixture_call(&g, &a, "Echo", BYTES_LITERAL("still here"), 3000);
    cr_assert_eq(a.code, GRPC_OK);
    grpc_fixture_close(&g);
}

/* The rest needs long times: in the simulated backend only. */
#define SIM_SCENARIO(name)                                                                         \
    static void name(struct fixture *fixture);                                                     \
    Test(grpc_sim, name)                                                                           \
    {                                                                                              \
        static struct fixture the_fixture;                                                         \
        for (uint64_t seed = 1; seed <= 3; seed++) {                                               \
            net_fixture_open_sim(&the_fixture, seed);                                              \
            name(&the_fixture);                                                                    \
            fixture_close_sim(&the_fixture);                                                       \
        }                                                                                          \
    }                                                                                              \
    static void name(struct fixture *fixture)

static void run_ms(struct fixture *fixture, uint64_t ms)
{
    struct env_sim_world *world = (struct env_sim_world *)fixture->world;

    env_sim_run_until(world, env_sim_now_ns(world) + ms * 1000000);
}

SIM_SCENARIO(stuck_reader_is_cut_off)
{
    struct grpc_fixture g;
    struct raw raw;

    grpc_fixture_open(&g, fixture, &plain);
    raw_open(&raw, &g);
    reader_stops(&g, &raw);
    run_ms(fixture, 20000);
    cr_assert_eq(g.closed_count, 0);
    run_ms(fixture, 50000);
    cr_assert_eq(g.closed_count, 1);
    cr_assert_eq(g.ends.disconnected, 1);
    conn_read_resume(raw.conn);
    raw_close(&raw);
    grpc_fixture_close(&g);
}

/* It reads the connection, but gives no window: the deadline takes the stream back. */
SIM_SCENARIO(stuck_stream_ends_with_its_deadline)
{
    const struct h2_header more[] = { H(":path", "/t.T/Count"), H("grpc-timeout", "40S") };
    struct grpc_fixture g;
    struct raw raw;

    grpc_fixture_open(&g, fixture, &plain);
    raw_open(&raw, &g);
    raw.is_lazy = true;
    (void)raw_ask(&raw, more, 2,
        bytes_make("\0\0\0\0\x0a"
                   "10 1000000",
            15),
        true);
    run_ms(fixture, 10000);
    cr_assert_gt(raw.body_bytes, 1u << 20);
    cr_assert(!raw.is_done);
    for (unsigned i = 0; i < 8; i++) { /* the connection itself is alive */
        (void)raw_ask(&raw, NULL, 0, bytes_make("\0\0\0\0\1x", 6), true);
        run_ms(fixture, 5000);
    }
    cr_assert_eq(g.ends.timeout, 1);
    cr_assert_eq(g.closed_count, 0);
    cr_assert_eq(g.server->call_count, 0);
    raw_close(&raw);
    grpc_fixture_close(&g);
}

SIM_SCENARIO(deadline_by_default_and_at_most)
{
    const struct h2_header unary[] = { H(":path", "/t.T/Never") };
    const struct h2_header stream[] = { H(":path", "/t.T/Wait"), H("grpc-timeout", "9H") };
    struct grpc_fixture g;
    struct raw raw;

    grpc_fixture_open(&g, fixture, &plain);
    raw_open(&raw, &g);
    (void)raw_ask(&raw, unary, 1, bytes_make("\0\0\0\0\1x", 6), true);
    run_ms(fixture, 29000);
    cr_assert(!raw.is_done);
    run_ms(fixture, 2000);
    cr_assert(raw.is_done);
    cr_assert_str_eq(raw.code, "4");
    cr_assert_str_eq(raw.text, "the deadline has passed");
    (void)raw_ask(&raw, stream, 2, bytes_make("\0\0\0\0\1x", 6), true);
    run_ms(fixture, 299000);
    cr_assert(!raw.is_done);
    cr_assert_str_empty(raw.status, "the headers wait for the first message");
    run_ms(fixture, 2000);
    cr_assert_str_eq(raw.code, "4");
    cr_assert_eq(g.ends.timeout, 2);
    raw_close(&raw);
    grpc_fixture_close(&g);
}

SIM_SCENARIO(idle_connections_are_sent_away)
{
    const struct grpc_fixture_options idle = { .idle_ms = 10000 };
    struct grpc_fixture g;
    struct asked open;

    grpc_fixture_open(&g, fixture, &idle);
    grpc_fixture_ask(&g, &open, "Chat", BYTES_LITERAL("x"), true, 0);
    run_ms(fixture, 25000);
    cr_assert_eq(g.closed_count, 0, "a stream is open");
    grpc_client_half_close(open.call);
    run_ms(fixture, 9000);
    cr_assert(open.is_done);
    cr_assert_eq(g.closed_count, 0);
    run_ms(fixture, 3000);
    cr_assert_eq(g.closed_count, 1);
    cr_assert(g.is_client_closed);
    grpc_fixture_close(&g);
}

static void set_flag(void *flag)
{
    *(bool *)flag = true;
}

SIM_SCENARIO(close_lets_calls_finish)
{
    struct grpc_fixture g;
    struct asked quick, slow;

    grpc_fixture_open(&g, fixture, &plain);
    grpc_fixture_ask(&g, &quick, "Later", BYTES_LITERAL("500 ms"), false, 0);
    grpc_fixture_ask(&g, &slow, "Later", BYTES_LITERAL("5000 ms"), false, 0);
    run_ms(fixture, 100);
    grpc_server_close(g.server, 2000, set_flag, &g.is_server_closed);
    run_ms(fixture, 1000);
    cr_assert_eq(quick.code, GRPC_OK);
    cr_assert(quick.is_done);
    cr_assert(!g.is_server_closed);
    const struct grpc_client_request request = { .path = "/t.T/Echo" };
    cr_assert_null(grpc_client_start(g.client, &request), "it was told");
    run_ms(fixture, 1500);
    cr_assert(g.is_server_closed);
    cr_assert(slow.is_done);
    cr_assert_eq(slow.code, GRPC_UNAVAILABLE);
    cr_assert_eq(g.ends.disconnected, 1);
    grpc_fixture_close(&g);
}

/* No answer can reach it: a poll that stayed would take a message for nobody. */
SIM_SCENARIO(calls_of_a_refused_connection_end_before_it_does)
{
    static const char bad_ping[] = "\0\0\0\x06\0\0\0\0\0";
    struct grpc_fixture g;
    struct raw raw;

    grpc_fixture_open(&g, fixture, &plain);
    raw_open(&raw, &g);
    (void)raw_ask(&raw, &(const struct h2_header)H(":path", "/t.T/Never"), 1,
        bytes_make("\0\0\0\0\1x", 6), true);
    wait_for(&g, &g.begun_count, 1);
    conn_read_pause(raw.conn); /* it does not see the end, so it does not close */
    conn_write(raw.conn, bytes_make(bad_ping, sizeof(bad_ping) - 1));
    run_ms(fixture, 10);
    cr_assert_eq(g.ends.disconnected, 1);
    cr_assert_eq(g.server->call_count, 0);
    cr_assert_eq(g.closed_count, 0);
    run_ms(fixture, 1000);
    cr_assert_eq(g.closed_count, 1);
    conn_read_resume(raw.conn);
    raw_close(&raw);
    grpc_fixture_close(&g);
}

SIM_SCENARIO(a_node_that_dies_takes_its_calls)
{
    struct grpc_fixture g;
    struct asked a;

    grpc_fixture_open(&g, fixture, &plain);
    grpc_fixture_ask(&g, &a, "Never", BYTES_LITERAL("x"), false, 0);
    wait_for(&g, &g.begun_count, 1);
    env_sim_node_kill(net_fixture_node(0));
    run_ms(fixture, 5000);
    cr_assert(a.is_done);
    cr_assert_eq(a.code, GRPC_UNAVAILABLE);
    cr_assert(g.is_client_closed);
}

/* ---- memory --------------------------------------------------------------------------------- */

Test(net_uv, grpc_memory_is_flat)
{
    static struct fixture fixture;
    struct grpc_fixture g;
    struct asked a;
    uint64_t used_bytes = 0, block_count = 0;

    fixture_open_uv(&fixture);
    grpc_fixture_open(&g, &fixture, &plain);
    for (unsigned i = 0; i < 10000; i++) {
        grpc_fixture_call(
            &g, &a, i % 100 == 0 ? "Fail" : "Echo", BYTES_LITERAL("0123456789"), 3000);
        if (i == 1000) {
            used_bytes = fixture.env->mem->used_bytes;
            block_count = fixture.env->mem->block_count;
        }
    }
    cr_assert_leq(fixture.env->mem->used_bytes, used_bytes + 4096);
    cr_assert_leq(fixture.env->mem->block_count, block_count + 8);
    grpc_fixture_close(&g);
    fixture_close_uv(&fixture);
}
