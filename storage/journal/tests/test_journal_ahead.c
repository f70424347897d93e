/* Goal: a start does not wait for the disk once for each volume. Method: the virtual time of a
 * start on a simulated disk, with few volumes and with many. */
#include <criterion/criterion.h>

#include "storage/tests/segment_store_fixture.h"

static uint64_t start_ns(uint32_t blocks, uint32_t *volume_count)
{
    struct segment_store_fixture fixture;
    struct fixture_append what = {
        .segment = fixture_segment(1, 1, 1), .count = 1, .block_bytes = 20000
    };

    segment_store_fixture_open(&fixture, 1);
    cr_assert(segment_store_fixture_boot(&fixture));
    segment_store_fixture_append_some(&fixture, &what, blocks);
    segment_store_fixture_close(&fixture);
    uint64_t before_ns = env_sim_now_ns(fixture.world);
    cr_assert(segment_store_fixture_recover(&fixture));
    uint64_t taken_ns = env_sim_now_ns(fixture.world) - before_ns;
    cr_assert(segment_store_fixture_start(&fixture));
    *volume_count = fixture.store->volumes.count;
    segment_store_fixture_read_all(&fixture, &what, 0, blocks);
    segment_store_fixture_free(&fixture);
    return taken_ns;
}

Test(journal_ahead, a_start_with_many_volumes_takes_little_longer)
{
    uint32_t few, many;
    uint64_t few_ns = start_ns(40, &few), many_ns = start_ns(1000, &many);

    cr_assert_geq(many, 10 * few);
    cr_expect_lt(many_ns, 3 * few_ns, "%u volumes: %llu ns, %u: %llu ns", few,
        (unsigned long long)few_ns, many, (unsigned long long)many_ns);
}
