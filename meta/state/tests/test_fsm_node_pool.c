/* Goal: the autoscaler's word on a node counts only while nothing has come between. Method:
 * commands to a state machine, the refused ones too. */
#include "meta/state/tests/fsm_fixture.h"
#include "meta/tests/meta_fixture.h"

#define FIRST  0x30
#define SECOND 0x31

static struct fsm_fixture fixture;
static struct fsm_heard heard;

static enum status tell(enum meta_command_type type, uint8_t byte, struct meta_node wanted)
{
    struct meta_command command =
        meta_fixture_node(type, META_ROLE_COMPUTE, byte, wanted.incarnation);

    command.row.node.state = wanted.state;
    command.row.node.mark = wanted.mark;
    command.row.node.surplus = wanted.surplus;
    command.row.node.dedicated_to = wanted.dedicated_to;
    return fsm_fixture_apply(&fixture, &command, &heard);
}
#define TELL(type, byte, ...) tell(META_NODE_##type, byte, (struct meta_node){ __VA_ARGS__ })
#define SEND_AWAY(byte)       TELL(POOL, byte, .incarnation = 1, .surplus = META_SURPLUS_FORWARDS)

static void begin(void)
{
    fsm_fixture_init(&fixture);
    fsm_fixture_raise(&fixture, POOL_FORMAT);
    for (uint8_t byte = FIRST; byte <= SECOND; byte++) {
        cr_assert_eq(TELL(REGISTER, byte, 0), STATUS_OK);
        cr_assert_eq(TELL(ACTIVATE, byte, .incarnation = 1), STATUS_OK);
    }
}

static void end(void)
{
    fsm_fixture_reopen(&fixture);
    fsm_fixture_deinit(&fixture);
}

TestSuite(fsm_pool, .init = begin, .fini = end);

Test(fsm_pool, a_surplus_node_is_taken_back_until_it_says_that_it_stops)
{
    cr_assert_eq(SEND_AWAY(SECOND), STATUS_OK);
    cr_assert_eq(SEND_AWAY(FIRST), STATUS_CONFLICT, "the last one");
    cr_assert_eq(TELL(LOSE, SECOND, .incarnation = 1), STATUS_OK);
    cr_assert_eq(TELL(POOL, SECOND, .incarnation = 1), STATUS_CONFLICT, "a lost one");
    cr_assert_eq(TELL(REGISTER, SECOND, .incarnation = 1), STATUS_OK);
    cr_assert_eq(TELL(ACTIVATE, SECOND, .incarnation = 1), STATUS_OK);
    cr_assert_eq(heard.rows[0].node.state, META_NODE_DRAINING, "the same life is still surplus");
    cr_assert_eq(TELL(POOL, SECOND, .incarnation = 1), STATUS_OK);
    cr_assert_eq(heard.rows[0].node.state, META_NODE_ACTIVE);
    cr_assert_eq(SEND_AWAY(SECOND), STATUS_OK);
    cr_assert_eq(TELL(ACTIVATE, SECOND, .incarnation = 1, .state = META_NODE_DRAINING), STATUS_OK);
    cr_assert_eq(TELL(POOL, SECOND, .incarnation = 1), STATUS_CONFLICT);
    cr_assert_eq(TELL(REGISTER, SECOND, .surplus = META_SURPLUS_STOPS), STATUS_OK);
    cr_assert_eq(TELL(ACTIVATE, SECOND, .incarnation = 2), STATUS_OK);
    cr_assert_eq(heard.rows[0].node.state, META_NODE_ACTIVE);
    cr_assert_eq(SEND_AWAY(SECOND), STATUS_FENCED, "meant for the life before");
}

Test(fsm_pool, an_operator_goes_first)
{
    cr_assert_eq(SEND_AWAY(SECOND), STATUS_OK);
    cr_assert_eq(TELL(MARK, SECOND, .mark = META_MARK_DRAIN), STATUS_OK);
    cr_assert_eq(heard.rows[0].node.surplus, META_SURPLUS_NONE);
    cr_assert_eq(TELL(POOL, SECOND, .incarnation = 1), STATUS_CONFLICT);
}

Test(fsm_pool, a_node_does_not_dedicate_itself)
{
    cr_assert_eq(TELL(POOL, SECOND, .incarnation = 1, .dedicated_to = { 5 }), STATUS_OK);
    cr_assert_eq(TELL(REGISTER, SECOND, .incarnation = 1, .dedicated_to = { 6 }), STATUS_OK);
    cr_assert_eq(heard.rows[0].node.dedicated_to.value, 5);
    cr_assert_eq(TELL(REGISTER, SECOND, .dedicated_to = { 6 }), STATUS_OK);
    cr_assert_eq(heard.rows[0].node.dedicated_to.value, 0);
}

/* The leader plans at once for a shard without a node, but not for one that has a wrong node. */
Test(fsm_pool, an_added_shard_is_not_given_to_another_instances_node)
{
    struct meta_command command = meta_fixture_instance("shop", 1);
    struct meta_row row;

    fsm_fixture_raise(&fixture, FORMAT_GROWTH);
    command.row.instance.replicas = command.row.instance.ack_quorum = 1;
    cr_assert_eq(fsm_fixture_apply(&fixture, &command, &heard), STATUS_OK, "%s", heard.text);
    cr_assert_eq(TELL(POOL, SECOND, .incarnation = 1, .dedicated_to = { 5 }), STATUS_OK);
    command.type = META_INSTANCE_UPDATE;
    command.position = META_SETS_SHARDS;
    command.epoch = command.row.instance.shard_count = 2;
    cr_assert_eq(fsm_fixture_apply(&fixture, &command, &heard), STATUS_OK, "%s", heard.text);
    struct arena *arena = store_scratch(fixture.store);
    cr_assert_eq(store_get(fixture.store, arena, META_TABLE_SHARD, 2, 0, &row), STATUS_OK);
    cr_expect(uuid_is_zero(row.shard.desired));
}
