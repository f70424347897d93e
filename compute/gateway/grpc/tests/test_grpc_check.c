/* Names, filters, durations, settings. Method: tables with both sides of every limit. */
#include "compute/broker/validate.h"
#include "compute/gateway/grpc/grpc_check.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

#include <apache/rocketmq/v2/service.pb-c.h>

#include "base/bytes.h"

static struct refusal refusal;
static char long_name[400];

static const char *name_of(unsigned size)
{
    memset(long_name, 'a', size);
    long_name[size] = 0;
    return long_name;
}

static bool topic_is_good(const char *name, bool is_send)
{
    PB(Resource) resource = PB_INIT(RESOURCE);

    resource.name = (char *)(uintptr_t)name;
    return is_send ? validate_send_topic(bytes_from_text(resource.name), &refusal)
                   : validate_topic(bytes_from_text(resource.name), &refusal);
}

Test(grpc_check, topics)
{
    cr_assert(topic_is_good("a-Z_09", true));
    cr_assert(topic_is_good(name_of(255), true));
    cr_assert(topic_is_good("%DLQ%g", false));
    cr_assert(topic_is_good("%RETRY%g|x", false));
    static const char *const bad[] = { "", "a b", "a/b", "\xc3\xa4", "a\n", "a.b", "topic!" };
    for (unsigned i = 0; i < ARRAY_COUNT(bad); i++) {
        cr_assert(!topic_is_good(bad[i], false), "%s", bad[i]);
        cr_assert_eq((int)refusal.code, 40002);
    }
    cr_assert(!topic_is_good(name_of(256), false));
    cr_assert_not_null(strstr(refusal.text, "255"));
    static const char *const reserved[] = { "TBW102", "rmq_sys_x", "%DLQ%g", "CHECKPOINT_TOPIC" };
    for (unsigned i = 0; i < ARRAY_COUNT(reserved); i++) {
        cr_assert(!topic_is_good(reserved[i], true), "%s", reserved[i]);
        cr_assert_eq((int)refusal.code, 40002);
    }
    cr_assert(topic_is_good("TBW1022", true));
    cr_assert(!validate_topic(BYTES_NONE, &refusal));
    cr_assert(!validate_send_topic(BYTES_NONE, &refusal));
}

Test(grpc_check, groups)
{
    PB(Resource) group = PB_INIT(RESOURCE);

    group.name = (char *)(uintptr_t) "my-group_1";
    cr_assert(validate_group(bytes_from_text(group.name), &refusal));
    group.name = (char *)(uintptr_t) "my group";
    cr_assert(!validate_group(bytes_from_text(group.name), &refusal));
    cr_assert_eq((int)refusal.code, 40003);
    cr_assert(!validate_group(BYTES_NONE, &refusal));
    cr_assert_eq((int)refusal.code, 40003);
}

Test(grpc_check, filters)
{
    static const struct {
        int type;
        const char *text;
        int count; /* -1: refused */
        const char *tags[3];
        int code;
    } cases[] = {
        { 1, "*", 0, { NULL }, 0 },
        { 0, "", 0, { NULL }, 0 },
        { 1, "  *  ", 0, { NULL }, 0 },
        { 1, "a", 1, { "a" }, 0 },
        { 1, " a ", 2, { "a", " a " }, 0 },
        { 1, "a||b", 2, { "a", "b" }, 0 },
        { 0, " a || b||c ", 3, { "a", "b", "c" }, 0 },
        { 1, "a||||b||", 2, { "a", "b" }, 0 },
        { 1, "two words||\xc3\xa4", 2, { "two words", "\xc3\xa4" }, 0 },
        { 1, "||", -1, { NULL }, 40010 },
        { 1, "a|b", -1, { NULL }, 40010 },
        { 1, "a|||b", -1, { NULL }, 40010 },
        { 1, "a\nb", -1, { NULL }, 40010 },
        { 2, "a > 1", 0, { NULL }, 0 },
        { 2, "a LIKE 'x'", -1, { NULL }, 40010 },
        { 7, "a", -1, { NULL }, 40010 },
    };
    struct mem mem;
    struct arena arena;
    struct filter wanted;

    mem_init(&mem, 0);
    arena_init(&arena, &mem, MIB(1));
    for (unsigned i = 0; i < ARRAY_COUNT(cases); i++) {
        PB(FilterExpression) filter = PB_INIT(FILTER_EXPRESSION);

        filter.type = (Apache__Rocketmq__V2__FilterType)cases[i].type;
        filter.expression = (char *)(uintptr_t)cases[i].text;
        bool is_good = grpc_check_filter(&filter, &arena, &wanted, &refusal);
        cr_assert_eq(is_good, cases[i].count >= 0, "case %u", i);
        if (!is_good) {
            cr_assert_eq((int)refusal.code, cases[i].code, "case %u", i);
            continue;
        }
        cr_assert_eq((int)wanted.tag_count, cases[i].count, "case %u", i);
        for (unsigned k = 0; k < wanted.tag_count; k++)
            cr_assert(bytes_equal_text(wanted.tags[k], cases[i].tags[k]), "case %u tag %u", i, k);
    }
    cr_assert(grpc_check_filter(NULL, &arena, &wanted, &refusal));
    cr_assert_eq(wanted.tag_count, 0);
    arena_deinit(&arena);
    mem_deinit(&mem);
}

