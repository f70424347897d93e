/* Transactions over the wire, at shards of the test's own. Goal: each outcome has its code and a
 * sentence; a check goes to a producer of its topic alone, and is counted when it has arrived; an
 * instance is woken for checks, and for nothing else. */
#include <criterion/criterion.h>

#include "compute/broker/consume/renewal.h"
#include "compute/tests/compute_fixture.h"
#include "net/grpc/grpc.h"
#include "net/proto/ask.h"
#include "net/proto/transaction.h"

#define TX 104

static struct compute_fixture r;
static const struct transaction_id due_id = { { TX }, 0, 7, 9 };
static struct {
    enum status end_status, idle_status;
    struct transaction_end end;
    bool is_due, stays_due;
    size_t request_bytes; /* of the last fetch */
    unsigned end_count, fetch_count, checked_count, other_count;
    size_t body_bytes; /* of the half message, if it is large */
    uint8_t answer[BLOCK_RAW_BYTES_MAX];
} shards;

static enum status on_ask(UNUSED struct shard_id shard, struct shard_ask *op)
{
    struct writer out = writer_make(shards.answer, sizeof(shards.answer));
    static uint8_t record[BLOCK_RAW_BYTES_MAX], large[BODY_BYTES_MAX];
    struct writer message = writer_make(record, sizeof(record));

    op->answer = BYTES_NONE;
    shards.checked_count += op->verb == ASK_TRANSACTION_CHECKED;
    shards.fetch_count += op->verb == ASK_TRANSACTION_CHECK;
    if (op->verb == ASK_TRANSACTION_END) {
        shards.end_count++;
        cr_assert_eq(transaction_end_decode(op->request, &shards.end), STATUS_OK);
        return shards.end_status;
    }
    if (op->verb == ASK_TRANSACTION_CHECK) {
        if (!shards.is_due)
            return shards.idle_status;
        shards.is_due = shards.stays_due;
        shards.request_bytes = op->request.size_bytes;
        record_message_encode(
            &message, &(struct record_message){ .message_id = BYTES_LITERAL("m"),
                          .message_type = META_TOPIC_TRANSACTION,
                          .body_encoding = V2_ENUM(ENCODING__IDENTITY),
                          .body = shards.body_bytes > 0 ? bytes_make(large, shards.body_bytes)
                                                        : BYTES_LITERAL("half") });
        transaction_check_encode(
            &out, &(struct transaction_check){
                      due_id, 1, bytes_after(writer_slice(&message), RECORD_HEADER_BYTES) });
    }
    op->answer = writer_slice(&out);
    return STATUS_OK;
}

static void open_fixture(void)
{
    compute_fixture_config(&r);
    compute_fixture_open(&r, 1);
    compute_fixture_format(FORMAT_TYPES);
    fake_reads.on_ask = on_ask;
    shards.idle_status = STATUS_NOT_FOUND;
}

static void close_fixture(void)
{
    compute_fixture_close(&r);
}

TestSuite(transaction, .init = open_fixture, .fini = close_fixture);

static V2(SendMessageRequest) * make_half(void)
{
    V2(Message) *message = make_message(&r, "tx", "half");

    message->system_properties->message_type = V2_ENUM(MESSAGE_TYPE__TRANSACTION);
    return make_send(&r, message);
}

static char *send_half(void)
{
    struct asked asked;

    ask(&r, &asked, "SendMessage", &make_half()->base);
    cr_assert_eq(asked_code(&asked, 0), 20000, "%s", asked_message(&asked, 0));
    return ((V2(SendMessageResponse) *)asked_unpack(
                &asked, 0, &apache__rocketmq__v2__send_message_response__descriptor))
        ->entries[0]
        ->transaction_id;
}

static void expect_end(const struct caller *caller, const char *topic, const char *id,
    int resolution, int code, const char *words)
{
    V2(EndTransactionRequest) request = V2_INIT(END_TRANSACTION_REQUEST);
    struct asked asked;

    request.topic = make_resource(&r, topic);
    request.transaction_id = (char *)(uintptr_t)id;
    request.resolution = (V2(TransactionResolution))resolution;
    ask_start(&r, &asked, "EndTransaction", &request.base, caller, 3000);
    ask_wait(&asked);
    cr_assert_eq(asked_code(&asked, 0), code, "%s", asked_message(&asked, 0));
    cr_assert(strstr(asked_message(&asked, 0), words) != NULL, "%s", asked_message(&asked, 0));
}

