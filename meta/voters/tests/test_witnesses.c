/* A sole voter judges its log by the witnesses' reports. The simulation covers elections. */
#include "meta/tests/witness_fixture.h"

static struct witness_fixture fixture;
static const struct witness_mark none = { 0 };

static enum status make_instance(void)
{
    return witness_fixture_command(&fixture, meta_fixture_instance("shop", 1));
}

static void restart(void)
{
    witness_fixture_pass(&fixture, 15000); /* a checkpoint makes the storage nodes' rows durable */
    meta_fixture_crash(&fixture.meta);
    cr_assert(meta_fixture_start(&fixture.meta));
}

Test(witnesses, after_a_start_no_log_changes_until_half_of_the_storage_nodes_have_reported)
{
    witness_fixture_begin(&fixture, 1, 3);
    restart();
    cr_assert_eq(make_instance(), STATUS_UNAVAILABLE);
    witness_fixture_report(&fixture, 0x20, none);
    witness_fixture_report(&fixture, 0x20, none);
    cr_assert_eq(make_instance(), STATUS_UNAVAILABLE);
    cr_assert_eq(witness_fixture_command(
                     &fixture, meta_fixture_node(META_NODE_REGISTER, META_ROLE_COMPUTE, 0x30, 0)),
        STATUS_OK);
    witness_fixture_report(&fixture, 0x21, none);
    cr_assert(witness_vouches(&fixture.told));
    cr_assert_eq(make_instance(), STATUS_OK);
    meta_fixture_deinit(&fixture.meta);
}

Test(witnesses, nothing_grows_before_the_storage_nodes_have_reported)
{
    struct meta_command shards = meta_fixture_instance("shop", 1);
    struct meta_command queues = meta_fixture_topic(1, "orders", 2);

    witness_fixture_begin(&fixture, 2, 1);
    cr_assert_eq(witness_fixture_command(&fixture, shards), STATUS_OK);
    cr_assert_eq(witness_fixture_command(&fixture, queues), STATUS_OK);
    restart();
    shards.type = META_INSTANCE_UPDATE;
    shards.position = META_SETS_SHARDS;
    queues.type = META_TOPIC_UPDATE;
    shards.row.instance.shard_count = queues.row.topic.queue_count = 4;
    cr_expect_neq(witness_fixture_command(&fixture, shards), STATUS_OK);
    cr_expect_neq(witness_fixture_command(&fixture, queues), STATUS_OK);
    cr_expect_neq(witness_fixture_command(&fixture, meta_fixture_topic(1, "new", 1)), STATUS_OK);
    witness_fixture_report(&fixture, 0x20, none);
    cr_expect_eq(witness_fixture_command(&fixture, shards), STATUS_OK);
    cr_expect_eq(witness_fixture_command(&fixture, queues), STATUS_OK);
    meta_fixture_deinit(&fixture.meta);
}

Test(witnesses, one_storage_node_is_enough_after_half_a_minute)
{
    witness_fixture_begin(&fixture, 2, 3);
    restart();
    witness_fixture_pass(&fixture, 60000);
    witness_fixture_report(&fixture, 0x20, none);
    cr_assert(fixture.told.is_waiting);
    witness_fixture_pass(&fixture, 31000);
    cr_assert_eq(make_instance(), STATUS_OK);
    meta_fixture_deinit(&fixture.meta);
}

/* Each start adds entries under a later term, so the log soon passes the forgotten index. */
Test(witnesses, a_higher_index_and_term_are_no_all_clear)
{
    witness_fixture_begin(&fixture, 3, 1);
    struct witness_mark seen = witness_fixture_forget(&fixture);
    restart();
    witness_fixture_report(&fixture, 0x20, seen);
    cr_assert(witness_is_before(seen, fixture.told.applied));
    cr_assert(fixture.told.is_forked);
    cr_assert_eq(make_instance(), STATUS_UNAVAILABLE);
    witness_fixture_pass(&fixture, 4000);
    cr_assert_not_null(strstr(metadata_node_not_ready(fixture.meta.voter), "stale"));
    meta_fixture_deinit(&fixture.meta);
}

Test(witnesses, a_stale_sole_voter_stops_when_another_voter_leads)
{
    witness_fixture_begin(&fixture, 4, 1);
    struct witness_mark seen = witness_fixture_forget(&fixture);
    fixture.leader = fixture.told.node; /* the witness remembers this voter's earlier process */
    witness_fixture_report(&fixture, 0x20, seen);
    cr_assert_not(witness_vouches(&fixture.told));
    cr_assert_null(strstr(fixture.meta.reason, "old copy"));
    fixture.leader = meta_fixture_uuid(0x11);
    witness_fixture_report(&fixture, 0x20, seen);
    cr_assert_not_null(strstr(fixture.meta.reason, "old copy"), "%s", fixture.meta.reason);
    meta_fixture_deinit(&fixture.meta);
}

static void ignore_begin(UNUSED void *context)
{
}

static void count_row(UNUSED const struct meta_row *row, void *context)
{
    (*(uint32_t *)context)++;
}

static void ignore_index(
    UNUSED uint64_t index, UNUSED uint64_t time_ms, UNUSED bool is_snapshot, UNUSED void *context)
{
}

static uint32_t rows_from_a_stale_leader(bool with_secrets)
{
    uint32_t row_count = 0;
    struct meta_client_watch_handlers handlers = { ignore_begin, count_row, ignore_index,
        &row_count };

    witness_fixture_begin(&fixture, 5, 1);
    witness_fixture_report(&fixture, 0x20, witness_fixture_forget(&fixture));
    meta_client_watch(fixture.meta.meta, &handlers, with_secrets);
    witness_fixture_pass(&fixture, 3000);
    meta_fixture_deinit(&fixture.meta);
    return row_count;
}

Test(witnesses, a_stale_leader_gives_a_new_compute_node_no_state)
{
    cr_assert_eq(rows_from_a_stale_leader(true), 0);
}

Test(witnesses, a_stale_leader_shows_its_state_to_storage_nodes_and_operators)
{
    cr_assert_gt(rows_from_a_stale_leader(false), 0);
}
