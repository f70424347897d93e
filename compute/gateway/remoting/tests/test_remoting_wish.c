/* Goal: a wish for a topic or group is taken, or refused with its reason. Method: tables. */
#include <criterion/criterion.h>

#include "base/text.h"
#include "base/writer.h"
#include "compute/gateway/remoting/admin/remoting_wish.h"

static struct mem mem;
static struct arena arena;
static struct remoting_frame request;
static uint8_t frame[4096];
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

TestSuite(remoting_wish, .init = begin, .fini = end);

static enum status decode(const char *header, const char *body)
{
    struct writer out = writer_make(frame, sizeof(frame));

    writer_u32_be(&out, (uint32_t)(4 + strlen(header) + strlen(body)));
    writer_u32_be(&out, (uint32_t)strlen(header));
    writer_bytes(&out, bytes_from_text(header));
    writer_bytes(&out, bytes_from_text(body));
    return remoting_frame_decode(frame, out.used_bytes, &arena, &request);
}

Test(remoting_wish, wishes_for_topics)
{
    static const struct {
        const char *read, *perm, *attributes;
        const char *said; /* "type permission queues TTL", or a part of the refusal */
    } cases[] = {
        { "8", "6", "", "0 3 8" },
        { "0", "2", "+message.type=FIFO", "2 2 4" },
        { "4096", "5", "+queue.type=SimpleCQ,+message.type=TRANSACTION,", "4 1 4096" },
        { "8", "6", "+queue.type=BatchCQ", "0 3 8" },
        { "8", "6", "-queue.type,-cleanup.policy", "0 3 8" },
        { "8", "6", "+queue.type=Other", "is not supported" },
        { "4097", "6", "", "1 to 4096 queues" },
        { "-1", "6", "", "1 to 4096 queues" },
        { "8", "1", "", "perm:" },
        { "8", "6", "+message.type=MIXED", "7 3 8 0" },
        { "8", "6", "+message.type=OTHER", "\"+message.type=OTHER\" is not supported" },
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

Test(remoting_wish, wishes_for_groups)
{
    static const struct {
        const char *members;
        const char *said; /* "fifo attempts retry ms paused", or a part of the refusal */
    } cases[] = {
        { "\"groupRetryPolicy\":{\"type\":\"CUSTOMIZED\"}", "0 17 0 0" },
        { "\"consumeMessageOrderly\":true,\"retryMaxTimes\":0", "1 1 0 0" },
        { "\"groupRetryPolicy\":{\"type\":\"EXPONENTIAL\"}", "0 17 1 0" },
        { "\"groupRetryPolicy\":{\"customizedRetryPolicy\":{\"next\":[70,70]}}", "0 17 2 70" },
        { "\"groupRetryPolicy\":{\"customizedRetryPolicy\":{\"next\":[70,80]}}", "one interval" },
        { "\"retryMaxTimes\":-1", "0 to 999" },
        { "\"consumeEnable\":false", "0 17 0 0 1" },
        { "\"ConsumeMessageOrderly\":\"true\",\"RetryMaxTimes\":\"2\"", "1 3 0 0" },
        { "\"GroupRetryPolicy\":{\"Type\":\"exponential\"}", "0 17 1 0" },
        { "\"GroupRetryPolicy\":{\"CustomizedRetryPolicy\":{\"Next\":[70]}}", "0 17 2 70" },
        { "\"a\":", "no SubscriptionGroupConfig" },
    };
    struct meta_group group;
    char body[256];

    for (unsigned i = 0; i < ARRAY_COUNT(cases); i++) {
        (void)text_format(body, sizeof(body), "{\"groupName\":\"g\",%s}", cases[i].members);
        cr_assert_eq(decode("{}", body), STATUS_OK);
        if (remoting_wish_group(&request, &arena, &group, &(uint64_t){ 0 }, why))
            (void)text_format(why, sizeof(why), "%d %u %u %llu %d", group.fifo, group.max_attempts,
                group.retry, (unsigned long long)group.retry_fixed_ms, group.is_paused);
        cr_expect_not_null(strstr(why, cases[i].said), "case %u: %s", i, why);
    }
}

/* The keys of the attributes are data, so their letter case counts. */
Test(remoting_wish, names_in_a_list_may_have_any_letter_case)
{
    struct remoting_wishes wishes;

    cr_assert_eq(decode("{\"code\":18}",
                     "{\"TopicConfigList\":[{\"TopicName\":\"t\",\"ReadQueueNums\":3,"
                     "\"WriteQueueNums\":2,\"Perm\":4,\"Attributes\":{\"queue.type\":\"BatchCQ\","
                     "\"message.type\":\"FIFO\"}}]}"),
        STATUS_OK);
    cr_assert(remoting_wish_all(&request, &arena, &wishes, why), "%s", why);
    const struct meta_topic *topic = &wishes.at[0].row.topic;
    cr_expect(bytes_equal_text(topic->name, "t") && topic->type == META_TOPIC_FIFO);
    cr_expect(topic->queue_count == 3 && topic->write_queue_count == 2);
    cr_expect_eq(topic->permission, META_PERM_READ);
    cr_assert_eq(decode("{\"code\":18}", "{\"topicConfigList\":[{\"topicName\":\"t\","
                                         "\"attributes\":{\"Message.Type\":\"FIFO\"}}]}"),
        STATUS_OK);
    cr_expect_not(remoting_wish_all(&request, &arena, &wishes, why));
}
