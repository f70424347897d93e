/* Goal: a message group has one queue for ever; shards are told how a receive is ordered; one that
 * may be a repetition asks all shards before it takes anything; a dead-letter call ends with OK.
 * Method: over the wire, with shards of the test's own. */
#include <criterion/criterion.h>

#include "compute/tests/compute_fixture.h"
#include "net/grpc/grpc.h"

static struct compute_fixture r;
static struct asked asked;

static void open_fixture(void)
{
    compute_fixture_config(&r);
    compute_fixture_open(&r, 1);
    fake_meta_put(
        &(struct meta_row){ .table = META_TABLE_CLUSTER, .cluster = { .format = FORMAT_TYPES } });
    compute_fixture_run_ms(&r, 100);
}

static void close_fixture(void)
{
    compute_fixture_close(&r);
}

TestSuite(grpc_ordered, .init = open_fixture, .fini = close_fixture);

/* A message for each letter, of that message group. */
static int send_groups(const char *groups)
{
    V2(Message) * messages[SEND_MESSAGES_MAX] = { NULL };
    char names[SEND_MESSAGES_MAX][2] = { { 0 } };
    size_t count = 0;

    for (size_t i = 0; groups[i] != 0; i++, count++) {
        names[i][0] = groups[i];
        messages[i] = make_message(&r, "fifo", "x");
        messages[i]->system_properties->has_message_group_case =
            V2_ENUM(SYSTEM_PROPERTIES__HAS_MESSAGE_GROUP_MESSAGE_GROUP);
        messages[i]->system_properties->message_group = names[i];
    }
    V2(SendMessageRequest) *request = make_send(&r, messages[0]);
    request->messages = messages;
    request->n_messages = count;
    ask(&r, &asked, "SendMessage", &request->base);
    return asked_code(&asked, 0);
}

/* How many times a shard was asked. */
static unsigned receive(const char *attempt_id, bool is_push)
{
    V2(ReceiveMessageRequest) *request = make_receive(&r, "fifo", "gfifo", 16);
    unsigned before = fake_shard.receive_count;

    request->auto_renew = is_push;
    request->long_polling_timeout = make_duration(&r, 200);
    if (attempt_id != NULL) {
        request->has_attempt_id_case = V2_ENUM(RECEIVE_MESSAGE_REQUEST__HAS_ATTEMPT_ID_ATTEMPT_ID);
        request->attempt_id = (char *)(uintptr_t)attempt_id;
    }
    ask(&r, &asked, "ReceiveMessage", &request->base);
    return fake_shard.receive_count - before;
}

Test(grpc_ordered, a_message_group_keeps_its_queue_in_batches_and_when_the_topic_grows)
{
    uint64_t shards[8], seen = 0;

    for (uint32_t i = 0; i < ARRAY_COUNT(shards); i++) {
        const char one[] = { (char)('a' + i), 0 };

        cr_assert_eq(send_groups(one), 20000);
        shards[i] = fake_shard.last_shard.value;
        seen |= UINT64_C(1) << shards[i];
    }
    cr_assert_neq(seen & (seen - 1), 0);
    fake_meta_put(&(struct meta_row){ .table = META_TABLE_TOPIC,
        .topic = { .id = { 102 },
            .instance = { 1 },
            .name = BYTES_LITERAL("fifo"),
            .type = META_TOPIC_FIFO,
            .permission = META_PERM_READ_WRITE,
            .shard_base = 1,
            .queue_count = 7,
            .ordered_queue_count = 4 } });
    compute_fixture_run_ms(&r, 100);
    for (uint32_t i = 0; i < ARRAY_COUNT(shards); i++) {
        const char two[] = { (char)('a' + i), (char)('a' + i), 0 };

        cr_assert_eq(send_groups(two), 20000);
        cr_assert_eq(fake_shard.last_shard.value, shards[i]);
    }
}

Test(grpc_ordered, a_send_has_one_message_group)
{
    cr_assert_eq(send_groups("aab"), 40006);
    cr_assert_eq(fake_shard.send_count, 0);
}

