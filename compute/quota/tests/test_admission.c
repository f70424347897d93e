/* Goal: what a client sees of quotas: a refusal that says why and stores nothing, a wait for a
 * share instead of a refusal, receives that are slowed; and that all of it is counted once. Method:
 * gRPC calls to a node whose metadata service grants a set part of each limit. */
#include "compute/quota/admission.h"

#include <criterion/criterion.h>

#include "compute/tests/compute_fixture.h"
#include "net/grpc/grpc_server.h"

#define BODY_4_UNITS "a body of more than 48 bytes is four units of 16 B"
#define SHARD_OF_ONE 12

static struct compute_fixture r;
static struct asked asked;

static void set_capacity(struct capacity capacity)
{
    capacity.unit_bytes = 16;
    fake_meta_put(&(struct meta_row){ .table = META_TABLE_INSTANCE,
        .instance = { .id = { 1 },
            .name = BYTES_LITERAL("default"),
            .shard_count = CR_SHARDS,
            .replicas = 1,
            .ack_quorum = 1,
            .receipt_keys = { { .id = 1, .key = { 1, 2, 3 } } },
            .capacity = capacity } });
    compute_fixture_run_ms(&r, 10);
}

static void open_fixture(void)
{
    compute_fixture_config(&r);
    compute_fixture_open(&r, 1);
    fake_meta_put(&(struct meta_row){ .table = META_TABLE_CLUSTER, .cluster.format = 7 });
    fake_meta.share_percent = 100;
    set_capacity((struct capacity){ .mode = CAPACITY_DEDICATED, .threshold = 16, .maximum = 16 });
}

static int send_to(const char *topic)
{
    ask(&r, &asked, "SendMessage", &make_send(&r, make_message(&r, topic, BODY_4_UNITS))->base);
    return asked_code(&asked, 0);
}

static void assert_says(const char *part)
{
    cr_assert_not_null(strstr(asked_message(&asked, 0), part), "%s", asked_message(&asked, 0));
}

Test(admission, a_send_above_the_quota_is_refused_with_the_reason, .init = open_fixture)
{
    cr_assert_eq(send_to("orders"), 20000);
    cr_assert_eq(send_to("orders"), 20000);
    cr_assert_eq(send_to("orders"), 42900);
    assert_says("the send quota of instance \"default\" takes 8 units a second (of 16 bytes) and "
                "was offered 12; nothing was stored, try again in 9");
    assert_says("its threshold of 16 TPS is at the maximum");
    cr_assert_eq(fake_shard.send_count, 2);

    set_capacity((struct capacity){ .mode = CAPACITY_CUMULATIVE,
        .threshold = 16,
        .maximum = 64,
        .target = 32,
        .ready_ms = cluster_view_time_ms(r.node->view) + 90000 });
    cr_assert_eq(send_to("orders"), 42900);
    assert_says("the scale-out from 16 to 32 TPS lands in 90 s");
    set_capacity((struct capacity){ .mode = CAPACITY_CUMULATIVE, .threshold = 32 });
    compute_fixture_run_ms(&r, 10);
    cr_assert_eq(send_to("orders"), 20000);

    compute_fixture_run_ms(&r, 1100);
    cr_assert_eq(fake_meta.usage.sent, 12);
    cr_assert_eq(fake_meta.usage.over_sent, 8);
    cr_assert_eq(r.node->metrics.sent_units, 12);
    cr_assert_eq(r.node->metrics.throttled_sent_units, 8);
    compute_fixture_close(&r);
}

Test(admission, the_owner_s_reason_comes_back_over_the_forward, .init = open_fixture)
{
    compute_fixture_second(&r);
    compute_fixture_shard(&r, SHARD_OF_ONE, CR_SECOND, CR_SECOND);
    compute_fixture_run_ms(&r, 300);
    cr_assert_eq(send_to("one"), 20000);
    cr_assert_eq(send_to("one"), 20000);
    cr_assert_eq(send_to("one"), 42900);
    assert_says("takes 8 units a second (of 16 bytes) and was offered 12");
    cr_assert_eq(r.node->metrics.sent_units, 0, "the owner counts, and nobody else");
    cr_assert_eq(r.second.node->metrics.sent_units, 8);
    compute_fixture_close(&r);
}

