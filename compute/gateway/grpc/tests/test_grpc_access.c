/* Goal: every gRPC call needs its documented rights, a change also reaches open calls, and an
 * unsigned client acts as the user of its network. Method: the rules of user AK change while the
 * fixture's node serves. */
#include <apache/rocketmq/v2/admin.pb-c.h>
#include <criterion/criterion.h>

#include "base/text.h"
#include "compute/gateway/grpc/grpc_private.h"
#include "compute/tests/compute_fixture.h"
#include "net/grpc/grpc.h"
#include "net/proto/format.h"

#define OK           20000
#define UNAUTHORIZED 40100
#define FORBIDDEN    40300

static struct compute_fixture r;
static struct asked asked;
static struct env_ops hooked;
static const struct env_ops *original;

static void peer_is_known(struct env_stream *stream, struct env_address *out)
{
    original->stream_peer(stream, out);
    (void)text_copy(out->host, sizeof(out->host), BYTES_LITERAL("10.0.0.5"));
}

static void set_up(void)
{
    compute_fixture_config(&r);
    compute_fixture_open(&r, 1);
    compute_fixture_format(FORMAT_CLASSIC);
    original = r.node->env->ops;
    hooked = *original;
    hooked.stream_peer = peer_is_known;
    r.node->env->ops = &hooked;
    compute_fixture_disconnect(&r);
    compute_fixture_connect(&r, NULL);
}

static void tear_down(void)
{
    r.node->env->ops = original;
    compute_fixture_close(&r);
}

static void put_user(uint64_t id, const char *key, struct bytes rules, const char *from)
{
    struct meta_row row = { .table = META_TABLE_USER,
        .user = { .id = { id },
            .instance = { 1 },
            .access_key = bytes_from_text(key),
            .secret_key = BYTES_LITERAL("SK"),
            .enabled = true,
            .rules = rules,
            .is_restricted = rules.base != NULL } };
    struct networks networks;

    cr_assert_eq(access_networks_parse(from, &networks, &row.user.networks), STATUS_OK);
    fake_meta_put(&row);
    compute_fixture_run_ms(&r, 50);
}

/* Restricts AK to these actions on the topics `o*` and on the group `g`. */
static void allow(unsigned on_topic, unsigned on_group)
{
    const struct access_rule topic = { ACCESS_TOPIC, on_topic, false, BYTES_LITERAL("o*"),
        BYTES_NONE };
    const struct access_rule group = { ACCESS_GROUP, on_group, false, BYTES_LITERAL("g"),
        BYTES_NONE };
    uint8_t rules[2 * ACCESS_RULE_BYTES_MAX];
    size_t size_bytes = on_topic == 0 ? 0 : access_rule_encode(&topic, rules);

    if (on_group != 0)
        size_bytes += access_rule_encode(&group, rules + size_bytes);
    put_user(1, "AK", bytes_make(rules, size_bytes), "none");
}

static int code_of(const char *rpc, const void *request)
{
    ask(&r, &asked, rpc, (const struct ProtobufCMessage *)request);
    return asked_code(&asked, 0);
}

/* Expects that each named right is needed, and that together they suffice. */
static void expect_needs(const char *rpc, const void *request, unsigned topic, unsigned group)
{
    allow(topic, group);
    cr_expect_neq(code_of(rpc, request), FORBIDDEN, "%s: %s", rpc, asked_message(&asked, 0));
    if (topic != 0) {
        allow(ACCESS_ALL & ~topic, ACCESS_ALL);
        cr_expect_eq(code_of(rpc, request), FORBIDDEN, "%s, topic", rpc);
        cr_expect_not_null(strstr(asked_message(&asked, 0), "tidectl acl grant AK --topic"));
    }
    if (group != 0) {
        allow(ACCESS_ALL, ACCESS_ALL & ~group);
        cr_expect_eq(code_of(rpc, request), FORBIDDEN, "%s, group", rpc);
        cr_expect_not_null(strstr(asked_message(&asked, 0), "tidectl acl grant AK --group"));
    }
}

static V2(MessageQueue) * make_queue(void)
{
    static V2(MessageQueue) queue = V2_INIT(MESSAGE_QUEUE);
    static V2(Broker) broker = V2_INIT(BROKER);
    static char name[] = "default-s1";

    broker.name = name;
    queue.broker = &broker;
    queue.topic = make_resource(&r, "orders");
    return &queue;
}

