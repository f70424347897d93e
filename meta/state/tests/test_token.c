/* Goal: a token lets in as many as it says and nobody else, names are never given twice, and the
 * tables have an end. Method: commands on the state machine; the store is reopened for its hash. */
#include "base/text.h"
#include "meta/state/tests/fsm_fixture.h"
#include "meta/state/token.h"
#include "meta/tests/meta_fixture.h"

#define T0     1000000u
#define TTL_MS 900000u

static struct fsm_fixture fixture;
static struct fsm_heard heard;

static void begin(void)
{
    fsm_fixture_init(&fixture);
    fsm_fixture_raise(&fixture, 9);
}

static void end(void)
{
    fsm_fixture_reopen(&fixture);
    fsm_fixture_deinit(&fixture);
}

TestSuite(token, .init = begin, .fini = end);

static enum status apply(struct meta_command command)
{
    static uint32_t count;

    count++;
    memcpy(command.request + 4, &count, sizeof(count));
    return fsm_fixture_apply(&fixture, &command, &heard);
}

static enum status create(uint16_t token, uint8_t role, uint32_t uses, uint64_t now_ms)
{
    uint8_t bytes[ENROL_TICKET_BYTES];
    struct writer out = writer_make(bytes, sizeof(bytes));

    enrol_ticket_encode(&out, &(struct enrol_ticket){ { (uint8_t)(token >> 8), (uint8_t)token },
                                  role, false, uses, 0, now_ms, now_ms + TTL_MS });
    return apply((struct meta_command){ .type = META_TOKEN_CREATE, .payload = writer_slice(&out) });
}

static enum status revoke_one(uint8_t token)
{
    const uint8_t hash[8] = { 0, token };

    return apply((struct meta_command){ .type = META_TOKEN_REVOKE, .position = enrol_id(hash) });
}

/* From 100 on, the id of a compute node that has enrolled. */
static struct uuid uuid_of(uint8_t node)
{
    const uint8_t digest[ENROL_DIGEST_BYTES] = { 0, node };

    return node >= 100 ? enrol_uuid(ENROL_COMPUTE, digest) : meta_fixture_uuid(node);
}

/* The name, or the sentence of the refusal. */
static const char *use(uint8_t token, uint8_t role, uint8_t node, const char *name, uint64_t now_ms)
{
    uint8_t bytes[ENROL_MEMBER_BYTES_MAX];
    struct writer out = writer_make(bytes, sizeof(bytes));

    enrol_member_encode(&out,
        &(struct enrol_member){ uuid_of(node), role, { 0, token }, now_ms, bytes_from_text(name) });
    enum status status =
        apply((struct meta_command){ .type = META_TOKEN_USE, .payload = writer_slice(&out) });
    cr_assert_eq(status == STATUS_OK, strchr(heard.text, ' ') == NULL, "%s", heard.text);
    return heard.text;
}

static enum status node_try(
    enum meta_command_type type, enum meta_role role, uint8_t node, const char *name)
{
    struct meta_command command = meta_fixture_node(type, role, node, 1);

    command.row.node.uuid = uuid_of(node);
    command.row.node.name = bytes_from_text(name);
    return apply(command);
}

static void node_do(
    enum meta_command_type type, enum meta_role role, uint8_t node, const char *name)
{
    cr_assert_eq(node_try(type, role, node, name), STATUS_OK, "%s", heard.text);
}

static bool count_one(void *context, UNUSED uint64_t key, UNUSED struct bytes item)
{
    return ++*(uint32_t *)context > 0;
}

static uint32_t count_of(enum store_kind kind)
{
    uint32_t count = 0;

    cr_assert_eq(store_item_each(
                     fixture.store, &(struct bill_keys){ kind, 0, UINT64_MAX }, count_one, &count),
        STATUS_OK);
    return count;
}

#define REFUSED(said, words) cr_expect_not_null(strstr((said), (words)), "%s", heard.text)

