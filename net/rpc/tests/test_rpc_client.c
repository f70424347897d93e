/* Goal: a call ends exactly once with a status that tells the truth about what may have happened;
 * the client finds its server again. Method: both backends; crashes and cut links in the simulated
 * one. */
#include <criterion/criterion.h>

#include "base/env_sim/env_sim.h"
#include "base/checksum.h"
#include "base/tests/event_spy.h"
#include "net/rpc/frame.h"
#include "net/tests/rpc_fixture.h"

#define CALLS 1000

static const struct rpc_server_options plain_server = { .inflight_limit = 0 };
static const struct rpc_client_options plain_client = { .inflight_limit = 0 };

NET_SCENARIO(rpc_thousand_calls_at_once)
{
    struct rpc_fixture rpc = { .fixture = fixture };
    struct rpc_client_options options = { .inflight_limit = CALLS };
    struct rpc_probe *probes =
        (struct rpc_probe *)mem_alloc(fixture->client->mem, (CALLS + 1) * sizeof(*probes));
    static uint8_t data[5000];

    net_fill(data, sizeof(data), 4);
    rpc_fixture_server(&rpc, &plain_server);
    rpc_fixture_client(&rpc, &options);
    /* Made while connecting: they wait for the attempt. */
    for (unsigned i = 0; i < CALLS; i++)
        rpc_probe_start(&probes[i], &rpc, RPC_ECHO, bytes_make(data, i * 5), 60000);
    rpc_probe_start(&probes[CALLS], &rpc, RPC_ECHO, BYTES_NONE, 60000);
    rpc_probe_wait(&probes[CALLS]);
    cr_assert_eq(probes[CALLS].status, STATUS_OVERLOAD);
    for (unsigned i = 0; i < CALLS; i++) {
        rpc_probe_wait(&probes[i]);
        cr_assert_eq(probes[i].status, STATUS_OK);
        cr_assert(bytes_equal(
            bytes_make(probes[i].answer, probes[i].answer_bytes), bytes_make(data, i * 5)));
        rpc_probe_deinit(&probes[i]);
    }
    mem_free(fixture->client->mem, probes);
    cr_assert_gt(rpc.last_deadline_ns, env_now_ns(fixture->env));
    rpc_probe_expect(&rpc, RPC_ECHO, BYTES_LITERAL("again"), 1000, STATUS_OK);
    rpc_probe_expect(&rpc, RPC_UNKNOWN, BYTES_NONE, 1000, STATUS_UNSUPPORTED);
    struct rpc_probe probe = { .is_done = false };
    rpc_probe_start(&probe, &rpc, RPC_FAIL, BYTES_NONE, 1000);
    rpc_probe_wait(&probe);
    cr_assert_eq(probe.status, STATUS_FENCED);
    cr_assert(bytes_equal_text(bytes_make(probe.answer, probe.answer_bytes), "epoch 7"));
    rpc_probe_deinit(&probe);
    cr_assert_eq(rpc.up_count, 1);
    cr_assert_eq(rpc.down_count, 0);
    rpc_fixture_close(&rpc);
}

NET_SCENARIO(rpc_large_payloads)
{
    size_t size = fixture->world == NULL ? FRAME_PAYLOAD_BYTES_MAX : 3u << 20;
    struct rpc_fixture rpc = { .fixture = fixture };
    uint8_t *data = (uint8_t *)mem_alloc(fixture->client->mem, size);

    net_fill(data, size, 8);
    rpc_fixture_server(&rpc, &plain_server);
    rpc_fixture_client(&rpc, &plain_client);
    rpc_probe_expect(&rpc, RPC_ECHO, bytes_make(data, size), 60000, STATUS_OK); /* queued */
    rpc_probe_expect(&rpc, RPC_ECHO, bytes_make(data, size), 60000, STATUS_OK); /* at once */
    mem_free(fixture->client->mem, data);
    rpc_fixture_close(&rpc);
}

