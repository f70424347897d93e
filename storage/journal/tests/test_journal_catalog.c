/* Goal: a restart reads few volumes, and a missing, damaged or stale catalog never changes its
 * result. Method: a store on a simulated disk, whose blocks are all read after each restart. */
#include <criterion/criterion.h>

#include "storage/tests/segment_store_fixture.h"

#define SPAN 4u

static struct segment_store_fixture fixture;
static struct fixture_append what;

static void append(uint32_t count)
{
    segment_store_fixture_append_some(&fixture, &what, count);
    segment_store_fixture_pass(&fixture, 3000);
}

static void begin(uint32_t span, uint32_t block_count)
{
    what = (struct fixture_append){
        .segment = fixture_segment(1, 1, 1), .count = 1, .block_bytes = 20000
    };
    segment_store_fixture_open(&fixture, 1);
    fixture.options.catalog_span = span;
    fixture.options.space_interval_ms = 20;
    cr_assert(segment_store_fixture_boot(&fixture));
    append(block_count);
}

static void trim(uint64_t position)
{
    segment_store_trim(fixture.store, what.segment.shard, position);
    segment_store_fixture_pass(&fixture, 100);
}

/* Returns the number of volumes that the restart has read. */
static uint32_t restart(uint32_t span, uint64_t first)
{
    uint64_t seq = segment_store_journal_seq(fixture.store);

    segment_store_fixture_close(&fixture);
    fixture.options.catalog_span = span;
    cr_assert(segment_store_fixture_recover(&fixture));
    cr_assert_eq(segment_store_journal_seq(fixture.store), seq);
    uint32_t read_count = fixture.store->volumes.count - fixture.store->restart.unread_count;
    cr_assert(segment_store_fixture_start(&fixture));
    cr_assert_not(fixture.store->table.is_unverified);
    segment_store_fixture_read_all(&fixture, &what, first, what.first);
    segment_store_fixture_pass(&fixture, 3000);
    return read_count;
}

static void damage(uint64_t generation)
{
    char path[ENV_PATH_BYTES_MAX];

    journal_catalog_path(&fixture.store->catalog, generation, path);
    cr_assert_eq(env_sim_disk_rot(fixture.node, path, CATALOG_HEADER_BYTES, 8, 1), STATUS_OK);
}

#define READ_MAX (SPAN + VOLUMES_KEPT_BACK + CATALOG_NEWEST_COUNT)

Test(journal_catalog, a_restart_reads_only_the_newest_volumes)
{
    begin(SPAN, 100);
    cr_expect_leq(restart(SPAN, 0), READ_MAX);
    append(900);
    cr_assert_geq(fixture.store->volumes.count, 80);
    cr_expect_leq(restart(SPAN, 0), READ_MAX);
    cr_expect_eq(fixture.store->restart.attempt_count, 1);
    segment_store_fixture_free(&fixture);
}

Test(journal_catalog, is_made_for_an_older_journal_and_for_a_new_span)
{
    begin(0, 400);
    cr_expect_gt(restart(SPAN + 1, 0), 30);
    cr_expect_gt(restart(SPAN, 0), 30);
    cr_expect_leq(restart(SPAN, 0), READ_MAX);
    cr_expect_leq(fixture.store->catalog.file_count, fixture.store->volumes.count / SPAN + 1);
    segment_store_fixture_free(&fixture);
}

Test(journal_catalog, a_damaged_file_is_written_again)
{
    begin(SPAN, 400);
    uint32_t usual_count = restart(SPAN, 0);
    damage(4 * SPAN);
    damage(CATALOG_NEWEST);
    cr_expect_geq(restart(SPAN, 0), usual_count + SPAN - 1);
    cr_expect_leq(restart(SPAN, 0), usual_count + 1);
    segment_store_fixture_free(&fixture);
}

Test(journal_catalog, follows_volumes_that_are_reused)
{
    begin(SPAN, 300);
    for (uint64_t first = 30; first <= 450; first += 30) {
        trim(first);
        append(30);
        cr_expect_gt(fixture.store->volumes.recycled_count, 0);
        cr_expect_leq(restart(SPAN, first), READ_MAX + 2);
        cr_expect_leq(fixture.store->restart.attempt_count, 2);
    }
    cr_expect_leq(fixture.store->catalog.file_count, fixture.store->volumes.count / SPAN + 4);
    segment_store_fixture_free(&fixture);
}

/* An earlier version leaves the files alone, as a span of 0 does. */
Test(journal_catalog, survives_a_version_that_does_not_update_it)
{
    for (uint64_t last = 30; last < 500; last += 150) {
        begin(SPAN, 300);
        (void)restart(0, 0);
        for (uint64_t first = 30; first <= last; first += 30) {
            trim(first);
            append(30);
        }
        (void)restart(SPAN, last);
        cr_expect_gt(fixture.store->restart.attempt_count, 1);
        cr_expect_leq(restart(SPAN, last), READ_MAX + 2);
        segment_store_fixture_free(&fixture);
    }
}

Test(journal_catalog, a_footer_that_rots_later_loses_no_block)
{
    char path[ENV_PATH_BYTES_MAX];

    begin(SPAN, 400);
    const struct volume *volume = volumes_by_number(&fixture.store->volumes, 20);
    volumes_path(&fixture.store->volumes, volume->number, "vol", path);
    cr_assert(volume->is_cataloged);
    cr_assert_eq(env_sim_disk_rot(fixture.node, path, volume->footer_position, 200, 3), STATUS_OK);
    cr_expect_leq(restart(SPAN, 0), READ_MAX);
    segment_store_fixture_free(&fixture);
}

static void on_io(struct env_req *req)
{
    cr_assert_eq(req->status, STATUS_OK);
    fixture.is_done = true;
}

static void wait_for_io(void)
{
    fixture.is_done = false;
    cr_assert(segment_store_fixture_wait(&fixture, &fixture.is_done));
}

Test(journal_catalog, a_truncated_volume_gets_its_size_back_before_it_is_reused)
{
    static struct env_req req;
    struct env_file *file;

    begin(SPAN, 400);
    (void)restart(SPAN, 0);
    const struct volume *volume = volumes_by_number(&fixture.store->volumes, 20);
    uint64_t generation = volume->generation;
    env_file_open(fixture.env, &req, "journal/00000014.vol", ENV_FILE_WRITE, &file, on_io);
    wait_for_io();
    env_file_truncate(fixture.env, &req, file, 0, on_io);
    wait_for_io();
    env_file_close(fixture.env, &req, file, on_io);
    wait_for_io();
    trim(300);
    while (volume->generation == generation)
        append(1);
    (void)restart(SPAN, 300);
    cr_expect_eq(volumes_by_number(&fixture.store->volumes, 20)->bytes, KIB(256));
    segment_store_fixture_free(&fixture);
}

Test(journal_catalog, restarts_a_journal_whose_volumes_have_grown)
{
    begin(64, 1);
    fixture.options.volume_bytes = fixture.options.first_volume_bytes = KIB(192);
    fixture.options.grown_bytes_max = KIB(384);
    (void)restart(64, 0);
    what.block_bytes = 50000;
    while (fixture.store->volumes.count < 1040) {
        what.segment.seq++;
        what.base += what.first;
        what.first = what.lac = 0;
        segment_store_fixture_append_some(&fixture, &what, 30);
    }
    cr_expect_eq(fixture.store->journal.current->bytes, KIB(384));
    cr_expect_lt(restart(64, 0), 80);
    segment_store_fixture_free(&fixture);
}