Test(admission, what_a_topic_s_cap_refuses_is_no_need_of_the_instance, .init = open_fixture)
{
    fake_meta_put(&(struct meta_row){ .table = META_TABLE_TOPIC,
        .topic = { .id = { 150 },
            .instance = { 1 },
            .name = BYTES_LITERAL("capped"),
            .type = META_TOPIC_NORMAL,
            .permission = META_PERM_READ_WRITE,
            .queue_count = 4,
            .max_send_tps = 4 } });
    cr_assert_eq(send_to("capped"), 20000);
    cr_assert_eq(send_to("capped"), 42900);
    assert_says("the cap of topic \"capped\" takes 4 units");
    cr_assert_eq(send_to("orders"), 20000, "nor was it charged to the instance");
    compute_fixture_run_ms(&r, 1100);
    cr_assert_eq(fake_meta.usage.throttled_sent, 4);
    cr_assert_eq(fake_meta.usage.over_sent, 0);
    compute_fixture_close(&r);
}

static void start_waiting_send(uint64_t timeout_ms)
{
    fake_meta.share_percent = 0;
    ask_start(&r, &asked, "SendMessage",
        &make_send(&r, make_message(&r, "one", BODY_4_UNITS))->base, NULL, timeout_ms);
    compute_fixture_run_ms(&r, 300);
    cr_assert_not(asked.is_done);
}

Test(admission, within_the_quota_a_send_waits_for_its_share, .init = open_fixture)
{
    start_waiting_send(3000);
    fake_meta.share_percent = 50;
    ask_wait(&asked);
    cr_assert_eq(asked_code(&asked, 0), 20000);
    cr_assert_eq(r.node->metrics.send_held_count, 1);

    start_waiting_send(3000);
    ask_wait(&asked);
    cr_assert_eq(asked_code(&asked, 0), 42900, "but not for ever");
    assert_says("the metadata service has granted no more");
    compute_fixture_close(&r);
}

Test(admission, no_wait_outlasts_the_client_s_deadline, .init = open_fixture)
{
    V2(ReceiveMessageRequest) *request = make_receive(&r, "one", "g", 32);

    cr_assert_eq(send_to("one"), 20000);
    fake_meta.share_percent = 0;
    compute_fixture_run_ms(&r, 1500);
    start_waiting_send(1000);
    ask_wait(&asked);
    cr_assert_eq(asked.grpc_code, 0);
    cr_assert_eq(asked_code(&asked, 0), 42900);

    request->long_polling_timeout = make_duration(&r, 400);
    ask_start(&r, &asked, "ReceiveMessage", &request->base, NULL, 400);
    ask_wait(&asked);
    cr_assert_eq(asked.grpc_code, 0);
    cr_assert_eq(asked_code(&asked, 0), 40401);
    compute_fixture_close(&r);
}

Test(admission, a_send_without_time_to_wait_is_throttled_only_above_the_quota, .init = open_fixture)
{
    const uint64_t timeouts_ms[] = { 80, 200 };

    fake_meta.share_percent = 0;
    for (unsigned i = 0; i < ARRAY_COUNT(timeouts_ms); i++) {
        ask_start(&r, &asked, "SendMessage",
            &make_send(&r, make_message(&r, "one", BODY_4_UNITS))->base, NULL, timeouts_ms[i]);
        ask_wait(&asked);
        cr_assert_eq(asked_code(&asked, 0), 50001);
    }
    cr_assert_eq(fake_shard.send_count, 0);
    cr_assert_eq(r.node->metrics.throttled_sent_units, 0);

    fake_meta.share_percent = 100;
    compute_fixture_run_ms(&r, 1100);
    for (unsigned i = 0; i < 3; i++)
        cr_assert_eq(send_to("one"), i < 2 ? 20000 : 42900);
    ask_start(&r, &asked, "SendMessage",
        &make_send(&r, make_message(&r, "one", BODY_4_UNITS))->base, NULL, 80);
    ask_wait(&asked);
    cr_assert_eq(asked_code(&asked, 0), 42900);
    compute_fixture_close(&r);
}

Test(admission, a_waiting_send_is_not_stored_behind_its_client_s_back, .init = open_fixture)
{
    start_waiting_send(3000);
    compute_fixture_disconnect(&r);
    compute_fixture_run_ms(&r, 20);
    fake_meta.share_percent = 100;
    compute_fixture_run_ms(&r, 1500);
    cr_assert_eq(fake_shard.send_count, 0);
    compute_fixture_close(&r);
}

