/* Goal: the decision follows the documented order, refusals name a command that helps, and invalid
 * rules are rejected. Method: tables over encoded rules. */
#include <criterion/criterion.h>

#include "net/proto/access_rule.h"

static uint8_t memory[4096];
static struct access_policy policy;

static void add(bool is_deny, enum access_resource resource, const char *pattern, unsigned actions,
    const char *from)
{
    struct access_rule rule = { resource, actions, is_deny, bytes_from_text(pattern), { NULL, 0 } };
    struct networks networks;

    cr_assert_eq(access_networks_parse(from, &networks, &rule.networks), STATUS_OK);
    policy.rules.base = memory;
    policy.rules.size_bytes += access_rule_encode(&rule, memory + policy.rules.size_bytes);
    policy.is_restricted |= !is_deny;
}

static struct access_question question_of(
    unsigned actions, enum access_resource resource, const char *name, const char *host)
{
    struct access_question question = {
        .actions = actions, .resource = resource, .name = bytes_from_text(name)
    };

    access_source_parse(host, &question.source);
    return question;
}

/* Returns all actions that are allowed. */
static unsigned rights(enum access_resource resource, const char *name, const char *host)
{
    unsigned allowed = 0;

    for (unsigned action = 1; action < ACCESS_ALL; action *= 2) {
        if (access_policy_allows(&policy, question_of(action, resource, name, host)))
            allowed |= action;
    }
    return allowed;
}

Test(access_rule, a_user_without_allow_rules_keeps_its_rights_less_its_denies)
{
    cr_expect_eq(rights(ACCESS_TOPIC, "a", ""), ACCESS_USE);
    policy.is_admin = true;
    cr_expect_eq(rights(ACCESS_GROUP, "a", ""), ACCESS_ALL - ACCESS_DELETE);
    add(true, ACCESS_TOPIC, "pay*", ACCESS_PUB | ACCESS_CREATE, "none");
    cr_expect_eq(rights(ACCESS_TOPIC, "pay", ""), ACCESS_SUB | ACCESS_GET | ACCESS_UPDATE);
    cr_expect_eq(rights(ACCESS_TOPIC, "pa", ""), ACCESS_ALL - ACCESS_DELETE);
    cr_expect_eq(rights(ACCESS_GROUP, "pay", ""), ACCESS_ALL - ACCESS_DELETE);
}

Test(access_rule, a_restricted_user_has_only_its_rules_and_deny_wins)
{
    policy.is_admin = true;
    add(true, ACCESS_TOPIC, "or*", ACCESS_SUB, "none");
    add(false, ACCESS_TOPIC, "orders", ACCESS_PUB | ACCESS_SUB, "none");
    add(false, ACCESS_TOPIC, "*", ACCESS_GET, "none");
    cr_expect_eq(rights(ACCESS_TOPIC, "orders", ""), ACCESS_PUB | ACCESS_GET);
    cr_expect_eq(rights(ACCESS_TOPIC, "orders2", ""), ACCESS_GET);
    cr_expect_eq(rights(ACCESS_TOPIC, "Orders", ""), ACCESS_GET);
    cr_expect_eq(rights(ACCESS_GROUP, "orders", ""), 0);
    cr_expect(access_policy_allows(
        &policy, question_of(ACCESS_PUB | ACCESS_SUB, ACCESS_TOPIC, "orders", "")));
    policy.rules = BYTES_NONE;
    cr_expect_eq(rights(ACCESS_TOPIC, "orders", ""), 0);
}

Test(access_rule, retry_and_dead_letter_topics_follow_their_group)
{
    const unsigned expected = ACCESS_PUB | ACCESS_SUB;

    add(false, ACCESS_TOPIC, "*", ACCESS_ALL, "none");
    add(false, ACCESS_GROUP, "g", ACCESS_SUB, "none");
    add(false, ACCESS_GROUP, "h", ACCESS_PUB, "none");
    cr_expect_eq(rights(ACCESS_TOPIC, "%RETRY%g", ""), expected);
    cr_expect_eq(rights(ACCESS_TOPIC, "%DLQ%g", ""), expected);
    cr_expect_eq(rights(ACCESS_TOPIC, "%RETRY%h", ""), 0);
    cr_expect_eq(rights(ACCESS_TOPIC, "%DLQ%", ""), 0);
}

