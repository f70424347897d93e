/* Goal: a POP consumer receives and acknowledges as a gRPC consumer does, by the POP_CK that it was
 * given. Method: frames over a connection to a node with shards in memory. */
#include "compute/gateway/remoting/tests/classic_fixture.h"

TestSuite(remoting_pop, .init = classic_begin, .fini = classic_end);

static struct classic_request pop(const char *wait_ms)
{
    return (struct classic_request){ .code = 200050,
        .access_key = "AK",
        .fields = { "consumerGroup", "g", "exp", "*", "invisibleTime", "5000", "pollTime", wait_ms,
            "topic", "orders" } };
}

static int end_delivery(int code, const char *checkpoint)
{
    return classic_call((struct classic_request){ .code = code,
        .access_key = "AK",
        .fields = { "consumerGroup", "g", "extraInfo", checkpoint, "invisibleTime", "1000", "topic",
            "orders" } });
}

static void checkpoint_of(struct classic_request request, char out[128])
{
    cr_assert_eq(classic_call(request), 0, "%s", classic.heard.remark);
    struct bytes body = classic.heard.body;
    const char *first = (const char *)memmem(body.base, body.size_bytes, "POP_CK\1", 7);
    cr_assert_not_null(first);
    (void)text_copy(out, 128, bytes_make(first + 7, strcspn(first + 7, "\2")));
}

static void pop_checkpoint(char out[128])
{
    checkpoint_of(pop("3000"), out);
}

Test(remoting_pop, all_queues_are_assigned_as_one)
{
    struct classic_request request = {
        .code = 400, .access_key = "AK", .body = "{\"topic\":\"orders\",\"consumerGroup\":\"g\"}"
    };

    cr_assert_eq(classic_call(request), 0);
    CLASSIC_EXPECT_HAS("\"queueId\":-1,\"topic\":\"orders\"},\"mode\":\"POP\"");
    request.body = "{\"topic\":\"%RETRY%g\",\"consumerGroup\":\"g\"}";
    cr_assert_eq(classic_call(request), 0);
    CLASSIC_EXPECT_HAS("\"messageQueueAssignments\":[]");
    request.body = "{\"Topic\":\"orders\",\"ConsumerGroup\":\"g\",\"Mode\":\"Pop\"}";
    cr_assert_eq(classic_call(request), 0);
    CLASSIC_EXPECT_HAS("\"topic\":\"orders\"");
    request.code = 401;
    cr_assert_eq(classic_call(request), 0);
}

Test(remoting_pop, a_message_returns_until_it_is_acknowledged)
{
    char first[128], second[128];

    cr_expect_eq(classic_call(pop("100")), 19);
    (void)send_one(&classic.r, "orders", "hello");
    pop_checkpoint(first);
    CLASSIC_EXPECT_HAS("hello");
    cr_assert_eq(end_delivery(200053, first), 0, "%s", classic.heard.remark);
    CLASSIC_EXPECT_FIELD("reviveQid", "1");
    compute_fixture_run_ms(&classic.r, 1100);
    pop_checkpoint(second);
    cr_expect_eq(classic.heard.body.base[75], 1, "its reconsume count");
    cr_expect_eq(end_delivery(200051, first), 208, "that delivery is over");
    cr_expect_eq(end_delivery(200051, second), 0, "%s", classic.heard.remark);
    compute_fixture_run_ms(&classic.r, 6000);
    cr_expect_eq(classic_call(pop("100")), 19);
}

Test(remoting_pop, the_client_never_sees_the_count_at_which_it_would_discard_a_message)
{
    char checkpoint[128];

    (void)send_one(&classic.r, "orders", "hello");
    for (unsigned attempt = 1; attempt <= 17; attempt++) {
        pop_checkpoint(checkpoint);
        cr_expect_eq(classic.heard.body.base[75], u64_min(attempt - 1, 15));
        compute_fixture_run_ms(&classic.r, 5100);
    }
}

/* Returns the popTime of a delivery to a client whose clock is `lead_ms` ahead, minus its time. */
static int64_t pop_with_clock(int64_t lead_ms)
{
    int64_t born_ms = (int64_t)cluster_view_time_ms(classic.r.node->view) + lead_ms;
    struct classic_request request = pop("3000");
    char born[24], checkpoint[128];

    (void)text_format(born, sizeof(born), "%lld", (long long)born_ms);
    request.fields[0] = "bornTime";
    request.fields[1] = born;
    request.fields[2] = "consumerGroup";
    request.fields[3] = "g";
    checkpoint_of(request, checkpoint);
    cr_expect_eq(end_delivery(200051, checkpoint), 0, "%s", classic.heard.remark);
    return strtoll(strchr(checkpoint, ' '), NULL, 10) - born_ms;
}

Test(remoting_pop, a_delivery_has_not_expired_by_a_clock_that_is_ahead)
{
    (void)send_one(&classic.r, "orders", "ahead");
    cr_expect_lt(llabs(pop_with_clock(90000)), 1000);
    (void)send_one(&classic.r, "orders", "behind");
    cr_expect_geq(pop_with_clock(-90000), 90000, "a clock that is behind gets cluster time");
}

Test(remoting_pop, a_consumer_may_ask_for_the_oldest_message)
{
    struct classic_request request = pop("0");

    cr_expect_eq(classic_call(request), 19);
    cr_expect_neq(fake_reads.last_receive.group_created_ms, 0);
    request.fields[2] = "initMode";
    request.fields[3] = "0";
    cr_expect_eq(classic_call(request), 19);
    cr_expect_eq(fake_reads.last_receive.group_created_ms, 0);
}

Test(remoting_pop, invented_checkpoints)
{
    static const char *const invented[] = { "", "1 2 3", "0 0 0 0 0 b 0 0", "0 0 0 1 0 b 8 0",
        "0 0 0 1 0 b 4100 0", "0 0 0 1 0 b -1 0" };

    for (unsigned i = 0; i < ARRAY_COUNT(invented); i++)
        cr_expect_eq(end_delivery(200051, invented[i]), 13, "%s", invented[i]);
}

Test(remoting_pop, a_closed_connection_takes_no_message)
{
    classic_write(&classic.first, pop("15000"));
    compute_fixture_run_ms(&classic.r, 100);
    classic_disconnect(&classic.first);
    compute_fixture_run_ms(&classic.r, 100);
    (void)send_one(&classic.r, "orders", "hello");
    classic_connect(&classic.first, 9876, NULL);
    cr_expect_eq(classic_call(pop("100")), 0);
}
