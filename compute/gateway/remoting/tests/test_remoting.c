/* The admin calls of the classic protocol. Goal: each acts in the signer's instance, only admins
 * change something, and each limit has its answer. Method: frames over a connection to the node. */
#include <criterion/criterion.h>

#include "base/text.h"
#include "compute/gateway/port.h"
#include "compute/gateway/remoting/remoting.h"
#include "compute/tests/classic_client.h"
#include "compute/tests/compute_fixture.h"
#include "net/proto/group_defaults.h"

struct client {
    struct net_end end;
    size_t read_bytes;
};

static struct compute_fixture r;
static struct client first;
static struct classic_answer heard;

static void connect_to(struct client *client, uint16_t port, struct tls_context *tls)
{
    const struct env_address address = { .host = "n1", .port = port };

    net_end_init(&client->end, &r.fixture, r.fixture.client);
    client->read_bytes = 0;
    const struct conn_options options = { .env = r.fixture.client,
        .stream = net_connect(&r.fixture, &address),
        .tls = tls,
        .is_client = true,
        .server_name = tls == NULL ? NULL : "localhost",
        .handlers = &net_end_handlers,
        .context = &client->end };
    client->end.conn = conn_create(&options);
    if (tls != NULL)
        fixture_run(&r.fixture, &client->end.is_secured);
}

static void disconnect(struct client *client)
{
    if (client->end.conn != NULL)
        net_end_close(&client->end, 0);
    fixture_run(&r.fixture, &client->end.is_closed);
    net_end_deinit(&client->end);
}

static void put_user(uint64_t id, const char *key, bool is_admin)
{
    fake_meta_put(&(struct meta_row){ .table = META_TABLE_USER,
        .user = { .id = { id },
            .instance = { 1 },
            .access_key = bytes_from_text(key),
            .secret_key = BYTES_LITERAL("SK"),
            .enabled = true,
            .is_admin = is_admin } });
}

static void open_configured(void)
{
    compute_fixture_open(&r, 1);
    compute_fixture_format(FORMAT_TYPES);
    put_user(9, "BOSS", true);
    connect_to(&first, 9876, NULL);
}

static void begin(void)
{
    compute_fixture_config(&r);
    open_configured();
}

static void end(void)
{
    disconnect(&first);
    compute_fixture_close(&r);
}

static void write_request(struct client *client, struct classic_request request)
{
    uint8_t bytes[CLASSIC_REQUEST_BYTES];

    cr_assert_not_null(client->end.conn, "it was closed");
    if (request.access_key != NULL && request.secret_key == NULL)
        request.secret_key = "SK";
    struct bytes frame = classic_encode(r.fixture.client->mem, &request, bytes);
    net_end_write(&client->end, frame.base, frame.size_bytes);
}

/* The code of the next answer; -1: the connection was closed. */
static int hear(struct client *client)
{
    for (unsigned ms = 0; ms < 20000; ms++) {
        struct bytes got = bytes_make(client->end.got, client->end.got_bytes);

        if (classic_decode(bytes_after(got, client->read_bytes), &heard)) {
            client->read_bytes += heard.frame_bytes;
            return heard.code;
        }
        if (client->end.is_closed)
            return -1;
        compute_fixture_run_ms(&r, 1);
    }
    cr_assert_fail("no answer");
    return -2;
}

static int call(struct classic_request request)
{
    write_request(&first, request);
    return hear(&first);
}

static struct classic_request about(int code, const char *key, const char *topic)
{
    return (
        struct classic_request){ .code = code, .access_key = key, .fields = { "topic", topic } };
}

static struct classic_request make_topic(const char *key, const char *name)
{
    return (struct classic_request){ .code = 17,
        .access_key = key,
        .fields = { "attributes", "+message.type=FIFO", "perm", "6", "readQueueNums", "3", "topic",
            name, "writeQueueNums", "3" } };
}

#define EXPECT_HAS(text)                                                                           \
    cr_expect(classic_has(&heard, text), "%s %.*s", heard.remark,                                  \
        (int)u64_min(heard.body.size_bytes, 900), heard.body.base)

