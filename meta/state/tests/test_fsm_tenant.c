/* Goal: a tenant manages its own caps and never lifts an operator's, and removes no messages
 * without the right `delete`. Method: commands as the console and compute nodes send them, after
 * checks that a stale view has let through. */
#include "meta/state/fsm_tenant.h"
#include "meta/state/tests/fsm_fixture.h"
#include "meta/tests/meta_fixture.h"
#include "net/proto/access_rule.h"

#define HOUR_MS UINT64_C(3600000)
#define NONE    CAPACITY_TPS_NONE

enum sender { OPERATOR, CONSOLE, CLASSIC };

static struct fsm_fixture fixture;
static struct fsm_heard heard;

static enum status apply(enum sender sender, struct meta_command command)
{
    if (sender == CLASSIC) {
        command.position = 1;
        command.payload = BYTES_LITERAL("boss");
    } else {
        command.caller = meta_fixture_uuid(9);
        command.actor = sender == CONSOLE ? BYTES_LITERAL("boss") : BYTES_NONE;
    }
    return fsm_fixture_apply(&fixture, &command, &heard);
}

static void begin_at(uint32_t format)
{
    struct meta_command instance = meta_fixture_instance("shop", 1);
    struct meta_command user = meta_fixture_user(1, "boss");

    fsm_fixture_init(&fixture);
    fsm_fixture_raise(&fixture, format);
    instance.row.instance.replicas = instance.row.instance.ack_quorum = 1;
    instance.row.instance.receipt_keys[0].id = 1;
    instance.row.instance.retention_ms = 72 * HOUR_MS;
    cr_assert_eq(apply(OPERATOR, instance), STATUS_OK, "%s", heard.text);
    user.row.user.secret_key = BYTES_LITERAL("12345678");
    user.row.user.is_admin = true;
    cr_assert_eq(apply(OPERATOR, user), STATUS_OK, "%s", heard.text);
}

static void begin(void)
{
    begin_at(FORMAT_TENANTS);
}

static void end(void)
{
    fsm_fixture_reopen(&fixture);
    fsm_fixture_deinit(&fixture);
}

TestSuite(fsm_tenant, .init = begin, .fini = end);

static struct meta_command topic(enum meta_command_type type, uint32_t tps)
{
    return (struct meta_command){ .type = type,
        .row = { .table = META_TABLE_TOPIC,
            .topic = { .instance = { 1 },
                .name = BYTES_LITERAL("orders"),
                .type = META_TOPIC_LITE,
                .permission = META_PERM_READ_WRITE,
                .queue_count = 2,
                .max_send_tps = tps } } };
}

static struct meta_command group(enum meta_command_type type, uint32_t tps)
{
    return (struct meta_command){ .type = type,
        .row = { .table = META_TABLE_GROUP,
            .group = { .instance = { 1 },
                .name = BYTES_LITERAL("orders"),
                .max_attempts = 3,
                .max_receive_tps = tps } } };
}

static void expect_cap(enum meta_table table, uint32_t tps, uint32_t ceiling)
{
    struct meta_row row;

    cr_assert_eq(store_find(fixture.store, store_scratch(fixture.store), table, 1,
                     BYTES_LITERAL("orders"), &row),
        STATUS_OK);
    cr_assert_eq(access_tenant_cap_of(&row).tps, tps);
    cr_assert_eq(access_tenant_cap_of(&row).ceiling, ceiling);
}

Test(fsm_tenant, a_tenant_stays_below_the_operators_cap)
{
    static const struct {
        enum sender sender;
        uint32_t wanted; /* 0: no cap */
        enum status status;
        uint32_t tps, ceiling;
    } steps[] = {
        { CONSOLE, 500, STATUS_OK, 500, NONE },
        { CONSOLE, 900, STATUS_OK, 900, NONE },
        { CONSOLE, 0, STATUS_OK, 0, 0 },
        { CONSOLE, 100, STATUS_OK, 100, NONE },
        { OPERATOR, 100, STATUS_OK, 100, 0 },
        { CONSOLE, 0, STATUS_DENIED, 100, 0 },
        { CONSOLE, 101, STATUS_DENIED, 100, 0 },
        { CONSOLE, 100, STATUS_OK, 100, 0 },
        { CONSOLE, 50, STATUS_OK, 50, 100 },
        { CONSOLE, 101, STATUS_DENIED, 50, 100 },
        { CONSOLE, 80, STATUS_OK, 80, 100 },
        { CONSOLE, 0, STATUS_OK, 100, 0 },
        { CONSOLE, 50, STATUS_OK, 50, 100 },
        { OPERATOR, 0, STATUS_OK, 0, 0 },
    };

    cr_assert_eq(apply(OPERATOR, topic(META_TOPIC_CREATE, 0)), STATUS_OK, "%s", heard.text);
    cr_assert_eq(apply(OPERATOR, group(META_GROUP_CREATE, 0)), STATUS_OK, "%s", heard.text);
    for (unsigned i = 0; i < ARRAY_COUNT(steps); i++) {
        uint32_t wanted = steps[i].wanted;

        cr_assert_eq(apply(steps[i].sender, topic(META_TOPIC_UPDATE, wanted != 0 ? wanted : NONE)),
            steps[i].status, "step %u", i);
        cr_assert_eq(apply(steps[i].sender, group(META_GROUP_UPDATE, wanted)), steps[i].status);
        expect_cap(META_TABLE_TOPIC, steps[i].tps, steps[i].ceiling);
        expect_cap(META_TABLE_GROUP, steps[i].tps, steps[i].ceiling);
    }
}