Test(admission, a_waiting_send_follows_its_shard, .init = open_fixture)
{
    compute_fixture_second(&r);
    start_waiting_send(3000);
    compute_fixture_shard(&r, SHARD_OF_ONE, CR_SECOND, CR_SECOND);
    compute_fixture_run_ms(&r, 100);
    fake_meta.share_percent = 100;
    ask_wait(&asked);
    cr_assert_eq(asked_code(&asked, 0), 20000);
    cr_assert_eq(r.node->metrics.sent_units, 0);
    cr_assert_eq(r.second.node->metrics.sent_units, 4);
    compute_fixture_close(&r);
}

Test(admission, a_node_that_stops_ends_what_waits, .init = open_fixture)
{
    start_waiting_send(3000);
    compute_node_stop(r.node);
    ask_wait(&asked);
    cr_assert_eq(asked.grpc_code, GRPC_UNAVAILABLE);
    cr_assert_eq(fake_shard.send_count, 0);
    compute_fixture_close(&r);
}

Test(admission, a_silent_metadata_service_stops_no_send, .init = open_fixture)
{
    fake_meta.is_silent = true;
    cr_assert_eq(send_to("orders"), 20000);
    cr_assert_eq(send_to("orders"), 20000);
    compute_fixture_run_ms(&r, 3000);
    cr_assert_eq(send_to("orders"), 20000);
    cr_assert_eq(send_to("orders"), 20000);
    cr_assert_eq(send_to("orders"), 42900, "and lifts no quota");
    fake_meta.is_silent = false;
    compute_fixture_run_ms(&r, 1500);
    cr_assert_eq(fake_meta.usage.sent, 16, "usage is told when it is back");
    compute_fixture_close(&r);
}

static int send_large(void)
{
    char body[10 * 16 + 1] = { 0 };

    memset(body, 'x', sizeof(body) - 1);
    ask(&r, &asked, "SendMessage", &make_send(&r, make_message(&r, "orders", body))->base);
    return asked_code(&asked, 0);
}

/* The fake metadata service gives no permits, so the node has to lend by itself. */
Test(admission, a_send_above_the_limit_is_a_loan_and_counts_once, .init = open_fixture)
{
    fake_meta_put(
        &(struct meta_row){ .table = META_TABLE_CLUSTER, .cluster.format = FORMAT_MESSAGING });
    cr_assert_eq(send_to("orders"), 20000);
    fake_meta.is_silent = true;
    compute_fixture_run_ms(&r, 2500);
    cr_assert_eq(send_to("orders"), 20000);
    cr_assert_eq(send_large(), 20000);
    cr_assert_eq(send_to("orders"), 20000, "small sends go on");
    cr_assert_eq(send_large(), 42900);
    assert_says("is taken when earlier such requests are paid off");
    compute_fixture_run_ms(&r, 2500);
    cr_assert_eq(send_large(), 20000);
    cr_assert_eq(r.node->metrics.sent_units, 3 * 4 + 2 * 10);
    fake_meta.is_silent = false;
    compute_fixture_close(&r);
}

/* Messages in the answer; 0 with "no new message". */
static unsigned receive(int64_t wait_ms)
{
    V2(ReceiveMessageRequest) *request = make_receive(&r, "one", "g", 32);
    unsigned count = 0;

    request->long_polling_timeout = make_duration(&r, wait_ms);
    ask(&r, &asked, "ReceiveMessage", &request->base);
    for (unsigned i = 0; i < asked.frame_count; i++) {
        V2(ReceiveMessageResponse) *frame = (V2(ReceiveMessageResponse) *)asked_unpack(
            &asked, i, &apache__rocketmq__v2__receive_message_response__descriptor);

        count += frame->content_case == V2_ENUM(RECEIVE_MESSAGE_RESPONSE__CONTENT_MESSAGE);
    }
    cr_assert_eq(asked_code(&asked, 0), count > 0 ? 20000 : 40401);
    return count;
}

Test(admission, receives_are_slowed_and_never_fail, .init = open_fixture)
{
    set_capacity((struct capacity){ .mode = CAPACITY_DEDICATED, .threshold = 80, .ratio = 900 });
    for (unsigned i = 0; i < 6; i++)
        cr_assert_eq(send_to("one"), 20000);
    cr_assert_eq(receive(1), 2, "however short the poll, it waits for the first share");
    uint64_t first_ms = compute_fixture_now_ms(&r);
    cr_assert_eq(receive(200), 0);
    cr_assert_eq(receive(5000), 1, "from now on they are paced");
    cr_assert_geq(compute_fixture_now_ms(&r), first_ms + 990);
    cr_assert_lt(fake_shard.receive_count, 40, "it rests meanwhile");
    for (unsigned i = 0; i < 3; i++)
        cr_assert_eq(receive(5000), 1);
    cr_assert_lt(compute_fixture_now_ms(&r), first_ms + 2600, "two a second, as before");
    compute_fixture_run_ms(&r, 1100);
    cr_assert_eq(fake_meta.usage.received, 24);
    cr_assert_eq(
        fake_meta.usage.over_received, 12, "each that found no space, once: not the fourth");
    compute_fixture_close(&r);
}