/* A signature that Apache's own classes made. */
Test(remoting, apaches_signature, .init = begin, .fini = end)
{
    fake_meta_put(&(struct meta_row){ .table = META_TABLE_USER,
        .user = { .id = { 10 },
            .instance = { 1 },
            .access_key = BYTES_LITERAL("rocketmq"),
            .secret_key = BYTES_LITERAL("12345678"),
            .enabled = true } });
    struct classic_request request = { .code = 105,
        .fields = { "topic", "TopicTest", "Signature", "r1WaN0JCLGTwbHyN2F2OHCwQTkQ=",
            "acceptStandardJsonOnly", "true", "AccessKey", "rocketmq" } };
    cr_expect_eq(call(request), 17, "%s", heard.remark);
    request.fields[1] = "orders";
    cr_expect_eq(call(request), 16);
    request.fields[3] = "r1WaN0JC";
    cr_expect_eq(call(request), 16);
    cr_expect_eq(call(about(105, NULL, "orders")), 16);
    EXPECT_HAS("AclClientRPCHook");
    cr_expect_eq(call(about(105, "OFF", "orders")), 16);
    cr_expect_eq(call(about(105, "NOBODY", "orders")), 16);
}

Test(remoting, routes_on_each_port_in_each_form, .init = begin, .fini = end)
{
    static const uint16_t ports[] = { 8081, 9876, 8080 };

    for (unsigned i = 0; i < 12; i++) {
        struct classic_request request = about(105, "AK", "one");

        disconnect(&first);
        connect_to(&first, ports[i % 3], i < 6 ? NULL : r.client_tls);
        request.is_binary = i % 2 == 1;
        request.opaque = -(int)i;
        cr_assert_eq(call(request), 0, "%s", heard.remark);
        cr_expect(heard.is_binary == request.is_binary && heard.opaque == request.opaque);
        cr_expect(bytes_equal_text(heard.body,
            "{\"brokerDatas\":[{\"brokerAddrs\":{\"0\":\"n1:8081\"},\"brokerName\":\"default-s1\","
            "\"cluster\":\"DefaultCluster\"}],\"filterServerTable\":{},\"queueDatas\":[{"
            "\"perm\":6,\"readQueueNums\":1,\"topicSysFlag\":0,"
            "\"writeQueueNums\":1,\"brokerName\":\"default-s1\"}]}"));
    }
    cr_expect_eq(call(about(105, "AK", "DefaultCluster")), 0);
    EXPECT_HAS("default-s3");
    cr_expect_eq(call(about(351, "AK", "fifo")), 0);
    EXPECT_HAS("{\"message.type\":\"FIFO\"}");
    cr_expect_eq(call(about(105, "AK", "reads")), 0);
    EXPECT_HAS("\"perm\":4");
    (void)text_copy(
        r.config.remoting_advertise, sizeof(r.config.remoting_advertise), BYTES_LITERAL("lb:1"));
    cr_expect_eq(call((struct classic_request){ .code = 106, .access_key = "AK" }), 0);
    EXPECT_HAS("\"DefaultCluster\":[\"default-s0\",\"default-s1\",\"default-s2\",\"default-s3\"]");
    EXPECT_HAS("{\"0\":\"lb:1\"}");
}

Test(remoting, another_instance_sees_its_own, .init = begin, .fini = end)
{
    struct classic_request request = about(105, "AK2", "orders");

    request.secret_key = "SK2";
    cr_expect_eq(call(request), 17);
    request.code = 202;
    cr_expect_eq(call(request), 17);
    request.code = 351;
    cr_expect_eq(call(request), 17);
    request.code = 106;
    cr_expect_eq(call(request), 0);
    EXPECT_HAS("[\"other-s0\"]");
    cr_expect_not(classic_has(&heard, "default"));
}

static enum status tell_queues(struct shard_id shard, struct shard_ask *op)
{
    op->answer =
        shard.value == 13 ? BYTES_LITERAL("\5\0\0\0\7\0\0\0\0\0\0\0\11\0\0\0\0\0\0\0") : BYTES_NONE;
    return STATUS_OK;
}