Test(fsm_tenant, a_whole_row_from_a_tenant_does_not_choose_the_ceiling)
{
    struct meta_command stale = group(META_GROUP_UPDATE, 50), classic = group(META_GROUP_ENSURE, 0);

    cr_assert_eq(apply(OPERATOR, group(META_GROUP_CREATE, 100)), STATUS_OK);
    stale.row.group.cap_ceiling = NONE;
    cr_assert_eq(apply(CONSOLE, stale), STATUS_OK);
    expect_cap(META_TABLE_GROUP, 50, 100);
    classic.row.group.max_attempts = 9;
    cr_assert_eq(apply(CLASSIC, classic), STATUS_OK);
    cr_assert_eq(heard.rows[0].group.max_attempts, 9);
    expect_cap(META_TABLE_GROUP, 50, 100);
}

Test(fsm_tenant, an_operator_cannot_store_a_ceiling_below_the_cap)
{
    struct meta_command one = topic(META_TOPIC_UPDATE, 50), other = group(META_GROUP_CREATE, 50);

    one.row.topic.cap_ceiling = other.row.group.cap_ceiling = 50;
    cr_assert_eq(apply(OPERATOR, topic(META_TOPIC_CREATE, 0)), STATUS_OK);
    cr_assert_eq(apply(OPERATOR, one), STATUS_INVALID);
    cr_assert_eq(apply(OPERATOR, other), STATUS_INVALID);
}

Test(fsm_tenant, the_operators_cap_outlives_a_deletion_by_the_tenant)
{
    const struct meta_command first_use = group(META_GROUP_CREATE, 0);

    cr_assert_eq(apply(OPERATOR, topic(META_TOPIC_CREATE, 100)), STATUS_OK);
    cr_assert_eq(apply(OPERATOR, group(META_GROUP_CREATE, 10)), STATUS_OK);
    cr_assert_eq(apply(CONSOLE, topic(META_TOPIC_UPDATE, 50)), STATUS_OK);
    cr_assert_eq(apply(CONSOLE, topic(META_TOPIC_DELETE, 0)), STATUS_OK);
    cr_assert_eq(apply(CLASSIC, group(META_GROUP_DROP, 0)), STATUS_OK);
    fsm_fixture_reopen(&fixture);
    cr_assert_eq(apply(CONSOLE, topic(META_TOPIC_CREATE, 101)), STATUS_DENIED);
    for (unsigned repeat = 0; repeat < 2; repeat++)
        cr_assert_eq(apply(CONSOLE, topic(META_TOPIC_CREATE, 0)), STATUS_OK, "%s", heard.text);
    expect_cap(META_TABLE_TOPIC, 100, 0);
    cr_assert_eq(fsm_fixture_apply(&fixture, &first_use, &heard), STATUS_OK);
    expect_cap(META_TABLE_GROUP, 10, 0);
    cr_assert_eq(apply(CLASSIC, topic(META_TOPIC_DROP, 0)), STATUS_OK);
    cr_assert_eq(apply(CLASSIC, topic(META_TOPIC_ENSURE, 0)), STATUS_OK);
    expect_cap(META_TABLE_TOPIC, 100, 0);
}

Test(fsm_tenant, other_caps_end_with_their_row)
{
    cr_assert_eq(apply(CONSOLE, topic(META_TOPIC_CREATE, 20)), STATUS_OK);
    expect_cap(META_TABLE_TOPIC, 20, NONE);
    cr_assert_eq(apply(CONSOLE, topic(META_TOPIC_DELETE, 0)), STATUS_OK);
    cr_assert_eq(apply(CONSOLE, topic(META_TOPIC_CREATE, 0)), STATUS_OK);
    expect_cap(META_TABLE_TOPIC, 0, 0);

    cr_assert_eq(apply(OPERATOR, group(META_GROUP_CREATE, 10)), STATUS_OK);
    cr_assert_eq(apply(CONSOLE, group(META_GROUP_DELETE, 0)), STATUS_OK);
    cr_assert_eq(apply(OPERATOR, group(META_GROUP_CREATE, 30)), STATUS_OK);
    cr_assert_eq(apply(OPERATOR, group(META_GROUP_DELETE, 0)), STATUS_OK);
    cr_assert_eq(apply(CONSOLE, group(META_GROUP_CREATE, 0)), STATUS_OK);
    expect_cap(META_TABLE_GROUP, 0, 0);
}

