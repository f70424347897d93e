/* Goal: a copy is reported when it is whole and durable, and dropped only by a later row. Method:
 * rows and the blocks of another replica are made by hand. cut_copy.c mixes it with power cuts. */
#include <criterion/criterion.h>

#include "storage/segments/segment_store_private.h"
#include "storage/tests/segment_store_fixture.h"

static const struct uuid self = { { 7 } }, other = { { 8 } };

struct story {
    struct segment_store_fixture fixture;
    struct fixture_append what;
    struct meta_segment row;
};

/* Ten blocks, sealed, on other nodes. */
static void story_open(struct story *story, uint64_t seed)
{
    story->what = (struct fixture_append){
        .segment = fixture_segment(1, 1, 1), .count = 1, .replica_count = 3
    };
    story->row = (struct meta_segment){ .id = story->what.segment,
        .state = META_SEGMENT_SEALED,
        .length = 10,
        .seal_index = 5,
        .replica_count = 3,
        .replicas = { other, { { 9 } }, { { 10 } } } };
    segment_store_fixture_open(&story->fixture, seed);
    cr_assert(segment_store_fixture_boot(&story->fixture));
}

static void tell(struct story *story, uint64_t set_index, struct uuid first, bool is_incoming)
{
    story->row.set_index = set_index;
    story->row.replicas[0] = first;
    story->row.incoming = is_incoming ? self : (struct uuid){ { 0 } };
    segment_store_copy_row(story->fixture.store, &story->row);
    segment_store_seal(story->fixture.store, story->row.id, story->row.length, 5);
}

static struct segment *held(struct story *story)
{
    segment_store_fixture_pass(&story->fixture, 50);
    return segment_table_find(&story->fixture.store->table, story->row.id);
}

/* The set index; 0: nothing is reported. */
static uint64_t reported(struct story *story)
{
    struct segment_id id;
    uint64_t set_index;

    return segment_store_copy_take_whole(story->fixture.store, 0, &id, &set_index) ? set_index : 0;
}

static void on_repaired(struct segment_store_repair *op)
{
    *(bool *)op->context = true;
}

/* The other replicas have all but [gap_first, gap_end). */
static void fetch(struct story *story, uint64_t gap_first, uint64_t gap_end, bool is_away)
{
    struct segment_store *store = story->fixture.store;
    uint8_t bytes[1024];

    for (unsigned i = 0; i < 20; i++) {
        struct segment_store_missing missing = { .is_away = is_away, .is_hole = true };
        bool is_done = false;

        segment_store_copy_begin(store);
        segment_store_fixture_pass(&story->fixture, 50);
        if (!segment_store_repair_next(store, &missing))
            continue;
        if (missing.index >= gap_first && missing.index < gap_end) {
            segment_store_repair_in_vain(store, &missing);
            continue;
        }
        struct segment_store_repair op = { .what = missing,
            .blocks = bytes_make(bytes, fixture_block(&story->what, missing.index, bytes)),
            .done = on_repaired,
            .context = &is_done };
        segment_store_repair(store, &op);
        cr_assert_eq(reported(story), 0, "it is not on the disk yet");
        cr_assert(segment_store_fixture_wait(&story->fixture, &is_done));
        cr_assert_eq(op.status, STATUS_OK);
    }
}

static void restart(struct story *story)
{
    segment_store_fixture_power_cut(&story->fixture);
    cr_assert(segment_store_fixture_boot(&story->fixture));
}

Test(segment_store_copy, goes_on_after_a_power_cut_and_is_reported_when_whole)
{
    for (uint8_t replicas = 1; replicas <= 3; replicas += 2) {
        struct story story;

        story_open(&story, 1);
        story.row.replica_count = replicas;
        tell(&story, 20, other, true);
        fetch(&story, 6, 10, false);
        cr_assert_eq(reported(&story), 0, "whole is the sealed length, not where the others end");
        cr_assert_eq(
            segment_store_fixture_fence(&story.fixture, 1, 0, &story.what).health, STORAGE_LIMBO);
        restart(&story);
        tell(&story, 20, other, true);
        fetch(&story, 0, 6, false);
        cr_assert_eq(reported(&story), 20);
        cr_assert_eq(story.fixture.store->stats.moved_bytes, 4 * (BLOCK_HEADER_BYTES + 100));
        cr_assert_eq(held(&story)->health, STORAGE_CLEAN);
        tell(&story, 21, self, false);
        cr_assert_eq(reported(&story), 0);
        segment_store_fixture_read_all(&story.fixture, &story.what, 0, 10);
        segment_store_fixture_free(&story.fixture);
    }
}

Test(segment_store_copy, only_a_later_row_drops_it)
{
    struct story story;
    struct fixture_append busy = {
        .segment = fixture_segment(2, 1, 1), .count = 1, .block_bytes = 20000
    };

    story_open(&story, 2);
    tell(&story, 20, other, true);
    fetch(&story, 0, 0, false);
    for (unsigned i = 0; i < 2; i++) { /* from its own entry, then from a later volume's table */
        restart(&story);
        tell(&story, 19, other, false);
        tell(&story, 0, other, false);
        tell(&story, 10, other, true);
        segment_store_copy_begin(story.fixture.store);
        segment_store_fixture_read_all(&story.fixture, &story.what, 0, 10);
        segment_store_fixture_append_some(&story.fixture, &busy, 30);
    }
    segment_store_fixture_power_cut(&story.fixture);
    cr_assert(segment_store_fixture_recover(&story.fixture));
    tell(&story, 30, other, false);
    cr_assert(segment_store_fixture_start(&story.fixture));
    cr_assert_null(held(&story));
    restart(&story);
    cr_assert_null(held(&story));
    segment_store_fixture_free(&story.fixture);
}

