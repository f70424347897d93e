/* Goal: the memory for the places of blocks does not grow with the blocks that are kept, and every
 * one of them is found. Method: small volumes, many of them, and so little space for loaded rows
 * that each old read has to load them. */
#include <criterion/criterion.h>

#include "storage/segments/segment_store_private.h"
#include "storage/tests/segment_store_fixture.h"

static void open_small(struct segment_store_fixture *fixture, uint64_t seed)
{
    segment_store_fixture_open(fixture, seed);
    fixture->options.volume_bytes = fixture->options.first_volume_bytes = KIB(64);
    fixture->options.index_bytes_limit = KIB(4);
    cr_assert(segment_store_fixture_boot(fixture));
}

/* Some volumes full of one segment, and fewer rows in memory than they have. */
static struct fixture_append open_filled(struct segment_store_fixture *fixture, uint64_t seed)
{
    struct fixture_append what = {
        .segment = fixture_segment(1, 1, 1), .count = 5, .block_bytes = 600, .replica_count = 3
    };

    open_small(fixture, seed);
    segment_store_fixture_append_some(fixture, &what, 60);
    return what;
}

/* The end of the first volume is dead, its footer in it: more than is given up at once. */
static void kill_end_of_first(struct segment_store_fixture *fixture)
{
    uint64_t dead_bytes = KIB(64) / 4 + 2 * JOURNAL_PAGE_BYTES;

    cr_assert_eq(env_sim_disk_unreadable(
                     fixture->node, "journal/00000001.vol", KIB(64) - dead_bytes, dead_bytes),
        STATUS_OK);
}

static uint64_t index_bytes(struct segment_store_fixture *fixture)
{
    struct storage_metrics gauges;

    segment_store_metrics(fixture->store, &gauges);
    return gauges.index_bytes;
}

/* Twenty volumes cost as much as three, but for one run each; a boot begins with less. */
Test(segment_store_index, memory_does_not_grow_with_blocks)
{
    struct segment_store_fixture fixture;
    struct fixture_append what = {
        .segment = fixture_segment(1, 1, 1), .count = 5, .block_bytes = 600, .replica_count = 3
    };

    open_small(&fixture, 1);
    segment_store_fixture_append_some(&fixture, &what, 40);
    uint64_t early = index_bytes(&fixture), volumes = fixture.store->volumes.count;
    segment_store_fixture_append_some(&fixture, &what, 160);
    uint64_t more = fixture.store->volumes.count - volumes;
    cr_assert_gt(more, 8);
    cr_assert_leq(index_bytes(&fixture), early + 2 * more * sizeof(struct segment_run) + KIB(1));
    for (unsigned boot = 0; boot < 2; boot++) {
        for (uint64_t index = 0; index < what.first; index += 37) {
            uint32_t count; /* old ones and new ones in turns */

            cr_assert_eq(segment_store_fixture_read(&fixture, &what, index, &count), STATUS_OK);
            cr_assert_eq(
                segment_store_fixture_read(&fixture, &what, what.first - 1 - index, &count),
                STATUS_OK);
        }
        cr_assert_leq(index_bytes(&fixture), KIB(16));
        segment_store_fixture_read_all(&fixture, &what, 0, what.first);
        segment_store_fixture_power_cut(&fixture);
        cr_assert(segment_store_fixture_boot(&fixture));
        cr_assert_leq(index_bytes(&fixture), early);
    }
    segment_store_fixture_free(&fixture);
}

/* The footer of an old volume rots, or its page cannot be read: the blocks are found by reading the
 * volume, also after a boot. */