Test(grpc_check, filters_have_limits)
{
    static char text[VALIDATE_FILTER_BYTES_MAX + 2];
    struct mem mem;
    struct arena arena;
    struct filter wanted;
    PB(FilterExpression) filter = PB_INIT(FILTER_EXPRESSION);

    mem_init(&mem, 0);
    arena_init(&arena, &mem, MIB(1));
    filter.expression = text;
    for (unsigned i = 0; i < FILTER_TAGS_MAX; i++)
        memcpy(text + 3 * i, "t||", 4);
    cr_assert(grpc_check_filter(&filter, &arena, &wanted, &refusal));
    cr_assert_eq(wanted.tag_count, FILTER_TAGS_MAX);
    memcpy(text + 3 * FILTER_TAGS_MAX, "t", 2);
    cr_assert(!grpc_check_filter(&filter, &arena, &wanted, &refusal));
    memset(text, 't', VALIDATE_FILTER_BYTES_MAX + 1);
    cr_assert(!grpc_check_filter(&filter, &arena, &wanted, &refusal));
    text[VALIDATE_FILTER_BYTES_MAX] = 0;
    cr_assert(grpc_check_filter(&filter, &arena, &wanted, &refusal));
    arena_deinit(&arena);
    arena_init(&arena, &mem, 16); /* no memory is a refusal too */
    text[3] = 0;
    cr_assert(!grpc_check_filter(&filter, &arena, &wanted, &refusal));
    cr_assert_eq((int)refusal.code, 42900);
    arena_deinit(&arena);
    mem_deinit(&mem);
}

Test(grpc_check, an_invisible_time_is_refused_with_the_words_of_apache)
{
    Google__Protobuf__Duration duration = GOOGLE__PROTOBUF__DURATION__INIT;
    uint64_t ms;

    duration.seconds = 9;
    cr_assert_not(grpc_check_invisible(&duration, VALIDATE_INVISIBLE_MS_MIN, &ms, &refusal));
    cr_expect_not_null(strstr(refusal.text, "the invisibleTime is too small. min is 10000"));
    duration.seconds = 12 * 3600 + 1;
    cr_assert_not(grpc_check_invisible(&duration, VALIDATE_INVISIBLE_MS_MIN, &ms, &refusal));
    cr_expect_not_null(strstr(refusal.text, "the invisibleTime is too large. max is 43200000"));
    cr_expect_not_null(strstr(refusal.text, "between 10 s and 12 h"));
}

Test(grpc_check, durations)
{
    static const struct {
        int64_t seconds;
        int32_t nanos;
        uint64_t low_ms, ms;
        bool is_good;
    } cases[] = {
        { 10, 0, 10000, 10000, true },
        { 9, 999999999, 10000, 10000, true }, /* rounded up */
        { 9, 998000000, 10000, 0, false },
        { 0, 0, 0, 0, true },
        { 0, 1, 0, 1, true },
        { -1, 0, 0, 0, false },
        { 0, -5, 0, 0, false },
        { 12 * 3600, 0, 0, 12 * 3600000, true },
        { 12 * 3600, 1000000, 0, 0, false },
        { INT64_MAX, 0, 0, 0, false },
    };

    for (unsigned i = 0; i < ARRAY_COUNT(cases); i++) {
        Google__Protobuf__Duration duration = GOOGLE__PROTOBUF__DURATION__INIT;
        uint64_t ms = 77;

        duration.seconds = cases[i].seconds;
        duration.nanos = cases[i].nanos;
        bool is_good = grpc_check_invisible(&duration, cases[i].low_ms, &ms, &refusal);
        cr_assert_eq(is_good, cases[i].is_good, "case %u", i);
        if (is_good)
            cr_assert_eq(ms, cases[i].ms, "case %u", i);
        else
            cr_assert_eq((int)refusal.code, 40011);
    }
    uint64_t ms;
    cr_assert(!grpc_check_invisible(NULL, 0, &ms, &refusal));
    cr_assert_eq(grpc_duration_ms(NULL), 0);
}

/* ---- settings -------------------------------------------------------------------------------- */

static PB(Settings) settings;
static PB(Publishing) publishing;
static PB(Subscription) subscription;
static PB(Resource) topic, group;
static PB(Resource) * topics[1];
static PB(SubscriptionEntry) entry;
static PB(SubscriptionEntry) * entries[1];
static PB(FilterExpression) filter;

