/* What may be created, by a table of names. */
#include <criterion/criterion.h>

#include "meta/state/name_rule.h"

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

        cr_assert_eq(name_rule_topic(bytes) == NULL, cases[i].topic, "%s", cases[i].name);
        cr_assert_eq(name_rule_group(bytes) == NULL, cases[i].group, "%s", cases[i].name);
        cr_assert_eq(name_rule_instance(bytes) == NULL, cases[i].instance, "%s", cases[i].name);
        cr_assert_eq(name_rule_access_key(bytes) == NULL, cases[i].key, "%s", cases[i].name);
    }
    memset(name, 'a', sizeof(name));
    cr_assert_null(name_rule_topic(bytes_make(name, 128)));
    cr_assert_not_null(name_rule_topic(bytes_make(name, 129)));
    cr_assert_null(name_rule_group(bytes_make(name, 120)));
    cr_assert_not_null(name_rule_group(bytes_make(name, 121)));
    cr_assert_null(name_rule_instance(bytes_make(name, 64)));
    cr_assert_not_null(name_rule_instance(bytes_make(name, 65)));
    cr_assert_null(name_rule_access_key(bytes_make(name, 255)));
    cr_assert_not_null(name_rule_access_key(bytes_make(name, 256)));
}
