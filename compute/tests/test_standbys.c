/* Goal: a node has a standby for as long as the rows give it a use, and few read at once. Method:
 * rows from the test's metadata service, standbys that only count. */
#include "compute/standbys.h"

#include <criterion/criterion.h>

#include "compute/ownership.h"
#include "compute/tests/compute_fixture.h"
#include "compute/tests/fake_standby.h"

static struct compute_fixture r;

static void open_fixture(void)
{
    compute_fixture_config(&r);
    compute_fixture_open(&r, 5);
}

static void put(uint64_t id, uint8_t desired, uint8_t standby)
{
    struct meta_row row = { .table = META_TABLE_SHARD,
        .shard = { .id = { id }, .instance = { 1 }, .number = (uint32_t)id, .epoch = 7 } };

    net_uuid(desired, row.shard.desired.bytes);
    if (standby != 0)
        net_uuid(standby, row.shard.standby.bytes);
    fake_meta_put(&row);
}

Test(standbys, one_ends_with_its_use, .init = open_fixture)
{
    for (uint64_t id = 100; id < 103; id++)
        put(id, 9, CR_NODE);
    compute_fixture_run_ms(&r, 200);
    cr_assert_eq(fake_standby.create_count, 3);
    cr_assert_eq(ownership_count(r.node->ownership), CR_SHARDS + 1, "a standby owns nothing");
    put(100, CR_NODE, 0);
    put(101, 9, 0);
    compute_fixture_run_ms(&r, 50);
    cr_assert_not_null(ownership_serving(r.node->ownership, (struct shard_id){ 100 }));
    cr_assert_eq(fake_standby.close_count, 2);
    compute_fixture_run_ms(&r, STANDBYS_KEPT_MS);
    cr_assert_eq(fake_standby.close_count, 3);
    compute_fixture_close(&r);
}

/* The node stops while some read, some have read and some wait. */
Test(standbys, few_read_at_once, .init = open_fixture)
{
    const unsigned count = 2 * STANDBYS_READING_MAX + 5;

    for (uint64_t id = 100; id < 100 + count; id++)
        put(id, 9, CR_NODE);
    compute_fixture_run_ms(&r, FAKE_STANDBY_MS / 2);
    cr_assert_eq(fake_standby.create_count, STANDBYS_READING_MAX);
    compute_fixture_run_ms(&r, FAKE_STANDBY_MS);
    cr_assert_eq(fake_standby.create_count, 2 * STANDBYS_READING_MAX);
    cr_assert_leq(fake_standby.cache_bytes, r.config.node_cache_bytes / count);
    compute_fixture_close(&r);
    cr_assert_eq(fake_standby.close_count, fake_standby.create_count);
}