Test(grpc_ordered, shards_hear_how_it_is_ordered)
{
    (void)receive(NULL, false);
    cr_assert_eq(fake_reads.last_receive.order, SHARD_ORDERED);
    cr_assert_eq(fake_reads.last_receive.attempt_id, 0);
    (void)receive("one", true);
    cr_assert_eq(fake_reads.last_receive.order, SHARD_ORDERED | SHARD_ORDER_ONE_LANE);
    cr_assert_neq(fake_reads.last_receive.attempt_id, 0);
    cr_assert_eq(fake_reads.last_receive.retry.kind, META_RETRY_FIXED);
    cr_assert_eq(fake_reads.last_receive.retry.fixed_ms, 3000);
}

Test(grpc_ordered, push_consumers_that_would_overtake_get_one_message_at_a_time)
{
    static const struct {
        const char *language, *group;
        bool is_push, has_attempt_id;
        uint32_t message_max;
    } cases[] = { { "GO", "gfifo", true, false, 1 }, { "CPP", "gfifo", true, false, 1 },
        { "DOTNET", "gfifo", true, false, 1 }, { "RUST", "gfifo", true, false, 1 },
        { "GO", "gfifo", false, true, 1 }, { "JAVA", "gfifo", true, false, 16 },
        { "GO", "gfifo", false, false, 16 }, { "GO", "g", true, false, 16 } };

    for (unsigned i = 0; i < ARRAY_COUNT(cases); i++) {
        const struct caller caller = { .language = cases[i].language };
        V2(ReceiveMessageRequest) *request = make_receive(&r, "fifo", cases[i].group, 16);

        request->auto_renew = cases[i].is_push;
        if (cases[i].has_attempt_id) {
            request->has_attempt_id_case =
                V2_ENUM(RECEIVE_MESSAGE_REQUEST__HAS_ATTEMPT_ID_ATTEMPT_ID);
            request->attempt_id = (char *)(uintptr_t)"one";
        }
        request->long_polling_timeout = make_duration(&r, 200);
        ask_start(&r, &asked, "ReceiveMessage", &request->base, &caller, 3000);
        ask_wait(&asked);
        cr_assert_eq(fake_reads.last_receive.message_max, cases[i].message_max, "case %u", i);
    }
}

Test(grpc_ordered, a_push_consumer_from_before_its_group_was_ordered_gets_one_message_at_a_time)
{
    V2(TelemetryCommand) command = V2_INIT(TELEMETRY_COMMAND);
    V2(Subscription) subscription = V2_INIT(SUBSCRIPTION);
    V2(ReceiveMessageRequest) *request = make_receive(&r, "fifo", "g", 16);
    V2(Settings) settings;
    struct asked stream;

    apache__rocketmq__v2__settings__init(&settings);
    settings.has_client_type_case = V2_ENUM(SETTINGS__HAS_CLIENT_TYPE_CLIENT_TYPE);
    settings.client_type = V2_ENUM(CLIENT_TYPE__PUSH_CONSUMER);
    settings.pub_sub_case = V2_ENUM(SETTINGS__PUB_SUB_SUBSCRIPTION);
    settings.subscription = &subscription;
    subscription.group = make_resource(&r, "g");
    command.command_case = V2_ENUM(TELEMETRY_COMMAND__COMMAND_SETTINGS);
    command.settings = &settings;
    size_t size_bytes = grpc_packed_bytes(&command.base);
    void *packed = arena_alloc(&r.arena, size_bytes);
    grpc_pack(&command.base, packed);
    ask_stream(&r, &stream, "Telemetry", NULL);
    grpc_client_send(stream.call, bytes_make(packed, size_bytes));
    compute_fixture_run_ms(&r, 100);

    fake_meta_put(&(struct meta_row){ .table = META_TABLE_GROUP,
        .group = { .id = { 201 },
            .instance = { 1 },
            .name = BYTES_LITERAL("g"),
            .fifo = true,
            .max_attempts = 16 } });
    compute_fixture_run_ms(&r, 100);
    request->auto_renew = true;
    request->long_polling_timeout = make_duration(&r, 200);
    ask(&r, &asked, "ReceiveMessage", &request->base);
    cr_expect_neq(fake_reads.last_receive.order & SHARD_ORDERED, 0);
    cr_expect_eq(fake_reads.last_receive.message_max, 1);
    compute_fixture_disconnect(&r);
    compute_fixture_connect(&r, NULL);
}

