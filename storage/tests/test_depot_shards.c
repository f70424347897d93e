/* Goal: the blocks of a deleted shard go, with a tombstone or without one, its owner cannot bring
 * them back, and no other shard is taken for deleted. Method: three shards, and what meta says. */
#include <criterion/criterion.h>

#include "storage/tests/depot_room.h"

static struct depot_room room;
static struct room_append shards[3]; /* ids 1 to 3 */

static void open_room(void)
{
    depot_room_open(&room, 1);
    cr_assert(depot_room_boot(&room));
    for (size_t i = 0; i < ARRAY_COUNT(shards); i++) {
        shards[i] = (struct room_append){ .segment = room_segment(i + 1, 1, 1), .count = 5 };
        depot_room_append_some(&room, &shards[i], 1);
    }
}

/* `named`: bit i is shards[i]. */
static void snapshot(uint64_t deleted_max, unsigned named)
{
    depot_names_begin(room.depot);
    depot_shards_deleted_max(room.depot, deleted_max);
    depot_shards_settle(room.depot); /* nothing is judged before its end */
    for (size_t i = 0; i < ARRAY_COUNT(shards); i++) {
        if ((named >> i & 1) == 0)
            continue;
        depot_names_shard(room.depot, shards[i].segment.shard, 1, 2);
        depot_names_segment(room.depot, shards[i].segment);
    }
    depot_names_end(room.depot);
    depot_shards_settle(room.depot);
}

static void restart(uint64_t deleted_max, unsigned named)
{
    depot_room_close(&room);
    cr_assert(depot_room_recover(&room));
    snapshot(deleted_max, named);
    cr_assert(depot_room_start(&room));
    depot_room_pass(&room, 100);
}

static void expect_second_is_gone(void)
{
    struct room_append again = { .segment = shards[1].segment, .count = 1 };

    cr_assert_eq(depot_room_append(&room, &again).status, STATUS_FENCED);
    cr_assert_eq(depot_room_fence(&room, 9, 0, &again).status, STATUS_FENCED);
    cr_assert_null(segment_table_find(depot_table(room.depot), shards[1].segment));
    depot_room_read_all(&room, &shards[0], 0, 5);
    depot_room_read_all(&room, &shards[2], 0, 5);
}

Test(depot_shards, by_a_tombstone, .init = open_room)
{
    snapshot(0, 7);
    depot_shards_remove(room.depot, shards[1].segment.shard);
    depot_shards_deleted_max(room.depot, 2);
    depot_shards_settle(room.depot);
    depot_room_pass(&room, 100);
    expect_second_is_gone();
    depot_room_free(&room);
}

Test(depot_shards, while_the_node_was_down, .init = open_room)
{
    restart(0, 0); /* metadata from before all three deletes nothing */
    depot_room_read_all(&room, &shards[1], 0, 5);
    restart(2, 1); /* ... nor the third, which it has not come to yet */
    expect_second_is_gone();
    cr_assert_eq(depot_table(room.depot)->fence_count, 3);
    restart(2, 5);
    cr_assert_eq(depot_table(room.depot)->fence_count, 2, "its fence goes at the next start");
    expect_second_is_gone();
    restart(2, 5);
    expect_second_is_gone();
    depot_room_free(&room);
}

Test(depot_shards, first_written_while_a_snapshot_comes)
{
    struct room_append first = { .segment = room_segment(1, 1, 1), .count = 5 };

    depot_room_open(&room, 1);
    cr_assert(depot_room_boot(&room));
    depot_names_begin(room.depot);
    depot_shards_deleted_max(room.depot, 2);
    depot_names_shard(room.depot, first.segment.shard, 1, 2);
    depot_room_append_some(&room, &first, 1);
    depot_names_end(room.depot);
    depot_shards_settle(room.depot);
    depot_room_pass(&room, 100);
    depot_room_read_all(&room, &first, 0, 5);
    depot_room_free(&room);
}