static void settings_make(bool is_producer, int type)
{
    apache__rocketmq__v2__settings__init(&settings);
    publishing = (PB(Publishing))PB_INIT(PUBLISHING);
    subscription = (PB(Subscription))PB_INIT(SUBSCRIPTION);
    topic = group = (PB(Resource))PB_INIT(RESOURCE);
    entry = (PB(SubscriptionEntry))PB_INIT(SUBSCRIPTION_ENTRY);
    filter = (PB(FilterExpression))PB_INIT(FILTER_EXPRESSION);
    topic.name = (char *)(uintptr_t) "t";
    group.name = (char *)(uintptr_t) "g";
    topics[0] = &topic;
    publishing.n_topics = 1;
    publishing.topics = topics;
    entry.topic = &topic;
    entry.expression = &filter;
    entries[0] = &entry;
    subscription.group = &group;
    subscription.n_subscriptions = 1;
    subscription.subscriptions = entries;
    if (is_producer) {
        settings.pub_sub_case = PB_ENUM(SETTINGS__PUB_SUB_PUBLISHING);
        settings.publishing = &publishing;
    } else {
        settings.pub_sub_case = PB_ENUM(SETTINGS__PUB_SUB_SUBSCRIPTION);
        settings.subscription = &subscription;
    }
    if (type >= 0) {
        settings.has_client_type_case = PB_ENUM(SETTINGS__HAS_CLIENT_TYPE_CLIENT_TYPE);
        settings.client_type = (Apache__Rocketmq__V2__ClientType)type;
    }
}

static int settings_code(void)
{
    struct mem mem;
    struct arena arena;

    mem_init(&mem, 0);
    arena_init(&arena, &mem, MIB(1));
    bool is_good =
        grpc_check_client(&settings, &refusal) && grpc_check_settings(&settings, &arena, &refusal);
    arena_deinit(&arena);
    mem_deinit(&mem);
    return is_good ? 20000 : (int)refusal.code;
}

Test(grpc_check, settings)
{
    static const int producer[] = { 40015, 20000, 40015, 40015, 40015, 40015, 40015, 40015 };
    static const int consumer[] = { 40015, 40015, 20000, 20000, 40015, 20000, 20000, 40015 };

    for (int type = 0; type < 8; type++) {
        settings_make(true, type);
        cr_assert_eq(settings_code(), producer[type], "producer settings, type %d", type);
        settings_make(false, type);
        cr_assert_eq(settings_code(), consumer[type], "consumer settings, type %d", type);
    }
    settings_make(true, -1);
    cr_assert_eq(settings_code(), 20000);
    settings.pub_sub_case = PB_ENUM(SETTINGS__PUB_SUB__NOT_SET);
    cr_assert_eq(settings_code(), 40015);
    settings_make(true, 1);
    topic.name = (char *)(uintptr_t) "no good";
    cr_assert_eq(settings_code(), 40002);
    settings_make(false, 2);
    topic.name = (char *)(uintptr_t) "no good";
    cr_assert_eq(settings_code(), 40002);
    settings_make(false, 2);
    subscription.group = NULL;
    cr_assert_eq(settings_code(), 40003);
    settings_make(false, 2);
    filter.type = PB_ENUM(FILTER_TYPE__SQL);
    filter.expression = (char *)(uintptr_t) "a + 1 > 2";
    cr_assert_eq(settings_code(), 40010);
}

Test(grpc_check, client_properties)
{
    static const struct {
        const char *key;
        unsigned value_bytes;
        int code;
    } cases[] = {
        { "a", 256, 20000 },
        { "zone.name_1-x", 0, 20000 },
        { "", 1, 40021 },
        { "1a", 1, 40021 },
        { "a b", 1, 40021 },
        { "a%", 1, 40021 },
        { "rocketmq.x", 1, 40021 },
        { "a", 257, 40021 },
    };
    PB(Settings__ClientPropertiesEntry) one;
    PB(Settings__ClientPropertiesEntry) * list[40];

    for (unsigned i = 0; i < 40; i++)
        list[i] = &one;
    for (unsigned i = 0; i < ARRAY_COUNT(cases); i++) {
        settings_make(true, 1);
        one = (PB(Settings__ClientPropertiesEntry))PB_INIT(SETTINGS__CLIENT_PROPERTIES_ENTRY);
        one.key = (char *)(uintptr_t)cases[i].key;
        one.value = (char *)(uintptr_t)name_of(cases[i].value_bytes);
        settings.client_properties = list;
        settings.n_client_properties = 1;
        cr_assert_eq(settings_code(), cases[i].code, "case %u", i);
    }
    one.key = (char *)(uintptr_t) "a";
    one.value = (char *)(uintptr_t)name_of(100);
    settings.n_client_properties = 32;
    cr_assert_eq(settings_code(), 20000);
    settings.n_client_properties = 33;
    cr_assert_eq(settings_code(), 40021);
    one.value = (char *)(uintptr_t)name_of(200); /* 32 x 201 > 4 KiB */
    settings.n_client_properties = 32;
    cr_assert_eq(settings_code(), 40021);
    static char key[70];
    memset(key, 'k', 65);
    one.key = key;
    settings.n_client_properties = 1;
    cr_assert_eq(settings_code(), 40021);
    key[64] = 0;
    cr_assert_eq(settings_code(), 20000);
}
