/* Goal: sealing takes no newer secret away, and the phases follow each other. Method: commands to
 * the state machine, in orders that two leaders or a quick operator can bring about. */
#include "meta/state/fsm_seal.h"

#include "meta/security/seal.h"
#include "meta/state/tests/fsm_fixture.h"
#include "meta/tests/meta_fixture.h"

static struct fsm_fixture fixture;
static struct fsm_heard heard;

static enum status step(enum fsm_seal_phase phase, uint8_t fingerprint, uint8_t seen)
{
    const uint8_t payload[17] = { (uint8_t)phase, fingerprint, [9] = seen };

    return fsm_fixture_apply(&fixture,
        &(struct meta_command){ .type = META_SEAL_STEP, .payload = { payload, sizeof(payload) } },
        &heard);
}

Test(fsm_seal, a_rotation_goes_before_the_sealing_of_the_old_secret)
{
    const uint8_t newer[SEAL_OVERHEAD_BYTES + 8] = { 1, 7, [30] = 'n' };
    const uint8_t rows[10 + sizeof(newer)] = { META_TABLE_USER, 1, [9] = sizeof(newer), 1, 7 };
    struct meta_command command = meta_fixture_instance("one", 1);
    struct meta_row row;

    fsm_fixture_init(&fixture);
    fsm_fixture_raise(&fixture, FSM_SEAL_FORMAT);
    command.row.instance.replicas = command.row.instance.ack_quorum = 1;
    cr_assert_eq(fsm_fixture_apply(&fixture, &command, &heard), STATUS_OK, "%s", heard.text);
    command = meta_fixture_user(1, "app");
    command.row.user.secret_key = BYTES_LITERAL("an-old-secret");
    cr_assert_eq(fsm_fixture_apply(&fixture, &command, &heard), STATUS_OK);
    cr_assert_eq(step(FSM_SEAL_ANNOUNCED, 6, 0), STATUS_OK);
    cr_assert_eq(step(FSM_SEAL_ANNOUNCED, 7, 0), STATUS_CONFLICT);
    cr_assert_eq(step(FSM_SEAL_ANNOUNCED, 7, 6), STATUS_OK);
    cr_assert_eq(step(FSM_SEAL_IN_FORCE, 6, 6), STATUS_CONFLICT);
    cr_assert_eq(step(FSM_SEAL_IN_FORCE, 7, 7), STATUS_OK);
    cr_assert_eq(step(FSM_SEAL_COMPLETE, 7, 7), STATUS_CONFLICT);
    command.type = META_USER_ROTATE;
    meta_row_set_sealed(&command.row, bytes_make(newer, sizeof(newer)));
    cr_assert_eq(fsm_fixture_apply(&fixture, &command, &heard), STATUS_OK, "%s", heard.text);
    command = (struct meta_command){ .type = META_SEAL_ROWS, .payload = { rows, sizeof(rows) } };
    cr_assert_eq(fsm_fixture_apply(&fixture, &command, &heard), STATUS_OK);
    cr_assert_eq(step(FSM_SEAL_COMPLETE, 7, 7), STATUS_OK);
    fsm_fixture_reopen(&fixture); /* its hash covers the answer that was sealed */
    cr_assert_eq(
        store_get(fixture.store, store_scratch(fixture.store), META_TABLE_USER, 1, 0, &row),
        STATUS_OK);
    cr_assert(bytes_equal(row.user.sealed, bytes_make(newer, sizeof(newer))));
    fsm_fixture_deinit(&fixture);
}
