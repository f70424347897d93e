/* Goal: a sleeping shard keeps its series, its ages grow, one node shows it, and a scrape wakes
 * nothing. Method: rows with snapshots, put by the test. */
#include "compute/monitoring/sleep_gauges.h"

#include <criterion/criterion.h>

#include "compute/tests/compute_fixture.h"
#include "net/proto/sleep.h"

#define OF_G  "instance_id=\"default\",topic=\"orders\",consumer_group=\"g\"} "
#define TOPIC 150

static struct compute_fixture r;

static uint64_t scrape(const char *name, const char *end)
{
    return compute_fixture_scrape(&r, name, end);
}

static void fall_asleep(struct sleep_group pair)
{
    compute_fixture_config(&r);
    compute_fixture_open(&r, 1);
    struct bill_buffer gauges = { .mem = r.node->env->mem };
    struct sleep_gauges head = { cluster_view_time_ms(r.node->view), 0, 2, 60000, 0 };
    struct sleep_topic topic = { TOPIC, 0, 2 };

    compute_fixture_topic("mine", TOPIC, META_TOPIC_TRANSACTION, META_PERM_READ_WRITE, 4);
    BILL_PUT(&gauges, BILL_GAUGES, head);
    BILL_PUT(&gauges, BILL_GAUGES_TOPIC, topic);
    BILL_PUT(&gauges, BILL_GAUGES_GROUP, pair);
    for (uint32_t k = 0; k < CR_SHARDS; k++)
        fake_meta_put(&(struct meta_row){ .table = META_TABLE_SHARD,
            .shard = { .id = { 11 + k },
                .instance = { 1 },
                .number = k,
                .is_asleep = true,
                .gauges = bill_buffer_bytes(&gauges) } });
    bill_buffer_free(&gauges);
    compute_fixture_run_ms(&r, 10000);
}

static void expect_seconds(const char *name, uint64_t seconds)
{
    uint64_t ms = scrape(name, OF_G);

    cr_expect_eq((ms + 500) / 1000, seconds, "%s: %lu", name, ms);
}

Test(sleep_gauges, lag_stays_and_ages_grow)
{
    fall_asleep((struct sleep_group){ 101, 201, 50, 7000, 3000, 0, 0, 0, 0 });
    cr_expect_eq(scrape("rocketmq_consumer_lag_messages{", OF_G), 50 * CR_SHARDS);
    expect_seconds("rocketmq_consumer_lag_latency{", 17);
    expect_seconds("rocketmq_consumer_queueing_latency{", 13);
    cr_expect_eq(scrape("rocketmq_half_messages{", "topic=\"mine\"} "), 2 * CR_SHARDS);
    cr_expect_eq(scrape("rocketmq_broker_permission{", "instance_id=\"default\"} "), 6);
    for (unsigned i = 0; i < 2; i++) {
        compute_node_on_scrape(r.node);
        cr_expect_eq(r.node->metrics.transaction_open_count, 2 * CR_SHARDS);
        cr_expect(r.node->metrics.transaction_oldest_s >= 69);
    }
    compute_fixture_run_ms(&r, 1000);
    cr_expect_eq(fake_meta.wake_count, 0);
    compute_fixture_close(&r);
}

/* The consumers died with their messages: the alert has to fire for those, too. */
Test(sleep_gauges, deliveries_become_ready)
{
    fall_asleep((struct sleep_group){ 101, 201, 0, 0, 0, 5, 15000, 55000, 0 });
    cr_expect_eq(scrape("rocketmq_consumer_inflight_messages{", OF_G), 5 * CR_SHARDS);
    expect_seconds("rocketmq_consumer_queueing_latency{", 0);
    compute_fixture_run_ms(&r, 30000);
    cr_expect_eq(scrape("rocketmq_consumer_ready_messages{", OF_G), 3 * CR_SHARDS);
    expect_seconds("rocketmq_consumer_queueing_latency{", 25);
    compute_fixture_run_ms(&r, 30000);
    cr_expect_eq(scrape("rocketmq_consumer_inflight_messages{", OF_G), 0);
    cr_expect_eq(scrape("rocketmq_consumer_lag_messages{", OF_G), 5 * CR_SHARDS);
    compute_fixture_close(&r);
}

static uint32_t listed_count(struct compute_node *node)
{
    struct sleep_gauges_shards list = { 0 };
    uint32_t count = 0;

    sleep_gauges_list(&node->monitoring, &list);
    for (uint32_t i = 0; i < list.count; i++)
        count += list.ids[i].value < 11 + CR_SHARDS;
    sleep_gauges_list_free(&node->monitoring, &list);
    return count;
}

Test(sleep_gauges, one_node_shows_it)
{
    fall_asleep((struct sleep_group){ 101, 201, 50, 0, 0, 0, 0, 0, 0 });
    compute_fixture_second(&r);
    compute_fixture_run_ms(&r, 1000);
    cr_expect_eq(listed_count(r.node) + listed_count(r.second.node), CR_SHARDS);
    compute_fixture_close(&r);
}
