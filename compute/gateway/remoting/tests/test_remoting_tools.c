/* Goal: the calls of admin tools stay in the caller's instance, reject bad input before they change
 * anything, and keep their answers within a frame. Method: frames over a connection to a node whose
 * shards are the test's. The real tools run in cluster-tests/e2e/clients/test_mqadmin.py. */
#include "compute/gateway/remoting/admin/remoting_admin.h"
#include "compute/gateway/remoting/tests/classic_fixture.h"
#include "net/json.h"
#include "net/proto/group.h"
#include "net/proto/inspect.h"

#define ORDERS           101u
#define WIDE_TOPIC_FIRST 500u
#define WIDE_TOPIC_COUNT 20u

static struct inspect_seek seeks[8];
static size_t seek_count;
static unsigned reset_count;

static void begin(void)
{
    classic_begin();
    compute_fixture_format(FORMAT_CLASSIC);
    compute_fixture_run_ms(&classic.r, 10);
}

static int call_with_body(int code, const char *body)
{
    return classic_call(
        (struct classic_request){ .code = code, .access_key = "BOSS", .body = body });
}

Test(remoting_tools, lists_show_the_callers_instance, .init = begin, .fini = classic_end)
{
    static const struct {
        int code;
        const char *text;
    } lists[] = { { 206, "\"orders\"" }, { 206, "\"%RETRY%gfifo\",\"%DLQ%gfifo\"" },
        { 21, "\"orders\":{" }, { 201, "{\"next\":[7000]}" } };

    for (unsigned i = 0; i < ARRAY_COUNT(lists); i++) {
        struct classic_request request = { .code = lists[i].code, .access_key = "AK" };
        char error[JSON_ERROR_BYTES];
        struct json_value *json;

        cr_assert_eq(classic_call(request), 0, "%s", classic.heard.remark);
        CLASSIC_EXPECT_HAS(lists[i].text);
        cr_assert_eq(json_parse(classic.heard.body, &json, error), STATUS_OK, "%s", error);
        json_release(json);
        request.access_key = "AK2";
        request.secret_key = "SK2";
        cr_assert_eq(classic_call(request), 0, "%s", classic.heard.remark);
        cr_expect_not(classic_has(&classic.heard, lists[i].text));
    }
}

Test(remoting_tools, missing_fields_are_refused, .init = begin, .fini = classic_end)
{
    static const int codes[] = { 12, 17, 18, 200, 202, 203, 204, 207, 208, 215, 222, 225, 300, 303,
        314, 343, 345, 351, 352 };

    for (unsigned i = 0; i < ARRAY_COUNT(codes); i++)
        cr_expect_eq(call_with_body(codes[i], NULL), 29, "%d: %s", codes[i], classic.heard.remark);
    cr_expect_eq(call_with_body(315, NULL), 1);
    cr_expect_eq(call_with_body(3001, NULL), 3);
    CLASSIC_EXPECT_HAS("tidectl user");
    cr_expect_eq(fake_meta.ensure_count, 0);
}

Test(
    remoting_tools, a_list_is_checked_first_and_can_be_repeated, .init = begin, .fini = classic_end)
{
    const char *good = "{\"topicConfigList\":[{\"topicName\":\"a\"},{\"topicName\":\"b\","
                       "\"attributes\":{\"message.type\":\"FIFO\"}}]}";

    cr_expect_eq(call_with_body(18, "{\"topicConfigList\":[{\"topicName\":\"a\"},"
                                    "{\"topicName\":\"b\",\"readQueueNums\":-1}]}"),
        29);
    CLASSIC_EXPECT_HAS("entry 2: readQueueNums");
    cr_expect_eq(fake_meta.ensure_count, 0);
    for (unsigned i = 0; i < 2; i++) {
        cr_assert_eq(call_with_body(18, good), 0, "%s", classic.heard.remark);
        cr_expect_eq(fake_meta.ensure_count, 2);
    }
    cr_expect_eq(classic_call(classic_about(215, "BOSS", "a")), 16, "admin users cannot delete");
}

