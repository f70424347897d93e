/* DELAY messages and RecallMessage over the wire. Goal: a time that cannot be stores nothing, a
 * handle leads to its shard from any node and works for its own topic and tenant only, and each
 * outcome has its code. Method: nodes over fake shards, one client. */
#include <criterion/criterion.h>

#include "compute/tests/compute_fixture.h"

#define DAY_S INT64_C(86400)

static struct compute_fixture r;
static struct asked asked;

static void open_at(uint32_t format)
{
    const struct meta_row cluster = { .table = META_TABLE_CLUSTER,
        .cluster = { .format = format } };

    compute_fixture_config(&r);
    compute_fixture_open(&r, 1);
    fake_meta_put(&cluster);
    compute_fixture_topic("delay2", 190, META_TOPIC_DELAY, META_PERM_READ_WRITE, 4);
    compute_fixture_run_ms(&r, 100);
}

static int64_t now_s(void)
{
    return (int64_t)(cluster_view_time_ms(r.node->view) / 1000);
}

static int send_at(int64_t seconds, int32_t nanos)
{
    V2(Message) *message = make_message(&r, "delay", "x");
    Google__Protobuf__Timestamp due = GOOGLE__PROTOBUF__TIMESTAMP__INIT;

    due.seconds = seconds;
    due.nanos = nanos;
    message->system_properties->delivery_timestamp = &due;
    ask(&r, &asked, "SendMessage", &make_send(&r, message)->base);
    return asked_code(&asked, 0);
}

static V2(SendResultEntry) * sent_entry(void)
{
    return ((V2(SendMessageResponse) *)asked_unpack(
                &asked, 0, &apache__rocketmq__v2__send_message_response__descriptor))
        ->entries[0];
}

static int recall_as(const struct caller *caller, const char *topic, const char *handle)
{
    V2(RecallMessageRequest) request = V2_INIT(RECALL_MESSAGE_REQUEST);

    request.topic = make_resource(&r, topic);
    request.recall_handle = (char *)(uintptr_t)handle;
    ask_start(&r, &asked, "RecallMessage", &request.base, caller, 3000);
    ask_wait(&asked);
    return asked_code(&asked, 0);
}

static int recall(const char *topic, const char *handle)
{
    return recall_as(&(struct caller){ 0 }, topic, handle);
}

Test(grpc_delay, times_that_cannot_be)
{
    open_at(FORMAT_TYPES);
    cr_expect_eq(send_at(now_s() + 40 * DAY_S + 2, 0), 40012);
    cr_expect(strstr(asked_message(&asked, 0), "--max-delay") != NULL);
    cr_expect_eq(send_at(INT64_MAX, 0), 40012);
    cr_expect_eq(send_at(INT64_MAX / 1000 * 2 + 2, 0), 40012, "in milliseconds it would wrap");
    cr_expect_eq(send_at(-1, 0), 40012);
    cr_expect_eq(send_at(now_s(), -1), 40012);
    cr_expect_eq(send_at(now_s(), 1000000000), 40012);
    cr_expect_eq(fake_shard.send_count, 0);
    cr_expect_eq(send_at(now_s() + 40 * DAY_S, 0), 20000);
    cr_expect_eq(send_at(0, 0), 20000);
    compute_fixture_close(&r);
}

Test(grpc_delay, not_before_the_upgrade_is_finalized)
{
    open_at(FORMAT_TYPES - 1);
    cr_expect_eq(send_at(now_s() + 5, 0), 50500);
    cr_expect(strstr(asked_message(&asked, 0), "cluster upgrade finalize") != NULL);
    compute_fixture_close(&r);
}

Test(grpc_delay, recall)
{
    open_at(FORMAT_TYPES);
    int64_t due_s = now_s() + 60;
    cr_assert_eq(send_at(due_s, 1000001), 20000);
    const V2(SendResultEntry) *entry = sent_entry();
    cr_assert_eq(recall("delay", entry->recall_handle), 20000);
    cr_expect_str_eq(((V2(RecallMessageResponse) *)asked_unpack(
                          &asked, 0, &apache__rocketmq__v2__recall_message_response__descriptor))
                         ->message_id,
        entry->message_id);
    cr_expect_eq(fake_reads.last_recall.due_ms, (uint64_t)due_s * 1000 + 2, "rounded up");

    cr_expect_eq(recall("delay2", entry->recall_handle), 50001);
    cr_expect(strstr(asked_message(&asked, 0), "the topic of the send") != NULL);
    cr_expect_eq(recall("orders", entry->recall_handle), 40014);
    cr_expect_eq(recall("nowhere", entry->recall_handle), 40402);
    cr_expect_eq(recall("delay", ""), 50001);
    fake_meta_put(&(struct meta_row){ .table = META_TABLE_TOPIC,
        .topic = { .id = { 191 },
            .instance = { 2 },
            .name = BYTES_LITERAL("delay"),
            .type = META_TOPIC_DELAY,
            .permission = META_PERM_READ_WRITE,
            .queue_count = 1 } });
    compute_fixture_run_ms(&r, 100);
    cr_expect_eq(recall_as(&(struct caller){ .access_key = "AK2", .secret_key = "SK2" }, "delay",
                     entry->recall_handle),
        50001);
    cr_expect(strstr(asked_message(&asked, 0), "the recall handle is not valid") != NULL);
    cr_expect_eq(fake_reads.recall_count, 1);

    fake_reads.next_recall = STATUS_EXPIRED;
    cr_expect_eq(recall("delay", entry->recall_handle), 50001);
    cr_expect(strstr(asked_message(&asked, 0), "too late") != NULL);
    fake_reads.next_recall = STATUS_TIMEOUT;
    cr_expect_eq(recall("delay", entry->recall_handle), 20000, "asked again");

    compute_fixture_second(&r);
    for (uint64_t id = 11; id < 11 + CR_SHARDS; id++)
        compute_fixture_shard(&r, id, CR_SECOND, CR_SECOND);
    compute_fixture_run_ms(&r, 500);
    fake_reads.last_recall.due_ms = 0;
    cr_expect_eq(recall("delay", entry->recall_handle), 20000);
    cr_expect_eq(r.second.node->metrics.forward_served_count, 1);
    cr_expect_eq(fake_reads.last_recall.due_ms, (uint64_t)due_s * 1000 + 2);
    compute_fixture_close(&r);
}
