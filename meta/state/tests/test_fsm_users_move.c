/* Goal: a move takes all users or none, keeps their secrets and rights, and a secret opens only
 * where the leader has allowed it. Method: commands to the state machine, with really sealed
 * secrets. */
#include "base/text.h"
#include "meta/security/seal_row.h"
#include "meta/state/fsm_call.h"
#include "meta/state/fsm_seal.h"
#include "meta/state/tests/fsm_fixture.h"
#include "meta/tests/meta_fixture.h"
#include "net/proto/access_rule.h"

static struct fsm_fixture fixture;
static struct fsm_heard heard;
static const struct seal_file keys = { 1, { { { 7 } } } };
static char secret[NAME_BYTES_MAX + 1];
static uint8_t rules[META_USER_RULES_BYTES_MAX];
static size_t rules_bytes;

static enum status apply(struct meta_command command)
{
    static uint64_t request;

    request++;
    memcpy(command.request + 8, &request, sizeof(request));
    return fsm_fixture_apply(&fixture, &command, &heard);
}

static void begin(void)
{
    static const char *const names[] = { "one", "two", "three" };
    const struct access_rule rule = { .actions = ACCESS_PUB, .pattern = BYTES_LITERAL("orders") };
    uint8_t encoded[ACCESS_RULE_BYTES_MAX];
    size_t size_bytes = access_rule_encode(&rule, encoded);

    for (; rules_bytes + size_bytes <= sizeof(rules); rules_bytes += size_bytes)
        memcpy(rules + rules_bytes, encoded, size_bytes);
    memset(secret, 's', NAME_BYTES_MAX);
    fsm_fixture_init(&fixture);
    fsm_fixture_raise(&fixture, FORMAT_GROWTH);
    for (size_t i = 0; i < ARRAY_COUNT(names); i++) {
        struct meta_command command = meta_fixture_instance(names[i], 1);

        command.row.instance.replicas = command.row.instance.ack_quorum = 1;
        cr_assert_eq(apply(command), STATUS_OK, "%s", heard.text);
    }
}

static void end(void)
{
    fsm_fixture_reopen(&fixture);
    fsm_fixture_deinit(&fixture);
}

TestSuite(fsm_users_move, .init = begin, .fini = end);

static enum status user(enum meta_command_type type, uint64_t instance, const char *name)
{
    struct meta_command command = meta_fixture_user(instance, name);
    struct seal_row_scratch scratch;

    command.type = type;
    command.row.user.secret_key = bytes_from_text(secret);
    command.row.user.rules = bytes_make(rules, rules_bytes);
    command.row.user.is_restricted = command.row.user.is_admin = true;
    command.row.user.mirror_source = type == META_USER_MIRROR;
    seal_row_wrap(fixture.env, &keys.keys[0], &command.row, &scratch);
    return apply(command);
}

/* It has permits for the secrets that were sealed in the first `origin_count` instances. */
static enum status move(uint64_t source, uint64_t target, uint64_t origin_count)
{
    uint8_t permits[3 * SEAL_PERMIT_BYTES];
    struct writer out = writer_make(permits, sizeof(permits));

    for (uint64_t origin = 1; origin <= origin_count; origin++)
        seal_permit_make(&keys.keys[0], origin, target, &out);
    return apply((struct meta_command){ .type = META_USERS_MOVE,
        .position = source,
        .payload = writer_slice(&out),
        .row = { .table = META_TABLE_INSTANCE, .instance.id = { target } } });
}

static struct meta_row stored(const char *name)
{
    struct meta_row row;

    cr_assert_eq(store_find(fixture.store, store_scratch(fixture.store), META_TABLE_USER, 0,
                     bytes_from_text(name), &row),
        STATUS_OK);
    return row;
}

static void expect_in(const char *name, uint64_t instance)
{
    struct meta_row row = stored(name);
    struct seal_row_scratch scratch;

    cr_assert_eq(row.user.instance.value, instance);
    cr_assert(row.user.is_restricted && row.user.is_admin);
    cr_assert(bytes_equal(row.user.rules, bytes_make(rules, rules_bytes)));
    cr_assert_not(fsm_seal_is_due(&row, seal_key_fingerprint(&keys.keys[0])));
    cr_assert_eq(seal_row_unwrap(&keys, &row, &scratch), STATUS_OK);
    cr_assert(bytes_equal_text(row.user.secret_key, secret));
}

Test(fsm_users_move, secrets_survive_several_moves_and_a_rotation)
{
    cr_assert_eq(user(META_USER_CREATE, 1, "app"), STATUS_OK, "%s", heard.text);
    cr_assert_eq(user(META_USER_CREATE, 1, "anonymous"), STATUS_OK);
    cr_assert_eq(user(META_USER_CREATE, 2, "own"), STATUS_OK);
    cr_assert_eq(move(1, 2, 1), STATUS_OK, "%s", heard.text);
    expect_in("app", 2);
    expect_in("anonymous", 1);
    cr_assert_eq(stored("app").user.id.value, 4, "grants to the old id end");
    cr_assert_eq(move(1, 2, 1), STATUS_OK);
    cr_assert_str_eq(heard.text, "unchanged");
    cr_assert_eq(move(2, 3, 1), STATUS_CONFLICT, "one permit is missing");
    expect_in("app", 2);
    cr_assert_eq(move(2, 3, 2), STATUS_OK);
    cr_assert_eq(user(META_USER_ROTATE, 2, "own"), STATUS_NOT_FOUND);
    cr_assert_eq(user(META_USER_ROTATE, 3, "own"), STATUS_OK);
    expect_in("own", 3);
    cr_assert_eq(move(3, 1, 3), STATUS_OK);
    expect_in("app", 1);
    expect_in("own", 1);
}

