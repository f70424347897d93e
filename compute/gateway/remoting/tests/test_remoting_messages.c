/* Goal: classic sends, pulls, offsets and retries reach the shard as the client meant them, and
 * each failure has the code that makes clients do the right thing. Method: frames over a connection
 * to a node with shards in memory. */
#include "compute/gateway/remoting/message/remoting_encode.h"
#include "compute/gateway/remoting/message/remoting_intake.h"
#include "compute/gateway/remoting/tests/classic_fixture.h"

TestSuite(remoting_messages, .init = classic_begin, .fini = classic_end);

static struct classic_request send_to(const char *topic, const char *queue, const char *properties)
{
    return (struct classic_request){ .code = 310,
        .access_key = "AK",
        .fields = { "a", "producers", "b", topic, "d", "4", "e", queue, "i", properties },
        .body = "hello" };
}

static struct classic_request pull_at(const char *offset, const char *flags)
{
    return (struct classic_request){ .code = 11,
        .access_key = "AK",
        .fields = { "commitOffset", "1", "consumerGroup", "g", "expressionType", "TAG", "queueId",
            "5", "queueOffset", offset, "subscription", "a || b", "suspendTimeoutMillis", "15000",
            "sysFlag", flags, "topic", "orders" } };
}

/* Sends a message to queue 5 of `orders`, and writes its physical offset. */
static void send_and_locate(char physical[24])
{
    char id[256];

    cr_assert_eq(
        classic_call(send_to("orders", "5", "UNIQ_KEY\1id")), 0, "%s", classic.heard.remark);
    (void)text_format(
        physical, 24, "%llu", strtoull(classic_field(&classic.heard, "msgId", id) + 16, NULL, 16));
}

Test(remoting_messages, the_queue_is_binding_and_the_type_is_not)
{
    cr_assert_eq(classic_call(send_to("fifo", "2", "UNIQ_KEY\1id")), 0, "%s", classic.heard.remark);
    CLASSIC_EXPECT_FIELD("queueId", "2");
    CLASSIC_EXPECT_FIELD("queueOffset", "0");
    CLASSIC_EXPECT_FIELD("TRACE_ON", "true");
    cr_expect_eq(fake_shard.last_shard.value, 14);
    cr_assert_eq(classic_call(send_to("orders", "7", "__SHARDINGKEY\1k")), 0);
    CLASSIC_EXPECT_FIELD("queueId", "7");
    cr_expect_eq(classic_call(send_to("orders", "8", "")), 29);
    cr_expect_eq(classic_call(send_to("orders", "-1", "")), 0);
    compute_fixture_topic("ranks", 150, META_TOPIC_PRIORITY, META_PERM_READ_WRITE, 4);
    cr_expect_eq(classic_call(send_to("ranks", "0", "")), 13);
    CLASSIC_EXPECT_HAS("only gRPC clients");
}

Test(remoting_messages, refusals_of_a_send)
{
    static const struct {
        enum status status;
        int code;
    } cases[] = { { STATUS_THROTTLED, 215 }, { STATUS_OVERLOAD, 14 }, { STATUS_TOO_LARGE, 13 } };

    for (unsigned i = 0; i < ARRAY_COUNT(cases); i++) {
        fake_shard.next_send = cases[i].status;
        cr_expect_eq(classic_call(send_to("orders", "0", "")), cases[i].code, "case %u: %s", i,
            classic.heard.remark);
    }
    cr_expect_eq(classic_call(send_to("missing", "0", "")), 17);
    CLASSIC_EXPECT_HAS("tidectl topic create missing");
    cr_expect_eq(classic_call(send_to("reads", "0", "")), 16);
    cr_expect_eq(classic_call(send_to("TBW102", "0", "")), 29);
    cr_expect_eq(classic_call(send_to("orders", "0", "TIMER_DELAY_SEC\00199999999999")), 13);
}

/* A client that times out closes its connection, and fails its other requests with it. */
Test(remoting_messages, a_slow_shard_is_answered_for_in_time)
{
    uint64_t began_ms = compute_fixture_now_ms(&classic.r);

    fake_shard.answer_ms = 10000;
    cr_expect_eq(classic_call(send_to("orders", "0", "")), 1);
    CLASSIC_EXPECT_HAS("may or may not have been stored");
    cr_expect_lt(compute_fixture_now_ms(&classic.r) - began_ms, 3000);
    compute_fixture_run_ms(&classic.r, 10000);
    cr_expect_not(classic_has_frame(&classic.first), "a request has one answer");
}

