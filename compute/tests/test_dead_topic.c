/* Goal: a group's dead letters are a topic for readers, with one queue in each shard, and for
 * nobody else; clients that fail are told to shards with their group's settings. Method: the
 * fixture, its view and receives of it. */
#include "compute/view/cluster_view.h"

#include <criterion/criterion.h>

#include "compute/tests/compute_fixture.h"

static struct compute_fixture r;
static struct asked asked;

static void open_fixture(void)
{
    compute_fixture_config(&r);
    compute_fixture_open(&r, 1);
}

static const struct view_topic *find(const char *name)
{
    return cluster_view_topic(r.node->view, (struct instance_id){ 1 }, bytes_from_text(name));
}

Test(dead_topic, by_name_and_by_id, .init = open_fixture)
{
    const struct view_topic *topic = find("%DLQ%gfixed");

    cr_assert_not_null(topic);
    cr_assert_eq(topic->id.value, topic_dead((struct group_id){ 203 }).value);
    cr_assert_eq(topic->queue_count, CR_SHARDS);
    cr_assert_eq(topic->permission, META_PERM_READ);
    cr_assert_str_eq(topic->name, "%DLQ%gfixed");
    for (uint32_t i = 0; i < CR_SHARDS; i++)
        cr_assert_eq(
            view_topic_shard(topic, &(struct view_instance){ .initial_shard_count = CR_SHARDS }, i),
            i);
    cr_assert_eq(cluster_view_topic_by_id(r.node->view, topic->id), topic);
    cr_assert_eq(find("orders")->id.value, 101);
    cr_assert_eq(cluster_view_topic_by_id(r.node->view, (struct topic_id){ 101 })->id.value, 101);
    cr_assert_null(find("%DLQ%"));
    cr_assert_null(find("%DLQ%nobody"));
    cr_assert_null(find("%dlq%g"));
    cr_assert_null(
        cluster_view_topic_by_id(r.node->view, (struct topic_id){ 999 | TOPIC_DEAD_BIT }));
    cr_assert_null(
        cluster_view_topic(r.node->view, (struct instance_id){ 2 }, bytes_from_text("%DLQ%g")),
        "another tenant's");
    compute_fixture_close(&r);
}

Test(dead_topic, is_read_and_not_written, .init = open_fixture)
{
    V2(QueryRouteRequest) route = V2_INIT(QUERY_ROUTE_REQUEST);

    route.topic = make_resource(&r, "%DLQ%g");
    ask(&r, &asked, "QueryRoute", &route.base);
    cr_assert_eq(asked_code(&asked, 0), 20000);
    V2(QueryRouteResponse) *answer = (V2(QueryRouteResponse) *)asked_unpack(
        &asked, 0, &apache__rocketmq__v2__query_route_response__descriptor);
    cr_assert_eq(answer->n_message_queues, CR_SHARDS);
    for (unsigned i = 0; i < CR_SHARDS; i++) {
        cr_assert_eq(answer->message_queues[i]->id, 0);
        cr_assert_eq((int)answer->message_queues[i]->permission, (int)V2_ENUM(PERMISSION__READ));
    }
    ask(&r, &asked, "SendMessage", &make_send(&r, make_message(&r, "%DLQ%g", "x"))->base);
    cr_assert_eq(asked_code(&asked, 0), 40002);
    ask(&r, &asked, "ReceiveMessage", &make_receive(&r, "%DLQ%g", "gfixed", 1)->base);
    cr_assert_eq(asked_code(&asked, 0), 40401);
    cr_assert_eq(fake_reads.last_receive.topic.value, topic_dead((struct group_id){ 201 }).value);
    compute_fixture_close(&r);
}
