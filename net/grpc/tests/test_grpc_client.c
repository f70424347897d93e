/* Goal: a client always hears its end, once and never inside a call, wherever it is closed or
 * refused; calls that cannot begin say so. Method: both backends; nobody listening, TLS against
 * clear, the server's limit of streams. */
#include <criterion/criterion.h>

#include "net/tests/grpc_fixture.h"

struct lone {
    struct fixture *fixture;
    struct grpc_client *client;
    bool is_open, is_closed, is_submitting, closes_on_open;
    enum status reason;
};

static void lone_on_open(struct grpc_client *client, void *context)
{
    struct lone *lone = (struct lone *)context;

    lone->is_open = true;
    if (lone->closes_on_open)
        grpc_client_close(client);
    fixture_wake(lone->fixture);
}

static void lone_on_close(UNUSED struct grpc_client *client, enum status reason, void *context)
{
    struct lone *lone = (struct lone *)context;

    cr_assert(!lone->is_submitting);
    cr_assert(!lone->is_closed);
    lone->is_closed = true;
    lone->reason = reason;
    fixture_wake(lone->fixture);
}

static void lone_open(struct lone *lone, struct fixture *fixture, const struct env_address *address,
    struct tls_context *tls)
{
    const struct grpc_client_options options = { .env = fixture->client,
        .address = *address,
        .tls = tls,
        .on_open = lone_on_open,
        .on_close = lone_on_close,
        .context = lone };

    lone->fixture = fixture;
    lone->is_submitting = true;
    lone->client = grpc_client_open(&options);
    lone->is_submitting = false;
}

static void lone_close(struct lone *lone)
{
    lone->is_submitting = true;
    grpc_client_close(lone->client);
    grpc_client_close(lone->client); /* once is enough */
    lone->is_submitting = false;
    fixture_run(lone->fixture, &lone->is_closed);
}

NET_SCENARIO(client_ends)
{
    static const struct grpc_fixture_options plain = { 0 };
    const struct net_identity user = { .is_public_client = true, .wants_h2 = true };
    struct grpc_fixture g;
    struct net_pki pki;
    struct lone refused = { 0 }, hurried = { 0 }, brief = { 0 }, mistaken = { 0 }, orderly = { 0 };

    grpc_fixture_open(&g, fixture, &plain);
    struct env_address nobody = g.address;
    nobody.port = 1;
    lone_open(&refused, fixture, &nobody, NULL);
    fixture_run(fixture, &refused.is_closed);
    cr_assert_eq(refused.reason, STATUS_UNAVAILABLE);
    cr_assert(!refused.is_open);
    lone_open(&hurried, fixture, &g.address, NULL); /* closed while it connects */
    lone_close(&hurried);
    cr_assert_eq(hurried.reason, STATUS_CANCELLED);
    cr_assert(!hurried.is_open);
    brief.closes_on_open = true;
    lone_open(&brief, fixture, &g.address, NULL);
    fixture_run(fixture, &brief.is_closed);
    cr_assert(brief.is_open);
    lone_open(&orderly, fixture, &g.address, NULL);
    fixture_run(fixture, &orderly.is_open);
    lone_close(&orderly);
    cr_assert_eq(orderly.reason, STATUS_CANCELLED);
    /* TLS to a port that speaks clear HTTP/2: no session, an end. */
    net_pki_open(&pki, fixture->env);
    struct tls_context *tls = net_context(&pki, fixture->client, &user);
    lone_open(&mistaken, fixture, &g.address, tls);
    fixture_run(fixture, &mistaken.is_closed);
    cr_assert(!mistaken.is_open);
    cr_assert_neq(mistaken.reason, STATUS_OK);
    grpc_fixture_close(&g);
    tls_context_destroy(tls);
    net_pki_close(&pki);
}

static void many_on_end(
    UNUSED struct grpc_client_call *call, int code, UNUSED struct bytes text, void *context)
{
    cr_assert_eq(code, GRPC_UNAVAILABLE);
    ++*(unsigned *)context;
}

NET_SCENARIO(client_streams_have_a_limit)
{
    static const struct grpc_fixture_options plain = { 0 };
    struct grpc_fixture g;
    struct asked a;
    unsigned started = 0, ended = 0;

    grpc_fixture_open(&g, fixture, &plain);
    grpc_fixture_call(
        &g, &a, "Echo", BYTES_LITERAL("x"), 3000); /* the server's settings are known */
    const struct grpc_client_request request = { .path = "/t.T/Never",
        .message = BYTES_LITERAL("x"),
        .on_end = many_on_end,
        .context = &ended };
    while (grpc_client_start(g.client, &request) != NULL)
        started++;
    cr_assert_eq(started, 1024);
    while (g.begun_count < 1 + started)
        fixture_pause(fixture);
    cr_assert_eq(g.server->call_count, 1024);
    grpc_client_close(g.client);
    fixture_run(fixture, &g.is_client_closed);
    cr_assert_eq(ended, 1024);
    grpc_fixture_close(&g);
}

static void close_on_end(
    UNUSED struct grpc_client_call *call, int code, UNUSED struct bytes text, void *context)
{
    cr_assert_eq(code, GRPC_DEADLINE_EXCEEDED);
    grpc_client_close(((struct grpc_fixture *)context)->client);
}

/* The close ends the call at once; the sanitizer sees whether it is touched afterwards. */
NET_SCENARIO(grpc_client_is_closed_by_who_hears_of_a_deadline)
{
    struct grpc_fixture g;

    grpc_fixture_open(&g, fixture, &(struct grpc_fixture_options){ 0 });
    cr_assert_not_null(grpc_client_start(g.client,
        &(struct grpc_client_request){
            .path = "/t.T/Never", .timeout_ms = 20, .on_end = close_on_end, .context = &g }));
    while (!g.is_client_closed)
        fixture_pause(fixture);
    grpc_fixture_close(&g);
}
