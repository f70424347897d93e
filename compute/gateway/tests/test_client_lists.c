/* Goal: a node lists the producers of a topic and the consumers of a group's queues, and forgets
 * those that have gone. Method: clients of both protocols at a node with shards in memory. */
#include "compute/gateway/client_lists.h"
#include "compute/gateway/remoting/remoting_client_private.h"
#include "compute/gateway/remoting/tests/classic_fixture.h"

#define ORDERS  101
#define GROUP_G 201

#define CONSUMER(model)                                                                            \
    "{\"clientID\":\"c\",\"consumerDataSet\":[{\"groupName\":\"g\",\"messageModel\":\"" model      \
    "\"}]}"

TestSuite(client_lists, .init = classic_begin, .fini = classic_end);

/* `wanted` has "ID/QUEUE " for each client, with a star behind a broadcasting one. */
static void expect(uint64_t instance, enum topic_clients_role role, uint64_t id, const char *wanted)
{
    uint8_t bytes[1024];
    struct writer out = writer_make(bytes, sizeof(bytes));
    struct topic_client client;
    struct reader in;
    char found[256] = "";
    bool is_cut;

    client_lists_write(
        &classic.r.node->broker, &(struct topic_clients_request){ { instance }, role, id }, &out);
    cr_assert_eq(topic_clients_open(writer_slice(&out), &is_cut, &in), STATUS_OK);
    cr_expect_not(is_cut);
    while (topic_clients_next(&in, &client) == STATUS_OK) {
        cr_expect_eq(client.topic.value, ORDERS);
        cr_expect_gt(client.address.size_bytes, 0);
        (void)text_format(found + strlen(found), sizeof(found) - strlen(found), "%.*s/%u%s ",
            (int)client.client_id.size_bytes, (const char *)client.client_id.base, client.queue,
            client.is_broadcast ? "*" : "");
    }
    cr_expect_str_eq(found, wanted, "found \"%s\", not \"%s\"", found, wanted);
}

static void heartbeat(const char *body)
{
    (void)classic_call((struct classic_request){ .code = 34, .access_key = "AK", .body = body });
    /* A new member is also told to divide the queues again. */
    compute_fixture_run_ms(&classic.r, 500);
    while (classic_has_frame(&classic.first))
        (void)classic_hear(&classic.first);
}

static void pull(const char *queue)
{
    cr_assert_eq(classic_call((struct classic_request){ .code = 11,
                     .access_key = "AK",
                     .fields = { "consumerGroup", "g", "queueId", queue, "queueOffset", "0",
                         "subscription", "*", "sysFlag", "4", "topic", "orders" } }),
        19, "%s", classic.heard.remark);
}

static void send_classic(int flag)
{
    classic_write(&classic.first, (struct classic_request){ .code = 310,
                                      .flag = flag,
                                      .access_key = "AK",
                                      .fields = { "a", "shop", "b", "orders", "e", "0" },
                                      .body = "hello" });
    compute_fixture_run_ms(&classic.r, 500);
    if (flag == 0)
        cr_assert_eq(classic_hear(&classic.first), 0);
}

Test(client_lists, a_classic_producer_is_listed_until_it_stops)
{
    send_classic(0);
    expect(1, TOPIC_CLIENTS_PRODUCERS, ORDERS, "/0 ");
    expect(1, TOPIC_CLIENTS_PRODUCERS, ORDERS + 1, "");
    expect(2, TOPIC_CLIENTS_PRODUCERS, ORDERS, "");
    heartbeat("{\"clientID\":\"p\",\"producerDataSet\":[{\"groupName\":\"shop\"}]}");
    compute_fixture_run_ms(&classic.r, 60000);
    expect(1, TOPIC_CLIENTS_PRODUCERS, ORDERS, "p/0 ");
    heartbeat(
        "{\"clientID\":\"p\",\"producerDataSet\":[{\"groupName\":\"CLIENT_INNER_PRODUCER\"}]}");
    expect(1, TOPIC_CLIENTS_PRODUCERS, ORDERS, "");
}

