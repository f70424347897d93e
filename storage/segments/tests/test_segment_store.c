/* Stories of a segment store: a boot finds what was there, what meta knows is kept, a full and a
 * failing disk are answered and nothing is lost, and rot of the last commit is no torn tail. */
#include <criterion/criterion.h>

#include "storage/tests/segment_store_fixture.h"

/* An orderly stop and a power cut, many volumes, big and small blocks. */
Test(store, a_boot_finds_everything)
{
    struct segment_store_fixture fixture;
    struct fixture_append small = { .segment = fixture_segment(1, 1, 1), .count = 3 };
    struct fixture_append big = {
        .segment = fixture_segment(2, 1, 1), .count = 1, .block_bytes = 30000
    };

    segment_store_fixture_open(&fixture, 1);
    cr_assert(segment_store_fixture_boot(&fixture));
    for (unsigned round = 0; round < 4; round++) {
        segment_store_fixture_append_some(&fixture, &small, 5);
        segment_store_fixture_append_some(&fixture, &big, 8);
        if (round % 2 == 0)
            segment_store_fixture_close(&fixture);
        else
            segment_store_fixture_power_cut(&fixture);
        cr_assert(segment_store_fixture_boot(&fixture));
        segment_store_fixture_read_all(&fixture, &small, 0, small.first);
        segment_store_fixture_read_all(&fixture, &big, 0, big.first);
        cr_assert_eq(fixture.store->recover.scan.gap_count, 0);
    }
    segment_store_fixture_close(&fixture);
    segment_store_fixture_free(&fixture);
}

/* Meta's seals shorten logically, trims let volumes be used again, tombstones delete; all survive.
 */
Test(store, keeps_what_meta_says)
{
    struct segment_store_fixture fixture;
    struct fixture_append what = {
        .segment = fixture_segment(1, 1, 1), .count = 1, .block_bytes = 30000, .replica_count = 3
    };
    struct storage_metrics gauges;
    uint32_t count;

    segment_store_fixture_open(&fixture, 2);
    cr_assert(segment_store_fixture_boot(&fixture));
    segment_store_fixture_append_some(&fixture, &what, 40);
    segment_store_metrics(fixture.store, &gauges);
    uint64_t before = gauges.volumes;
    segment_store_trim(fixture.store, what.segment.shard, 35);
    segment_store_fixture_append_some(&fixture, &what, 60);
    segment_store_metrics(fixture.store, &gauges);
    cr_assert_leq(gauges.volumes, before + 8);
    cr_assert_gt(gauges.volumes_recycled, 0);
    cr_assert_eq(segment_store_fixture_read(&fixture, &what, 3, &count), STATUS_NOT_FOUND);

    segment_store_seal(
        fixture.store, what.segment, 98, 7); /* below a LAC seen (99): not believed */
    cr_assert_eq(fixture.store->stats.seals_ignored, 1);
    struct fixture_append other = { .segment = fixture_segment(2, 1, 1), .count = 5 };
    cr_assert_eq(segment_store_fixture_append(&fixture, &other).status, STATUS_OK);
    segment_store_seal(fixture.store, other.segment, 3, 8);
    cr_assert_eq(segment_store_fixture_read(&fixture, &other, 2, &count), STATUS_OK);
    cr_assert_eq(segment_store_fixture_read(&fixture, &other, 3, &count), STATUS_AGAIN);
    cr_assert_eq(segment_store_fixture_append(&fixture, &what).status, STATUS_OK);
    segment_store_fixture_power_cut(&fixture);

    cr_assert(segment_store_fixture_boot(&fixture));
    cr_assert_eq(segment_store_fixture_read(&fixture, &what, 3, &count), STATUS_NOT_FOUND);
    segment_store_fixture_read_all(&fixture, &what, 35, 101);
    cr_assert_eq(segment_store_fixture_fence(&fixture, 2, 1, &other).durable_length, 3);
    other.first = 5;
    cr_assert_eq(segment_store_fixture_append(&fixture, &other).status, STATUS_FENCED);
    segment_store_delete(fixture.store, other.segment);
    cr_assert_eq(segment_store_fixture_read(&fixture, &other, 0, &count), STATUS_NOT_FOUND);
    cr_assert_eq(segment_store_fixture_fence(&fixture, 3, 1, &what).status, STATUS_OK);
    segment_store_fixture_power_cut(&fixture);
    cr_assert(segment_store_fixture_boot(&fixture));
    cr_assert_null(segment_table_find(&fixture.store->table, other.segment));
    segment_store_fixture_free(&fixture);
}