Test(remoting_messages, a_one_way_send_outlives_its_connection)
{
    struct classic_request request = send_to("late", "0", "");

    cr_assert_eq(classic_call(classic_about(105, "AK", "orders")), 0);
    request.flag = 2;
    classic_write(&classic.first, request);
    compute_fixture_topic("late", 150, META_TOPIC_NORMAL, META_PERM_READ_WRITE, 1);
    net_end_close(&classic.first.end, 1000);
    compute_fixture_run_ms(&classic.r, 1000);
    cr_expect_eq(fake_shard.send_count, 1);
}

Test(remoting_messages, a_batch_is_one_send)
{
    static const char body[] = "\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\2ab\0\4x\1y\2"
                               "\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\1c\0\0";
    struct classic_request request = { .code = 310,
        .access_key = "AK",
        .fields = { "b", "orders", "e", "1", "m", "1" },
        .body = body,
        .body_bytes = sizeof(body) - 1 };
    char ids[256];

    cr_assert_eq(classic_call(request), 0, "%s", classic.heard.remark);
    cr_expect_eq(strlen(classic_field(&classic.heard, "msgId", ids)), 65);
    cr_expect(ids[31] == '0' && ids[32] == ',' && ids[64] == '1');
    request.body_bytes--;
    cr_expect_eq(classic_call(request), 13);
    CLASSIC_EXPECT_HAS("malformed at message 2");
    cr_expect_eq(fake_shard.send_count, 1);
}

Test(remoting_messages, a_pull_waits_and_blocks_nothing)
{
    classic_write(&classic.first, pull_at("0", "3"));
    cr_assert_eq(classic_call(send_to("orders", "5", "TAGS\1a")), 0);
    cr_expect(fake_reads.last_pull.has_commit && fake_reads.last_pull.commit_offset == 1);
    cr_expect_eq(fake_reads.last_pull.mode, SHARD_PULL_SHARED);
    cr_expect(filter_takes_all(&fake_reads.last_pull.filter), "no heartbeat has named a filter");
    fake_reads_wake();
    cr_assert_eq(classic_hear(&classic.first), 0);
    CLASSIC_EXPECT_HAS("hello");
    CLASSIC_EXPECT_FIELD("nextBeginOffset", "1");
    CLASSIC_EXPECT_FIELD("maxOffset", "1");
    uint64_t began_ms = compute_fixture_now_ms(&classic.r);
    cr_expect_eq(classic_call(pull_at("1", "6")), 19);
    cr_expect_geq(compute_fixture_now_ms(&classic.r) - began_ms, 15000);
    cr_expect_eq(fake_reads.last_pull.filter.tag_count, 2);
    cr_expect_eq(classic_call(pull_at("9", "0")), 21);
    CLASSIC_EXPECT_FIELD("nextBeginOffset", "1");
}

Test(remoting_messages, the_idle_pulls_of_a_push_consumer_end_together)
{
    uint64_t began_ms = compute_fixture_now_ms(&classic.r), last_ms = 0;
    unsigned batch_count = 0;

    for (unsigned i = 0; i < 8; i++) {
        classic_write(&classic.first, pull_at("0", "2"));
        compute_fixture_run_ms(&classic.r, 500);
    }
    for (unsigned i = 0; i < 8; i++) {
        cr_assert_eq(classic_hear(&classic.first), 19);
        uint64_t now_ms = compute_fixture_now_ms(&classic.r);

        cr_expect_geq(now_ms - began_ms, 500 * i + 15000);
        cr_expect_lt(now_ms - began_ms, 500 * i + 19200);
        batch_count += now_ms > last_ms + 200;
        last_ms = now_ms;
    }
    cr_expect_leq(batch_count, 2);
}

Test(remoting_messages, a_pull_commits_once)
{
    fake_reads.unwanted_below = 3;
    classic_write(&classic.first, pull_at("0", "7"));
    compute_fixture_run_ms(&classic.r, 100);
    cr_expect_gt(fake_reads.pull_count, 1);
    cr_expect_not(fake_reads.last_pull.has_commit);
}

Test(remoting_messages, a_closed_connection_ends_its_pulls)
{
    classic_write(&classic.first, pull_at("0", "2"));
    compute_fixture_run_ms(&classic.r, 100);
    cr_assert_eq(fake_reads.waiting_count, 1);
    net_end_close(&classic.first.end, 0);
    compute_fixture_run_ms(&classic.r, 100);
    cr_expect_eq(fake_reads.waiting_count, 0);
}

