/* The service Admin. Goal: calls stay in the caller's instance, make nothing by asking, and outlive
 * a client that goes away. cluster-tests/e2e/clients/test_admin_api.py has each call on real
 * shards. */
#include <apache/rocketmq/v2/admin.pb-c.h>
#include <criterion/criterion.h>

#include "base/text.h"
#include "compute/gateway/grpc/grpc_private.h"
#include "compute/quota/metering.h"
#include "compute/tests/compute_fixture.h"
#include "net/grpc/grpc.h"
#include "net/proto/group.h"
#include "net/proto/search.h"

static struct compute_fixture r;
static struct asked asked;

static void begin(void)
{
    compute_fixture_config(&r);
    compute_fixture_open(&r, 1);
    compute_fixture_format(ASK_FORMAT);
    compute_fixture_run_ms(&r, 10);
}

static void end(void)
{
    compute_fixture_close(&r);
}

TestSuite(grpc_admin, .init = begin, .fini = end);

static int call(const char *rpc, const struct ProtobufCMessage *request)
{
    ask_start(&r, &asked, rpc, request, &(struct caller){ .has_no_id = true }, 3000);
    ask_wait(&asked);
    return asked_code(&asked, 0);
}

static enum status on_ask(UNUSED struct shard_id shard, struct shard_ask *op)
{
    static struct group_queue queues[CR_SHARDS];

    queues[op->shard_number] = (struct group_queue){ .topic = { op->shard_number == 0 ? 107 : 101 },
        .queue = op->shard_number,
        .has_position = 1,
        .inflight = 1,
        .ready = 10 };
    op->answer = bytes_make(&queues[op->shard_number], sizeof(queues[0]));
    return STATUS_OK;
}

Test(grpc_admin, lag_of_all_topics_or_some)
{
    V2(DescribeGroupAccumulationRequest) request = V2_INIT(DESCRIBE_GROUP_ACCUMULATION_REQUEST);
    V2(Resource) * topics[] = { make_resource(&r, "one"), make_resource(&r, "none") };

    fake_reads.on_ask = on_ask;
    request.group = make_resource(&r, "g");
    request.topics = topics;
    for (request.n_topics = 0; request.n_topics < 2; request.n_topics++) {
        cr_assert_eq(call("Admin/DescribeGroupAccumulation", &request.base), 20000);
        const V2(DescribeGroupAccumulationResponse) *answer =
            (const V2(DescribeGroupAccumulationResponse) *)asked_unpack(
                &asked, 0, &apache__rocketmq__v2__describe_group_accumulation_response__descriptor);
        cr_expect_eq(answer->accumulation->accumulation, request.n_topics == 0 ? 44 : 11);
        cr_expect_eq(answer->n_topic_accumulation, 2 - request.n_topics);
    }
    cr_expect_eq(call("Admin/DescribeGroupAccumulation", &request.base), 40402);
    request.n_topics = 0;
    request.deployment_name = (char *)(uintptr_t)"other";
    cr_expect_eq(call("Admin/DescribeGroupAccumulation", &request.base), 40300);
    request.deployment_name = (char *)(uintptr_t)"default";
    request.group = make_resource(&r, "new");
    cr_expect_eq(call("Admin/DescribeGroupAccumulation", &request.base), 40403);
    cr_expect_eq(fake_meta.group_count, 0);
    request.group = NULL;
    cr_expect_eq(call("Admin/DescribeGroupAccumulation", &request.base), 40003);
}

static enum status on_ask_with_lite(struct shard_id shard, struct shard_ask *op)
{
    static const struct group_queue lite = { .topic = { 101 }, .queue = QUEUES_MAX, .ready = 1 };

    if (op->shard_number != 1)
        return on_ask(shard, op);
    op->answer = bytes_make(&lite, sizeof(lite));
    return STATUS_OK;
}

Test(grpc_admin, times_are_of_queues_that_a_route_names)
{
    V2(QueryTimeSpanRequest) request = V2_INIT(QUERY_TIME_SPAN_REQUEST);

    fake_reads.on_ask = on_ask_with_lite;
    request.group = make_resource(&r, "g");
    cr_assert_eq(call("Admin/QueryTimeSpan", &request.base), 20000);
    const V2(QueryTimeSpanResponse) *answer = (const V2(QueryTimeSpanResponse) *)asked_unpack(
        &asked, 0, &apache__rocketmq__v2__query_time_span_response__descriptor);
    cr_expect_eq(answer->n_queue_time_span_list, CR_SHARDS - 1);
}

