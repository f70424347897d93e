/* Every code that a message can get before anything is looked up, and their order. Method: a good
 * message, spoilt in one way each; both sides of every limit. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

#include <apache/rocketmq/v2/service.pb-c.h>

#include "base/bytes.h"
#include "compute/broker/validate.h"
#include "compute/gateway/grpc/grpc_check.h"
#include "net/proto/limits.h"

#define ENTRIES_MAX   160

static PB(SendMessageRequest) request;
static PB(Message) message, second;
static PB(Message) * messages[64];
static PB(SystemProperties) properties_of; /* the system's */
static PB(Resource) topic, other_topic;
static PB(Message__UserPropertiesEntry) entries[ENTRIES_MAX];
static PB(Message__UserPropertiesEntry) * entry_list[ENTRIES_MAX];
static PB(Digest) digest;
static Google__Protobuf__Timestamp due;
static Google__Protobuf__Duration recovery;
static char *keys[4];
static uint8_t body[BODY_BYTES_MAX + 1];
static char big[20000];
static struct refusal refusal;

static char *text_of(const char *text)
{
    return (char *)(uintptr_t)text;
}

static char *big_text(unsigned size)
{
    memset(big, 'x', size);
    big[size] = 0;
    return big;
}

static void make(void)
{
    request = (PB(SendMessageRequest))PB_INIT(SEND_MESSAGE_REQUEST);
    message = (PB(Message))PB_INIT(MESSAGE);
    properties_of = (PB(SystemProperties))PB_INIT(SYSTEM_PROPERTIES);
    topic = other_topic = (PB(Resource))PB_INIT(RESOURCE);
    topic.name = text_of("orders");
    other_topic.name = text_of("orders2");
    for (unsigned i = 0; i < ENTRIES_MAX; i++) {
        entries[i] = (PB(Message__UserPropertiesEntry))PB_INIT(MESSAGE__USER_PROPERTIES_ENTRY);
        entries[i].key = text_of("k");
        entries[i].value = text_of("v");
        entry_list[i] = &entries[i];
    }
    message.topic = &topic;
    message.system_properties = &properties_of;
    message.body.data = body;
    message.body.len = 1;
    message.user_properties = entry_list;
    properties_of.message_id = text_of("01AA");
    properties_of.keys = keys;
    for (unsigned i = 0; i < 64; i++)
        messages[i] = &message;
    request.messages = messages;
    request.n_messages = 1;
}

static struct record_message decoded[SEND_MESSAGES_MAX];

static int code(void)
{
    struct mem mem;
    struct arena arena;

    memset(&refusal, 0, sizeof(refusal));
    mem_init(&mem, 0);
    arena_init(&arena, &mem, 1u << 20);
    bool is_good = grpc_send_decode(&request, &arena, decoded, &refusal);
    arena_deinit(&arena);
    mem_deinit(&mem);
    cr_assert_eq(is_good, refusal.text[0] == 0);
    return is_good ? 20000 : (int)refusal.code;
}

Test(grpc_check_message, counts_and_topics, .init = make)
{
    cr_assert_eq(code(), 20000);
    request.n_messages = 0;
    cr_assert_eq(code(), 40016);
    request.n_messages = 32;
    cr_assert_eq(code(), 20000);
    request.n_messages = 33;
    cr_assert_eq(code(), 40000);
    cr_assert_not_null(strstr(refusal.text, "32"));
    request.n_messages = 2;
    second = message;
    second.topic = &other_topic;
    messages[1] = &second;
    cr_assert_eq(code(), 40016);
    other_topic.name = topic.name;
    cr_assert_eq(code(), 20000);
    other_topic.resource_namespace = text_of("ns");
    cr_assert_eq(code(), 40016);
    second.topic = NULL;
    cr_assert_eq(code(), 40016);
    message.topic = NULL;
    cr_assert_eq(code(), 40002);
}

Test(grpc_check_message, bodies, .init = make)
{
    message.body.len = 0;
    cr_assert_eq(code(), 41302);
    message.body.len = BODY_BYTES_MAX;
    cr_assert_eq(code(), 20000);
    message.body.len = BODY_BYTES_MAX + 1;
    cr_assert_eq(code(), 41301);
    cr_assert_not_null(strstr(refusal.text, "4194304"));
}

