/* Which shards are here: what the rows desire, through changes, deposals and the stop. */
#include "compute/ownership.h"

#include <criterion/criterion.h>

#include "compute/tests/compute_fixture.h"

static struct compute_fixture r;

static void open_fixture(void)
{
    compute_fixture_config(&r);
    compute_fixture_open(&r, 5);
}

static void desire(uint64_t id, uint8_t node)
{
    struct meta_row row = { .table = META_TABLE_SHARD,
        .shard = { .id = { id }, .instance = { 1 }, .number = (uint32_t)(id - 11), .epoch = 7 } };

    net_uuid(node, row.shard.desired.bytes);
    fake_meta_put(&row);
}

Test(ownership, follows_the_rows, .init = open_fixture)
{
    cr_assert_eq(ownership_count(r.node->ownership), CR_SHARDS + 1);
    cr_assert_eq(ownership_serving_count(r.node->ownership), CR_SHARDS + 1);
    desire(11, 9); /* somebody else's from now on */
    compute_fixture_run_ms(&r, 50);
    cr_assert_eq(ownership_count(r.node->ownership), CR_SHARDS);
    cr_assert_null(ownership_shard(r.node->ownership, (struct shard_id){ 11 }));
    cr_assert_eq(fake_shard.close_count, 1);
    desire(11, 7);
    compute_fixture_run_ms(&r, 50);
    cr_assert_not_null(ownership_shard(r.node->ownership, (struct shard_id){ 11 }));
    cr_assert_eq(fake_shard.create_count, CR_SHARDS + 2);
    desire(11, 9); /* there and back before it closed */
    desire(11, 7);
    compute_fixture_run_ms(&r, 500);
    cr_assert_not_null(ownership_shard(r.node->ownership, (struct shard_id){ 11 }));
    compute_fixture_close(&r);
}

Test(ownership, an_idle_shard_is_acquired_again_if_its_row_has_a_later_epoch, .init = open_fixture)
{
    struct meta_row row = { .table = META_TABLE_SHARD,
        .shard = { .id = { 11 }, .instance = { 1 }, .epoch = FAKE_EPOCH } };

    net_uuid(CR_NODE, row.shard.desired.bytes);
    fake_meta_put(&row);
    compute_fixture_run_ms(&r, 500);
    cr_assert_eq(fake_shard.close_count, 0);
    row.shard.epoch++;
    fake_meta_put(&row);
    compute_fixture_run_ms(&r, 500);
    cr_assert_eq(fake_shard.close_count, 1);
    cr_assert_not_null(ownership_serving(r.node->ownership, row.shard.id));
    compute_fixture_close(&r);
}

Test(ownership, shards_hear_of_drift_and_count_what_they_lose, .init = open_fixture)
{
    cr_assert_eq(fake_shard.lost_count, &r.node->metrics.waiting_lost_count);
    cr_assert_not_null(fake_shard.drift_ms);
    fake_meta.ahead_ms = 20000;
    compute_fixture_run_ms(&r, 1000);
    cr_assert_lt(*fake_shard.drift_ms, 10);
    fake_meta.ahead_ms = 0; /* the leader has slewed back */
    compute_fixture_run_ms(&r, 1000);
    cr_assert(*fake_shard.drift_ms >= 19990 && *fake_shard.drift_ms <= 20010);
    compute_fixture_close(&r);
}

/* What a node has for recent blocks is shared by its shards, however many come; the one shard of
 * the other instance keeps what it has. */
Test(ownership, shards_share_the_cache, .init = open_fixture)
{
    r.config.node_cache_bytes = 8 * r.config.cache_bytes;
    for (uint64_t i = 0; i < 20; i++)
        desire(100 + i, 7);
    compute_fixture_run_ms(&r, 50);
    uint32_t count = ownership_count(r.node->ownership);
    cr_assert_gt(count, 20);
    cr_assert_eq(fake_shard.cache_bytes, 7 * r.config.cache_bytes / (count - 1));
    for (uint64_t i = 0; i < 20; i++)
        desire(100 + i, 9);
    compute_fixture_run_ms(&r, 500);
    cr_assert_eq(fake_shard.cache_bytes, r.config.cache_bytes);
    compute_fixture_close(&r);
}

Test(ownership, deposed_is_acquired_again, .init = open_fixture)
{
    fake_shard_depose((struct shard_id){ 12 });
    cr_assert_null(ownership_shard(r.node->ownership, (struct shard_id){ 12 }));
    compute_fixture_run_ms(&r, 400);
    cr_assert_not_null(ownership_serving(r.node->ownership, (struct shard_id){ 12 }));
    fake_shard_depose((struct shard_id){ 12 });
    compute_fixture_run_ms(&r, 5); /* closed, and waits for its next try */
    desire(12, 9);
    compute_fixture_run_ms(&r, 400);
    cr_assert_eq(ownership_count(r.node->ownership), CR_SHARDS);
    compute_fixture_close(&r);
}