/* The last commit had been acknowledged and rots. With the owner's idle
 * announcement behind it that is corruption: its bytes stay, the length ends before it, nothing may
 * be sealed below. Without one it looks like a torn tail: it is cut, and the mark says so until the
 * segment is sealed, boot after boot. */
static uint64_t rot_last_block(
    struct segment_store_fixture *fixture, const struct fixture_append *what)
{
    uint64_t position = segment_store_fixture_place(fixture, what, what->first - 1).row.position;

    segment_store_fixture_power_cut(fixture);
    cr_assert_eq(
        env_sim_disk_rot(fixture->node, "journal/00000001.vol", position + 150, 8, 1), STATUS_OK);
    return position;
}

Test(store, rot_of_the_last_commit_ruling_1_7)
{
    struct segment_store_fixture fixture;
    uint32_t count;

    for (unsigned is_announced = 0; is_announced < 2; is_announced++) {
        struct fixture_append what = {
            .segment = fixture_segment(1, 1, 1), .count = 1, .replica_count = 3
        };

        segment_store_fixture_open(&fixture, 3);
        cr_assert(segment_store_fixture_boot(&fixture));
        segment_store_fixture_append_some(&fixture, &what, 5);
        if (is_announced != 0) {
            struct fixture_append idle = what;

            idle.count = 0;
            cr_assert_eq(segment_store_fixture_append(&fixture, &idle).status, STATUS_OK);
        }
        rot_last_block(&fixture, &what);
        for (unsigned boot = 0; boot < 3; boot++) {
            cr_assert(segment_store_fixture_boot(&fixture));
            struct storage_fence_result result =
                segment_store_fixture_fence(&fixture, 2 + boot, 1, &what);
            cr_assert_eq(result.status, STATUS_OK);
            cr_assert_eq(result.durable_length, 4);
            if (is_announced != 0) {
                cr_assert_eq(result.health, STORAGE_CORRUPT);
                cr_assert_eq(result.suspect_length, 5);
                cr_assert_eq(result.lac_hint, 5);
                cr_assert_eq(
                    segment_store_fixture_read(&fixture, &what, 4, &count), STATUS_CORRUPT);
            } else {
                cr_assert_eq(result.health, STORAGE_CLEAN);
                cr_assert(result.cut_at_boot);
                cr_assert_eq(result.lac_hint, 3, "the owner's last word that survived");
            }
            segment_store_fixture_read_all(&fixture, &what, 0, 4);
            segment_store_fixture_power_cut(&fixture);
        }
        if (is_announced == 0) { /* until it is sealed */
            cr_assert(segment_store_fixture_recover(&fixture));
            segment_store_seal(fixture.store, what.segment, 4, 1);
            cr_assert(segment_store_fixture_start(&fixture));
            cr_assert_not(segment_store_fixture_fence(&fixture, 9, 1, &what).cut_at_boot);
        }
        segment_store_fixture_free(&fixture);
    }
}

