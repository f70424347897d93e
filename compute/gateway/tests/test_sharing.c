/* Goal: a greedy instance is slowed or refused, a quiet one is served beside it, and lasting
 * refusals are reported. Method: a node with shards in memory; `default` is greedy, and `other` is
 * quiet. The tests set how long reads have waited, because simulated work takes no time. */
#include "compute/broker/tenant.h"
#include "compute/gateway/remoting/tests/classic_fixture.h"
#include "net/remoting/core/remoting_frame.h"

#define NODE      (classic.r.node)
#define SECOND_NS UINT64_C(1000000000)

static const struct instance_id greedy = { 1 };
static const struct caller quiet = { .access_key = "AK2", .secret_key = "SK2" };
static struct asked asked;

static void run_ms(uint64_t ms)
{
    compute_fixture_run_ms(&classic.r, ms);
}

static void open_node(void)
{
    classic_open();
    compute_fixture_connect(&classic.r, NULL);
    fake_meta.share_percent = 100;
    fake_meta_put(&(struct meta_row){ .table = META_TABLE_TOPIC,
        .topic = { .id = { 900 },
            .instance = { 2 },
            .name = BYTES_LITERAL("one"),
            .type = META_TOPIC_NORMAL,
            .permission = META_PERM_READ_WRITE,
            .queue_count = 1 } });
    run_ms(100);
}

static void begin(void)
{
    compute_fixture_config(&classic.r);
    open_node();
}

static int send_as(const struct caller *caller)
{
    ask_start(&classic.r, &asked, "SendMessage",
        &make_send(&classic.r, make_message(&classic.r, "one", "x"))->base, caller, 3000);
    ask_wait(&asked);
    return asked.grpc_code != 0 ? asked.grpc_code : asked_code(&asked, 0);
}

static void start_receive(struct asked *poll, const struct caller *caller, const char *group)
{
    V2(ReceiveMessageRequest) *receive = make_receive(&classic.r, "one", group, 32);

    receive->long_polling_timeout = make_duration(&classic.r, 5000);
    ask_start(&classic.r, poll, "ReceiveMessage", &receive->base, caller, 10000);
}

static struct classic_request classic_send(const char *key, const char *topic)
{
    return (struct classic_request){ .code = 310,
        .access_key = key,
        .secret_key = strcmp(key, "AK2") == 0 ? "SK2" : "SK",
        .fields = { "b", topic, "e", "0" },
        .body = "hello" };
}

static void keep_hit(const struct ceiling_hit *hit, void *context)
{
    *(struct ceiling_hit *)context = *hit;
}

static struct ceiling_hit reported(void)
{
    struct ceiling_hit hit = { .count = 0 };

    ceilings_each(&NODE->ceilings, keep_hit, &hit);
    return hit;
}

Test(sharing, unread_answers_hold_back_only_their_instance, .init = begin)
{
    static struct asked held;
    uint64_t share_bytes = classic.r.config.request_bytes / 2;

    cr_assert_eq(send_as(NULL), 20000);
    cr_assert_eq(send_as(&quiet), 20000);
    sharing_add(&NODE->output.bytes, greedy, share_bytes);
    start_receive(&held, NULL, "g");
    start_receive(&asked, &quiet, "fresh");
    ask_wait(&asked);
    cr_assert_eq(asked_code(&asked, 0), 20000);
    run_ms(1000);
    cr_assert_not(held.is_done);
    sharing_remove(&NODE->output.bytes, greedy, share_bytes / 4);
    ask_wait(&held);
    cr_assert_eq(asked_code(&held, 0), 20000);
    cr_assert_eq(fake_reads.last_receive.bytes_max, OUTPUT_SHRUNK_BYTES);
    sharing_remove(&NODE->output.bytes, greedy, share_bytes - share_bytes / 4);
    run_ms(100);
    cr_assert_eq(NODE->output.bytes.total, 0);
    classic_end();
}