/* The answer for the most queues is longer than a connection's buffer may be. */
Test(remoting, offsets_of_a_topic, .init = begin, .fini = end)
{
    char name[TOPIC_NAME_BYTES_MAX + 1] = { 0 };

    fake_reads.on_ask = tell_queues;
    cr_assert_eq(call(about(202, "AK", "orders")), 0, "%s", heard.remark);
    EXPECT_HAS("{\"brokerName\":\"default-s2\",\"queueId\":1,\"topic\":\"orders\"}:"
               "{\"lastUpdateTimestamp\":0,\"maxOffset\":9,\"minOffset\":7}");
    memset(name, 't', TOPIC_NAME_BYTES_MAX);
    compute_fixture_topic(name, 150, META_TOPIC_NORMAL, META_PERM_READ_WRITE, QUEUES_MAX);
    for (unsigned i = 0; i < 3; i++)
        write_request(&first, about(202, "AK", name));
    for (unsigned i = 0; i < 3; i++) {
        cr_assert_eq(hear(&first), 0, "%s", heard.remark);
        EXPECT_HAS("\"queueId\":1023");
    }
    fake_reads.next_ask = STATUS_CORRUPT;
    cr_expect_eq(call(about(202, "AK", "orders")), 2);
}

Test(remoting, only_an_admin_makes_something, .init = begin, .fini = end)
{
    struct classic_request group = { .code = 200,
        .access_key = "AK",
        .body = "{\"groupName\":\"new\",\"consumeMessageOrderly\":true}" };

    cr_expect_eq(call(make_topic("AK", "new")), 16);
    EXPECT_HAS("tidectl user update AK --admin");
    cr_expect_eq(call(group), 16);
    cr_expect_eq(fake_meta.ensure_count, 0);
    cr_assert_eq(call(make_topic("BOSS", "new")), 0, "%s", heard.remark);
    cr_expect_eq(fake_meta.ensure_user, 9);
    cr_expect_eq(
        cluster_view_topic(r.node->view, (struct instance_id){ 1 }, BYTES_LITERAL("new"))->type,
        META_TOPIC_FIFO);
    group.access_key = "BOSS";
    cr_assert_eq(call(group), 0, "%s", heard.remark);
    cr_expect(
        cluster_view_group(r.node->view, (struct instance_id){ 1 }, BYTES_LITERAL("new"))->fifo);
    fake_meta.ensure_status = STATUS_CONFLICT;
    cr_expect_eq(call(group), 29);
    fake_meta.ensure_status = STATUS_UNAUTHENTICATED;
    cr_expect_eq(call(group), 16);
    fake_meta.is_silent = true;
    cr_expect_eq(call(group), 1);
    EXPECT_HAS("may be done or not");
    write_request(&first, group); /* its connection and the node end while it waits */
    compute_fixture_run_ms(&r, 10);
}

Test(remoting, attributes_of_a_group, .init = begin, .fini = end)
{
    static const struct {
        const char *attributes;
        int code;
        bool has_lite_model, is_exclusive;
    } cases[] = {
        { "\"+lite.sub.model\":\"Exclusive\",\"+lite.bind.topic\":\"t\"", 0, true, true },
        { "\"lite.sub.model\":\"Shared\"", 0, true, false },
        { "\"-lite.sub.model\":\"\"", 0, true, false },
        { "\"+priority.factor\":\"100\",\"-lite.sub.client.quota\":\"\"", 0, false, false },
        { "\"+lite.sub.model\":\"Mine\"", 29, false, false },
        { "\"+priority.factor\":\"50\",\"+lite.bind.topic\":\"t\"", 29, false, false },
        { "\"+lite.sub.reset.offset.exclusive\":\"true\"", 29, false, false },
        { "\"\":\"1\"", 29, false, false },
    };
    char body[256], name[8];

    for (unsigned i = 0; i < ARRAY_COUNT(cases); i++) {
        (void)text_format(name, sizeof(name), "new%u", i);
        (void)text_format(body, sizeof(body), "{\"groupName\":\"%s\",\"attributes\":{%s}}", name,
            cases[i].attributes);
        cr_expect_eq(
            call((struct classic_request){ .code = 200, .access_key = "BOSS", .body = body }),
            cases[i].code, "case %u: %s", i, heard.remark);
        const struct view_group *group =
            cluster_view_group(r.node->view, (struct instance_id){ 1 }, bytes_from_text(name));
        cr_expect_eq(group != NULL, cases[i].code == 0, "case %u", i);
        if (group == NULL)
            continue;
        cr_expect_eq(group->is_lite_exclusive, cases[i].is_exclusive, "case %u", i);
        cr_expect_eq(fake_meta.ensure_named, cases[i].has_lite_model ? GROUP_NAMES_LITE_MODEL : 0);
    }
}