Test(store, the_seal_of_an_accepted_loss_ends_the_corruption)
{
    struct fixture_append what = { .segment = fixture_segment(1, 1, 1), .count = 1 };
    struct segment_store_fixture fixture;
    struct storage_metrics gauges;
    uint32_t count;

    segment_store_fixture_open(&fixture, 3);
    cr_assert(segment_store_fixture_boot(&fixture));
    segment_store_fixture_append_some(&fixture, &what, 5);
    const struct fixture_append damaged = what;
    segment_store_fixture_append_some(&fixture, &what, 5);
    rot_last_block(&fixture, &damaged);
    cr_assert(segment_store_fixture_boot(&fixture));
    segment_store_seal(fixture.store, what.segment, 3, 7);
    cr_assert_eq(fixture.store->stats.seals_ignored, 1, "this seal cuts off an intact block");
    segment_store_seal(fixture.store, what.segment, 4, 8);
    for (unsigned boot = 0; boot < 3; boot++) {
        segment_store_fixture_pass(&fixture, 100);
        segment_store_metrics(fixture.store, &gauges);
        cr_assert_eq(gauges.corrupt_segments, 0, "boot %u", boot);
        segment_store_fixture_read_all(&fixture, &what, 0, 4);
        cr_assert_neq(segment_store_fixture_read(&fixture, &what, 5, &count), STATUS_OK);
        segment_store_fixture_power_cut(&fixture);
        cr_assert(segment_store_fixture_boot(&fixture));
    }
    segment_store_fixture_free(&fixture);
}

/* The only replica is sealed by meta above what the boot found: the tail was acknowledged. */
Test(store, a_seal_of_the_only_replica_proves_its_tail)
{
    struct segment_store_fixture fixture;
    struct fixture_append what = { .segment = fixture_segment(1, 1, 1), .count = 1 };

    segment_store_fixture_open(&fixture, 4);
    cr_assert(segment_store_fixture_boot(&fixture));
    segment_store_fixture_append_some(&fixture, &what, 5);
    rot_last_block(&fixture, &what);
    cr_assert(segment_store_fixture_recover(&fixture));
    segment_store_seal(fixture.store, what.segment, 5, 1);
    cr_assert(segment_store_fixture_start(&fixture));
    struct storage_fence_result result = segment_store_fixture_fence(&fixture, 2, 1, &what);
    cr_assert_eq(result.durable_length, 4);
    cr_assert_eq(result.suspect_length, 5);
    cr_assert_eq(result.health, STORAGE_CORRUPT);
    segment_store_fixture_free(&fixture);
}

Test(store, identity_unverified_answers_limbo)
{
    struct segment_store_fixture fixture;
    struct fixture_append what = { .segment = fixture_segment(1, 1, 1), .count = 1 };
    struct fixture_append unknown = { .segment = fixture_segment(2, 1, 1) };
    uint32_t count;

    segment_store_fixture_open(&fixture, 5);
    cr_assert(segment_store_fixture_boot(&fixture));
    segment_store_fixture_append_some(&fixture, &what, 1);
    cr_assert_eq(segment_store_fixture_fence(&fixture, 1, 0, &unknown).health, STORAGE_CLEAN);
    segment_store_fixture_power_cut(&fixture);
    cr_assert(segment_store_fixture_recover(&fixture));
    segment_store_set_unverified(fixture.store);
    cr_assert(segment_store_fixture_start(&fixture));
    unknown.segment.shard.value = 3;
    for (unsigned i = 0; i < 2; i++) {
        cr_assert_eq(segment_store_fixture_fence(&fixture, 2 + i, 0, &what).health, STORAGE_LIMBO);
        cr_assert_eq(
            segment_store_fixture_fence(&fixture, 2 + i, 0, &unknown).health, STORAGE_LIMBO);
        unknown.segment.shard.value = 5 + i;
        cr_assert_eq(segment_store_fixture_read(&fixture, &unknown, 0, &count), STATUS_CORRUPT);
        segment_store_fixture_power_cut(&fixture);
        cr_assert(segment_store_fixture_boot(&fixture));
    }
    segment_store_fixture_free(&fixture);
}

