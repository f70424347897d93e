/* Goal: one-way sends outlast every transient failure, in bounded memory, and each drop is counted.
 * Method: frames over a connection to a node with shards in memory, in simulated time. */
#include "compute/gateway/remoting/buffer/remoting_buffer.h"
#include "compute/gateway/remoting/tests/classic_fixture.h"

#define METRICS     (classic.r.node->metrics)
#define LARGE_BYTES 15000

static void begin(void)
{
    compute_fixture_config(&classic.r);
    classic.r.config.request_bytes = MIB(1);
    classic_open();
    fake_meta.share_percent = 100;
    cr_assert_eq(classic_call(classic_about(105, "AK", "orders")), 0);
}

TestSuite(remoting_buffer, .init = begin, .fini = classic_end);

static void run_ms(uint64_t ms)
{
    compute_fixture_run_ms(&classic.r, ms);
}

static struct classic_request send_to(const char *topic, const char *queue)
{
    return (struct classic_request){
        .code = 310, .access_key = "AK", .fields = { "b", topic, "e", queue }, .body = "hello"
    };
}

static void one_way(const char *topic, const char *queue, unsigned count, size_t body_bytes)
{
    static char body[LARGE_BYTES];
    struct classic_request request = send_to(topic, queue);

    request.flag = REMOTING_FLAG_ONEWAY;
    request.body = body;
    request.body_bytes = body_bytes;
    for (unsigned i = 0; i < count; i++)
        classic_write(&classic.first, request);
}

static void put_capped(uint32_t cap)
{
    fake_meta_put(&(struct meta_row){ .table = META_TABLE_TOPIC,
        .topic = { .id = { 150 },
            .instance = { 1 },
            .name = BYTES_LITERAL("capped"),
            .type = META_TOPIC_NORMAL,
            .permission = META_PERM_READ_WRITE,
            .queue_count = 4,
            .max_send_tps = cap } });
    run_ms(100);
}

static void set_owner(uint8_t node)
{
    for (uint64_t id = 11; id < 11 + CR_SHARDS; id++)
        compute_fixture_shard(&classic.r, id, node, node);
    run_ms(500);
}

static void expect_stored(uint64_t count)
{
    cr_expect_eq(METRICS.send_message_count, count, "%u", (unsigned)METRICS.send_message_count);
    cr_expect_eq(METRICS.one_way_overflow_count + METRICS.one_way_invalid_count +
                     METRICS.one_way_expired_count,
        0);
    cr_expect_eq(METRICS.one_way_bytes, 0);
}

Test(remoting_buffer, each_transient_failure_is_retried_and_nothing_overtakes)
{
    static const enum status failures[] = { STATUS_THROTTLED, STATUS_OVERLOAD, STATUS_FULL,
        STATUS_UNAVAILABLE, STATUS_DEPOSED };
    char offset[8];

    for (unsigned i = 0; i < ARRAY_COUNT(failures); i++) {
        fake_shard.next_send = failures[i];
        one_way("orders", "0", 3, 10);
        run_ms(20);
        cr_assert_eq(classic_call(send_to("orders", "0")), 0, "%s", classic.heard.remark);
        (void)text_format(offset, sizeof(offset), "%u", 4 * i + 3);
        CLASSIC_EXPECT_FIELD("queueOffset", offset);
    }
    run_ms(10);
    expect_stored(4 * ARRAY_COUNT(failures));
}

Test(remoting_buffer, a_cap_slows_only_its_topic_and_sees_few_retries)
{
    put_capped(4);
    one_way("capped", "0", 80, 10);
    one_way("capped", "1", 80, 10);
    one_way("orders", "0", 50, 10);
    net_end_close(&classic.first.end, 1000);
    run_ms(500);
    cr_expect(METRICS.send_message_count >= 50 && METRICS.send_message_count <= 54);
    run_ms(34000);
    cr_expect_eq(METRICS.one_way_late_count, 2);
    run_ms(15000);
    expect_stored(210);
    cr_expect_eq(METRICS.one_way_late_count, 0);
    cr_expect_leq(METRICS.throttled_sent_units, 80);
}

Test(remoting_buffer, a_full_buffer_pauses_the_connection_during_a_failover)
{
    set_owner(0);
    classic.r.node->broker.request_limit = 0;
    one_way("orders", "0", 100, LARGE_BYTES);
    run_ms(20000);
    cr_expect(METRICS.one_way_bytes >= MIB(1) / 4 && METRICS.one_way_bytes < MIB(1) / 3);
    set_owner(CR_NODE);
    run_ms(3000);
    expect_stored(100);
}

Test(remoting_buffer, a_consumer_is_paused_only_briefly_and_overflows)
{
    (void)classic_call((struct classic_request){ .code = 34,
        .access_key = "AK",
        .body = "{\"clientID\":\"c\",\"consumerDataSet\":[{\"groupName\":\"g\",\"consumeType\":"
                "\"CONSUME_PASSIVELY\",\"messageModel\":\"BROADCASTING\"}]}" });
    set_owner(0);
    one_way("orders", "0", 40, LARGE_BYTES);
    classic_write(&classic.first, classic_about(105, "AK", "orders"));
    run_ms(800);
    cr_expect_not(classic_has_frame(&classic.first));
    run_ms(300);
    cr_expect(classic_has_frame(&classic.first));
    set_owner(CR_NODE);
    cr_expect_gt(METRICS.one_way_overflow_count, 0);
    cr_expect_eq(METRICS.send_message_count + METRICS.one_way_overflow_count, 40);
}

