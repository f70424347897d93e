/* Goal: the limit on an instance's storage, and how it is kept. Method: a table for the rule;
 * commands to a state machine. cluster-tests/sim/test_tenants.c has the whole way. */
#include "meta/space.h"
#include "meta/state/tests/fsm_fixture.h"
#include "meta/tests/meta_fixture.h"
#include "net/proto/space.h"

Test(space_rule, a_node_holds_one_copy_at_most)
{
    const uint64_t even[] = { 90, 90, 90, 90 }, uneven[] = { 1000, 60, 30, 10 };

    cr_expect_eq(space_rule_fits(even, 4, 3), 120);
    cr_expect_eq(space_rule_fits(even, 4, 1), 360);
    cr_expect_eq(space_rule_fits(even, 2, 3), 90, "one of three is away");
    cr_expect_eq(space_rule_fits(uneven, 3, 3), 30);
    cr_expect_eq(space_rule_fits(uneven, 4, 3), 40);
    cr_expect_eq(space_rule_fits(uneven, 4, 2), 100);
    cr_expect_eq(space_rule_fits(even, 0, 3), 0);
}

Test(space_rule, half_of_the_space_only_beside_others)
{
    struct meta_instance instance = { 0 };

    cr_expect_eq(space_rule_limit(&instance, 6400, 1), 0, "an upgrade refuses no send");
    instance.has_default_limit = true;
    cr_expect_eq(space_rule_limit(&instance, 6400, 0), 0);
    cr_expect(!space_rule_is_full(&instance, UINT64_MAX, 0));
    cr_expect_eq(space_rule_limit(&instance, 6400, 1), 3200);
    cr_expect(!space_rule_is_full(&instance, 3200, 3200));
    cr_expect(space_rule_is_full(&instance, 3201, 3200));
    instance.is_full = true;
    cr_expect(space_rule_is_full(&instance, 3101, 3200));
    cr_expect(!space_rule_is_full(&instance, 3100, 3200));
    instance.max_storage_bytes = 9000;
    cr_expect_eq(space_rule_limit(&instance, 6400, 0), 9000);
    cr_expect_eq(space_rule_limit(&instance, 6400, 1), 9000);
    cr_expect(space_rule_is_full(&instance, 8800, 9000));
    instance.is_full = false;
    cr_expect(!space_rule_is_full(&instance, 9000, 9000));
}

Test(space_rule, a_full_instance_has_a_bounded_reserve)
{
    struct meta_instance instance = { .is_full = true };

    cr_expect_not(space_rule_is_reserve_used(&instance, UINT64_MAX, 4000), "before format 16");
    instance.full_bytes = 4100;
    cr_expect_not(space_rule_is_reserve_used(&instance, 5100, 4000));
    cr_expect(space_rule_is_reserve_used(&instance, 5101, 4000));
    instance = (struct meta_instance){ .max_storage_bytes = MIB(1), .full_bytes = MIB(500) };
    cr_expect_not(space_rule_is_reserve_used(&instance, MIB(516), MIB(1)), "the limit was lowered");
    cr_expect(space_rule_is_reserve_used(&instance, MIB(517), MIB(1)));
    instance.max_storage_bytes = MIB(600);
    cr_expect_not(space_rule_is_reserve_used(&instance, MIB(1200), MIB(600)));
    cr_expect(space_rule_is_reserve_used(&instance, MIB(1201), MIB(600)));
}

static struct meta_shard_deleted deleted_after(struct meta_shard_deleted before, uint64_t raw_bytes,
    uint64_t live_bytes, uint64_t stored_bytes)
{
    const struct space_deleted told = { .raw_bytes = raw_bytes, .live_raw_bytes = live_bytes };

    return space_rule_deleted(&before, &told, stored_bytes);
}

Test(space_rule, deleted_bytes_are_a_share_of_the_shard)
{
    struct meta_shard_deleted first =
        deleted_after((struct meta_shard_deleted){ 0 }, 9000, 1000, 5000);

    cr_expect_eq(first.stored_bytes, 4500);
    cr_expect_eq(deleted_after(first, 3000, 900000, 6000).stored_bytes, 1500, "after a trim");
    cr_expect_eq(deleted_after(first, 9500, 1500, 6500).stored_bytes, 5000, "a second deletion");
    cr_expect_eq(deleted_after(first, 0, 0, 6000).stored_bytes, 0);
    cr_expect_eq(deleted_after(first, 8000, 0, 100).stored_bytes, 100, "no more than there is");
    cr_expect_eq(
        space_part(UINT64_C(1) << 60, UINT64_C(1) << 50, UINT64_C(1) << 52), UINT64_C(1) << 58);
}