Test(segment_store_index, a_rotten_footer_costs_no_block)
{
    for (unsigned is_unreadable = 0; is_unreadable < 2; is_unreadable++) {
        struct segment_store_fixture fixture;
        struct fixture_append what = {
            .segment = fixture_segment(1, 1, 1), .count = 5, .block_bytes = 600, .replica_count = 3
        };
        struct fixture_append other = { .segment = fixture_segment(2, 1, 1), .count = 2 };

        open_small(&fixture, 2);
        segment_store_move_hold(fixture.store, true); /* the volumes are padded */
        for (unsigned i = 0; i < 50; i++) {
            segment_store_fixture_append_some(&fixture, &what, 1);
            segment_store_fixture_append_some(&fixture, &other, 1);
        }
        uint32_t count;
        struct volume *volume = volumes_by_number(&fixture.store->volumes, 1);
        cr_assert_eq(volume->state, VOLUME_FULL);
        cr_assert_gt(volume->footer_position, 0);
        cr_assert_eq(
            segment_store_fixture_read(&fixture, &what, what.first / 2, &count), STATUS_OK);
        cr_assert_not(volume_has_rows(volume), "others were read since");
        cr_assert_eq(is_unreadable ? env_sim_disk_unreadable(fixture.node, "journal/00000001.vol",
                                         volume->footer_position, JOURNAL_PAGE_BYTES)
                                   : env_sim_disk_rot(fixture.node, "journal/00000001.vol",
                                         volume->footer_position, volume->footer_bytes, 2),
            STATUS_OK);
        for (unsigned boot = 0; boot < 2; boot++) {
            segment_store_fixture_read_all(&fixture, &what, 0, what.first);
            segment_store_fixture_read_all(&fixture, &other, 0, other.first);
            segment_store_fixture_power_cut(&fixture);
            cr_assert(segment_store_fixture_boot(&fixture));
        }
        cr_assert_eq(segment_store_fixture_fence(&fixture, 2, 1, &what).health, STORAGE_CLEAN);
        segment_store_fixture_free(&fixture);
    }
}

/* A disk that gives nothing for a moment has lost nothing. */
Test(segment_store_index, reads_that_fail_for_a_moment)
{
    for (unsigned is_sealed = 0; is_sealed < 2; is_sealed++) {
        struct segment_store_fixture fixture;
        struct fixture_append what = open_filled(&fixture, 7);
        uint32_t count;

        if (is_sealed)
            segment_store_seal(fixture.store, what.segment, what.first, 7);
        segment_store_fixture_fail_reads(&fixture, true);
        for (uint64_t index = 0; index < what.first; index += 20)
            cr_expect_neq(segment_store_fixture_read(&fixture, &what, index, &count), STATUS_OK);
        segment_store_fixture_fail_reads(&fixture, false);
        segment_store_fixture_read_all(&fixture, &what, 0, what.first);
        cr_expect_eq(segment_store_fixture_fence(&fixture, 2, 1, &what).health, STORAGE_CLEAN);
        segment_store_fixture_free(&fixture);
    }
}

/* The disk gives something again while a volume is read as a whole, after any number of reads that
 * failed: what was missed until then comes, too. */
Test(segment_store_index, reads_that_come_again_within_a_volume)
{
    for (uint32_t failed = 1; failed < 45; failed += 2) {
        struct segment_store_fixture fixture;
        struct fixture_append what = open_filled(&fixture, 8);
        uint32_t count;

        segment_store_fixture_fail_some_reads(&fixture, NULL, failed);
        for (unsigned i = 0; i < 10; i++)
            (void)segment_store_fixture_read(&fixture, &what, 0, &count);
        segment_store_fixture_fail_reads(&fixture, false);
        segment_store_fixture_read_all(&fixture, &what, 0, what.first);
        segment_store_fixture_free(&fixture);
    }
}

/* A part of the disk is away for half a minute, and the footer of a volume there is rotten, too. */
Test(segment_store_index, a_part_of_the_disk_is_away)
{
    struct segment_store_fixture fixture;
    struct fixture_append what = open_filled(&fixture, 10);
    uint32_t count;

    struct volume *volume = volumes_by_number(&fixture.store->volumes, 1);
    cr_assert_eq(env_sim_disk_rot(fixture.node, "journal/00000001.vol", volume->footer_position,
                     volume->footer_bytes, 2),
        STATUS_OK);
    cr_assert_eq(segment_store_fixture_read(&fixture, &what, what.first / 2, &count), STATUS_OK);
    segment_store_fixture_fail_some_reads(&fixture, volume->file, UINT32_MAX);
    for (unsigned second = 0; second < 30; second++) {
        cr_expect_eq(segment_store_fixture_read(&fixture, &what, 0, &count), STATUS_IO);
        segment_store_fixture_pass(&fixture, 1000);
    }
    segment_store_fixture_fail_reads(&fixture, false);
    segment_store_fixture_pass(&fixture, 60000);
    segment_store_fixture_read_all(&fixture, &what, 0, what.first);
    segment_store_fixture_free(&fixture);
}

/* What needs a row that is not in memory gets it: a resend of old blocks (judged, not believed),
 * and the chain at a seal far below the end. */
