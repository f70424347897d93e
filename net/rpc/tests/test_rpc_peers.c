/* Goal: calls find their node by uuid, an unknown one is answered, a moved one is found at its new
 * address, somebody else at that address is not asked, and closing tells when all is gone. Method:
 * two servers on the simulated network. */
#include <criterion/criterion.h>

#include "base/env_sim/env_sim.h"
#include "net/rpc/rpc_server.h"
#include "net/proto/storage_rpc.h"
#include "net/rpc/rpc_peers.h"
#include "net/tests/net_fixture.h"

#define WAIT_NS 60000000000ull

static const struct uuid first = { { 1 } }, second = { { 2 } };

struct client_fixture {
    struct env_sim_world *world;
    struct env *env;
    struct rpc_server *servers[2];
    struct rpc_peers *client;
    struct tls_context *tls[3]; /* of the servers, ours; NULL: clear */
    struct net_pki pki;
    bool is_done, is_closed;
    enum status status;
    uint8_t answer;
    unsigned ups, downs;
};

static void on_request(struct rpc_request *request, void *context)
{
    rpc_request_answer(request, STATUS_OK, bytes_make(context, 1));
}

static void on_state(UNUSED struct uuid node, bool is_up, void *context)
{
    struct client_fixture *fixture = (struct client_fixture *)context;

    fixture->ups += is_up;
    fixture->downs += !is_up;
}

static void on_done(struct rpc_call *call)
{
    struct client_fixture *fixture = (struct client_fixture *)call->context;

    fixture->is_done = true;
    fixture->status = call->status;
    fixture->answer = call->answer.size_bytes == 1 ? call->answer.base[0] : 0;
}

static void on_closed(void *context)
{
    ((struct client_fixture *)context)->is_closed = true;
}

static void client_fixture_open(struct client_fixture *fixture, uint64_t seed, bool is_secure)
{
    static uint8_t names[2] = { 'a', 'b' };
    struct env_sim_options sim;

    memset(fixture, 0, sizeof(*fixture));
    env_sim_options_default(&sim, seed);
    fixture->world = env_sim_create(&sim);
    for (unsigned i = 0; i < 2; i++) {
        struct env_sim_node *node = env_sim_node_add(fixture->world, i == 0 ? "a" : "b");
        struct rpc_server_options options = { .env = env_sim_node_start(node),
            .address = { .host = { (char)names[i] }, .port = 9711 } };
        const struct net_identity storage = { .role = TLS_ROLE_STORAGE };

        if (is_secure && i == 0)
            net_pki_open(&fixture->pki, options.env);
        if (is_secure)
            options.tls = fixture->tls[i] = net_context(&fixture->pki, options.env, &storage);
        net_uuid(1, options.cluster_uuid);
        cr_assert_eq(rpc_server_open(&options, &fixture->servers[i], NULL), STATUS_OK);
        rpc_server_handle(fixture->servers[i], STORAGE_READ, UINT32_MAX, on_request, &names[i]);
    }
    fixture->env = env_sim_node_start(env_sim_node_add(fixture->world, "c"));
    struct rpc_peers_options options = {
        .env = fixture->env, .role = TLS_ROLE_STORAGE, .on_state = on_state, .context = fixture
    };
    const struct net_identity compute = { .role = TLS_ROLE_COMPUTE };

    net_uuid(1, options.cluster.bytes);
    if (is_secure)
        options.tls = fixture->tls[2] = net_context(&fixture->pki, fixture->env, &compute);
    fixture->client = rpc_peers_create(&options);
}

/* The servers' connections too, so that what is left is a leak. */
static void client_fixture_close(struct client_fixture *fixture)
{
    rpc_peers_close(fixture->client, on_closed, fixture);
    cr_assert(env_sim_run_while_not(fixture->world, &fixture->is_closed, WAIT_NS));
    for (unsigned i = 0; i < 2; i++) {
        fixture->is_closed = false;
        rpc_server_close(fixture->servers[i], on_closed, fixture);
        cr_assert(env_sim_run_while_not(fixture->world, &fixture->is_closed, WAIT_NS));
    }
    for (unsigned i = 0; i < 3 && fixture->tls[i] != NULL; i++)
        tls_context_destroy(fixture->tls[i]);
    if (fixture->tls[0] != NULL)
        net_pki_close(&fixture->pki);
    env_sim_destroy(fixture->world);
}

static enum status ask(struct client_fixture *fixture, struct uuid node)
{
    struct rpc_call call = { .method = STORAGE_READ,
        .deadline_ns = env_now_ns(fixture->env) + 2000000000u,
        .done = on_done,
        .context = fixture };

    fixture->is_done = false;
    rpc_peers_call(fixture->client, node, &call);
    cr_assert_not(fixture->is_done, "never inside the call");
    cr_assert(env_sim_run_while_not(fixture->world, &fixture->is_done, WAIT_NS));
    return fixture->status;
}