Test(token, lets_in_as_many_as_it_says)
{
    cr_assert_eq(create(1, ENROL_STORAGE, 2, T0), STATUS_OK);
    cr_expect_eq(create(1, ENROL_META, 9, T0), STATUS_EXISTS);
    cr_expect_eq(create(2, ENROL_META, 0, T0), STATUS_INVALID);
    REFUSED(use(2, ENROL_STORAGE, 1, "", T0), "does not know");
    REFUSED(use(1, ENROL_META, 1, "", T0), "another role");
    REFUSED(use(1, ENROL_STORAGE, 1, "", T0 + TTL_MS), "expired");
    cr_expect_str_eq(use(1, ENROL_STORAGE, 1, "", T0), "storage-1");
    cr_expect_str_eq(use(1, ENROL_STORAGE, 1, "", T0), "storage-1");
    cr_expect_str_eq(use(1, ENROL_STORAGE, 2, "", T0), "storage-2");
    REFUSED(use(1, ENROL_STORAGE, 3, "", T0), "used up");
    cr_expect_str_eq(use(1, ENROL_STORAGE, 2, "other", T0), "storage-2");
    cr_expect_eq(revoke_one(1), STATUS_OK);
    cr_expect_eq(revoke_one(2), STATUS_NOT_FOUND);
    REFUSED(use(1, ENROL_STORAGE, 2, "", T0), "revoked");
}

Test(token, names_are_not_given_twice)
{
    cr_assert_eq(create(1, ENROL_STORAGE, 99, T0), STATUS_OK);
    node_do(META_NODE_REGISTER, META_ROLE_STORAGE, 50, "storage-1");
    cr_expect_str_eq(use(1, ENROL_STORAGE, 1, "storage-2", T0), "storage-2");
    cr_expect_str_eq(use(1, ENROL_STORAGE, 2, "", T0), "storage-3");
    REFUSED(use(1, ENROL_STORAGE, 3, "storage-1", T0), "is taken:");
    REFUSED(use(1, ENROL_STORAGE, 3, "storage-3", T0), "has not finished");
    cr_expect_str_eq(use(1, ENROL_STORAGE, 50, "", T0), "storage-1", "it comes back");
    node_do(META_NODE_LOSE, META_ROLE_STORAGE, 50, "");
    REFUSED(use(1, ENROL_STORAGE, 3, "storage-1", T0), "is taken:");
    node_do(META_NODE_REMOVE, META_ROLE_STORAGE, 50, "");
    REFUSED(use(1, ENROL_STORAGE, 50, "", T0), "was removed");
    cr_expect_str_eq(use(1, ENROL_STORAGE, 3, "storage-1", T0), "storage-1");

    /* Joins that never finished are forgotten with their token; their numbers are not. */
    cr_assert(revoke_one(1) == STATUS_OK && create(2, ENROL_STORAGE, 1, T0) == STATUS_OK);
    cr_expect_str_eq(use(2, ENROL_STORAGE, 4, "", T0), "storage-4");
    cr_expect_eq(count_of(STORE_KIND_MEMBER), 1);
}

Test(token, a_lost_compute_node_gives_its_name_away)
{
    cr_assert_eq(create(1, ENROL_COMPUTE, 99, T0), STATUS_OK);
    cr_expect_str_eq(use(1, ENROL_COMPUTE, 1, "pod-0", T0), "pod-0");
    node_do(META_NODE_REGISTER, META_ROLE_COMPUTE, 1, "pod-0");
    REFUSED(use(1, ENROL_COMPUTE, 2, "pod-0", T0), "is taken:");
    node_do(META_NODE_LOSE, META_ROLE_COMPUTE, 1, "");
    cr_assert_eq(create(3, ENROL_STORAGE, 1, T0), STATUS_OK);
    REFUSED(use(3, ENROL_STORAGE, 3, "pod-0", T0), "is taken:"); /* it would revoke that node */
    cr_expect_str_eq(use(1, ENROL_COMPUTE, 2, "pod-0", T0), "pod-0");
    cr_assert_eq(create(2, ENROL_META, 1, T0), STATUS_OK);
    REFUSED(use(2, ENROL_META, 2, "", T0), "another role");
}

