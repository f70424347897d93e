/* Goal: the heartbeats of a consumer that pauses its polls by design keep its last filter live, for
 * a limited time and within limited memory. */
#include "compute/broker/clients/session_filters.h"

#include <criterion/criterion.h>

#include "compute/tests/compute_fixture.h"
#include "net/grpc/grpc.h"
#include "net/proto/ask.h"

static struct compute_fixture r;
static unsigned told_count;

static enum status on_ask(UNUSED struct shard_id shard, struct shard_ask *op)
{
    told_count += op->verb == ASK_GROUP_POLLED;
    op->answer = BYTES_NONE;
    return STATUS_NOT_FOUND;
}

static void set_up(void)
{
    compute_fixture_config(&r);
    compute_fixture_open(&r, 1);
    compute_fixture_format(FORMAT_MESSAGING);
    compute_fixture_run_ms(&r, 100);
    fake_reads.on_ask = on_ask;
}

static void tear_down(void)
{
    compute_fixture_close(&r);
}

TestSuite(session_filters, .init = set_up, .fini = tear_down);

static void poll_once(const char *topic, bool is_push)
{
    V2(ReceiveMessageRequest) *request = make_receive(&r, topic, "g", 1);
    struct asked asked;

    request->auto_renew = is_push;
    ask(&r, &asked, "ReceiveMessage", &request->base);
    cr_assert_eq(asked_code(&asked, 0), 40401);
}

/* Sends a heartbeat after 30 s, and returns whether it has renewed a filter. */
static bool heartbeat_renews(V2(ClientType) type)
{
    V2(HeartbeatRequest) request = V2_INIT(HEARTBEAT_REQUEST);
    struct asked asked;

    compute_fixture_run_ms(&r, 30000);
    told_count = 0;
    request.client_type = type;
    request.group = make_resource(&r, "g");
    ask(&r, &asked, "Heartbeat", &request.base);
    cr_assert_eq(asked_code(&asked, 0), 20000);
    compute_fixture_run_ms(&r, 100);
    return told_count > 0;
}

Test(session_filters, a_paused_push_consumer_keeps_its_filter_for_half_an_hour)
{
    unsigned count = 0;

    poll_once("one", true);
    while (count < 100 && heartbeat_renews(V2_ENUM(CLIENT_TYPE__PUSH_CONSUMER)))
        count++;
    cr_assert_eq(count, 59);
}

Test(session_filters, a_simple_consumer_keeps_its_filters_while_its_topics_take_turns)
{
    poll_once("one", false);
    cr_assert(!heartbeat_renews(V2_ENUM(CLIENT_TYPE__SIMPLE_CONSUMER)));
    poll_once("orders", false);
    cr_assert(heartbeat_renews(V2_ENUM(CLIENT_TYPE__SIMPLE_CONSUMER)));
}

Test(session_filters, a_simple_consumer_keeps_its_filter_within_the_invisible_time)
{
    V2(ReceiveMessageRequest) *request = make_receive(&r, "one", "g", 1);
    struct asked asked;

    (void)send_one(&r, "one", "slow job");
    request->invisible_duration->seconds = 70;
    ask(&r, &asked, "ReceiveMessage", &request->base);
    cr_assert_eq(asked_code(&asked, 0), 20000);
    cr_assert(heartbeat_renews(V2_ENUM(CLIENT_TYPE__SIMPLE_CONSUMER)));
    cr_assert(heartbeat_renews(V2_ENUM(CLIENT_TYPE__SIMPLE_CONSUMER)));
    cr_assert(!heartbeat_renews(V2_ENUM(CLIENT_TYPE__SIMPLE_CONSUMER)));
}

Test(session_filters, a_subscription_is_live_before_its_first_poll)
{
    V2(TelemetryCommand) command = V2_INIT(TELEMETRY_COMMAND);
    V2(Subscription) subscription = V2_INIT(SUBSCRIPTION);
    V2(SubscriptionEntry) entry = V2_INIT(SUBSCRIPTION_ENTRY), *entries[] = { &entry };
    V2(Settings) settings;
    struct asked stream;
    uint8_t packed[128];

    apache__rocketmq__v2__settings__init(&settings);
    entry.topic = make_resource(&r, "one");
    subscription.group = make_resource(&r, "g");
    subscription.n_subscriptions = 1;
    subscription.subscriptions = entries;
    settings.has_client_type_case = V2_ENUM(SETTINGS__HAS_CLIENT_TYPE_CLIENT_TYPE);
    settings.client_type = V2_ENUM(CLIENT_TYPE__PUSH_CONSUMER);
    settings.pub_sub_case = V2_ENUM(SETTINGS__PUB_SUB_SUBSCRIPTION);
    settings.subscription = &subscription;
    command.command_case = V2_ENUM(TELEMETRY_COMMAND__COMMAND_SETTINGS);
    command.settings = &settings;
    grpc_pack(&command.base, packed);
    ask_stream(&r, &stream, "Telemetry", &(struct caller){ 0 });
    grpc_client_send(stream.call, bytes_make(packed, grpc_packed_bytes(&command.base)));
    compute_fixture_run_ms(&r, 200);
    cr_assert_eq(asked_code(&stream, 0), 20000);
    cr_assert_gt(told_count, 0);
    cr_assert(heartbeat_renews(V2_ENUM(CLIENT_TYPE__PUSH_CONSUMER)));
    grpc_client_half_close(stream.call);
    ask_wait(&stream);
}

static void expect_new_tag(
    UNUSED struct group_id group, struct topic_id topic, const struct filter *filter, void *context)
{
    cr_assert_gt(topic.value, 10);
    cr_assert(filter->tag_count == 1 && bytes_equal_text(filter->tags[0], "new"));
    ++*(unsigned *)context;
}

Test(session_filters, only_the_last_filter_of_the_newest_topics_is_kept)
{
    const struct bytes tags[] = { BYTES_LITERAL("old"), BYTES_LITERAL("new") };
    struct mem *mem = r.node->env->mem;
    struct session_filters filters = { 0 };
    unsigned count = 0;

    for (uint64_t topic = 1; topic <= SESSION_FILTERS_MAX + 10; topic++) {
        for (size_t i = 0; i < ARRAY_COUNT(tags); i++)
            session_filters_polled(&filters, mem, (struct group_id){ 1 },
                (struct topic_id){ topic }, &(struct filter){ .tags = &tags[i], .tag_count = 1 },
                0);
    }
    session_filters_each_paused(
        &filters, mem, SESSION_FILTERS_FRESH_MS - 1, expect_new_tag, &count);
    cr_assert_eq(count, 0);
    session_filters_each_paused(&filters, mem, SESSION_FILTERS_FRESH_MS, expect_new_tag, &count);
    cr_assert_eq(count, SESSION_FILTERS_MAX);
    session_filters_clear(&filters, mem);
}
