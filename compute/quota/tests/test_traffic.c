/* Goal: RocketMQ's metrics count by topic and group, forget what was deleted, and have a bound.
 * Method: a node in the fixture, and its metrics as a scrape gets them. */
#include "compute/quota/metering.h"

#include <criterion/criterion.h>

#include "base/text.h"
#include "compute/tests/compute_fixture.h"

static bool has_line(struct compute_fixture *r, const char *name, const char *end)
{
    struct mem *mem = r->node->env->mem;
    bool is_found = false;
    char *page, *rest;
    size_t page_bytes;

    metrics_render(r->node->env->metrics, mem, &page, &page_bytes);
    for (char *line = strtok_r(page, "\n", &rest); line != NULL; line = strtok_r(NULL, "\n", &rest))
        is_found |= strncmp(line, name, strlen(name)) == 0 && strlen(line) >= strlen(end) &&
                    strcmp(line + strlen(line) - strlen(end), end) == 0;
    mem_free(mem, page);
    return is_found;
}

Test(traffic, counts_by_topic_and_group)
{
    static struct compute_fixture r;
    struct asked asked;

    compute_fixture_config(&r);
    compute_fixture_open(&r, 1);
    (void)send_one(&r, "one", "abc");
    (void)send_one(&r, "one", "defg");
    (void)send_one(&r, "orders", "x");
    ask(&r, &asked, "SendMessage", &make_send(&r, make_message(&r, "reads", "refused"))->base);
    ask(&r, &asked, "ReceiveMessage", &make_receive(&r, "one", "g", 16)->base);
    cr_assert(has_line(&r, "rocketmq_messages_in_total{cluster=",
        "instance_id=\"default\",topic=\"one\",message_type=\"normal\"} 2"));
    cr_assert(has_line(&r, "rocketmq_messages_in_total{", "\"orders\",message_type=\"normal\"} 1"));
    cr_assert(has_line(&r, "rocketmq_throughput_in_total{", "\"one\",message_type=\"normal\"} 7"));
    cr_assert(has_line(&r, "rocketmq_messages_out_total{", "\"one\",consumer_group=\"g\"} 2"));
    cr_assert(has_line(&r, "rocketmq_throughput_out_total{", "\"one\",consumer_group=\"g\"} 7"));
    cr_assert_not(
        has_line(&r, "rocketmq_messages_in_total{", "\"reads\",message_type=\"normal\"} 1"));
    compute_fixture_close(&r);
}

static const struct record_message message = { .body = BYTES_LITERAL("x") };

static void count_row(const struct metering_counter *counter, void *context)
{
    *(uint64_t *)context += !counter->is_sent;
}

static uint64_t group_rows(struct compute_fixture *r)
{
    uint64_t count = 0;

    metering_each_counter(r->node->metering, count_row, &count);
    return count;
}

Test(traffic, a_greedy_instance_leaves_rows_and_loses_those_of_what_is_gone)
{
    static struct compute_fixture r;

    compute_fixture_config(&r);
    compute_fixture_open(&r, 1);
    fake_meta_put(&(struct meta_row){ .table = META_TABLE_TOPIC,
        .topic = { .id = { 900 }, .instance = { 2 }, .name = BYTES_LITERAL("wide"), .queue_count = 1 } });
    compute_fixture_run_ms(&r, 100);
    for (uint64_t i = 0; i < TRAFFIC_ROWS_MAX; i++)
        metering_received(
            r.node->metering, (struct topic_id){ 900 }, (struct group_id){ 1000 + i }, &message, 1);
    cr_assert_eq(group_rows(&r), TRAFFIC_ROWS_MAX / 2);
    metering_sent(r.node->metering, (struct topic_id){ 900 }, &message, 1); /* growth needs it */
    (void)send_one(&r, "orders", "counted");
    cr_assert_eq(metering_uncounted(r.node->metering), TRAFFIC_ROWS_MAX / 2);
    compute_fixture_run_ms(&r, 6000);
    cr_assert_eq(group_rows(&r), 0);
    cr_assert(has_line(&r, "rocketmq_messages_in_total{", "\"orders\",message_type=\"normal\"} 1"));
    compute_fixture_close(&r);
}

Test(traffic, idle_rows_make_space_for_busy_ones)
{
    static struct compute_fixture r;
    char name[16];

    compute_fixture_config(&r);
    compute_fixture_open(&r, 1);
    for (uint64_t i = 0; i < 100; i++) {
        (void)text_format(name, sizeof(name), "n%u", (unsigned)i);
        compute_fixture_topic(name, 1000 + i, META_TOPIC_NORMAL, META_PERM_READ_WRITE, 1);
        fake_meta_put(&(struct meta_row){ .table = META_TABLE_GROUP,
            .group = { .id = { 2000 + i }, .instance = { 1 }, .name = bytes_from_text(name) } });
    }
    compute_fixture_run_ms(&r, 100);
    for (uint64_t i = 0; i < 100 * 100; i++)
        metering_received(r.node->metering, (struct topic_id){ 1000 + i % 100 },
            (struct group_id){ 2000 + i / 100 }, &message, 1);
    for (unsigned second = 0; second < 15; second++) {
        metering_received(
            r.node->metering, (struct topic_id){ 1099 }, (struct group_id){ 2099 }, &message, 1);
        compute_fixture_run_ms(&r, 1000);
    }
    cr_assert_leq(group_rows(&r), TRAFFIC_ROWS_MAX / 4 + 1);
    cr_assert(has_line(&r, "rocketmq_messages_out_total{", "\"n99\",consumer_group=\"n99\"} 5"));
    compute_fixture_close(&r);
}
