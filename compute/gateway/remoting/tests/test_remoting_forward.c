/* Goal: a reply or a tool's request reaches its client exactly once, at whichever node, and never a
 * client of another instance. Method: frames over connections to two nodes. */
#include "compute/gateway/remoting/core/remoting_forward_codec.h"
#include "compute/gateway/remoting/tests/classic_fixture.h"
#include "net/proto/ask.h"
#include "net/proto/member.h"

static struct classic_link near, far; /* to the first node, and to the second */

static void begin(void)
{
    const struct env_address address = { .host = "n3", .port = 8081 };

    classic_begin();
    compute_fixture_second(&classic.r);
    compute_fixture_run_ms(&classic.r, 1000);
    classic_connect(&near, 9876, NULL);
    net_end_init(&far.end, &classic.r.fixture, classic.r.fixture.client);
    far.end.conn = conn_create(&(struct conn_options){ .env = classic.r.fixture.client,
        .stream = net_connect(&classic.r.fixture, &address),
        .is_client = true,
        .handlers = &net_end_handlers,
        .context = &far.end });
}

static void end(void)
{
    classic_disconnect(&near);
    classic_disconnect(&far);
    classic_end();
}

TestSuite(remoting_forward, .init = begin, .fini = end);

static const struct classic_request hello = { .code = 34,
    .access_key = "AK",
    .body = "{\"clientID\":\"asker\",\"producerDataSet\":[{\"groupName\":\"p\"}]}" };
static const struct classic_request reply = { .code = 325,
    .access_key = "AK",
    .fields = { "a", "p", "b", "DefaultCluster_REPLY_TOPIC", "h", "5", "i",
        "CORRELATION_ID\1c\2REPLY_TO_CLIENT\1asker" },
    .body = "pong" };

static void call_ok(struct classic_link *link, struct classic_request request)
{
    classic_write(link, request);
    cr_assert_eq(classic_hear(link), 0, "%s", classic.heard.remark);
}

static void respond(struct classic_link *link, int code, const char *body)
{
    classic_write(link, (struct classic_request){ .code = code,
                            .opaque = classic.heard.opaque,
                            .flag = REMOTING_FLAG_RESPONSE,
                            .body = body });
}

static void expect_reply_at(struct classic_link *link)
{
    classic_write(&classic.first, reply);
    cr_assert_eq(classic_hear(link), 326);
    cr_expect(bytes_equal_text(classic.heard.body, "pong"));
    CLASSIC_EXPECT_FIELD("flag", "5");
    respond(link, 0, NULL);
    cr_assert_eq(classic_hear(&classic.first), 0, "%s", classic.heard.remark);
    CLASSIC_EXPECT_FIELD("msgId", "0");
    compute_fixture_run_ms(&classic.r, 100);
    cr_expect_not(classic_has_frame(&near) || classic_has_frame(&far));
}

Test(remoting_forward, a_reply_reaches_its_requester_once)
{
    cr_expect_eq(classic_call(reply), 1);
    CLASSIC_EXPECT_HAS("\"asker\" is not connected");
    call_ok(&far, hello);
    expect_reply_at(&far);
    call_ok(&near, hello);
    expect_reply_at(&near);
    cr_expect_eq(fake_shard.send_count, 0);
    cr_expect_eq(classic.r.node->metrics.sent_units, 3);
}

Test(remoting_forward, a_request_message_stands_in_for_a_heartbeat)
{
    call_ok(&near, (struct classic_request){ .code = 310,
                       .access_key = "AK",
                       .fields = { "b", "orders", "e", "0", "i", "REPLY_TO_CLIENT\1asker\2" },
                       .body = "ping" });
    expect_reply_at(&near);
    cr_expect_eq(classic_call((struct classic_request){ .code = 307,
                     .access_key = "AK",
                     .fields = { "clientId", "asker", "consumerGroup", "g" } }),
        206, "it counts for replies only");
    call_ok(&far, hello);
    expect_reply_at(&far);
}

