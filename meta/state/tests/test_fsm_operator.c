/* Goal: the last operator is not revoked unasked, nor a node as one; the list of the revoked has a
 * limit, and makes space of what has ended. Method: commands to the state machine. */
#include "meta/state/tests/fsm_fixture.h"
#include "meta/tests/meta_fixture.h"
#include "net/proto/operators.h"
#include "net/rpc/revoked.h"

static struct fsm_fixture fixture;
static struct fsm_heard heard;

static enum status apply(enum meta_command_type type, uint8_t who, bool may_be_last, uint64_t day)
{
    uint8_t payload[sizeof(struct uuid) + 1];

    memcpy(payload, meta_fixture_uuid(who).bytes, sizeof(struct uuid));
    payload[sizeof(struct uuid)] = may_be_last;
    return fsm_fixture_apply(&fixture,
        &(struct meta_command){ .type = type,
            .time_ms = (30000 + day) * REVOKED_DAY_MS,
            .payload = bytes_make(payload, sizeof(payload)) },
        &heard);
}

static size_t revoked_count(void)
{
    struct meta_row row;

    cr_assert_eq(
        store_get(fixture.store, store_scratch(fixture.store), META_TABLE_CLUSTER, 1, 0, &row),
        STATUS_OK);
    return row.cluster.revoked.size_bytes / REVOKED_ENTRY_BYTES;
}

Test(fsm_operator, the_last_one_and_the_limit)
{
    const uint8_t limit = META_REVOKED_BYTES_MAX / REVOKED_ENTRY_BYTES;
    struct meta_command node = meta_fixture_node(META_NODE_REGISTER, META_ROLE_COMPUTE, 200, 0);

    fsm_fixture_init(&fixture);
    fsm_fixture_raise(&fixture, OPERATORS_FORMAT);
    cr_assert_eq(fsm_fixture_apply(&fixture, &node, &heard), STATUS_OK);
    cr_assert_eq(apply(META_OPERATOR_REVOKE, 200, true, 0), STATUS_INVALID);
    cr_assert_eq(apply(META_OPERATOR_SEEN, 3, false, 0), STATUS_OK); /* and never again */
    cr_assert_eq(apply(META_OPERATOR_SEEN, 1, false, 40), STATUS_OK);
    cr_assert_eq(apply(META_OPERATOR_SEEN, 2, false, 40), STATUS_OK);
    cr_assert_eq(apply(META_OPERATOR_REVOKE, 1, false, 41), STATUS_OK);
    cr_assert_eq(apply(META_OPERATOR_REVOKE, 1, false, 41), STATUS_OK);
    cr_assert_str_eq(heard.text, "unchanged");
    cr_assert_eq(apply(META_OPERATOR_REVOKE, 2, false, 41), STATUS_CONFLICT);
    cr_assert_eq(revoked_count(), 1);
    for (uint8_t who = 2; who <= limit; who++)
        cr_assert_eq(apply(META_OPERATOR_REVOKE, who, true, 50), STATUS_OK);
    cr_assert_eq(apply(META_OPERATOR_REVOKE, 100, true, 400), STATUS_TOO_LARGE);
    cr_assert_eq(apply(META_OPERATOR_REVOKE, 100, true, 415), STATUS_OK);
    cr_assert_eq(revoked_count(), limit);
    fsm_fixture_reopen(&fixture);
    fsm_fixture_deinit(&fixture);
}

Test(fsm_operator, a_removed_compute_node_stays_out)
{
    struct meta_command node = meta_fixture_node(META_NODE_REGISTER, META_ROLE_COMPUTE, 1, 0);
    struct meta_command storage = meta_fixture_node(META_NODE_REGISTER, META_ROLE_STORAGE, 2, 1);

    fsm_fixture_init(&fixture);
    fsm_fixture_raise(&fixture, OPERATORS_FORMAT);
    cr_assert_eq(fsm_fixture_apply(&fixture, &node, &heard), STATUS_OK);
    cr_assert_eq(fsm_fixture_apply(&fixture, &storage, &heard), STATUS_OK);
    node.type = storage.type = META_COMPUTE_REMOVE;
    cr_assert_eq(fsm_fixture_apply(&fixture, &storage, &heard), STATUS_INVALID);
    cr_assert_eq(fsm_fixture_apply(&fixture, &node, &heard), STATUS_OK);
    cr_assert_eq(heard.rows[0].node.state, META_NODE_REMOVED);
    node.type = META_NODE_REGISTER;
    cr_assert_eq(fsm_fixture_apply(&fixture, &node, &heard), STATUS_CONFLICT);
    fsm_fixture_deinit(&fixture);
}
