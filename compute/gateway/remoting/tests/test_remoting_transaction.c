/* Goal: call 37 reaches the shard although nobody waits for it, and only with the right `pub`. A
 * check goes to a producer of its group, and counts when it is answered. An instance is woken for
 * checks only. Method: frames over connections to the node, and scripted shards. */
#include "compute/gateway/remoting/transaction/remoting_transaction.h"
#include "compute/gateway/remoting/tests/classic_fixture.h"
#include "net/proto/ask.h"
#include "net/proto/bill.h"
#include "net/proto/sleep.h"
#include "net/proto/transaction.h"

#define TOPIC  150
#define NUMBER 40
#define PAYERS remoting_producer_group(BYTES_LITERAL("payers"))

static struct classic_link second;
static struct {
    enum status end_status, idle_status;
    struct transaction_end end;
    unsigned end_count, report_count, due_count;
    uint32_t counted_attempt;
    uint64_t sender;        /* of the transaction, which is in shard 11 */
    bool is_sender_present; /* in the last report */
    uint8_t answer[1024];
} shards;

static enum status on_members(struct shard_ask *op, struct writer *out)
{
    struct transaction_group_due due = { .topic = { TOPIC } };

    shards.report_count++;
    if (!transaction_members_find(op->request, PAYERS, shards.sender, &due.member))
        return STATUS_NOT_FOUND;
    shards.is_sender_present = due.member.client != 0;
    if (shards.due_count == 0)
        return shards.idle_status;
    transaction_group_due_encode(out, &due);
    return STATUS_OK;
}

static enum status on_fetch(struct shard_ask *op, struct writer *out)
{
    uint8_t record[512];
    struct writer message = writer_make(record, sizeof(record));
    struct reader in = { bytes_after(op->request, 20) };
    uint64_t group;

    cr_assert_eq(reader_u64_le(&in, &group), STATUS_OK);
    cr_assert_eq(group, PAYERS);
    if (shards.due_count == 0)
        return STATUS_IN_USE;
    shards.due_count--;
    record_message_encode(&message, &(struct record_message){ .message_id = BYTES_LITERAL("m"),
                                        .topic = topic_half((struct topic_id){ TOPIC }),
                                        .message_type = META_TOPIC_TRANSACTION,
                                        .body = BYTES_LITERAL("half") });
    transaction_check_encode(out, &(struct transaction_check){ { { TOPIC }, 0, 7, 9 }, 3,
                                      bytes_after(writer_slice(&message), RECORD_HEADER_BYTES) });
    return STATUS_OK;
}

static enum status on_ask(struct shard_id shard, struct shard_ask *op)
{
    struct writer out = writer_make(shards.answer, sizeof(shards.answer));
    struct transaction_check check;
    enum status status = STATUS_NOT_FOUND;

    if (op->verb == ASK_TRANSACTION_END) {
        shards.end_count++;
        cr_assert_eq(transaction_end_decode(op->request, &shards.end), STATUS_OK);
        status = shards.end_status;
    } else if (op->verb == ASK_TRANSACTION_CHECKED) {
        cr_assert_eq(transaction_check_decode(&(struct reader){ op->request }, &check), STATUS_OK);
        cr_assert_eq(check.id.number, 7);
        shards.counted_attempt = check.attempt;
        status = STATUS_OK;
    } else if (op->verb == ASK_TRANSACTION_MEMBERS && shard.value == 11) {
        status = on_members(op, &out);
    } else if (op->verb == ASK_TRANSACTION_CHECK) {
        status = on_fetch(op, &out);
    }
    op->answer = writer_slice(&out);
    return status;
}

/* The user DENIED may not publish to the topic. */
static void begin(void)
{
    const struct access_rule deny = { ACCESS_TOPIC, ACCESS_PUB, true, BYTES_LITERAL("pay"),
        BYTES_NONE };
    uint8_t rule[ACCESS_RULE_BYTES_MAX];

    classic_begin();
    fake_meta_put(&(struct meta_row){ .table = META_TABLE_TOPIC,
        .topic = { .id = { TOPIC },
            .instance = { 1 },
            .name = BYTES_LITERAL("pay"),
            .type = META_TOPIC_NORMAL,
            .permission = META_PERM_READ_WRITE,
            .queue_count = 4,
            .number = NUMBER } });
    fake_meta_put(&(struct meta_row){ .table = META_TABLE_USER,
        .user = { .id = { 20 },
            .instance = { 1 },
            .access_key = BYTES_LITERAL("DENIED"),
            .secret_key = BYTES_LITERAL("SK"),
            .enabled = true,
            .rules = bytes_make(rule, access_rule_encode(&deny, rule)) } });
    fake_reads.on_ask = on_ask;
    shards.idle_status = STATUS_NOT_FOUND;
    classic_connect(&second, 9876, NULL);
}

static void end(void)
{
    classic_disconnect(&second);
    classic_end();
}

TestSuite(remoting_transaction, .init = begin, .fini = end);

