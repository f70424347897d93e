/* Goal: grants and revocations change exactly what they name, a restricted user stays restricted,
 * and a network has one user. Method: commands against the state machine. */
#include "base/checksum.h"
#include "base/text.h"
#include "meta/state/tests/fsm_fixture.h"
#include "meta/tests/meta_fixture.h"
#include "net/proto/access_rule.h"
#include "net/proto/format.h"

static struct fsm_fixture fixture;
static struct fsm_heard heard;

static enum status with_networks(
    enum meta_command_type type, uint64_t instance, const char *key, const char *from)
{
    struct meta_command command = meta_fixture_user(instance, key);
    struct networks networks;

    command.type = type;
    command.position = type == META_USER_ACCESS ? ACCESS_CHANGE_NETWORKS : 0;
    command.row.user.secret_key = BYTES_LITERAL("a secret key");
    cr_assert_eq(access_networks_parse(from, &networks, &command.row.user.networks), STATUS_OK);
    return fsm_fixture_apply(&fixture, &command, &heard);
}

static void set_up(void)
{
    fsm_fixture_init(&fixture);
    fsm_fixture_raise(&fixture, FORMAT_CLASSIC);
    for (unsigned i = 0; i < 2; i++) {
        struct meta_command command = meta_fixture_instance(i == 0 ? "one" : "two", 1);

        command.row.instance.replicas = command.row.instance.ack_quorum = 1;
        command.row.instance.receipt_keys[0].id = 1;
        cr_assert_eq(fsm_fixture_apply(&fixture, &command, &heard), STATUS_OK, "%s", heard.text);
    }
    cr_assert_eq(with_networks(META_USER_CREATE, 1, "AK", "none"), STATUS_OK, "%s", heard.text);
}

static void tear_down(void)
{
    fsm_fixture_reopen(&fixture);
    fsm_fixture_deinit(&fixture);
}

static enum status change(uint64_t kind, bool is_deny, const char *topic, unsigned actions)
{
    const struct access_rule rule = { ACCESS_TOPIC, actions, is_deny, bytes_from_text(topic),
        { NULL, 0 } };
    struct meta_command command = meta_fixture_user(1, "AK");
    uint8_t encoded[ACCESS_RULE_BYTES_MAX];

    command.type = META_USER_ACCESS;
    command.position = kind;
    command.row.user.rules = bytes_make(encoded, access_rule_encode(&rule, encoded));
    return fsm_fixture_apply(&fixture, &command, &heard);
}

static void expect_rules(const char *expected)
{
    struct bytes rest = heard.rows[0].user.rules;
    char all[256] = "";

    cr_assert_eq(heard.status, STATUS_OK, "%s", heard.text);
    cr_expect_eq(heard.rows[0].user.secret_key.size_bytes, 0);
    for (struct access_rule rule; access_rule_next(&rest, &rule);) {
        char text[ACCESS_RULE_TEXT_BYTES];

        access_rule_format(&rule, text);
        (void)text_format(all + strlen(all), sizeof(all) - strlen(all), "%s;", text);
    }
    cr_expect_str_eq(all, expected);
}

Test(fsm_acl, grants_merge_and_revocations_take_what_they_name, .init = set_up, .fini = tear_down)
{
    (void)change(ACCESS_CHANGE_GRANT, true, "a*", ACCESS_GET);
    expect_rules("deny get on topic a*;");
    cr_expect_not(heard.rows[0].user.is_restricted);
    (void)change(ACCESS_CHANGE_GRANT, false, "a*", ACCESS_PUB);
    (void)change(ACCESS_CHANGE_GRANT, false, "a*", ACCESS_SUB);
    (void)change(ACCESS_CHANGE_GRANT, false, "a*", ACCESS_SUB);
    cr_expect_str_eq(heard.text, "unchanged");
    expect_rules("deny get on topic a*;allow pub,sub on topic a*;");
    cr_expect_eq(change(ACCESS_CHANGE_REVOKE, false, "a", ACCESS_ALL), STATUS_NOT_FOUND);
    (void)change(ACCESS_CHANGE_REVOKE, false, "a*", ACCESS_PUB);
    expect_rules("deny get on topic a*;allow sub on topic a*;");
    (void)change(ACCESS_CHANGE_REVOKE, true, "a*", ACCESS_ALL);
    expect_rules("allow sub on topic a*;");
    (void)change(ACCESS_CHANGE_REVOKE, false, "a*", ACCESS_ALL);
    expect_rules("");
    cr_expect(heard.rows[0].user.is_restricted);
}

