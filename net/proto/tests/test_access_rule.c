/* Goal: the decision follows the documented order, refusals name a command that helps, and invalid
 * rules are rejected. Method: tables over encoded rules. */
#include <criterion/criterion.h>

#include "net/proto/access_origin.h"
#include "net/proto/access_revoke.h"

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
    static const char *const lists[] = { "", "pub,", "publish" };
    unsigned actions;

    for (unsigned i = 0; i < ARRAY_COUNT(patterns); i++)
        cr_expect_not_null(access_pattern_fault(ACCESS_TOPIC, bytes_from_text(patterns[i])));
    for (unsigned i = 0; i < ARRAY_COUNT(lists); i++)
        cr_expect_eq(access_actions_parse(lists[i], &actions), STATUS_INVALID, "%s", lists[i]);
    cr_expect(access_actions_parse("PUB", &actions) == STATUS_OK && actions == ACCESS_PUB);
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

Test(access_rule, only_denials_of_sub_for_this_source_follow_a_message)
{
    const struct access_source source = question_of(0, ACCESS_TOPIC, "", "10.1.1.1").source;
    uint8_t space[sizeof(memory)];

    add(false, ACCESS_TOPIC, "*", ACCESS_ALL, "none");
    add(true, ACCESS_TOPIC, "*", ACCESS_PUB, "none");
    add(true, ACCESS_GROUP, "*", ACCESS_SUB, "none");
    add(true, ACCESS_TOPIC, "*", ACCESS_SUB, "10.2.0.0/16");
    cr_expect_eq(access_origin_denials(policy.rules, &source, space).size_bytes, 0);
    add(true, ACCESS_TOPIC, "pay*", ACCESS_SUB, "10.1.0.0/16");
    struct bytes denials = access_origin_denials(policy.rules, &source, space);
    cr_expect(access_rules_are_valid(denials));
    cr_expect(access_origin_is_denied(denials, BYTES_LITERAL("payroll")));
    cr_expect_not(access_origin_is_denied(denials, BYTES_LITERAL("pa")));
    cr_expect_not(access_origin_covers(denials, &(struct record_message){ 0 }));
    cr_expect(access_origin_covers(denials, &(struct record_message){ .classic.origin = { 7 } }));
}

/* The rules that were added after `before` are those that the revocation names. */
static void expect_left(struct bytes before, bool compares_networks, const char *expected)
{
    const struct access_revoke revoke = { .named = bytes_after(policy.rules, before.size_bytes),
        .compares_networks = compares_networks };
    uint8_t space[sizeof(memory)];
    struct writer out = writer_make(space, sizeof(space));
    char text[ACCESS_CHANGE_TEXT_BYTES];

    cr_expect_eq(access_revoke_apply(&revoke, before, &out).unmatched.actions, 0);
    access_change_format(ACCESS_CHANGE_GRANT, writer_slice(&out), text);
    cr_expect_str_eq(text, expected);
}

Test(access_rule, an_allow_rule_for_the_topic_keeps_a_deny_rule_for_the_group)
{
    add(false, ACCESS_TOPIC, "*", ACCESS_SUB, "none");
    add(true, ACCESS_GROUP, "*", ACCESS_SUB, "none");
    const struct bytes before = policy.rules;
    add(false, ACCESS_TOPIC, "*", ACCESS_ALL, "none");
    add(false, ACCESS_GROUP, "*", ACCESS_ALL, "none");
    expect_left(before, false, "deny sub on group *");
}

Test(access_rule, a_revocation_can_name_networks_in_any_order)
{
    add(true, ACCESS_TOPIC, "a", ACCESS_PUB, "10.1.0.0/16,10.2.0.0/16");
    add(true, ACCESS_TOPIC, "a", ACCESS_PUB, "10.1.0.0/16");
    const struct bytes before = policy.rules;
    add(true, ACCESS_TOPIC, "a", ACCESS_ALL, "10.2.0.0/16,10.1.0.0/16");
    expect_left(before, true, "deny pub on topic a from 10.1.0.0/16");
    expect_left(before, false, "");
}
