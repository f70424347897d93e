/* Goal: the blocks of a deleted shard go, with a tombstone or without one, its owner cannot bring
 * them back, and no other shard is taken for deleted. Method: three shards, and what meta says. */
#include <criterion/criterion.h>

#include "storage/tests/segment_store_fixture.h"

static struct segment_store_fixture fixture;
static struct fixture_append shards[3]; /* ids 1 to 3 */

static void open_fixture(void)
{
    segment_store_fixture_open(&fixture, 1);
    cr_assert(segment_store_fixture_boot(&fixture));
    for (size_t i = 0; i < ARRAY_COUNT(shards); i++) {
        shards[i] = (struct fixture_append){ .segment = fixture_segment(i + 1, 1, 1), .count = 5 };
        segment_store_fixture_append_some(&fixture, &shards[i], 1);
    }
}

/* `named`: bit i is shards[i]. */
static void snapshot(uint64_t deleted_max, unsigned named)
{
    segment_store_names_begin(fixture.store);
    segment_store_shards_deleted_max(fixture.store, deleted_max);
    segment_store_shards_settle(fixture.store); /* nothing is judged before its end */
    for (size_t i = 0; i < ARRAY_COUNT(shards); i++) {
        if ((named >> i & 1) == 0)
            continue;
        segment_store_names_shard(fixture.store, shards[i].segment.shard, 1, 2);
        segment_store_names_segment(fixture.store, shards[i].segment);
    }
    segment_store_names_end(fixture.store);
    segment_store_shards_settle(fixture.store);
}

static void restart(uint64_t deleted_max, unsigned named)
{
    segment_store_fixture_close(&fixture);
    cr_assert(segment_store_fixture_recover(&fixture));
    snapshot(deleted_max, named);
    cr_assert(segment_store_fixture_start(&fixture));
    segment_store_fixture_pass(&fixture, 100);
}

static void expect_second_is_gone(void)
{
    struct fixture_append again = { .segment = shards[1].segment, .count = 1 };

    cr_assert_eq(segment_store_fixture_append(&fixture, &again).status, STATUS_FENCED);
    cr_assert_eq(segment_store_fixture_fence(&fixture, 9, 0, &again).status, STATUS_FENCED);
    cr_assert_null(segment_table_find(&fixture.store->table, shards[1].segment));
    segment_store_fixture_read_all(&fixture, &shards[0], 0, 5);
    segment_store_fixture_read_all(&fixture, &shards[2], 0, 5);
}

Test(segment_store_shards, by_a_tombstone, .init = open_fixture)
{
    snapshot(0, 7);
    segment_store_shards_remove(fixture.store, shards[1].segment.shard);
    segment_store_shards_deleted_max(fixture.store, 2);
    segment_store_shards_settle(fixture.store);
    segment_store_fixture_pass(&fixture, 100);
    expect_second_is_gone();
    segment_store_fixture_free(&fixture);
}

Test(segment_store_shards, while_the_node_was_down, .init = open_fixture)
{
    restart(0, 0); /* metadata from before all three deletes nothing */
    segment_store_fixture_read_all(&fixture, &shards[1], 0, 5);
    restart(2, 1); /* ... nor the third, which it has not come to yet */
    expect_second_is_gone();
    cr_assert_eq(fixture.store->table.fence_count, 3);
    restart(2, 5);
    cr_assert_eq(fixture.store->table.fence_count, 2, "its fence goes at the next start");
    expect_second_is_gone();
    restart(2, 5);
    expect_second_is_gone();
    segment_store_fixture_free(&fixture);
}

Test(segment_store_shards, first_written_while_a_snapshot_comes)
{
    struct fixture_append first = { .segment = fixture_segment(1, 1, 1), .count = 5 };

    segment_store_fixture_open(&fixture, 1);
    cr_assert(segment_store_fixture_boot(&fixture));
    segment_store_names_begin(fixture.store);
    segment_store_shards_deleted_max(fixture.store, 2);
    segment_store_names_shard(fixture.store, first.segment.shard, 1, 2);
    segment_store_fixture_append_some(&fixture, &first, 1);
    segment_store_names_end(fixture.store);
    segment_store_shards_settle(fixture.store);
    segment_store_fixture_pass(&fixture, 100);
    segment_store_fixture_read_all(&fixture, &first, 0, 5);
    segment_store_fixture_free(&fixture);
}
