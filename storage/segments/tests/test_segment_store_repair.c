/* Goal: what a sealed segment lacks here is asked for, and only what hangs on the rest is taken.
 * Method: the blocks of another replica are made by hand (fixture_block()). */
#include <criterion/criterion.h>

#include "storage/segments/segment_store_private.h"
#include "storage/tests/segment_store_fixture.h"

static void on_repaired(struct segment_store_repair *op)
{
    *(bool *)op->context = true;
}

/* One piece of what is missing, out of blocks that go on behind it. */
static enum status repair_some(struct segment_store_fixture *fixture,
    const struct fixture_append *what, const struct segment_store_missing *missing)
{
    struct mem mem;
    bool is_done = false;
    size_t used = 0;

    mem_init(&mem, 0);
    uint8_t *bytes = (uint8_t *)mem_alloc(&mem, FIXTURE_BYTES_MAX);
    for (uint64_t i = 0; i < 3; i++)
        used += fixture_block(what, missing->index + i, bytes + used);
    struct segment_store_repair op = { .what = *missing,
        .blocks = bytes_make(bytes, used),
        .done = on_repaired,
        .context = &is_done };
    segment_store_repair(fixture->store, &op);
    cr_assert_not(is_done, "never inside submit");
    cr_assert(segment_store_fixture_wait(fixture, &is_done));
    mem_release_all(&mem);
    return op.status;
}

static void repair_all(struct segment_store_fixture *fixture, const struct fixture_append *what)
{
    struct segment_store_missing missing = { .index = 0 };

    for (unsigned i = 0; segment_store_repair_next(fixture->store, &missing); i++) {
        cr_assert_lt(i, 50);
        enum status status = repair_some(fixture, what, &missing);
        cr_assert(status == STATUS_OK || status == STATUS_AGAIN, "%s", status_name(status));
        segment_store_fixture_pass(fixture, 10);
    }
}

/* A replica that was behind, or never heard of the segment: what is there goes on. */
Test(segment_store_repair, a_short_copy_becomes_whole)
{
    for (unsigned is_unknown = 0; is_unknown < 2; is_unknown++) {
        struct segment_store_fixture fixture;
        struct fixture_append what = {
            .segment = fixture_segment(1, 1, 1), .count = 1, .replica_count = 3
        };
        struct fixture_append other = what;
        struct uuid replicas[REPLICAS_MAX] = { { { 7 } }, { { 8 } }, { { 9 } } };
        struct segment_store_expected expected = {
            .id = what.segment, .sealed_length = 10, .replica_count = 3, .replicas = replicas
        };
        struct segment_store_missing missing = { .index = 0 };

        segment_store_fixture_open(&fixture, 1);
        cr_assert(segment_store_fixture_boot(&fixture));
        if (is_unknown) {
            what.segment.seq = expected.id.seq = 2;
            segment_store_fixture_append_some(&fixture, &other, 1); /* the shard is known */
            segment_store_repair_expect(fixture.store, &expected);
        } else {
            segment_store_fixture_append_some(&fixture, &what, 4);
        }
        cr_assert_not(segment_store_repair_next(fixture.store, &missing));
        segment_store_seal(fixture.store, what.segment, 10, 5);
        segment_store_fixture_pass(&fixture, 10);
        cr_assert_not(
            segment_store_repair_next(fixture.store, &missing), "its owner may still send it");
        segment_store_fixture_pass(&fixture, 11000);
        cr_assert(segment_store_repair_next(fixture.store, &missing));
        cr_assert_eq(missing.index, what.first);
        cr_assert_eq(missing.end, 10);
        missing.index++;
        cr_assert_eq(repair_some(&fixture, &what, &missing), STATUS_AGAIN, "not what is missing");
        repair_all(&fixture, &what);
        cr_assert_eq(segment_store_fixture_fence(&fixture, 2, 1, &what).durable_length, 10);
        for (unsigned boot = 0; boot < 2; boot++) {
            segment_store_fixture_read_all(&fixture, &what, 0, 10);
            segment_store_fixture_power_cut(&fixture);
            cr_assert(segment_store_fixture_boot(&fixture));
        }
        segment_store_fixture_free(&fixture);
    }
}

