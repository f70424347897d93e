/* The public port. Goal: each kind of first bytes gets what it should, in pieces of any size; who
 * says nothing whole within 5 s is closed; clear and TLS by one port; limits. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "compute/gateway/port.h"
#include "compute/tests/compute_fixture.h"

static struct compute_fixture r;
static struct net_end end;

static void open_fixture(void)
{
    compute_fixture_config(&r);
    compute_fixture_open(&r, 1);
}

static void connect_raw(struct tls_context *tls)
{
    const struct conn_options base = { .env = r.fixture.client };
    struct conn_options options = base;

    net_end_init(&end, &r.fixture, r.fixture.client);
    options.stream = net_connect(&r.fixture, &r.address);
    options.tls = tls;
    options.is_client = true;
    options.server_name = tls == NULL ? NULL : "localhost";
    options.handlers = &net_end_handlers;
    options.context = &end;
    end.conn = conn_create(&options);
    if (tls != NULL)
        fixture_run(&r.fixture, &end.is_secured);
}

/* Writes, byte by byte or at once, and waits until the other side closed; what came back. */
static const char *exchange(const void *base, size_t size_bytes, bool slowly)
{
    static char got[4096];

    for (size_t i = 0; i < size_bytes && slowly && end.conn != NULL; i++) {
        net_end_write(&end, (const uint8_t *)base + i, 1);
        compute_fixture_run_ms(&r, 5);
    }
    if (!slowly)
        net_end_write(&end, base, size_bytes);
    fixture_run(&r.fixture, &end.is_closed);
    size_t size = end.got_bytes < sizeof(got) - 1 ? end.got_bytes : sizeof(got) - 1;
    memset(got, 0, sizeof(got));
    if (size > 0)
        memcpy(got, end.got, size);
    net_end_deinit(&end);
    return got;
}

Test(port, http_and_classic, .init = open_fixture)
{
    static const uint8_t classic[] =
        "\x00\x00\x00\x1e\x00\x00\x00\x1a{\"opaque\":1234,\"code\":105}";

    for (unsigned i = 0; i < 4; i++) { /* clear and TLS, at once and byte by byte */
        connect_raw(i < 2 ? NULL : r.client_tls);
        const char *got = exchange("GET / HTTP/1.1\r\nHost: x\r\n\r\n", 27, i % 2 == 1);
        cr_assert_eq(strncmp(got, "HTTP/1.1 400 Bad Request\r\n", 26), 0, "%u: %s", i, got);
        connect_raw(i < 2 ? NULL : r.client_tls);
        got = exchange(classic, sizeof(classic) - 1, i % 2 == 1);
        cr_assert_not_null(strstr(got + 8, "\"opaque\":1234,"), "%u", i);
    }
    compute_fixture_run_ms(&r, 5); /* the node closes last */
    cr_assert_eq(port_connection_count(r.node->port), 1);
    compute_fixture_close(&r);
}

Test(port, a_refusal_reaches_a_client_that_is_still_writing, .init = open_fixture)
{
    static const char head[] = "POST / HTTP/1.1\r\nContent-Length: 4\r\n\r\n";

    connect_raw(NULL);
    conn_read_pause(end.conn);
    net_end_write(&end, head, sizeof(head) - 1);
    compute_fixture_run_ms(&r, 10);
    net_end_write(&end, "body", 4);
    compute_fixture_run_ms(&r, 10);
    conn_read_resume(end.conn);
    cr_assert_eq(strncmp(exchange("", 0, false), "HTTP/1.1 400 ", 13), 0);
    compute_fixture_close(&r);
}

Test(port, closed_without_a_word, .init = open_fixture)
{
    static const struct {
        const char *bytes;
        size_t size_bytes;
    } cases[] = {
        { "\x7f\x45\x4c\x46", 4 },
        { "SSH-2.0-OpenSSH\r\n", 17 },
        { "PROXY TCP4 1.2.3.4 1.2.3.4 1 2\r\n", 32 },
        { "\x16\x03\x01\x00\x05hello", 10 }, /* a TLS record that is none */
        { "\x00\x00\x00\x00\x00\x00\x00\x00", 8 },
        { "\x00\x00\x00\x40\x00\x00\x00\x7f", 8 },
        { "PRI * HTTP/2.0\r\n\r\nXX\r\n\r\n\x00\x00\x00\x04\x00\x00\x00\x00\x00", 33 },
    };

    for (unsigned i = 0; i < ARRAY_COUNT(cases); i++) {
        connect_raw(NULL);
        uint64_t began_ms = compute_fixture_now_ms(&r);
        const char *got = exchange(cases[i].bytes, cases[i].size_bytes, false);
        cr_assert_lt(compute_fixture_now_ms(&r) - began_ms, 3000, "case %u", i);
        cr_assert_null(strstr(got, "HTTP"), "case %u", i);
    }
    compute_fixture_run_ms(&r, 5); /* the node closes last */
    cr_assert_eq(port_connection_count(r.node->port), 1);
    compute_fixture_close(&r);
}

/* Slow ones: nothing, half a preface, a preface without its frame, half a TLS record, TLS without a
 * word, a classic frame that never ends. */
