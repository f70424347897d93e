/* Goal: who is revoked is refused, on a connection that stands as on a new one, and nobody else is;
 * strangers keep no node out of a port. Method: real TLS on both backends. */
#include "net/rpc/revoked.h"

#include <criterion/criterion.h>

#include "base/env_sim/env_sim.h"
#include "base/tests/event_spy.h"
#include "net/proto/enrol.h"
#include "net/tests/rpc_fixture.h"

#define STRANGERS 80

struct port {
    struct rpc_fixture rpc;
    struct net_pki pki;
    struct tls_context *server, *client;
};

static void port_open(struct port *port, struct fixture *fixture, uint32_t connection_limit)
{
    port->rpc = (struct rpc_fixture){ .fixture = fixture };
    net_pki_open(&port->pki, fixture->env);
    port->server = net_context(&port->pki, fixture->env, &(struct net_identity){ .node = 1 });
    port->client = net_context(&port->pki, fixture->client, &(struct net_identity){ .node = 2 });
    rpc_fixture_server(&port->rpc,
        &(struct rpc_server_options){ .tls = port->server, .connection_limit = connection_limit });
}

static void port_connect(struct port *port)
{
    rpc_fixture_client(&port->rpc, &(struct rpc_client_options){ .tls = port->client });
}

static void port_close(struct port *port)
{
    rpc_fixture_close(&port->rpc);
    tls_context_destroy(port->server);
    tls_context_destroy(port->client);
    net_pki_close(&port->pki);
}

NET_SCENARIO(revoked_is_refused)
{
    static struct port port;
    struct revoked revoked = { .mem = fixture->env->mem };
    struct meta_row node = { .table = META_TABLE_NODE, .node.state = META_NODE_LOST };
    uint8_t list[2 * REVOKED_ENTRY_BYTES] = { 0 };
    const struct meta_row cluster = { .table = META_TABLE_CLUSTER,
        .cluster.revoked = { list, sizeof(list) } };
    struct rpc_probe held = { .is_done = false };
    struct meta_answer answer;

    port_open(&port, fixture, 0);
    port_connect(&port);
    net_uuid(2, node.node.uuid.bytes);
    cr_assert_not(revoked_on_row(&revoked, &node));
    net_uuid(3, node.node.uuid.bytes);
    node.node.state = META_NODE_REMOVED;
    cr_assert(revoked_on_row(&revoked, &node));
    cr_assert_not(revoked_on_row(&revoked, &node));
    rpc_probe_start(&held, &port.rpc, RPC_HOLD, BYTES_NONE, 0);
    rpc_fixture_wait_held(&port.rpc, 1);
    revoked_screen(&revoked, port.rpc.server);
    rpc_probe_expect(&port.rpc, RPC_ECHO, BYTES_LITERAL("x"), 20000, STATUS_OK);
    cr_assert_not(held.is_done);

    net_uuid(2, list + REVOKED_ENTRY_BYTES);
    cr_assert(revoked_on_row(&revoked, &cluster));
    revoked_screen(&revoked, port.rpc.server);
    cr_assert_eq(port.rpc.cancel_count, 1);
    rpc_probe_wait(&held);
    cr_assert_eq(held.status, STATUS_UNAUTHENTICATED);
    cr_assert_eq(
        meta_answer_decode(bytes_make(held.answer, held.answer_bytes), &answer), STATUS_OK);
    cr_assert_not_null(memmem(answer.text.base, answer.text.size_bytes, "revoked", 7));
    rpc_probe_deinit(&held);
    rpc_probe_expect(&port.rpc, RPC_ECHO, BYTES_NONE, 20000, STATUS_UNAUTHENTICATED);
    rpc_fixture_close_client(&port.rpc);
    port_connect(&port);
    rpc_probe_expect(&port.rpc, RPC_ECHO, BYTES_NONE, 20000, STATUS_UNAUTHENTICATED);
    port_close(&port);
    revoked_deinit(&revoked);
}

/* The client becomes a compute node that has enrolled. Returns its row. */
static struct meta_row port_enrol(struct port *port, struct env *env)
{
    const uint8_t digest[ENROL_DIGEST_BYTES] = { 2 };
    const struct uuid uuid = enrol_uuid(ENROL_COMPUTE, digest);
    struct tls_issue issue = { .role = TLS_ROLE_COMPUTE, .common_name = "c", .days = 30 };
    char *ca, *pem, *key, error[256];

    net_uuid(1, issue.cluster_uuid);
    memcpy(issue.node_uuid, uuid.bytes, sizeof(uuid.bytes));
    cr_assert_eq(tls_ca_export(port->pki.ca, &ca, NULL), STATUS_OK);
    cr_assert_eq(tls_ca_issue(port->pki.ca, &issue, &pem, &key), STATUS_OK);
    const struct tls_context_options options = { bytes_from_text(pem), bytes_from_text(key),
        bytes_from_text(ca), .verify_internal = true };
    tls_context_destroy(port->client);
    cr_assert_eq(tls_context_create(env, &options, &port->client, error), STATUS_OK);
    mem_free(port->pki.env->mem, ca);
    mem_free(port->pki.env->mem, pem);
    mem_free(port->pki.env->mem, key);
    return (struct meta_row){ .table = META_TABLE_NODE,
        .node = { .uuid = uuid, .role = META_ROLE_COMPUTE, .state = META_NODE_ACTIVE } };
}