NET_SCENARIO(rpc_streamed_items)
{
    struct rpc_fixture rpc = { .fixture = fixture };
    struct rpc_probe probe = { .is_done = false };
    const uint8_t count = 200; /* 50 MiB */

    rpc_fixture_server(&rpc, &plain_server);
    rpc_fixture_client(&rpc, &plain_client);
    rpc_probe_start(&probe, &rpc, RPC_ITEMS, bytes_make(&count, 1), 0);
    rpc_probe_wait(&probe);
    cr_assert_eq(probe.status, STATUS_OK);
    cr_assert_eq(probe.item_count, count);
    cr_assert_gt(rpc.items_congested, 0);
    cr_assert(bytes_equal_text(bytes_make(probe.answer, probe.answer_bytes), "end"));
    rpc_probe_deinit(&probe);
    rpc_fixture_close(&rpc);
}

NET_SCENARIO(rpc_cancel_and_deadline)
{
    struct rpc_fixture rpc = { .fixture = fixture };
    struct rpc_probe cancelled = { .is_done = false }, late = { .is_done = false };

    rpc_fixture_server(&rpc, &plain_server);
    rpc_fixture_client(&rpc, &plain_client);
    rpc_probe_start(&cancelled, &rpc, RPC_HOLD, BYTES_LITERAL("a"), 0);
    uint64_t first_id = cancelled.call.id;
    rpc_client_cancel(rpc.client, &cancelled.call); /* never left */
    rpc_probe_start(&cancelled, &rpc, RPC_HOLD, BYTES_LITERAL("a"), 0);
    cr_assert_neq(cancelled.call.id, first_id, "a late answer would find the next call");
    rpc_fixture_wait_held(&rpc, 1);
    cr_assert_eq(rpc.held_count, 1);
    rpc_client_cancel(rpc.client, &cancelled.call);
    memset(&cancelled.call, 0xEE, sizeof(cancelled.call)); /* the caller's again */
    fixture_run(fixture, &rpc.has_cancel);
    cr_assert_eq(rpc.cancel_count, 1);
    rpc_fixture_answer_held(&rpc, STATUS_OK);

    rpc.has_cancel = false;
    rpc_probe_start(&late, &rpc, RPC_HOLD, BYTES_LITERAL("b"), 30);
    rpc_probe_wait(&late);
    cr_assert_eq(late.status, STATUS_TIMEOUT);
    fixture_run(fixture, &rpc.has_cancel);
    rpc_fixture_answer_held(&rpc, STATUS_OK);
    rpc_probe_expect(&rpc, RPC_ECHO, BYTES_LITERAL("c"), 1000, STATUS_OK);
    cr_assert(!cancelled.is_done);
    cr_assert_eq(rpc.down_count, 0);
    rpc_fixture_close(&rpc);
}

/* Nobody listens: nothing happened. Then somebody does. */
NET_SCENARIO(rpc_refused_then_recovered)
{
    struct rpc_fixture rpc = { .fixture = fixture };
    struct rpc_server_options options = { .inflight_limit = 0 };

    rpc_fixture_server(&rpc, &plain_server);
    options.address.port = rpc.address.port;
    rpc_fixture_close_server(&rpc);
    rpc_fixture_client(&rpc, &plain_client);
    rpc_probe_expect(&rpc, RPC_ECHO, BYTES_LITERAL("x"), 0, STATUS_UNAVAILABLE);
    cr_assert_eq(rpc.reason, STATUS_UNAVAILABLE);
    rpc_probe_expect(&rpc, RPC_ECHO, BYTES_LITERAL("x"), 0, STATUS_UNAVAILABLE); /* next attempt */
    cr_assert_geq(rpc.down_count, 2);
    rpc_probe_expect(&rpc, RPC_ECHO, BYTES_LITERAL("x"), 1, STATUS_UNAVAILABLE); /* its deadline */
    rpc_fixture_server(&rpc, &options);
    fixture_run(fixture, &rpc.is_up);
    rpc_probe_expect(&rpc, RPC_ECHO, BYTES_LITERAL("x"), 1000, STATUS_OK);
    rpc_fixture_close(&rpc);
}