Test(sharing, overload_shrinks_receives_and_then_refuses_only_sends, .init = begin)
{
    struct classic_request send = classic_send("AK", "one");

    cr_assert_eq(send_as(NULL), 20000);
    cr_assert_eq(classic_call(send), 0);
    NODE->env->read_delay = (struct env_read_delay){ 5 * SECOND_NS, SECOND_NS / 10 * 8 };
    cr_assert_eq(send_as(NULL), 20000);
    start_receive(&asked, NULL, "g");
    ask_wait(&asked);
    cr_assert_eq(fake_shard.last_message_max, 8);

    NODE->env->read_delay.waited_ns = 2 * SECOND_NS;
    classic.r.config.overload_wait_ms = 2500;
    cr_assert_eq(send_as(NULL), 20000);
    classic.r.config.overload_wait_ms = 1500;
    unsigned stored_count = fake_shard.send_count;
    cr_assert_eq(send_as(NULL), 42900);
    cr_assert_str_eq(asked_message(&asked, 0), TENANT_OVERLOAD_TEXT);
    cr_assert_eq(classic_call(send), 215);
    cr_assert_eq(fake_shard.send_count, stored_count);
    cr_assert_neq(classic_call(classic_send("AK", "%RETRY%g")), 215);
    send.is_go = true; /* it may be one-way */
    cr_assert_eq(classic_call(send), 0);
    send.is_go = false;
    send.flag = REMOTING_FLAG_ONEWAY;
    stored_count = fake_shard.send_count;
    classic_write(&classic.first, send);
    run_ms(100);
    cr_assert_eq(fake_shard.send_count, stored_count + 1);
    cr_assert_eq(NODE->ceilings.counts[CEILING_OVERLOAD], 2);
    classic_end();
}

Test(sharing, a_birth_time_shows_the_wait_inside_the_client, .init = begin)
{
    V2(Message) *message = make_message(&classic.r, "one", "x");
    Google__Protobuf__Timestamp born = GOOGLE__PROTOBUF__TIMESTAMP__INIT;

    cr_assert_eq(send_as(NULL), 20000);
    born.seconds = (int64_t)(cluster_view_time_ms(NODE->view) / 1000);
    message->system_properties->born_timestamp = &born;
    NODE->env->read_delay.behind_ns = 5 * SECOND_NS;
    born.nanos = 1;
    for (unsigned i = 0; i < 3; i++, run_ms(600)) {
        ask(&classic.r, &asked, "SendMessage", &make_send(&classic.r, message)->base);
        cr_assert_eq(asked_code(&asked, 0), i < 2 ? 20000 : 42900);
    }
    born.nanos = 0;
    ask(&classic.r, &asked, "SendMessage", &make_send(&classic.r, message)->base);
    cr_assert_eq(asked_code(&asked, 0), 20000, "whole seconds say too little");
    classic_end();
}

Test(sharing, only_lasting_refusals_of_the_cluster_are_reported, .init = begin)
{
    for (unsigned second = 0; second < 30; second++, run_ms(1000))
        cr_assert_eq(classic_call(classic_send("AK", "reads")), 16);
    cr_assert_eq(reported().count, 0, "a denied request is the client's own fault");
    for (unsigned second = 0; second < 25; second++, run_ms(1000)) {
        cr_assert(second > 19 || reported().count == 0);
        fake_shard.next_send = STATUS_OVERLOAD;
        cr_assert_eq(classic_call(classic_send("AK", "one")), 14);
    }
    cr_assert_eq(reported().instance.value, greedy.value);
    cr_assert_eq(reported().ceiling, CEILING_BUSY);
    cr_assert_eq(reported().count, 25);
    cr_assert_not_null(strstr(reported().text, "too many requests"));
    run_ms(8000);
    cr_assert_eq(reported().count, 0);
    classic_end();
}

Test(sharing, a_quiet_instance_takes_a_connection_from_the_largest)
{
    static struct classic_link links[8], newcomer;

    compute_fixture_config(&classic.r);
    open_node();
    for (unsigned i = 0; i < ARRAY_COUNT(links); i++) {
        classic_connect(&links[i], classic.r.address.port, NULL);
        classic_write(&links[i], (struct classic_request){ .code = i == 7 ? 41 : 34,
                                     .access_key = "AK",
                                     .body = "{\"clientID\":\"c\",\"consumerDataSet\":[]}" });
        cr_assert_neq(classic_hear(&links[i]), -1);
    }
    classic.r.config.connection_limit = ARRAY_COUNT(links);
    classic_connect(&newcomer, classic.r.address.port, NULL);
    classic_write(&newcomer, classic_send("AK2", "one"));
    cr_assert_eq(classic_hear(&newcomer), 0);
    cr_assert_eq(classic_hear(&links[6]), -1, "the newest one that holds no lock has gone");
    classic_write(&links[7], classic_about(105, "AK", "one"));
    cr_assert_eq(classic_hear(&links[7]), 0);
    for (unsigned i = 0; i < ARRAY_COUNT(links); i++)
        classic_disconnect(&links[i]);
    classic_disconnect(&newcomer);
    classic_end();
}