Test(remoting, no_credentials_where_none_are_asked_for, .fini = end)
{
    compute_fixture_config(&r);
    open_configured();
    access_destroy(r.node->access); /* the setting is for 127.0.0.1, which no simulated host has */
    r.node->broker.access = r.node->access = access_create(r.node->env, r.node->view, true, true);
    cr_expect_eq(call(about(105, NULL, "orders")), 0);
    cr_expect_eq(call(make_topic(NULL, "new")), 16);
    EXPECT_HAS("tidectl user create anonymous --admin");
    put_user(10, "anonymous", true);
    compute_fixture_run_ms(&r, 10);
    cr_expect_eq(call(make_topic(NULL, "new")), 0, "%s", heard.remark);
    cr_expect_eq(fake_meta.ensure_user, 10);
}

Test(remoting, clear_text_from_afar, .fini = end)
{
    compute_fixture_config(&r);
    r.config.allow_clear = false;
    open_configured();
    cr_expect_eq(call(about(105, "AK", "orders")), 16);
    EXPECT_HAS("--allow-clear");
    disconnect(&first);
    connect_to(&first, 9876, r.client_tls);
    cr_expect_eq(call(about(105, "AK", "orders")), 0);
}

Test(remoting, other_requests, .init = begin, .fini = end)
{
    static const char send[] = "\0\x40\0\0\0\0\0\x17{\"code\":310,\"opaque\":5}";
    struct classic_request oneway = { .code = 15, .flag = 2, .access_key = "AK" };

    cr_expect_eq(call(about(34, "AK", "")), 3, "a heartbeat");
    write_request(&first, oneway);
    cr_expect_eq(call(about(105, "AK", "orders")), 0, "the connection stays");
    net_end_write(&first.end, send, sizeof(send) - 1);
    cr_expect_eq(hear(&first), 3, "of 4 MiB, by its header");
    EXPECT_HAS("gRPC");
    cr_expect_eq(hear(&first), -1);
}

Test(remoting, strangers_are_sent_away, .init = begin, .fini = end)
{
    for (unsigned i = 0; i < REMOTING_STRANGER_MAX; i++)
        cr_assert_eq(call(about(105, "OFF", "orders")), 16);
    uint64_t began_ms = compute_fixture_now_ms(&r);
    cr_expect_eq(hear(&first), -1);
    cr_expect_lt(compute_fixture_now_ms(&r) - began_ms, 100);
    disconnect(&first);
    connect_to(&first, 9876, NULL);
    cr_assert_eq(call(about(105, NULL, "orders")), 16);
    compute_fixture_run_ms(&r, REMOTING_FRAME_MS + 100);
    cr_expect(first.end.is_closed);
}

Test(remoting, slow_and_idle_ones, .init = begin, .fini = end)
{
    cr_assert_eq(call(about(105, "AK", "orders")), 0);
    compute_fixture_run_ms(&r, REMOTING_IDLE_MS - 1000);
    cr_assert_not(first.end.is_closed);
    compute_fixture_run_ms(&r, 2000);
    cr_assert(first.end.is_closed);
    disconnect(&first);
    connect_to(&first, 9876, NULL);
    cr_assert_eq(call(about(105, "AK", "orders")), 0);
    for (unsigned i = 0; i < 6 && !first.end.is_closed; i++) { /* a byte a second */
        net_end_write(&first.end, &"\0\0\1\0\0\0"[i], 1);
        compute_fixture_run_ms(&r, 1000);
    }
    cr_expect(first.end.is_closed);
}

