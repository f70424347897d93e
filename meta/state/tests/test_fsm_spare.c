/* Goal: each instance gets the right setting for its spare broker, when it is created and when the
 * cluster is upgraded. Method: commands to a state machine that begins at the format before. */
#include "meta/state/tests/fsm_fixture.h"
#include "meta/tests/meta_fixture.h"

static struct fsm_fixture fixture;
static struct fsm_heard heard;

static enum status apply(struct meta_command command)
{
    return fsm_fixture_apply(&fixture, &command, &heard);
}

static enum status change(enum meta_command_type type, const char *name, enum meta_spare spare)
{
    struct meta_command command = meta_fixture_instance(name, 1);

    command.type = type;
    command.row.instance.replicas = command.row.instance.ack_quorum = 1;
    command.row.instance.spare_broker = (uint8_t)spare;
    return apply(command);
}

static uint8_t spare_of(const char *name)
{
    struct meta_row row;

    cr_assert_eq(store_find(fixture.store, store_scratch(fixture.store), META_TABLE_INSTANCE, 0,
                     bytes_from_text(name), &row),
        STATUS_OK);
    return row.instance.spare_broker;
}

static void put_node(uint8_t id, const char *address, uint8_t state, uint64_t dedicated_to)
{
    const struct meta_row row = { .table = META_TABLE_NODE,
        .node = { .id = id,
            .uuid = { { id } },
            .role = META_ROLE_COMPUTE,
            .state = state,
            .advertise = bytes_from_text(address),
            .dedicated_to = { dedicated_to } } };

    cr_assert_eq(store_begin(fixture.store), STATUS_OK);
    cr_assert_eq(store_put(fixture.store, &row), STATUS_OK);
    cr_assert_eq(store_commit(fixture.store, ++fixture.index, 1), STATUS_OK);
}

static void begin(void)
{
    fsm_fixture_init(&fixture);
    fsm_fixture_raise(&fixture, FORMAT_CLIENTS - 1);
    cr_assert_eq(change(META_INSTANCE_CREATE, "one", META_SPARE_UNSET), STATUS_OK);
    cr_assert_eq(change(META_INSTANCE_CREATE, "two", META_SPARE_UNSET), STATUS_OK);
    cr_assert_eq(spare_of("one"), META_SPARE_UNSET);
    put_node(1, "a:1", META_NODE_ACTIVE, 0);
}

static void end(void)
{
    fsm_fixture_reopen(&fixture);
    fsm_fixture_deinit(&fixture);
}

TestSuite(fsm_spare, .init = begin, .fini = end);

static void expect_after_upgrade(enum meta_spare of_one, enum meta_spare of_two)
{
    fsm_fixture_raise(&fixture, FORMAT_CLIENTS);
    cr_expect_eq(spare_of("one"), of_one);
    cr_expect_eq(spare_of("two"), of_two);
}

Test(fsm_spare, an_upgrade_adds_none_where_routes_name_none)
{
    put_node(2, "a:1", META_NODE_ACTIVE, 0);
    put_node(3, "b:1", META_NODE_LOST, 0);
    expect_after_upgrade(META_SPARE_OFF, META_SPARE_OFF);
}

Test(fsm_spare, an_upgrade_keeps_it_for_instances_with_two_nodes)
{
    put_node(2, "b:1", META_NODE_ACTIVE, 0);
    put_node(3, "c:1", META_NODE_ACTIVE, 1);
    expect_after_upgrade(META_SPARE_OFF, META_SPARE_ON);
}

Test(fsm_spare, an_upgrade_keeps_it_in_an_elastic_cluster)
{
    const struct meta_command scale = { .type = META_CLUSTER_SCALE,
        .row = { .table = META_TABLE_CLUSTER, .cluster = { .provisioner = POOL_PROCESS } } };

    cr_assert_eq(apply(scale), STATUS_OK);
    expect_after_upgrade(META_SPARE_ON, META_SPARE_ON);
}

Test(fsm_spare, a_new_instance_has_it_and_it_changes_only_when_it_is_named)
{
    fsm_fixture_raise(&fixture, FORMAT_CLIENTS);
    cr_assert_eq(change(META_INSTANCE_CREATE, "new", META_SPARE_UNSET), STATUS_OK);
    cr_expect_eq(spare_of("new"), META_SPARE_ON);
    cr_expect_eq(change(META_INSTANCE_CREATE, "new", META_SPARE_OFF), STATUS_CONFLICT);
    cr_assert_eq(change(META_INSTANCE_UPDATE, "new", META_SPARE_OFF), STATUS_OK);
    cr_expect_eq(change(META_INSTANCE_UPDATE, "new", META_SPARE_UNSET), STATUS_OK);
    cr_expect_eq(change(META_INSTANCE_CREATE, "new", META_SPARE_UNSET), STATUS_OK);
    cr_expect_eq(spare_of("new"), META_SPARE_OFF);
}