/* At boot the fence is max(journal, meta's epoch); its owner may be unknown. */
Test(store, minimum_epoch_of_the_fence)
{
    struct segment_store_fixture fixture;
    struct fixture_append what = { .segment = fixture_segment(1, 4, 1), .count = 1, .owner = 2 };
    struct owner_id nobody = { { { 0 } }, 0 };

    segment_store_fixture_open(&fixture, 6);
    cr_assert(segment_store_fixture_recover(&fixture));
    segment_store_raise_epoch(fixture.store, what.segment.shard, 5, nobody);
    cr_assert(segment_store_fixture_start(&fixture));
    struct storage_append_result result = segment_store_fixture_append(&fixture, &what);
    cr_assert_eq(result.status, STATUS_FENCED);
    cr_assert_eq(result.epoch, 5);
    what.segment.epoch = 5; /* the first that claims it is it */
    cr_assert_eq(segment_store_fixture_append(&fixture, &what).status, STATUS_OK);
    what.owner = 3;
    cr_assert_eq(segment_store_fixture_append(&fixture, &what).status, STATUS_COLLISION);
    segment_store_fixture_free(&fixture);
}

/* The n-th write or sync fails, for every n: nothing acknowledged is lost, later requests are
 * answered IO, reads go on, the program is told once. */
Test(store, a_failing_disk_is_given_up)
{
    for (uint32_t nth = 1; nth <= 24; nth++) {
        struct segment_store_fixture fixture;
        struct fixture_append what = {
            .segment = fixture_segment(1, 1, 1), .count = 1, .block_bytes = 20000
        };
        uint64_t acked = 0;
        uint32_t count;

        segment_store_fixture_open(&fixture, nth);
        cr_assert(segment_store_fixture_boot(&fixture));
        env_sim_disk_fail(fixture.node, nth);
        while (what.first < 40) {
            struct storage_append_result result = segment_store_fixture_append(&fixture, &what);

            if (result.status != STATUS_OK) {
                cr_assert_eq(result.status, STATUS_IO);
                break;
            }
            acked = result.durable_length;
            what.first++;
        }
        cr_assert_lt(what.first, 40);
        cr_assert(fixture.store->journal.is_failed);
        cr_assert_eq(fixture.failed_count, 1);
        env_sim_disk_fail(fixture.node, 0);
        cr_assert_eq(
            segment_store_fixture_append(&fixture, &what).status, STATUS_IO, "never tried again");
        cr_assert_eq(segment_store_fixture_fence(&fixture, 2, 1, &what).status, STATUS_IO);
        if (acked > 0)
            cr_assert_eq(segment_store_fixture_read(&fixture, &what, 0, &count), STATUS_OK);
        segment_store_fixture_close(&fixture);
        cr_assert(segment_store_fixture_boot(&fixture));
        cr_assert_geq(segment_store_fixture_fence(&fixture, 2, 1, &what).durable_length, acked);
        segment_store_fixture_read_all(&fixture, &what, 0, acked);
        segment_store_fixture_free(&fixture);
    }
}

/* Meta's seal comes while an append is on its way to the disk: what lies behind it is not OK. */
Test(store, an_append_that_a_seal_overtakes)
{
    struct segment_store_fixture fixture;
    struct fixture_append what = { .segment = fixture_segment(1, 1, 1), .count = 1 };
    struct fixture_appending appending;

    segment_store_fixture_open(&fixture, 5);
    cr_assert(segment_store_fixture_boot(&fixture));
    segment_store_fixture_append_some(&fixture, &what, 2);
    what.lac = 0;
    segment_store_fixture_append_begin(&fixture, &what, &appending);
    segment_store_seal(fixture.store, what.segment, 2, 7);
    struct storage_append_result result = segment_store_fixture_append_end(&fixture, &appending);
    cr_assert_eq(result.status, STATUS_SEALED, "%s", status_name(result.status));
    cr_assert_eq(result.durable_length, 2);
    segment_store_fixture_free(&fixture);
}

/* The same from the first moment: a boot ends with IO and a sentence, or it did not need that one.
 */
