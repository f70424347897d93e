/* Goal: frames as Apache's clients write them are read, lies are refused, and a wish is taken or
 * refused with its reason. Method: bytes by hand, and tables. */
#include <criterion/criterion.h>

#include "base/text.h"
#include "base/writer.h"
#include "compute/gateway/remoting/remoting_wish.h"

static struct mem mem;
static struct arena arena;
static struct remoting_request request;
static uint8_t frame[2 * REMOTING_FRAME_BYTES_MAX];
static char why[REMOTING_WHY_BYTES];

static void begin(void)
{
    mem_init(&mem, 0);
    arena_init(&arena, &mem, 8u << 20);
}

static void end(void)
{
    arena_deinit(&arena);
    mem_deinit(&mem);
}

TestSuite(remoting_frame, .init = begin, .fini = end);

static enum status decode(const char *header, const char *body)
{
    struct writer out = writer_make(frame, sizeof(frame));

    writer_u32_be(&out, (uint32_t)(4 + strlen(header) + strlen(body)));
    writer_u32_be(&out, (uint32_t)strlen(header));
    writer_bytes(&out, bytes_from_text(header));
    writer_bytes(&out, bytes_from_text(body));
    return remoting_frame_decode(writer_slice(&out), &arena, &request);
}

/* As C++ writes it: numbers as numbers, and a line feed. */
Test(remoting_frame, json_and_what_is_signed)
{
    cr_assert_eq(decode("{\"code\":105,\"language\":7,\"opaque\":-2147483648,\"new\":[1],"
                        "\"extFields\":{\"topic\":\"T\",\"n\":-8,\"b\":true,\"Signature\":\"s\","
                        "\"AccessKey\":\"AK\",\"__ZONE_NAME\":\"z\",\"none\":null}}\n",
                     "body"),
        STATUS_OK);
    cr_expect_eq(request.code, 105);
    cr_expect(request.wants_answer);
    cr_expect(bytes_equal_text(remoting_frame_signed(&request, &arena), "AKtrue-8Tbody"));
    struct bytes head = remoting_frame_head(&request, REMOTING_SYSTEM_BUSY, "\"a\\\n", 3, &arena);
    cr_expect(bytes_equal_text(bytes_after(head, 8),
        "{\"code\":2,\"language\":\"JAVA\",\"version\":479,\"opaque\":-2147483648,\"flag\":1,"
        "\"remark\":\"\\\"a\\\\?\",\"extFields\":{}}"));
    cr_expect_eq(head.base[3], head.size_bytes - 4 + 3);
    cr_assert_eq(decode("{\"code\":15,\"flag\":2}", ""), STATUS_OK);
    cr_expect_not(request.wants_answer);
    cr_expect_eq(decode("{\"code\":15", ""), STATUS_INVALID);
}

Test(remoting_frame, binary)
{
    static const char hex[] =
        "0000002d0100002900690001df000000010000000000000000000000140005746f7069"
        "6300000009546f70696354657374";
    const size_t size_bytes = sizeof(hex) / 2;
    size_t frame_bytes;

    cr_assert_eq(text_parse_hex(BYTES_LITERAL(hex), frame, size_bytes), STATUS_OK);
    cr_expect_eq(remoting_frame_size(bytes_make(frame, 7), &frame_bytes), STATUS_AGAIN);
    cr_assert_eq(remoting_frame_size(bytes_make(frame, 8), &frame_bytes), STATUS_OK);
    cr_assert_eq(frame_bytes, size_bytes);
    cr_assert_eq(remoting_frame_decode(bytes_make(frame, size_bytes), &arena, &request), STATUS_OK);
    cr_expect(request.is_binary && request.code == 105 && request.opaque == 1);
    cr_expect(bytes_equal_text(remoting_frame_field(&request, "topic"), "TopicTest"));
    frame[size_bytes - 10]++; /* the value is longer than the fields */
    cr_expect_eq(
        remoting_frame_decode(bytes_make(frame, size_bytes), &arena, &request), STATUS_INVALID);
    frame[4] = 2;
    cr_expect_eq(remoting_frame_size(bytes_make(frame, 8), &frame_bytes), STATUS_INVALID);
}

