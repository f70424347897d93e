/* Stories of a segment store that is not sure of what it has: what it answered since stays, what a
 * boot could not prove is said, and an orderly stop leaves nothing unverified. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "storage/segments/segment_store_private.h"
#include "storage/tests/segment_store_fixture.h"

/* Blocks behind an unverified tail and a fence come into one commit: what was answered is there
 * afterwards. */
Test(segment_store_unverified, a_fence_keeps_blocks_of_its_commit)
{
    struct segment_store_fixture fixture;
    struct fixture_append what = {
        .segment = fixture_segment(1, 1, 1), .count = 4, .replica_count = 3
    };
    struct fixture_appending appending;

    segment_store_fixture_open(&fixture, 1);
    cr_assert(segment_store_fixture_boot(&fixture));
    segment_store_fixture_append_some(&fixture, &what, 1);
    segment_store_fixture_power_cut(&fixture);
    cr_assert(segment_store_fixture_recover(&fixture));
    segment_store_set_unverified(fixture.store);
    cr_assert(segment_store_fixture_start(&fixture));
    uint64_t commits = fixture.store->journal.stats.commits;
    segment_store_fixture_append_begin(&fixture, &what, &appending);
    struct storage_fence_result fence = segment_store_fixture_fence(&fixture, 2, 1, &what);
    cr_assert_eq(fence.durable_length, 8);
    cr_assert_eq(segment_store_fixture_append_end(&fixture, &appending).durable_length, 8);
    cr_assert_eq(fixture.store->journal.stats.commits, commits + 1, "one commit for both");
    for (unsigned boot = 0; boot < 2; boot++) {
        segment_store_fixture_power_cut(&fixture);
        cr_assert(segment_store_fixture_boot(&fixture));
        fence = segment_store_fixture_fence(&fixture, 3 + boot, 1, &what);
        cr_assert_eq(fence.durable_length, 8);
        cr_assert_eq(fence.health, STORAGE_LIMBO);
    }
    segment_store_fixture_free(&fixture);
}

/* One block of an open segment rots, in the volume that is written or in an old one: a read finds
 * it. The copy vouches for what is before it, takes what comes, and after the seal that block alone
 * is missing; boots in between change nothing. */
Test(segment_store_unverified, one_bad_block_of_an_open_segment)
{
    for (unsigned i = 0; i < 8; i++) {
        struct segment_store_fixture fixture;
        struct fixture_append what = {
            .segment = fixture_segment(1, 1, 1), .count = 1, .block_bytes = 3000, .replica_count = 3
        };
        uint32_t count;

        segment_store_fixture_open(&fixture, 2 + i);
        fixture.options.volume_bytes = fixture.options.first_volume_bytes = KIB(128);
        cr_assert(segment_store_fixture_boot(&fixture));
        segment_store_fixture_append_some(&fixture, &what, 10);
        uint32_t position = segment_store_fixture_place(&fixture, &what, 5).row.position;
        if (i % 2 == 1)
            segment_store_fixture_append_some(&fixture, &what, 60);
        uint64_t length = what.first;
        cr_assert_eq(env_sim_disk_rot(fixture.node, "journal/00000001.vol", position + 150, 8, 1),
            STATUS_OK);
        cr_assert_eq(segment_store_fixture_read(&fixture, &what, 5, &count), STATUS_CORRUPT);
        segment_store_fixture_read_all(&fixture, &what, 6, length);
        struct storage_append_result result = segment_store_fixture_append(&fixture, &what);
        cr_assert_eq(result.status, STATUS_OK);
        cr_assert_eq(result.health, STORAGE_CORRUPT, "nobody counts on it");
        cr_assert_eq(result.durable_length, 5);
        length++;
        if (i / 2 % 2 == 1) {
            segment_store_fixture_power_cut(&fixture);
            cr_assert(segment_store_fixture_boot(&fixture));
        }
        struct storage_fence_result fence = segment_store_fixture_fence(&fixture, 2, 1, &what);
        cr_assert_eq(fence.health, STORAGE_CORRUPT);
        cr_assert_geq(fence.suspect_length, length - 1);
        segment_store_seal(fixture.store, what.segment, length, 9);
        for (unsigned boot = 0; boot < 3; boot++) {
            fence = segment_store_fixture_fence(&fixture, 3 + boot, 1, &what);
            cr_assert_eq(fence.durable_length, length, "case %u boot %u: %lu", i, boot,
                (unsigned long)fence.durable_length);
            cr_assert_eq(fence.health, STORAGE_CLEAN);
            segment_store_fixture_read_all(&fixture, &what, 0, 5);
            cr_assert_eq(segment_store_fixture_read(&fixture, &what, 5, &count), STATUS_CORRUPT);
            segment_store_fixture_read_all(&fixture, &what, 6, length);
            if (i / 4 == 0)
                segment_store_fixture_power_cut(&fixture);
            else
                segment_store_fixture_close(&fixture);
            cr_assert(segment_store_fixture_boot(&fixture));
        }
        segment_store_fixture_free(&fixture);
    }
}