Test(remoting_tools, what_would_have_no_effect_is_refused, .init = begin, .fini = classic_end)
{
    struct classic_request put = {
        .code = 100, .access_key = "BOSS", .fields = { "key", "orders", "namespace", "mine" }
    };

    cr_expect_eq(call_with_body(200, "{\"groupName\":\"new\",\"retryQueueNums\":0}"), 29);
    CLASSIC_EXPECT_HAS("retryQueueNums");
    cr_expect_eq(fake_meta.ensure_count, 0);
    cr_expect_eq(classic_call(put), 3);
    put.fields[3] = "ORDER_TOPIC_CONFIG";
    cr_expect_eq(classic_call(put), 0);
}

/* The first shard answers for all: queues 0 and 1 would go back, and queue 2 forward. */
static enum status on_reset(UNUSED struct shard_id shard, struct shard_ask *op)
{
    static const struct group_move moves[] = { { { ORDERS }, 0, 1, 9, 0, 3, 9 },
        { { ORDERS }, 1, 1, 9, 0, 4, 9 }, { { ORDERS }, 2, 1, 2, 0, 5, 9 } };

    op->answer = BYTES_NONE;
    if (op->shard_number != 0 || op->verb == ASK_MEMBER_LIST)
        return STATUS_OK;
    if (op->verb != ASK_GROUP_SEEK) {
        reset_count += op->verb == ASK_GROUP_RESET;
        op->answer = bytes_make(moves, sizeof(moves));
        return STATUS_OK;
    }
    struct bytes rows = bytes_after(op->request, INSPECT_SEEK_HEAD_BYTES);
    cr_assert_leq(rows.size_bytes, sizeof(seeks));
    memcpy(seeks, rows.base, rows.size_bytes);
    seek_count = rows.size_bytes / sizeof(seeks[0]);
    return STATUS_OK;
}

static int reset(const char *is_force, const char *queue, const char *offset)
{
    seek_count = 0;
    return classic_call((struct classic_request){ .code = 222,
        .access_key = "BOSS",
        .fields = { "group", "g", "isForce", is_force, "offset", offset, "queueId", queue,
            "timestamp", "5", "topic", "orders" } });
}

Test(remoting_tools, a_reset_moves_what_was_asked_for, .init = begin, .fini = classic_end)
{
    fake_reads.on_ask = on_reset;
    cr_assert_eq(reset("false", "-1", "-1"), 0, "%s", classic.heard.remark);
    cr_expect(seek_count == 2 && seeks[0].offset == 3 && seeks[1].offset == 4);
    CLASSIC_EXPECT_HAS("\"queueId\":2,\"topic\":\"orders\"}:2,");
    cr_assert_eq(reset("false", "2", "7"), 0, "%s", classic.heard.remark);
    cr_expect(seek_count == 1 && seeks[0].queue == 2 && seeks[0].offset == 7);
    cr_expect_eq(seeks[0].shard, 3, "the topic's first queue is in shard 1");
    cr_expect_eq(reset("false", "2", "10"), 1);
    CLASSIC_EXPECT_HAS("outside queue 2");
    cr_expect_eq(reset("false", "8", "0"), 29);
    cr_expect(seek_count == 0 && reset_count == 0);
    cr_assert_eq(reset("true", "-1", "-1"), 0, "%s", classic.heard.remark);
    cr_expect(seek_count == 0 && reset_count == 1);
    CLASSIC_EXPECT_HAS("\"queueId\":2,\"topic\":\"orders\"}:5,");
    fake_reads.next_ask = STATUS_CORRUPT;
    cr_expect_eq(reset("true", "-1", "-1"), 1);
    CLASSIC_EXPECT_HAS("some queues may have been reset");
}

static enum status on_unread_lag(UNUSED struct shard_id shard, struct shard_ask *op)
{
    static const struct group_queue row = { .topic = { ORDERS },
        .queue = 1,
        .max_offset = 7,
        .ready = 7,
        .first_time_ms = 11,
        .last_time_ms = 12 };

    op->answer = op->shard_number == 0 ? bytes_make(&row, sizeof(row)) : BYTES_NONE;
    return STATUS_OK;
}

