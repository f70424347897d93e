/* Goal: transactions and timers are summed over a node's shards under RocketMQ's names, and no
 * total falls when a shard leaves. Method: shards that say what the test wants, and a scrape. */
#include "compute/monitoring/topic_metrics.h"

#include <criterion/criterion.h>

#include "compute/ownership.h"
#include "compute/tests/compute_fixture.h"
#include "net/proto/mirror.h"

#define OF_TOPIC    "instance_id=\"default\",topic=\"mine\"} "
#define OF_INSTANCE "instance_id=\"default\"} "

static struct compute_fixture r;

static void begin(void)
{
    compute_fixture_config(&r);
    compute_fixture_open(&r, 1);
}

static void end(void)
{
    compute_fixture_close(&r);
}

TestSuite(topic_metrics, .init = begin, .fini = end);

static void put_topic(uint8_t type, bool is_deleted)
{
    fake_meta_put(&(struct meta_row){ .table = META_TABLE_TOPIC,
        .deleted = is_deleted,
        .topic = { .id = { 150 },
            .instance = { 1 },
            .name = BYTES_LITERAL("mine"),
            .type = type,
            .queue_count = 4 } });
    compute_fixture_run_ms(&r, 100);
    fake_reads.tally_topic.value = 150;
}

static uint64_t scrape(const char *name, const char *labels)
{
    return compute_fixture_scrape(&r, name, labels);
}

Test(topic_metrics, transactions)
{
    uint64_t shard_count = ownership_serving_count(r.node->ownership);

    put_topic(META_TOPIC_TRANSACTION, false);
    fake_reads.tallies[TALLY_HALVES] = 2;
    fake_reads.tallies[TALLY_COMMITS] = 5;
    fake_reads.tallies[TALLY_ROLLBACKS] = 3;
    cr_expect_eq(scrape("rocketmq_half_messages{cluster=", OF_TOPIC), 2 * shard_count);
    cr_expect_eq(scrape("rocketmq_rollback_messages_total{", OF_TOPIC), 3);
    cr_expect_eq(scrape("rocketmq_timing_messages{", OF_TOPIC), UINT64_MAX);
    fake_reads.tallies[TALLY_COMMITS] = 1;
    compute_fixture_shard(&r, 12, 0, 0);
    compute_fixture_run_ms(&r, 300);
    fake_reads.tally_topic.value = 0;
    cr_expect_eq(scrape("rocketmq_commit_messages_total{", OF_TOPIC), 6);
    cr_expect_eq(scrape("rocketmq_half_messages{", OF_TOPIC), 0);
    put_topic(META_TOPIC_TRANSACTION, true);
    cr_expect_eq(scrape("rocketmq_commit_messages_total{", OF_TOPIC), UINT64_MAX);
}

Test(topic_metrics, timers)
{
    put_topic(META_TOPIC_DELAY, false);
    fake_reads.tallies[TALLY_TIMERS] = 1;
    fake_reads.tallies[TALLY_TIMERS_SET] = 9;
    fake_reads.tallies[TALLY_TIMERS_DUE] = 4;
    cr_expect_eq(
        scrape("rocketmq_timing_messages{", OF_TOPIC), ownership_serving_count(r.node->ownership));
    cr_expect_eq(scrape("rocketmq_timer_enqueue_total{", OF_TOPIC), 9);
    cr_expect_eq(scrape("rocketmq_timer_dequeue_total{", OF_TOPIC), 4);
    cr_expect_eq(scrape("rocketmq_timer_dequeue_latency{", OF_INSTANCE), 0);
    cr_expect_eq(scrape("rocketmq_timer_dequeue_latency_milliseconds{", OF_INSTANCE), 0);
}

Test(topic_metrics, instances)
{
    uint64_t topic_count = scrape("rocketmq_topic_number{", OF_INSTANCE);
    uint64_t group_count = scrape("rocketmq_consumer_group_number{", OF_INSTANCE);

    put_topic(META_TOPIC_NORMAL, false);
    cr_expect_eq(scrape("rocketmq_topic_number{", OF_INSTANCE), topic_count + 1);
    fake_meta_put(&(struct meta_row){ .table = META_TABLE_GROUP,
        .group = { .id = { 250 }, .instance = { 1 }, .name = BYTES_LITERAL("mine") } });
    compute_fixture_run_ms(&r, 100);
    cr_expect_eq(scrape("rocketmq_consumer_group_number{", OF_INSTANCE), group_count + 1);
    cr_expect_eq(scrape("rocketmq_broker_permission{", OF_INSTANCE), 6);
    fake_meta_put(&(struct meta_row){ .table = META_TABLE_INSTANCE,
        .instance = { .id = { 1 },
            .name = BYTES_LITERAL("default"),
            .shard_count = CR_SHARDS,
            .is_full = true } });
    compute_fixture_run_ms(&r, 100);
    cr_expect_eq(scrape("rocketmq_broker_permission{", OF_INSTANCE), 4);
}

static void put_mirror(enum meta_mirror mirror)
{
    fake_meta_put(&(struct meta_row){ .table = META_TABLE_TOPIC,
        .topic = { .id = { 150 },
            .instance = { 1 },
            .name = BYTES_LITERAL("mine"),
            .type = META_TOPIC_NORMAL,
            .queue_count = 4,
            .mirror = (uint8_t)mirror } });
    compute_fixture_run_ms(&r, 100);
}

Test(topic_metrics, a_mirror_has_lag_until_it_is_switched)
{
    static const struct mirror_cursor lane = {
        .lane.topic = { 150 }, .next = 10, .source_end = 17, .skipped_count = 2, .lag_ms = 1500
    };
    uint64_t shard_count = ownership_serving_count(r.node->ownership);

    fake_reads.lane = &lane;
    put_mirror(META_MIRROR_FOLLOWING);
    for (unsigned i = 0; i < 2; i++) { /* a scrape does not add to the one before */
        cr_expect_eq(scrape("tidemq_compute_mirror_lag_milliseconds{", OF_TOPIC), 1500);
        cr_expect_eq(scrape("tidemq_compute_mirror_left_count{", OF_TOPIC), 7 * shard_count);
        cr_expect_eq(scrape("tidemq_compute_mirror_skipped_count{", OF_TOPIC), 2 * shard_count);
    }
    compute_node_on_scrape(r.node);
    cr_expect_eq(r.node->metrics.mirror_lag_ms, 1500);
    put_mirror(META_MIRROR_SWITCHED);
    cr_expect_eq(scrape("tidemq_compute_mirror_lag_milliseconds{", OF_TOPIC), UINT64_MAX);
    compute_node_on_scrape(r.node);
    cr_expect_eq(r.node->metrics.mirror_lag_ms, 0);
}
