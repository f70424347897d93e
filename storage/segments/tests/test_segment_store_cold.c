/* Goal: an interrupted drop never looks like a trim, because nothing would fetch the dropped blocks
 * again. Method: a replica drops its blocks, and loses power at a drawn moment. */
#include <criterion/criterion.h>

#include "net/proto/format.h"
#include "storage/segments/segment_store_cold.h"
#include "storage/segments/segment_store_private.h"
#include "storage/tests/segment_store_fixture.h"

#define LENGTH 10u

static void begin_drop(struct segment_store_fixture *fixture, struct segment_id id)
{
    const struct meta_segment row = { .id = id,
        .state = META_SEGMENT_SEALED,
        .length = LENGTH,
        .is_released = true,
        .upload = { .id = 1, .version = 1, .length = LENGTH, .index_bytes = 20 } };
    struct segment_store *store = fixture->store;
    struct segment *segment = segment_table_find(&store->table, id);

    store->format = 20;
    store->cold.trusts_bucket = true;
    segment_store_seal(store, id, LENGTH, 5);
    segment_store_cold_on_row(store, &row);
    (void)segment_store_cold_record(store, segment);
    segment_store_fixture_pass(fixture, 100);
    segment_store_cold_drop(store, segment);
}

Test(segment_store_cold, a_short_replica_drops_all_or_nothing)
{
    uint32_t dropped_count = 0, kept_count = 0;

    for (uint32_t seed = 0; seed < 100; seed++) {
        struct fixture_append what = {
            .segment = fixture_segment(1, 1, 1), .count = 1, .replica_count = 3
        };
        uint32_t block_count = 1 + seed % LENGTH;
        struct segment_store_fixture fixture;

        segment_store_fixture_open(&fixture, seed);
        cr_assert(segment_store_fixture_boot(&fixture));
        segment_store_fixture_append_some(&fixture, &what, block_count);
        begin_drop(&fixture, what.segment);
        segment_store_fixture_pass(&fixture, seed / LENGTH);
        segment_store_fixture_power_cut(&fixture);
        cr_assert(segment_store_fixture_boot(&fixture));
        const struct segment *segment = segment_table_find(&fixture.store->table, what.segment);
        cr_assert_eq(segment_first_needed(segment), 0, "seed %u", seed);
        if (segment_is_dropped(segment)) {
            dropped_count++;
        } else {
            cr_assert_eq(segment_has_all(segment), block_count == LENGTH);
            segment_store_fixture_read_all(&fixture, &what, 0, block_count);
            kept_count++;
        }
        segment_store_fixture_free(&fixture);
    }
    cr_assert(dropped_count > 0 && kept_count > 0);
}

Test(segment_store_cold, a_drop_stays_complete_after_corruption)
{
    for (uint32_t block_count = 2; block_count <= LENGTH; block_count++) {
        struct fixture_append what = {
            .segment = fixture_segment(1, 1, 1), .count = 1, .replica_count = 3
        };
        struct segment_store_fixture fixture;

        segment_store_fixture_open(&fixture, block_count);
        cr_assert(segment_store_fixture_boot(&fixture));
        segment_store_fixture_append_some(&fixture, &what, block_count);
        uint32_t last = segment_store_fixture_place(&fixture, &what, block_count - 1).row.position;
        begin_drop(&fixture, what.segment);
        segment_store_fixture_pass(&fixture, 100);
        segment_store_fixture_power_cut(&fixture);
        /* Without the entry's header, recovery does not learn that the last block existed. */
        cr_assert_eq(
            env_sim_disk_rot(fixture.node, "journal/00000001.vol", last - 32, 64, 200), STATUS_OK);
        cr_assert(segment_store_fixture_boot(&fixture));
        const struct segment *segment = segment_table_find(&fixture.store->table, what.segment);
        cr_assert(segment_is_dropped(segment), "%u blocks", block_count);
        cr_assert_eq(segment_first_needed(segment), 0);
        segment_store_fixture_free(&fixture);
    }
}

Test(segment_store_cold, a_copy_goes_only_with_a_recent_proof)
{
    struct fixture_append what = {
        .segment = fixture_segment(1, 1, 1), .count = 1, .replica_count = 3
    };
    struct meta_segment row = { .id = what.segment,
        .state = META_SEGMENT_SEALED,
        .length = LENGTH,
        .is_released = true,
        .read_ms = 4000,
        .upload = { .id = 1, .version = 1, .length = LENGTH, .index_bytes = 20 } };
    struct segment_store_fixture fixture;

    segment_store_fixture_open(&fixture, 1);
    cr_assert(segment_store_fixture_boot(&fixture));
    segment_store_fixture_append_some(&fixture, &what, LENGTH);
    struct segment_store *store = fixture.store;
    struct segment *segment = segment_table_find(&store->table, what.segment);
    store->format = FORMAT_CUSTODY;
    store->cold = (struct cold_policy){
        .trusts_bucket = true, .time_ms = 9000, .keep_local_ms = 10000, .read_since_ms = 5000
    };
    segment_store_seal(store, what.segment, LENGTH, 5);
    segment_store_cold_on_row(store, &row);
    cr_expect_eq(segment_store_cold_judge(store, segment, false), COLD_KEEP);
    cr_expect_eq(segment_store_cold_judge(store, segment, true), COLD_NEEDS_READ);
    row.read_ms = 6000;
    segment_store_cold_on_row(store, &row);
    cr_expect_eq(segment_store_cold_judge(store, segment, true), COLD_NEEDS_LISTING);
    segment->cold.plan.checked_ms = env_now_ms(store->env);
    cr_expect_eq(segment_store_cold_judge(store, segment, true), COLD_MAY_GO);
    row.damaged_end = 1;
    segment_store_cold_on_row(store, &row);
    cr_expect_eq(segment_store_cold_judge(store, segment, true), COLD_KEEP);
    segment_store_fixture_free(&fixture);
}
