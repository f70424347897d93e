/* Goal: READ_MANY gives exactly a prefix of its list, reads few footers, and reports damage only as
 * READ would. Method: two segments in many small volumes, after a restart, with flipped bits. */
#include <criterion/criterion.h>

#include "storage/segments/segment_store_list.h"
#include "storage/segments/segment_store_private.h"
#include "storage/tests/segment_store_fixture.h"

#define FIRST_VOLUME "journal/00000001.vol"

static struct segment_store_fixture fixture;
static struct fixture_append what;
static uint32_t given_count;
static uint64_t given_bytes;
static bool is_done;

static void list_open(void)
{
    struct fixture_append other = { .segment = fixture_segment(2, 1, 1), .count = 2 };

    what = (struct fixture_append){
        .segment = fixture_segment(1, 1, 1), .count = 5, .block_bytes = 600, .replica_count = 3
    };
    segment_store_fixture_open(&fixture, 1);
    fixture.options.volume_bytes = fixture.options.first_volume_bytes = KIB(64);
    cr_assert(segment_store_fixture_boot(&fixture));
    for (uint32_t i = 0; i < 40; i++) {
        segment_store_fixture_append_some(&fixture, &what, 1);
        segment_store_fixture_append_some(&fixture, &other, 1);
    }
    segment_store_seal(fixture.store, what.segment, what.first, 1);
    segment_store_fixture_close(&fixture);
    cr_assert(segment_store_fixture_boot(&fixture));
}

static void list_close(void)
{
    segment_store_fixture_pass(&fixture, 100);
    cr_expect_eq(fixture.store->reading_count, 0);
    cr_expect_eq(fixture.store->reading.total, 0);
    segment_store_fixture_free(&fixture);
}

static void on_list(struct segment_store_list *op)
{
    static uint8_t expected[FIXTURE_BYTES_MAX];
    size_t size_bytes = 0;

    is_done = true;
    given_count = op->status == STATUS_OK ? op->result.count : 0;
    for (uint32_t i = 0; i < given_count; i++)
        size_bytes += fixture_block(&what, op->request.indexes[i], expected + size_bytes);
    given_bytes = size_bytes;
    if (op->status != STATUS_OK)
        return;
    cr_assert_eq(op->result.blocks.size_bytes, size_bytes);
    cr_assert_arr_eq(op->result.blocks.base, expected, size_bytes);
}

static void list_begin(
    struct segment_store_list *op, uint64_t first, uint64_t step, uint8_t count, uint32_t bytes_max)
{
    *op = (struct segment_store_list){ .request = { what.segment, bytes_max, count, { 0 } },
        .done = on_list };
    for (uint32_t i = 0; i < count; i++)
        op->request.indexes[i] = first + i * step;
    is_done = false;
    segment_store_list(fixture.store, op);
    cr_assert_not(is_done, "never inside submit");
}

static enum status list_read(uint64_t first, uint64_t step, uint8_t count, uint32_t bytes_max)
{
    struct segment_store_list op;

    list_begin(&op, first, step, count, bytes_max);
    cr_assert(segment_store_fixture_wait(&fixture, &is_done));
    return op.status;
}

static const struct segment_run *run_of(uint64_t index)
{
    return segment_runs_find(&segment_table_find(&fixture.store->table, what.segment)->runs, index);
}

Test(segment_store_list, gives_the_list_across_volumes)
{
    list_open();
    cr_assert_neq(run_of(1)->volume, run_of(100)->volume);
    cr_assert_eq(list_read(1, 3, STORAGE_READ_MANY_MAX, UINT32_MAX), STATUS_OK);
    cr_expect_eq(given_count, STORAGE_READ_MANY_MAX);
    cr_expect_eq(fixture.store->stats.reads, 1);
    cr_expect_eq(fixture.store->stats.read_bytes, given_bytes);
    cr_expect_not(volume_has_rows(run_of(1)->volume), "only a page of its footer was read");
    uint32_t block_bytes = (uint32_t)given_bytes / given_count;
    for (uint32_t count = 0; count < 20; count++) {
        cr_assert_eq(list_read(0, 7, 25, count * block_bytes), STATUS_OK);
        cr_expect_eq(given_count, u32_max(count, 1));
    }
    cr_expect(volume_has_rows(run_of(1)->volume), "a volume that is read often gets its rows");
    list_close();
}