Test(sharing, a_connection_is_not_taken_just_after_a_send, .init = begin)
{
    cr_assert_eq(send_as(NULL), 20000);
    const struct tenant *tenant = NODE->broker.tenants;
    cr_assert_not(NODE->broker.close_connection(NODE->broker.port, tenant, true));
    run_ms(TENANT_SENDING_MS + 100);
    cr_assert(NODE->broker.close_connection(NODE->broker.port, tenant, true));
    classic_end();
}

Test(sharing, a_disconnected_client_of_a_larger_instance_is_forgotten, .init = begin)
{
    const struct instance_id small = { 2 };

    cr_assert_not_null(session_touch(NODE->sessions, greedy, BYTES_LITERAL("gone")));
    session_touch(NODE->sessions, greedy, BYTES_LITERAL("holding"))->held_count = 1;
    cr_assert(session_drop_idle(NODE->sessions, small));
    cr_assert_null(session_find(NODE->sessions, greedy, BYTES_LITERAL("gone")));
    cr_assert_not(session_drop_idle(NODE->sessions, small));
    classic_end();
}

Test(sharing, a_quiet_instance_creates_its_group_before_those_of_a_greedy_one, .init = begin)
{
    static struct asked polls[3 * BROKER_CREATIONS_MAX];
    char name[16];

    fake_meta.is_silent = true;
    for (unsigned i = 0; i < ARRAY_COUNT(polls); i++) {
        (void)text_format(name, sizeof(name), "new-%u", i);
        start_receive(&polls[i], NULL, name);
    }
    start_receive(&asked, &quiet, "fresh");
    run_ms(200);
    cr_assert_eq(NODE->broker.creators->grant.instance.value, 2);
    fake_meta.is_silent = false;
    run_ms(12000);
    classic_end();
}

Test(sharing, full_send_buffers_of_other_instances_drop_no_send_of_a_quiet_one)
{
    struct classic_request send = classic_send("AK", "one");

    compute_fixture_config(&classic.r);
    open_node();
    NODE->metrics.one_way_bytes += classic.r.config.request_bytes;
    send.flag = REMOTING_FLAG_ONEWAY;
    classic_write(&classic.first, send);
    run_ms(200);
    NODE->metrics.one_way_bytes -= classic.r.config.request_bytes;
    cr_assert_eq(NODE->metrics.send_message_count, 1);
    classic_end();
}

static void expect_ends_after_2_s(uint64_t began_ms, const char *kind)
{
    uint64_t took_ms = compute_fixture_now_ms(&classic.r) - began_ms;

    cr_expect(took_ms >= 2000 && took_ms < 2500, "the %s took %lu ms", kind, took_ms);
}

Test(sharing, a_long_poll_is_shortened_by_its_wait_at_a_saturated_node, .init = begin)
{
    const struct classic_request pop = { .code = 200050,
        .access_key = "AK",
        .fields = { "consumerGroup", "g", "exp", "*", "invisibleTime", "20000", "pollTime", "5000",
            "topic", "one" } };
    const struct classic_request pull = { .code = 11,
        .access_key = "AK",
        .fields = { "consumerGroup", "h", "queueId", "0", "queueOffset", "0", "subscription", "*",
            "suspendTimeoutMillis", "5000", "sysFlag", "6", "topic", "one" } };
    V2(PullMessageRequest) grpc_pull = V2_INIT(PULL_MESSAGE_REQUEST);
    V2(Broker) broker = V2_INIT(BROKER);
    char broker_name[] = "default-s1";

    NODE->env->read_delay = (struct env_read_delay){ 5 * SECOND_NS, 3 * SECOND_NS };
    uint64_t began_ms = compute_fixture_now_ms(&classic.r);
    start_receive(&asked, NULL, "g");
    ask_wait(&asked);
    expect_ends_after_2_s(began_ms, "receive");

    grpc_pull.message_queue = make_receive(&classic.r, "one", "h", 1)->message_queue;
    grpc_pull.message_queue->id = 0;
    grpc_pull.message_queue->broker = &broker;
    broker.name = broker_name;
    grpc_pull.group = make_resource(&classic.r, "h");
    grpc_pull.long_polling_timeout = make_duration(&classic.r, 5000);
    began_ms = compute_fixture_now_ms(&classic.r);
    ask_start(&classic.r, &asked, "PullMessage", &grpc_pull.base, NULL, 10000);
    ask_wait(&asked);
    expect_ends_after_2_s(began_ms, "gRPC pull");

    began_ms = compute_fixture_now_ms(&classic.r);
    cr_expect_eq(classic_call(pop), 19);
    expect_ends_after_2_s(began_ms, "POP");
    began_ms = compute_fixture_now_ms(&classic.r);
    cr_expect_eq(classic_call(pull), 19);
    expect_ends_after_2_s(began_ms, "classic pull");
    classic_end();
}
