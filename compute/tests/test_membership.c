/* A node that leaves: its shards go first, then it forwards for a while; and whoever nobody can
 * take over from goes at once. */
#include "compute/membership.h"

#include <criterion/criterion.h>

#include "compute/ownership.h"
#include "compute/tests/compute_fixture.h"

#define SHARD_ONE 12 /* of topic `one` */

static struct compute_fixture r;
static struct asked asked;

static void open_fixture(void)
{
    compute_fixture_config(&r);
    r.config.linger_min_ms = 2000;
    r.config.linger_idle_ms = 1000;
    compute_fixture_open(&r, 8);
}

static uint64_t stop_ms(void)
{
    uint64_t before_ms = compute_fixture_now_ms(&r);

    fixture_run(&r.fixture, &r.is_stopped);
    return compute_fixture_now_ms(&r) - before_ms;
}

static void give_all_to_second(void)
{
    for (uint64_t id = 11; id < 11 + CR_SHARDS; id++)
        compute_fixture_shard(&r, id, CR_SECOND, CR_SECOND);
    struct meta_row row = { .table = META_TABLE_SHARD,
        .shard = { .id = { 21 }, .instance = { 2 }, .epoch = 9 } };
    net_uuid(CR_SECOND, row.shard.desired.bytes);
    fake_meta_put(&row);
}

Test(membership, alone_it_goes_at_once, .init = open_fixture)
{
    compute_node_stop(r.node);
    cr_assert_leq(stop_ms(), 1500);
    cr_assert_eq(r.stop_reason, STATUS_OK);
    compute_fixture_close(&r);
}

/* Requests at the leaving node are answered until its end, none of them fails; it is in no route.
 */
Test(membership, it_hands_over_and_forwards, .init = open_fixture)
{
    V2(QueryRouteRequest) query = V2_INIT(QUERY_ROUTE_REQUEST);

    compute_fixture_second(&r);
    query.topic = make_resource(&r, "one");
    compute_node_stop(r.node);
    compute_fixture_run_ms(&r, 50);
    cr_assert(membership_is_leaving(r.node->membership));
    cr_assert_eq(send_one(&r, "one", "x"), 0); /* still here */
    give_all_to_second();
    compute_fixture_run_ms(&r, 300);
    cr_assert_eq(ownership_count(r.node->ownership), 0);
    for (int64_t i = 1; i < 8; i++) { /* 2.8 s: longer than linger-min */
        cr_assert_eq(send_one(&r, "one", "x"), i);
        compute_fixture_run_ms(&r, 400);
    }
    cr_assert(!r.is_stopped);
    ask(&r, &asked, "QueryRoute", &query.base);
    V2(QueryRouteResponse) *route = (V2(QueryRouteResponse) *)asked_unpack(
        &asked, 0, &apache__rocketmq__v2__query_route_response__descriptor);
    cr_assert_eq(route->n_message_queues, 1);
    cr_assert_str_eq(route->message_queues[0]->broker->endpoints->addresses[0]->host, "n3");
    uint64_t lingered_ms = stop_ms(); /* nobody asks any more */
    cr_assert_geq(lingered_ms, 500);
    cr_assert_leq(lingered_ms, 3000);
    compute_fixture_close(&r);
}

/* The second good-bye is an order; and when the last of the others goes too, there is nobody to
 * forward to. */
Test(membership, it_does_not_linger_for_nothing, .init = open_fixture)
{
    struct meta_row row = { .table = META_TABLE_NODE };

    compute_fixture_second(&r);
    compute_node_stop(r.node);
    give_all_to_second();
    compute_fixture_run_ms(&r, 500);
    cr_assert(!r.is_stopped);
    const struct view_node *other = cluster_view_live_compute(r.node->view, r.node->self.uuid);
    row.node = (struct meta_node){ .uuid = other->uuid,
        .id = other->id,
        .role = META_ROLE_COMPUTE,
        .state = META_NODE_DRAINING,
        .incarnation = other->incarnation,
        .name = BYTES_LITERAL("compute-2"),
        .rpc = BYTES_LITERAL("n3:9721"),
        .advertise = BYTES_LITERAL("n3:8081") };
    fake_meta_put(&row);
    cr_assert_leq(stop_ms(), 1500);
    compute_fixture_close(&r);
}

Test(membership, told_twice_it_goes, .init = open_fixture)
{
    compute_fixture_second(&r);
    compute_node_stop(r.node);
    give_all_to_second();
    compute_fixture_run_ms(&r, 500);
    cr_assert(!r.is_stopped);
    compute_node_stop(r.node);
    cr_assert_leq(stop_ms(), 1500);
    compute_fixture_close(&r);
}

/* Meta says nothing: it goes with what it has. */
Test(membership, meta_is_silent, .init = open_fixture)
{
    compute_fixture_second(&r);
    fake_meta.is_silent = true;
    compute_node_stop(r.node);
    cr_assert_leq(stop_ms(), 3000);
    fake_meta.is_silent = false;
    compute_fixture_close(&r);
}

/* Meta takes it for lost while it leaves: it still sees where its shards went, and forwards. */
Test(membership, forgotten_while_it_leaves, .init = open_fixture)
{
    compute_fixture_second(&r);
    compute_node_stop(r.node);
    compute_fixture_run_ms(&r, 50);
    cr_assert(membership_is_leaving(r.node->membership));
    fake_meta.forgotten = r.node->self.uuid;
    compute_fixture_run_ms(&r, 1500);
    give_all_to_second();
    compute_fixture_run_ms(&r, 300);
    cr_expect_eq(ownership_count(r.node->ownership), 0);
    cr_expect_eq(send_one(&r, "one", "x"), 0);
    cr_expect_leq(stop_ms(), 4000);
    fake_meta.forgotten = (struct uuid){ 0 };
    compute_fixture_close(&r);
}

