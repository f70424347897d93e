/* PullMessage over the wire. Goal: Status, messages, next_offset, in that order and always the
 * last; a pull with nothing to give waits no longer than it may, and not beyond its call. */
#include <criterion/criterion.h>

#include "compute/tests/compute_fixture.h"

static struct compute_fixture r;
static struct asked asked;

static void open_fixture(void)
{
    compute_fixture_config(&r);
    compute_fixture_open(&r, 1);
}

static V2(PullMessageRequest) * make_pull(int64_t offset, int64_t wait_ms)
{
    V2(PullMessageRequest) *request =
        (V2(PullMessageRequest) *)arena_alloc(&r.arena, sizeof(*request));
    V2(MessageQueue) *queue = (V2(MessageQueue) *)arena_alloc(&r.arena, sizeof(*queue));
    V2(Broker) *broker = (V2(Broker) *)arena_alloc(&r.arena, sizeof(*broker));

    *request = (V2(PullMessageRequest))V2_INIT(PULL_MESSAGE_REQUEST);
    *queue = (V2(MessageQueue))V2_INIT(MESSAGE_QUEUE);
    *broker = (V2(Broker))V2_INIT(BROKER);
    broker->name = (char *)(uintptr_t) "default-s1";
    queue->topic = make_resource(&r, "one");
    queue->broker = broker;
    request->message_queue = queue;
    request->group = make_resource(&r, "g");
    request->offset = offset;
    request->batch_size = 8;
    request->long_polling_timeout = wait_ms == 0 ? NULL : make_duration(&r, wait_ms);
    return request;
}

static V2(PullMessageResponse) * frame(unsigned i)
{
    return (V2(PullMessageResponse) *)asked_unpack(
        &asked, i, &apache__rocketmq__v2__pull_message_response__descriptor);
}

static int64_t next_offset(void)
{
    V2(PullMessageResponse) *last = frame(asked.frame_count - 1);

    cr_assert_eq((int)last->content_case, (int)V2_ENUM(PULL_MESSAGE_RESPONSE__CONTENT_NEXT_OFFSET));
    return last->next_offset;
}

Test(grpc_pull, frames, .init = open_fixture)
{
    (void)send_one(&r, "one", "x");
    ask(&r, &asked, "PullMessage", &make_pull(0, 0)->base);
    cr_assert_eq(asked.frame_count, 3);
    cr_assert_eq(asked_code(&asked, 0), 20000);
    V2(Message) *message = frame(1)->message;
    cr_assert_str_eq(message->topic->name, "one");
    cr_assert_eq(message->body.len, 1);
    cr_assert_eq(message->system_properties->queue_offset, 0);
    cr_assert_not_null(message->system_properties->body_digest);
    cr_assert_eq(message->system_properties->has_receipt_handle_case, 0, "it is not a delivery");
    cr_assert_eq(message->system_properties->has_delivery_attempt_case, 0);
    cr_assert_eq(next_offset(), 1);
    compute_fixture_close(&r);
}

Test(grpc_pull, nothing_and_outside, .init = open_fixture)
{
    ask(&r, &asked, "PullMessage", &make_pull(0, 0)->base);
    cr_assert_eq(asked.frame_count, 2);
    cr_assert_eq(asked_code(&asked, 0), 40401);
    cr_assert_eq(next_offset(), 0);
    fake_reads.next_pull = STATUS_INVALID;
    ask(&r, &asked, "PullMessage", &make_pull(9, 0)->base);
    cr_assert_eq(asked_code(&asked, 0), 40019);
    cr_assert_eq(next_offset(), 9);
    fake_reads.next_pull = STATUS_OVERLOAD;
    ask(&r, &asked, "PullMessage", &make_pull(0, 0)->base);
    cr_assert_eq(asked.frame_count, 1);
    cr_assert_eq(asked_code(&asked, 0), 42900);
    ask(&r, &asked, "PullMessage", &make_pull(-1, 0)->base);
    cr_assert_eq(asked_code(&asked, 0), 40019);
    V2(PullMessageRequest) *request = make_pull(0, 0);
    request->group = NULL;
    ask(&r, &asked, "PullMessage", &request->base);
    cr_assert_eq(asked_code(&asked, 0), 40003);
    request = make_pull(0, 0);
    request->message_queue->topic = make_resource(&r, "nothing");
    ask(&r, &asked, "PullMessage", &request->base);
    cr_assert_eq(asked_code(&asked, 0), 40402);
    request = make_pull(0, 0);
    request->message_queue->id = 1;
    ask(&r, &asked, "PullMessage", &request->base);
    cr_assert_eq(asked_code(&asked, 0), 40000);
    compute_fixture_close(&r);
}