Test(remoting_forward, another_instance_has_other_clients)
{
    struct classic_request other = hello;

    other.access_key = "AK2";
    other.secret_key = "SK2";
    call_ok(&near, other);
    call_ok(&far, other);
    cr_expect_eq(classic_call(reply), 1);
    CLASSIC_EXPECT_HAS("is not connected");
    cr_expect_not(classic_has_frame(&near) || classic_has_frame(&far));
}

Test(remoting_forward, a_tool_gets_the_response_as_it_is)
{
    const struct classic_request info = {
        .code = 307, .access_key = "AK", .fields = { "clientId", "asker", "consumerGroup", "g" }
    };

    call_ok(&far, hello);
    classic_write(&classic.first, info);
    cr_assert_eq(classic_hear(&far), 307);
    CLASSIC_EXPECT_FIELD("consumerGroup", "g");
    respond(&far, 0, "{{\"queueId\":1}:2}");
    cr_expect_eq(classic_hear(&classic.first), 0);
    cr_expect(bytes_equal_text(classic.heard.body, "{{\"queueId\":1}:2}"));
    cr_expect_eq(classic_call(info), 207, "the client is silent");
    classic_write(&classic.first, info); /* the nodes stop while this one waits */
    compute_fixture_run_ms(&classic.r, 100);
}

Test(remoting_forward, a_producer_at_two_nodes_is_listed_once)
{
    const struct classic_request list = {
        .code = 204, .access_key = "BOSS", .fields = { "producerGroup", "p" }
    };
    struct classic_request other = hello;

    call_ok(&far, hello);
    cr_assert_eq(classic_call(list), 0, "%s", classic.heard.remark);
    CLASSIC_EXPECT_HAS("\"asker\"");
    call_ok(&near, hello);
    other.body = "{\"clientID\":\"other\",\"producerDataSet\":[{\"groupName\":\"q\"}]}";
    call_ok(&classic.first, other);
    cr_assert_eq(classic_call(list), 0, "%s", classic.heard.remark);
    CLASSIC_EXPECT_HAS("\"asker\"");
    cr_expect_not(classic_has(&classic.heard, "},{"));
}

static enum status on_ask(UNUSED struct shard_id shard, struct shard_ask *op)
{
    static uint8_t answer[256];
    struct writer out = writer_make(answer, sizeof(answer));

    op->answer = BYTES_NONE;
    if (op->verb != ASK_MEMBER_LIST)
        return STATUS_NOT_FOUND;
    member_line_encode(&out, &(struct member_line){ .client = BYTES_LITERAL("asker") });
    member_line_encode(&out, &(struct member_line){ .client = BYTES_LITERAL("gone") });
    op->answer = writer_slice(&out);
    return STATUS_OK;
}

Test(remoting_forward, the_offsets_of_a_group_come_from_its_members)
{
    const struct classic_request status = {
        .code = 223, .access_key = "AK", .fields = { "group", "g", "topic", "orders" }
    };

    fake_reads.on_ask = on_ask;
    cr_expect_eq(classic_call(status), 206, "%s", classic.heard.remark);
    call_ok(&far, hello);
    classic_write(&classic.first, status);
    cr_assert_eq(classic_hear(&far), 221);
    respond(&far, 0, "{\"consumerTable\":{},\"messageQueueTable\":{{\"topic\":\"a\\\"}\"}:5}}");
    cr_expect_eq(classic_hear(&classic.first), 0);
    CLASSIC_EXPECT_HAS("{\"consumerTable\":{\"asker\":{{\"topic\":\"a\\\"}\"}:5}},");
}

static struct member_description member; /* of the group's only member */

static enum status on_ask_member(UNUSED struct shard_id shard, struct shard_ask *op)
{
    const struct member_subscription orders = { BYTES_LITERAL("orders"), false,
        BYTES_LITERAL("a || \xc3\xa9\xf0\x9f\x98\x80") };
    static uint8_t subscriptions[64], answer[256];
    struct writer list = writer_make(subscriptions, sizeof(subscriptions));
    struct writer out = writer_make(answer, sizeof(answer));

