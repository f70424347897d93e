/* Goal: shards whose blocks lie between each other share one read of the disk, and none of them
 * suffers from another's fault. Method: the disk fails when it must not be needed. */
#include <criterion/criterion.h>

#include "storage/tests/segment_store_fixture.h"

#define SHARDS 4u
#define BLOCKS 8u

static struct segment_store_fixture fixture;
static struct fixture_append shards[SHARDS];

struct reading {
    struct segment_store_read op;
    bool is_done;
};

static void setup(void)
{
    segment_store_fixture_open(&fixture, 1);
    cr_assert(segment_store_fixture_boot(&fixture));
    for (uint32_t i = 0; i < SHARDS; i++)
        shards[i] = (struct fixture_append){
            .segment = fixture_segment(i + 1, 1, 1), .count = 1, .block_bytes = 3000
        };
    for (uint32_t i = 0; i < SHARDS * BLOCKS; i++)
        segment_store_fixture_append_some(&fixture, &shards[i % SHARDS], 1);
}

static void teardown(void)
{
    segment_store_fixture_fail_reads(&fixture, false);
    cr_expect_eq(fixture.store->reading.total, 0);
    segment_store_fixture_close(&fixture);
    segment_store_fixture_free(&fixture);
}

TestSuite(read_span, .init = setup, .fini = teardown);

static void on_read(struct segment_store_read *op)
{
    static uint8_t block[FIXTURE_BYTES_MAX];
    struct bytes rest = op->result.blocks;

    for (uint32_t i = 0; op->status == STATUS_OK && i < op->result.count; i++) {
        size_t size_bytes =
            fixture_block((const struct fixture_append *)op->context, op->request.index + i, block);

        cr_assert_geq(rest.size_bytes, size_bytes);
        cr_assert_arr_eq(rest.base, block, size_bytes);
        rest = bytes_after(rest, size_bytes);
    }
    CONTAINER_OF(op, struct reading, op)->is_done = true;
}

static void begin(struct reading *reading, uint32_t shard, uint64_t index)
{
    *reading = (struct reading){ .op = { .request = { shards[shard].segment, index, KIB(64) },
                                     .may_share = true,
                                     .done = on_read,
                                     .context = &shards[shard] } };
    segment_store_read(fixture.store, &reading->op);
}

/* Returns the number of blocks. */
static uint32_t end(struct reading *reading)
{
    cr_assert(segment_store_fixture_wait(&fixture, &reading->is_done));
    return reading->op.status == STATUS_OK ? reading->op.result.count : 0;
}

static uint32_t read_shard(uint32_t shard, uint64_t index)
{
    struct reading reading;

    begin(&reading, shard, index);
    return end(&reading);
}

Test(read_span, neighbours_need_no_disk)
{
    cr_assert_eq(read_shard(1, 0), BLOCKS);
    segment_store_fixture_fail_reads(&fixture, true);
    cr_expect_eq(read_shard(0, 0), BLOCKS); /* Its first block lies before that of the other. */
    cr_expect_eq(read_shard(2, 0), BLOCKS - 1);
    cr_expect_eq(read_shard(2, BLOCKS - 1), 0);
}

Test(read_span, a_read_that_tests_the_disk_shares_nothing)
{
    uint32_t count;

    cr_assert_eq(read_shard(1, 0), BLOCKS);
    segment_store_fixture_fail_reads(&fixture, true);
    cr_expect_eq(segment_store_fixture_read(&fixture, &shards[0], 0, &count), STATUS_IO);
}

Test(read_span, an_idle_node_keeps_nothing)
{
    cr_assert_eq(read_shard(1, 0), BLOCKS);
    cr_expect_gt(fixture.store->spans.used.total, 0);
    segment_store_fixture_pass(&fixture, 600);
    cr_expect_null(fixture.store->spans.all);
}

Test(read_span, a_new_range_evicts_the_oldest)
{
    cr_assert_eq(read_shard(1, 2), BLOCKS - 2);
    fixture.store->spans.bytes_max = 3 * fixture.store->spans.used.total / 2;
    cr_assert_eq(read_shard(1, 0), BLOCKS);
    cr_expect_null(fixture.store->spans.all->next);
    cr_expect_leq(fixture.store->spans.used.total, fixture.store->spans.bytes_max);
}

Test(read_span, a_greedy_instance_evicts_its_own_ranges)
{
    struct read_spans *spans = &fixture.store->spans;

    for (uint32_t volume = 1; volume <= 100; volume++) {
        struct read_span *span = read_spans_begin(spans, volume == 1 ? 1 : 2, volume, 0, KIB(256));

        read_spans_end(spans, span, (uint8_t *)mem_alloc(fixture.env->mem, KIB(256)));
    }
    cr_expect_not_null(read_spans_find(spans, 1, 0, 1));
    cr_expect_null(read_spans_find(spans, 2, 0, 1));
    cr_expect_not_null(read_spans_find(spans, 100, 0, 1));
}

Test(read_span, a_read_from_the_disk_is_not_refused_afterwards)
{
    struct reading first, second;

    begin(&first, 0, 0);
    begin(&second, 1, 0);
    fixture.store->options.read_bytes_limit = 1;
    cr_expect_eq(end(&first), BLOCKS);
    (void)end(&second);
}

Test(read_span, one_block_waits_for_no_range)
{
    struct reading range, one = { .op = { .request = { shards[1].segment, 0, 1 },
                                      .may_share = true,
                                      .done = on_read,
                                      .context = &shards[1] } };

    begin(&range, 0, 0);
    segment_store_read(fixture.store, &one.op);
    cr_expect_null(fixture.store->spans.all->waiters);
    cr_expect_eq(end(&one), 1);
    cr_expect_eq(end(&range), BLOCKS);
}

Test(read_span, neighbours_wait_for_a_read_in_flight)
{
    struct reading readings[SHARDS];

    for (uint32_t i = 0; i < SHARDS; i++)
        begin(&readings[i], i, 0);
    cr_expect_null(fixture.store->spans.all->next);
    for (uint32_t i = 0; i < SHARDS; i++)
        cr_expect_eq(end(&readings[i]), i == 0 ? BLOCKS : BLOCKS - 1);
}

Test(read_span, waiters_read_alone_after_a_failure)
{
    struct reading first, second;

    segment_store_fixture_fail_some_reads(&fixture, NULL, 1);
    begin(&first, 0, 0);
    begin(&second, 1, 0);
    cr_expect_eq(end(&first), BLOCKS);
    cr_expect_eq(end(&second), BLOCKS);
}

Test(read_span, only_the_disk_shows_that_a_block_is_corrupt)
{
    uint64_t position = segment_store_fixture_place(&fixture, &shards[2], 0).row.position + 200;
    struct reading reading;

    cr_assert_eq(read_shard(0, 0), BLOCKS);
    struct read_span *span = fixture.store->spans.all;
    span->bytes[position - span->from] ^= 1;
    cr_expect_eq(read_shard(2, 0), BLOCKS);
    cr_expect_eq(fixture.store->stats.reads_corrupt, 0);

    segment_store_fixture_pass(&fixture, 600);
    cr_assert_eq(env_sim_disk_rot(fixture.node, "journal/00000001.vol", position, 1, 1), STATUS_OK);
    cr_assert_eq(read_shard(0, 0), BLOCKS);
    begin(&reading, 2, 0);
    cr_expect_eq(end(&reading), 0);
    cr_expect_eq(reading.op.status, STATUS_CORRUPT);
    cr_expect_eq(fixture.store->stats.reads_corrupt, 1);
}