static void stream_open_as(struct asked *stream, const struct caller *caller, const char *topic)
{
    V2(TelemetryCommand) command = V2_INIT(TELEMETRY_COMMAND);
    V2(Settings) settings;
    V2(Publishing) publishing = V2_INIT(PUBLISHING);
    V2(Resource) * topics[] = { make_resource(&r, topic) };
    uint8_t packed[128];

    apache__rocketmq__v2__settings__init(&settings);
    publishing.n_topics = 1;
    publishing.topics = topics;
    settings.has_client_type_case = V2_ENUM(SETTINGS__HAS_CLIENT_TYPE_CLIENT_TYPE);
    settings.client_type = V2_ENUM(CLIENT_TYPE__PRODUCER);
    settings.pub_sub_case = V2_ENUM(SETTINGS__PUB_SUB_PUBLISHING);
    settings.publishing = &publishing;
    command.command_case = V2_ENUM(TELEMETRY_COMMAND__COMMAND_SETTINGS);
    command.settings = &settings;
    grpc_pack(&command.base, packed);
    ask_stream(&r, stream, "Telemetry", caller);
    grpc_client_send(stream->call, bytes_make(packed, grpc_packed_bytes(&command.base)));
    compute_fixture_run_ms(&r, 200);
    cr_assert_eq(stream->frame_count, 1);
}

static void stream_open(struct asked *stream, const char *client_id, const char *topic)
{
    stream_open_as(stream, &(struct caller){ .client_id = client_id }, topic);
}

static void stream_close(struct asked *stream)
{
    grpc_client_half_close(stream->call);
    ask_wait(stream);
}

Test(transaction, each_outcome_has_its_words)
{
    const struct caller me = { 0 };
    const char *id = send_half();

    expect_end(&me, "tx", id, 0, 20000, "OK");
    cr_assert_eq(shards.end_count, 0, "undecided");
    expect_end(&me, "tx", id, 1, 20000, "OK");
    cr_assert(shards.end.is_commit && shards.end.id.topic.value == TX);
    expect_end(&me, "tx", id, 2, 20000, "OK");
    cr_assert(!shards.end.is_commit);
    shards.end_status = STATUS_CONFLICT;
    expect_end(&me, "tx", id, 1, 40008, "was rolled back");
    expect_end(&me, "tx", id, 2, 40008, "was committed");
    shards.end_status = STATUS_EXPIRED;
    expect_end(&me, "tx", id, 1, 40008, "not known any more");
    shards.end_status = STATUS_NOT_FOUND;
    expect_end(&me, "tx", id, 1, 40008, "no transaction with this id");
    shards.end_status = STATUS_DEPOSED;
    expect_end(&me, "tx", id, 1, 50400, "may or may not");
}

Test(transaction, what_is_not_its_id_reaches_no_shard)
{
    const struct caller me = { 0 }, other = { .access_key = "AK2", .secret_key = "SK2" };
    const char *id = send_half();

    fake_meta_put(&(struct meta_row){ .table = META_TABLE_TOPIC,
        .topic = { .id = { 204 },
            .instance = { 2 },
            .name = BYTES_LITERAL("tx"),
            .type = META_TOPIC_TRANSACTION,
            .permission = META_PERM_READ_WRITE,
            .queue_count = 4 } });
    expect_end(&other, "tx", id, 1, 40008, "no transaction with this id");
    expect_end(&me, "orders", id, 1, 40008, "no transaction with this id");
    expect_end(&me, "tx", "", 1, 40008, "no transaction with this id");
    expect_end(&me, "tx", "01AABBCCDDEEFF00000000000000000001", 2, 40008, "no transaction");
    expect_end(&me, "none", id, 1, 40402, "does not exist");
    expect_end(&me, "tx", id, 3, 40000, "COMMIT or ROLLBACK");
    cr_assert_eq(shards.end_count, 0);
}

Test(transaction, a_batch_is_refused)
{
    V2(SendMessageRequest) *request = make_half();
    V2(Message) * messages[] = { request->messages[0], make_half()->messages[0] };
    struct asked asked;

    request->messages = messages;
    request->n_messages = 2;
    ask(&r, &asked, "SendMessage", &request->base);
    cr_assert_eq(asked_code(&asked, 0), 40000);
}

