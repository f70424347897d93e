/* Goal: an instance's limit on delays is kept, changed and bounded, and waits for its format.
 * Method: commands to a state machine. */
#include "meta/state/tests/fsm_fixture.h"
#include "meta/tests/meta_fixture.h"

static struct fsm_fixture fixture;
static struct fsm_heard heard;

static enum status apply(enum meta_command_type type, uint64_t max_delay_ms)
{
    struct meta_command command = meta_fixture_instance("a", 4);

    command.type = type;
    command.row.instance.replicas = command.row.instance.ack_quorum = 1;
    command.row.instance.max_delay_ms = max_delay_ms;
    return fsm_fixture_apply(&fixture, &command, &heard);
}

Test(fsm_delay, kept_changed_and_bounded)
{
    fsm_fixture_init(&fixture);
    fsm_fixture_raise(&fixture, FORMAT_TYPES - 1);
    cr_assert_eq(apply(META_INSTANCE_CREATE, 0), STATUS_OK);
    struct meta_command limited = meta_fixture_instance("a", 4);
    cr_expect_lt(meta_command_format(&limited), FORMAT_TYPES);
    limited.row.instance.max_delay_ms = 5000;
    cr_expect_eq(meta_command_format(&limited), FORMAT_TYPES, "the leader refuses it before");
    fsm_fixture_raise(&fixture, FORMAT_TYPES);
    cr_expect_eq(apply(META_INSTANCE_CREATE, INSTANCE_DELAY_MS_DEFAULT), STATUS_OK, "the same");
    cr_expect_neq(apply(META_INSTANCE_CREATE, 5000), STATUS_OK, "another one of that name");
    cr_expect_eq(apply(META_INSTANCE_UPDATE, INSTANCE_DELAY_MS_MIN - 1), STATUS_INVALID);
    cr_expect_eq(apply(META_INSTANCE_UPDATE, INSTANCE_DELAY_MS_MAX + 1), STATUS_INVALID);
    cr_assert_eq(apply(META_INSTANCE_UPDATE, 5000), STATUS_OK);
    fsm_fixture_reopen(&fixture);
    cr_assert_eq(apply(META_INSTANCE_UPDATE, 0), STATUS_OK);
    cr_expect_eq(heard.rows[0].instance.max_delay_ms, 5000);
    fsm_fixture_deinit(&fixture);
}
