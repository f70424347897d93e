/* SQL92 filters, priorities and lite topics over the wire. Goal: bad input gets its code,
 * nothing is taken below their format, and the shards are asked what they should be. Method: a node
 * over fake shards, one client. */
#include <criterion/criterion.h>

#include "compute/tests/compute_fixture.h"
#include "net/proto/lite.h"

static struct compute_fixture r;
static struct asked asked;
static struct lite_sync last_sync;
static uint32_t name_count;
static struct bytes sync_answer;

static enum status on_ask(UNUSED struct shard_id shard, struct shard_ask *op)
{
    struct bytes name;

    cr_assert_eq(lite_sync_decode(op->request, &last_sync), STATUS_OK);
    for (struct reader in = { last_sync.names }; lite_name_next(&in, &name); name_count++)
        cr_assert_eq(layout_lite_home(name, CR_SHARDS), last_sync.home);
    op->answer = sync_answer;
    return STATUS_OK;
}

static void set_up(void)
{
    compute_fixture_config(&r);
    compute_fixture_open(&r, 1);
    compute_fixture_topic("lite", 150, META_TOPIC_LITE, META_PERM_READ_WRITE, 1);
    compute_fixture_topic("levels", 151, META_TOPIC_PRIORITY, META_PERM_READ_WRITE, 8);
    compute_fixture_run_ms(&r, 50);
    fake_reads.on_ask = on_ask;
    sync_answer = BYTES_LITERAL("\0");
}

static void tear_down(void)
{
    compute_fixture_close(&r);
}

TestSuite(grpc_lite, .init = set_up, .fini = tear_down);

static void finalize(void)
{
    compute_fixture_format(FORMAT_TYPES);
    compute_fixture_run_ms(&r, 50);
}

static int code_of(const char *rpc, const struct ProtobufCMessage *request)
{
    ask(&r, &asked, rpc, request);
    return asked_code(&asked, 0);
}

static int send_two(V2(Message) * first, V2(Message) * second)
{
    V2(SendMessageRequest) *request = make_send(&r, first);
    V2(Message) * list[] = { first, second };

    request->messages = list;
    request->n_messages = second == NULL ? 1 : 2;
    return code_of("SendMessage", &request->base);
}

static V2(Message) * with_priority(int32_t priority)
{
    V2(Message) *message = make_message(&r, "levels", "x");

    message->system_properties->has_priority_case =
        V2_ENUM(SYSTEM_PROPERTIES__HAS_PRIORITY_PRIORITY);
    message->system_properties->priority = priority;
    return message;
}

static V2(Message) * with_name(const char *name)
{
    V2(Message) *message = make_message(&r, "lite", "x");

    message->system_properties->has_lite_topic_case =
        V2_ENUM(SYSTEM_PROPERTIES__HAS_LITE_TOPIC_LITE_TOPIC);
    message->system_properties->lite_topic = (char *)(uintptr_t)name;
    return message;
}

static int sync_code(
    const char *topic, int action, const char *name, size_t count, V2(OffsetOption) * option)
{
    V2(SyncLiteSubscriptionRequest) request = V2_INIT(SYNC_LITE_SUBSCRIPTION_REQUEST);
    static char *names[LITE_CLIENT_MAX + 1];

    for (size_t i = 0; i < count; i++)
        names[i] = (char *)(uintptr_t)name;
    request.action = (V2(LiteSubscriptionAction))action;
    request.topic = make_resource(&r, topic);
    request.group = make_resource(&r, "g");
    request.lite_topic_set = names;
    request.n_lite_topic_set = count;
    request.offset_option = option;
    return code_of("SyncLiteSubscription", &request.base);
}

Test(grpc_lite, nothing_below_their_format)
{
    cr_assert_eq(send_two(with_priority(1), NULL), 50500);
    cr_assert_eq(send_two(with_name("a"), NULL), 50500);
    cr_assert_eq(code_of("ReceiveMessage", &make_receive(&r, "lite", "g", 1)->base), 50500);
    cr_assert_eq(sync_code("lite", LITE_PARTIAL_ADD, "a", 1, NULL), 50500);
    cr_assert_not_null(strstr(asked_message(&asked, 0), "cluster upgrade finalize"));
    cr_assert_eq(fake_shard.send_count + fake_reads.ask_count, 0);
}

