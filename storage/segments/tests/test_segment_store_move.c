/* Goal: an old volume does not stay for the few blocks of a quiet shard, not even on a full disk;
 * nothing is lost on the way. Method: a busy shard that is trimmed and a quiet one that is not
 * write side by side; power cuts in between (the campaign of test_power_cut.c moves blocks as
 * well). */
#include <criterion/criterion.h>
#include <stdio.h>

#include "base/tests/sweep.h"
#include "storage/segments/segment_store_private.h"
#include "storage/tests/segment_store_fixture.h"

static void open_fixture(struct segment_store_fixture *fixture, uint64_t seed)
{
    segment_store_fixture_open(fixture, seed);
    fixture->options.volume_bytes = fixture->options.first_volume_bytes = KIB(128);
    fixture->options.space_interval_ms = 20;
    fixture->options.index_bytes_limit = KIB(16);
}

/* The quiet one writes one block for each volume that the busy one fills. */
static void write_both(struct segment_store_fixture *fixture, struct fixture_append *busy,
    struct fixture_append *quiet, uint32_t rounds)
{
    for (uint32_t i = 0; i < rounds; i++) {
        segment_store_fixture_append_some(fixture, quiet, 1);
        segment_store_fixture_append_some(fixture, busy, 10);
        segment_store_trim(fixture->store, busy->segment.shard, busy->first - 5);
    }
}

Test(segment_store_move, a_quiet_shard_keeps_no_volume)
{
    struct segment_store_fixture fixture;
    struct fixture_append busy = {
        .segment = fixture_segment(1, 1, 1), .count = 1, .block_bytes = 12000, .replica_count = 3
    };
    struct fixture_append quiet = {
        .segment = fixture_segment(2, 1, 1), .count = 1, .replica_count = 3
    };

    open_fixture(&fixture, 1);
    cr_assert(segment_store_fixture_boot(&fixture));
    for (unsigned boot = 0; boot < 8; boot++) { /* 120 volumes are written */
        write_both(&fixture, &busy, &quiet, 15);
        segment_store_fixture_pass(&fixture, 100);
        cr_assert_gt(fixture.store->journal.stats.moved_bytes, 0);
        cr_assert_leq(fixture.store->volumes.count, 16 + VOLUMES_KEPT_BACK, "%u volumes",
            fixture.store->volumes.count);
        segment_store_fixture_read_all(&fixture, &quiet, 0, quiet.first);
        segment_store_fixture_read_all(&fixture, &busy, busy.first - 5, busy.first);
        if (boot == 1)
            segment_store_fixture_close(&fixture);
        else
            segment_store_fixture_power_cut(&fixture);
        cr_assert(segment_store_fixture_boot(&fixture));
        segment_store_fixture_read_all(&fixture, &quiet, 0, quiet.first);
        cr_assert_eq(segment_store_fixture_fence(&fixture, 1, 0, &quiet).health, STORAGE_CLEAN);
    }
    segment_store_fixture_free(&fixture);
}

/* The load moved away, and nothing is written any more: what is left of it lies in the youngest
 * volumes, which nothing else would ever free. The same after a restart. */
Test(segment_store_move, a_still_node_keeps_few_volumes)
{
    for (unsigned boots = 0; boots < 2; boots++) {
        struct segment_store_fixture fixture;
        struct fixture_append busy = { .segment = fixture_segment(1, 1, 1),
            .count = 1,
            .block_bytes = 12000,
            .replica_count = 3 };
        struct fixture_append quiet = {
            .segment = fixture_segment(2, 1, 1), .count = 1, .replica_count = 3
        };
        struct storage_metrics gauges;

        open_fixture(&fixture, 5);
        fixture.options.volume_idle_ms = 5000;
        cr_assert(segment_store_fixture_boot(&fixture));
        write_both(&fixture, &busy, &quiet, 15);
        segment_store_trim(fixture.store, busy.segment.shard, busy.first);
        if (boots == 1) {
            segment_store_fixture_pass(&fixture, 100);
            segment_store_fixture_power_cut(&fixture);
            cr_assert(segment_store_fixture_boot(&fixture));
        }
        segment_store_fixture_pass(&fixture, 4000);
        cr_assert_gt(fixture.store->volumes.count, 6, "not at once: more may come");
        segment_store_fixture_pass(&fixture, 30000);
        segment_store_metrics(fixture.store, &gauges);
        cr_assert_leq(gauges.journal_bytes, (3 + VOLUMES_KEPT_BACK) * KIB(128), "%u volumes",
            fixture.store->volumes.count);
        segment_store_fixture_read_all(&fixture, &quiet, 0, quiet.first);
        segment_store_fixture_power_cut(&fixture);
        cr_assert(segment_store_fixture_boot(&fixture));
        segment_store_fixture_read_all(&fixture, &quiet, 0, quiet.first);
        segment_store_fixture_free(&fixture);
    }
}

