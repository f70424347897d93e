/* Goal: lag is summed over a node's shards under RocketMQ's names, and the counter of dead letters
 * does not fall when a shard leaves. Method: shards that say what the test wants, and a scrape. */
#include "compute/monitoring/group_metrics.h"

#include <criterion/criterion.h>

#include "base/metrics.h"
#include "compute/ownership.h"
#include "compute/tests/compute_fixture.h"

static struct compute_fixture r;

static uint64_t scrape(const char *name, const char *end)
{
    return compute_fixture_scrape(&r, name, end);
}

#define OF_G "instance_id=\"default\",topic=\"orders\",consumer_group=\"g\"} "

Test(group_metrics, sums_the_shards_of_a_node)
{
    struct asked asked;

    compute_fixture_config(&r);
    compute_fixture_open(&r, 1);
    (void)send_one(&r, "one", "x");
    ask(&r, &asked, "ReceiveMessage", &make_receive(&r, "one", "g", 1)->base);
    uint64_t shard_count = ownership_serving_count(r.node->ownership);
    fake_reads.queue = (struct group_queue){
        .topic = { 101 }, .inflight = 2, .ready = 5, .lag_ms = 900, .ready_ms = 70
    };
    fake_reads.group_count = 1;
    fake_reads.buried_count = 3;
    cr_expect_eq(scrape("rocketmq_consumer_lag_messages{cluster=", OF_G), 7 * shard_count);
    cr_expect_eq(scrape("rocketmq_consumer_inflight_messages{", OF_G), 2 * shard_count);
    cr_expect_eq(scrape("rocketmq_consumer_ready_messages{", OF_G), 5 * shard_count);
    cr_expect_eq(scrape("rocketmq_consumer_lag_latency{", OF_G), 900);
    cr_expect_eq(scrape("rocketmq_consumer_queueing_latency{", OF_G), 70);
    cr_expect_eq(scrape("rocketmq_consumer_lag_latency_milliseconds{", OF_G), 900);
    cr_expect_eq(scrape("rocketmq_consumer_queueing_latency_milliseconds{", OF_G), 70);
    fake_reads.buried_count = 1;
    compute_fixture_shard(&r, 12, 0, 0);
    compute_fixture_run_ms(&r, 300);
    fake_reads.group_count = 0;
    cr_expect_eq(scrape("rocketmq_send_to_dlq_messages_total{", OF_G), 4);
    cr_expect_eq(scrape("rocketmq_consumer_lag_messages{", OF_G), UINT64_MAX);
    cr_expect_eq(
        scrape("rocketmq_consumer_connections{", "instance_id=\"default\",consumer_group=\"g\"} "),
        1);
    cr_expect_eq(scrape("tidemq_compute_lag_series_left_out_count{", "} "), 0);
    fake_reads.group_count = GROUP_METRICS_ROWS_MAX + 5;
    cr_expect_eq(scrape("tidemq_compute_lag_series_left_out_count{", "} "), 5);
    fake_reads.group_count = 0;
    compute_fixture_close(&r);
}

/* A step does a bounded part of the work, and a shard may leave between two steps. */
Test(group_metrics, a_large_scrape_goes_in_steps)
{
    uint32_t step_count = 0;
    size_t page_bytes;
    char *text;

    compute_fixture_config(&r);
    compute_fixture_open(&r, 1);
    uint32_t shard_count = ownership_serving_count(r.node->ownership);
    fake_reads.queue = (struct group_queue){ .topic = { 101 }, .ready = 5 };
    fake_reads.group_count = 2 * GROUP_METRICS_ROWS_MAX;
    struct metrics_page *page = metrics_page_begin(r.node->env->metrics, r.node->env->mem);
    while (!metrics_page_step(page)) {
        if (++step_count == 60) {
            fake_reads.buried_count = 2;
            compute_fixture_shard(&r, 12, 0, 0);
        }
        compute_fixture_run_ms(&r, 10);
    }
    metrics_page_end(page, &text, &page_bytes);
    cr_expect_not_null(strstr(text, "limit=\"4096\"} 4096\n"));
    mem_free(r.node->env->mem, text);
    cr_expect_geq(step_count, (shard_count + 5) * fake_reads.group_count / (2 * METRICS_STEP_WORK));
    cr_expect_eq(scrape("rocketmq_send_to_dlq_messages_total{", OF_G), 2);
    cr_expect_eq(scrape("rocketmq_consumer_lag_messages{", OF_G), 5 * (shard_count - 1));

    page = metrics_page_begin(r.node->env->metrics, r.node->env->mem); /* the node stops in it */
    for (uint32_t i = 0; i < step_count / 2; i++)
        cr_assert(!metrics_page_step(page));
    metrics_page_end(page, &text, &page_bytes);
    mem_free(r.node->env->mem, text);
    fake_reads.group_count = 0;
    compute_fixture_close(&r);
}