Test(grpc_access, producers_need_pub, .init = set_up, .fini = tear_down)
{
    V2(QueryRouteRequest) route = V2_INIT(QUERY_ROUTE_REQUEST);
    V2(RecallMessageRequest) recall = V2_INIT(RECALL_MESSAGE_REQUEST);
    V2(EndTransactionRequest) end = V2_INIT(END_TRANSACTION_REQUEST);

    route.topic = recall.topic = end.topic = make_resource(&r, "orders");
    expect_needs("QueryRoute", &route, ACCESS_USE, 0);
    expect_needs("SendMessage", make_send(&r, make_message(&r, "orders", "x")), ACCESS_PUB, 0);
    expect_needs("RecallMessage", &recall, ACCESS_PUB, 0);
    expect_needs("EndTransaction", &end, ACCESS_PUB, 0);
    cr_expect_eq(
        code_of("SendMessage", make_send(&r, make_message(&r, "missing", "x"))), FORBIDDEN);
}

Test(grpc_access, consumers_need_sub_on_both, .init = set_up, .fini = tear_down)
{
    V2(QueryAssignmentRequest) assign = V2_INIT(QUERY_ASSIGNMENT_REQUEST);
    V2(AckMessageRequest) ack = V2_INIT(ACK_MESSAGE_REQUEST);
    V2(ChangeInvisibleDurationRequest) hide = V2_INIT(CHANGE_INVISIBLE_DURATION_REQUEST);
    V2(ForwardMessageToDeadLetterQueueRequest)
    dead = V2_INIT(FORWARD_MESSAGE_TO_DEAD_LETTER_QUEUE_REQUEST);
    V2(SyncLiteSubscriptionRequest) lite = V2_INIT(SYNC_LITE_SUBSCRIPTION_REQUEST);
    V2(HeartbeatRequest) heartbeat = V2_INIT(HEARTBEAT_REQUEST);
    V2(ReceiveMessageRequest) *receive = make_receive(&r, "orders", "g", 1);

    assign.topic = ack.topic = hide.topic = dead.topic = lite.topic = make_resource(&r, "orders");
    assign.group = ack.group = hide.group = dead.group = lite.group = make_resource(&r, "g");
    heartbeat.group = assign.group;
    heartbeat.client_type = V2_ENUM(CLIENT_TYPE__SIMPLE_CONSUMER);
    hide.invisible_duration = make_duration(&r, 20000);
    receive->long_polling_timeout = make_duration(&r, 10);
    expect_needs("ReceiveMessage", receive, ACCESS_SUB, ACCESS_SUB);
    expect_needs("QueryAssignment", &assign, ACCESS_SUB, ACCESS_SUB);
    expect_needs("AckMessage", &ack, ACCESS_SUB, ACCESS_SUB);
    expect_needs("ChangeInvisibleDuration", &hide, ACCESS_SUB, ACCESS_SUB);
    expect_needs("ForwardMessageToDeadLetterQueue", &dead, ACCESS_SUB, ACCESS_SUB);
    expect_needs("SyncLiteSubscription", &lite, ACCESS_SUB, ACCESS_SUB);
    expect_needs("Heartbeat", &heartbeat, 0, ACCESS_SUB);

    allow(ACCESS_ALL, ACCESS_ALL);
    cr_expect_eq(code_of("ReceiveMessage", make_receive(&r, "orders", "fresh", 1)), FORBIDDEN);
    cr_expect_eq(fake_meta.group_count, 0, "a group is not created without the right");
    cr_expect_eq(code_of("ReceiveMessage", make_receive(&r, "%DLQ%gfifo", "g", 1)), FORBIDDEN);
}

Test(grpc_access, offsets_and_pulls, .init = set_up, .fini = tear_down)
{
    V2(QueryOffsetRequest) query = V2_INIT(QUERY_OFFSET_REQUEST);
    V2(GetOffsetRequest) get = V2_INIT(GET_OFFSET_REQUEST);
    V2(UpdateOffsetRequest) update = V2_INIT(UPDATE_OFFSET_REQUEST);
    V2(PullMessageRequest) pull = V2_INIT(PULL_MESSAGE_REQUEST);

    query.message_queue = get.message_queue = update.message_queue = make_queue();
    pull.message_queue = query.message_queue;
    get.group = update.group = pull.group = make_resource(&r, "g");
    expect_needs("QueryOffset", &query, ACCESS_SUB | ACCESS_GET, 0);
    expect_needs("GetOffset", &get, ACCESS_SUB | ACCESS_GET, ACCESS_SUB | ACCESS_GET);
    expect_needs("UpdateOffset", &update, ACCESS_SUB, ACCESS_SUB);
    expect_needs("PullMessage", &pull, ACCESS_SUB, ACCESS_SUB);
}

