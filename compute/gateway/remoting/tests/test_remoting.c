/* Goal: classic connections are authenticated, get their instance's routes, and meet each limit
 * with an answer. Method: frames over a connection to the node. */
#include "compute/gateway/port.h"
#include "compute/gateway/remoting/remoting.h"
#include "compute/gateway/remoting/tests/classic_fixture.h"

/* A signature that Apache's own classes made. */
Test(remoting, apaches_signature, .init = classic_begin, .fini = classic_end)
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
    cr_expect_eq(classic_call(request), 17, "%s", classic.heard.remark);
    request.fields[1] = "orders";
    cr_expect_eq(classic_call(request), 16);
    request.fields[3] = "r1WaN0JC";
    cr_expect_eq(classic_call(request), 16);
    cr_expect_eq(classic_call(classic_about(105, NULL, "orders")), 16);
    CLASSIC_EXPECT_HAS("AclClientRPCHook");
    cr_expect_eq(classic_call(classic_about(105, "OFF", "orders")), 16);
    cr_expect_eq(classic_call(classic_about(105, "NOBODY", "orders")), 16);
}

Test(remoting, routes_on_each_port_in_each_form, .init = classic_begin, .fini = classic_end)
{
    static const uint16_t ports[] = { 8081, 9876, 8080, 8079 };

    for (unsigned i = 0; i < 16; i++) {
        struct classic_request request = classic_about(105, "AK", "one");

        classic_disconnect(&classic.first);
        classic_connect(&classic.first, ports[i % 4], i < 8 ? NULL : classic.r.client_tls);
        request.is_binary = i / 4 % 2 == 1;
        request.opaque = -(int)i;
        cr_assert_eq(classic_call(request), 0, "%s", classic.heard.remark);
        cr_expect(
            classic.heard.is_binary == request.is_binary && classic.heard.opaque == request.opaque);
        cr_expect(bytes_equal_text(classic.heard.body,
            "{\"brokerDatas\":[{\"brokerAddrs\":{\"0\":\"n1:8081\"},\"brokerName\":\"default\","
            "\"cluster\":\"DefaultCluster\"}],\"filterServerTable\":{},\"queueDatas\":[{"
            "\"brokerName\":\"default\",\"perm\":6,\"readQueueNums\":1,\"topicSysFlag\":0,"
            "\"writeQueueNums\":1}]}"));
    }
    cr_expect_eq(classic_call(classic_about(105, "AK", "DefaultCluster")), 0);
    CLASSIC_EXPECT_HAS("\"brokerName\":\"default\"");
    cr_expect_eq(classic_call(classic_about(351, "AK", "fifo")), 0);
    CLASSIC_EXPECT_HAS("{\"message.type\":\"FIFO\"}");
    cr_expect_eq(classic_call(classic_about(105, "AK", "reads")), 0);
    CLASSIC_EXPECT_HAS("\"perm\":4");
    (void)text_copy(classic.r.config.remoting_advertise,
        sizeof(classic.r.config.remoting_advertise), BYTES_LITERAL("lb:1"));
    cr_expect_eq(classic_call((struct classic_request){ .code = 106, .access_key = "AK" }), 0);
    CLASSIC_EXPECT_HAS("\"DefaultCluster\":[\"default\"]");
    CLASSIC_EXPECT_HAS("{\"0\":\"lb:1\"}");
}

Test(remoting, another_instance_sees_its_own, .init = classic_begin, .fini = classic_end)
{
    struct classic_request request = classic_about(105, "AK2", "orders");

    request.secret_key = "SK2";
    cr_expect_eq(classic_call(request), 17);
    request.code = 202;
    cr_expect_eq(classic_call(request), 17);
    request.code = 351;
    cr_expect_eq(classic_call(request), 17);
    request.code = 106;
    cr_expect_eq(classic_call(request), 0);
    CLASSIC_EXPECT_HAS("[\"other\"]");
    cr_expect_not(classic_has(&classic.heard, "default"));
}

