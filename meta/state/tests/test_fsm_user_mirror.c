/* Goal: a mirror changes only its own copies of users, and can tell from a row that a secret has
 * changed. Method: commands against the state machine. */
#include "meta/state/tests/fsm_fixture.h"
#include "meta/tests/meta_fixture.h"

static struct fsm_fixture fixture;
static struct fsm_heard heard;

static void set_up(void)
{
    fsm_fixture_init(&fixture);
    fsm_fixture_raise(&fixture, FORMAT_MIRROR);
    for (unsigned i = 0; i < 2; i++) {
        struct meta_command command = meta_fixture_instance(i == 0 ? "one" : "two", 1);

        command.row.instance.replicas = command.row.instance.ack_quorum = 1;
        command.row.instance.receipt_keys[0].id = 1;
        cr_assert_eq(fsm_fixture_apply(&fixture, &command, &heard), STATUS_OK, "%s", heard.text);
    }
}

static void tear_down(void)
{
    fsm_fixture_reopen(&fixture);
    fsm_fixture_deinit(&fixture);
}

TestSuite(fsm_user_mirror, .init = set_up, .fini = tear_down);

static enum status apply(
    enum meta_command_type type, uint64_t instance, const char *secret, struct meta_user user)
{
    struct meta_command command = meta_fixture_user(instance, "shop");

    user.instance = command.row.user.instance;
    user.access_key = command.row.user.access_key;
    user.secret_key = bytes_from_text(secret);
    command.type = type;
    command.row.user = user;
    return fsm_fixture_apply(&fixture, &command, &heard);
}

static struct meta_user expect_secret(const char *secret)
{
    cr_assert_eq(apply(META_USER_SECRET, 1, "", (struct meta_user){ 0 }), STATUS_OK);
    cr_assert(bytes_equal_text(heard.rows[0].user.secret_key, secret));
    return heard.rows[0].user;
}

Test(fsm_user_mirror, a_copy_is_replaced_in_one_step_and_keeps_its_id)
{
    struct meta_user copy = { .mirror_source = 9, .enabled = true, .created_ms = 5 };

    cr_assert_eq(apply(META_USER_MIRROR, 1, "first secret", copy), STATUS_OK, "%s", heard.text);
    cr_assert_eq(heard.rows[0].user.secret_key.size_bytes, 0);
    uint64_t id = heard.rows[0].user.id.value;
    copy.is_restricted = true;
    copy.rotated_ms = 7;
    cr_assert_eq(apply(META_USER_MIRROR, 1, "", copy), STATUS_OK);
    struct meta_user stored = expect_secret("first secret");
    cr_assert(stored.is_restricted && stored.created_ms == 5 && stored.rotated_ms == 0);
    cr_assert_eq(apply(META_USER_MIRROR, 1, "second secret", copy), STATUS_OK);
    stored = expect_secret("second secret");
    cr_assert(stored.id.value == id && stored.rotated_ms == 7);
}

Test(fsm_user_mirror, other_users_are_not_touched)
{
    const struct meta_user copy = { .mirror_source = 9 };

    cr_assert_eq(apply(META_USER_CREATE, 1, "own secret", (struct meta_user){ 0 }), STATUS_OK);
    cr_assert_eq(apply(META_USER_MIRROR, 1, "other secret", copy), STATUS_EXISTS);
    (void)expect_secret("own secret");
    cr_assert_eq(apply(META_USER_SECRET, 2, "", (struct meta_user){ 0 }), STATUS_NOT_FOUND);
    cr_assert_eq(apply(META_USER_DELETE, 1, "", (struct meta_user){ 0 }), STATUS_OK);
    cr_assert_eq(apply(META_USER_MIRROR, 1, "first secret", copy), STATUS_OK);
    cr_assert_eq(apply(META_USER_MIRROR, 2, "other secret", copy), STATUS_EXISTS);
    cr_assert_eq(
        apply(META_USER_MIRROR, 1, "other secret", (struct meta_user){ .mirror_source = 8 }),
        STATUS_EXISTS);
    (void)expect_secret("first secret");
}

Test(fsm_user_mirror, bad_copies_are_refused)
{
    struct meta_user copy = { .mirror_source = 9 };

    cr_assert_eq(
        apply(META_USER_MIRROR, 1, "a secret key", (struct meta_user){ 0 }), STATUS_INVALID);
    cr_assert_eq(apply(META_USER_MIRROR, 1, "", copy), STATUS_INVALID);
    cr_assert_eq(apply(META_USER_MIRROR, 1, "short", copy), STATUS_INVALID);
    cr_assert_eq(apply(META_USER_MIRROR, 3, "a secret key", copy), STATUS_NOT_FOUND);
    copy.rules = BYTES_LITERAL("x");
    cr_assert_eq(apply(META_USER_MIRROR, 1, "a secret key", copy), STATUS_INVALID);
}

Test(fsm_user_mirror, each_rotation_shows_in_the_row)
{
    uint64_t before_ms = 0;

    cr_assert_eq(apply(META_USER_CREATE, 1, "own secret", (struct meta_user){ 0 }), STATUS_OK);
    for (unsigned i = 0; i < 2; i++) {
        cr_assert_eq(apply(META_USER_ROTATE, 1, "new secret", (struct meta_user){ 0 }), STATUS_OK);
        cr_assert_gt(heard.rows[0].user.rotated_ms, before_ms);
        before_ms = heard.rows[0].user.rotated_ms;
    }
}