Test(segment_store_copy, a_late_owner_does_not_bring_it_back_and_a_row_does)
{
    struct story story;

    story_open(&story, 3);
    segment_store_fixture_append_some(&story.fixture, &story.what, 10);
    tell(&story, 0, self, false);
    tell(&story, 20, other, false);
    cr_assert_null(held(&story));
    story.what.first = story.what.lac = 0;
    cr_assert_eq(segment_store_fixture_append(&story.fixture, &story.what).status, STATUS_SEALED);
    cr_assert_eq(
        segment_store_fixture_fence(&story.fixture, 2, 1, &story.what).status, STATUS_NOT_FOUND);
    cr_assert_null(held(&story));
    tell(&story, 30, other, true);
    fetch(&story, 0, 0, false);
    cr_assert_eq(reported(&story), 30);
    tell(&story, 31, other, false); /* taken back */
    cr_assert_eq(reported(&story), 0, "a drop is under way");
    tell(&story, 32, other, true);
    segment_store_copy_begin(story.fixture.store);
    cr_assert_eq(reported(&story), 0);
    fetch(&story, 0, 0, false);
    cr_assert_eq(reported(&story), 32);
    restart(&story);
    segment_store_fixture_read_all(&story.fixture, &story.what, 0, 10);
    segment_store_fixture_free(&story.fixture);
}

/* The node missed the row that dropped it, and what it has is of another history. */
Test(segment_store_copy, what_was_left_here_is_replaced)
{
    struct story story;

    story_open(&story, 4);
    struct fixture_append left = story.what;
    left.block_bytes = 77;
    segment_store_fixture_append_some(&story.fixture, &left, 10);
    tell(&story, 30, other, true);
    cr_assert_eq(reported(&story), 0);
    fetch(&story, 0, 0, false);
    cr_assert_eq(reported(&story), 30);
    restart(&story);
    segment_store_fixture_read_all(&story.fixture, &story.what, 0, 10);
    segment_store_fixture_free(&story.fixture);
}

/* A restore that is run again may place a segment anew, and keep one node of the first set. */
Test(segment_store_copy, repair_asks_the_replicas_of_the_row_not_of_the_first_append)
{
    struct story story;

    story_open(&story, 8);
    cr_assert_eq(segment_store_fixture_append(&story.fixture, &story.what).status, STATUS_OK);
    story.row.replicas[2] = (struct uuid){ { 77 } };
    tell(&story, 0, self, false);
    cr_assert_arr_eq(held(&story)->replicas, story.row.replicas, 3 * sizeof(struct uuid));
    segment_store_fixture_free(&story.fixture);
}

/* Else its scrub calls a block lost that the replicas have. */
Test(segment_store_copy, a_copy_that_a_restore_left_behind_knows_the_replicas)
{
    struct story story;

    story_open(&story, 9);
    cr_assert_eq(segment_store_fixture_append(&story.fixture, &story.what).status, STATUS_OK);
    tell(&story, 0, other, false);
    cr_assert_arr_eq(held(&story)->replicas, story.row.replicas, 3 * sizeof(struct uuid));
    segment_store_fixture_free(&story.fixture);
}

Test(segment_store_copy, leaves_out_what_is_trimmed)
{
    struct story story;

    story_open(&story, 5);
    segment_store_names_shard(story.fixture.store, story.row.id.shard, 1, 2);
    segment_store_trim(story.fixture.store, story.row.id.shard, 2);
    tell(&story, 20, other, true);
    fetch(&story, 4, 10, true);
    cr_assert_eq(held(&story)->first, 2);
    segment_store_trim(story.fixture.store, story.row.id.shard, 7);
    segment_store_fixture_pass(&story.fixture, 5000);
    fetch(&story, 0, 7, false);
    cr_assert_eq(reported(&story), 20);
    restart(&story);
    cr_assert_eq(held(&story)->health, STORAGE_CLEAN);
    cr_assert_not(held(&story)->has_bad);
    segment_store_fixture_read_all(&story.fixture, &story.what, 7, 10);
    segment_store_fixture_free(&story.fixture);
}

Test(segment_store_copy, leaves_out_of_an_accepted_loss_what_nobody_has)
{
    struct story story;
    uint32_t count;

    story_open(&story, 6);
    story.row.lost_first = 2;
    story.row.lost_end = 8;
    tell(&story, 20, other, true);
    fetch(&story, 4, 6, true);
    cr_assert_eq(held(&story)->durable, 4, "a replica that is away may have it");
    segment_store_fixture_pass(&story.fixture, 5000);
    fetch(&story, 4, 6, false);
    for (unsigned boot = 0; boot < 2; boot++) {
        cr_assert_eq(reported(&story), 20);
        for (uint64_t i = 0; i < 10; i++)
            cr_assert_eq(segment_store_fixture_read(&story.fixture, &story.what, i, &count),
                i == 4 || i == 5 ? STATUS_CORRUPT : STATUS_OK);
        restart(&story);
        tell(&story, 20, other, true);
    }
    segment_store_fixture_free(&story.fixture);
}

Test(segment_store_copy, waits_on_a_disk_that_is_nearly_full)
{
    struct story story;

    story_open(&story, 7);
    story.fixture.store->volumes.status = STATUS_FULL;
    tell(&story, 20, other, true);
    segment_store_copy_begin(story.fixture.store);
    cr_assert_null(segment_table_find(&story.fixture.store->table, story.row.id));
    story.fixture.store->volumes.status = STATUS_OK;
    fetch(&story, 0, 0, false);
    cr_assert_eq(reported(&story), 20);
    segment_store_fixture_free(&story.fixture);
}