/* A replica that is short of its seal has a bad block as well: a boot keeps what is behind it, and
 * what is missing at the end can still come. */
Test(segment_store_unverified, a_short_one_keeps_what_is_behind_a_bad_block)
{
    for (unsigned i = 0; i < 4; i++) {
        struct segment_store_fixture fixture;
        struct fixture_append what = {
            .segment = fixture_segment(1, 1, 1), .count = 1, .block_bytes = 3000, .replica_count = 3
        };
        uint32_t count;

        segment_store_fixture_open(&fixture, 20 + i);
        cr_assert(segment_store_fixture_boot(&fixture));
        segment_store_fixture_append_some(&fixture, &what, 10);
        uint32_t position = segment_store_fixture_place(&fixture, &what, 4).row.position;
        segment_store_seal(fixture.store, what.segment, 12, 9);
        segment_store_fixture_append_some(&fixture,
            &(struct fixture_append){ .segment = fixture_segment(2, 1, 1), .count = 1 },
            1); /* behind the seal */
        segment_store_fixture_power_cut(&fixture);
        cr_assert_eq(i % 2 == 0 ? env_sim_disk_rot(
                                      fixture.node, "journal/00000001.vol", position + 150, 8, 1)
                                : env_sim_disk_unreadable(fixture.node, "journal/00000001.vol",
                                      position - position % JOURNAL_PAGE_BYTES, JOURNAL_PAGE_BYTES),
            STATUS_OK);
        for (unsigned boot = 0; boot < 3; boot++) {
            cr_assert(segment_store_fixture_boot(&fixture));
            if (boot == 1)
                segment_store_fixture_append_some(&fixture, &what, 2);
            uint64_t length = what.first;
            cr_assert_eq(segment_store_fixture_fence(&fixture, 1, 0, &what).durable_length, length,
                "case %u boot %u", i, boot);
            segment_store_fixture_read_all(&fixture, &what, 0, 4);
            cr_assert_eq(segment_store_fixture_read(&fixture, &what, 4, &count), STATUS_CORRUPT);
            segment_store_fixture_read_all(&fixture, &what, 5, length);
            segment_store_fixture_power_cut(&fixture);
        }
        segment_store_fixture_free(&fixture);
    }
}

/* Blocks of one append, and those of another shard, share a commit that rots: in a block or in its
 * header. The others are whole, also when no footer says where they lie. */