static enum status keep(enum sender sender, uint64_t retention_ms, uint64_t ttl_ms)
{
    struct meta_command command =
        topic(sender == CLASSIC ? META_TOPIC_ENSURE : META_TOPIC_UPDATE, 0);

    command.row.topic.retention_ms = retention_ms;
    command.row.topic.lite_ttl_ms = ttl_ms;
    return apply(sender, command);
}

static void grant(unsigned actions, bool is_deny)
{
    const struct access_rule rule = { .resource = ACCESS_TOPIC,
        .actions = actions,
        .is_deny = is_deny,
        .pattern = BYTES_LITERAL("ord*") };
    struct meta_command command = meta_fixture_user(1, "boss");
    uint8_t bytes[ACCESS_RULE_BYTES_MAX];

    command.type = META_USER_ACCESS;
    command.position = ACCESS_CHANGE_GRANT;
    command.row.user.rules = bytes_make(bytes, access_rule_encode(&rule, bytes));
    cr_assert_eq(apply(OPERATOR, command), STATUS_OK, "%s", heard.text);
}

Test(fsm_tenant, only_a_change_that_removes_messages_needs_delete)
{
    cr_assert_eq(keep(CLASSIC, 2 * HOUR_MS, 2 * HOUR_MS), STATUS_OK, "a new topic");
    for (unsigned i = 0; i < 2; i++) {
        enum sender sender = i == 0 ? CONSOLE : CLASSIC;

        cr_assert_eq(keep(OPERATOR, 2 * HOUR_MS, 2 * HOUR_MS), STATUS_OK);
        cr_assert_eq(keep(sender, HOUR_MS, 0), STATUS_DENIED);
        cr_assert_eq(keep(sender, 0, HOUR_MS), STATUS_DENIED);
        cr_assert_eq(keep(sender, 2 * HOUR_MS, 2 * HOUR_MS), STATUS_OK);
        cr_assert_eq(keep(sender, 3 * HOUR_MS, 3 * HOUR_MS), STATUS_OK);
        cr_assert_eq(keep(sender, META_RETENTION_NONE, META_LITE_TTL_NONE), STATUS_OK);
        cr_assert_eq(keep(sender, 72 * HOUR_MS, 0), STATUS_DENIED);
        cr_assert_eq(keep(sender, 0, 72 * HOUR_MS), STATUS_DENIED);
    }
    grant(ACCESS_ALL, false);
    cr_assert_eq(keep(CONSOLE, 2 * HOUR_MS, 2 * HOUR_MS), STATUS_OK);
    grant(ACCESS_DELETE, true);
    cr_assert_eq(keep(CONSOLE, 0, HOUR_MS), STATUS_DENIED);
}

Test(fsm_tenant, a_return_to_a_shorter_retention_of_the_instance_needs_delete)
{
    const struct meta_command shorten = { .type = META_INSTANCE_UPDATE,
        .row = { .table = META_TABLE_INSTANCE,
            .instance = { .id = { 1 }, .name = BYTES_LITERAL("shop"), .retention_ms = HOUR_MS } } };

    cr_assert_eq(keep(CLASSIC, 2 * HOUR_MS, 0), STATUS_OK);
    cr_assert_eq(apply(OPERATOR, shorten), STATUS_OK, "%s", heard.text);
    cr_assert_eq(keep(CONSOLE, META_RETENTION_NONE, 0), STATUS_DENIED);
    cr_assert_eq(keep(CONSOLE, 0, 0), STATUS_OK);
    cr_assert_eq(keep(CLASSIC, 2 * HOUR_MS, 0), STATUS_OK);
}

/* Voters of the version before must compute the same state. */
Test(fsm_tenant_before, the_state_machine_stores_nothing_new, .fini = end)
{
    begin_at(FORMAT_TENANTS - 1);
    cr_assert_eq(apply(CONSOLE, topic(META_TOPIC_CREATE, 100)), STATUS_OK);
    expect_cap(META_TABLE_TOPIC, 100, 0);
    cr_assert_eq(apply(CONSOLE, topic(META_TOPIC_UPDATE, 200)), STATUS_OK);
    cr_assert_eq(apply(CONSOLE, topic(META_TOPIC_DELETE, 0)), STATUS_OK);
    cr_assert_eq(apply(CONSOLE, topic(META_TOPIC_CREATE, 0)), STATUS_OK);
    expect_cap(META_TABLE_TOPIC, 0, 0);
}