/* The server goes with calls in flight: outcome unknown. Then it comes back. */
NET_SCENARIO(rpc_lost_in_mid_call)
{
    struct rpc_fixture rpc = { .fixture = fixture };
    struct rpc_server_options options = { .inflight_limit = 0 };
    struct rpc_probe probes[3] = { { .is_done = false } };

    rpc_fixture_server(&rpc, &plain_server);
    options.address.port = rpc.address.port;
    rpc_fixture_client(&rpc, &plain_client);
    for (unsigned i = 0; i < 3; i++)
        rpc_probe_start(&probes[i], &rpc, RPC_HOLD, BYTES_NONE, 0);
    rpc_fixture_wait_held(&rpc, 3);
    if (fixture->world != NULL) {
        env_sim_node_crash(net_fixture_node(0));
        rpc.held_count = 0;
    } else {
        rpc_fixture_close_server(&rpc);
        cr_assert_eq(rpc.cancel_count, 3);
    }
    for (unsigned i = 0; i < 3; i++) {
        rpc_probe_wait(&probes[i]);
        cr_assert_eq(probes[i].status, STATUS_DISCONNECTED);
    }
    cr_assert_eq(rpc.down_count, 1);
    cr_assert(!rpc_client_is_up(rpc.client));
    rpc_probe_expect(&rpc, RPC_ECHO, BYTES_LITERAL("x"), 0, STATUS_UNAVAILABLE);
    if (fixture->world != NULL)
        fixture->env = env_sim_node_start(net_fixture_node(0));
    rpc_fixture_server(&rpc, &options);
    fixture_run(fixture, &rpc.is_up);
    rpc_probe_expect(&rpc, RPC_ECHO, BYTES_LITERAL("x"), 1000, STATUS_OK);
    rpc_fixture_close(&rpc);
}

/* ---- cut link: only where links can be cut --------------------------------------------------- */

Test(net_sim_only, rpc_silent_link)
{
    static struct fixture fixture;

    for (uint64_t seed = 1; seed <= NET_SEEDS; seed++) {
        struct rpc_fixture rpc = { .fixture = &fixture };
        struct rpc_probe probe = { .is_done = false };

        net_fixture_open_sim(&fixture, seed);
        rpc_fixture_server(&rpc, &plain_server);
        rpc_fixture_client(&rpc, &plain_client);
        rpc_probe_expect(&rpc, RPC_ECHO, BYTES_LITERAL("x"), 1000, STATUS_OK);
        env_sim_cut(net_fixture_node(0), net_fixture_node(1), true); /* answers are lost */
        rpc_probe_expect(&rpc, RPC_ECHO, BYTES_LITERAL("x"), 500, STATUS_TIMEOUT);
        cr_assert_eq(rpc.down_count, 0, "half a second proves nothing");
        rpc_probe_start(&probe, &rpc, RPC_ECHO, BYTES_NONE, 0); /* a stream: no deadline */
        rpc_probe_expect(&rpc, RPC_ECHO, BYTES_LITERAL("x"), 2500, STATUS_TIMEOUT);
        rpc_probe_wait(&probe);
        cr_assert_eq(probe.status, STATUS_DISCONNECTED);
        fixture_run(&fixture, &rpc.is_down);
        cr_assert_eq(rpc.reason, STATUS_TIMEOUT);
        rpc_probe_expect(&rpc, RPC_ECHO, BYTES_LITERAL("x"), 0, STATUS_UNAVAILABLE);
        env_sim_cut(net_fixture_node(0), net_fixture_node(1), false);
        fixture_run(&fixture, &rpc.is_up);
        rpc_probe_expect(&rpc, RPC_ECHO, BYTES_LITERAL("x"), 1000, STATUS_OK);
        rpc_fixture_close(&rpc);
        fixture_close_sim(&fixture);
    }
}