/* Of three rotten blocks no replica has the first: the others are repaired at once, and that one is
 * asked for again later, ever less often. */
Test(segment_store_repair, a_block_that_nobody_has_keeps_nothing_waiting)
{
    struct segment_store_fixture fixture;
    struct fixture_append what = {
        .segment = fixture_segment(1, 1, 1), .count = 1, .block_bytes = 3000, .replica_count = 3
    };
    struct fixture_append busy = {
        .segment = fixture_segment(2, 1, 1), .count = 1, .block_bytes = 20000
    };
    struct segment_store_missing missing = { .index = 0 };
    uint32_t positions[8];

    segment_store_fixture_open(&fixture, 20);
    cr_assert(segment_store_fixture_boot(&fixture));
    segment_store_fixture_append_some(&fixture, &what, 8);
    for (uint64_t i = 0; i < 8; i++)
        positions[i] = segment_store_fixture_place(&fixture, &what, i).row.position;
    segment_store_fixture_append_some(&fixture, &busy, 1);
    segment_store_fixture_power_cut(&fixture);
    for (unsigned i = 1; i < 6; i += 2)
        cr_assert_eq(
            env_sim_disk_rot(fixture.node, "journal/00000001.vol", positions[i] + 150, 8, 1),
            STATUS_OK);
    cr_assert(segment_store_fixture_boot(&fixture));
    segment_store_seal(fixture.store, what.segment, 8, 7);
    for (uint64_t i = 0; i < 8; i++) {
        uint32_t count;
        cr_assert_eq(segment_store_fixture_read(&fixture, &what, i, &count),
            i % 2 == 1 && i < 6 ? STATUS_CORRUPT : STATUS_OK);
    }
    segment_store_fixture_append_some(&fixture, &busy, 30); /* out of the volume that is written */
    (void)segment_store_repair_next(fixture.store, &missing);
    segment_store_fixture_pass(&fixture, 11000);
    cr_assert(segment_store_repair_next(fixture.store, &missing));
    uint64_t nobodys = missing.index;
    unsigned repaired = 0;
    segment_store_repair_in_vain(fixture.store, &missing);
    for (unsigned i = 0; segment_store_repair_next(fixture.store, &missing); i++) {
        cr_assert_lt(i, 50);
        cr_assert_neq(missing.index, nobodys);
        repaired += repair_some(&fixture, &what, &missing) == STATUS_OK;
        segment_store_fixture_pass(&fixture, 10);
    }
    cr_assert_eq(repaired, 2);
    segment_store_fixture_pass(&fixture, 61000);
    cr_assert(segment_store_repair_next(fixture.store, &missing), "it is asked for again");
    cr_assert_eq(missing.index, nobodys);
    segment_store_fixture_free(&fixture);
}

/* One block is rotten, found by a read or at a boot: a good one takes its place. */
Test(segment_store_repair, a_bad_block_is_replaced)
{
    for (unsigned i = 0; i < 4; i++) {
        struct segment_store_fixture fixture;
        struct fixture_append what = {
            .segment = fixture_segment(1, 1, 1), .count = 1, .block_bytes = 3000, .replica_count = 3
        };
        struct fixture_append busy = {
            .segment = fixture_segment(2, 1, 1), .count = 1, .block_bytes = 20000
        };
        uint32_t count;

        segment_store_fixture_open(&fixture, 10 + i);
        cr_assert(segment_store_fixture_boot(&fixture));
        segment_store_fixture_append_some(&fixture, &what, 8);
        uint32_t position = segment_store_fixture_place(&fixture, &what, i).row.position;
        segment_store_fixture_append_some(&fixture, &busy, i % 2 == 0 ? 1 : 30);
        cr_assert_eq(env_sim_disk_rot(fixture.node, "journal/00000001.vol", position + 150, 8, 1),
            STATUS_OK);
        if (i / 2 == 0) {
            segment_store_fixture_power_cut(&fixture);
            cr_assert(segment_store_fixture_boot(&fixture));
        }
        segment_store_seal(fixture.store, what.segment, 8, 7);
        cr_assert_eq(segment_store_fixture_read(&fixture, &what, i, &count), STATUS_CORRUPT);
        segment_store_fixture_append_some(
            &fixture, &busy, 30); /* out of the volume that is written */
        struct segment_store_missing missing = { .index = 0 };
        (void)segment_store_repair_next(fixture.store, &missing);
        segment_store_fixture_pass(&fixture, 11000);
        cr_assert(segment_store_repair_next(fixture.store, &missing), "case %u", i);
        cr_assert_eq(missing.index, i);
        cr_assert_eq(missing.end, i + 1);
        struct fixture_append wrong = what;
        wrong.block_bytes = 2999;
        if (i > 0)
            cr_assert_neq(repair_some(&fixture, &wrong, &missing), STATUS_OK, "another's bytes");
        repair_all(&fixture, &what);
        for (unsigned boot = 0; boot < 3; boot++) {
            segment_store_fixture_read_all(&fixture, &what, 0, 8);
            cr_assert_not(segment_store_repair_next(fixture.store, &missing));
            segment_store_fixture_power_cut(&fixture);
            cr_assert(segment_store_fixture_boot(&fixture));
        }
        segment_store_fixture_free(&fixture);
    }
}