Test(segment_store_list, ends_with_the_segment)
{
    list_open();
    cr_assert_eq(list_read(what.first - 3, 2, 5, UINT32_MAX), STATUS_OK);
    cr_expect_eq(given_count, 2);
    cr_expect_eq(list_read(what.first, 1, 2, UINT32_MAX), STATUS_AGAIN);
    cr_expect_eq(list_read(UINT64_MAX, 1, 1, UINT32_MAX), STATUS_AGAIN);
    what.segment.seq++;
    cr_expect_eq(list_read(0, 1, 2, UINT32_MAX), STATUS_NOT_FOUND);
    list_close();
}

/* Each byte of a row is damaged in turn. The block itself is good, so it is given. */
Test(segment_store_list, a_damaged_footer_page_is_no_damaged_block)
{
    for (uint32_t at = 0; at < VOLUME_ROW_BYTES; at++) {
        list_open();
        const struct segment_run *run = run_of(4);
        uint64_t position = run->volume->footer_position + segment_run_row_at(run, 4) + at;
        cr_assert_eq(env_sim_disk_rot(fixture.node, FIRST_VOLUME, position, 1, 1), STATUS_OK);
        cr_assert_eq(list_read(0, 2, 5, UINT32_MAX), STATUS_OK);
        cr_expect_eq(given_count, 2);
        cr_assert_eq(list_read(4, 2, 3, UINT32_MAX), STATUS_OK);
        cr_assert_eq(list_read(0, 2, 5, UINT32_MAX), STATUS_OK);
        cr_expect_eq(given_count, 5);
        cr_expect_eq(fixture.store->stats.reads_corrupt, 0);
        list_close();
    }
}

Test(segment_store_list, a_damaged_block_fails_only_a_list_that_begins_with_it)
{
    for (uint32_t is_unreadable = 0; is_unreadable < 2; is_unreadable++) {
        list_open();
        segment_store_fixture_read_all(&fixture, &what, 0, 1);
        uint64_t position = segment_store_fixture_place(&fixture, &what, 10).row.position + 200;
        cr_assert_eq(is_unreadable
                         ? env_sim_disk_unreadable(fixture.node, FIRST_VOLUME, position, 1)
                         : env_sim_disk_rot(fixture.node, FIRST_VOLUME, position, 1, 1),
            STATUS_OK);
        cr_assert_eq(list_read(0, 5, 5, UINT32_MAX), STATUS_OK);
        cr_expect_eq(given_count, is_unreadable ? 1 : 2);
        cr_expect_eq(fixture.store->stats.reads_corrupt, 0);
        cr_expect_eq(list_read(10, 5, 3, UINT32_MAX), STATUS_CORRUPT);
        cr_expect_eq(fixture.store->stats.reads_corrupt, 1);
        list_close();
    }
}

Test(segment_store_list, a_segment_is_deleted_during_the_read)
{
    for (uint64_t us = 0; us < 3000; us += 250) {
        struct segment_store_list op;

        list_open();
        list_begin(&op, 0, 9, 20, UINT32_MAX);
        env_sim_run_until(fixture.world, env_sim_now_ns(fixture.world) + us * 1000);
        segment_store_delete(fixture.store, what.segment);
        cr_assert(segment_store_fixture_wait(&fixture, &is_done));
        cr_expect(op.status == STATUS_OK || op.status == STATUS_NOT_FOUND);
        list_close();
    }
}