/* Goal: a call that is held until its time is over says nothing about the link to a node that is
 * well: what else waits there goes on waiting. */
Test(net_sim_only, rpc_held_past_its_deadline)
{
    static struct fixture fixture;

    for (uint64_t seed = 1; seed <= NET_SEEDS; seed++) {
        struct rpc_fixture rpc = { .fixture = &fixture };
        struct rpc_probe other = { .is_done = false };

        net_fixture_open_sim(&fixture, seed);
        rpc_fixture_server(&rpc, &plain_server);
        rpc_fixture_client(&rpc, &plain_client);
        rpc_probe_start(&other, &rpc, RPC_HOLD, BYTES_NONE, 0);
        rpc_fixture_wait_held(&rpc, 1);
        for (unsigned i = 0; i < 2; i++)
            rpc_probe_expect(&rpc, RPC_HOLD, BYTES_LITERAL("x"), 3000, STATUS_TIMEOUT);
        for (unsigned i = 0; i < 13; i++)
            rpc_probe_expect(&rpc, RPC_HOLD, BYTES_LITERAL("x"), 400, STATUS_TIMEOUT);
        rpc_probe_expect(&rpc, RPC_ECHO, BYTES_LITERAL("x"), 1000, STATUS_OK);
        cr_assert_eq(rpc.down_count, 0);
        cr_assert_not(other.is_done);
        rpc_fixture_answer_held(&rpc, STATUS_OK);
        rpc_probe_wait(&other);
        cr_assert_eq(other.status, STATUS_OK);
        rpc_probe_deinit(&other);
        rpc_fixture_close(&rpc);
        fixture_close_sim(&fixture);
    }
}

/* Goal: the same where the held calls are so large that the peer reads no more, and so hears of no
 * cancel. */
Test(net_sim_only, rpc_held_until_the_peer_is_full)
{
    static uint8_t large[12u << 20];
    static struct fixture fixture;
    struct rpc_fixture rpc = { .fixture = &fixture };
    struct rpc_probe probes[3] = { { .is_done = false } };

    net_fixture_open_sim(&fixture, 1);
    rpc_fixture_server(&rpc, &plain_server);
    rpc_fixture_client(&rpc, &plain_client);
    fixture_run(&fixture, &rpc.is_up);
    for (unsigned i = 0; i < ARRAY_COUNT(probes); i++)
        rpc_probe_start(&probes[i], &rpc, RPC_HOLD, bytes_make(large, sizeof(large)), 4000);
    rpc_fixture_wait_held(&rpc, ARRAY_COUNT(probes));
    for (unsigned i = 0; i < ARRAY_COUNT(probes); i++) {
        rpc_probe_wait(&probes[i]);
        cr_assert_eq(probes[i].status, STATUS_TIMEOUT);
        rpc_probe_deinit(&probes[i]);
    }
    rpc_probe_expect(&rpc, RPC_ECHO, BYTES_LITERAL("x"), 8000, STATUS_TIMEOUT);
    cr_assert_eq(rpc.down_count, 0);
    rpc_fixture_answer_held(&rpc, STATUS_OK);
    rpc_probe_expect(&rpc, RPC_ECHO, BYTES_LITERAL("x"), 1000, STATUS_OK);
    rpc_fixture_close(&rpc);
    fixture_close_sim(&fixture);
}

/* Goal: calls that wait for less than the silence that proves a link dead prove it together. */
Test(net_sim_only, rpc_silent_link_of_short_calls)
{
    static struct fixture fixture;

    for (uint64_t seed = 1; seed <= NET_SEEDS; seed++) {
        struct rpc_fixture rpc = { .fixture = &fixture };

        net_fixture_open_sim(&fixture, seed);
        rpc_fixture_server(&rpc, &plain_server);
        rpc_fixture_client(&rpc, &plain_client);
        rpc_probe_expect(&rpc, RPC_ECHO, BYTES_LITERAL("x"), 1000, STATUS_OK);
        env_sim_cut(net_fixture_node(0), net_fixture_node(1), true);
        for (unsigned i = 0; i < 13; i++)
            rpc_probe_expect(&rpc, RPC_ECHO, BYTES_LITERAL("x"), 400, STATUS_TIMEOUT);
        fixture_run(&fixture, &rpc.is_down);
        cr_assert_eq(rpc.reason, STATUS_TIMEOUT);
        rpc_fixture_close(&rpc);
        fixture_close_sim(&fixture);
    }
}