Test(transaction, a_check_goes_to_a_producer_of_its_topic)
{
    struct asked stranger, producer;
    char id[TRANSACTION_ID_TEXT_BYTES];

    shards.is_due = true;
    stream_open(&stranger, "stranger", "orders");
    compute_fixture_run_ms(&r, 5000);
    cr_assert_eq(shards.fetch_count, 0);
    stream_open(&producer, "producer", "tx");
    compute_fixture_run_ms(&r, 2000);
    cr_assert(stranger.frame_count == 1 && producer.frame_count == 2 && shards.checked_count == 1);
    const V2(RecoverOrphanedTransactionCommand) *command =
        ((V2(TelemetryCommand) *)asked_unpack(
             &producer, 1, &apache__rocketmq__v2__telemetry_command__descriptor))
            ->recover_orphaned_transaction_command;
    transaction_id_format(&due_id, id);
    cr_assert_str_eq(command->transaction_id, id);
    cr_assert_str_eq(command->message->topic->name, "tx");
    cr_assert_str_eq(command->message->system_properties->message_id, "m");
    cr_assert_eq(command->message->body.len, 4);
    stream_close(&producer);
    compute_fixture_run_ms(&r, 1000);
    shards.fetch_count = 0;
    compute_fixture_run_ms(&r, 5000);
    cr_assert_eq(shards.fetch_count, 0, "nobody is left to ask");
    stream_close(&stranger);
}

/* Go leaves its stream open when it stops, and its connection still answers PINGs. */
Test(transaction, checks_do_not_count_at_a_producer_without_heartbeats)
{
    V2(HeartbeatRequest) heartbeat = V2_INIT(HEARTBEAT_REQUEST);
    struct asked stream, asked;

    stream_open(&stream, "client-1", "tx");
    compute_fixture_run_ms(&r, 70000);
    shards.is_due = true;
    compute_fixture_run_ms(&r, 120000);
    cr_assert_eq(stream.frame_count, 2, "it may be alive, so it is still asked");
    cr_assert_eq(shards.checked_count, 0);
    heartbeat.client_type = V2_ENUM(CLIENT_TYPE__PRODUCER);
    ask(&r, &asked, "Heartbeat", &heartbeat.base);
    shards.is_due = true;
    compute_fixture_run_ms(&r, 2000);
    cr_assert_eq(shards.checked_count, 1);
    stream_close(&stream);
}

/* A frame above 4 MiB would end the stream, and with it the checks of other transactions. */
Test(transaction, a_large_check_is_compressed_or_withheld)
{
    struct asked rust, node;

    shards.body_bytes = BODY_BYTES_MAX;
    stream_open_as(&rust, &(struct caller){ .client_id = "rust", .language = "RUST" }, "tx");
    shards.is_due = true;
    compute_fixture_run_ms(&r, 3000);
    cr_assert(!shards.is_due && rust.frame_count == 1 && shards.checked_count == 0);
    stream_close(&rust);
    stream_open_as(&node, &(struct caller){ .client_id = "node", .language = "HTTP" }, "tx");
    shards.is_due = true;
    compute_fixture_run_ms(&r, 5000);
    cr_assert(node.frame_count == 3 && shards.checked_count == 1); /* its settings come twice */
    cr_assert_leq(u64_max(node.frames[1].size_bytes, node.frames[2].size_bytes), 4u << 20);
    stream_close(&node);
}

/* It has a stream for each endpoint that it knows, and one pool of threads for all. */
Test(transaction, a_cpp_producer_has_one_check_at_a_time)
{
    const struct caller me = { .client_id = "producer", .language = "CPP" };
    char id[TRANSACTION_ID_TEXT_BYTES];
    struct asked streams[2];

    stream_open_as(&streams[0], &me, "tx");
    stream_open_as(&streams[1], &me, "tx");
    shards.is_due = shards.stays_due = true;
    compute_fixture_run_ms(&r, 5000);
    cr_assert_eq(shards.checked_count, 1);
    cr_assert_eq(shards.request_bytes, 12, "it names a count");
    transaction_id_format(&due_id, id);
    expect_end(&me, "tx", id, 1, 20000, "OK");
    compute_fixture_run_ms(&r, 200);
    cr_assert_eq(shards.checked_count, 2);
    compute_fixture_run_ms(&r, 12000);
    cr_assert_eq(shards.checked_count, 3, "an answer is not waited for without end");
    cr_assert_eq(streams[0].frame_count + streams[1].frame_count, 2 + 3);
    stream_close(&streams[0]);
    stream_close(&streams[1]);
}