    member_subscription_encode(&list, &orders);
    member.subscriptions = writer_slice(&list);
    if (op->verb == ASK_MEMBER_LIST && member.version != 0)
        member_line_encode(&out,
            &(struct member_line){
                .client = BYTES_LITERAL("asker"), .has_description = true, .description = member });
    op->answer = writer_slice(&out);
    return STATUS_OK;
}

static int reset_group(void)
{
    return classic_call((struct classic_request){ .code = 222,
        .access_key = "BOSS",
        .fields = { "group", "g", "queueId", "0", "timestamp", "0", "topic", "orders" } });
}

Test(remoting_forward, a_reset_reaches_broadcasting_consumers)
{
    compute_fixture_format(FORMAT_SETTINGS);
    fake_reads.on_ask = on_ask_member;
    call_ok(&far, hello);
    member = (struct member_description){ .version = 515, .type = MEMBER_PUSHED };
    cr_expect_eq(reset_group(), 0, "%s", classic.heard.remark);
    cr_expect_not(classic_has_frame(&far), "a clustering member learns of it by its next pull");
    member.is_broadcast = true;
    cr_expect_eq(reset_group(), 0, "%s", classic.heard.remark);
    cr_assert_eq(classic_hear(&far), 220);
    CLASSIC_EXPECT_FIELD("group", "g");
    CLASSIC_EXPECT_HAS("\"queueId\":0,\"topic\":\"orders\"}:0}");
    member.version = 315;
    cr_expect_eq(reset_group(), 3);
    CLASSIC_EXPECT_HAS("\"asker\" keeps its own offsets");
    member = (struct member_description){ .version = 515, .is_broadcast = true };
    cr_expect_eq(reset_group(), 3, "a pull consumer");
    compute_fixture_run_ms(&classic.r, 100);
    cr_expect_not(classic_has_frame(&far));
}

Test(remoting_forward, a_pop_consumer_is_listed_only_as_a_member)
{
    const struct classic_request connections = {
        .code = 203, .access_key = "AK", .fields = { "consumerGroup", "g" }
    };

    fake_reads.on_ask = on_ask_member;
    (void)classic_call((struct classic_request){ .code = 200050,
        .access_key = "AK",
        .fields = { "consumerGroup", "g", "exp", "*", "invisibleTime", "5000", "pollTime", "0",
            "topic", "orders" } });
    cr_expect_eq(classic_call(connections), 206);
    member = (struct member_description){ .version = 515, .type = MEMBER_PUSHED };
    cr_expect_eq(classic_call(connections), 0, "%s", classic.heard.remark);
    cr_expect_not(classic_has(&classic.heard, "OTHER"));
    CLASSIC_EXPECT_HAS("\"codeSet\":[97,1996812]");
}

Test(remoting_forward_codec, malformed_input_is_refused)
{
    struct remoting_out frame, again;
    uint8_t bytes[64];
    struct writer out = writer_make(bytes, sizeof(bytes));
    struct bytes table;

    remoting_out_init(&frame, 326);
    remoting_out_put(&frame, "key", BYTES_LITERAL("value"));
    remoting_forward_frame_encode(&out, &frame);
    cr_assert_eq(remoting_forward_frame_decode(writer_slice(&out), &again), STATUS_OK);
    cr_expect(again.code == 326 && bytes_equal_text(again.fields[0].value, "value"));
    for (size_t size_bytes = 0; size_bytes < out.used_bytes; size_bytes++)
        cr_expect_eq(
            remoting_forward_frame_decode(bytes_make(bytes, size_bytes), &again), STATUS_INVALID);
    bytes[7] = '"';
    cr_expect_eq(remoting_forward_frame_decode(writer_slice(&out), &again), STATUS_INVALID);
    cr_expect_not(
        remoting_forward_offset_table(BYTES_LITERAL("{\"messageQueueTable\":{{}"), &table));
    cr_expect_not(remoting_forward_offset_table(BYTES_NONE, &table));
}