Test(remoting, clear_text_from_afar, .fini = classic_end)
{
    compute_fixture_config(&classic.r);
    classic.r.config.allow_clear = false;
    classic_open();
    cr_expect_eq(classic_call(classic_about(105, "AK", "orders")), 16);
    CLASSIC_EXPECT_HAS("--allow-clear");
    classic_disconnect(&classic.first);
    classic_connect(&classic.first, 9876, classic.r.client_tls);
    cr_expect_eq(classic_call(classic_about(105, "AK", "orders")), 0);
}

Test(remoting, strangers_are_sent_away, .init = classic_begin, .fini = classic_end)
{
    for (unsigned i = 0; i < REMOTING_STRANGER_MAX; i++)
        cr_assert_eq(classic_call(classic_about(105, "OFF", "orders")), 16);
    uint64_t began_ms = compute_fixture_now_ms(&classic.r);
    cr_expect_eq(classic_hear(&classic.first), -1);
    cr_expect_lt(compute_fixture_now_ms(&classic.r) - began_ms, 100);
    classic_disconnect(&classic.first);
    classic_connect(&classic.first, 9876, NULL);
    cr_assert_eq(classic_call(classic_about(105, NULL, "orders")), 16);
    compute_fixture_run_ms(&classic.r, REMOTING_STRANGER_MS + 100);
    cr_expect(classic.first.end.is_closed);
}

Test(remoting, slow_and_idle_ones, .init = classic_begin, .fini = classic_end)
{
    cr_assert_eq(classic_call(classic_about(105, "AK", "orders")), 0);
    compute_fixture_run_ms(&classic.r, REMOTING_IDLE_MS - 1000);
    cr_assert_not(classic.first.end.is_closed);
    compute_fixture_run_ms(&classic.r, 2000);
    cr_assert(classic.first.end.is_closed);
    classic_disconnect(&classic.first);
    classic_connect(&classic.first, 9876, NULL);
    cr_assert_eq(classic_call(classic_about(105, "AK", "orders")), 0);
    for (unsigned i = 0; i < 7 && !classic.first.end.is_closed; i++) { /* the frame trickles */
        net_end_write(&classic.first.end, &"\0\0\1\0\0\0\0"[i], 1);
        compute_fixture_run_ms(&classic.r, REMOTING_TRANSFER_MS / 6);
    }
    cr_expect(classic.first.end.is_closed);
}

/* The node has the usual ports itself. */
Test(remoting, a_port_that_is_taken, .init = classic_begin, .fini = classic_end)
{
    uint32_t holder_pid;

    cr_expect_eq(port_open_further(classic.r.node->port, "auto", &holder_pid), STATUS_OK);
    cr_expect_eq(port_open_further(classic.r.node->port, "9876", &holder_pid), STATUS_IN_USE);
    cr_expect_eq(port_open_further(classic.r.node->port, "70000", &holder_pid), STATUS_INVALID);
    cr_expect_eq(port_open_further(classic.r.node->port, "7000,2", &holder_pid), STATUS_INVALID,
        "the fifth");
    classic_disconnect(&classic.first);
    classic_connect(&classic.first, 7000, NULL);
    cr_expect_eq(classic_call(classic_about(105, "AK", "orders")), 0);
}

Test(remoting, routes_that_need_no_topic, .init = classic_begin, .fini = classic_end)
{
    cr_expect_eq(classic_call(classic_about(105, "OFF", "TBW102")), 0, "a stranger's send arrives");
    CLASSIC_EXPECT_HAS("\"perm\":2,\"readQueueNums\":1");
    cr_expect_not(classic_has(&classic.heard, "default"));
    cr_expect_eq(classic_call(classic_about(105, "AK", "TBW102")), 0);
    CLASSIC_EXPECT_HAS("\"perm\":7,\"readQueueNums\":8");
    cr_expect_eq(classic_call(classic_about(105, "AK", "%RETRY%not-yet")), 0);
    CLASSIC_EXPECT_HAS("\"perm\":6,\"readQueueNums\":4");
    cr_expect_eq(classic_call(classic_about(105, "AK", "DefaultCluster_REPLY_TOPIC")), 0);
    cr_expect_eq(classic_call(classic_about(105, "AK", "RMQ_SYS_TRACE_TOPIC")), 17);
    cr_expect_eq(classic_call(classic_about(105, "AK", "no spaces")), 17);
}