/* The disk does not give a page while the node runs: that costs the block in it, not those that
 * would be read with it, and a good one comes from elsewhere. */
Test(segment_store_repair, an_unreadable_page_is_a_bad_block)
{
    struct segment_store_fixture fixture;
    struct segment_store_missing missing = { .index = 0 };
    struct fixture_append what = {
        .segment = fixture_segment(1, 1, 1), .count = 1, .block_bytes = 9000, .replica_count = 3
    };
    struct fixture_append busy = {
        .segment = fixture_segment(2, 1, 1), .count = 1, .block_bytes = 20000
    };
    uint32_t count;

    segment_store_fixture_open(&fixture, 20);
    cr_assert(segment_store_fixture_boot(&fixture));
    segment_store_fixture_append_some(&fixture, &what, 8);
    uint64_t page =
        u64_align_up(segment_store_fixture_place(&fixture, &what, 3).row.position, 4096);
    segment_store_fixture_append_some(&fixture, &busy, 30);
    cr_assert_eq(
        env_sim_disk_unreadable(fixture.node, "journal/00000001.vol", page, 4096), STATUS_OK);
    cr_assert_eq(segment_store_fixture_read(&fixture, &what, 3, &count), STATUS_IO,
        "an open one may be shorter");
    segment_store_seal(fixture.store, what.segment, 8, 7);
    cr_assert_eq(segment_store_fixture_read(&fixture, &what, 2, &count), STATUS_OK);
    cr_assert_eq(segment_store_fixture_read(&fixture, &what, 3, &count), STATUS_CORRUPT);
    cr_assert_eq(segment_store_fixture_read(&fixture, &what, 4, &count), STATUS_OK);
    (void)segment_store_repair_next(fixture.store, &missing);
    segment_store_fixture_pass(&fixture, 11000);
    cr_assert(segment_store_repair_next(fixture.store, &missing));
    cr_assert_eq(missing.index, 3);
    repair_all(&fixture, &what);
    segment_store_fixture_read_all(&fixture, &what, 0, 8);
    segment_store_fixture_free(&fixture);
}

/* Its owner never reached this node, and nobody opens another segment of the shard here: what
 * metadata says is enough to fetch it. */