Test(segment_store_index, old_rows_are_loaded_when_asked)
{
    struct segment_store_fixture fixture;
    struct fixture_append what = open_filled(&fixture, 3);
    struct fixture_append again;
    struct storage_append_result result;
    bool never = false;
    uint32_t retries = 0;

    for (unsigned is_other = 0; is_other < 2; is_other++) {
        again = what;
        again.first = 42 + 50 * is_other;
        again.count = 1;
        again.other_content = is_other != 0;
        while (
            (result = segment_store_fixture_append(&fixture, &again)).status == STATUS_OVERLOAD) {
            cr_assert_lt(++retries, 5);
            (void)env_sim_run_while_not(fixture.world, &never, 10000000u);
        }
        cr_assert_eq(result.status, is_other ? STATUS_CONFLICT : STATUS_OK);
    }
    cr_assert_gt(retries, 0);

    struct segment *segment = segment_table_find(&fixture.store->table, what.segment);
    segment->lac = 0; /* the seal is believed */
    segment_store_seal(fixture.store, what.segment, 137, 7);
    segment_store_fixture_fail_reads(&fixture, true);
    cr_assert_eq(segment_store_fixture_fence(&fixture, 2, 1, &what).status, STATUS_IO,
        "no chain is no answer");
    segment_store_fixture_fail_reads(&fixture, false);
    struct storage_fence_result fence = segment_store_fixture_fence(&fixture, 2, 1, &what);
    cr_assert_eq(fence.status, STATUS_OK);
    cr_assert_eq(fence.durable_length, 137);
    struct block_header header;
    static uint8_t block[KIB(1)];
    size_t size_bytes = fixture_block(&what, 136, block);
    cr_assert_eq(block_header_decode(bytes_make(block, size_bytes), &header), STATUS_OK);
    cr_assert_eq(fence.chain, header.chain);
    segment_store_fixture_free(&fixture);
}

/* What stays until retention has a limit: above it the node is as full as a disk, says so before,
 * and a trim gives the memory back. */
Test(segment_store_index, the_runs_have_a_limit)
{
    struct segment_store_fixture fixture;
    struct fixture_append what = {
        .segment = fixture_segment(1, 1, 1), .count = 5, .block_bytes = 600
    };
    struct storage_append_result result;
    uint64_t told = 0;

    open_small(&fixture, 4);
    fixture.store->options.index_bytes_limit = 12 * sizeof(struct segment_run);
    while ((result = segment_store_fixture_append(&fixture, &what)).status == STATUS_OK) {
        what.first += what.count;
        told += result.is_nearly_full;
        cr_assert_lt(what.first, 1500);
    }
    cr_assert_eq(result.status, STATUS_FULL);
    cr_assert_gt(told, 0);
    cr_assert(segment_store_is_full(fixture.store));
    segment_store_trim(fixture.store, what.segment.shard, what.first - 1);
    cr_assert_eq(
        segment_store_fixture_fence(&fixture, 1, 0, &what).status, STATUS_OK, "behind the trim");
    cr_assert_not(segment_store_is_full(fixture.store));
    segment_store_fixture_append_some(&fixture, &what, 10);
    segment_store_fixture_free(&fixture);
}

/* A third of what the index holds was trimmed: there is space for as much again. */
Test(segment_store_index, each_trim_gives_memory_back)
{
    struct segment_store_fixture fixture;
    struct fixture_append what = {
        .segment = fixture_segment(1, 1, 1), .count = 5, .block_bytes = 600
    };

    open_small(&fixture, 4);
    fixture.store->options.index_bytes_limit = 12 * sizeof(struct segment_run);
    while (segment_store_fixture_append(&fixture, &what).status == STATUS_OK) {
        what.first += what.count;
        cr_assert_lt(what.first, 1500);
    }
    segment_store_trim(fixture.store, what.segment.shard, what.first / 3);
    cr_assert_eq(
        segment_store_fixture_fence(&fixture, 1, 0, &what).status, STATUS_OK, "behind the trim");
    cr_assert_not(segment_store_is_full(fixture.store));
    segment_store_fixture_append_some(&fixture, &what, 10);
    segment_store_fixture_free(&fixture);
}

/* Goal: where a block lies is believed only as far as the block says the same. Method: a row of an
 * old volume says something else, each field in turn; the footer's own checksum is right. That
 * block is an error, and reported; the others are what they were; nothing is read that no volume
 * has. */