Test(fsm_users_move, a_moved_secret_is_still_bound_to_its_row)
{
    struct seal_row_scratch scratch;
    uint8_t changed[META_SEALED_BYTES_MAX];

    cr_assert_eq(user(META_USER_CREATE, 1, "app"), STATUS_OK);
    cr_assert_eq(move(1, 2, 1), STATUS_OK);
    const struct meta_row good = stored("app");
    struct meta_row row = good;
    row.user.instance.value = 3;
    cr_assert_eq(seal_row_unwrap(&keys, &row, &scratch), STATUS_CORRUPT);
    row = good;
    row.user.access_key = BYTES_LITERAL("other");
    cr_assert_eq(seal_row_unwrap(&keys, &row, &scratch), STATUS_CORRUPT);
    row = good;
    for (size_t i = 1; i < good.user.sealed.size_bytes; i++) {
        memcpy(changed, good.user.sealed.base, good.user.sealed.size_bytes);
        changed[i] ^= 1;
        row.user.sealed = bytes_make(changed, good.user.sealed.size_bytes);
        cr_assert_neq(seal_row_unwrap(&keys, &row, &scratch), STATUS_OK);
        row.user.sealed.size_bytes = i;
        cr_assert_neq(seal_row_unwrap(&keys, &row, &scratch), STATUS_OK);
    }
}

Test(fsm_users_move, a_full_instance_moves_with_its_count)
{
    char name[16];

    for (unsigned i = 0; i < FSM_USERS_MAX; i++) {
        (void)text_format(name, sizeof(name), "app%u", i);
        cr_assert_eq(user(META_USER_CREATE, 1, name), STATUS_OK, "%s", heard.text);
    }
    cr_assert_eq(user(META_USER_CREATE, 2, "own"), STATUS_OK);
    cr_assert_eq(move(1, 2, 1), STATUS_TOO_LARGE);
    expect_in("app0", 1);
    cr_assert_eq(move(1, 3, 1), STATUS_OK, "%s", heard.text);
    expect_in("app0", 3);
    expect_in(name, 3);
    cr_assert_eq(user(META_USER_CREATE, 3, "more"), STATUS_TOO_LARGE);
    cr_assert_eq(user(META_USER_CREATE, 1, "more"), STATUS_OK);
}

Test(fsm_users_move, a_standby_keeps_its_copies_until_the_switch)
{
    struct meta_command topic = { .type = META_TOPIC_MIRROR,
        .row = { .table = META_TABLE_TOPIC,
            .topic = { .instance = { 1 },
                .name = BYTES_LITERAL("orders"),
                .type = META_TOPIC_NORMAL,
                .permission = META_PERM_READ_WRITE,
                .queue_count = 1,
                .mirror = META_MIRROR_FOLLOWING,
                .mirror_source = BYTES_LITERAL("tidemq east/one"),
                .mirror_queues = BYTES_LITERAL("one:1") } } };

    cr_assert_eq(apply(topic), STATUS_OK, "%s", heard.text);
    cr_assert_eq(user(META_USER_MIRROR, 1, "app"), STATUS_OK, "%s", heard.text);
    cr_assert_eq(move(1, 2, 1), STATUS_CONFLICT);
    topic.row.topic.mirror = META_MIRROR_SWITCHED;
    cr_assert_eq(apply(topic), STATUS_OK, "%s", heard.text);
    cr_assert_eq(move(1, 2, 1), STATUS_OK, "%s", heard.text);
    cr_assert_eq(user(META_USER_MIRROR, 1, "app"), STATUS_EXISTS);
    cr_assert_eq(user(META_USER_MIRROR, 2, "app"), STATUS_EXISTS);
}

Test(fsm_users_move, bad_input_is_refused)
{
    const uint8_t new_key[17] = { FSM_SEAL_ANNOUNCED, 6 };

    cr_assert_eq(user(META_USER_CREATE, 1, "app"), STATUS_OK);
    cr_assert_eq(move(1, 1, 1), STATUS_INVALID);
    cr_assert_eq(move(0, 2, 1), STATUS_NOT_FOUND);
    cr_assert_eq(move(UINT64_MAX, 2, 1), STATUS_NOT_FOUND);
    cr_assert_eq(move(1, 4, 1), STATUS_NOT_FOUND);
    cr_assert_eq(apply((struct meta_command){ .type = META_USERS_MOVE }), STATUS_INVALID);
    cr_assert_eq(apply((struct meta_command){
                     .type = META_SEAL_STEP, .payload = { new_key, sizeof(new_key) } }),
        STATUS_OK);
    cr_assert_eq(move(1, 2, 1), STATUS_CONFLICT);
    expect_in("app", 1);
}