Test(rpc_peers, finds_nodes_by_uuid)
{
    static struct client_fixture fixture;
    struct env_address a = { .host = "a", .port = 9711 }, b = { .host = "b", .port = 9711 };

    client_fixture_open(&fixture, 1, false);
    cr_assert_eq(ask(&fixture, first), STATUS_UNAVAILABLE);
    rpc_peers_node(fixture.client, first, &a);
    rpc_peers_node(fixture.client, second, &b);
    cr_assert_eq(ask(&fixture, first), STATUS_OK);
    cr_assert_eq(fixture.answer, 'a');
    cr_assert_eq(ask(&fixture, second), STATUS_OK);
    cr_assert_eq(fixture.answer, 'b');
    cr_assert(rpc_peers_is_up(fixture.client, first));
    cr_assert_eq(fixture.ups, 2);
    rpc_peers_node(fixture.client, first, &a); /* the same: nothing happens */
    cr_assert(rpc_peers_is_up(fixture.client, first));
    rpc_peers_node(fixture.client, first, &b); /* it moved */
    cr_assert_eq(ask(&fixture, first), STATUS_OK);
    cr_assert_eq(fixture.answer, 'b');
    client_fixture_close(&fixture);
}

/* The certificate says who is at an address: nobody else is asked, or believed. */
Test(rpc_peers, another_nodes_identity)
{
    static struct client_fixture fixture;
    struct env_address a = { .host = "a", .port = 9711 };
    struct uuid true_one; /* that all certificates of the fixture name */

    net_uuid(7, true_one.bytes);
    client_fixture_open(&fixture, 3, true);
    rpc_peers_node(fixture.client, first, &a);
    cr_assert_eq(ask(&fixture, first), STATUS_UNAVAILABLE, "%s", status_name(fixture.status));
    cr_assert_not(rpc_peers_is_up(fixture.client, first));
    cr_assert_eq(fixture.ups, 0);
    rpc_peers_node(fixture.client, true_one, &a);
    cr_assert_eq(ask(&fixture, true_one), STATUS_OK);
    cr_assert_eq(fixture.answer, 'a');
    client_fixture_close(&fixture);
}

/* One that was removed comes back never: it is remembered, and not tried for ever. */
Test(rpc_peers, a_removed_node_is_left_alone)
{
    static struct client_fixture fixture;
    struct env_address a = { .host = "a", .port = 9711 }, nobody = { .host = "a", .port = 1 };

    client_fixture_open(&fixture, 4, false);
    rpc_peers_node(fixture.client, first, &nobody);
    rpc_peers_node(fixture.client, second, &a);
    env_sim_run_until(fixture.world, env_sim_now_ns(fixture.world) + 5000000000u);
    cr_assert_gt(fixture.downs, 3, "it may come back");
    rpc_peers_remove(fixture.client, first);
    rpc_peers_remove(fixture.client, second); /* by mistake: it is there */
    fixture.downs = 0;
    env_sim_run_until(fixture.world, env_sim_now_ns(fixture.world) + 5000000000u);
    cr_assert_eq(fixture.downs, 0);
    rpc_peers_node(fixture.client, first, &nobody); /* its row comes again with each snapshot */
    rpc_peers_remove(fixture.client, first);
    cr_assert(rpc_peers_is_removed(fixture.client, first));
    cr_assert_eq(ask(&fixture, first), STATUS_UNAVAILABLE);
    cr_assert_eq(ask(&fixture, second), STATUS_OK);
    cr_assert_eq(fixture.downs, 0);
    client_fixture_close(&fixture);
}

static void on_done_close(struct rpc_call *call)
{
    struct client_fixture *fixture = (struct client_fixture *)call->context;

    rpc_peers_close(fixture->client, on_closed, fixture);
}

/* The peers outlive the callback, and end once. */
Test(rpc_peers, closed_inside_the_answer_for_an_unknown_node)
{
    static struct client_fixture fixture;
    struct rpc_call call = { .method = STORAGE_READ, .done = on_done_close, .context = &fixture };

    client_fixture_open(&fixture, 5, false);
    rpc_peers_call(fixture.client, first, &call);
    cr_assert(env_sim_run_while_not(fixture.world, &fixture.is_closed, WAIT_NS));
    fixture.is_closed = false;
    env_sim_run_until(fixture.world, env_sim_now_ns(fixture.world) + 100000000u);
    cr_assert_not(fixture.is_closed);
    fixture.client = rpc_peers_create(&(struct rpc_peers_options){ .env = fixture.env });
    client_fixture_close(&fixture);
}

/* A cancelled call is not called back, known node or not; closing ends what is left. */
Test(rpc_peers, cancel_and_close)
{
    static struct client_fixture fixture;
    struct env_address a = { .host = "a", .port = 9711 };
    struct rpc_call known = { .method = STORAGE_READ, .done = on_done, .context = &fixture };
    struct rpc_call unknown = known, left = known;

    client_fixture_open(&fixture, 2, false);
    rpc_peers_node(fixture.client, first, &a);
    known.deadline_ns = unknown.deadline_ns = left.deadline_ns =
        env_now_ns(fixture.env) + 2000000000u;
    rpc_peers_call(fixture.client, first, &known);
    rpc_peers_call(fixture.client, second, &unknown);
    rpc_peers_cancel(fixture.client, &known);
    rpc_peers_cancel(fixture.client, &unknown);
    env_sim_run_until(fixture.world, env_sim_now_ns(fixture.world) + 100000000u);
    cr_assert_not(fixture.is_done);
    rpc_peers_call(fixture.client, second, &left);
    client_fixture_close(&fixture);
    cr_assert(fixture.is_done);
}
