/* Goal: greedy instances leave space in the append queue and the read budget for a quiet one.
 * Method: they submit more than fits while the disk has no turn. Instance n has shard n. */
#include <criterion/criterion.h>

#include "storage/tests/segment_store_fixture.h"

#define GREEDY_MAX   100u
#define QUIET        (GREEDY_MAX + 1)
#define REQUESTS_MAX 400u
#define BLOCK_BYTES  60000u

static struct segment_store_fixture fixture;
static struct fixture_append shards[QUIET + 1];

static void open_fixture(void)
{
    segment_store_fixture_open(&fixture, 1);
    fixture.options.volume_bytes = fixture.options.first_volume_bytes = MIB(16);
    fixture.options.queue_bytes_limit = fixture.options.read_bytes_limit = MIB(4);
    cr_assert(segment_store_fixture_boot(&fixture));
    for (uint32_t i = 1; i <= QUIET; i++) {
        shards[i] = (struct fixture_append){ .segment = fixture_segment(i, 1, 1),
            .count = 1,
            .block_bytes = i == QUIET ? 10000 : BLOCK_BYTES };
        segment_store_names_shard(fixture.store, shards[i].segment.shard, 1, 2);
        segment_store_names_instance(
            fixture.store, shards[i].segment.shard, (struct instance_id){ i });
        segment_store_fixture_append_some(&fixture, &shards[i], i == QUIET ? 6 : 1);
    }
}

static void close_fixture(void)
{
    cr_expect_eq(fixture.store->queued.total, 0);
    cr_expect_eq(fixture.store->reading.total, 0);
    segment_store_fixture_free(&fixture);
}

TestSuite(segment_store_share, .init = open_fixture, .fini = close_fixture);

/* Returns how many of the greedy instances' appends were accepted. */
static uint32_t append_beside(uint32_t greedy_count)
{
    static struct fixture_appending appends[REQUESTS_MAX];
    struct fixture_appending quiet;
    uint32_t accepted_count = 0;

    for (uint32_t i = 0; i < REQUESTS_MAX; i++) {
        struct fixture_append what = shards[1 + i % greedy_count];

        what.first += i / greedy_count;
        segment_store_fixture_append_begin(&fixture, &what, &appends[i]);
    }
    segment_store_fixture_append_begin(&fixture, &shards[QUIET], &quiet);
    cr_expect_eq(segment_store_fixture_append_end(&fixture, &quiet).status, STATUS_OK);
    for (uint32_t i = 0; i < REQUESTS_MAX; i++)
        accepted_count +=
            segment_store_fixture_append_end(&fixture, &appends[i]).status == STATUS_OK;
    cr_expect_gt(fixture.store->stats.appends_over_share, 0);
    return accepted_count;
}

Test(segment_store_share, one_instance_gets_half_of_the_queue)
{
    cr_expect_geq((uint64_t)append_beside(1) * BLOCK_BYTES, MIB(2));
}

Test(segment_store_share, a_hundred_instances_leave_space_in_the_queue)
{
    (void)append_beside(GREEDY_MAX);
}

static void on_read(struct segment_store_read *op)
{
    *(bool *)op->context = true;
}

static uint32_t read_beside(uint32_t greedy_count)
{
    static struct segment_store_read reads[REQUESTS_MAX + 1];
    static bool is_done[REQUESTS_MAX + 1];
    uint32_t accepted_count = 0;

    for (uint32_t i = 0; i <= REQUESTS_MAX; i++) {
        const struct fixture_append *what =
            &shards[i == REQUESTS_MAX ? QUIET : 1 + i % greedy_count];

        reads[i] = (struct segment_store_read){
            .request = { what->segment, 0, KIB(64) }, .done = on_read, .context = &is_done[i]
        };
        segment_store_read(fixture.store, &reads[i]);
    }
    for (uint32_t i = 0; i <= REQUESTS_MAX; i++) {
        cr_assert(segment_store_fixture_wait(&fixture, &is_done[i]));
        accepted_count += i < REQUESTS_MAX && reads[i].status == STATUS_OK;
    }
    cr_expect_eq(reads[REQUESTS_MAX].status, STATUS_OK);
    cr_expect_eq(fixture.store->stats.reads_over_share, REQUESTS_MAX - accepted_count);
    return reads[REQUESTS_MAX].result.count;
}

Test(segment_store_share, one_reader_leaves_space_for_a_whole_read)
{
    cr_expect_eq(read_beside(1), 6);
}

Test(segment_store_share, a_hundred_readers_leave_space_for_one_block)
{
    cr_expect_eq(read_beside(GREEDY_MAX), 1);
}