/* A name server that does not answer: each lookup takes as long as it likes. */
#define LOOKUPS_MAX 4096

static struct {
    const struct env_ops *ops; /* of the env */
    struct {
        struct env_req *req;
        struct env_address address;
        struct env_stream **out;
    } held[LOOKUPS_MAX];
    unsigned count;
} lookups;

static void lookup_hold(struct env *env, struct env_req *req, const struct env_address *address,
    struct env_stream **out)
{
    (void)env;
    cr_assert_lt(lookups.count, LOOKUPS_MAX);
    lookups.held[lookups.count].req = req;
    lookups.held[lookups.count].address = *address;
    lookups.held[lookups.count++].out = out;
}

/* Goal: attempts that do not come back are few, or they eat the memory, and the first that could
 * connect stands behind all of them. */
Test(net_sim_only, rpc_lookups_do_not_pile_up)
{
    static struct fixture fixture;
    struct rpc_fixture rpc = { .fixture = &fixture };

    net_fixture_open_sim(&fixture, 1);
    rpc_fixture_server(&rpc, &plain_server);
    struct env_ops ops = *fixture.client->ops;
    lookups.ops = fixture.client->ops;
    lookups.count = 0;
    ops.connect = lookup_hold;
    fixture.client->ops = &ops;
    rpc_fixture_client(&rpc, &plain_client);
    env_sim_run_until((struct env_sim_world *)fixture.world,
        env_now_ns(fixture.client) + 3600 * UINT64_C(1000000000));
    fixture.client->ops = lookups.ops;
    cr_expect_leq(lookups.count, 16, "%u", lookups.count);
    for (unsigned i = 0; i < lookups.count; i++)
        lookups.ops->connect(
            fixture.client, lookups.held[i].req, &lookups.held[i].address, lookups.held[i].out);
    fixture_run(&fixture, &rpc.is_up);
    rpc_probe_expect(&rpc, RPC_ECHO, BYTES_LITERAL("x"), 1000, STATUS_OK);
    rpc_fixture_close(&rpc);
    fixture_close_sim(&fixture);
}

/* Goal: a name server that is slower than an attempt's patience keeps nobody from connecting.
 * Method: each look-up comes back after 5 s. */
Test(net_sim_only, rpc_late_lookup_is_taken)
{
    static struct fixture fixture;
    struct rpc_fixture rpc = { .fixture = &fixture };

    net_fixture_open_sim(&fixture, 1);
    rpc_fixture_server(&rpc, &plain_server);
    struct env_sim_world *world = (struct env_sim_world *)fixture.world;
    struct env_ops ops = *fixture.client->ops;
    lookups.ops = fixture.client->ops;
    ops.connect = lookup_hold;
    fixture.client->ops = &ops;
    rpc_fixture_client(&rpc, &plain_client);
    env_sim_run_until(world, env_sim_now_ns(world) + 5000000000u);
    for (unsigned i = 0; i < lookups.count; i++) {
        lookups.ops->connect(
            fixture.client, lookups.held[i].req, &lookups.held[i].address, lookups.held[i].out);
        env_sim_run_until(world, env_sim_now_ns(world) + 100000000u);
        cr_assert(rpc.is_up);
    }
    fixture.client->ops = lookups.ops;
    rpc_probe_expect(&rpc, RPC_ECHO, BYTES_LITERAL("x"), 1000, STATUS_OK);
    cr_assert_eq(rpc.up_count, 1);
    rpc_fixture_close(&rpc);
    fixture_close_sim(&fixture);
}