/* The load comes back. The newest full volume had to stay, but not for its blocks: it is the next
 * spare. */
Test(segment_store_move, a_still_node_goes_on_in_the_volumes_that_it_has)
{
    struct segment_store_fixture fixture;
    struct fixture_append busy = {
        .segment = fixture_segment(1, 1, 1), .count = 1, .block_bytes = 12000, .replica_count = 3
    };
    struct fixture_append quiet = {
        .segment = fixture_segment(2, 1, 1), .count = 1, .replica_count = 3
    };

    open_fixture(&fixture, 5);
    fixture.options.volume_idle_ms = 5000;
    cr_assert(segment_store_fixture_boot(&fixture));
    write_both(&fixture, &busy, &quiet, 15);
    segment_store_trim(fixture.store, busy.segment.shard, busy.first);
    segment_store_fixture_pass(&fixture, 30000);
    const struct journal *journal = &fixture.store->journal;
    uint32_t count = fixture.store->volumes.count;
    uint64_t switched = journal->stats.volumes_switched;
    while (journal->stats.volumes_switched == switched || journal->position < KIB(64))
        segment_store_fixture_append_some(&fixture, &busy, 1);
    segment_store_fixture_pass(&fixture, 1000);
    cr_assert_not_null(volumes_spare(&fixture.store->volumes));
    cr_assert_eq(fixture.store->volumes.count, count);
    segment_store_fixture_power_cut(&fixture);
    cr_assert(segment_store_fixture_boot(&fixture));
    segment_store_fixture_read_all(&fixture, &quiet, 0, quiet.first);
    segment_store_fixture_free(&fixture);
}

/* False: the node came to rest before its n-th operation on the disk. */
static bool cut_while_still(uint64_t seed, uint32_t nth)
{
    struct segment_store_fixture fixture;
    struct fixture_append busy = {
        .segment = fixture_segment(1, 1, 1), .count = 1, .block_bytes = 12000, .replica_count = 3
    };
    struct fixture_append quiet = {
        .segment = fixture_segment(2, 1, 1), .count = 1, .replica_count = 3
    };

    open_fixture(&fixture, seed);
    fixture.options.volume_idle_ms = 5000;
    cr_assert(segment_store_fixture_boot(&fixture));
    write_both(&fixture, &busy, &quiet, 15);
    segment_store_trim(fixture.store, busy.segment.shard, busy.first);
    segment_store_fixture_pass(&fixture, 1000);
    cr_assert_gt(fixture.store->volumes.set.newest_full->live_count, 0);
    env_sim_crash_at_disk_op(fixture.node, nth);
    segment_store_fixture_pass(&fixture, 30000);
    bool is_cut = !env_sim_node_is_up(fixture.node);
    if (is_cut)
        cr_assert(segment_store_fixture_boot(&fixture));
    else
        cr_assert_eq(fixture.store->volumes.set.newest_full->live_count, 0);
    env_sim_crash_at_disk_op(fixture.node, 0);
    segment_store_fixture_read_all(&fixture, &quiet, 0, quiet.first);
    cr_assert_eq(segment_store_fixture_fence(&fixture, 1, 0, &quiet).health, STORAGE_CLEAN);
    segment_store_fixture_free(&fixture);
    return is_cut;
}

Test(segment_store_move, a_power_cut_while_a_still_node_empties_volumes_loses_nothing)
{
    for (uint64_t seed = 1; seed <= sweep_count(8); seed++) {
        uint32_t nth = 1;

        while (cut_while_still(seed, nth))
            nth++;
        cr_assert_gt(nth, 1);
    }
}

/* The disk is full to the last byte and stays so. All that comes is what metadata says: a trim. It
 * frees space although a quiet shard has a block in every volume, and the node has just begun. */
