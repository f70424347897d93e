/* Goal: only a row with the name of a deleted one is marked, and only from format 16 on.
 * Method: commands to a state machine. */
#include "meta/state/tests/fsm_fixture.h"
#include "meta/tests/meta_fixture.h"

#define NOW_MS UINT64_C(1800000000000)

static struct fsm_fixture fixture;
static struct fsm_heard heard;

static const struct meta_row *apply(struct meta_command command, enum meta_command_type type)
{
    command.type = type;
    command.time_ms = NOW_MS;
    cr_assert_eq(fsm_fixture_apply(&fixture, &command, &heard), STATUS_OK, "%s", heard.text);
    return &heard.rows[0];
}

/* Returns the `reused_ms` that the topic had. */
static uint64_t create_and_delete(const char *name)
{
    struct meta_command topic = meta_fixture_topic(1, name, 1);

    topic.row.topic.type = META_TOPIC_NORMAL;
    topic.row.topic.permission = META_PERM_READ_WRITE;
    uint64_t reused_ms = apply(topic, META_TOPIC_CREATE)->topic.reused_ms;
    (void)apply(topic, META_TOPIC_DELETE);
    return reused_ms;
}

Test(fsm_reuse, a_name_that_returns_is_marked)
{
    struct meta_command instance = meta_fixture_instance("default", 2);
    const struct meta_command group = {
        .row = { .table = META_TABLE_GROUP,
            .group = { .instance = { 1 }, .name = BYTES_LITERAL("b"), .max_attempts = 3 } }
    };

    fsm_fixture_init(&fixture);
    fsm_fixture_raise(&fixture, FORMAT_CLIENTS - 1);
    instance.row.instance.replicas = instance.row.instance.ack_quorum = 1;
    (void)apply(instance, META_INSTANCE_CREATE);
    cr_expect_eq(create_and_delete("a"), 0);
    cr_expect_eq(create_and_delete("a"), 0);
    fsm_fixture_raise(&fixture, FORMAT_CLIENTS);
    cr_expect_eq(create_and_delete("b"), 0);
    cr_expect_eq(create_and_delete("c"), 0);
    fsm_fixture_reopen(&fixture);
    cr_expect_eq(create_and_delete("b"), NOW_MS);
    cr_expect_eq(apply(group, META_GROUP_CREATE)->group.reused_ms, 0);
    (void)apply(group, META_GROUP_DELETE);
    cr_expect_eq(apply(group, META_GROUP_CREATE)->group.reused_ms, NOW_MS);
    cr_expect_eq(apply(group, META_GROUP_UPDATE)->group.reused_ms, NOW_MS);
    fsm_fixture_deinit(&fixture);
}
