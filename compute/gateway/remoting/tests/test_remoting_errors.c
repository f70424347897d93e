/* Goal: no client gets an answer after which it would skip or drop a message. Method: frames with
 * each client's language and version, to a node whose shards fail by script. */
#include "compute/gateway/remoting/tests/classic_fixture.h"

TestSuite(remoting_errors, .init = classic_begin, .fini = classic_end);

#define NO_ANSWER (-3)

enum { JAVA_4, JAVA_5, GO, CPP };

static int call_as(int client, struct classic_request request)
{
    request.language = client == GO ? 9 : client == CPP;
    request.version = client == JAVA_5 ? 413 : 409;
    classic_write(&classic.first, request);
    for (unsigned ms = 0; ms < 5000 && !classic_has_frame(&classic.first); ms += 10)
        compute_fixture_run_ms(&classic.r, 10);
    return classic_has_frame(&classic.first) ? classic_hear(&classic.first) : NO_ANSWER;
}

static struct classic_request about_queue(int code, const char *topic, const char *queue)
{
    return (struct classic_request){ .code = code,
        .access_key = "AK",
        .fields = { "consumerGroup", "g", "queueId", queue, "topic", topic } };
}

static struct classic_request pull_at(const char *offset, const char *flags, const char *wait_ms)
{
    return (struct classic_request){ .code = 11,
        .access_key = "AK",
        .fields = { "commitOffset", "1", "consumerGroup", "g", "queueId", "5", "queueOffset",
            offset, "subscription", "*", "suspendTimeoutMillis", wait_ms, "sysFlag", flags, "topic",
            "orders" } };
}

/* Sends a message to queue 5, and returns the send-back of the message that is `ahead` of it. */
static struct classic_request send_one_back(unsigned ahead)
{
    static char physical[24];
    char id[256];

    cr_assert_eq(classic_call((struct classic_request){ .code = 310,
                     .access_key = "AK",
                     .fields = { "b", "orders", "e", "5" },
                     .body = "hello" }),
        0);
    (void)text_format(physical, sizeof(physical), "%llu",
        strtoull(classic_field(&classic.heard, "msgId", id) + 16, NULL, 16) + ahead);
    return (struct classic_request){
        .code = 36, .access_key = "AK", .fields = { "group", "g", "offset", physical }
    };
}

Test(remoting_errors, an_offset_query_is_repeated_after_an_uncertain_outcome)
{
    fake_reads.offset = 10;
    fake_reads.next_query = STATUS_TIMEOUT;
    cr_assert_eq(call_as(JAVA_4, about_queue(14, "orders", "5")), 0);
    CLASSIC_EXPECT_FIELD("offset", "10");
}

Test(remoting_errors, a_failed_offset_query_is_answered_only_where_that_is_safe)
{
    static const enum status causes[] = { STATUS_OVERLOAD, STATUS_NOT_FOUND, STATUS_CORRUPT };
    struct classic_request unsigned_query = about_queue(14, "orders", "5");

    unsigned_query.access_key = NULL;
    for (int client = JAVA_4; client <= CPP; client++) {
        bool is_safe = client == JAVA_5 || client == GO;

        for (size_t i = 0; i < ARRAY_COUNT(causes); i++) {
            fake_reads.next_query = causes[i];
            cr_expect_eq(call_as(client, about_queue(14, "orders", "5")), is_safe ? 2 : NO_ANSWER);
        }
        cr_expect_eq(call_as(client, unsigned_query), is_safe ? 16 : NO_ANSWER);
        cr_expect_eq(call_as(client, about_queue(14, "deleted", "0")), is_safe ? 17 : 22);
    }
    cr_expect_eq(classic.r.node->metrics.remoting_withheld_count, 8);
}

