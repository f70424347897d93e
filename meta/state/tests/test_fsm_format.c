/* What the second format brought to the state machine: the cluster's format, and settings of an
 * instance that change. */
#include "meta/state/tests/fsm_fixture.h"
#include "meta/tests/meta_fixture.h"

static struct fsm_heard heard; /* of the last command: tests are processes of their own */

static enum status apply(struct fsm_fixture *fixture, struct meta_command command)
{
    return fsm_fixture_apply(fixture, &command, &heard);
}

Test(fsm, the_cluster_s_format_only_rises)
{
    struct fsm_fixture fixture = { 0 };
    struct meta_command raise = { .type = META_CLUSTER_RAISE };

    fsm_fixture_init(&fixture);
    raise.row.table = META_TABLE_CLUSTER;
    raise.row.cluster.format = 2;
    cr_assert_eq(apply(&fixture, raise), STATUS_NOT_FOUND);
    struct meta_command init = { .type = META_CLUSTER_INIT };
    init.row.table = META_TABLE_CLUSTER;
    init.row.cluster.uuid = meta_fixture_uuid(1);
    cr_assert_eq(apply(&fixture, init), STATUS_OK);
    cr_assert_eq(store_format(fixture.store), 1, "as the first version made it");
    cr_assert_eq(apply(&fixture, raise), STATUS_OK);
    cr_assert_eq(store_format(fixture.store), 2);
    cr_assert(uuid_equal(heard.rows[0].cluster.uuid, meta_fixture_uuid(1)), "the rest stays");
    cr_assert_eq(apply(&fixture, raise), STATUS_CONFLICT);
    raise.row.cluster.format = 1;
    cr_assert_eq(apply(&fixture, raise), STATUS_CONFLICT);
    cr_assert_eq(store_format(fixture.store), 2);
    fsm_fixture_deinit(&fixture);
}

Test(fsm, an_instance_s_retention_changes_and_nothing_else)
{
    struct fsm_fixture fixture = { 0 };
    struct arena arena;
    struct meta_row row;
    struct meta_command update = { .type = META_INSTANCE_UPDATE };

    fsm_fixture_init(&fixture);
    struct meta_command create = meta_fixture_instance("a", 4);
    create.row.instance.replicas = create.row.instance.ack_quorum = 1;
    create.row.instance.receipt_keys[0].id = 1;
    create.row.instance.receipt_keys[0].key[0] = 77;
    cr_assert_eq(apply(&fixture, create), STATUS_OK);
    update.row.table = META_TABLE_INSTANCE;
    update.row.instance.name = BYTES_LITERAL("b");
    update.row.instance.retention_ms = 60000;
    cr_assert_eq(apply(&fixture, update), STATUS_NOT_FOUND);
    update.row.instance.name = BYTES_LITERAL("a");
    update.row.instance.shard_count = 9; /* cannot change: not looked at */
    cr_assert_eq(apply(&fixture, update), STATUS_OK);
    cr_assert_eq(heard.rows[0].instance.retention_ms, 60000);
    cr_assert_eq(heard.rows[0].instance.receipt_keys[0].key[0], 0, "secrets stay inside");
    cr_assert_eq(apply(&fixture, update), STATUS_OK);
    cr_assert_str_eq(heard.text, "unchanged");
    arena_init(&arena, fixture.env->mem, 1 << 20);
    cr_assert_eq(store_get(fixture.store, &arena, META_TABLE_INSTANCE, 1, 0, &row), STATUS_OK);
    cr_assert_eq(row.instance.retention_ms, 60000);
    cr_assert_eq(row.instance.shard_count, 4);
    cr_assert_eq(row.instance.receipt_keys[0].key[0], 77, "receipts stay valid");
    arena_deinit(&arena);
    fsm_fixture_deinit(&fixture);
}
