/* Goal: the defaults of a group changed, and who repeats the create of an older one finds it
 * unchanged, but not one that is another. Method: commands as the versions before and after made
 * them. */
#include "meta/state/tests/fsm_fixture.h"
#include "meta/tests/meta_fixture.h"
#include "net/proto/group_defaults.h"

static struct fsm_heard heard; /* of the last command: tests are processes of their own */

static void make_instance(struct fsm_fixture *fixture)
{
    struct meta_command commands[] = { meta_fixture_node(
                                           META_NODE_REGISTER, META_ROLE_STORAGE, 32, 1),
        meta_fixture_node(META_NODE_ACTIVATE, META_ROLE_STORAGE, 32, 1),
        meta_fixture_instance("default", 1) };

    memset(fixture, 0, sizeof(*fixture));
    fsm_fixture_init(fixture);
    commands[2].row.instance.replicas = commands[2].row.instance.ack_quorum = 1;
    commands[2].row.instance.receipt_keys[0].id = 1;
    commands[2].row.instance.receipt_keys[0].key[0] = 77;
    for (unsigned i = 0; i < ARRAY_COUNT(commands); i++)
        cr_assert_eq(
            fsm_fixture_apply(fixture, &commands[i], &heard), STATUS_OK, "%u: %s", i, heard.text);
}

static enum status create(
    struct fsm_fixture *fixture, const char *name, uint32_t attempts, uint64_t renew_ms)
{
    struct meta_command command = meta_fixture_group(1, name);

    command.row.group.max_attempts = attempts;
    command.row.group.max_renew_ms = renew_ms;
    return fsm_fixture_apply(fixture, &command, &heard);
}

Test(fsm_group, one_of_before)
{
    struct fsm_fixture fixture;

    make_instance(&fixture);
    cr_assert_eq(create(&fixture, "old", 16, 900000), STATUS_OK);
    cr_assert_eq(
        create(&fixture, "old", GROUP_ATTEMPTS_DEFAULT, GROUP_RENEW_MS_DEFAULT), STATUS_OK);
    cr_assert_str_eq(heard.text, "unchanged");
    cr_assert_eq(heard.rows[0].group.max_attempts, 16, "what is there stays as it is");
    cr_assert_eq(create(&fixture, "old", GROUP_ATTEMPTS_DEFAULT, 3600000), STATUS_CONFLICT);
    cr_assert_eq(create(&fixture, "old", 5, GROUP_RENEW_MS_DEFAULT), STATUS_CONFLICT);
    cr_assert_eq(create(&fixture, "new", GROUP_ATTEMPTS_DEFAULT, 3600000), STATUS_OK);
    cr_assert_eq(create(&fixture, "new", 16, 3600000), STATUS_CONFLICT);
    fsm_fixture_deinit(&fixture);
}