/* One that ends soon each time is tried again after longer and longer waits, of some seconds at
 * most; after a while of service it begins anew. */
Test(ownership, backs_off, .init = open_fixture)
{
    uint64_t waited_ms = 0, before_ms;

    for (uint32_t i = 0; i < 8; i++) {
        before_ms = waited_ms;
        fake_shard_depose((struct shard_id){ 12 });
        compute_fixture_run_ms(&r, 1);
        for (waited_ms = 0; ownership_shard(r.node->ownership, (struct shard_id){ 12 }) == NULL;
             waited_ms += 20) {
            cr_assert_lt(waited_ms, 4000u, "try %u", i);
            compute_fixture_run_ms(&r, 20);
        }
        cr_expect(i == 0 || i > 5 || waited_ms > before_ms, "try %u: %lu after %lu ms", i,
            waited_ms, before_ms);
    }
    cr_expect_gt(waited_ms, 3000u);
    compute_fixture_run_ms(&r, 11000);
    fake_shard_depose((struct shard_id){ 12 });
    compute_fixture_run_ms(&r, 250);
    cr_expect_not_null(ownership_shard(r.node->ownership, (struct shard_id){ 12 }));
    compute_fixture_close(&r);
}

static uint32_t try_in_vain(enum shard_report_state state)
{
    unsigned before = fake_shard.create_count;

    fake_shard.report.state = (uint8_t)state;
    fake_shard_depose((struct shard_id){ 12 });
    for (unsigned i = 0; i < 4000 && fake_shard.create_count == before; i += 20)
        compute_fixture_run_ms(&r, 20);
    return fake_shard.alike_count;
}

/* What one try after the other finds is news once, and again when it has changed. */
Test(ownership, counts_what_is_alike, .init = open_fixture)
{
    fake_shard.is_held = true;
    (void)try_in_vain(SHARD_REPORT_OPENS);
    cr_expect_leq(try_in_vain(SHARD_REPORT_WAITS), 1);
    cr_expect_geq(try_in_vain(SHARD_REPORT_WAITS), 1);
    cr_expect_geq(try_in_vain(SHARD_REPORT_WAITS), 2);
    cr_expect_eq(try_in_vain(SHARD_REPORT_DIFFERS), 0);
    compute_fixture_close(&r);
}

/* A shard row may come before its instance's. */
Test(ownership, instance_comes_later, .init = open_fixture)
{
    struct meta_row row = { .table = META_TABLE_SHARD,
        .shard = { .id = { 31 }, .instance = { 3 }, .number = 0 } };

    net_uuid(7, row.shard.desired.bytes);
    fake_meta_put(&row);
    compute_fixture_run_ms(&r, 250);
    cr_assert_null(ownership_shard(r.node->ownership, (struct shard_id){ 31 }));
    row = (struct meta_row){ .table = META_TABLE_INSTANCE,
        .instance = { .id = { 3 },
            .name = BYTES_LITERAL("third"),
            .shard_count = 1,
            .replicas = 1,
            .ack_quorum = 1 } };
    fake_meta_put(&row);
    compute_fixture_run_ms(&r, 250);
    cr_assert_not_null(ownership_serving(r.node->ownership, (struct shard_id){ 31 }));
    compute_fixture_close(&r);
}

/* A stop while one waits for its next try and one is closing. */
Test(ownership, stop_in_between, .init = open_fixture)
{
    fake_shard_depose((struct shard_id){ 12 });
    compute_fixture_run_ms(&r, 5);
    fake_shard_depose((struct shard_id){ 13 });
    compute_node_stop(r.node);
    fixture_run(&r.fixture, &r.is_stopped);
    cr_assert_eq(fake_shard.close_count, CR_SHARDS + 1);
    compute_fixture_close(&r);
}

/* An instance's messages are kept for another time: its shards hear of it where they are. */
Test(ownership, follows_the_instance, .init = open_fixture)
{
    struct meta_row row = { .table = META_TABLE_INSTANCE,
        .instance = { .id = { 1 },
            .name = BYTES_LITERAL("default"),
            .shard_count = CR_SHARDS,
            .replicas = 1,
            .ack_quorum = 1,
            .retention_ms = 60000 } };

    fake_shard.retain_count = 0;
    fake_meta_put(&row);
    compute_fixture_run_ms(&r, 50);
    cr_assert_eq(fake_shard.retention_ms, 60000);
    cr_assert_eq(fake_shard.retain_count, CR_SHARDS, "and not that of another instance");
    compute_fixture_close(&r);
}