Test(access_rule, networks_limit_a_rule)
{
    add(false, ACCESS_TOPIC, "t", ACCESS_PUB, "10.0.0.0/9,fd00::/8");
    add(true, ACCESS_TOPIC, "t", ACCESS_PUB, "10.0.0.7");
    cr_expect_eq(rights(ACCESS_TOPIC, "t", "10.127.0.1"), ACCESS_PUB);
    cr_expect_eq(rights(ACCESS_TOPIC, "t", "::ffff:10.0.0.1"), ACCESS_PUB);
    cr_expect_eq(rights(ACCESS_TOPIC, "t", "fd00::1%eth0"), ACCESS_PUB);
    cr_expect_eq(rights(ACCESS_TOPIC, "t", "10.128.0.1"), 0);
    cr_expect_eq(rights(ACCESS_TOPIC, "t", "10.0.0.7"), 0);
    cr_expect_eq(rights(ACCESS_TOPIC, "t", "a-name"), 0);
}

Test(access_rule, a_refusal_names_the_right_and_the_remedy)
{
    char text[448];

    add(false, ACCESS_TOPIC, "t", ACCESS_PUB, "10.0.0.0/8");
    add(true, ACCESS_GROUP, "g*", ACCESS_SUB, "none");
    access_policy_explain(&policy, question_of(ACCESS_PUB, ACCESS_TOPIC, "t", "192.0.2.1"), "u",
        "shop", text, sizeof(text));
    cr_expect_str_eq(text, "user \"u\" lacks the right pub on topic \"t\" from 192.0.2.1; to give "
                           "it: tidectl acl grant u --topic 't' --actions pub --instance shop");
    access_policy_explain(&policy, question_of(ACCESS_PUB, ACCESS_TOPIC, "%RETRY%g1", ""), "u",
        "default", text, sizeof(text));
    cr_expect_str_eq(text, "user \"u\" lacks the right sub on group \"g1\" because of a deny rule; "
                           "to remove it: tidectl acl revoke u --group 'g*' --deny");
    access_policy_explain(&policy, question_of(ACCESS_USE, ACCESS_TOPIC, "x", ""), "u", "default",
        text, sizeof(text));
    cr_expect_not_null(strstr(text, "lacks the right pub or sub on topic \"x\""), "%s", text);
}

Test(access_rule, texts_are_canonical)
{
    char text[ACCESS_RULE_TEXT_BYTES];
    struct access_rule rule;
    unsigned actions;

    cr_assert_eq(access_actions_parse("delete, pub", &actions), STATUS_OK);
    add(true, ACCESS_GROUP, "g*", actions,
        "10.1.2.3/8,FD00:0::1/64,192.0.2.7/32,::/0,1:0:2:0:0:3:0:0,::1");
    cr_assert(access_rules_are_valid(policy.rules));
    cr_assert(access_rule_next(&policy.rules, &rule));
    access_rule_format(&rule, text);
    cr_expect_str_eq(text,
        "deny pub,delete on group g* from 10.0.0.0/8,fd00::/64,192.0.2.7,::/0,1:0:2::3:0:0,::1");
}

Test(access_rule, invalid_input_is_rejected)
{
    static const char *const patterns[] = { "", "a*b", "**", "a b", "%DLQ%g", "%RETRY%*" };
    static const char *const lists[] = { "", "pub,", "publish", "PUB" };
    unsigned actions;

    for (unsigned i = 0; i < ARRAY_COUNT(patterns); i++)
        cr_expect_not_null(access_pattern_fault(ACCESS_TOPIC, bytes_from_text(patterns[i])));
    for (unsigned i = 0; i < ARRAY_COUNT(lists); i++)
        cr_expect_eq(access_actions_parse(lists[i], &actions), STATUS_INVALID, "%s", lists[i]);
    add(false, ACCESS_TOPIC, "*", ACCESS_PUB, "none");
    size_t first_bytes = policy.rules.size_bytes;
    add(true, ACCESS_TOPIC, "t", ACCESS_PUB, "10.0.0.0/8");
    memory[policy.rules.size_bytes - 2] = 1; /* a host bit */
    cr_expect_not(access_rules_are_valid(policy.rules));
    while (--policy.rules.size_bytes > first_bytes) {
        cr_expect_not(access_rules_are_valid(policy.rules));
        cr_expect_eq(rights(ACCESS_TOPIC, "t", "10.0.0.1"), 0, "a damaged list allows nothing");
    }
}