#define NO_ROW UINT8_MAX

static uint8_t state_of(uint8_t node)
{
    struct meta_row row;

    return store_node(fixture.store, store_scratch(fixture.store), uuid_of(node), &row) == STATUS_OK
               ? row.node.state
               : NO_ROW;
}

static bool may_start(uint8_t node)
{
    return node_try(META_NODE_REGISTER, META_ROLE_COMPUTE, node, "pod") == STATUS_OK;
}

static void assign(uint8_t node)
{
    cr_assert_eq(apply((struct meta_command){
                     .type = META_SHARD_ASSIGN, .shard = { 1 }, .desired = uuid_of(node) }),
        STATUS_OK, "%s", heard.text);
}

static bool count_row(void *context, UNUSED const struct meta_row *row)
{
    return ++*(uint32_t *)context > 0;
}

/* Each is to own the shard when it is lost, as the only compute node of a cluster is. */
Test(token, who_loses_its_name_never_comes_back_and_its_row_goes)
{
    struct meta_command instance = meta_fixture_instance("default", 1);
    uint32_t row_count = 0;

    instance.row.instance.replicas = instance.row.instance.ack_quorum = 1;
    cr_assert_eq(apply(instance), STATUS_OK, "%s", heard.text);
    cr_assert_eq(create(1, ENROL_COMPUTE, 999, T0), STATUS_OK);
    node_do(META_NODE_REGISTER, META_ROLE_COMPUTE, 1, "pod"); /* its certificate was made by hand */
    node_do(META_NODE_LOSE, META_ROLE_COMPUTE, 1, "pod");
    cr_assert_str_eq(use(1, ENROL_COMPUTE, 200, "other", T0), "other");
    node_do(META_NODE_REGISTER, META_ROLE_COMPUTE, 200, "other");
    node_do(META_NODE_LOSE, META_ROLE_COMPUTE, 200, "other");
    for (uint8_t node = 100; node < 130; node++) {
        cr_assert_str_eq(use(1, ENROL_COMPUTE, node, "pod", T0), "pod");
        cr_assert(!may_start(1));
        cr_assert(node < 101 || (state_of(node - 1) == META_NODE_REMOVED && !may_start(node - 1)));
        cr_assert(node < 102 || (state_of(node - 2) == NO_ROW && !may_start(node - 2)));
        cr_assert(may_start(node));
        node_do(META_NODE_ACTIVATE, META_ROLE_COMPUTE, node, "pod");
        assign(node);
        node_do(META_NODE_LOSE, META_ROLE_COMPUTE, node, "pod");
    }
    cr_expect_eq(state_of(200), META_NODE_LOST, "it has another name");
    cr_assert_eq(store_all(fixture.store, META_TABLE_NODE, count_row, &row_count), STATUS_OK);
    cr_expect_eq(row_count, 4);
    cr_expect_eq(count_of(STORE_KIND_MEMBER), 2);
}

Test(token, a_compute_node_may_start_late_unless_its_name_was_taken)
{
    const uint64_t later_ms = T0 + 20 * 86400000ull;

    cr_assert_eq(create(1, ENROL_COMPUTE, 9, T0), STATUS_OK);
    cr_assert_str_eq(use(1, ENROL_COMPUTE, 100, "pod", T0), "pod");
    cr_assert_str_eq(use(1, ENROL_COMPUTE, 101, "compute-1", T0), "compute-1");
    cr_assert_str_eq(use(1, ENROL_COMPUTE, 102, "never", T0), "never");
    cr_assert_str_eq(use(1, ENROL_COMPUTE, 103, "pod", T0 + 60000), "pod");
    cr_expect(!may_start(100));
    cr_expect_not_null(strstr(heard.text, "has taken the name pod"), "%s", heard.text);

    cr_assert_eq(create(2, ENROL_COMPUTE, 9, later_ms), STATUS_OK);
    cr_expect_str_eq(use(2, ENROL_COMPUTE, 104, "", later_ms), "compute-2");
    cr_expect_str_eq(use(2, ENROL_COMPUTE, 105, "pod", later_ms), "pod");
    cr_expect(!may_start(103));
    cr_expect(may_start(101), "its token has long ended");

    cr_assert_eq(create(3, ENROL_COMPUTE, 9, later_ms + ENROL_TTL_MS_MAX), STATUS_OK);
    cr_expect_str_eq(use(3, ENROL_COMPUTE, 106, "last", later_ms + ENROL_TTL_MS_MAX), "last");
    cr_expect_eq(count_of(STORE_KIND_MEMBER), 1, "their certificates have ended");
}