Test(remoting, before_the_setting_a_second_node_is_a_spare, .init = classic_begin,
    .fini = classic_end)
{
    compute_fixture_format(FORMAT_CLASSIC);
    compute_fixture_second(&classic.r);
    compute_fixture_run_ms(&classic.r, 200);
    cr_assert_eq(classic_call(classic_about(105, "AK", "orders")), 0);
    CLASSIC_EXPECT_HAS("\"brokerName\":\"default\",\"perm\":6,\"readQueueNums\":8");
    CLASSIC_EXPECT_HAS("\"brokerName\":\"default-spare\",\"perm\":2,\"readQueueNums\":8");
    cr_assert_eq(classic_call(classic_about(105, "AK", "reads")), 0);
    cr_expect_not(classic_has(&classic.heard, "spare"));
    cr_assert_eq(classic_call(classic_about(106, "AK", "")), 0);
    CLASSIC_EXPECT_HAS("\"default-spare\":{");
    CLASSIC_EXPECT_HAS("\"DefaultCluster\":[\"default\"]");
    (void)text_copy(classic.r.config.remoting_advertise,
        sizeof(classic.r.config.remoting_advertise), BYTES_LITERAL("lb:1"));
    cr_assert_eq(classic_call(classic_about(105, "AK", "orders")), 0);
    cr_expect_not(classic_has(&classic.heard, "spare"));
}

Test(remoting, requests_that_are_not_served, .init = classic_begin, .fini = classic_end)
{
    cr_expect_eq(classic_call(classic_about(9999, "AK", "")), 3);
    classic_write(
        &classic.first, (struct classic_request){ .code = 9999, .flag = 2, .access_key = "AK" });
    cr_expect_eq(classic_call(classic_about(105, "AK", "orders")), 0, "one-way has no answer");
}

Test(remoting, below_its_format_only_admin_calls_work, .fini = classic_end)
{
    compute_fixture_config(&classic.r);
    compute_fixture_open(&classic.r, 1);
    compute_fixture_format(FORMAT_MESSAGING);
    classic_connect(&classic.first, 9876, NULL);
    cr_expect_eq(classic_call(classic_about(105, "AK", "orders")), 0);
    cr_expect_eq(classic_call(classic_about(10, "AK", "orders")), 3);
    CLASSIC_EXPECT_HAS("tidectl cluster upgrade finalize");
}

Test(remoting, an_oversized_body_is_skipped, .init = classic_begin, .fini = classic_end)
{
    static const char head[] = "\0\x50\0\x1b\0\0\0\x17{\"code\":310,\"opaque\":5}";
    static uint8_t zeroes[64u << 10];

    cr_assert_eq(classic_call(classic_about(105, "AK", "orders")), 0);
    net_end_write(&classic.first.end, head, sizeof(head) - 1);
    cr_expect_eq(classic_hear(&classic.first), 13, "it is refused by its header");
    for (unsigned i = 0; i < (5u << 20) / sizeof(zeroes); i++) {
        net_end_write(&classic.first.end, zeroes, sizeof(zeroes));
        compute_fixture_run_ms(&classic.r, 20);
    }
    cr_expect_eq(classic_call(classic_about(105, "AK", "orders")), 0, "the connection stays");
    net_end_write(&classic.first.end, "\0\0\0\x20\x07\0\0\x10", 8);
    cr_expect_eq(classic_hear(&classic.first), -1, "no header has that form");
}

Test(remoting, a_client_that_does_not_read, .init = classic_begin, .fini = classic_end)
{
    static struct classic_link slow;
    const struct compute_metrics *metrics = classic.r.node->broker.metrics;
    const unsigned request_count = 60000; /* their answers are more than the network holds */

    classic_connect(&slow, 8080, NULL);
    conn_read_pause(slow.end.conn);
    for (unsigned i = 0; i < request_count && conn_is_writable(slow.end.conn); i++) {
        classic_write(&slow, classic_about(9999, "AK", ""));
        if (i % 500 == 0)
            compute_fixture_run_ms(&classic.r, 10);
    }
    compute_fixture_run_ms(&classic.r, 1000);
    cr_expect_lt(metrics->remoting_count, request_count, "it is not read any more");
    cr_expect_eq(classic_call(classic_about(105, "AK", "orders")), 0, "others are served");
    uint32_t connection_count = port_connection_count(classic.r.node->port);
    compute_fixture_run_ms(&classic.r, REMOTING_TRANSFER_MS);
    cr_expect_eq(port_connection_count(classic.r.node->port), connection_count - 1);
    classic_disconnect(&slow);
}