Test(segment_store_move, a_trim_empties_a_node_that_stays_full)
{
    struct segment_store_fixture fixture;
    struct fixture_append busy = {
        .segment = fixture_segment(1, 1, 1), .count = 1, .block_bytes = 12000
    };
    struct fixture_append quiet = { .segment = fixture_segment(2, 1, 1), .count = 1 };
    struct storage_append_result result = { .status = STATUS_OK };

    open_fixture(&fixture, 2);
    fixture.options.volume_bytes = fixture.options.first_volume_bytes = KIB(512);
    env_sim_disk_limit(fixture.node, MIB(6));
    cr_assert(segment_store_fixture_boot(&fixture));
    while (result.status == STATUS_OK) {
        if (busy.first % 30 == 0 &&
            segment_store_fixture_append(&fixture, &quiet).status == STATUS_OK)
            quiet.first++;
        result = segment_store_fixture_append(&fixture, &busy);
        busy.first += result.status == STATUS_OK;
        cr_assert_lt(busy.first, 1000);
    }
    cr_assert_eq(result.status, STATUS_FULL);
    cr_assert_gt(quiet.first, 8);
    segment_store_fixture_pass(&fixture, 500);
    cr_assert(segment_store_is_full(fixture.store));
    for (unsigned round = 0; round < 3; round++) {
        segment_store_fixture_power_cut(&fixture);
        cr_assert(segment_store_fixture_boot(&fixture));
        segment_store_fixture_pass(&fixture, 500);
        segment_store_trim(fixture.store, busy.segment.shard, busy.first - 1);
        segment_store_fixture_pass(&fixture, 500);
        cr_assert_not(segment_store_is_full(fixture.store));
        cr_assert_not(segment_store_is_nearly_full(fixture.store));
        segment_store_fixture_append_some(&fixture, &busy, 150); /* half of the disk */
    }
    segment_store_fixture_read_all(&fixture, &quiet, 0, quiet.first);
    segment_store_fixture_power_cut(&fixture);
    cr_assert(segment_store_fixture_boot(&fixture));
    segment_store_fixture_read_all(&fixture, &quiet, 0, quiet.first);
    segment_store_fixture_free(&fixture);
}

/* One rotten block of a sealed segment: that one cannot be given, those behind it can; after a boot
 * as well, and when its volume is used again. */
Test(segment_store_move, one_bad_block_of_a_sealed_segment)
{
    struct segment_store_fixture fixture;
    struct fixture_append what = {
        .segment = fixture_segment(1, 1, 1), .count = 1, .block_bytes = 3000, .replica_count = 3
    };
    struct fixture_append busy = {
        .segment = fixture_segment(2, 1, 1), .count = 1, .block_bytes = 12000, .replica_count = 3
    };
    uint32_t count;

    open_fixture(&fixture, 3);
    cr_assert(segment_store_fixture_boot(&fixture));
    segment_store_fixture_append_some(&fixture, &what, 8);
    uint32_t position = segment_store_fixture_place(&fixture, &what, 3).row.position;
    segment_store_seal(fixture.store, what.segment, 8, 7);
    cr_assert_eq(
        env_sim_disk_rot(fixture.node, "journal/00000001.vol", position + 150, 8, 1), STATUS_OK);
    for (unsigned boot = 0; boot < 3; boot++) {
        segment_store_fixture_read_all(&fixture, &what, 0, 3);
        cr_assert_eq(segment_store_fixture_read(&fixture, &what, 3, &count), STATUS_CORRUPT);
        segment_store_fixture_read_all(&fixture, &what, 4, 8);
        struct storage_fence_result result =
            segment_store_fixture_fence(&fixture, 2 + boot, 1, &what);
        cr_assert_eq(result.durable_length, 8);
        for (unsigned i = 0; i < 60; i++) { /* the volume is given up, the block with it */
            segment_store_fixture_append_some(&fixture, &busy, 1);
            segment_store_trim(fixture.store, busy.segment.shard, busy.first - 1);
        }
        segment_store_fixture_pass(&fixture, 100);
        segment_store_fixture_power_cut(&fixture);
        cr_assert(segment_store_fixture_boot(&fixture));
    }
    segment_store_fixture_free(&fixture);
}