Test(segment_store_unverified, rot_in_a_commit_costs_one_block)
{
    for (uint32_t i = 0; i < 16; i++) {
        struct segment_store_fixture fixture;
        struct fixture_append what = {
            .segment = fixture_segment(1, 1, 1), .count = 6, .block_bytes = 700, .replica_count = 3
        };
        struct fixture_append other = what;
        struct fixture_appending first, second;
        uint64_t bad = i % 4;
        uint32_t count;

        other.segment = fixture_segment(2, 1, 1);
        segment_store_fixture_open(&fixture, 60 + i);
        fixture.options.volume_bytes = fixture.options.first_volume_bytes = KIB(64);
        cr_assert(segment_store_fixture_boot(&fixture));
        segment_store_fixture_append_begin(&fixture, &what, &first);
        segment_store_fixture_append_begin(&fixture, &other, &second);
        cr_assert_eq(segment_store_fixture_append_end(&fixture, &first).status, STATUS_OK);
        cr_assert_eq(segment_store_fixture_append_end(&fixture, &second).status, STATUS_OK);
        uint32_t position = segment_store_fixture_place(&fixture, &what, bad).row.position;
        uint32_t footer = 0;
        what.first = other.first = 6;
        segment_store_fixture_append_some(&fixture, &other, i / 4 % 2 == 0 ? 1 : 20);
        struct volume *volume = volumes_by_number(&fixture.store->volumes, 1);
        if (volume->state == VOLUME_FULL)
            footer = (uint32_t)volume->footer_position;
        segment_store_fixture_power_cut(&fixture);
        cr_assert_eq(env_sim_disk_rot(fixture.node, "journal/00000001.vol",
                         position + (i / 8 == 0 ? 150 : 20), 8, 1),
            STATUS_OK);
        if (footer != 0)
            cr_assert_eq(
                env_sim_disk_rot(fixture.node, "journal/00000001.vol", footer, 4000, 3), STATUS_OK);
        cr_assert(segment_store_fixture_boot(&fixture));
        segment_store_seal(fixture.store, what.segment, 6, 7);
        for (uint64_t index = 0; index < 6; index++)
            cr_assert_eq(segment_store_fixture_read(&fixture, &what, index, &count),
                index == bad ? STATUS_CORRUPT : STATUS_OK, "case %u block %lu", i,
                (unsigned long)index);
        segment_store_fixture_read_all(&fixture, &other, 0, other.first);
        segment_store_fixture_free(&fixture);
    }
}

/* Goal: a page that the disk does not give is damage, never an end: the node starts, the segment is
 * CORRUPT from there, what lies before it is served, boot after boot. Method: the page of one block
 * of six; the last one had been acknowledged, and without an error it would be a torn tail. */
Test(segment_store_unverified, an_unreadable_page_is_no_end)
{
    for (uint64_t lost = 0; lost < 6; lost++) {
        struct segment_store_fixture fixture;
        struct fixture_append what = {
            .segment = fixture_segment(1, 1, 1), .count = 1, .replica_count = 3
        };
        struct fixture_append unknown = what;
        uint32_t count;

        unknown.segment = fixture_segment(2, 1, 1);
        segment_store_fixture_open(&fixture, 10 + lost);
        cr_assert(segment_store_fixture_boot(&fixture));
        segment_store_fixture_append_some(&fixture, &what, 6);
        uint64_t position = segment_store_fixture_place(&fixture, &what, lost).row.position;
        segment_store_fixture_power_cut(&fixture);
        cr_assert_eq(env_sim_disk_unreadable(fixture.node, "journal/00000001.vol",
                         position - position % JOURNAL_PAGE_BYTES, JOURNAL_PAGE_BYTES),
            STATUS_OK);
        for (uint64_t boot = 0; boot < 3; boot++) {
            cr_assert(segment_store_fixture_boot(&fixture), "%s", fixture.store->error);
            cr_assert_eq(fixture.store->stats.unreadable_pages > 0, true);
            struct storage_fence_result result =
                segment_store_fixture_fence(&fixture, 2 + boot, 1, &what);
            cr_assert_eq(result.status, STATUS_OK);
            cr_assert_eq(result.durable_length, lost);
            cr_assert_eq(result.suspect_length, 6);
            cr_assert_eq(result.health, STORAGE_CORRUPT);
            cr_assert_eq(segment_store_fixture_read(&fixture, &what, lost, &count), STATUS_CORRUPT);
            cr_assert_eq(segment_store_fixture_read(&fixture, &unknown, 0, &count), STATUS_CORRUPT,
                "not: no");
            if (lost > 0)
                segment_store_fixture_read_all(&fixture, &what, 0, lost);
            segment_store_fixture_power_cut(&fixture);
        }
        segment_store_fixture_free(&fixture);
    }
}