Test(remoting_errors, cpp_is_not_told_the_end_after_a_failed_query)
{
    cr_expect_eq(call_as(CPP, about_queue(30, "orders", "5")), 0);
    fake_reads.silent_queue = 5;
    cr_assert_eq(call_as(CPP, about_queue(14, "orders", "5")), NO_ANSWER);
    fake_reads.silent_queue = 0;
    classic_disconnect(&classic.first);
    classic_connect(&classic.first, 9876, NULL);
    cr_expect_eq(call_as(CPP, about_queue(30, "orders", "5")), 1);
    cr_expect_eq(call_as(CPP, about_queue(30, "orders", "4")), 0);
    cr_expect_eq(call_as(JAVA_4, about_queue(30, "orders", "5")), 0);
    cr_assert_eq(call_as(CPP, about_queue(14, "orders", "5")), 0);
    cr_expect_eq(call_as(CPP, about_queue(30, "orders", "5")), 0);
}

static enum status list_no_members(UNUSED struct shard_id shard, struct shard_ask *op)
{
    op->answer = BYTES_NONE;
    return STATUS_OK;
}

Test(remoting_errors, a_guessed_offset_of_cpp_is_corrected)
{
    for (unsigned i = 0; i < 4; i++)
        (void)send_one_back(0);
    fake_reads.on_ask = list_no_members;
    fake_reads.offset = 1;
    cr_expect_eq(call_as(CPP, pull_at("3", "4", "20000")), 0, "a pull consumer chooses its offset");
    cr_expect_eq(call_as(CPP, pull_at("3", "5", "15000")), 0, "it knows the group's position");
    cr_assert_eq(call_as(CPP, pull_at("4", "4", "15000")), 20, "%s", classic.heard.remark);
    CLASSIC_EXPECT_FIELD("nextBeginOffset", "1");
    cr_expect_eq(call_as(CPP, pull_at("1", "4", "15000")), 0);
    cr_expect_eq(call_as(CPP, pull_at("3", "4", "15000")), 0, "it may read ahead");

    classic_disconnect(&classic.first);
    classic_connect(&classic.first, 9876, NULL);
    fake_reads.start = SHARD_START_YOUNG;
    fake_reads.offset = 0;
    cr_assert_eq(call_as(CPP, pull_at("4", "4", "15000")), 20, "a new group reads a young queue");
    CLASSIC_EXPECT_FIELD("nextBeginOffset", "0");
}

Test(remoting_errors, an_orderly_consumer_without_an_offset_does_not_stall)
{
    fake_reads.offset = 7;
    cr_assert_eq(call_as(JAVA_4, pull_at("-1", "3", "15000")), 20);
    CLASSIC_EXPECT_FIELD("nextBeginOffset", "7");
    cr_expect_eq(call_as(JAVA_4, pull_at("-2", "3", "15000")), 29);
}

Test(remoting_errors, go_gets_no_error_for_a_send_back)
{
    const struct classic_request request = send_one_back(0);

    for (int client = JAVA_4; client <= CPP; client++) {
        fake_shard.next_send = STATUS_FULL;
        cr_expect_eq(call_as(client, request), client == GO ? NO_ANSWER : 2);
        fake_reads.next_pull = STATUS_OVERLOAD;
        cr_expect_eq(call_as(client, request), client == GO ? NO_ANSWER : 2);
        fake_reads.next_pull = STATUS_TIMEOUT;
        cr_expect_eq(call_as(client, request), 0, "the lookup is repeated");
    }
}

Test(remoting_errors, a_message_that_is_gone_does_not_block_go)
{
    const struct classic_request request = send_one_back(1);
    unsigned retry_count = 0;

    for (; retry_count < 100 && call_as(GO, request) == NO_ANSWER; retry_count++)
        compute_fixture_run_ms(&classic.r, 3010);
    cr_expect_eq(retry_count, 16);
}

Test(remoting_errors, a_throttled_pull_does_not_look_like_the_end_of_the_queue)
{
    classic_write(&classic.first, pull_at("0", "4", "0"));
    for (unsigned ms = 0; ms < 5000 && !classic_has_frame(&classic.first); ms++) {
        fake_reads.next_pull = STATUS_THROTTLED;
        compute_fixture_run_ms(&classic.r, 1);
    }
    cr_assert_eq(classic_hear(&classic.first), 19);
    CLASSIC_EXPECT_FIELD("nextBeginOffset", "0");
    CLASSIC_EXPECT_FIELD("maxOffset", "1");
}