/* A replica that was behind when its segment was sealed takes what it lacks, and nothing more. */
Test(segment_store_move, late_blocks_below_a_seal)
{
    struct segment_store_fixture fixture;
    struct fixture_append what = {
        .segment = fixture_segment(1, 1, 1), .count = 2, .replica_count = 3
    };

    open_fixture(&fixture, 4);
    cr_assert(segment_store_fixture_boot(&fixture));
    segment_store_fixture_append_some(&fixture, &what, 2);
    segment_store_seal(fixture.store, what.segment, 7, 7);
    segment_store_fixture_append_some(&fixture, &what, 1);
    cr_assert_eq(segment_store_fixture_append(&fixture, &what).status, STATUS_SEALED,
        "one of two is too many");
    what.count = 1;
    segment_store_fixture_append_some(&fixture, &what, 1);
    cr_assert_eq(segment_store_fixture_append(&fixture, &what).status, STATUS_SEALED);
    segment_store_fixture_power_cut(&fixture);
    cr_assert(segment_store_fixture_boot(&fixture));
    segment_store_fixture_read_all(&fixture, &what, 0, 7);
    segment_store_fixture_free(&fixture);
}

/* A replica is owed blocks of a sealed segment that it never heard of, and retention was faster:
 * they do not bring back what metadata has deleted, and nobody would delete again. */
Test(segment_store_move, late_blocks_of_what_is_gone)
{
    struct segment_store_fixture fixture;
    struct fixture_append other = { .segment = fixture_segment(1, 1, 2), .count = 1, .base = 5 };
    struct fixture_append late = {
        .segment = fixture_segment(1, 1, 1), .count = 5, .replica_count = 3
    };

    open_fixture(&fixture, 5);
    cr_assert(segment_store_fixture_boot(&fixture));
    segment_store_fixture_append_some(&fixture, &other, 3);
    segment_store_trim(fixture.store, late.segment.shard, 5);
    cr_assert_eq(segment_store_fixture_append(&fixture, &late).status, STATUS_NOT_FOUND);
    cr_assert_null(segment_table_find(&fixture.store->table, late.segment));
    late.segment.seq = 3;
    late.base = 1; /* one of its blocks is still wanted */
    segment_store_fixture_append_some(&fixture, &late, 1);
    segment_store_fixture_free(&fixture);
}

/* Blocks are moved together, the old volume is used again, then a few bytes of the new place rot:
 * in a block, in its header, in what stands before it. That block alone is lost. */
Test(segment_store_move, rot_in_moved_blocks_costs_one)
{
    static const int at[] = { 150, 20, -20, 2000 };

    for (uint32_t i = 0; i < 4 * ARRAY_COUNT(at); i++) {
        struct segment_store_fixture fixture;
        struct fixture_append busy = { .segment = fixture_segment(1, 1, 1),
            .count = 1,
            .block_bytes = 12000,
            .replica_count = 3 };
        struct fixture_append quiet = {
            .segment = fixture_segment(2, 1, 1), .count = 4, .block_bytes = 3000, .replica_count = 3
        };
        uint64_t bad = i % 4;
        char path[64];
        uint32_t count;

        open_fixture(&fixture, 50 + i);
        cr_assert(segment_store_fixture_boot(&fixture));
        segment_store_fixture_append_some(&fixture, &quiet, 1);
        struct segment_place place, old = segment_store_fixture_place(&fixture, &quiet, bad);
        uint64_t generation = old.volume->generation;
        segment_store_seal(fixture.store, quiet.segment, 4, 7);
        do {
            segment_store_fixture_append_some(&fixture, &busy, 1);
            segment_store_trim(fixture.store, busy.segment.shard, busy.first - 1);
            cr_assert_lt(busy.first, 500);
            cr_assert_eq(segment_store_fixture_read(&fixture, &quiet, bad, &count), STATUS_OK);
            place = segment_store_fixture_place(&fixture, &quiet, bad);
        } while (old.volume->generation == generation || place.volume == old.volume);
        (void)snprintf(path, sizeof(path), "journal/%08x.vol", place.volume->number);
        segment_store_fixture_append_some(&fixture, &busy, 1);
        segment_store_fixture_power_cut(&fixture);
        cr_assert_eq(env_sim_disk_rot(fixture.node, path,
                         (uint64_t)((int64_t)place.row.position + at[i / 4]), 8, 1),
            STATUS_OK);
        cr_assert(segment_store_fixture_boot(&fixture));
        for (uint64_t index = 0; index < 4; index++) {
            enum status status = segment_store_fixture_read(&fixture, &quiet, index, &count);

            if (index == bad && at[i / 4] < 0) /* a footer may still say where it lies */
                cr_assert(status == STATUS_CORRUPT || status == STATUS_OK);
            else
                cr_assert_eq(status, index == bad ? STATUS_CORRUPT : STATUS_OK, "case %u block %lu",
                    i, (unsigned long)index);
        }
        segment_store_fixture_free(&fixture);
    }
}