static void expect_shut_out(struct port *port)
{
    struct rpc_probe probe = { .is_done = false };

    for (unsigned i = 0; i < 3; i++) { /* on the connection that stands, and on new ones */
        rpc_probe_start(&probe, &port->rpc, RPC_ECHO, BYTES_NONE, 20000);
        rpc_probe_wait(&probe);
        cr_assert(probe.status == STATUS_DISCONNECTED || probe.status == STATUS_UNAVAILABLE, "%s",
            status_name(probe.status));
        rpc_probe_deinit(&probe);
    }
}

Test(net_sim_only, an_enrolled_compute_node_is_let_in_while_it_has_a_row)
{
    static struct fixture fixture;
    static struct port port;
    struct rpc_probe early = { .is_done = false };

    net_fixture_open_sim(&fixture, 1);
    struct revoked revoked = { .mem = fixture.env->mem };
    port_open(&port, &fixture, 0);
    struct meta_row row = port_enrol(&port, fixture.client), gone = row;
    gone.deleted = true;
    revoked_screen(&revoked, port.rpc.server);
    port_connect(&port);

    /* It may be faster than the watch. */
    rpc_probe_start(&early, &port.rpc, RPC_ECHO, BYTES_NONE, 20000);
    cr_assert_not(
        env_sim_run_while_not((struct env_sim_world *)fixture.world, &early.is_done, 500000000u));
    cr_assert_not(revoked_on_row(&revoked, &row));
    rpc_probe_wait(&early);
    cr_assert_eq(early.status, STATUS_OK);
    rpc_probe_deinit(&early);

    cr_assert(revoked_on_row(&revoked, &gone));
    revoked_screen(&revoked, port.rpc.server);
    expect_shut_out(&port);
    cr_assert_eq(revoked.count, 0, "nothing is kept of it");

    /* A watch that was away hears of no deletion. */
    revoked_snapshot_begin(&revoked);
    cr_assert_not(revoked_on_row(&revoked, &row));
    cr_assert_not(revoked_snapshot_end(&revoked));
    rpc_probe_expect(&port.rpc, RPC_ECHO, BYTES_NONE, 20000, STATUS_OK);
    revoked_snapshot_begin(&revoked);
    cr_assert(revoked_snapshot_end(&revoked));
    revoked_screen(&revoked, port.rpc.server);
    expect_shut_out(&port);

    row.node.state = META_NODE_REMOVED;
    cr_assert(revoked_on_row(&revoked, &row));
    rpc_probe_expect(&port.rpc, RPC_ECHO, BYTES_NONE, 20000, STATUS_UNAUTHENTICATED);
    cr_assert(revoked_on_row(&revoked, &gone));
    cr_assert_eq(revoked.count, 0);
    port_close(&port);
    revoked_deinit(&revoked);
    fixture_close_sim(&fixture);
}

/* Connections that never begin a handshake; how many of them were closed when a node had come. */
static unsigned crowd(uint32_t connection_limit)
{
    static struct fixture fixture;
    static struct port port;
    static struct net_end ends[STRANGERS];
    unsigned closed_count = 0;

    net_fixture_open_sim(&fixture, 1);
    port_open(&port, &fixture, connection_limit);
    for (unsigned i = 0; i < STRANGERS; i++) {
        net_end_init(&ends[i], &fixture, fixture.client);
        ends[i].conn = conn_create(&(struct conn_options){ .env = fixture.client,
            .stream = net_connect(&fixture, &port.rpc.address),
            .handlers = &net_end_handlers,
            .context = &ends[i] });
    }
    port_connect(&port);
    rpc_probe_expect(&port.rpc, RPC_ECHO, BYTES_LITERAL("x"), 500, STATUS_OK);
    cr_assert(ends[0].is_closed);
    for (unsigned i = 0; i < STRANGERS; i++)
        closed_count += ends[i].is_closed;
    for (unsigned i = 0; i < STRANGERS; i++) {
        if (ends[i].conn != NULL)
            net_end_close(&ends[i], 0);
        fixture_run(&fixture, &ends[i].is_closed);
        net_end_deinit(&ends[i]);
    }
    port_close(&port);
    fixture_close_sim(&fixture);
    return closed_count;
}

Test(net_sim_only, strangers_keep_no_node_out)
{
    cr_assert_eq(crowd(0), STRANGERS + 1 - 64);
    cr_assert_geq(crowd(8), STRANGERS - 8);
    EXPECT_EVENT("rpc_server.stranger_dropped");
}