Test(remoting_buffer, drops_are_counted_by_cause)
{
    one_way("missing", "0", 2, 10);
    one_way("reads", "0", 1, 10);
    one_way("TBW102", "0", 1, 10);
    one_way("orders", "4294967295", 1, 10);
    one_way("orders", "x", 1, 10);
    set_owner(0);
    one_way("orders", "-1", 3, 10);
    run_ms(REMOTING_BUFFER_WAIT_MS - 1000);
    cr_expect_eq(METRICS.one_way_invalid_count, 6);
    cr_expect_eq(METRICS.one_way_expired_count, 0);
    run_ms(7000);
    cr_expect(METRICS.one_way_recent_expired == 3 && METRICS.one_way_bytes == 0);
    run_ms(REMOTING_BUFFER_RECENT_MS);
    cr_expect(METRICS.one_way_recent_expired == 0 && METRICS.one_way_expired_count == 3);
}

Test(remoting_buffer, a_graceful_shutdown_stores_the_buffer_first)
{
    put_capped(10);
    one_way("capped", "0", 50, 10);
    run_ms(100);
    compute_node_stop(classic.r.node);
    run_ms(12000);
    cr_assert(classic.r.is_stopped);
    expect_stored(50);
}

Test(remoting_buffer, a_shutdown_does_not_wait_for_ever)
{
    put_capped(1);
    one_way("capped", "0", 100, 10);
    run_ms(100);
    compute_node_stop(classic.r.node);
    run_ms(38000);
    cr_assert(classic.r.is_stopped);
    cr_expect_eq(METRICS.send_message_count + METRICS.one_way_expired_count, 100);
}

Test(remoting_buffer, a_refused_send_behind_the_buffer_is_not_stored)
{
    put_capped(4);
    one_way("capped", "0", 30, 10);
    cr_expect_eq(classic_call(send_to("capped", "0")), 215);
    run_ms(10000);
    expect_stored(30);
}

Test(remoting_buffer, go_is_refused_only_if_it_waits_for_answers)
{
    struct classic_request request = send_to("capped", "0");

    request.is_go = true;
    put_capped(1);
    cr_expect_eq(classic_call(request), 0);
    cr_expect_eq(classic_call(request), 215);
    put_capped(20);
    run_ms(3000);
    for (unsigned round = 1; round <= 2; round++) {
        set_owner(round == 1 ? CR_NODE : 0);
        for (unsigned i = 0; i < 150; i++)
            classic_write(&classic.first, request);
        for (unsigned i = 0; i < 150; i++)
            cr_assert_leq(classic_hear(&classic.first), 2, "%s", classic.heard.remark);
        set_owner(CR_NODE);
        run_ms(15000);
        expect_stored(1 + round * 150);
    }
}

/* A timeout of SendAsync crashes a Go application. */
Test(remoting_buffer, go_gets_each_answer_in_time_also_when_the_buffer_is_full)
{
    static char body[1000];
    struct classic_request request = send_to("capped", "0");

    request.is_go = true;
    request.body = body;
    request.body_bytes = sizeof(body);
    put_capped(1);
    for (unsigned round = 0; round < 6; round++) {
        uint64_t began_ms = compute_fixture_now_ms(&classic.r);

        for (unsigned i = 0; i < 150; i++)
            classic_write(&classic.first, request);
        for (unsigned i = 0; i < 150; i++)
            cr_assert_geq(classic_hear(&classic.first), 0);
        cr_assert_lt(compute_fixture_now_ms(&classic.r) - began_ms, 3000);
    }
    cr_expect_gt(METRICS.one_way_overflow_count, 0);
    put_capped(0);
    run_ms(5000);
}

static void go_send(int number)
{
    struct classic_request request = send_to("capped", "0");
    char properties[32];

    (void)text_format(properties, sizeof(properties), "UNIQ_KEY\1id%d", number);
    request.is_go = true;
    request.opaque = number;
    request.fields[4] = "i";
    request.fields[5] = properties;
    classic_write(&classic.first, request);
}

Test(remoting_buffer, many_synchronous_sends_of_go_are_stored_once_or_refused)
{
    unsigned stored_count = 0, refused_count = 0;

    put_capped(20);
    for (int number = 0; number < 150; number++)
        go_send(number);
    while (stored_count + refused_count < 150) {
        int code = classic_hear(&classic.first);

        cr_assert(code == 0 || code == 1 || code == 215, "%d: %s", code, classic.heard.remark);
        if (code == 1)
            go_send(classic.heard.opaque);
        stored_count += code == 0;
        refused_count += code == 215;
    }
    run_ms(15000);
    cr_expect_gt(refused_count, 0);
    expect_stored(stored_count);
}

Test(remoting_buffer, one_message_object_of_go_is_not_taken_for_a_repetition)
{
    put_capped(20);
    for (unsigned i = 0; i < 300; i++) {
        go_send(7);
        run_ms(10);
    }
    run_ms(25000);
    expect_stored(300);
}