Test(grpc_ordered, what_may_be_a_repetition_asks_all_shards_first)
{
    cr_assert_eq(receive("one", true), 2 * CR_SHARDS); /* the connection's first */
    cr_assert_eq(receive("two", true), CR_SHARDS);
    cr_assert_eq(receive("two", true), 2 * CR_SHARDS);
    fake_shard.next_receive = STATUS_DEPOSED; /* it may have taken something */
    cr_assert_eq(receive("three", true), 1 + 2 * CR_SHARDS);
    compute_fixture_disconnect(&r);
    compute_fixture_connect(&r, NULL);
    cr_assert_eq(receive("four", true), 2 * CR_SHARDS);
}

static int give_up(const char *handle, enum status status)
{
    V2(ForwardMessageToDeadLetterQueueRequest)
    request = V2_INIT(FORWARD_MESSAGE_TO_DEAD_LETTER_QUEUE_REQUEST);

    request.group = make_resource(&r, "gfifo");
    request.topic = make_resource(&r, "fifo");
    request.receipt_handle = (char *)(uintptr_t)handle;
    fake_reads.next_dead = status;
    ask(&r, &asked, "ForwardMessageToDeadLetterQueue", &request.base);
    return asked_code(&asked, 0);
}

Test(grpc_ordered, a_dead_letter_call_is_ok_when_nothing_is_left_to_do)
{
    cr_assert_eq(send_groups("a"), 20000);
    (void)receive(NULL, true);
    const char *handle = ((V2(ReceiveMessageResponse) *)asked_unpack(&asked, 1,
                              &apache__rocketmq__v2__receive_message_response__descriptor))
                             ->message->system_properties->receipt_handle;
    cr_assert_eq(give_up(handle, STATUS_OK), 20000);
    cr_assert_eq(give_up(handle, STATUS_EXPIRED), 20000);
    cr_assert_neq(give_up(handle, STATUS_FULL), 20000);
    cr_assert_eq(give_up("none", STATUS_OK), 40013);
    fake_meta_put(&(struct meta_row){ .table = META_TABLE_GROUP,
        .deleted = true,
        .group = { .id = { 202 }, .instance = { 1 }, .name = BYTES_LITERAL("gfifo") } });
    compute_fixture_run_ms(&r, 100);
    cr_assert_eq(give_up(handle, STATUS_OK), 20000);
}

Test(grpc_ordered, an_assignment_has_several_entries_for_a_node)
{
    V2(QueryAssignmentRequest) request = V2_INIT(QUERY_ASSIGNMENT_REQUEST);

    request.topic = make_resource(&r, "fifo");
    request.group = make_resource(&r, "gfifo");
    ask(&r, &asked, "QueryAssignment", &request.base);
    const V2(QueryAssignmentResponse) *answer = (V2(QueryAssignmentResponse) *)asked_unpack(
        &asked, 0, &apache__rocketmq__v2__query_assignment_response__descriptor);
    cr_assert_eq(answer->n_assignments, 4);
    for (int32_t i = 0; i < 4; i++)
        cr_assert_eq(answer->assignments[i]->message_queue->id, i);
}

/* That of 5.1.4 names an invisible time and asks for no renewal, but retries by itself. */
Test(grpc_ordered, the_lite_push_consumer_of_go_is_renewed)
{
    static const struct {
        const char *language, *attempt_id;
        bool is_renewed;
    } cases[] = { { "GO", "one", true }, { "GO", "", false }, { "JAVA", "two", false } };

    for (unsigned i = 0; i < ARRAY_COUNT(cases); i++) {
        const struct caller caller = { .language = cases[i].language };
        V2(ReceiveMessageRequest) *request = make_receive(&r, "fifo", "gfifo", 16);

        request->has_attempt_id_case = V2_ENUM(RECEIVE_MESSAGE_REQUEST__HAS_ATTEMPT_ID_ATTEMPT_ID);
        request->attempt_id = (char *)(uintptr_t)cases[i].attempt_id;
        request->invisible_duration = make_duration(&r, 30000);
        request->long_polling_timeout = make_duration(&r, 200);
        ask_start(&r, &asked, "ReceiveMessage", &request->base, &caller, 3000);
        ask_wait(&asked);
        cr_expect_eq(fake_reads.last_receive.client != 0, cases[i].is_renewed, "case %u", i);
        cr_expect_eq(fake_reads.last_receive.invisible_ms,
            cases[i].is_renewed ? r.node->config->invisible_push_ms : 30000, "case %u", i);
    }
}
