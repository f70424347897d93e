/* Goal: calls find their node by uuid, an unknown one is answered, a moved one is found at its new
 * address, somebody else at that address is not asked, and closing tells when all is gone. Method:
 * two servers on the simulated network. */
#include <criterion/criterion.h>

#include "base/env_sim/env_sim.h"
#include "net/rpc_server.h"
#include "net/stub_storage.h"
#include "net/tests/net_room.h"

#define WAIT_NS 60000000000ull

static const struct uuid first = { { 1 } }, second = { { 2 } };

struct stub_room {
    struct env_sim_world *world;
    struct env *env;
    struct rpc_server *servers[2];
    struct stub_storage *stub;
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
    struct stub_room *room = (struct stub_room *)context;

    room->ups += is_up;
    room->downs += !is_up;
}

static void on_done(struct rpc_call *call)
{
    struct stub_room *room = (struct stub_room *)call->context;

    room->is_done = true;
    room->status = call->status;
    room->answer = call->answer.size_bytes == 1 ? call->answer.base[0] : 0;
}

static void on_closed(void *context)
{
    ((struct stub_room *)context)->is_closed = true;
}

static void stub_room_open(struct stub_room *room, uint64_t seed, bool is_secure)
{
    static uint8_t names[2] = { 'a', 'b' };
    struct env_sim_options sim;

    memset(room, 0, sizeof(*room));
    env_sim_options_default(&sim, seed);
    room->world = env_sim_create(&sim);
    for (unsigned i = 0; i < 2; i++) {
        struct env_sim_node *node = env_sim_node_add(room->world, i == 0 ? "a" : "b");
        struct rpc_server_options options = { .env = env_sim_node_start(node),
            .address = { .host = { (char)names[i] }, .port = 9711 } };
        const struct net_identity storage = { .role = TLS_ROLE_STORAGE };

        if (is_secure && i == 0)
            net_pki_open(&room->pki, options.env);
        if (is_secure)
            options.tls = room->tls[i] = net_context(&room->pki, options.env, &storage);
        net_uuid(1, options.cluster_uuid);
        cr_assert_eq(rpc_server_open(&options, &room->servers[i], NULL), STATUS_OK);
        rpc_server_handle(room->servers[i], STORAGE_READ, UINT32_MAX, on_request, &names[i]);
    }
    room->env = env_sim_node_start(env_sim_node_add(room->world, "c"));
    struct stub_storage_options options = {
        .env = room->env, .on_state = on_state, .context = room
    };
    const struct net_identity compute = { .role = TLS_ROLE_COMPUTE };

    net_uuid(1, options.cluster.bytes);
    if (is_secure)
        options.tls = room->tls[2] = net_context(&room->pki, room->env, &compute);
    room->stub = stub_storage_create(&options);
}

/* The servers' connections too, so that what is left is a leak. */
static void stub_room_close(struct stub_room *room)
{
    stub_storage_close(room->stub, on_closed, room);
    cr_assert(env_sim_run_while_not(room->world, &room->is_closed, WAIT_NS));
    for (unsigned i = 0; i < 2; i++) {
        room->is_closed = false;
        rpc_server_close(room->servers[i], on_closed, room);
        cr_assert(env_sim_run_while_not(room->world, &room->is_closed, WAIT_NS));
    }
    for (unsigned i = 0; i < 3 && room->tls[i] != NULL; i++)
        tls_context_destroy(room->tls[i]);
    if (room->tls[0] != NULL)
        net_pki_close(&room->pki);
    env_sim_destroy(room->world);
}

static enum status ask(struct stub_room *room, struct uuid node)
{
    struct rpc_call call = { .method = STORAGE_READ,
        .deadline_ns = env_now_ns(room->env) + 2000000000u,
        .done = on_done,
        .context = room };

    room->is_done = false;
    stub_storage_call(room->stub, node, &call);
    cr_assert_not(room->is_done, "never inside the call");
    cr_assert(env_sim_run_while_not(room->world, &room->is_done, WAIT_NS));
    return room->status;
}