/* Meta took this life for lost, and dies before it is registered anew: what the node has goes on,
 * and so do the renewals for its clients. */
Test(membership, forgotten_and_then_alone, .init = open_fixture)
{
    cr_assert_eq(send_one(&r, "one", "x"), 0);
    fake_meta.forgets_node = true;
    for (unsigned ms = 0; ms < 5000 && fake_meta.register_count < 2; ms++)
        compute_fixture_run_ms(&r, 1);
    cr_assert_eq(fake_meta.register_count, 2);
    fake_meta.is_silent = true;
    compute_fixture_run_ms(&r, 3000);
    cr_expect(r.node->self.is_registered);
    cr_expect_eq(send_one(&r, "one", "x"), 1);
    fake_meta.is_silent = fake_meta.forgets_node = false;
    compute_fixture_close(&r);
}

static void put_node(uint8_t byte, enum meta_node_state state, uint64_t incarnation)
{
    struct meta_row row = { .table = META_TABLE_NODE,
        .node = {
            .role = META_ROLE_COMPUTE, .state = (uint8_t)state, .incarnation = incarnation } };

    net_uuid(byte, row.node.uuid.bytes);
    fake_meta_put(&row);
}

/* A drain comes as a row. The node keeps its shards while nobody can take them, and then it leaves
 * as after a signal. */
Test(membership, an_operator_drains_it, .init = open_fixture)
{
    put_node(9, META_NODE_ACTIVE, 1);
    put_node(CR_NODE, META_NODE_DRAINING, r.node->self.incarnation + 1); /* of another life */
    compute_fixture_run_ms(&r, 300);
    cr_assert(!membership_is_leaving(r.node->membership));
    put_node(CR_NODE, META_NODE_DRAINING, r.node->self.incarnation);
    compute_fixture_run_ms(&r, 300);
    cr_assert(membership_is_leaving(r.node->membership));
    cr_assert(membership_is_drained(r.node->membership));
    put_node(9, META_NODE_LOST, 1);
    compute_fixture_run_ms(&r, 20000);
    cr_assert_eq(send_one(&r, "one", "x"), 0);
    compute_fixture_second(&r);
    give_all_to_second();
    compute_fixture_run_ms(&r, 300);
    cr_assert_eq(send_one(&r, "one", "x"), 1);
    cr_assert_geq(stop_ms(), 1000);
    cr_assert_eq(r.stop_reason, STATUS_OK);
    compute_fixture_close(&r);
}

static void put_surplus(void)
{
    struct meta_row row = { .table = META_TABLE_NODE,
        .node = { .role = META_ROLE_COMPUTE,
            .state = META_NODE_DRAINING,
            .incarnation = r.node->self.incarnation,
            .surplus = META_SURPLUS_FORWARDS } };

    net_uuid(CR_NODE, row.node.uuid.bytes);
    fake_meta_put(&row);
}

/* The time of lingering begins when it owns nothing, anew after it was taken back, and lasts while
 * clients use it. It is not spent twice. */
Test(membership, a_surplus_node_lingers_as_a_member, .init = open_fixture)
{
    compute_fixture_second(&r);
    put_surplus();
    compute_fixture_run_ms(&r, 5000);
    give_all_to_second();
    compute_fixture_run_ms(&r, 1500);
    put_node(CR_NODE, META_NODE_ACTIVE, r.node->self.incarnation);
    compute_fixture_run_ms(&r, 5000);
    cr_assert_not(membership_is_surplus(r.node->membership));
    put_surplus();
    for (unsigned i = 0; i < 10; i++) {
        compute_fixture_run_ms(&r, 500);
        cr_assert_eq(send_one(&r, "one", "x"), i);
    }
    cr_assert_not(membership_is_leaving(r.node->membership));
    uint64_t ms = stop_ms();
    cr_assert(ms >= 900 && ms < 2500, "%llu", (unsigned long long)ms);
    cr_assert(
        membership_is_surplus(r.node->membership) && !membership_is_drained(r.node->membership));
    compute_fixture_close(&r);
}

static void receive_at_surplus_node(bool is_push)
{
    V2(ReceiveMessageRequest) *request = make_receive(&r, "one", "g", 1);

    r.config.linger_max_ms = 25000;
    compute_fixture_second(&r);
    give_all_to_second();
    compute_fixture_run_ms(&r, 300);
    cr_assert_eq(send_one(&r, "one", "x"), 0);
    request->auto_renew = is_push;
    request->invisible_duration = make_duration(&r, 15000);
    ask(&r, &asked, "ReceiveMessage", &request->base);
    cr_assert_eq(asked_code(&asked, 0), 20000);
    put_surplus();
}

/* Its clients acknowledge here, however long they work. */
Test(membership, a_surplus_node_outlasts_the_invisible_time, .init = open_fixture)
{
    receive_at_surplus_node(false);
    uint64_t ms = stop_ms();
    cr_assert(ms >= 14500 && ms < 17000, "%llu", (unsigned long long)ms);
    compute_fixture_close(&r);
}

Test(membership, a_surplus_node_waits_for_a_push_consumer_but_not_for_ever, .init = open_fixture)
{
    receive_at_surplus_node(true);
    uint64_t ms = stop_ms();
    cr_assert(ms >= 25000 && ms < 27000, "%llu", (unsigned long long)ms);
    compute_fixture_close(&r);
}
