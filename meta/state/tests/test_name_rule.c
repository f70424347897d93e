/* What may be created, by a table of names. */
#include <criterion/criterion.h>

#include "meta/state/rules/name_rule.h"
#include "net/proto/format.h"

Test(name_rule, what_may_be_created)
{
    static const struct {
        const char *name;
        bool topic, group, instance, key;
    } cases[] = {
        { "orders", true, true, true, true },
        { "a-b_C9", true, true, true, false },
        { "", false, false, false, false },
        { "a b", false, false, false, false },
        { "%RETRY%g", false, false, false, false },
        { "%DLQ%g", false, false, false, false },
        { "a|b", false, false, false, false },
        { "b\xc3\xa4", false, false, false, false },
        { "TBW102", false, true, true, true },
        { "rmq_sys_x", false, true, true, false },
        { "rocketmq-broker-1", false, true, true, false },
        { "x_REPLY_TOPIC", false, true, true, false },
        { "DEFAULT_CONSUMER", true, false, true, false },
        { "CID_RMQ_SYS_x", true, false, true, false },
        { "CID_HOUSEKEEPING", true, false, true, false },
    };
    char name[300];

    for (unsigned i = 0; i < ARRAY_COUNT(cases); i++) {
        struct bytes bytes = bytes_from_text(cases[i].name);

        cr_assert_eq(
            name_rule_topic(bytes, FORMAT_MESSAGING) == NULL, cases[i].topic, "%s", cases[i].name);
        cr_assert_eq(
            name_rule_group(bytes, FORMAT_MESSAGING) == NULL, cases[i].group, "%s", cases[i].name);
        cr_assert_eq(name_rule_instance(bytes) == NULL, cases[i].instance, "%s", cases[i].name);
        cr_assert_eq(name_rule_access_key(bytes, FORMAT_CLASSIC) == NULL, cases[i].key, "%s", cases[i].name);
    }
    memset(name, 'a', sizeof(name));
    cr_assert_null(name_rule_topic(bytes_make(name, 128), FORMAT_LAST));
    cr_assert_not_null(name_rule_topic(bytes_make(name, 129), FORMAT_LAST));
    cr_assert_null(name_rule_group(bytes_make(name, 120), FORMAT_LAST));
    cr_assert_not_null(name_rule_group(bytes_make(name, 121), FORMAT_LAST));
    cr_assert_null(name_rule_instance(bytes_make(name, 64)));
    cr_assert_not_null(name_rule_instance(bytes_make(name, 65)));
    cr_assert_null(name_rule_access_key(bytes_make(name, 255), FORMAT_LAST));
    cr_assert_not_null(name_rule_access_key(bytes_make(name, 256), FORMAT_LAST));
}

Test(name_rule, access_keys_from_rocketmq_need_format_15)
{
    static const char *const kept[] = { "order_app", "order-app", "order.app", "_app" };
    static const char *const refused[] = { "-app", "..", "@operator", "a/b", "a,b", "a:b", "a b" };

    for (unsigned i = 0; i < ARRAY_COUNT(kept); i++) {
        cr_assert_null(name_rule_access_key(bytes_from_text(kept[i]), FORMAT_MIRROR), "%s", kept[i]);
        cr_assert_not_null(name_rule_access_key(bytes_from_text(kept[i]), FORMAT_CLASSIC));
    }
    for (unsigned i = 0; i < ARRAY_COUNT(refused); i++)
        cr_assert_not_null(
            name_rule_access_key(bytes_from_text(refused[i]), FORMAT_MIRROR), "%s", refused[i]);
}

Test(name_rule, namespaces_and_the_trace_topic_are_allowed_from_the_classic_format_on)
{
    static const struct {
        const char *name;
        bool is_topic, is_group;
    } cases[] = {
        { "ns%orders", true, true },
        { "a|b%", true, true },
        { "%RETRY%g", false, false },
        { "%DLQ%g", false, false },
        { "|a", false, false },
        { "a b", false, false },
        { "RMQ_SYS_TRACE_TOPIC", true, true },
        { "TBW102", false, true },
        { "DefaultCluster_REPLY_TOPIC", false, true },
    };

    for (unsigned i = 0; i < ARRAY_COUNT(cases); i++) {
        const char *text = cases[i].name;
        struct bytes name = bytes_from_text(text);

        cr_assert_eq(name_rule_topic(name, FORMAT_CLASSIC) == NULL, cases[i].is_topic, "%s", text);
        cr_assert_eq(name_rule_group(name, FORMAT_CLASSIC) == NULL, cases[i].is_group, "%s", text);
        cr_assert_not_null(name_rule_topic(name, FORMAT_MESSAGING), "%s", text);
    }
}

Test(name_rule, the_topic_of_the_benchmark_programs_is_allowed_from_the_settings_format_on)
{
    cr_assert_not_null(name_rule_topic(BYTES_LITERAL("BenchmarkTest"), FORMAT_SETTINGS - 1));
    cr_assert_null(name_rule_topic(BYTES_LITERAL("BenchmarkTest"), FORMAT_SETTINGS));
}