Test(grpc_access, admin_calls, .init = set_up, .fini = tear_down)
{
    V2(DescribeTopicStatusRequest) status = V2_INIT(DESCRIBE_TOPIC_STATUS_REQUEST);
    V2(AdminSendMessageRequest) send = V2_INIT(ADMIN_SEND_MESSAGE_REQUEST);
    V2(ListMessageRequest) query = V2_INIT(LIST_MESSAGE_REQUEST);
    V2(ListConsumerConnectionRequest) members = V2_INIT(LIST_CONSUMER_CONNECTION_REQUEST);
    V2(ResetGroupOffsetRequest) reset = V2_INIT(RESET_GROUP_OFFSET_REQUEST);
    V2(GetProxyRuntimeStatsRequest) stats = V2_INIT(GET_PROXY_RUNTIME_STATS_REQUEST);
    Google__Protobuf__Timestamp epoch = GOOGLE__PROTOBUF__TIMESTAMP__INIT;

    status.topic = send.topic = query.topic = reset.topic = make_resource(&r, "orders");
    reset.reset_timestamp = &epoch;
    members.group = reset.group = make_resource(&r, "g");
    expect_needs("Admin/DescribeTopicStatus", &status, ACCESS_USE, 0);
    expect_needs("Admin/AdminSendMessage", &send, ACCESS_PUB, 0);
    query.page_num = 2; /* it is refused after the check of rights, so no search is needed */
    expect_needs("Admin/QueryMessage", &query, ACCESS_SUB, 0);
    expect_needs("Admin/ListConsumerConnection", &members, 0, ACCESS_SUB | ACCESS_GET);
    expect_needs("Admin/ResetGroupOffset", &reset, ACCESS_USE, ACCESS_UPDATE);
    cr_expect_eq(code_of("Admin/GetProxyRuntimeStats", &stats), FORBIDDEN);
}

static void say(struct asked *stream, V2(Settings) * settings)
{
    V2(TelemetryCommand) command = V2_INIT(TELEMETRY_COMMAND);
    uint8_t packed[256];

    command.command_case = V2_ENUM(TELEMETRY_COMMAND__COMMAND_SETTINGS);
    command.settings = settings;
    grpc_pack(&command.base, packed);
    grpc_client_send(stream->call, bytes_make(packed, grpc_packed_bytes(&command.base)));
    compute_fixture_run_ms(&r, 200);
}

/* Opens the stream of a push consumer of the topics `orders` and `fifo`. */
static void join(struct asked *stream, const char *client_id, const char *group)
{
    V2(Settings) settings;
    V2(Subscription) subscription = V2_INIT(SUBSCRIPTION);
    V2(SubscriptionEntry) entries[2] = { V2_INIT(SUBSCRIPTION_ENTRY), V2_INIT(SUBSCRIPTION_ENTRY) };
    V2(SubscriptionEntry) * list[] = { &entries[0], &entries[1] };

    apache__rocketmq__v2__settings__init(&settings);
    entries[0].topic = make_resource(&r, "orders");
    entries[1].topic = make_resource(&r, "fifo");
    subscription.group = make_resource(&r, group);
    subscription.subscriptions = list;
    subscription.n_subscriptions = 2;
    settings.has_client_type_case = V2_ENUM(SETTINGS__HAS_CLIENT_TYPE_CLIENT_TYPE);
    settings.client_type = V2_ENUM(CLIENT_TYPE__PUSH_CONSUMER);
    settings.pub_sub_case = V2_ENUM(SETTINGS__PUB_SUB_SUBSCRIPTION);
    settings.subscription = &subscription;
    ask_stream(&r, stream, "Telemetry", &(struct caller){ .client_id = client_id });
    say(stream, &settings);
}

static bool answer_has(const char *text)
{
    return memmem(asked.frames[0].base, asked.frames[0].size_bytes, text, strlen(text)) != NULL;
}