Test(segment_store_repair, a_shard_that_was_never_here)
{
    struct segment_store_fixture fixture;
    struct fixture_append what = {
        .segment = fixture_segment(1, 3, 1), .count = 1, .replica_count = 3
    };
    struct uuid replicas[REPLICAS_MAX] = { { { 7 } }, { { 8 } }, { { 9 } } };
    const struct segment_store_expected expected = {
        .id = what.segment, .sealed_length = 10, .replica_count = 3, .replicas = replicas
    };
    struct segment_store_missing missing = { .index = 0 };

    for (unsigned is_older = 0; is_older < 2; is_older++) {
        struct fixture_append older = {
            .segment = fixture_segment(1, 2, 1), .count = 1, .replica_count = 3
        };

        segment_store_fixture_open(&fixture, 30 + is_older);
        cr_assert(segment_store_fixture_boot(&fixture));
        if (is_older)
            segment_store_fixture_append_some(&fixture, &older, 1);
        segment_store_repair_expect(fixture.store, &expected);
        segment_store_seal(fixture.store, what.segment, 10, 5);
        segment_store_fixture_pass(&fixture, 10);
        (void)segment_store_repair_next(fixture.store, &missing);
        segment_store_fixture_pass(&fixture, 11000);
        cr_assert(
            segment_store_repair_next(fixture.store, &missing), "an older epoch: %u", is_older);
        repair_all(&fixture, &what);
        what.first = 10; /* its owner is heard when it does come, and no older one */
        cr_assert_eq(segment_store_fixture_append(&fixture, &what).status, STATUS_SEALED);
        cr_assert_eq(segment_store_fixture_append(&fixture, &older).status, STATUS_FENCED);
        what.first = 0;
        for (unsigned boot = 0; boot < 2; boot++) {
            segment_store_fixture_read_all(&fixture, &what, 0, 10);
            segment_store_fixture_power_cut(&fixture);
            cr_assert(segment_store_fixture_boot(&fixture));
        }
        cr_assert_eq(segment_store_fixture_append(&fixture, &older).status, STATUS_FENCED);
        cr_assert_eq(segment_store_fixture_fence(&fixture, 4, 1, &what).durable_length, 10);
        segment_store_fixture_free(&fixture);
    }
}

/* A part of the disk is dead, the footer of an old volume in it. All that was there is fetched, one
 * block after the other, although nobody reads it. The last block below the seal is one of them:
 * until it is back a fence has no chain to answer with. */
Test(segment_store_repair, a_dead_region_is_filled_again)
{
    struct segment_store_fixture fixture;
    struct fixture_append what = {
        .segment = fixture_segment(1, 1, 1), .count = 5, .block_bytes = 600, .replica_count = 3
    };
    uint32_t dead_bytes = KIB(64) / 4 + 2 * JOURNAL_PAGE_BYTES, count;

    segment_store_fixture_open(&fixture, 23);
    fixture.options.volume_bytes = fixture.options.first_volume_bytes = KIB(64);
    fixture.options.index_bytes_limit = KIB(4);
    cr_assert(segment_store_fixture_boot(&fixture));
    segment_store_fixture_append_some(&fixture, &what, 60);
    struct segment *segment = segment_table_find(&fixture.store->table, what.segment);
    cr_assert_eq(segment->runs.items[0].volume->number, 1);
    uint64_t length = segment_run_end(&segment->runs.items[0]) - 2;
    segment->lac = 0; /* the seal is believed */
    segment_store_seal(fixture.store, what.segment, length, 7);
    cr_assert_eq(env_sim_disk_unreadable(
                     fixture.node, "journal/00000001.vol", KIB(64) - dead_bytes, dead_bytes),
        STATUS_OK);
    cr_assert_eq(segment_store_fixture_fence(&fixture, 2, 1, &what).status, STATUS_IO);
    segment_store_fixture_pass(&fixture, 60000);
    cr_assert_eq(segment_store_fixture_fence(&fixture, 2, 1, &what).status, STATUS_CORRUPT);
    cr_assert_eq(
        segment_store_fixture_read(&fixture, &what, 0, &count), STATUS_OK, "the rest is given");
    repair_all(&fixture, &what);
    segment_store_fixture_pass(&fixture, 11000);
    repair_all(&fixture, &what);
    segment_store_fixture_read_all(&fixture, &what, 0, length);
    struct storage_fence_result fence = segment_store_fixture_fence(&fixture, 2, 1, &what);
    struct block_header header;
    static uint8_t block[KIB(1)];
    size_t size_bytes = fixture_block(&what, length - 1, block);
    cr_assert_eq(block_header_decode(bytes_make(block, size_bytes), &header), STATUS_OK);
    cr_assert_eq(fence.status, STATUS_OK);
    cr_assert_eq(fence.chain, header.chain);
    segment_store_fixture_free(&fixture);
}