static void heartbeat(struct classic_link *link, const char *key, const char *group)
{
    char body[128];

    (void)text_format(body, sizeof(body),
        "{\"clientID\":\"%s@%s\",\"producerDataSet\":[{\"groupName\":\"%s\"}]}", key, group, group);
    classic_write(link, (struct classic_request){ .code = 34, .access_key = key, .body = body });
    cr_assert_eq(classic_hear(link), 0, "%s", classic.heard.remark);
}

static void send_half(void)
{
    cr_assert_eq(classic_call((struct classic_request){ .code = 310,
                     .access_key = "AK",
                     .fields = { "b", "pay", "e", "2", "i",
                         "UNIQ_KEY\1m\2TRAN_MSG\1true\2PGROUP\1payers\2" },
                     .body = "half" }),
        0, "%s", classic.heard.remark);
    shards.sender = fake_shard.last_client;
}

static struct classic_request end_of(const char *physical, const char *offset, const char *decision)
{
    return (struct classic_request){ .code = 37,
        .access_key = "AK",
        .fields = { "commitLogOffset", physical, "commitOrRollback", decision, "msgId", "m",
            "tranStateTableOffset", offset } };
}

static const char *physical_of(enum remoting_place_kind kind, uint32_t number, char out[32])
{
    (void)text_format(out, 32, "%lld",
        (long long)remoting_place_encode(&(struct remoting_place){ kind, number, 2, 7 }));
    return out;
}

Test(remoting_transaction, an_end_names_its_transaction)
{
    char physical[32], other[32];
    struct classic_request request =
        end_of(physical_of(REMOTING_PLACE_HALF, NUMBER, physical), "34359738375", "12");

    cr_assert_eq(classic_call(request), 0, "%s", classic.heard.remark);
    cr_expect(shards.end.id.topic.value == TOPIC && shards.end.id.queue == 2);
    cr_expect_eq(shards.end.id.number, (UINT64_C(1) << 35) + 7);
    cr_expect_eq(shards.end.id.tag, transaction_tag(BYTES_LITERAL("m")));
    cr_expect_not(shards.end.is_commit);
    shards.end_status = STATUS_CONFLICT;
    cr_expect_eq(classic_call(end_of(physical, "7", "8")), 1);
    CLASSIC_EXPECT_HAS("already rolled back");

    cr_expect_eq(classic_call(end_of(physical, "7", "0")), 0);
    cr_expect_eq(classic_call(end_of(physical, "7", "4")), 29);
    cr_expect_eq(classic_call(end_of(physical, "8", "8")), 1);
    cr_expect_eq(classic_call(end_of("-1", "7", "8")), 29);
    cr_expect_eq(
        classic_call(end_of(physical_of(REMOTING_PLACE_TOPIC, NUMBER, other), "7", "8")), 1);
    cr_expect_eq(classic_call(end_of(physical_of(REMOTING_PLACE_HALF, 999, other), "7", "8")), 1);
    request.access_key = "DENIED";
    cr_expect_eq(classic_call(request), 16);
    request.access_key = "AK2";
    request.secret_key = "SK2";
    cr_expect_eq(classic_call(request), 1, "another instance has no such topic");
    cr_expect_eq(shards.end_count, 2, "none of these has reached a shard");
    cr_expect_eq(shards.counted_attempt, 0);
}

Test(remoting_transaction, an_end_outlives_its_call_and_its_connection)
{
    char physical[32];
    struct classic_request request =
        end_of(physical_of(REMOTING_PLACE_HALF, NUMBER, physical), "7", "8");

    request.flag = REMOTING_FLAG_ONEWAY;
    shards.end_status = STATUS_OVERLOAD;
    classic_write(&classic.first, request);
    compute_fixture_run_ms(&classic.r, 10);
    classic_disconnect(&classic.first);
    classic_connect(&classic.first, 9876, NULL);
    compute_fixture_run_ms(&classic.r, 10000);
    unsigned before = shards.end_count;
    shards.end_status = STATUS_OK;
    compute_fixture_run_ms(&classic.r, 10000);
    cr_expect_eq(shards.end_count, before + 1);
    cr_expect(shards.end.is_commit);
}

Test(remoting_transaction, the_sender_is_asked_and_its_answer_counts)
{
    char physical[256], offset[256];

    heartbeat(&second, "AK", "payers");
    send_half();
    shards.due_count = 1;
    cr_assert_eq(classic_hear(&classic.first), 39);
    cr_expect_eq(classic.heard.flag, REMOTING_FLAG_ONEWAY);
    CLASSIC_EXPECT_FIELD("msgId", "m");
    CLASSIC_EXPECT_HAS("TRANSACTION_CHECK_TIMES\0013\002");
    (void)classic_field(&classic.heard, "commitLogOffset", physical);
    (void)classic_field(&classic.heard, "tranStateTableOffset", offset);
    compute_fixture_run_ms(&classic.r, 3000);
    cr_expect_not(classic_has_frame(&second));
    cr_expect_eq(shards.counted_attempt, 0);
    cr_assert_eq(classic_call(end_of(physical, offset, "0")), 0);
    cr_expect_eq(shards.counted_attempt, 3);
    cr_expect_eq(shards.end_count, 0);
    cr_assert_eq(classic_call(end_of(physical, offset, "8")), 0);
    cr_expect(shards.end.is_commit && shards.end.id.number == 7);
    compute_fixture_run_ms(&classic.r, 60000);
    cr_expect(shards.is_sender_present);
}