/* Bytes of an earlier life behind the tail are no torn commit; a damaged last commit is one, were
 * its whole header lost. */
Test(segment_store_unverified, earlier_lives_of_a_volume_are_no_cut)
{
    const struct {
        uint32_t at, size_bytes, bits; /* of the rot in the last commit */
        bool is_torn;
    } cases[] = {
        { 0, 0, 0, false }, { 200, 60, 1, true },
        { 24, 8, 9, true },    /* the generation, or its neighbour */
        { 0, 80, 4000, true }, /* the header */
    };

    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        struct segment_store_fixture fixture;
        struct storage_metrics gauges;
        struct fixture_append what = { .segment = fixture_segment(1, 1, 1),
            .count = 1,
            .block_bytes = 12000,
            .replica_count = 3 };
        bool never = false;
        char path[64];

        segment_store_fixture_open(&fixture, 10 + i);
        cr_assert(segment_store_fixture_boot(&fixture));
        for (unsigned round = 0; round < 12; round++) {
            segment_store_fixture_append_some(&fixture, &what, 10);
            segment_store_trim(fixture.store, what.segment.shard, what.first - 1);
            (void)env_sim_run_while_not(fixture.world, &never, 100000000u);
        }
        segment_store_metrics(fixture.store, &gauges);
        cr_assert_gt(gauges.volumes_recycled, 2);
        segment_store_fixture_append_some(&fixture, &what, 1);
        struct segment_place place = segment_store_fixture_place(&fixture, &what, what.first - 1);
        cr_assert_eq(place.row.position % JOURNAL_PAGE_BYTES,
            JOURNAL_COMMIT_HEADER_BYTES + JOURNAL_APPEND_BYTES);
        (void)snprintf(path, sizeof(path), "journal/%08x.vol", place.volume->number);
        segment_store_fixture_close(&fixture);
        env_sim_node_crash(fixture.node);
        if (cases[i].bits > 0)
            cr_assert_eq(
                env_sim_disk_rot(fixture.node, path,
                    place.row.position - place.row.position % JOURNAL_PAGE_BYTES + cases[i].at,
                    cases[i].size_bytes, cases[i].bits),
                STATUS_OK);
        cr_assert(segment_store_fixture_boot(&fixture));
        cr_assert_eq(fixture.store->recover.is_torn, cases[i].is_torn, "case %zu", i);
        cr_assert_eq(fixture.store->cut_at_boot, cases[i].is_torn);
        struct storage_fence_result fence = segment_store_fixture_fence(&fixture, 2, 1, &what);
        cr_assert_eq(fence.cut_at_boot, cases[i].is_torn);
        cr_assert_eq(fence.durable_length, what.first - cases[i].is_torn);
        segment_store_fixture_free(&fixture);
    }
}