/* A cable is loose for a second: what was to be moved then is neither moved nor given up. */
Test(segment_store_move, blocks_that_cannot_be_read_for_a_moment_stay)
{
    struct segment_store_fixture fixture;
    struct fixture_append busy = {
        .segment = fixture_segment(1, 1, 1), .count = 1, .block_bytes = 12000, .replica_count = 3
    };
    struct fixture_append quiet = {
        .segment = fixture_segment(2, 1, 1), .count = 1, .replica_count = 3
    };

    open_fixture(&fixture, 10);
    cr_assert(segment_store_fixture_boot(&fixture));
    write_both(&fixture, &busy, &quiet, 3);
    segment_store_seal(fixture.store, quiet.segment, quiet.first, 7);
    segment_store_fixture_fail_reads(&fixture, true);
    segment_store_fixture_append_some(&fixture, &busy, 100);
    segment_store_trim(fixture.store, busy.segment.shard, busy.first - 5);
    segment_store_fixture_pass(&fixture, 1000);
    segment_store_fixture_fail_reads(&fixture, false);
    segment_store_fixture_read_all(&fixture, &quiet, 0, quiet.first);
    segment_store_fixture_append_some(&fixture, &busy, 100);
    segment_store_fixture_pass(&fixture, 1000);
    segment_store_fixture_read_all(&fixture, &quiet, 0, quiet.first);
    segment_store_fixture_free(&fixture);
}

/* The same when the only trim comes to a full disk: nothing else would begin to move. */
Test(segment_store_move, reads_that_fail_for_a_moment)
{
    struct segment_store_fixture fixture;
    struct fixture_append busy = {
        .segment = fixture_segment(1, 1, 1), .count = 1, .block_bytes = 12000, .replica_count = 3
    };
    struct fixture_append quiet = {
        .segment = fixture_segment(2, 1, 1), .count = 1, .replica_count = 3
    };

    open_fixture(&fixture, 9);
    fixture.options.volume_bytes = KIB(512);
    env_sim_disk_limit(fixture.node, MIB(6));
    cr_assert(segment_store_fixture_boot(&fixture));
    segment_store_fixture_pass(&fixture, 10000);
    for (; segment_store_fixture_append(&fixture, &busy).status == STATUS_OK; busy.first++) {
        if (busy.first % 8 == 0 &&
            segment_store_fixture_append(&fixture, &quiet).status == STATUS_OK)
            quiet.first++;
    }
    segment_store_fixture_fail_reads(&fixture, true);
    segment_store_trim(fixture.store, busy.segment.shard, busy.first);
    segment_store_fixture_pass(&fixture, 1000);
    cr_assert(segment_store_is_full(fixture.store));
    segment_store_fixture_fail_reads(&fixture, false);
    segment_store_fixture_pass(&fixture, 600000);
    cr_assert_not(segment_store_is_full(fixture.store));
    segment_store_fixture_read_all(&fixture, &quiet, 0, quiet.first);
    segment_store_fixture_free(&fixture);
}

/* ---- batches --------------------------------------------------------------------------------- */

#define SHARD_COUNT  20u
#define BATCH_VOLUME MIB(1)

static struct fixture_append shards[SHARD_COUNT];

static void open_padded(struct segment_store_fixture *fixture, uint64_t seed, uint32_t block_bytes)
{
    segment_store_fixture_open(fixture, seed);
    fixture->options.volume_bytes = fixture->options.first_volume_bytes = BATCH_VOLUME;
    fixture->options.space_interval_ms = 20;
    for (uint32_t i = 0; i < SHARD_COUNT; i++)
        shards[i] = (struct fixture_append){ .segment = fixture_segment(1 + i, 1, 1),
            .count = 1,
            .block_bytes = block_bytes,
            .replica_count = 3 };
    cr_assert(segment_store_fixture_boot(fixture));
}

/* Each block has a commit, and so a page, of its own. */
static struct storage_metrics write_padded(struct segment_store_fixture *fixture, uint32_t volumes)
{
    struct storage_metrics metrics;