Test(grpc_admin, a_reset_needs_a_time_and_an_admin)
{
    V2(ResetGroupOffsetRequest) request = V2_INIT(RESET_GROUP_OFFSET_REQUEST);
    Google__Protobuf__Timestamp when = GOOGLE__PROTOBUF__TIMESTAMP__INIT;

    request.group = make_resource(&r, "g");
    request.topic = make_resource(&r, "orders");
    cr_expect_eq(call("Admin/ResetGroupOffset", &request.base), 40000);
    request.reset_timestamp = &when;
    when.seconds = INT64_MAX;
    cr_expect_eq(call("Admin/ResetGroupOffset", &request.base), 40000);
    when.seconds = 5;
    cr_expect_eq(call("Admin/ResetGroupOffset", &request.base), 40300);
    cr_expect_eq(fake_reads.ask_count + fake_meta.note_count, 0);
}

Test(grpc_admin, rates_are_of_the_callers_instance)
{
    V2(GetProxyRuntimeStatsRequest) request = V2_INIT(GET_PROXY_RUNTIME_STATS_REQUEST);
    const struct caller other = { .access_key = "AK2", .secret_key = "SK2" };
    struct asked both[2];

    (void)send_one(&r, "one", "before");
    for (unsigned i = 0; i < 2; i++)
        ask_start(
            &r, &both[i], "Admin/GetProxyRuntimeStats", &request.base, i ? &other : NULL, 3000);
    compute_fixture_run_ms(&r, 100);
    for (unsigned i = 0; i < 3; i++)
        (void)send_one(&r, "one", "meanwhile");
    for (unsigned i = 0; i < 2; i++) {
        ask_wait(&both[i]);
        const V2(GetProxyRuntimeStatsResponse) *answer =
            (const V2(GetProxyRuntimeStatsResponse) *)asked_unpack(
                &both[i], 0, &apache__rocketmq__v2__get_proxy_runtime_stats_response__descriptor);
        cr_expect_float_eq(answer->in_tps, i == 0 ? 3 : 0, 0.1);
    }
}

Test(grpc_admin, a_client_goes_away)
{
    V2(ListSubscriptionRequest) list = V2_INIT(LIST_SUBSCRIPTION_REQUEST);
    V2(GetProxyRuntimeStatsRequest) stats = V2_INIT(GET_PROXY_RUNTIME_STATS_REQUEST);
    struct asked second;

    list.topic = make_resource(&r, "orders");
    compute_fixture_shard(&r, 12, 0, CR_SECOND); /* nobody serves it */
    compute_fixture_run_ms(&r, 100);
    ask_start(&r, &asked, "Admin/ListSubscription", &list.base, NULL, 30000);
    ask_start(&r, &second, "Admin/GetProxyRuntimeStats", &stats.base, NULL, 30000);
    compute_fixture_run_ms(&r, 100);
    cr_assert_not(asked.is_done || second.is_done);
    compute_fixture_disconnect(&r);
}

/* As many messages of four units as are asked for, up to 16. */
static enum status on_search(UNUSED struct shard_id shard, struct shard_ask *op)
{
    static uint8_t answer[8192];
    struct writer out = writer_make(answer, sizeof(answer));
    struct search_query query;

    TRY(search_query_decode(op->request, &query));
    for (uint32_t i = 0; i < u64_min(query.hit_max, 16); i++) {
        uint8_t bytes[256];
        struct writer record = writer_make(bytes, sizeof(bytes));

        record_message_encode(&record,
            &(struct record_message){
                .topic = query.topic, .offset = i, .body = BYTES_LITERAL("16 bytes of body") });
        search_hit_encode(&out, &(struct search_hit){ .record = writer_slice(&record) });
    }
    search_end_encode(&out, &(struct search_effort){ 0 }, &(struct search_cursor){ .end = 1 });
    op->answer = writer_slice(&out);
    return STATUS_OK;
}

Test(grpc_admin, a_page_of_messages_counts_and_is_slowed_as_a_pull)
{
    V2(ListMessageRequest) request = V2_INIT(LIST_MESSAGE_REQUEST);

    fake_reads.on_ask = on_search;
    fake_meta.share_percent = 100;
    fake_meta_put(&(struct meta_row){ .table = META_TABLE_INSTANCE,
        .instance = { .id = { 1 },
            .name = BYTES_LITERAL("default"),
            .shard_count = CR_SHARDS,
            .replicas = 1,
            .ack_quorum = 1,
            .capacity = { .mode = CAPACITY_DEDICATED, .threshold = 16, .unit_bytes = 4 } } });
    compute_fixture_run_ms(&r, 10);
    uint64_t began_ms = compute_fixture_now_ms(&r);
    request.topic = make_resource(&r, "orders");
    request.page_size = 3;
    cr_assert_eq(call("Admin/QueryMessage", &request.base), 20000);
    cr_expect_geq(compute_fixture_now_ms(&r), began_ms + 990, "12 units at 8 a second");
    compute_fixture_run_ms(&r, 1100);
    cr_expect_eq(fake_meta.usage.received, 12);
    cr_expect_eq(metering_totals(r.node->metering, (struct instance_id){ 1 }).received_count, 3);

    request.page_size = 16;
    cr_assert_eq(call("Admin/QueryMessage", &request.base), 42900);
    cr_expect_not_null(strstr(asked_message(&asked, 0), "gives 8 units a second"));
    ask_start(&r, &asked, "Admin/QueryMessage", &request.base, NULL, 30000);
    compute_fixture_run_ms(&r, 500);
    cr_assert_not(asked.is_done);
    compute_fixture_disconnect(&r); /* while it waits for the quota */
}

