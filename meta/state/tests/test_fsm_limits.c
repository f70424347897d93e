/* Goal: what clients can make has a limit for each instance, a refusal counts nothing, and what is
 * deleted makes space. Method: users, whose limit is the lowest; the counting is the same for all.
 */
#include "base/text.h"
#include "meta/state/fsm_call.h"
#include "meta/state/tests/fsm_fixture.h"
#include "meta/tests/meta_fixture.h"

static struct fsm_heard heard;

static enum status user(
    struct fsm_fixture *fixture, enum meta_command_type type, uint64_t instance, uint32_t number)
{
    static char key[32];

    (void)text_format(key, sizeof(key), "key%lluX%u", (unsigned long long)instance, number);
    struct meta_command command = meta_fixture_user(instance, key);
    command.type = type;
    command.row.user.secret_key = BYTES_LITERAL("secret-key");
    return fsm_fixture_apply(fixture, &command, &heard);
}

static enum status instance(struct fsm_fixture *fixture, const char *name)
{
    struct meta_command command = meta_fixture_instance(name, 1);

    command.row.instance.replicas = command.row.instance.ack_quorum = 1;
    command.row.instance.receipt_keys[0].id = 1;
    return fsm_fixture_apply(fixture, &command, &heard);
}

Test(fsm_limits, what_clients_make_is_counted)
{
    struct fsm_fixture fixture;

    memset(&fixture, 0, sizeof(fixture));
    fsm_fixture_init(&fixture);
    cr_assert_eq(instance(&fixture, "one"), STATUS_OK, "%s", heard.text);
    cr_assert_eq(instance(&fixture, "two"), STATUS_OK);
    for (uint32_t i = 0; i < FSM_USERS_MAX; i++)
        cr_assert_eq(user(&fixture, META_USER_CREATE, 1, i), STATUS_OK, "%s", heard.text);
    for (uint32_t i = 0; i < 3; i++)
        cr_assert_eq(user(&fixture, META_USER_CREATE, 1, FSM_USERS_MAX), STATUS_TOO_LARGE);
    cr_assert_str_eq(heard.text, "the instance has 1024 users, the limit: delete some first");
    cr_assert_eq(user(&fixture, META_USER_CREATE, 1, 5), STATUS_EXISTS, "what is there is told so");
    cr_assert_eq(user(&fixture, META_USER_CREATE, 2, 0), STATUS_OK, "another instance has its own");
    fsm_fixture_reopen(&fixture);
    cr_assert_eq(user(&fixture, META_USER_DELETE, 1, 7), STATUS_OK);
    cr_assert_eq(user(&fixture, META_USER_DELETE, 1, 7), STATUS_NOT_FOUND);
    cr_assert_eq(user(&fixture, META_USER_CREATE, 1, FSM_USERS_MAX), STATUS_OK);
    cr_assert_eq(user(&fixture, META_USER_CREATE, 1, 7), STATUS_TOO_LARGE);
    fsm_fixture_deinit(&fixture);
}