Test(stub_storage, finds_nodes_by_uuid)
{
    static struct stub_room room;
    struct env_address a = { .host = "a", .port = 9711 }, b = { .host = "b", .port = 9711 };

    stub_room_open(&room, 1, false);
    cr_assert_eq(ask(&room, first), STATUS_UNAVAILABLE);
    stub_storage_node(room.stub, first, &a);
    stub_storage_node(room.stub, second, &b);
    cr_assert_eq(ask(&room, first), STATUS_OK);
    cr_assert_eq(room.answer, 'a');
    cr_assert_eq(ask(&room, second), STATUS_OK);
    cr_assert_eq(room.answer, 'b');
    cr_assert(stub_storage_is_up(room.stub, first));
    cr_assert_eq(room.ups, 2);
    stub_storage_node(room.stub, first, &a); /* the same: nothing happens */
    cr_assert(stub_storage_is_up(room.stub, first));
    stub_storage_node(room.stub, first, &b); /* it moved */
    cr_assert_eq(ask(&room, first), STATUS_OK);
    cr_assert_eq(room.answer, 'b');
    stub_room_close(&room);
}

/* The certificate says who is at an address: nobody else is asked, or believed. */
Test(stub_storage, another_nodes_identity)
{
    static struct stub_room room;
    struct env_address a = { .host = "a", .port = 9711 };
    struct uuid true_one; /* that all certificates of the room name */

    net_uuid(7, true_one.bytes);
    stub_room_open(&room, 3, true);
    stub_storage_node(room.stub, first, &a);
    cr_assert_eq(ask(&room, first), STATUS_UNAVAILABLE, "%s", status_name(room.status));
    cr_assert_not(stub_storage_is_up(room.stub, first));
    cr_assert_eq(room.ups, 0);
    stub_storage_node(room.stub, true_one, &a);
    cr_assert_eq(ask(&room, true_one), STATUS_OK);
    cr_assert_eq(room.answer, 'a');
    stub_room_close(&room);
}

/* One that was removed comes back never: it is remembered, and not tried for ever. */
Test(stub_storage, a_removed_node_is_left_alone)
{
    static struct stub_room room;
    struct env_address a = { .host = "a", .port = 9711 }, nobody = { .host = "a", .port = 1 };

    stub_room_open(&room, 4, false);
    stub_storage_node(room.stub, first, &nobody);
    stub_storage_node(room.stub, second, &a);
    env_sim_run_until(room.world, env_sim_now_ns(room.world) + 5000000000u);
    cr_assert_gt(room.downs, 3, "it may come back");
    stub_storage_remove(room.stub, first);
    stub_storage_remove(room.stub, second); /* by mistake: it is there */
    room.downs = 0;
    env_sim_run_until(room.world, env_sim_now_ns(room.world) + 5000000000u);
    cr_assert_eq(room.downs, 0);
    stub_storage_node(room.stub, first, &nobody); /* its row comes again with each snapshot */
    stub_storage_remove(room.stub, first);
    cr_assert(stub_storage_is_removed(room.stub, first));
    cr_assert_eq(ask(&room, first), STATUS_UNAVAILABLE);
    cr_assert_eq(ask(&room, second), STATUS_OK);
    cr_assert_eq(room.downs, 0);
    stub_room_close(&room);
}

/* A cancelled call is not called back, known node or not; closing ends what is left. */
Test(stub_storage, cancel_and_close)
{
    static struct stub_room room;
    struct env_address a = { .host = "a", .port = 9711 };
    struct rpc_call known = { .method = STORAGE_READ, .done = on_done, .context = &room };
    struct rpc_call unknown = known, left = known;

    stub_room_open(&room, 2, false);
    stub_storage_node(room.stub, first, &a);
    known.deadline_ns = unknown.deadline_ns = left.deadline_ns = env_now_ns(room.env) + 2000000000u;
    stub_storage_call(room.stub, first, &known);
    stub_storage_call(room.stub, second, &unknown);
    stub_storage_cancel(room.stub, first, &known);
    stub_storage_cancel(room.stub, second, &unknown);
    env_sim_run_until(room.world, env_sim_now_ns(room.world) + 100000000u);
    cr_assert_not(room.is_done);
    stub_storage_call(room.stub, second, &left);
    stub_room_close(&room);
    cr_assert(room.is_done);
}