Test(fsm_acl, invalid_and_too_many_rules_are_refused, .init = set_up, .fini = tear_down)
{
    char name[128];
    unsigned count = 0;

    cr_expect_eq(change(ACCESS_CHANGE_GRANT, false, "a*b", ACCESS_PUB), STATUS_INVALID);
    cr_expect_eq(change(ACCESS_CHANGE_GRANT, false, "a", 0), STATUS_INVALID);
    cr_expect_eq(change(9, false, "a", ACCESS_PUB), STATUS_INVALID);
    do
        (void)text_format(name, sizeof(name), "%0124u", count++);
    while (change(ACCESS_CHANGE_GRANT, false, name, ACCESS_PUB) == STATUS_OK);
    cr_expect_eq(heard.status, STATUS_TOO_LARGE);
    cr_expect_eq(count - 1, META_USER_RULES_BYTES_MAX / 128);
    (void)text_format(name, sizeof(name), "%0124u", 0u);
    cr_expect_eq(change(ACCESS_CHANGE_REVOKE, false, name, ACCESS_ALL), STATUS_OK);
}

Test(fsm_acl, a_network_has_one_user_in_the_cluster, .init = set_up, .fini = tear_down)
{
    cr_assert_eq(with_networks(META_USER_ACCESS, 1, "AK", "10.0.0.0/8"), STATUS_OK);
    cr_expect_eq(with_networks(META_USER_ACCESS, 1, "AK", "::1,10.0.0.0/8"), STATUS_OK);
    cr_expect_eq(with_networks(META_USER_ACCESS, 2, "AK", "none"), STATUS_NOT_FOUND);
    cr_expect_eq(with_networks(META_USER_CREATE, 2, "B", "10.9.9.9/8"), STATUS_CONFLICT);
    cr_expect_not_null(strstr(heard.text, "10.0.0.0/8 already belongs to user AK"));
    cr_assert_eq(with_networks(META_USER_CREATE, 2, "B", "10.0.0.0/9"), STATUS_OK);
    cr_expect_eq(with_networks(META_USER_ACCESS, 2, "B", "::1"), STATUS_CONFLICT);
    cr_assert_eq(with_networks(META_USER_ACCESS, 1, "AK", "none"), STATUS_OK);
    cr_expect_eq(with_networks(META_USER_ACCESS, 2, "B", "::1"), STATUS_OK);
}

Test(fsm_acl, a_replacement_needs_the_rules_that_its_caller_saw, .init = set_up, .fini = tear_down)
{
    const struct access_rule rule = { ACCESS_TOPIC, ACCESS_SUB, false, BYTES_LITERAL("b"),
        { NULL, 0 } };
    struct meta_command command = meta_fixture_user(1, "AK");
    uint8_t encoded[ACCESS_RULE_BYTES_MAX];

    command.type = META_USER_ACCESS;
    command.position = ACCESS_CHANGE_REPLACE;
    command.row.user.rules = bytes_make(encoded, access_rule_encode(&rule, encoded));
    command.epoch = checksum_xxh3(BYTES_NONE);
    cr_assert_eq(change(ACCESS_CHANGE_GRANT, true, "a", ACCESS_PUB), STATUS_OK);
    uint64_t seen = checksum_xxh3(heard.rows[0].user.rules);
    cr_expect_eq(fsm_fixture_apply(&fixture, &command, &heard), STATUS_CONFLICT);
    command.epoch = seen;
    for (unsigned i = 0; i < 2; i++) { /* a repeat finds its own rules */
        (void)fsm_fixture_apply(&fixture, &command, &heard);
        expect_rules("allow sub on topic b;");
    }
    command.epoch = checksum_xxh3(command.row.user.rules);
    command.row.user.rules.size_bytes--;
    cr_expect_eq(fsm_fixture_apply(&fixture, &command, &heard), STATUS_INVALID);
    command.row.user.rules = BYTES_NONE;
    (void)fsm_fixture_apply(&fixture, &command, &heard);
    expect_rules("");
    cr_expect(heard.rows[0].user.is_restricted);
}

/* Below format 16, all voters must get the result that earlier versions get. */
Test(fsm_acl, a_revocation_keeps_deny_rules_from_format_16_on, .init = set_up, .fini = tear_down)
{
    for (uint32_t format = FORMAT_MIRROR; format <= FORMAT_CLIENTS; format++) {
        fsm_fixture_raise(&fixture, format);
        (void)change(ACCESS_CHANGE_GRANT, true, "a", ACCESS_PUB);
        (void)change(ACCESS_CHANGE_GRANT, false, "a", ACCESS_SUB);
        (void)change(ACCESS_CHANGE_REVOKE, false, "a", ACCESS_ALL);
        expect_rules(format < FORMAT_CLIENTS ? "" : "deny pub on topic a;");
    }
    (void)change(ACCESS_CHANGE_REVOKE, false, "a", ACCESS_ALL);
    expect_rules("");
    cr_expect_eq(change(ACCESS_CHANGE_REVOKE, false, "a", ACCESS_ALL), STATUS_NOT_FOUND);
}
