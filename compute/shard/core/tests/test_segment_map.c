/* Goal: each log position belongs to one segment, and rows that do not fit are refused. */
#include <criterion/criterion.h>

#include "compute/shard/core/segment_map.h"

static struct meta_segment row(uint32_t seq, uint64_t base, uint8_t state, uint64_t length)
{
    return (struct meta_segment){ .id = { { 1 }, seq, seq },
        .base = base,
        .state = state,
        .length = length,
        .replica_count = 1 };
}

Test(segment_map, positions_rows_and_trims)
{
    struct mem mem;
    struct segment_map map;
    struct meta_segment rows[] = { row(1, 0, META_SEGMENT_SEALED, 10),
        row(2, 10, META_SEGMENT_SEALED, 0), row(3, 10, META_SEGMENT_SEALED, 5),
        row(4, 15, META_SEGMENT_OPEN, 0) };

    mem_init(&mem, 0);
    segment_map_init(&map, &mem);
    cr_expect_eq(segment_map_find(&map, 0), NULL);
    cr_expect_eq(segment_map_last(&map), NULL);
    for (size_t i = 0; i < ARRAY_COUNT(rows); i++)
        cr_assert_eq(segment_map_put(&map, &rows[i]), STATUS_OK);
    cr_expect_eq(segment_map_find(&map, 0)->row.id.seq, 1);
    cr_expect_eq(segment_map_find(&map, 9)->row.id.seq, 1);
    cr_expect_eq(segment_map_find(&map, 10)->row.id.seq, 3, "not the empty one");
    cr_expect_eq(segment_map_find(&map, 14)->row.id.seq, 3);
    cr_expect_eq(segment_map_find(&map, 1000)->row.id.seq, 4);

    struct meta_segment bad = row(5, 20, META_SEGMENT_OPEN, 0);
    cr_expect_eq(segment_map_put(&map, &bad), STATUS_CORRUPT, "the last one is open");
    rows[3].state = META_SEGMENT_SEALED;
    rows[3].length = 5;
    cr_assert_eq(segment_map_put(&map, &rows[3]), STATUS_OK);
    cr_expect_eq(segment_map_find(&map, 20), NULL, "beyond the end");
    bad.base = 21;
    cr_expect_eq(segment_map_put(&map, &bad), STATUS_CORRUPT, "a gap");
    bad.base = 20;
    bad.replica_count = 0;
    cr_expect_eq(segment_map_put(&map, &bad), STATUS_CORRUPT, "nowhere");
    bad.replica_count = 1;
    cr_assert_eq(segment_map_put(&map, &bad), STATUS_OK);

    segment_map_trim(&map, 14);
    cr_expect_eq(map.count, 3, "the third ends at 15");
    cr_expect_eq(segment_map_find(&map, 3), NULL);
    rows[2].state = META_SEGMENT_TRIMMED;
    cr_assert_eq(segment_map_put(&map, &rows[2]), STATUS_OK);
    cr_expect_eq(map.count, 2);
    segment_map_deinit(&map);
    mem_deinit(&mem);
}