Test(grpc_pull, closed_while_it_waits, .init = open_fixture)
{
    ask_start(&r, &asked, "PullMessage", &make_pull(0, 15000)->base, NULL, 20000);
    compute_fixture_run_ms(&r, 100);
    cr_assert_eq(fake_reads.waiting_count, 1);
    compute_fixture_topic("one", 107, META_TOPIC_NORMAL, META_PERM_WRITE, 1);
    (void)send_one(&r, "one", "x");
    fake_reads_wake();
    ask_wait(&asked);
    cr_assert_eq(asked_code(&asked, 0), 40300);
    cr_assert_eq(asked.frame_count, 1, "no message");
    compute_fixture_close(&r);
}

Test(grpc_pull, waits_as_long_as_it_may, .init = open_fixture)
{
    uint64_t now_ms = compute_fixture_now_ms(&r);

    ask_start(&r, &asked, "PullMessage", &make_pull(0, 1500)->base, NULL, 5000);
    ask_wait(&asked);
    cr_assert_eq(asked_code(&asked, 0), 40401);
    cr_assert_geq(compute_fixture_now_ms(&r) - now_ms, 1400);
    cr_assert_eq(fake_reads.waiting_count, 0);
    now_ms = compute_fixture_now_ms(&r);
    ask_start(&r, &asked, "PullMessage", &make_pull(0, 15000)->base, NULL, 2000);
    ask_wait(&asked); /* answered before its deadline */
    cr_assert_eq(asked.grpc_code, 0);
    cr_assert_lt(compute_fixture_now_ms(&r) - now_ms, 2000);
    ask_start(&r, &asked, "PullMessage", &make_pull(0, 15000)->base, NULL, 20000);
    compute_fixture_run_ms(&r, 300);
    cr_assert_eq(fake_reads.waiting_count, 1);
    compute_fixture_disconnect(&r); /* its client is gone */
    compute_fixture_run_ms(&r, 300);
    cr_assert_eq(fake_reads.waiting_count, 0);
    compute_fixture_close(&r);
}

Test(grpc_pull, a_quota_slows_it, .init = open_fixture)
{
    (void)send_one(&r, "one", "x");
    fake_meta.share_percent = 100;
    fake_meta_put(&(struct meta_row){ .table = META_TABLE_INSTANCE,
        .instance = { .id = { 1 },
            .name = BYTES_LITERAL("default"),
            .shard_count = CR_SHARDS,
            .capacity = { .mode = CAPACITY_DEDICATED, .threshold = 2 } } });
    compute_fixture_run_ms(&r, 10);
    ask(&r, &asked, "PullMessage", &make_pull(0, 0)->base);
    cr_assert_eq(asked_code(&asked, 0), 20000);
    uint64_t first_ms = compute_fixture_now_ms(&r);
    ask(&r, &asked, "PullMessage", &make_pull(0, 100)->base);
    cr_assert_eq(asked_code(&asked, 0), 40401);
    cr_assert_eq(next_offset(), 0, "nothing is passed over");
    ask(&r, &asked, "PullMessage", &make_pull(0, 2000)->base);
    cr_assert_eq(asked_code(&asked, 0), 20000);
    cr_assert_geq(compute_fixture_now_ms(&r), first_ms + 990);
    compute_fixture_close(&r);
}