static enum status on_ask_of_a_busy_shard(struct shard_id shard, struct shard_ask *op)
{
    shards.is_due = op->shard_number == 0;
    shards.other_count += !shards.is_due && op->verb == ASK_TRANSACTION_CHECK;
    return on_ask(shard, op);
}

Test(transaction, a_busy_shard_keeps_no_other_from_a_cpp_producer)
{
    const struct caller me = { .client_id = "producer", .language = "CPP" };
    char id[TRANSACTION_ID_TEXT_BYTES];
    struct asked stream;

    fake_reads.on_ask = on_ask_of_a_busy_shard;
    transaction_id_format(&due_id, id);
    stream_open_as(&stream, &me, "tx");
    for (unsigned i = 0; i < 12; i++) {
        if (i == 4)
            shards.other_count = 0;
        compute_fixture_run_ms(&r, 500);
        expect_end(&me, "tx", id, 1, 20000, "OK");
    }
    cr_expect_geq(shards.other_count, 2 * (CR_SHARDS - 1));
    cr_expect_leq(shards.other_count, 5 * (CR_SHARDS - 1), "once a round");
    stream_close(&stream);
}

Test(transaction, a_send_makes_a_producer_of_the_topic)
{
    struct asked producer;

    stream_open(&producer, "client-1", "orders");
    (void)send_half();
    shards.is_due = true;
    compute_fixture_run_ms(&r, 2000);
    cr_assert_eq(producer.frame_count, 2);
    stream_close(&producer);
}

Test(transaction, checks_in_a_mixed_topic_count_only_at_a_producer_of_half_messages)
{
    struct asked producer;

    compute_fixture_format(FORMAT_CLASSIC);
    compute_fixture_topic("tx", TX, META_TOPIC_MIXED, META_PERM_READ_WRITE, 4);
    stream_open(&producer, "client-1", "tx");
    shards.is_due = true;
    compute_fixture_run_ms(&r, 2000);
    cr_assert(producer.frame_count == 2 && shards.checked_count == 0);
    (void)send_half();
    shards.is_due = true;
    compute_fixture_run_ms(&r, 2000);
    cr_assert(producer.frame_count == 3 && shards.checked_count == 1);
    stream_close(&producer);
}

static void fall_asleep(void)
{
    for (uint32_t i = 0; i < CR_SHARDS; i++) {
        struct meta_row row = { .table = META_TABLE_SHARD,
            .shard = cluster_view_shard(r.node->view, (struct shard_id){ 11 + i })->row };

        row.shard.is_asleep = true;
        row.shard.owner = (struct owner_id){ 0 };
        row.shard.desired = (struct uuid){ { 0 } };
        fake_meta_put(&row);
    }
    compute_fixture_run_ms(&r, 30000);
}

Test(transaction, a_producer_lets_an_instance_sleep_that_had_nothing_open)
{
    struct asked producer;

    stream_open(&producer, "producer", "tx");
    compute_fixture_run_ms(&r, 2000);
    fall_asleep();
    cr_assert_eq(fake_meta.wake_count, 0);
    stream_close(&producer);
    compute_fixture_run_ms(&r, 3000);
    stream_open(&producer, "next", "tx"); /* some may have been begun since */
    compute_fixture_run_ms(&r, 2000);
    cr_assert_gt(fake_meta.wake_count, 0);
    stream_close(&producer);
}

Test(transaction, a_producer_wakes_an_instance_that_had_one_open)
{
    struct asked producer;

    shards.idle_status = STATUS_IN_USE;
    stream_open(&producer, "producer", "tx");
    compute_fixture_run_ms(&r, 2000);
    fall_asleep();
    cr_assert_gt(fake_meta.wake_count, 0);
    stream_close(&producer);
}

/* ---- senders --------------------------------------------------------------------------------- */

static struct {
    unsigned count, plain_count;     /* reports; those that ask for no dues */
    bool is_connected, takes_checks; /* "client-1", in the last report */
} reports;

/* The transaction is that of "client-1", in shard 0. */
static enum status on_ask_for_sender(struct shard_id shard, struct shard_ask *op)
{
    static uint8_t answer[16];
    const uint64_t client = renewal_client((struct instance_id){ 1 }, BYTES_LITERAL("client-1"));
    struct writer out = writer_make(answer, sizeof(answer));
    struct transaction_sender sender = { 0 };
    struct transaction_senders senders;