Test(remoting, a_flood_of_changes, .init = begin, .fini = end)
{
    uint64_t began_ms = compute_fixture_now_ms(&r);
    unsigned made_count = 0;

    fake_meta.ensure_status = STATUS_CONFLICT;
    for (unsigned i = 0; i < 2 * REMOTING_CHANGES_BURST; i++)
        write_request(&first, make_topic("BOSS", "new"));
    for (unsigned i = 0; i < 2 * REMOTING_CHANGES_BURST; i++) {
        made_count += hear(&first) == 29;
        cr_assert(heard.code == 29 || heard.code == 2);
    }
    cr_expect_eq(made_count, fake_meta.ensure_count);
    cr_expect_geq(made_count, REMOTING_CHANGES_BURST);
    cr_expect_leq(
        made_count, REMOTING_CHANGES_BURST + 1 +
                        (compute_fixture_now_ms(&r) - began_ms) * REMOTING_CHANGES_PER_S / 1000);
    cr_expect_lt(made_count, 2 * REMOTING_CHANGES_BURST);
}

/* Goal: who reads nothing holds half of the memory at most, and not for ever. */
Test(remoting, a_client_that_does_not_read, .fini = end)
{
    struct classic_request theirs = { .code = 106, .access_key = "AK2", .secret_key = "SK2" };
    static struct client slow[2];

    compute_fixture_config(&r);
    r.config.request_bytes = 16u << 20;
    open_configured();
    fake_reads.on_ask = tell_queues;
    compute_fixture_topic("wide", 150, META_TOPIC_NORMAL, META_PERM_READ_WRITE, QUEUES_MAX);
    cr_assert_eq(call(about(105, "AK", "orders")), 0);
    for (unsigned i = 0; i < 2; i++) {
        connect_to(&slow[i], 8080, NULL);
        conn_read_pause(slow[i].end.conn);
        for (unsigned k = 0; k < 20; k++) { /* more than the network holds */
            write_request(&slow[i], about(202, "AK", "wide"));
            compute_fixture_run_ms(&r, 50);
        }
    }
    cr_expect_eq(call(about(105, "AK", "orders")), 2);
    cr_expect_eq(call(theirs), 0);
    compute_fixture_run_ms(&r, REMOTING_READ_MS);
    cr_expect_eq(call(about(105, "AK", "orders")), 0);
    disconnect(&slow[0]);
    disconnect(&slow[1]);
}

Test(remoting, connections_count_on_all_ports_together, .fini = end)
{
    static struct client others[3];

    compute_fixture_config(&r);
    r.config.connection_limit = 4; /* the fixture has one; an instance may have two classic ones */
    open_configured();
    cr_assert_eq(call(about(105, "AK", "orders")), 0);
    for (unsigned i = 0; i < 3; i++) {
        connect_to(&others[i], 8080, NULL);
        compute_fixture_run_ms(&r, 50);
        cr_assert_eq(others[i].end.is_closed, i == 2, "connection %u", i);
    }
    write_request(&others[0], about(105, "AK", "orders"));
    cr_expect_eq(hear(&others[0]), 0);
    write_request(&others[1], about(105, "AK", "orders"));
    cr_expect_eq(hear(&others[1]), 2);
    EXPECT_HAS("2 classic connections");
    compute_fixture_run_ms(&r, 1500);
    disconnect(&others[1]);
    connect_to(&others[1], 8081, NULL);
    write_request(&others[1], about(105, "AK", "orders"));
    cr_expect_eq(hear(&others[1]), 0);
    cr_expect_eq(hear(&first), -1, "the longest idle has made space");
    for (unsigned i = 0; i < 3; i++)
        disconnect(&others[i]);
}

/* The node has the usual ports itself. */
Test(remoting, a_port_that_is_taken, .init = begin, .fini = end)
{
    uint32_t holder_pid;

    cr_expect_eq(port_open_further(r.node->port, "auto", &holder_pid), STATUS_OK);
    cr_expect_eq(port_open_further(r.node->port, "7000,9876", &holder_pid), STATUS_IN_USE);
    cr_expect_eq(port_open_further(r.node->port, "70000", &holder_pid), STATUS_INVALID);
    cr_expect_eq(port_open_further(r.node->port, "1,2", &holder_pid), STATUS_INVALID, "the fifth");
    disconnect(&first);
    connect_to(&first, 7000, NULL);
    cr_expect_eq(call(about(105, "AK", "orders")), 0);
}
