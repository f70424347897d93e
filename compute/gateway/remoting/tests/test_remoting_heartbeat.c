/* Goal: the heartbeats of all classic clients give the same descriptions, and a bad consumer does
 * not affect the others. Method: bodies in the forms that Java, C++ and Go write. */
#include <criterion/criterion.h>

#include "compute/gateway/remoting/remoting_heartbeat.h"
#include "net/proto/filter.h"

static struct mem mem;
static struct arena arena;
static struct remoting_heartbeat heartbeat;
static struct bytes namespace_v2;

static void set_up(void)
{
    mem_init(&mem, 0);
    arena_init(&arena, &mem, MIB(16));
}

static void tear_down(void)
{
    arena_deinit(&arena);
    mem_deinit(&mem);
}

TestSuite(remoting_heartbeat, .init = set_up, .fini = tear_down);

/* The text has ' in place of ". */
static enum status decode(const char *text)
{
    struct bytes body = arena_copy(&arena, bytes_from_text(text));
    char error[JSON_ERROR_BYTES];
    struct json_value *json;
    const char *why;

    for (char *at = (char *)(uintptr_t)body.base; (at = strchr(at, '\'')) != NULL;)
        *at = '"';
    cr_assert_eq(json_parse(body, &json, error), STATUS_OK, "%s", error);
    const struct member_description sender = {
        .language = 9, .version = 317, .namespace_v2 = namespace_v2
    };
    enum status status = remoting_heartbeat_decode(json, sender, &arena, &heartbeat, &why);
    json_release(json);
    return status;
}

Test(remoting_heartbeat, java_cpp_and_go_give_the_same_description)
{
    struct member_description description;
    struct member_subscription found;

    cr_assert_eq(decode("{'clientID':'c','producerDataSet':[{'groupName':'p'}],'consumerDataSet':["
                        "{'groupName':'g','consumeFromWhere':'CONSUME_FROM_FIRST_OFFSET',"
                        "'consumeType':'CONSUME_ACTIVELY','messageModel':'BROADCASTING',"
                        "'subscriptionDataSet':[{'topic':'u','subString':'*','subVersion':2,"
                        "'expressionType':'TAG'},{'topic':'t','subString':'A','subVersion':1}]},"
                        "{'groupName':'h','consumeFromWhere':4,'consumeType':0,'messageModel':0,"
                        "'subscriptionDataSet':[{'topic':'t','subString':'A','subVersion':'11'},"
                        "{'topic':'u','subString':'*','subVersion':'12'}]},"
                        "{'groupName':'i','consumeFromWhere':'CONSUME_FROM_FIRST_OFFSET',"
                        "'consumeType':'CONSUME_ACTIVELY','messageModel':'BroadCasting',"
                        "'subscriptionDataSet':[{'topic':'t','subString':'old'},{'topic':'u',"
                        "'subString':'','expressionType':''},{'topic':'t','subString':'A'}]}]}"),
        STATUS_OK);
    const struct remoting_heartbeat_consumer *all = heartbeat.consumers;
    cr_assert(heartbeat.consumer_count == 3 && bytes_equal_text(all[2].group, "i"));
    cr_assert(heartbeat.producer_count == 1 && bytes_equal_text(heartbeat.producers[0], "p"));
    cr_assert(bytes_equal(all[0].description, all[1].description));
    cr_assert(bytes_equal(all[0].description, all[2].description));
    cr_assert(all[0].versions[0] == 1 && all[0].versions[1] == 2 && all[1].versions[1] == 12);
    cr_assert_eq(all[2].version_count, 2);
    cr_assert_eq(member_description_decode(all[0].description, &description), STATUS_OK);
    cr_assert(description.is_broadcast && description.type == MEMBER_PULLS);
    cr_assert(description.start == MEMBER_START_FIRST && description.version == 317);
    cr_assert(
        member_subscription_find(description.subscriptions, BYTES_LITERAL("t"), &found, NULL));
    cr_assert(bytes_equal_text(found.expression, "A"));
}

Test(remoting_heartbeat, missing_parts_have_defaults)
{
    struct member_description description;

    cr_assert_eq(decode("{'clientID':'c','consumerDataSet':null}"), STATUS_OK);
    cr_assert(heartbeat.consumer_count == 0 && heartbeat.producer_count == 0);
    cr_assert_eq(decode("{'clientID':'c','consumerDataSet':[{'groupName':'g'}]}"), STATUS_OK);
    cr_assert_eq(
        member_description_decode(heartbeat.consumers[0].description, &description), STATUS_OK);
    cr_assert(!description.is_broadcast && description.start == MEMBER_START_LAST);
    cr_assert_eq(description.subscriptions.size_bytes, 0);
}

Test(remoting_heartbeat, a_bad_subscription_is_no_fault_of_its_consumer)
{
    cr_assert_eq(decode("{'clientID':'c','consumerDataSet':["
                        "{'subscriptionDataSet':[{'topic':'t','expressionType':'XPATH'}]},"
                        "{'subscriptionDataSet':[{'subString':'*'}]},{'groupName':'g'}]}"),
        STATUS_OK);
    cr_assert_not_null(strstr(heartbeat.consumers[0].refusal, "TAG or SQL92"));
    cr_assert_not_null(strstr(heartbeat.consumers[1].refusal, "topic"));
    cr_assert_null(heartbeat.consumers[2].refusal);
    cr_assert(heartbeat.consumers[0].fault == NULL && heartbeat.consumers[1].fault == NULL);
}

/* Decodes `head`, `count` times `part`, and `tail`. */
static enum status decode_many(const char *head, const char *part, size_t count, const char *tail)
{
    struct writer out = writer_make(arena_alloc(&arena, MIB(1)), MIB(1) - 1);