Test(grpc_admin, an_instance_has_a_few_searches_at_once)
{
    V2(ListMessageRequest) request = V2_INIT(LIST_MESSAGE_REQUEST);
    struct asked waiting[8];

    fake_reads.on_ask = on_search;
    request.topic = make_resource(&r, "orders");
    uint64_t first =
        cluster_view_shard_by_number(r.node->view, (struct instance_id){ 1 }, 0)->row.id.value;
    compute_fixture_shard(&r, first, 0, CR_SECOND); /* nobody serves it */
    compute_fixture_run_ms(&r, 100);
    for (unsigned i = 0; i < ARRAY_COUNT(waiting); i++)
        ask_start(&r, &waiting[i], "Admin/QueryMessage", &request.base, NULL, 3000);
    compute_fixture_run_ms(&r, 100);
    cr_expect_eq(call("Admin/QueryMessage", &request.base), 42900);
    cr_expect_not_null(strstr(asked_message(&asked, 0), "8 searches"));
    for (unsigned i = 0; i < ARRAY_COUNT(waiting); i++)
        ask_wait(&waiting[i]);
    (void)call("Admin/QueryMessage", &request.base);
    cr_expect_null(strstr(asked_message(&asked, 0), "8 searches"));
}

/* A consumer of group g, with the topics t0, t1 and so on. The first has this filter. */
static void subscribe(struct asked *stream, const char *client_id, size_t count, const char *filter)
{
    V2(TelemetryCommand) command = V2_INIT(TELEMETRY_COMMAND);
    V2(Subscription) subscription = V2_INIT(SUBSCRIPTION);
    V2(FilterExpression) expression = V2_INIT(FILTER_EXPRESSION);
    V2(SubscriptionEntry) *entries =
        (V2(SubscriptionEntry) *)arena_alloc(&r.arena, count * sizeof(*entries));
    V2(SubscriptionEntry) **list =
        (V2(SubscriptionEntry) **)arena_alloc(&r.arena, count * sizeof(*list));
    V2(Settings) settings;
    char name[24];

    for (size_t i = 0; i < count; i++) {
        (void)text_format(name, sizeof(name), "t%zu", i);
        entries[i] = (V2(SubscriptionEntry))V2_INIT(SUBSCRIPTION_ENTRY);
        entries[i].topic = make_resource(&r, name);
        list[i] = &entries[i];
    }
    expression.expression = (char *)(uintptr_t)filter;
    entries[0].expression = &expression;
    subscription.group = make_resource(&r, "g");
    subscription.subscriptions = list;
    subscription.n_subscriptions = count;
    apache__rocketmq__v2__settings__init(&settings);
    settings.pub_sub_case = V2_ENUM(SETTINGS__PUB_SUB_SUBSCRIPTION);
    settings.subscription = &subscription;
    command.command_case = V2_ENUM(TELEMETRY_COMMAND__COMMAND_SETTINGS);
    command.settings = &settings;
    void *packed = arena_alloc(&r.arena, grpc_packed_bytes(&command.base));
    ask_stream(&r, stream, "Telemetry", &(struct caller){ .client_id = client_id });
    grpc_client_send(stream->call, bytes_make(packed, grpc_pack(&command.base, packed)));
    compute_fixture_run_ms(&r, 500);
    cr_assert(stream->frame_count == 1 && !stream->is_done);
}

