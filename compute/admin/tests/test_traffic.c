/* Goal: traffic is summed over all nodes, belongs to one instance, and leaves each window after its
 * time. Method: two compute nodes in simulated time, whose counters the test raises. */
#include "compute/admin/traffic.h"

#include <criterion/criterion.h>

#include "compute/tests/compute_fixture.h"

static const struct topic_id orders = { 101 };
static struct compute_fixture r;
static bool is_done;

static void begin(void)
{
    compute_fixture_config(&r);
    compute_fixture_open(&r, 6);
    compute_fixture_format(FORMAT_CLASSIC);
    compute_fixture_second(&r);
    compute_fixture_shard(&r, 12, CR_SECOND, CR_SECOND);
    compute_fixture_run_ms(&r, 300);
}

static void end(void)
{
    compute_fixture_close(&r);
}

/* Group 0 sends. */
static void count(struct compute_node *node, uint64_t group, unsigned message_count)
{
    const struct record_message message = { .body = BYTES_LITERAL("ten bytes.") };

    for (unsigned i = 0; i < message_count; i++) {
        if (group == 0)
            metering_sent(node->metering, orders, &message, 1);
        else
            metering_received(node->metering, orders, (struct group_id){ group }, &message, 1);
    }
}

static void on_done(UNUSED struct traffic_query *op)
{
    is_done = true;
}

static struct traffic_figures query(uint64_t instance, uint64_t topic, uint64_t group)
{
    struct traffic_query op = { .filter = { { instance }, { topic }, { group } }, .done = on_done };

    is_done = false;
    traffic_query_submit(r.node->traffic, &op);
    fixture_run(&r.fixture, &is_done);
    return op.figures;
}

Test(admin_traffic, is_summed_over_nodes_and_filtered, .init = begin, .fini = end)
{
    count(r.node, 0, 3);
    count(r.second.node, 0, 4);
    count(r.node, 201, 1);
    count(r.second.node, 202, 5);
    struct traffic_figures all = query(1, 0, 0);
    cr_expect_eq(all.sent.messages[TRAFFIC_DAY].total, 7);
    cr_expect_eq(all.sent.bytes[TRAFFIC_MINUTE].total, 70);
    cr_expect_eq(all.received.messages[TRAFFIC_DAY].total, 6);
    cr_expect_eq(query(1, orders.value, 202).received.messages[TRAFFIC_DAY].total, 5);
    cr_expect_eq(query(1, orders.value + 1, 0).sent.messages[TRAFFIC_DAY].total, 0);
    cr_expect_eq(query(2, 0, 0).sent.messages[TRAFFIC_DAY].total, 0);
    cr_expect_eq(query(2, orders.value, 0).sent.messages[TRAFFIC_DAY].total, 0);
}

Test(admin_traffic, leaves_a_window_after_its_time, .init = begin, .fini = end)
{
    for (unsigned second = 0; second < 90; second++) {
        count(r.node, 0, 100);
        compute_fixture_run_ms(&r, 1000);
    }
    struct traffic_flow sent = query(1, 0, 0).sent;
    cr_expect_geq(sent.messages[TRAFFIC_MINUTE].total, 5500);
    cr_expect_leq(sent.messages[TRAFFIC_MINUTE].total, 7500);
    cr_expect_geq(sent.messages[TRAFFIC_MINUTE].per_1000_s, 98000);
    cr_expect_leq(sent.messages[TRAFFIC_MINUTE].per_1000_s, 102000);
    compute_fixture_run_ms(&r, 30000);
    sent = query(1, 0, 0).sent;
    cr_expect_eq(sent.messages[TRAFFIC_TEN_SECONDS].total, 0);
    cr_expect_gt(sent.messages[TRAFFIC_MINUTE].total, 0);
    compute_fixture_run_ms(&r, 50000);
    sent = query(1, 0, 0).sent;
    cr_expect_eq(sent.messages[TRAFFIC_MINUTE].per_1000_s, 0);
    cr_expect_eq(sent.messages[TRAFFIC_HOUR].total, 9000);
    cr_expect_eq(sent.messages[TRAFFIC_SINCE_START].total, 9000);
    compute_fixture_run_ms(&r, 1200000);
    count(r.node, 0, 7);
    compute_fixture_run_ms(&r, 90000);
    sent = query(1, 0, 0).sent;
    cr_expect_eq(sent.messages[TRAFFIC_MINUTE].total, 0);
    cr_expect_eq(sent.bytes[TRAFFIC_TEN_MINUTES].total, 70);
    cr_expect_eq(sent.messages[TRAFFIC_HOUR].total, 9007);
}