Test(remoting_frame, limits)
{
    char header[2048] = "{\"extFields\":{\"a\":1";
    size_t frame_bytes;

    for (unsigned i = 1; i <= REMOTING_FIELDS_MAX; i++) {
        size_t used = strlen(header);

        (void)text_format(header + used, sizeof(header) - used, ",\"k%u\":1}}", i);
        cr_assert_eq(decode(header, ""), i < REMOTING_FIELDS_MAX ? STATUS_OK : STATUS_INVALID);
        header[strlen(header) - 2] = 0;
    }
    cr_assert_eq(
        remoting_frame_size(BYTES_LITERAL("\0\x40\0\0\0\0\0\x20"), &frame_bytes), STATUS_OK);
    cr_expect_eq(frame_bytes, 8 + 0x20, "of a long one the header alone");
    cr_expect_eq(
        remoting_frame_size(BYTES_LITERAL("\0\x40\0\0\0\x01\0\x01"), &frame_bytes), STATUS_INVALID);
    cr_expect_eq(
        remoting_frame_size(BYTES_LITERAL("\0\0\0\x20\0\0\0\x1d"), &frame_bytes), STATUS_INVALID);
}

Test(remoting_frame, wishes_for_topics)
{
    static const struct {
        const char *read, *perm, *attributes;
        const char *said; /* "type permission queues TTL", or a part of the refusal */
    } cases[] = {
        { "8", "6", "", "0 3 8" },
        { "0", "2", "+message.type=FIFO", "2 2 4" },
        { "4096", "5", "+queue.type=SimpleCQ,+message.type=TRANSACTION,", "4 1 4096" },
        { "4097", "6", "", "1 to 4096 queues" },
        { "-1", "6", "", "1 to 4096 queues" },
        { "8", "1", "", "perm:" },
        { "8", "6", "+message.type=MIXED", "\"+message.type=MIXED\" is not supported" },
        { "8", "6", "+cleanup.policy=COMPACTION", "is not supported" },
        { "8", "6", "+message.type=LITE,+lite.topic.expiration=30", "5 3 8 1800000" },
        { "8", "6", "+lite.topic.expiration=-1", "0 3 8 -1" },
        { "8", "6", "-lite.topic.expiration", "0 3 8 -1" },
        { "8", "6", "+lite.topic.expiration=soon", "minutes" },
        { "8", "6", "+lite.topic.expiration=307445734561826", "minutes" },
    };
    struct meta_topic topic;
    char header[256];

    for (unsigned i = 0; i < ARRAY_COUNT(cases); i++) {
        (void)text_format(header, sizeof(header),
            "{\"extFields\":{\"topic\":\"t\",\"writeQueueNums\":4,\"readQueueNums\":\"%s\","
            "\"perm\":\"%s\",\"attributes\":\"%s\"}}",
            cases[i].read, cases[i].perm, cases[i].attributes);
        cr_assert_eq(decode(header, ""), STATUS_OK);
        if (remoting_wish_topic(&request, &topic, why))
            (void)text_format(why, sizeof(why), "%u %u %u %lld", topic.type, topic.permission,
                topic.queue_count, (long long)topic.lite_ttl_ms);
        cr_expect_not_null(strstr(why, cases[i].said), "case %u: %s", i, why);
    }
}

Test(remoting_frame, wishes_for_groups)
{
    static const struct {
        const char *members;
        const char *said; /* "fifo attempts retry ms", or a part of the refusal */
    } cases[] = {
        { "\"groupRetryPolicy\":{\"type\":\"CUSTOMIZED\"}", "0 17 0 0" },
        { "\"consumeMessageOrderly\":true,\"retryMaxTimes\":0", "1 1 0 0" },
        { "\"groupRetryPolicy\":{\"type\":\"EXPONENTIAL\"}", "0 17 1 0" },
        { "\"groupRetryPolicy\":{\"customizedRetryPolicy\":{\"next\":[70,70]}}", "0 17 2 70" },
        { "\"groupRetryPolicy\":{\"customizedRetryPolicy\":{\"next\":[70,80]}}", "one interval" },
        { "\"retryMaxTimes\":-1", "0 to 999" },
        { "\"consumeEnable\":false", "cannot be disabled" },
        { "\"a\":", "no SubscriptionGroupConfig" },
    };
    struct meta_group group;
    char body[256];

    for (unsigned i = 0; i < ARRAY_COUNT(cases); i++) {
        (void)text_format(body, sizeof(body), "{\"groupName\":\"g\",%s}", cases[i].members);
        cr_assert_eq(decode("{}", body), STATUS_OK);
        if (remoting_wish_group(&request, &arena, &group, &(uint64_t){ 0 }, why))
            (void)text_format(why, sizeof(why), "%d %u %u %llu", group.fifo, group.max_attempts,
                group.retry, (unsigned long long)group.retry_fixed_ms);
        cr_expect_not_null(strstr(why, cases[i].said), "case %u: %s", i, why);
    }
}