Test(grpc_check_message, properties, .init = make)
{
    static const struct {
        const char *key, *value;
        int code;
    } cases[] = {
        { "a", "b", 20000 },
        { "\xc3\xa4", "\xe2\x82\xac \xf0\x9f\x98\x80", 20000 },
        { "", "", 20000 },
        { "TAGS", "b", 40007 },
        { "__CRC32#", "b", 40007 },
        { "POP_CK", "b", 40007 },
        { "tags", "b", 20000 },
        { "a\n", "b", 40007 },
        { "a", "b\tc", 40007 },
        { "a", "\x7f", 40007 },
        { "a", "\xc2\x85", 40007 },
        { "a", "\xc2\xa0", 20000 },
    };

    message.n_user_properties = 1;
    for (unsigned i = 0; i < ARRAY_COUNT(cases); i++) {
        entries[0].key = text_of(cases[i].key);
        entries[0].value = text_of(cases[i].value);
        cr_assert_eq(code(), cases[i].code, "case %u", i);
    }
    make();
    message.n_user_properties = VALIDATE_PROPERTIES_MAX;
    cr_assert_eq(code(), 20000);
    message.n_user_properties = VALIDATE_PROPERTIES_MAX + 1;
    cr_assert_eq(code(), 43101);
    message.n_user_properties = 1;
    entries[0].key = text_of("");
    entries[0].value = big_text(PROPERTIES_BYTES_MAX);
    cr_assert_eq(code(), 20000);
    entries[0].key = text_of("k");
    cr_assert_eq(code(), 43101);
}

Test(grpc_check_message, tags_and_keys, .init = make)
{
    static const struct {
        const char *text;
        int tag_code, key_code;
    } cases[] = {
        { "a", 20000, 20000 },
        { "", 20000, 20000 },
        { " ", 40004, 40005 },
        { "\t \n", 40004, 40005 },
        { "a b", 20000, 20000 },
        { "a|b", 40004, 20000 },
        { "a\x01", 40004, 40005 },
        { "\xe4\xb8\xad\xe6\x96\x87", 20000, 20000 },
    };

    for (unsigned i = 0; i < ARRAY_COUNT(cases); i++) {
        make();
        properties_of.has_tag_case = PB_ENUM(SYSTEM_PROPERTIES__HAS_TAG_TAG);
        properties_of.tag = text_of(cases[i].text);
        cr_assert_eq(code(), cases[i].tag_code, "tag %u", i);
        make();
        keys[0] = text_of("fine");
        keys[1] = text_of(cases[i].text);
        properties_of.n_keys = 2;
        cr_assert_eq(code(), cases[i].key_code, "key %u", i);
    }
    make();
    properties_of.n_keys = 1;
    keys[0] = big_text(PROPERTIES_BYTES_MAX);
    cr_assert_eq(code(), 20000);
    properties_of.has_tag_case = PB_ENUM(SYSTEM_PROPERTIES__HAS_TAG_TAG);
    properties_of.tag = text_of("t"); /* together they are too much */
    cr_assert_eq(code(), 43101);
}

Test(grpc_check_message, system_properties, .init = make)
{
    properties_of.message_id = text_of("");
    cr_assert_eq(code(), 40009);
    properties_of.message_id = text_of("  ");
    cr_assert_eq(code(), 40009);
    properties_of.message_id = big_text(255);
    cr_assert_eq(code(), 20000);
    properties_of.message_id = big_text(256);
    cr_assert_eq(code(), 40009);
    message.system_properties = NULL;
    cr_assert_eq(code(), 40009);

    make();
    properties_of.has_message_group_case =
        PB_ENUM(SYSTEM_PROPERTIES__HAS_MESSAGE_GROUP_MESSAGE_GROUP);
    properties_of.message_group = big_text(63);
    cr_assert_eq(code(), 20000);
    properties_of.message_group = big_text(64);
    cr_assert_eq(code(), 40006);
    properties_of.message_group = text_of(" ");
    cr_assert_eq(code(), 40006);
    properties_of.message_group = text_of("a\x02");
    cr_assert_eq(code(), 40006);

    make();
    recovery = (Google__Protobuf__Duration)GOOGLE__PROTOBUF__DURATION__INIT;
    recovery.seconds = 3600;
    properties_of.orphaned_transaction_recovery_duration = &recovery;
    cr_assert_eq(code(), 20000);
    recovery.seconds = 3601;
    cr_assert_eq(code(), 40000);

    make();
    properties_of.born_host = big_text(255);
    cr_assert_eq(code(), 20000);
    properties_of.born_host = big_text(256);
    cr_assert_eq(code(), 43101);
    make();
    properties_of.has_trace_context_case =
        PB_ENUM(SYSTEM_PROPERTIES__HAS_TRACE_CONTEXT_TRACE_CONTEXT);
    properties_of.trace_context = big_text(16385);
    cr_assert_eq(code(), 43101);
}