static int ask_about_group(int code, const char *group, const char *topic)
{
    return classic_call((struct classic_request){ .code = code,
        .access_key = "AK",
        .fields = { "consumerGroup", group, "group", group, "topic", topic } });
}

Test(remoting_tools, a_group_that_has_read_nothing, .init = begin, .fini = classic_end)
{
    static const char *const groups[] = { "g", "absent" };

    fake_reads.on_ask = on_unread_lag;
    for (unsigned i = 0; i < ARRAY_COUNT(groups); i++) {
        cr_assert_eq(ask_about_group(208, groups[i], "orders"), 0, "%s", classic.heard.remark);
        CLASSIC_EXPECT_HAS("\"queueId\":0,\"topic\":\"orders\"}:{\"brokerOffset\":0,");
        CLASSIC_EXPECT_HAS("{\"brokerOffset\":7,\"consumerOffset\":0,");
        cr_assert_eq(ask_about_group(208, groups[i], ""), 0);
        CLASSIC_EXPECT_HAS("\"offsetTable\":{}");
        cr_assert_eq(ask_about_group(303, groups[i], "orders"), 0);
        CLASSIC_EXPECT_HAS("\"maxTimeStamp\":12,\"minTimeStamp\":11");
        CLASSIC_EXPECT_HAS("\"maxTimeStamp\":-1,\"minTimeStamp\":-1");
        cr_assert_eq(ask_about_group(343, groups[i], ""), 0);
        CLASSIC_EXPECT_HAS("\"topicList\":[]");
    }
    cr_expect_eq(ask_about_group(203, "absent", ""), 206);
    cr_expect_eq(ask_about_group(345, "absent", "orders"), 0);
    cr_expect_eq(fake_meta.ensure_count, 0);
}

static enum status on_wide_lag(UNUSED struct shard_id shard, struct shard_ask *op)
{
    static struct group_queue rows[WIDE_TOPIC_COUNT];

    for (unsigned i = 0; i < WIDE_TOPIC_COUNT; i++)
        rows[i] = (struct group_queue){ .topic = { WIDE_TOPIC_FIRST + i }, .has_position = 1 };
    op->answer = op->shard_number == 0 ? bytes_make(rows, sizeof(rows)) : BYTES_NONE;
    return STATUS_OK;
}

Test(remoting_tools, an_answer_above_a_frame_is_refused, .init = begin, .fini = classic_end)
{
    struct classic_request request = {
        .code = 208, .access_key = "AK", .fields = { "consumerGroup", "g" }
    };
    char name[TOPIC_NAME_BYTES_MAX + 1];

    for (unsigned i = 0; i < WIDE_TOPIC_COUNT; i++) {
        (void)text_format(name, sizeof(name), "t%0120u", i);
        compute_fixture_topic(
            name, WIDE_TOPIC_FIRST + i, META_TOPIC_NORMAL, META_PERM_READ_WRITE, QUEUES_MAX);
    }
    compute_fixture_run_ms(&classic.r, 10);
    fake_reads.on_ask = on_wide_lag;
    cr_expect_eq(classic_call(request), 1);
    CLASSIC_EXPECT_HAS("larger than a frame");
    cr_expect_eq(call_with_body(317, NULL), 1);
    CLASSIC_EXPECT_HAS("larger than a frame");
    request.fields[2] = "topic";
    request.fields[3] = name;
    cr_expect_eq(classic_call(request), 0, "%s", classic.heard.remark);
    CLASSIC_EXPECT_HAS("\"queueId\":4095");
    request.code = 317; /* the node stops while it holds a text */
    classic_write(&classic.first, request);
    compute_fixture_run_ms(&classic.r, 1);
}

Test(remoting_tools, a_clients_text_is_escaped)
{
    struct mem mem;

    mem_init(&mem, 0);
    struct remoting_text text = { .mem = &mem };
    remoting_text_string(&text, BYTES_LITERAL("a\"b\\\n\0\xc3\xa9\xff%s"));
    cr_expect(bytes_equal_text(
        bytes_make(text.base, text.used_bytes), "\"a\\u0022b\\u005c\\u000a\\u0000\xc3\xa9?%s\""));
    mem_free(&mem, text.base);
    mem_deinit(&mem);
}
