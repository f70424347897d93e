/* Goal: a static topic whose mapping describes a plain topic is created, and any other mapping is
 * refused by name and changes nothing. Method: a request as Java writes it, with one change each.
 * RocketMQ Streams itself runs in cluster-tests/e2e/classic/test_classic_integrations.py. */
#include "compute/gateway/remoting/tests/classic_fixture.h"

#define PLACE(queue)                                                                               \
    "{\"bname\":\"default\",\"endOffset\":-1,\"gen\":0,\"logicOffset\":0,\"queueId\":" #queue      \
    ",\"startOffset\":0,\"timeOfEnd\":-1,\"timeOfStart\":-1}"
#define QUEUES "{0:[" PLACE(0) "],1:[" PLACE(1) "]}"
#define MAPPING                                                                                    \
    "{\"bname\":\"default\",\"currIdMap\":{},\"dirty\":false,\"epoch\":1798718400000,"             \
    "\"hostedQueues\":" QUEUES                                                                     \
    ",\"scope\":\"__global__\",\"topic\":\"shuffle\",\"totalQueues\":2}"

static void begin(void)
{
    classic_begin();
    compute_fixture_format(FORMAT_CLASSIC);
    compute_fixture_run_ms(&classic.r, 10);
}

TestSuite(remoting_static, .init = begin, .fini = classic_end);

static int create(const char *key, const char *body)
{
    return classic_call((struct classic_request){ .code = 513,
        .access_key = key,
        .fields = { "perm", "6", "readQueueNums", "2", "topic", "shuffle", "writeQueueNums", "2" },
        .body = body });
}

/* Sends MAPPING with the first `from` replaced. */
static int create_with(const char *from, const char *to)
{
    const char *mapping = MAPPING, *at = strstr(mapping, from);
    char body[1024];

    cr_assert_not_null(at, "%s", from);
    (void)text_format(
        body, sizeof(body), "%.*s%s%s", (int)(at - mapping), mapping, to, at + strlen(from));
    return create("BOSS", body);
}

Test(remoting_static, a_plain_mapping_creates_the_topic)
{
    cr_expect_eq(create("AK", MAPPING), 16);
    cr_expect_eq(fake_meta.ensure_count, 0);
    cr_assert_eq(create("BOSS", MAPPING), 0, "%s", classic.heard.remark);
    cr_assert_eq(classic_call(classic_about(105, "AK", "shuffle")), 0);
    CLASSIC_EXPECT_HAS("\"readQueueNums\":2");
    cr_expect_eq(create_with("{0:", "{\"0\":"), 0, "%s", classic.heard.remark);
    cr_expect_eq(create_with("hostedQueues", "HostedQueues"), 0, "%s", classic.heard.remark);
    cr_expect_eq(create_with("queueId", "QueueId"), 0, "%s", classic.heard.remark);
    cr_expect_eq(create_with("__global__", "\\\"1:\\\\"), 0, "%s", classic.heard.remark);
}

Test(remoting_static, other_mappings_are_refused)
{
    static const struct {
        const char *from, *to, *text;
    } changes[] = {
        { "default", "default-spare", "bname: " },
        { "shuffle", "other", "topic: " },
        { "\"totalQueues\":2", "\"totalQueues\":4", "totalQueues: " },
        { ",1:[", ",2:[", "queue 1 is missing" },
        { "1:[", "1:[" PLACE(1) ",", "queue 1 cannot move" },
        { "[{\"bname\":\"default", "[{\"bname\":\"b", "queue 0 cannot move" },
        { "\"queueId\":1", "\"queueId\":0", "queue 1 cannot move" },
        { "\"logicOffset\":0", "\"logicOffset\":1000", "queue 0 needs logicOffset 0" },
        { "\"startOffset\":0", "\"startOffset\":5", "queue 0 needs logicOffset 0" },
        { "\"endOffset\":-1", "\"endOffset\":5", "queue 0 needs logicOffset 0" },
        { "2}", "2", "not valid JSON" },
    };

    for (unsigned i = 0; i < ARRAY_COUNT(changes); i++) {
        cr_expect_eq(create_with(changes[i].from, changes[i].to), 29, "%s", changes[i].to);
        CLASSIC_EXPECT_HAS(changes[i].text);
    }
    cr_expect_eq(create("BOSS", NULL), 29);
    cr_expect_eq(create("BOSS", "[]"), 29);
    cr_expect_eq(create("BOSS", "1:1:1:1:"), 29, "the text that grows most when keys are quoted");
    compute_fixture_topic("shuffle", 150, META_TOPIC_NORMAL, META_PERM_READ_WRITE, 3);
    compute_fixture_run_ms(&classic.r, 10);
    cr_expect_eq(create("BOSS", MAPPING), 29);
    CLASSIC_EXPECT_HAS("the topic has 3 queues");
    cr_expect_eq(fake_meta.ensure_count, 0);
}
