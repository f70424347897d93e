/* Goal: RocketMQ's metrics count by topic and group, forget what was deleted, and have a bound.
 * Method: a node in the fixture, and its metrics as a scrape gets them. */
#include "compute/quota/metering.h"

#include <criterion/criterion.h>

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

Test(traffic, what_is_gone_makes_space)
{
    const char *const orders = "topic=\"orders\",message_type=\"normal\"} 1";
    const struct record_message message = { .body = BYTES_LITERAL("x") };
    static struct compute_fixture r;

    compute_fixture_config(&r);
    compute_fixture_open(&r, 1);
    for (uint64_t i = 0; i < TRAFFIC_ROWS_MAX; i++)
        metering_sent(r.node->metering, (struct topic_id){ 1000000 + i }, &message, 1);
    (void)send_one(&r, "orders", "beyond the bound");
    cr_assert_not(has_line(&r, "rocketmq_messages_in_total{", ""));
    (void)send_one(&r, "orders", "counted");
    cr_assert(has_line(&r, "rocketmq_messages_in_total{", orders));
    compute_fixture_close(&r);
}