Test(remoting_messages, offsets)
{
    struct classic_request request = { .code = 15,
        .access_key = "AK",
        .fields = { "commitOffset", "4", "consumerGroup", "g", "queueId", "5", "setZeroIfNotFound",
            "false", "topic", "orders" } };

    cr_assert_eq(classic_call(request), 0, "%s", classic.heard.remark);
    cr_expect(fake_reads.last_set.is_commit && fake_reads.last_set.offset == 4 &&
              fake_reads.last_set.queue == 5);
    request.code = 14;
    fake_reads.offset = 4;
    fake_reads.start = SHARD_START_GROUP;
    cr_assert_eq(classic_call(request), 0);
    CLASSIC_EXPECT_FIELD("offset", "4");
    fake_reads.start = SHARD_START_YOUNG;
    cr_expect_eq(classic_call(request), 22);
    request.code = 30;
    cr_assert_eq(classic_call(request), 0);
    cr_expect_eq(fake_reads.last_query.kind, SHARD_OFFSET_MAX);
    request.fields[5] = "8";
    cr_expect_eq(classic_call(request), 29);
}

Test(remoting_messages, a_message_is_found_by_its_id_in_its_instance_only)
{
    char physical[24];

    send_and_locate(physical);
    struct classic_request request = {
        .code = 33, .access_key = "AK", .fields = { "offset", physical }
    };
    cr_assert_eq(classic_call(request), 0, "%s", classic.heard.remark);
    CLASSIC_EXPECT_HAS("hello");
    request.access_key = "AK2";
    request.secret_key = "SK2";
    cr_expect_eq(classic_call(request), 1);
    static const char *const invented[] = { "-1", "7", "9223372036854775807", "x" };
    for (unsigned i = 0; i < ARRAY_COUNT(invented); i++)
        cr_expect_eq(classic_call((struct classic_request){
                         .code = 33, .access_key = "AK", .fields = { "offset", invented[i] } }),
            1);
}

/* Pulls the queue of the group's retries or dead letters that is in the shard of the last send. */
static int pull_copy(const char *topic)
{
    const struct view_topic *row =
        cluster_view_topic(classic.r.node->view, (struct instance_id){ 1 }, bytes_from_text(topic));
    struct classic_request request = pull_at("0", "0");
    char queue[8];

    (void)text_format(queue, sizeof(queue), "%u",
        (uint32_t)(fake_shard.last_shard.value - 11 + CR_SHARDS - row->shard_base) % CR_SHARDS);
    request.fields[7] = queue;
    request.fields[17] = topic;
    return classic_call(request);
}

Test(remoting_messages, a_message_that_is_sent_back)
{
    char physical[24];

    compute_fixture_format(FORMAT_SETTINGS);
    send_and_locate(physical);
    struct shard_id shard = fake_shard.last_shard;
    struct classic_request request = { .code = 36,
        .access_key = "AK",
        .fields = {
            "delayLevel", "0", "group", "g", "maxReconsumeTimes", "1", "offset", physical } };
    cr_assert_eq(classic_call(request), 0, "%s", classic.heard.remark);
    cr_expect_eq(fake_reads.last_pull.mode, SHARD_PULL_LOOKUP);
    cr_expect_eq(fake_shard.last_shard.value, shard.value);
    cr_expect_eq(fake_shard.last_source.queue, 5);
    cr_expect_eq(pull_copy("%DLQ%g"), 19);
    request.fields[5] = "0";
    cr_assert_eq(classic_call(request), 0);
    cr_assert_eq(pull_copy("%DLQ%g"), 0, "%s", classic.heard.remark);
    CLASSIC_EXPECT_HAS("RETRY_TOPIC\1orders");
    CLASSIC_EXPECT_HAS("ORIGIN_MESSAGE_ID");
    CLASSIC_EXPECT_HAS("DELAY\0010\2");
}

/* Only the answer to a half message has a transaction id. */
Test(remoting_messages, a_committed_message_that_is_sent_on_begins_no_transaction)
{
    cr_assert_eq(classic_call(send_to("orders", "5",
                     "UNIQ_KEY\1id\2TRAN_MSG\1true\2PGROUP\1payers\2__transactionId__\1id")),
        0);
    cr_expect_not(classic_has(&classic.heard, "transactionId"));
    cr_assert_eq(
        classic_call(send_to("orders", "5", "UNIQ_KEY\1id\2TRAN_MSG\1true\2__transactionId__\1id")),
        0);
    cr_expect_not(classic_has(&classic.heard, "transactionId"));
    cr_assert_eq(classic_call(send_to("orders", "5",
                     "UNIQ_KEY\1id\2TRAN_MSG\1true\2PGROUP\1producers\2__transactionId__\1id")),
        0);
    CLASSIC_EXPECT_FIELD("transactionId", "id");
}

