/* Goal: a command touches users of the instance that it names, and no refusal sends one tenant's
 * operator to another's user. Method: two instances, one access key. */
#include "base/text.h"
#include "meta/state/fsm_call.h"
#include "meta/state/tests/fsm_fixture.h"
#include "meta/tests/meta_fixture.h"

static struct fsm_heard heard;

static enum status instance(struct fsm_fixture *fixture, const char *name)
{
    struct meta_command command = meta_fixture_instance(name, 1);

    command.row.instance.replicas = command.row.instance.ack_quorum = 1;
    command.row.instance.receipt_keys[0].id = 1;
    return fsm_fixture_apply(fixture, &command, &heard);
}

static enum status user(
    struct fsm_fixture *fixture, enum meta_command_type type, uint64_t number, const char *secret)
{
    struct meta_command command = meta_fixture_user(number, "AK");

    command.type = type;
    command.row.user.secret_key = bytes_from_text(secret);
    return fsm_fixture_apply(fixture, &command, &heard);
}

Test(fsm_user, another_instance_has_its_own)
{
    struct fsm_fixture fixture;

    memset(&fixture, 0, sizeof(fixture));
    fsm_fixture_init(&fixture);
    cr_assert_eq(instance(&fixture, "one"), STATUS_OK, "%s", heard.text);
    cr_assert_eq(instance(&fixture, "two"), STATUS_OK, "%s", heard.text);
    cr_assert_eq(user(&fixture, META_USER_CREATE, 1, "secret-one"), STATUS_OK);
    cr_assert_eq(user(&fixture, META_USER_CREATE, 2, "secret-two"), STATUS_EXISTS);
    cr_assert_null(strstr(heard.text, "rotate"), "%s", heard.text);
    cr_assert_eq(user(&fixture, META_USER_ROTATE, 2, "secret-one"), STATUS_OK, "as it was applied");
    fsm_fixture_raise(&fixture, 2);
    cr_assert_eq(user(&fixture, META_USER_ROTATE, 2, "secret-two"), STATUS_NOT_FOUND);
    cr_assert_eq(heard.row_count, 0);
    cr_assert_eq(user(&fixture, META_USER_DELETE, 2, ""), STATUS_NOT_FOUND);
    cr_assert_eq(heard.row_count, 0);
    /* The owner's is as it was, and there the hint is the right one. */
    cr_assert_eq(user(&fixture, META_USER_CREATE, 1, "secret-two"), STATUS_EXISTS);
    cr_assert_not_null(strstr(heard.text, "rotate AK --instance one"), "%s", heard.text);
    cr_assert_eq(user(&fixture, META_USER_ROTATE, 1, "secret-six"), STATUS_OK);
    cr_assert(bytes_equal_text(heard.rows[0].user.secret_key, "secret-six"));
    cr_assert_eq(user(&fixture, META_USER_DELETE, 1, ""), STATUS_OK);
    cr_assert_eq(user(&fixture, META_USER_CREATE, 2, "secret-two"), STATUS_OK, "it is free now");
    fsm_fixture_deinit(&fixture);
}