    writer_bytes(&out, bytes_from_text(head));
    for (size_t i = 0; i < count; i++)
        writer_bytes(&out, bytes_from_text(part));
    writer_bytes(&out, bytes_from_text(tail));
    return decode((const char *)out.base);
}

Test(remoting_heartbeat, ids_groups_and_subscriptions_are_limited)
{
    const char *groups = "{'clientID':'c','consumerDataSet':[";
    const char *topics = "{'clientID':'c','consumerDataSet':[{'subscriptionDataSet':[";

    cr_assert_eq(decode("{}"), STATUS_INVALID);
    cr_assert_eq(decode("{'clientID':'a\\nb'}"), STATUS_INVALID);
    cr_assert_eq(decode_many("{'clientID':'", "x", 255, "'}"), STATUS_OK);
    cr_assert_eq(decode_many("{'clientID':'", "x", 256, "'}"), STATUS_INVALID);
    cr_assert_eq(decode_many(groups, "{},", 1023, "{}]}"), STATUS_OK);
    cr_assert_eq(decode_many(groups, "{},", 1024, "{}]}"), STATUS_INVALID);
    cr_assert_eq(decode_many(topics, "{'topic':'t'},", 1024, "{'topic':'t'}]}]}"), STATUS_OK);
    cr_assert_not_null(strstr(heartbeat.consumers[0].fault, "1024 topics"));
    cr_assert_eq(decode_many("{'clientID':'c','consumerDataSet':[{'subscriptionDataSet':["
                             "{'topic':'u','subString':'A'},{'topic':'t','subString':'",
                     "x", MEMBER_DESCRIPTION_BYTES_MAX, "'}]}]}"),
        STATUS_OK);
    cr_assert_not_null(strstr(heartbeat.consumers[0].refusal, "96 KiB"));
    struct member_description all;
    struct member_subscription one;
    const struct filter_sql *sql;
    char why[FILTER_SENTENCE_BYTES];
    cr_assert_eq(member_description_decode(heartbeat.consumers[0].description, &all), STATUS_OK);
    cr_assert(member_subscription_find(all.subscriptions, BYTES_LITERAL("u"), &one, NULL));
    cr_assert(!one.is_sql && bytes_equal_text(one.expression, "A"));
    cr_assert(member_subscription_find(all.subscriptions, BYTES_LITERAL("t"), &one, NULL));
    cr_assert(one.is_sql);
    cr_assert_eq(filter_sql_compile(one.expression, &arena, &sql, why), STATUS_INVALID);
}

/* The .NET client NewLife.RocketMQ writes these names, and null for a set that it does not have. */
Test(remoting_heartbeat, names_may_have_any_letter_case)
{
    cr_assert_eq(decode("{'clientID':'c','consumerDataSet':[{'groupName':'g','consumeFromWhere':4,"
                        "'consumeType':0,'messageModel':0,'subscriptionDataSet':[{'topic':'t',"
                        "'expressionType':'SQL92','subString':'a > 1','subVersion':7}]}]}"),
        STATUS_OK);
    struct bytes usual = heartbeat.consumers[0].description;

    cr_assert_eq(decode("{'ClientID':'c','ProducerDataSet':[{'GroupName':'p'}],'ConsumerDataSet':["
                        "{'GroupName':'g','ConsumeFromWhere':4,'ConsumeType':0,'MessageModel':0,"
                        "'SubscriptionDataSet':[{'Topic':'t','ExpressionType':'SQL92',"
                        "'TagsSet':null,'SubString':'a > 1','SubVersion':7}]}]}"),
        STATUS_OK);
    cr_assert(bytes_equal_text(heartbeat.client, "c"));
    cr_assert(heartbeat.producer_count == 1 && bytes_equal_text(heartbeat.producers[0], "p"));
    cr_assert(heartbeat.consumer_count == 1 && bytes_equal_text(heartbeat.consumers[0].group, "g"));
    cr_assert(bytes_equal(heartbeat.consumers[0].description, usual));
    cr_assert_eq(heartbeat.consumers[0].versions[0], 7);

    cr_assert_eq(decode("{'client_id':'c','WITHOUTSUB':true}"), STATUS_OK);
    cr_assert(heartbeat.is_partial);
    cr_assert_eq(decode("{'CLIENTID':'other','clientID':'exact'}"), STATUS_OK);
    cr_assert(bytes_equal_text(heartbeat.client, "exact"));
    cr_assert_eq(decode("{'clientI':'c','clientIDs':'c'}"), STATUS_INVALID);
}

Test(remoting_heartbeat, a_namespace_is_described_and_is_no_subscription)
{
    const char *const given[] = { "live", "a\nb" }, *const described[] = { "live", "<invalid>" };
    struct member_description description;
    uint32_t index;

    for (size_t i = 0; i < ARRAY_COUNT(given); i++) {
        namespace_v2 = bytes_from_text(given[i]);
        cr_assert_eq(
            decode("{'clientID':'c','consumerDataSet':[{'groupName':'g',"
                   "'subscriptionDataSet':[{'topic':'t'},{'topic':'\\u0001namespace'}]}]}"),
            STATUS_OK);
        cr_assert_eq(
            member_description_decode(heartbeat.consumers[0].description, &description), STATUS_OK);
        cr_assert(bytes_equal_text(description.namespace_v2, described[i]));
        cr_assert(member_subscription_find(description.subscriptions, BYTES_LITERAL("t"),
            &(struct member_subscription){ 0 }, &index));
        cr_assert(index == 0 && heartbeat.consumers[0].version_count == 1);
    }
}