/* ---- closing --------------------------------------------------------------------------------- */

static void close_in_done(struct rpc_probe *probe)
{
    struct rpc_fixture *rpc = probe->rpc;

    rpc_client_close(rpc->client, NULL, NULL);
    rpc->client = NULL;
}

static void restart_in_done(struct rpc_probe *probe)
{
    static struct rpc_probe more;

    probe->then = NULL;
    rpc_probe_start(&more, probe->rpc, RPC_ECHO, BYTES_NONE, 0);
}

NET_SCENARIO(rpc_client_close_ends_all)
{
    struct rpc_fixture rpc = { .fixture = fixture };
    struct rpc_probe probes[3] = { { .is_done = false } };

    rpc_fixture_server(&rpc, &plain_server);
    rpc_fixture_client(&rpc, &plain_client);
    rpc_probe_start(&probes[0], &rpc, RPC_HOLD, BYTES_NONE, 0);
    rpc_fixture_wait_held(&rpc, 1);
    probes[1].then = restart_in_done; /* a caller that repeats for ever hangs nobody */
    rpc_probe_start(&probes[1], &rpc, RPC_HOLD, BYTES_NONE, 30000);
    rpc_probe_start(&probes[2], &rpc, RPC_HOLD, BYTES_NONE, 0);
    rpc_fixture_close_client(&rpc);
    for (unsigned i = 0; i < 3; i++) {
        cr_assert(probes[i].is_done, "closed comes last");
        cr_assert_eq(probes[i].status, STATUS_CANCELLED);
    }
    cr_assert_eq(rpc.down_count, 0);
    fixture_run(fixture, &rpc.has_cancel);
    rpc_fixture_answer_held(&rpc, STATUS_OK);

    rpc_fixture_client(&rpc, &plain_client); /* closed while it connects */
    rpc_fixture_close_client(&rpc);
    rpc_fixture_client(&rpc, &plain_client); /* and from inside an answer */
    probes[0].then = close_in_done;
    rpc_probe_start(&probes[0], &rpc, RPC_ECHO, BYTES_NONE, 0);
    rpc_probe_start(&probes[1], &rpc, RPC_HOLD, BYTES_NONE, 0);
    rpc_probe_wait(&probes[0]);
    rpc_probe_wait(&probes[1]);
    cr_assert_eq(probes[0].status, STATUS_OK);
    cr_assert_eq(probes[1].status, STATUS_CANCELLED);
    rpc_fixture_close_server(&rpc);
}

/* ---- a server that does not keep to it ------------------------------------------------------- */

struct answer {
    const char *name;
    uint8_t kind;
    uint16_t method;
    uint8_t cluster;
    uint32_t wrong_crc;
    enum status reason; /* on_state's; OK: the call is answered */
};

static struct answer the_answer; /* of the running test */

/* Answers the first frame as the_answer says. */
static void liar_on_data(struct net_end *end, struct bytes data)
{
    struct frame_header request, header = { .kind = the_answer.kind, .method = the_answer.method };
    uint8_t head[FRAME_HEADER_BYTES];

    (void)data;
    if (end->got_bytes < FRAME_HEADER_BYTES)
        return;
    cr_assert_eq(
        frame_header_decode(bytes_make(end->got, FRAME_HEADER_BYTES), &request), STATUS_OK);
    net_uuid(the_answer.cluster, header.cluster_uuid);
    /* Answers to nobody come first, one to an earlier or later user of the call's slot: ignored. */
    const uint64_t nobody[] = { 1, 1ull << 32 };
    for (unsigned i = 0; i < ARRAY_COUNT(nobody) && the_answer.reason == STATUS_OK; i++) {
        header.call_id = request.call_id + nobody[i];
        header.status = STATUS_FENCED;
        frame_header_encode(&header, head);
        conn_write(end->conn, bytes_make(head, sizeof(head)));
    }
    header.status = STATUS_OK;
    header.call_id = header.kind == FRAME_ONE_WAY ? 0 : request.call_id;
    header.payload_bytes = 2;
    header.payload_crc = crc32c(0, "ok", 2) + the_answer.wrong_crc;
    frame_header_encode(&header, head);
    conn_write(end->conn, bytes_make(head, sizeof(head)));
    conn_write(end->conn, BYTES_LITERAL("ok"));
}