Test(grpc_check_message, digests, .init = make)
{
    static const struct {
        int type;
        const char *text;
        int code;
    } cases[] = {
        { 2, "0CC175B9C0F1B6A831C399E269772661", 20000 },
        { 2, "0cc175b9c0f1b6a831c399e269772661", 20000 },
        { 2, "1CC175B9C0F1B6A831C399E269772661", 40016 },
        { 2, "0CC1", 40016 },
        { 3, "86F7E437FAA5A7FCE15D1DDCB9EAEAEA377667B8", 20000 },
        { 3, "86F7E437FAA5A7FCE15D1DDCB9EAEAEA377667B9", 40016 },
        { 1, "whatever", 20000 },
        { 2, "", 20000 },
    };

    body[0] = 'a';
    for (unsigned i = 0; i < ARRAY_COUNT(cases); i++) {
        digest = (PB(Digest))PB_INIT(DIGEST);
        digest.type = (Apache__Rocketmq__V2__DigestType)cases[i].type;
        digest.checksum = text_of(cases[i].text);
        properties_of.body_digest = &digest;
        cr_assert_eq(code(), cases[i].code, "case %u", i);
    }
}

/* A message with two faults gets the code of the earlier check. */
Test(grpc_check_message, order, .init = make)
{
    topic.name = text_of("bad name");
    message.body.len = 0;
    cr_assert_eq(code(), 40002);
    topic.name = text_of("orders");
    message.n_user_properties = VALIDATE_PROPERTIES_MAX + 1;
    cr_assert_eq(code(), 41302);
    message.body.len = 1;
    properties_of.has_tag_case = PB_ENUM(SYSTEM_PROPERTIES__HAS_TAG_TAG);
    properties_of.tag = text_of("|");
    cr_assert_eq(code(), 43101);
    message.n_user_properties = 0;
    properties_of.n_keys = 1;
    keys[0] = text_of(" ");
    cr_assert_eq(code(), 40004);
    properties_of.has_tag_case = PB_ENUM(SYSTEM_PROPERTIES__HAS_TAG__NOT_SET);
    properties_of.message_id = text_of("");
    cr_assert_eq(code(), 40005);
    properties_of.n_keys = 0;
    properties_of.has_message_group_case =
        PB_ENUM(SYSTEM_PROPERTIES__HAS_MESSAGE_GROUP_MESSAGE_GROUP);
    properties_of.message_group = text_of(" ");
    cr_assert_eq(code(), 40009);
    properties_of.message_id = text_of("1");
    cr_assert_eq(code(), 40006);
}

static int type(void)
{
    cr_assert_eq(code(), 20000);
    return decoded[0].message_type;
}

Test(grpc_check_message, types, .init = make)
{
    cr_assert_eq(type(), 1);
    properties_of.message_type =
        PB_ENUM(MESSAGE_TYPE__FIFO); /* declared only: it does not matter */
    cr_assert_eq(type(), 1);
    properties_of.has_lite_topic_case = PB_ENUM(SYSTEM_PROPERTIES__HAS_LITE_TOPIC_LITE_TOPIC);
    properties_of.lite_topic = text_of("l");
    cr_assert_eq(type(), 5);
    properties_of.has_priority_case = PB_ENUM(SYSTEM_PROPERTIES__HAS_PRIORITY_PRIORITY);
    cr_assert_eq(type(), 6);
    properties_of.has_message_group_case =
        PB_ENUM(SYSTEM_PROPERTIES__HAS_MESSAGE_GROUP_MESSAGE_GROUP);
    properties_of.message_group = text_of("g");
    cr_assert_eq(type(), 2);
    properties_of.delivery_timestamp = &due;
    cr_assert_eq(type(), 3);
    properties_of.message_type = PB_ENUM(MESSAGE_TYPE__TRANSACTION);
    cr_assert_eq(type(), 4);
    cr_assert_str_eq(validate_type_name(4), "TRANSACTION");
    cr_assert_str_eq(validate_type_name(-1), "UNKNOWN");
    cr_assert_str_eq(validate_type_name(7), "MIXED");
    cr_assert_str_eq(validate_type_name(8), "UNKNOWN");
}