Test(port, slow_loris, .init = open_fixture)
{
    static const struct {
        const char *bytes;
        size_t size_bytes;
        bool is_tls;
    } cases[] = {
        { "", 0, false },
        { "PRI * HT", 8, false },
        { "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", 24, false },
        { "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\x00\x00\x06\x04\x00\x00\x00\x00\x00", 33, false },
        { "\x16\x03\x01\x02\x00\x01", 6, false },
        { "\x00\x00\x00\x7f\x00\x00\x00\x7b{", 9, false },
        { "", 0, true },
        { "PRI *", 5, true },
    };

    for (unsigned i = 0; i < ARRAY_COUNT(cases); i++) {
        connect_raw(cases[i].is_tls ? r.client_tls : NULL);
        uint64_t began_ms = compute_fixture_now_ms(&r);
        if (cases[i].size_bytes > 0)
            net_end_write(&end, cases[i].bytes, cases[i].size_bytes);
        fixture_run(&r.fixture, &end.is_closed);
        uint64_t took_ms = compute_fixture_now_ms(&r) - began_ms;
        cr_assert(
            took_ms >= 4900 && took_ms < 6500, "case %u: %llu ms", i, (unsigned long long)took_ms);
        net_end_deinit(&end);
    }
    cr_assert_eq(r.node->gateway != NULL, true);
    compute_fixture_close(&r);
}

/* A whole preface in pieces is a session; by TLS with ALPN and without it. */
Test(port, sessions_clear_and_tls, .init = open_fixture)
{
    static const char preface[] =
        "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\x00\x00\x00\x04\x00\x00\x00\x00\x00";
    const struct net_identity plain = { .is_public_client = true };
    struct tls_context *no_alpn = net_context(&r.pki, r.fixture.client, &plain);
    struct tls_context *ways[] = { NULL, r.client_tls, no_alpn };

    for (unsigned i = 0; i < ARRAY_COUNT(ways); i++) {
        connect_raw(ways[i]);
        for (unsigned k = 0; k < 33; k++) {
            net_end_write(&end, preface + k, 1);
            compute_fixture_run_ms(&r, 3);
        }
        net_end_expect(&end, 9); /* the server's SETTINGS */
        cr_assert_eq(end.got[3], 4);
        net_end_close(&end, 0);
        fixture_run(&r.fixture, &end.is_closed);
        net_end_deinit(&end);
    }
    tls_context_destroy(no_alpn);
    compute_fixture_disconnect(&r);
    compute_fixture_connect(&r, r.client_tls);
    cr_assert_eq(send_one(&r, "one", "by TLS"), 0);
    compute_fixture_close(&r);
}

Test(port, connection_limit)
{
    compute_fixture_config(&r);
    r.config.connection_limit = 2;
    compute_fixture_open(&r, 1);
    connect_raw(NULL);
    compute_fixture_run_ms(&r, 50);
    struct net_end first = end;
    (void)first;
    cr_assert_eq(port_connection_count(r.node->port), 2);
    struct conn *kept = end.conn;
    struct net_end third;
    net_end_init(&third, &r.fixture, r.fixture.client);
    const struct conn_options options = { .env = r.fixture.client,
        .stream = net_connect(&r.fixture, &r.address),
        .handlers = &net_end_handlers,
        .context = &third };
    third.conn = conn_create(&options);
    fixture_run(&r.fixture, &third.is_closed);
    net_end_deinit(&third);
    cr_assert_eq(end.conn, kept);
    net_end_close(&end, 0);
    fixture_run(&r.fixture, &end.is_closed);
    net_end_deinit(&end);
    compute_fixture_run_ms(&r, 50);
    connect_raw(NULL); /* there is space again */
    compute_fixture_run_ms(&r, 50);
    cr_assert_eq(port_connection_count(r.node->port), 2);
    compute_node_stop(r.node); /* connections that are no session yet are closed */
    fixture_run(&r.fixture, &end.is_closed);
    net_end_deinit(&end);
    compute_fixture_close(&r);
}

/* Goal: an address that has all the connections it may gets a new one for one that it left idle. */
Test(port, an_idle_connection_makes_space)
{
    for (unsigned i = 0; i < 2; i++) {
        compute_fixture_config(&r);
        if (i == 0)
            r.config.connection_limit_per_address = 1;
        else
            r.config.connection_limit = 1; /* of all addresses */
        compute_fixture_open(&r, 1);
        (void)send_one(&r, "one", "x");
        connect_raw(NULL);
        fixture_run(&r.fixture, &end.is_closed);
        net_end_deinit(&end);
        cr_assert_not(r.is_closed, "it was busy a moment ago");
        compute_fixture_run_ms(&r, 10000);
        connect_raw(NULL);
        compute_fixture_run_ms(&r, 100);
        cr_assert_not(end.is_closed, "case %u", i);
        cr_assert(r.is_closed);
        cr_assert_eq(port_connection_count(r.node->port), 1);
        compute_node_stop(r.node);
        fixture_run(&r.fixture, &end.is_closed);
        net_end_deinit(&end);
        compute_fixture_close(&r);
    }
}