struct liar {
    struct net_end end;
    struct listener *listener;
    bool is_closed;
};

static void liar_on_stream(struct listener *listener, struct env_stream *stream, void *context)
{
    struct liar *liar = (struct liar *)context;
    struct conn_options options = {
        .env = liar->end.env,
        .stream = stream,
        .handlers = &net_end_handlers,
        .context = &liar->end,
    };

    if (liar->end.conn != NULL || liar->end.is_closed) {
        conn_close(conn_create(&options), 0); /* the client comes again */
        return;
    }
    (void)listener;
    liar->end.conn = conn_create(&options);
}

static void liar_on_closed(void *context)
{
    struct liar *liar = (struct liar *)context;

    liar->is_closed = true;
    fixture_wake(liar->end.fixture);
}

Test(net_uv, rpc_answers_that_lie)
{
    static const struct answer answers[] = {
        { "fine", FRAME_ANSWER, RPC_ECHO, 1, 0, STATUS_OK },
        { "wrong crc", FRAME_ANSWER, RPC_ECHO, 1, 1, STATUS_INVALID },
        { "an item nobody wants", FRAME_ITEM, RPC_ECHO, 1, 0, STATUS_INVALID },
        { "another method", FRAME_ANSWER, RPC_HOLD, 1, 0, STATUS_INVALID },
        { "a request", FRAME_REQUEST, RPC_ECHO, 1, 0, STATUS_INVALID },
        { "one way", FRAME_ONE_WAY, RPC_ECHO, 1, 0, STATUS_INVALID },
        { "another cluster", FRAME_ANSWER, RPC_ECHO, 2, 0, STATUS_DENIED },
    };

    for (unsigned i = 0; i < ARRAY_COUNT(answers); i++) {
        static struct fixture fixture;
        struct rpc_fixture rpc = { .fixture = &fixture };
        struct rpc_probe probe = { .is_done = false };
        struct liar liar = { .is_closed = false };
        struct listener_options options = { .on_stream = liar_on_stream, .context = &liar };
        uint32_t holder_pid;

        fixture_open_uv(&fixture);
        the_answer = answers[i];
        net_end_init(&liar.end, &fixture, fixture.env);
        liar.end.on_data = liar_on_data;
        options.env = fixture.env;
        memcpy(options.address.host, fixture.host, sizeof(fixture.host));
        cr_assert_eq(listener_open(&options, &liar.listener, &holder_pid), STATUS_OK);
        listener_address(liar.listener, &rpc.address);
        rpc_fixture_client(&rpc, &plain_client);
        rpc_probe_start(&probe, &rpc, RPC_ECHO, BYTES_NONE, 0);
        rpc_probe_wait(&probe);
        cr_assert_eq(probe.status, answers[i].reason == STATUS_OK ? STATUS_OK : STATUS_DISCONNECTED,
            "%s: %s", answers[i].name, status_name(probe.status));
        if (answers[i].reason != STATUS_OK) {
            fixture_run(&fixture, &rpc.is_down);
            cr_assert_eq(rpc.reason, answers[i].reason, "%s", answers[i].name);
        }
        rpc_probe_deinit(&probe);
        rpc_fixture_close_client(&rpc);
        fixture_run(&fixture, &liar.end.is_closed);
        net_end_deinit(&liar.end);
        listener_close(liar.listener, liar_on_closed, &liar);
        fixture_run(&fixture, &liar.is_closed);
        fixture_close_uv(&fixture);
    }
    EXPECT_EVENT("rpc_client.frame_refused");
}