Test(segment_store_index, a_row_that_lies_costs_its_block)
{
    static const uint32_t values[] = { 0, 1, 100, 4095, 4096, 8192, KIB(64) - 1, KIB(64), MIB(60),
        UINT32_MAX };

    for (size_t i = 0; i < 3 * ARRAY_COUNT(values); i++) {
        struct segment_store_fixture fixture;
        struct fixture_append what = open_filled(&fixture, 5 + i);
        struct segment_place place;
        uint32_t count;

        segment_store_seal(fixture.store, what.segment, what.first, 7);
        segment_store_fixture_power_cut(&fixture);
        cr_assert(segment_store_fixture_boot(&fixture));
        struct segment *segment = segment_table_find(&fixture.store->table, what.segment);
        cr_assert_eq(segment_store_fixture_read(&fixture, &what, 20, &count), STATUS_OK);
        cr_assert_eq(segment_find(segment, 20, &place), STATUS_OK);
        const struct segment_run *run = segment_runs_find(&segment->runs, 20);
        struct volume_row row = place.row;
        *(&row.position + i % 3) = values[i / 3];
        volume_rows_set(
            place.volume, run->rows_at + (uint32_t)(20 - run->first) * VOLUME_ROW_BYTES, &row);
        volume_pin(place.volume); /* the rows stay */
        cr_assert_eq(
            segment_store_fixture_read(&fixture, &what, 20, &count), STATUS_CORRUPT, "case %zu", i);
        segment_store_fixture_read_all(&fixture, &what, 0, 20);
        segment_store_fixture_read_all(&fixture, &what, 21, what.first);
        cr_assert_eq(fixture.store->stats.reads_corrupt, 1, "case %zu", i);
        volume_unpin(place.volume);
        segment_store_fixture_free(&fixture);
    }
}

/* A part of the disk is dead for good, a footer in it: what lies in the rest of that volume is
 * still given, and what does not is told as missing, so that another replica's copy is fetched. */
Test(segment_store_index, a_dead_region_costs_only_its_blocks)
{
    struct segment_store_fixture fixture;
    struct fixture_append what = open_filled(&fixture, 9);
    struct segment_store_missing missing = { .index = 0 };
    uint32_t count;

    segment_store_seal(fixture.store, what.segment, what.first, 7);
    struct volume *volume = volumes_by_number(&fixture.store->volumes, 1);
    cr_assert_eq(volume->state, VOLUME_FULL);
    kill_end_of_first(&fixture);
    cr_assert_eq(segment_store_fixture_read(&fixture, &what, what.first / 2, &count), STATUS_OK);
    cr_assert_not(volume_has_rows(volume), "others were read since");
    for (unsigned minute = 0; minute < 10; minute++) {
        (void)segment_store_fixture_read(&fixture, &what, 0, &count);
        segment_store_fixture_pass(&fixture, 60000);
    }
    cr_expect_eq(segment_store_fixture_read(&fixture, &what, 0, &count), STATUS_OK);
    for (uint64_t index = 0; index < what.first; index++)
        (void)segment_store_fixture_read(&fixture, &what, index, &count);
    (void)segment_store_repair_next(fixture.store, &missing);
    segment_store_fixture_pass(&fixture, 60000);
    cr_expect(
        segment_store_repair_next(fixture.store, &missing), "what is dead is fetched from others");
    segment_store_fixture_free(&fixture);
}

/* The same while the head of the volume that is written is dead, too: the disk still gives others.
 */
Test(segment_store_index, a_dead_region_and_a_dead_head)
{
    struct segment_store_fixture fixture;
    struct fixture_append what = open_filled(&fixture, 11);
    char path[ENV_PATH_BYTES_MAX];
    uint32_t count;

    volumes_path(&fixture.store->volumes, fixture.store->journal.current->number, "vol", path);
    cr_assert_eq(env_sim_disk_unreadable(fixture.node, path, 0, JOURNAL_PAGE_BYTES), STATUS_OK);
    kill_end_of_first(&fixture);
    cr_assert_eq(segment_store_fixture_read(&fixture, &what, 0, &count), STATUS_IO);
    segment_store_fixture_pass(&fixture, 60000);
    cr_expect_eq(
        segment_store_fixture_read(&fixture, &what, 0, &count), STATUS_OK, "the rest is given");
    segment_store_fixture_free(&fixture);
}