    for (uint32_t i = 0; i < volumes * BATCH_VOLUME / JOURNAL_PAGE_BYTES; i++)
        segment_store_fixture_append_some(fixture, &shards[i % SHARD_COUNT], 1);
    segment_store_metrics(fixture->store, &metrics);
    return metrics;
}

static void read_shards(struct segment_store_fixture *fixture)
{
    for (uint32_t i = 0; i < SHARD_COUNT; i++)
        segment_store_fixture_read_all(fixture, &shards[i], 0, shards[i].first);
}

Test(segment_store_move, padded_volumes_settle_with_one_read_and_one_copy)
{
    struct segment_store_fixture fixture;

    open_padded(&fixture, 1, 800);
    const struct storage_metrics m = write_padded(&fixture, 30);
    cr_expect_geq(m.settled_bytes, 4 * BATCH_VOLUME);
    cr_expect_geq(m.settled_block_bytes * 100, m.settled_bytes * 78);
    cr_expect_leq(m.journal_bytes, m.settled_bytes + (16 + VOLUMES_KEPT_BACK) * BATCH_VOLUME);
    cr_expect_leq(m.compaction_read_bytes, m.compaction_freed_bytes + BATCH_VOLUME);
    cr_expect_leq(m.compaction_moved_bytes, m.block_bytes);
    for (const struct segment *segment = fixture.store->table.segments; segment != NULL;
        segment = (const struct segment *)segment->hh.next) {
        const struct segment_run *runs = segment->runs.items;

        for (uint32_t i = 1; i < segment->runs.count; i++)
            cr_expect(runs[i].volume != runs[i - 1].volume || runs[i].volume->state != VOLUME_FULL,
                "adjacent pieces of a segment in a full volume are one run");
    }
    read_shards(&fixture);
    segment_store_fixture_power_cut(&fixture);
    cr_assert(segment_store_fixture_boot(&fixture));
    read_shards(&fixture);
    segment_store_fixture_free(&fixture);
}

Test(segment_store_move, dense_volumes_stay)
{
    struct segment_store_fixture fixture;

    open_padded(&fixture, 1, 3000);
    cr_expect_eq(write_padded(&fixture, 30).compaction_read_bytes, 0);
    segment_store_fixture_free(&fixture);
}

/* The entries of tiny blocks take much of a volume, which must not make it look sparse. */
Test(segment_store_move, a_still_node_settles_and_then_rests)
{
    struct segment_store_fixture fixture;
    struct storage_metrics settled, later;

    open_padded(&fixture, 2, 30);
    fixture.store->options.volume_idle_ms = 1000;
    (void)write_padded(&fixture, 60);
    segment_store_fixture_pass(&fixture, 20000);
    segment_store_metrics(fixture.store, &settled);
    segment_store_fixture_pass(&fixture, 700000);
    segment_store_metrics(fixture.store, &later);
    cr_expect_leq(later.journal_bytes, (9 + VOLUMES_KEPT_BACK) * BATCH_VOLUME);
    cr_expect_leq(settled.compaction_moved_bytes, 2 * settled.block_bytes);
    cr_expect_eq(later.compaction_read_bytes, settled.compaction_read_bytes);
    read_shards(&fixture);
    segment_store_fixture_free(&fixture);
}

Test(segment_store_move, a_batch_loses_nothing_to_power_cuts_or_failing_reads)
{
    for (uint64_t seed = 1; seed <= 12; seed++) {
        struct segment_store_fixture fixture;
        uint32_t i = 0;

        open_padded(&fixture, seed, 1500);
        while (fixture.store->move.victim == NULL || !fixture.store->move.is_batch) {
            cr_assert_lt(i, 10000, "no batch began");
            segment_store_fixture_append_some(&fixture, &shards[i++ % SHARD_COUNT], 1);
        }
        if (seed % 3 == 0)
            segment_store_fixture_fail_some_reads(&fixture, NULL, 1);
        for (uint32_t end = i + 2 * (uint32_t)seed; i < end; i++)
            segment_store_fixture_append_some(&fixture, &shards[i % SHARD_COUNT], 1);
        if (seed % 4 == 0)
            segment_store_fixture_close(&fixture);
        else
            segment_store_fixture_power_cut(&fixture);
        cr_assert(segment_store_fixture_boot(&fixture));
        cr_assert_gt(write_padded(&fixture, 8).compaction_freed_bytes, 0, "it goes on");
        read_shards(&fixture);
        segment_store_fixture_free(&fixture);
    }
}