Test(store, a_disk_that_fails_in_a_boot)
{
    uint32_t refused = 0;

    for (uint32_t nth = 1; nth <= 12; nth++) {
        struct segment_store_fixture fixture;

        segment_store_fixture_open(&fixture, nth);
        env_sim_disk_fail(fixture.node, nth);
        if (!segment_store_fixture_boot(&fixture)) {
            cr_assert_eq(fixture.status, STATUS_IO);
            cr_assert_str_not_empty(fixture.store->error);
            refused++;
        }
        env_sim_disk_fail(fixture.node, 0);
        segment_store_fixture_free(&fixture);
    }
    cr_assert_gt(refused, 0);
}

/* A journal of another disk, or one that lost a head that nobody names, is refused with a sentence.
 */
Test(store, refuses_what_is_not_its_own)
{
    struct segment_store_fixture fixture;
    struct fixture_append what = { .segment = fixture_segment(1, 1, 1), .count = 1 };

    segment_store_fixture_open(&fixture, 10);
    cr_assert(segment_store_fixture_boot(&fixture));
    segment_store_fixture_append_some(&fixture, &what, 1);
    segment_store_fixture_power_cut(&fixture);
    fixture.options.disk.bytes[3]++;
    cr_assert_not(segment_store_fixture_recover(&fixture));
    cr_assert_eq(fixture.status, STATUS_DENIED);
    cr_assert_not_null(
        strstr(fixture.store->error, "journal/00000001.vol was written by this node in another"));
    segment_store_fixture_close(&fixture);
    fixture.options.disk.bytes[3]--;
    env_sim_node_crash(fixture.node);
    cr_assert_eq(env_sim_disk_rot(fixture.node, "journal/00000001.vol", 0, 96, 1), STATUS_OK);
    cr_assert_not(segment_store_fixture_recover(&fixture));
    cr_assert_eq(fixture.status, STATUS_CORRUPT);
    cr_assert_not_null(strstr(fixture.store->error, "journal/00000001.vol is damaged"));
    cr_assert(strstr(fixture.store->error, "replace the node") != NULL);
    segment_store_fixture_close(&fixture);
    segment_store_fixture_free(&fixture);
}

/* A snapshot of metadata tells how far each shard is trimmed; the next one says the same. */
Test(store, a_snapshot_trims)
{
    struct segment_store_fixture fixture;
    struct fixture_append shards[3];
    uint64_t commits = 0;

    segment_store_fixture_open(&fixture, 14);
    cr_assert(segment_store_fixture_boot(&fixture));
    for (size_t i = 0; i < ARRAY_COUNT(shards); i++) {
        shards[i] = (struct fixture_append){ .segment = fixture_segment(i + 1, 1, 1), .count = 5 };
        segment_store_fixture_append_some(&fixture, &shards[i], 2);
    }
    for (unsigned snapshot = 0; snapshot < 2; snapshot++) {
        segment_store_names_begin(fixture.store);
        for (size_t i = 0; i < ARRAY_COUNT(shards); i++) {
            segment_store_names_shard(fixture.store, shards[i].segment.shard, 1, 2);
            segment_store_trim(fixture.store, shards[i].segment.shard, 3 + i);
            segment_store_names_segment(fixture.store, shards[i].segment);
        }
        segment_store_names_end(fixture.store);
        segment_store_fixture_pass(&fixture, 100);
        for (size_t i = 0; i < ARRAY_COUNT(shards); i++)
            cr_assert_eq(
                segment_table_find(&fixture.store->table, shards[i].segment)->first, 3 + i);
        cr_assert(snapshot == 0 || fixture.store->journal.stats.commits == commits);
        commits = fixture.store->journal.stats.commits;
    }
    segment_store_trim(fixture.store, shards[0].segment.shard, 7);
    segment_store_fixture_pass(&fixture, 100);
    cr_assert_eq(segment_table_find(&fixture.store->table, shards[0].segment)->first, 7);
    segment_store_fixture_free(&fixture);
}