Test(space_rule, deleted_bytes_are_forgiven_up_to_one_limit)
{
    struct meta_instance instance = { .has_default_limit = true };

    cr_expect_eq(
        space_counted(900, 800, space_rule_forgiven(&instance, 0)), 100, "it has no limit");
    cr_expect_eq(space_counted(900, 800, space_rule_forgiven(&instance, 500)), 650);
    instance.max_storage_bytes = 500;
    cr_expect_eq(space_counted(900, 800, space_rule_forgiven(&instance, 500)), 400);
    cr_expect_eq(space_counted(900, 300, space_rule_forgiven(&instance, 500)), 600);
}

Test(space_rule, trimmed_segments_are_not_forgiven_again)
{
    const struct meta_shard_deleted deleted = { 1000, 1000, 4 };
    struct mem mem;

    mem_init(&mem, 0);
    struct tallies segments = { .mem = &mem };
    tallies_add(&segments, (struct bill_tally){ 1, 5, 7000 });
    cr_expect_eq(space_rule_on_disk(&segments, 1, &deleted), 0);
    tallies_add(&segments, (struct bill_tally){ 1, 4, 3000 });
    cr_expect_eq(space_rule_on_disk(&segments, 1, &deleted), 1000);
    tallies_clear(&segments);
    mem_deinit(&mem);
}

static struct fsm_fixture fixture;
static struct fsm_heard heard;

static enum status apply(enum meta_command_type type, uint64_t max_bytes, bool is_full)
{
    struct meta_command command = meta_fixture_instance("a", 4);

    command.type = type;
    command.row.instance.id.value = 1;
    command.row.instance.replicas = command.row.instance.ack_quorum = 1;
    command.row.instance.max_storage_bytes = max_bytes;
    command.row.instance.is_full = is_full;
    return fsm_fixture_apply(&fixture, &command, &heard);
}

Test(space_rule, an_instance_of_an_earlier_version_has_the_default_when_it_is_asked_for)
{
    fsm_fixture_init(&fixture);
    fsm_fixture_raise(&fixture, SPACE_FORMAT - 1);
    cr_assert_eq(apply(META_INSTANCE_CREATE, 0, false), STATUS_OK);
    fsm_fixture_raise(&fixture, SPACE_FORMAT);
    cr_assert_eq(apply(META_INSTANCE_CREATE, 0, false), STATUS_OK, "the same again");
    cr_expect(!heard.rows[0].instance.has_default_limit);
    cr_assert_eq(apply(META_INSTANCE_UPDATE, SPACE_LIMIT_DEFAULT, false), STATUS_OK);
    cr_expect(heard.rows[0].instance.has_default_limit);
    fsm_fixture_deinit(&fixture);
}

Test(space_rule, the_limit_is_the_operators_and_the_mark_the_leaders)
{
    const struct meta_instance *answer = &heard.rows[0].instance;

    fsm_fixture_init(&fixture);
    fsm_fixture_raise(&fixture, SPACE_FORMAT);
    cr_expect_eq(apply(META_INSTANCE_FULL, 0, true), STATUS_NOT_FOUND);
    cr_expect_eq(apply(META_INSTANCE_CREATE, MIB(1) - 1, false), STATUS_INVALID);
    cr_assert_eq(apply(META_INSTANCE_CREATE, MIB(1), true), STATUS_OK);
    cr_expect(answer->max_storage_bytes == MIB(1) && !answer->is_full);
    cr_expect_eq(apply(META_INSTANCE_CREATE, MIB(2), false), STATUS_CONFLICT);
    cr_expect_eq(apply(META_INSTANCE_UPDATE, 100, false), STATUS_INVALID);
    cr_expect_eq(apply(META_INSTANCE_FULL, MIB(2), true), STATUS_CONFLICT, "of another limit");
    cr_assert_eq(apply(META_INSTANCE_FULL, MIB(1), true), STATUS_OK);
    fsm_fixture_reopen(&fixture);
    cr_assert_eq(apply(META_INSTANCE_UPDATE, 0, false), STATUS_OK);
    cr_expect(answer->max_storage_bytes == MIB(1) && answer->is_full);
    cr_assert_eq(apply(META_INSTANCE_UPDATE, SPACE_LIMIT_DEFAULT, false), STATUS_OK);
    cr_expect_eq(answer->max_storage_bytes, 0);
    cr_expect_str_neq(heard.text, "unchanged");
    fsm_fixture_deinit(&fixture);
}
