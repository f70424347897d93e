/* A recovery begins a new era, also if the power fails in the middle of it. */
#include "meta/tests/witness_fixture.h"

static struct witness_fixture fixture;

static enum status recover(bool is_forced)
{
    uint8_t bytes[WITNESS_ORDER_BYTES];
    struct writer out = writer_make(bytes, sizeof(bytes));

    witness_order_encode(&out, &(struct witness_order){ .is_forced = is_forced });
    return witness_fixture_call(&fixture,
        (struct meta_client_call){ .method = WITNESS_RECOVER, .payload = writer_slice(&out) });
}

/* The first `count` storage nodes answer. Each has heard of the storage node `peer`. */
static enum status recover_from(uint8_t count, uint8_t peer)
{
    uint8_t bytes[4][1024];
    struct writer peers = writer_make(bytes[0], 1024), all = writer_make(bytes[1], 1024),
                  out = writer_make(bytes[2], 1024);

    witness_peer_encode(&peers, &(struct witness_peer){ .node = meta_fixture_uuid(peer) });
    for (uint8_t i = 0; i < count; i++) {
        struct writer one = writer_make(bytes[3], 1024);

        witness_holdings_encode(
            &one, &(struct witness_holdings){
                      .node = meta_fixture_uuid(0x20 + i), .peers = writer_slice(&peers) });
        writer_blob(&all, writer_slice(&one));
    }
    witness_order_encode(&out, &(struct witness_order){ .holdings = writer_slice(&all) });
    return witness_fixture_call(&fixture,
        (struct meta_client_call){ .method = WITNESS_RECOVER, .payload = writer_slice(&out) });
}

static void be_stale(struct witness_mark seen)
{
    witness_fixture_report(&fixture, 0x20, seen);
    witness_fixture_pass(&fixture, 2500);
}

Test(recover, it_needs_a_stale_voter_and_every_storage_node_or_force)
{
    witness_fixture_begin(&fixture, 1, 1);
    cr_assert_eq(recover(true), STATUS_CONFLICT);
    struct witness_mark seen = witness_fixture_forget(&fixture);
    be_stale(seen);
    cr_assert_eq(recover(false), STATUS_CONFLICT);
    cr_assert_eq(recover(true), STATUS_OK);
    cr_assert_eq(witness_fixture_command(&fixture, meta_fixture_instance("shop", 1)), STATUS_OK);
    witness_fixture_report(&fixture, 0x20, seen);
    cr_assert(witness_vouches(&fixture.told));
    cr_assert_eq(witness_era(fixture.told.applied.index), 1);
    cr_assert_eq(recover(true), STATUS_CONFLICT);
    meta_fixture_deinit(&fixture.meta);
}

Test(recover, it_needs_a_forgotten_storage_node_that_another_one_knows)
{
    witness_fixture_begin(&fixture, 2, 1);
    be_stale(witness_fixture_forget(&fixture));
    cr_assert_eq(recover_from(1, 0x21), STATUS_CONFLICT);
    cr_assert_eq(recover_from(2, 0x21), STATUS_OK);
    meta_fixture_deinit(&fixture.meta);
}

Test(recover, it_needs_a_forgotten_storage_node_that_reports_to_the_voter)
{
    witness_fixture_begin(&fixture, 3, 1);
    struct witness_mark seen = witness_fixture_forget(&fixture);
    be_stale(seen);
    witness_fixture_report(&fixture, 0x21, seen);
    cr_assert_eq(recover_from(1, 0x20), STATUS_CONFLICT);
    cr_assert_eq(recover_from(2, 0x20), STATUS_OK);
    meta_fixture_deinit(&fixture.meta);
}

Test(recover, a_power_cut_leaves_the_old_era_or_the_new_one)
{
    uint32_t counts[2] = { 0 };
    bool was_cut = true;

    for (uint64_t op = 1; was_cut; op++) {
        fixture = (struct witness_fixture){ .is_done = false };
        witness_fixture_begin(&fixture, op, 1);
        struct witness_mark seen = witness_fixture_forget(&fixture);
        be_stale(seen);
        env_sim_crash_at_disk_op(fixture.meta.node, op);
        bool is_answered = recover(true) == STATUS_OK;
        witness_fixture_pass(&fixture, 50);
        was_cut = !env_sim_node_is_up(fixture.meta.node);
        meta_fixture_crash(&fixture.meta);
        cr_assert(meta_fixture_start(&fixture.meta), "%llu: %s", (unsigned long long)op,
            fixture.meta.reason);
        witness_fixture_report(&fixture, 0x20, seen);
        uint64_t era = witness_era(fixture.told.applied.index);
        cr_assert(era == 1 || (era == 0 && !is_answered));
        cr_assert_eq(witness_vouches(&fixture.told), era == 1);
        counts[era]++;
        meta_fixture_deinit(&fixture.meta);
    }
    cr_assert(counts[0] > 0 && counts[1] > 1);
}