Test(grpc_admin, subscriptions_of_a_group_and_of_its_members)
{
    V2(ListSubscriptionRequest) request = V2_INIT(LIST_SUBSCRIPTION_REQUEST); /* both are alike */
    static struct asked streams[2];

    fake_reads.on_ask = on_ask;
    subscribe(&streams[0], "a", 3, "red");
    subscribe(&streams[1], "b", 2, "blue");
    request.group = make_resource(&r, "g");
    ask(&r, &asked, "Admin/ListSubscription", &request.base);
    const V2(ListSubscriptionResponse) *listed = (const V2(ListSubscriptionResponse) *)asked_unpack(
        &asked, 0, &apache__rocketmq__v2__list_subscription_response__descriptor);
    V2(SubscriptionInfo) **info = listed->subscription_info;
    cr_assert_eq(listed->n_subscription_info, 5);
    cr_expect_str_eq(info[0]->expression->expression, "red");
    cr_expect(info[0]->online && !info[0]->subscription_consistency);
    cr_expect(info[1]->subscription_consistency && !info[2]->subscription_consistency);
    cr_expect_str_eq(info[4]->topic->name, "orders", "it has only a position there");
    cr_expect(!info[4]->online && info[4]->expression == NULL && info[4]->subscription_consistency);

    ask(&r, &asked, "Admin/DescribeSubscription", &request.base);
    const V2(DescribeSubscriptionResponse) *described =
        (const V2(DescribeSubscriptionResponse) *)asked_unpack(
            &asked, 0, &apache__rocketmq__v2__describe_subscription_response__descriptor);
    cr_assert_eq(described->n_client_subscription_info, 5);
    cr_expect_str_eq(described->client_subscription_info[3]->client_info->client_id, "b");
    cr_expect_str_eq(
        described->client_subscription_info[3]->subscription_info->expression->expression, "blue");

    request.group = NULL;
    request.topic = make_resource(&r, "orders");
    ask(&r, &asked, "Admin/ListSubscription", &request.base);
    listed = (const V2(ListSubscriptionResponse) *)asked_unpack(
        &asked, 0, &apache__rocketmq__v2__list_subscription_response__descriptor);
    cr_expect_eq(listed->n_subscription_info, 3, "one for each group");
}

/* The simulated clock stands still within a turn, and moves a millisecond between two steps. */
Test(grpc_admin, a_long_list_is_made_in_many_turns)
{
    V2(ListSubscriptionRequest) request = V2_INIT(LIST_SUBSCRIPTION_REQUEST);
    static struct asked streams[2];

    fake_reads.on_ask = on_ask;
    subscribe(&streams[0], "a", 15000, "*");
    subscribe(&streams[1], "b", 15000, "*");
    request.group = make_resource(&r, "g");
    ask_start(&r, &asked, "Admin/ListSubscription", &request.base, NULL, 30000);
    compute_fixture_run_ms(&r, 30);
    cr_expect_eq(r.node->gateway->op_count, 3);
    cr_expect_not(r.node->gateway->ops->prev->is_answered);
    ask_wait(&asked);
    cr_expect_eq(((const V2(ListSubscriptionResponse) *)asked_unpack(
                      &asked, 0, &apache__rocketmq__v2__list_subscription_response__descriptor))
                     ->n_subscription_info,
        15002);
    ask_start(&r, &asked, "Admin/DescribeSubscription", &request.base, NULL, 30000);
    compute_fixture_run_ms(&r, 20);
    compute_fixture_disconnect(&r); /* between two steps */
}

/* A message of 400 KiB, and one that takes nearly 4 MiB by itself. */
static enum status on_search_of_large(UNUSED struct shard_id shard, struct shard_ask *op)
{
    static uint8_t answer[BLOCK_RAW_BYTES_MAX], bytes[BLOCK_RAW_BYTES_MAX], body[BODY_BYTES_MAX];
    const size_t sizes[] = { KIB(400), BODY_BYTES_MAX - KIB(100) };
    struct writer out = writer_make(answer, sizeof(answer));
    struct search_query query;

    TRY(search_query_decode(op->request, &query));
    for (uint32_t i = 0; i < u64_min(query.hit_max, 2); i++) {
        struct writer record = writer_make(bytes, sizeof(bytes));

        record_message_encode(
            &record, &(struct record_message){
                         .topic = query.topic, .offset = i, .body = bytes_make(body, sizes[i]) });
        search_hit_encode(&out, &(struct search_hit){ .record = writer_slice(&record) });
    }
    search_end_encode(&out, &(struct search_effort){ 0 }, &(struct search_cursor){ .end = 1 });
    op->answer = writer_slice(&out);
    return STATUS_OK;
}

Test(grpc_admin, a_page_of_several_messages_stays_below_4_mib)
{
    V2(ListMessageRequest) request = V2_INIT(LIST_MESSAGE_REQUEST);

    fake_reads.on_ask = on_search_of_large;
    request.topic = make_resource(&r, "orders");
    ask(&r, &asked, "Admin/QueryMessage", &request.base);
    const V2(ListMessageResponse) *answer = (const V2(ListMessageResponse) *)asked_unpack(
        &asked, 0, &apache__rocketmq__v2__list_message_response__descriptor);
    cr_expect(answer->n_messages == 1 && answer->scroll_id[0] != 0);
}