Test(client_lists, a_one_way_send_counts)
{
    send_classic(2);
    expect(1, TOPIC_CLIENTS_PRODUCERS, ORDERS, "/0 ");
}

Test(client_lists, a_grpc_producer_is_listed_until_its_goodbye)
{
    V2(HeartbeatRequest) request = V2_INIT(HEARTBEAT_REQUEST);
    V2(NotifyClientTerminationRequest) goodbye = V2_INIT(NOTIFY_CLIENT_TERMINATION_REQUEST);
    struct asked asked;

    ask(&classic.r, &asked, "Heartbeat", &request.base);
    expect(1, TOPIC_CLIENTS_PRODUCERS, ORDERS, "");
    (void)send_one(&classic.r, "orders", "hello");
    expect(1, TOPIC_CLIENTS_PRODUCERS, ORDERS, "client-1/0 ");
    ask(&classic.r, &asked, "NotifyClientTermination", &goodbye.base);
    expect(1, TOPIC_CLIENTS_PRODUCERS, ORDERS, "");
}

static enum status name_no_member(UNUSED struct shard_id shard, struct shard_ask *op)
{
    op->answer = BYTES_NONE;
    return STATUS_OK;
}

Test(client_lists, a_grpc_consumer_without_a_goodbye_is_offline_after_a_missed_heartbeat)
{
    const struct classic_request connections = {
        .code = 203, .access_key = "AK", .fields = { "consumerGroup", "g" }
    };
    V2(HeartbeatRequest) request = V2_INIT(HEARTBEAT_REQUEST);
    struct asked asked;

    fake_reads.on_ask = name_no_member;
    request.client_type = APACHE__ROCKETMQ__V2__CLIENT_TYPE__SIMPLE_CONSUMER;
    request.group = make_resource(&classic.r, "g");
    cr_expect_eq(classic_call(connections), 206);
    ask(&classic.r, &asked, "Heartbeat", &request.base);
    compute_fixture_run_ms(&classic.r, 31000);
    cr_expect_eq(classic_call(connections), 0, "%s", classic.heard.remark);
    compute_fixture_run_ms(&classic.r, 5000);
    cr_expect_eq(classic_call(connections), 206);
}

Test(client_lists, a_queue_is_listed_while_it_is_pulled_or_committed)
{
    heartbeat(CONSUMER("CLUSTERING"));
    pull("2");
    pull("5");
    expect(1, TOPIC_CLIENTS_CONSUMERS, GROUP_G, "c/2 c/5 ");
    expect(1, TOPIC_CLIENTS_CONSUMERS, GROUP_G + 1, "");
    compute_fixture_run_ms(&classic.r, 30000);
    cr_assert_eq(classic_call((struct classic_request){ .code = 15,
                     .access_key = "AK",
                     .fields = { "commitOffset", "0", "consumerGroup", "g", "queueId", "5", "topic",
                         "orders" } }),
        0, "%s", classic.heard.remark);
    compute_fixture_run_ms(&classic.r, 10000);
    expect(1, TOPIC_CLIENTS_CONSUMERS, GROUP_G, "c/5 ");
}

Test(client_lists, a_consumer_that_has_left_its_group_has_no_queues)
{
    heartbeat(CONSUMER("BROADCASTING"));
    pull("1");
    expect(1, TOPIC_CLIENTS_CONSUMERS, GROUP_G, "c/1* ");
    compute_fixture_run_ms(&classic.r, REMOTING_CLIENT_REORDER_MS);
    expect(1, TOPIC_CLIENTS_CONSUMERS, GROUP_G, "c/1* ");
    heartbeat("{\"clientID\":\"c\"}");
    expect(1, TOPIC_CLIENTS_CONSUMERS, GROUP_G, "");
}