    op->answer = BYTES_NONE;
    if (op->verb == ASK_TRANSACTION_CHECK &&
        !bytes_equal(bytes_after(op->request, 12), bytes_make(&client, sizeof(client))))
        return STATUS_IN_USE;
    if (op->verb != ASK_TRANSACTION_SENDERS)
        return on_ask(shard, op);
    cr_assert_eq(transaction_senders_decode(op->request, &senders), STATUS_OK);
    cr_assert_eq(senders.wait_ms, 90000);
    reports.count++;
    reports.plain_count += !senders.wants_dues;
    reports.is_connected = transaction_senders_find(&senders, client, &sender);
    reports.takes_checks = sender.takes_checks;
    if (!shards.is_due || !sender.takes_checks || op->shard_number != 0)
        return STATUS_NOT_FOUND;
    transaction_due_encode(&out, &(struct transaction_due){ { TX }, client });
    op->answer = writer_slice(&out);
    return STATUS_OK;
}

static void know_senders(void)
{
    r.config.transaction_sender_wait_ms = 90000;
    compute_fixture_format(FORMAT_MESSAGING);
    fake_reads.on_ask = on_ask_for_sender;
}

Test(transaction, the_sender_is_asked_even_if_its_stream_does_not_name_the_topic)
{
    struct asked stranger, sender;

    know_senders();
    shards.is_due = true;
    stream_open(&stranger, "stranger", "tx");
    compute_fixture_run_ms(&r, 3000);
    cr_assert(reports.count > 0 && !reports.is_connected);
    stream_open(&sender, "client-1", "orders");
    compute_fixture_run_ms(&r, 3000);
    cr_assert(reports.takes_checks);
    cr_assert(stranger.frame_count == 1 && sender.frame_count == 2 && shards.checked_count == 1);
    stream_close(&sender);
    compute_fixture_run_ms(&r, 2000);
    cr_assert(reports.is_connected && !reports.takes_checks);
    stream_close(&stranger);
}

Test(transaction, a_sender_is_reported_while_its_connection_is_open)
{
    V2(HeartbeatRequest) heartbeat = V2_INIT(HEARTBEAT_REQUEST);
    struct asked asked;

    know_senders();
    (void)send_half();
    compute_fixture_run_ms(&r, 2000);
    cr_assert(reports.is_connected && !reports.takes_checks);
    compute_fixture_disconnect(&r);
    compute_fixture_run_ms(&r, 1000);
    reports.count = 0;
    compute_fixture_run_ms(&r, 200000);
    cr_assert_eq(reports.count, 0);
    compute_fixture_connect(&r, NULL); /* as after a restart of the node, which knows nothing */
    heartbeat.client_type = V2_ENUM(CLIENT_TYPE__PRODUCER);
    ask(&r, &asked, "Heartbeat", &heartbeat.base);
    compute_fixture_run_ms(&r, 2000);
    cr_assert(reports.count > 0 && reports.is_connected);
}

Test(transaction, reports_go_on_while_an_answer_is_late)
{
    know_senders();
    (void)send_half();
    compute_fixture_shard(&r, 11, 0, CR_SECOND);
    compute_fixture_run_ms(&r, 2500);
    compute_fixture_shard(&r, 11, 0, CR_NODE);
    compute_fixture_run_ms(&r, 1000);
    cr_assert_gt(reports.plain_count, 0);
}

Test(transaction, a_report_wakes_no_instance)
{
    struct asked producer;

    know_senders();
    stream_open(&producer, "client-1", "orders");
    compute_fixture_run_ms(&r, 2000);
    fall_asleep();
    cr_assert_eq(fake_meta.wake_count, 0);
    stream_close(&producer);
}

/* A check carries the message. A producer without the right must not use up the checks either. */
Test(transaction, checks_need_the_right_to_publish)
{
    struct meta_row user = { .table = META_TABLE_USER,
        .user = { .id = { 1 },
            .instance = { 1 },
            .access_key = BYTES_LITERAL("AK"),
            .secret_key = BYTES_LITERAL("SK"),
            .enabled = true,
            .is_restricted = true } };
    struct asked stream;

    stream_open(&stream, "client-1", "tx");
    fake_meta_put(&user);
    compute_fixture_run_ms(&r, 100);
    shards.is_due = true;
    compute_fixture_run_ms(&r, 3000);
    cr_assert_eq(stream.frame_count, 1);
    cr_assert(shards.is_due);
    user.user.is_restricted = false;
    fake_meta_put(&user);
    compute_fixture_run_ms(&r, 3000);
    cr_assert_eq(stream.frame_count, 2);
    stream_close(&stream);
}