/* The commit that opened a segment was the last one: meta's row is all that still knows of it. */
Test(segment_store_unverified, an_expected_segment_is_not_nothing)
{
    const struct {
        bool has_rot, is_unverified, is_deleted;
        bool is_there, is_cut;
        enum storage_health health;
    } cases[] = {
        { .is_there = false },
        { .has_rot = true, .is_there = true, .is_cut = true, .health = STORAGE_CLEAN },
        { .is_unverified = true, .is_there = true, .health = STORAGE_LIMBO },
        { .has_rot = true, .is_unverified = true, .is_deleted = true, .is_there = false },
    };

    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        struct segment_store_fixture fixture;
        struct fixture_append what = { .segment = fixture_segment(1, 1, 1),
            .count = 1,
            .block_bytes = 12000,
            .replica_count = 3 };
        struct uuid replicas[REPLICAS_MAX] = { { { 7 } }, { { 8 } }, { { 9 } } };
        char path[64];

        segment_store_fixture_open(&fixture, 40 + i);
        cr_assert(segment_store_fixture_boot(&fixture));
        uint64_t position = fixture.store->journal.position;
        if (cases[i].has_rot)
            segment_store_fixture_append_some(&fixture, &what, 1);
        (void)snprintf(
            path, sizeof(path), "journal/%08x.vol", fixture.store->journal.current->number);
        segment_store_fixture_close(&fixture);
        env_sim_node_crash(fixture.node);
        if (cases[i].has_rot)
            cr_assert_eq(
                env_sim_disk_rot(fixture.node, path, position + 200, 4000, 400), STATUS_OK);
        cr_assert(segment_store_fixture_recover(&fixture));
        segment_store_unverified_expect(
            fixture.store, &(struct segment_store_expected){
                               .id = what.segment, .replica_count = 3, .replicas = replicas });
        if (cases[i].is_unverified)
            segment_store_set_unverified(fixture.store);
        if (cases[i].is_deleted)
            segment_store_delete(fixture.store, what.segment);
        cr_assert(segment_store_fixture_start(&fixture));
        struct segment *segment = segment_table_find(&fixture.store->table, what.segment);
        cr_assert_eq(segment != NULL, cases[i].is_there, "case %zu", i);
        for (unsigned boot = 0; boot < 2 && segment != NULL; boot++) { /* it outlasts a boot */
            cr_assert_eq(segment->is_cut, cases[i].is_cut, "case %zu", i);
            cr_assert_eq(segment->health, cases[i].health, "case %zu", i);
            cr_assert_eq(segment->durable, 0);
            segment_store_fixture_power_cut(&fixture);
            cr_assert(segment_store_fixture_boot(&fixture));
            segment = segment_table_find(&fixture.store->table, what.segment);
            cr_assert_not_null(segment);
        }
        segment_store_fixture_free(&fixture);
    }
}

static void on_unlinked(struct env_req *req)
{
    cr_assert_eq(req->status, STATUS_OK);
}

/* Somebody took the newest volume away: what follows in the log may be anything, so the copy does
 * not vouch for its end. */
Test(segment_store_unverified, the_newest_volume_is_gone)
{
    struct segment_store_fixture fixture;
    struct env_req req = { .status = STATUS_OK };
    char path[32];
    struct fixture_append what = {
        .segment = fixture_segment(1, 1, 1), .count = 1, .block_bytes = 3000, .replica_count = 3
    };

    segment_store_fixture_open(&fixture, 11);
    fixture.options.volume_bytes = fixture.options.first_volume_bytes = KIB(128);
    cr_assert(segment_store_fixture_boot(&fixture));
    segment_store_fixture_append_some(&fixture, &what, 60);
    uint32_t newest = segment_store_fixture_place(&fixture, &what, 59).volume->number;
    cr_assert_gt(newest, segment_store_fixture_place(&fixture, &what, 0).volume->number);
    segment_store_fixture_power_cut(&fixture);
    fixture.env = env_sim_node_start(fixture.node);
    (void)snprintf(path, sizeof(path), "journal/%08x.vol", newest);
    env_path_unlink(fixture.env, &req, path, on_unlinked);
    env_sim_run_until(fixture.world, env_sim_now_ns(fixture.world) + 1000000000u);
    cr_assert(segment_store_fixture_boot(&fixture));
    struct storage_fence_result fence = segment_store_fixture_fence(&fixture, 2, 1, &what);
    cr_assert_lt(fence.durable_length, 60);
    cr_assert_eq(fence.health, STORAGE_LIMBO, "%u", fence.health);
    segment_store_fixture_free(&fixture);
}