Test(grpc_access, streams_and_lists_follow_the_rules, .init = set_up, .fini = tear_down)
{
    static struct asked kept, ended, refused;
    V2(DescribeSubscriptionRequest) by_topic = V2_INIT(DESCRIBE_SUBSCRIPTION_REQUEST);
    V2(DescribeSubscriptionRequest) by_group = V2_INIT(DESCRIBE_SUBSCRIPTION_REQUEST);

    by_topic.topic = make_resource(&r, "orders");
    by_group.group = make_resource(&r, "g");
    join(&kept, "a", "g");
    join(&ended, "b", "gfixed");
    cr_assert_eq(code_of("Admin/DescribeSubscription", &by_topic), OK);
    cr_expect(answer_has("gfixed"));
    cr_assert_eq(code_of("Admin/DescribeSubscription", &by_group), OK);
    cr_expect(answer_has("fifo"));

    allow(ACCESS_SUB, ACCESS_SUB);
    cr_expect_not(kept.is_done);
    cr_assert(ended.is_done);
    cr_expect_eq(asked_code(&ended, 1), FORBIDDEN);
    join(&refused, "c", "gfixed");
    cr_expect_eq(asked_code(&refused, 0), FORBIDDEN);
    cr_assert_eq(code_of("Admin/DescribeSubscription", &by_group), OK);
    cr_expect(answer_has("orders") && !answer_has("fifo"));

    put_user(1, "AK", BYTES_NONE, "none");
    join(&ended, "b", "gfixed");
    put_user(9, "narrow", BYTES_LITERAL("\0\2\6\0orders"), "none");
    ask_start(&r, &asked, "Admin/DescribeSubscription", &by_topic.base,
        &(struct caller){ .access_key = "narrow" }, 3000);
    ask_wait(&asked);
    cr_expect_eq(asked_code(&asked, 0), OK);
    cr_expect_not(answer_has("gfixed"));
}

Test(grpc_access, parked_calls_end_when_their_right_is_taken, .init = set_up, .fini = tear_down)
{
    static struct asked poll, waiting_pull;
    V2(ReceiveMessageRequest) *receive = make_receive(&r, "orders", "g", 1);
    V2(PullMessageRequest) pull = V2_INIT(PULL_MESSAGE_REQUEST);

    pull.message_queue = make_queue();
    pull.group = receive->group;
    pull.long_polling_timeout = receive->long_polling_timeout = make_duration(&r, 15000);
    ask_start(
        &r, &poll, "ReceiveMessage", &receive->base, &(struct caller){ .language = "RUST" }, 20000);
    ask_start(&r, &waiting_pull, "PullMessage", &pull.base, NULL, 20000);
    compute_fixture_run_ms(&r, 300);
    allow(ACCESS_SUB, ACCESS_SUB);
    cr_assert(!poll.is_done && !waiting_pull.is_done);
    allow(ACCESS_PUB, ACCESS_SUB);
    cr_assert(poll.is_done && waiting_pull.is_done);
    cr_expect_eq(asked_code(&poll, 0), FORBIDDEN);
    cr_expect_eq(asked_code(&waiting_pull, 0), FORBIDDEN);
}

static int route_as(const struct caller *caller)
{
    V2(QueryRouteRequest) route = V2_INIT(QUERY_ROUTE_REQUEST);

    route.topic = make_resource(&r, "orders");
    ask_start(&r, &asked, "QueryRoute", &route.base, caller, 3000);
    ask_wait(&asked);
    return asked_code(&asked, 0);
}

Test(grpc_access, unsigned_clients_act_as_their_network, .init = set_up, .fini = tear_down)
{
    static struct asked poll;
    const struct caller nobody = { .is_unsigned = true };
    const struct bytes no_rights = bytes_make("", 0);
    V2(ReceiveMessageRequest) *receive = make_receive(&r, "orders", "g", 1);

    put_user(8, "wide", BYTES_NONE, "10.1.0.0/16");
    cr_expect_eq(route_as(&nobody), UNAUTHORIZED);
    cr_expect_not_null(strstr(asked_message(&asked, 0), "user update USER --from 10.0.0.5"));
    put_user(8, "wide", BYTES_NONE, "10.0.0.0/8");
    cr_expect_eq(route_as(&nobody), OK);
    cr_expect_eq(route_as(&(struct caller){ .access_key = "" }), OK);
    cr_expect_eq(route_as(&(struct caller){ .secret_key = "wrong" }), UNAUTHORIZED);
    cr_expect_eq(route_as(&(struct caller){ .access_key = "unknown" }), UNAUTHORIZED);

    receive->long_polling_timeout = make_duration(&r, 15000);
    ask_start(&r, &poll, "ReceiveMessage", &receive->base, &nobody, 20000);
    compute_fixture_run_ms(&r, 300);
    put_user(9, "narrow", no_rights, "10.0.1.0/24");
    cr_assert_not(poll.is_done);
    put_user(9, "narrow", no_rights, "10.0.0.0/24");
    cr_assert(poll.is_done);
    cr_expect_eq(asked_code(&poll, 0), UNAUTHORIZED);
    cr_expect_eq(route_as(&nobody), FORBIDDEN);
    cr_expect_not_null(strstr(asked_message(&asked, 0), "user \"narrow\""));
    put_user(9, "narrow", no_rights, "none");
    cr_expect_eq(route_as(&nobody), OK);
}