Test(remoting_messages, a_pull_takes_any_tag_and_any_number_of_tags)
{
    struct classic_request request = pull_at("0", "4");
    char many[3 * (FILTER_TAGS_MAX + 1) + 1] = { 0 };

    request.fields[11] = "a|b || c\td";
    cr_expect_eq(classic_call(request), 19, "%s", classic.heard.remark);
    cr_expect_eq(fake_reads.last_pull.filter.tag_count, 2);
    for (size_t i = 0; i + 1 < sizeof(many); i++)
        many[i] = i % 3 == 0 ? 't' : '|';
    request.fields[11] = many;
    cr_expect_eq(classic_call(request), 19, "%s", classic.heard.remark);
    cr_expect_eq(fake_reads.last_pull.filter.tag_count, 0, "the client filters");
}

/* Java 4 counts the last attempt of an orderly consumer differently from a concurrent one's. */
Test(remoting_messages, a_send_to_the_retry_topic)
{
    struct classic_request request = { .code = 310,
        .access_key = "AK",
        .fields = { "b", "%RETRY%g", "e", "0", "i", "RETRY_TOPIC\1orders\2DELAY\0014", "j", "2",
            "l", "2" },
        .body = "hello" };

    cr_assert_eq(classic_call(request), 0, "%s", classic.heard.remark);
    cr_expect_eq(pull_copy("%DLQ%g"), 19, "the last retry still happens");
    request.fields[5] = "RETRY_TOPIC\1orders\2DELAY\0015";
    cr_assert_eq(classic_call(request), 0);
    cr_expect_eq(pull_copy("%DLQ%g"), 0);
}

/* Java's producer does not repeat a send that ends with code 13. */
Test(remoting_messages, a_mirror_refuses_sends_until_it_is_switched)
{
    struct meta_row row = { .table = META_TABLE_TOPIC,
        .topic = { .id = { 150 },
            .instance = { 1 },
            .name = BYTES_LITERAL("copy"),
            .type = META_TOPIC_MIXED,
            .permission = META_PERM_READ_WRITE,
            .queue_count = 1,
            .mirror = META_MIRROR_FOLLOWING } };

    fake_meta_put(&row);
    compute_fixture_run_ms(&classic.r, 100);
    cr_expect_eq(classic_call(classic_about(105, "AK", "copy")), 0);
    CLASSIC_EXPECT_HAS("\"perm\":6");
    cr_expect_eq(classic_call(send_to("copy", "0", "")), 13);
    CLASSIC_EXPECT_HAS("tidectl mirror switch");
    cr_expect_eq(classic_call(send_to("copy", "0", "TIMER_DELAY_SEC\0015")), 13);
    cr_expect_eq(fake_shard.send_count, 0);
    row.topic.mirror = META_MIRROR_SWITCHED;
    fake_meta_put(&row);
    compute_fixture_run_ms(&classic.r, 100);
    cr_expect_eq(classic_call(send_to("copy", "0", "")), 0);
}

/* The client has its route from a node that knows more queues than this one. */
Test(remoting_messages, an_unknown_queue_is_confirmed_with_the_leader)
{
    struct classic_request requests[] = { send_to("grown", "2", ""), pull_at("0", "0") };
    static const int codes[] = { 0, 19 };

    requests[1].fields[17] = "grown";
    compute_fixture_topic("grown", 150, META_TOPIC_NORMAL, META_PERM_READ_WRITE, 2);
    for (unsigned i = 0; i < ARRAY_COUNT(requests); i++) {
        compute_fixture_run_ms(&classic.r, 200);
        fake_meta.is_watch_held = true;
        compute_fixture_topic("grown", 150, META_TOPIC_NORMAL, META_PERM_READ_WRITE, 4u << i);
        classic_write(&classic.first, requests[i]);
        compute_fixture_run_ms(&classic.r, 200);
        cr_assert_not(classic_has_frame(&classic.first));
        fake_meta.is_watch_held = false;
        fake_meta_tell();
        cr_expect_eq(classic_hear(&classic.first), codes[i], "%s", classic.heard.remark);
    }
}