Test(admission, unlimited_is_counted_and_a_quiet_node_says_nothing, .init = open_fixture)
{
    cr_assert_eq(send_to("orders"), 20000);
    set_capacity((struct capacity){ 0 });
    for (unsigned i = 0; i < 10; i++)
        cr_assert_eq(send_to("orders"), 20000);
    compute_fixture_run_ms(&r, 7000);
    cr_assert_eq(fake_meta.usage.sent, 44);
    cr_assert_eq(fake_meta.claim_count, 0, "the share was given back");
    uint32_t report_count = fake_meta.report_count;
    compute_fixture_run_ms(&r, 5000);
    cr_assert_eq(fake_meta.report_count, report_count);
    compute_fixture_close(&r);
}

Test(admission, a_leader_of_an_earlier_version_gets_no_report)
{
    compute_fixture_config(&r);
    compute_fixture_open(&r, 1);
    cr_assert_eq(send_to("orders"), 20000);
    compute_fixture_run_ms(&r, 3000);
    cr_assert_eq(fake_meta.report_count, 0);
    compute_fixture_close(&r);
}

Test(admission, seconds_are_the_leader_s_also_when_its_time_went_back, .init = open_fixture)
{
    fake_meta.ahead_ms = 5000;
    compute_fixture_run_ms(&r, 1000);
    fake_meta.ahead_ms = 0;
    compute_fixture_run_ms(&r, 1000);
    uint64_t second = env_wall_ms(r.node->env) / 1000;
    cr_assert_eq(send_to("orders"), 20000);
    compute_fixture_run_ms(&r, 1100);
    cr_assert_leq(fake_meta.usage.second - second, 1);
    compute_fixture_close(&r);
}

Test(admission, a_share_of_nothing_does_not_outlast_a_silent_leader, .init = open_fixture)
{
    cr_assert_eq(send_to("orders"), 20000);
    fake_meta.share_percent = 0;
    compute_fixture_run_ms(&r, 1500);
    fake_meta.is_silent = true;
    compute_fixture_run_ms(&r, 30000);
    cr_assert_eq(send_to("orders"), 20000);
    fake_meta.is_silent = false;
    compute_fixture_close(&r);
}

static uint64_t stop_ms(void)
{
    uint64_t begun_ms = compute_fixture_now_ms(&r);

    compute_fixture_disconnect(&r);
    compute_node_stop(r.node);
    while (!r.is_stopped && compute_fixture_now_ms(&r) < begun_ms + 5000)
        compute_fixture_run_ms(&r, 10);
    cr_assert(r.is_stopped);
    return compute_fixture_now_ms(&r) - begun_ms;
}

Test(admission, a_node_that_stops_holds_what_it_admitted_for_its_second, .init = open_fixture)
{
    cr_assert_eq(send_to("orders"), 20000);
    uint64_t took_ms = stop_ms();
    cr_assert(took_ms >= 950 && took_ms <= 1100, "%lu ms", took_ms);
    cr_assert_eq(fake_meta.claim_count, 0, "the share was given back");
    cr_assert_eq(fake_meta.usage.sent, 4);
    compute_fixture_close(&r);
}

Test(admission, a_node_that_stops_reports_its_last_second, .init = open_fixture)
{
    set_capacity((struct capacity){ 0 });
    cr_assert_eq(send_to("orders"), 20000);
    cr_assert_lt(stop_ms(), 100, "without a quota there is nothing to wait for");
    cr_assert_eq(fake_meta.usage.sent, 4);
    compute_fixture_close(&r);
}

Test(admission, a_silent_metadata_service_holds_up_no_stop, .init = open_fixture)
{
    cr_assert_eq(send_to("orders"), 20000);
    fake_meta.is_silent = true;
    cr_assert_lt(stop_ms(), 1500);
    fake_meta.is_silent = false;
    compute_fixture_close(&r);
}