Test(remoting_transaction, a_sender_that_does_not_answer_is_replaced)
{
    send_half();
    heartbeat(&second, "AK", "payers");
    shards.due_count = 1;
    cr_assert_eq(classic_hear(&classic.first), 39);
    compute_fixture_run_ms(&classic.r, 25000);
    cr_expect(shards.is_sender_present);
    compute_fixture_run_ms(&classic.r, 10000);
    cr_expect_not(shards.is_sender_present);
    for (unsigned i = 0; i < 10 && !classic_has_frame(&second); i++) {
        shards.due_count = 1;
        compute_fixture_run_ms(&classic.r, 1000);
    }
    cr_expect_eq(classic_hear(&second), 39);
}

Test(remoting_transaction, a_check_goes_to_no_other_group_and_needs_the_right)
{
    struct classic_link third;

    heartbeat(&classic.first, "AK", "strangers");
    heartbeat(&second, "DENIED", "payers");
    shards.due_count = 1;
    compute_fixture_run_ms(&classic.r, 20000);
    cr_expect_eq(shards.due_count, 1, "it is not even fetched, so another node can take it");
    cr_expect_leq(shards.report_count, 20);
    classic_connect(&third, 9876, NULL);
    heartbeat(&third, "AK", "payers");
    cr_expect_eq(classic_hear(&third), 39);
    cr_expect_not(classic_has_frame(&classic.first) || classic_has_frame(&second));
    classic_disconnect(&third);
}

static void fall_asleep(uint64_t half_count)
{
    struct bill_buffer gauges = { .mem = classic.r.fixture.client->mem };
    const struct sleep_gauges head = { .half_count = half_count };

    compute_fixture_run_ms(&classic.r, 2500);
    BILL_PUT(&gauges, BILL_GAUGES, head);
    for (uint32_t i = 0; i < CR_SHARDS; i++) {
        struct meta_row row = { .table = META_TABLE_SHARD,
            .shard = cluster_view_shard(classic.r.node->view, (struct shard_id){ 11 + i })->row };

        row.shard.is_asleep = true;
        row.shard.owner = (struct owner_id){ 0 };
        row.shard.desired = (struct uuid){ { 0 } };
        row.shard.gauges = bill_buffer_bytes(&gauges);
        fake_meta_put(&row);
    }
    bill_buffer_free(&gauges);
    compute_fixture_run_ms(&classic.r, 2000);
}

Test(remoting_transaction, producers_wake_no_instance_without_open_transactions)
{
    heartbeat(&second, "AK", "strangers");
    heartbeat(&classic.first, "AK", "strangers");
    fall_asleep(0);
    heartbeat(&classic.first, "AK", "payers");
    compute_fixture_run_ms(&classic.r, 30000);
    cr_expect_eq(fake_meta.wake_count, 0);
}

Test(remoting_transaction, only_a_new_group_wakes_an_instance_with_open_transactions)
{
    heartbeat(&classic.first, "AK", "strangers");
    fall_asleep(1);
    compute_fixture_run_ms(&classic.r, 30000);
    cr_expect_eq(fake_meta.wake_count, 0);
    heartbeat(&classic.first, "AK", "payers");
    compute_fixture_run_ms(&classic.r, 2000);
    cr_expect_gt(fake_meta.wake_count, 0);
}

Test(remoting_transaction, a_recall_handle_has_the_form_that_clients_read)
{
    char handle[2048], plain[2048] = { 0 };
    size_t plain_bytes = sizeof(plain) - 1;

    cr_assert_eq(
        classic_call((struct classic_request){ .code = 310,
            .access_key = "AK",
            .fields = { "b", "pay", "e", "0", "i", "UNIQ_KEY\1m\2TIMER_DELAY_SEC\00160\2" },
            .body = "later" }),
        0, "%s", classic.heard.remark);
    (void)classic_field(&classic.heard, "recallHandle", handle);
    cr_assert_eq(
        text_parse_base64_url(bytes_from_text(handle), (uint8_t *)plain, &plain_bytes), STATUS_OK);
    cr_expect_eq(strncmp(plain, "v1 pay default ", 15), 0, "%s", plain);
    struct classic_request recall = {
        .code = 370, .access_key = "DENIED", .fields = { "recallHandle", handle, "topic", "pay" }
    };
    cr_expect_eq(classic_call(recall), 16);
    recall.access_key = "AK";
    cr_expect_eq(classic_call(recall), 0, "%s", classic.heard.remark);
    CLASSIC_EXPECT_FIELD("msgId", "m");
    recall.fields[3] = "delay";
    cr_expect_eq(classic_call(recall), 604);
    CLASSIC_EXPECT_HAS("not valid for topic");
    recall.fields[1] = "!";
    cr_expect_eq(classic_call(recall), 604);
    cr_expect_eq(fake_reads.recall_count, 1);
}