/* With two instances, one of them gets half of the connections. */
Test(remoting, connections_count_for_their_instance, .fini = classic_end)
{
    static struct classic_link others[2];

    compute_fixture_config(&classic.r);
    classic.r.config.connection_limit = 5;
    classic_open();
    cr_assert_eq(classic_call(classic_about(105, "AK", "orders")), 0);
    for (unsigned i = 0; i < 2; i++) {
        classic_connect(&others[i], 8080, NULL);
        classic_write(&others[i], classic_about(105, "AK", "orders"));
        cr_expect_eq(classic_hear(&others[i]), i == 0 ? 0 : 2);
    }
    CLASSIC_EXPECT_HAS("connection-limit");
    compute_fixture_run_ms(&classic.r, 1500);
    classic_disconnect(&others[1]);
    classic_connect(&others[1], 8081, NULL);
    classic_write(&others[1], classic_about(105, "AK", "orders"));
    cr_expect_eq(classic_hear(&others[1]), 0);
    cr_expect_eq(classic_hear(&classic.first), -1, "the one that was idle for longest is closed");
    for (unsigned i = 0; i < 2; i++)
        classic_disconnect(&others[i]);
}

/* Requests that arrive together have their signatures computed together. Each one must still be
 * judged by its own key and signature, wherever the bytes are cut into reads. */
Test(remoting, signatures_of_one_read_are_judged_separately, .init = classic_begin,
    .fini = classic_end)
{
    static uint8_t bytes[2 * CLASSIC_REQUEST_BYTES];
    enum { COUNT = 11 };

    cr_assert_eq(classic_call(classic_about(105, "AK", "one")), 0);
    for (int wrong = 0; wrong < COUNT; wrong++) {
        size_t size_bytes = 0;
        int codes[COUNT] = { 0 };

        for (int i = 0; i < COUNT; i++) {
            struct classic_request request = classic_about(105, i % 5 == 4 ? "BOSS" : "AK", "one");

            request.opaque = i;
            request.secret_key = i == wrong ? "other" : "SK";
            request.body = &"a body of another length in each request, which is signed too"[5 * i];
            size_bytes +=
                classic_encode(classic.r.fixture.client->mem, &request, bytes + size_bytes)
                    .size_bytes;
        }
        size_t first_bytes = 1 + (size_t)wrong * 101;
        net_end_write(&classic.first.end, bytes, first_bytes);
        compute_fixture_run_ms(&classic.r, 5);
        net_end_write(&classic.first.end, bytes + first_bytes, size_bytes - first_bytes);
        for (int i = 0; i < COUNT; i++) {
            int code = classic_hear(&classic.first);

            cr_assert(code >= 0 && classic.heard.opaque >= 0 && classic.heard.opaque < COUNT);
            codes[classic.heard.opaque] += 1 + code;
        }
        for (int i = 0; i < COUNT; i++)
            cr_expect_eq(codes[i], i == wrong ? 1 + 16 : 1, "request %d, wrong one %d", i, wrong);
    }
}

/* A malformed frame ends the connection, but only after the requests before it were answered. */
Test(remoting, a_malformed_frame_behind_valid_ones, .init = classic_begin, .fini = classic_end)
{
    static const uint8_t malformed[] = { 0, 0, 0, 6, 0, 0, 0, 2, '[', ']' };

    cr_assert_eq(classic_call(classic_about(105, "AK", "one")), 0);
    for (int i = 0; i < 6; i++) {
        if (i == 3)
            net_end_write(&classic.first.end, malformed, sizeof(malformed));
        classic_write(&classic.first, classic_about(105, "AK", "one"));
    }
    for (int i = 0; i < 3; i++)
        cr_assert_eq(classic_hear(&classic.first), 0);
    cr_expect_eq(classic_hear(&classic.first), -1);
}