Test(token, a_compute_node_that_never_registers_holds_its_name_for_a_minute)
{
    cr_assert(create(1, ENROL_COMPUTE, 9, T0) == STATUS_OK &&
              create(2, ENROL_STORAGE, 9, T0) == STATUS_OK);
    cr_expect_str_eq(use(1, ENROL_COMPUTE, 1, "pod-0", T0), "pod-0");
    cr_expect_str_eq(use(2, ENROL_STORAGE, 2, "disk", T0), "disk");
    REFUSED(use(1, ENROL_COMPUTE, 3, "pod-0", T0 + 59999), "has not finished");
    cr_expect_str_eq(use(1, ENROL_COMPUTE, 3, "pod-0", T0 + 60000), "pod-0");
    REFUSED(use(2, ENROL_STORAGE, 4, "disk", T0 + 60000), "has not finished");
}

Test(token, the_table_has_an_end_and_what_is_over_goes)
{
    for (uint16_t i = 0; i < ENROL_TOKENS_MAX; i++)
        cr_assert_eq(create(i, ENROL_COMPUTE, 1, T0), STATUS_OK);
    cr_expect_eq(create(1000, ENROL_COMPUTE, 1, T0), STATUS_THROTTLED);
    cr_expect(revoke_one(7) == STATUS_OK && create(1000, ENROL_COMPUTE, 1, T0) == STATUS_OK);
    cr_expect_eq(create(1001, ENROL_COMPUTE, 1, T0 + TTL_MS), STATUS_OK);
    cr_expect_eq(count_of(STORE_KIND_TICKET), 1);
    cr_expect_eq(create(1002, ENROL_COMPUTE, 1, T0 + 2 * TTL_MS + TOKEN_KEPT_MS), STATUS_OK);
    cr_expect_eq(count_of(STORE_KIND_TICKET), 1);
}

static enum status authority_set(const char *certificate, const char *key, const char *before)
{
    uint8_t bytes[64];
    struct writer out = writer_make(bytes, sizeof(bytes));

    enrol_authority_encode(&out, &(struct enrol_authority){ bytes_from_text(certificate),
                                     bytes_from_text(key), bytes_from_text(before) });
    return apply(
        (struct meta_command){ .type = META_AUTHORITY_SET, .payload = writer_slice(&out) });
}

Test(token, a_renewed_ca_keeps_key_and_tokens_and_another_one_neither)
{
    struct enrol_authority stored;

    cr_expect_eq(authority_set("b", "", "a"), STATUS_CONFLICT);
    cr_assert(
        authority_set("a", "key", "") == STATUS_OK && create(1, ENROL_META, 1, T0) == STATUS_OK);
    cr_expect_eq(authority_set("b", "", "a"), STATUS_OK);
    cr_expect_eq(authority_set("c", "", "a"), STATUS_CONFLICT);
    cr_assert_eq(token_authority(fixture.store, store_scratch(fixture.store), &stored), STATUS_OK);
    cr_expect(bytes_equal_text(stored.key, "key") && bytes_equal_text(stored.before, "a"));
    cr_expect_eq(count_of(STORE_KIND_TICKET), 1);
    cr_expect_eq(authority_set("x", "other", ""), STATUS_OK);
    cr_expect_eq(count_of(STORE_KIND_TICKET), 0);
}