Test(grpc_lite, sends)
{
    finalize();
    cr_assert_eq(send_two(with_priority(-1), NULL), 40000);
    cr_assert_eq(send_two(with_priority(1), with_priority(2)), 40000);
    cr_assert_eq(send_two(with_name("a b"), NULL), 40020);
    cr_assert_eq(send_two(with_name("a"), with_name("b")), 40020);
    cr_assert_eq(fake_shard.send_count, 0);
    cr_assert_eq(send_two(with_priority(7), with_priority(INT32_MAX)), 20000, "one level");
    cr_assert_eq(send_two(with_name("a"), with_name("a")), 20000);
    fake_shard.next_send = STATUS_DENIED;
    cr_assert_eq(send_two(with_name("b"), NULL), 42901);
}

Test(grpc_lite, subscriptions_go_to_the_shards_of_their_names)
{
    V2(OffsetOption) option;

    apache__rocketmq__v2__offset_option__init(&option);
    finalize();
    option.offset_type_case = V2_ENUM(OFFSET_OPTION__OFFSET_TYPE_TAIL_N);
    option.tail_n = -1;
    cr_assert_eq(sync_code("lite", LITE_PARTIAL_ADD, "a", 1, &option), 40019);
    cr_assert_eq(sync_code("lite", 4, "a", 1, NULL), 40000);
    cr_assert_eq(sync_code("lite", LITE_PARTIAL_ADD, "", 1, NULL), 40020);
    cr_assert_eq(sync_code("orders", LITE_PARTIAL_ADD, "a", 1, NULL), 40002);
    cr_assert_eq(sync_code("lite", LITE_COMPLETE_ADD, "a", LITE_CLIENT_MAX + 1, NULL), 42902);
    cr_assert_eq(sync_code("lite", LITE_PARTIAL_REMOVE, "a", 0, NULL), 20000);
    cr_assert_eq(fake_reads.ask_count, 0);
    option.tail_n = 3;
    cr_assert_eq(sync_code("lite", LITE_PARTIAL_ADD, "a", 1, &option), 20000);
    cr_assert_eq(fake_reads.ask_count, 1);
    cr_assert(last_sync.start == LITE_START_TAIL && last_sync.start_value == 3);
    cr_assert_eq(sync_code("lite", LITE_COMPLETE_ADD, "b", LITE_CLIENT_MAX, NULL), 20000);
    cr_assert_eq(fake_reads.ask_count, 1 + CR_SHARDS, "it ends what the others have");
    cr_assert_eq(name_count, 1 + LITE_CLIENT_MAX);
    sync_answer = BYTES_LITERAL("\1");
    cr_assert_eq(sync_code("lite", LITE_PARTIAL_ADD, "a", 1, NULL), 42901);
    sync_answer = BYTES_LITERAL("\7\0\0\0\0\0\0\0\1a\2"); /* of a client that is not here */
    cr_assert_eq(sync_code("lite", LITE_PARTIAL_ADD, "a", 1, NULL), 42902);
}

Test(grpc_lite, who_polls_the_virtual_broker_is_served_in_order)
{
    V2(ReceiveMessageRequest) *request = make_receive(&r, "lite", "g", 4);
    V2(Broker) broker = V2_INIT(BROKER);

    finalize();
    cr_assert_eq(send_two(with_name("a"), NULL), 20000);
    broker.name = (char *)(uintptr_t)"virtual-broker";
    request->message_queue->broker = &broker;
    request->message_queue->id = -1;
    cr_assert_eq(code_of("ReceiveMessage", &request->base), 20000);
    cr_assert_neq(fake_reads.last_receive.filter.lite_client, 0);
    cr_assert_neq(fake_reads.last_receive.order & SHARD_ORDERED, 0);
}
