/* Goal: one shard takes 6,000 times its segment-bytes, survives a kill and trims, and the leader
 * foresees the shard's limit. Method: the real roles, for hours of virtual time. A shard begins at
 * most one segment a second, so a faster load would make oversized segments and prove nothing. */
#include <criterion/criterion.h>

#include "cluster-tests/sim/harness/sim_cluster.h"
#include "meta/node/metadata_node_private.h"
#include "storage/segments/segment_store.h"

#define SEGMENT_BYTES 2048u
#define FACTOR        6000u

static const struct segment_store *store_of(const struct sim_cluster *cluster)
{
    return storage_node_store(cluster->storage);
}

Test(large_shard, takes_6000_times_its_segment_size, .timeout = 1000)
{
    const struct shard_limits limits = { .segment_bytes_max = SEGMENT_BYTES,
        .checkpoint_bytes = MIB(1) };
    struct sim_cluster *cluster = sim_cluster_create(1, &limits);
    uint32_t seconds = 0;

    cluster->storage_config.first_volume_bytes = cluster->storage_config.volume_bytes = MIB(2);
    cluster->storage_config.catalog_volumes = 4;
    cluster->clients->extra_pause_us = 1200000;
    cluster->clients->body_bytes_max = 800;
    for (int i = 0; i < SIM_ROLES; i++)
        sim_cluster_start(cluster, (enum sim_role)i);
    cr_assert(sim_cluster_wait_serving(cluster, 30000));
    for (; store_of(cluster)->journal.stats.block_bytes < FACTOR * SEGMENT_BYTES; seconds++) {
        sim_cluster_run_ms(cluster, 1000);
        cr_assert_eq(cluster->clients->sends_refused, 0, "after %u s", seconds);
        cr_assert_lt(seconds, 3 * FACTOR);
    }
    cr_assert_geq(seconds, FACTOR, "the load was too fast: %u s", seconds);
    cr_expect_lt(store_of(cluster)->table.segment_count, 600);
    const struct forecast *forecast = space_forecast(cluster->voter->space);
    cr_expect_eq(forecast->alarm_count, 1, "after %u s", seconds);
    cr_expect_eq(forecast->alarms[0].kind, FORECAST_SHARD);

    for (int i = 0; i < SIM_ROLES; i++)
        sim_cluster_stop(cluster, (enum sim_role)i, false);
    for (int i = 0; i < SIM_ROLES; i++)
        sim_cluster_start(cluster, (enum sim_role)i);
    cr_assert(sim_cluster_wait_serving(cluster, 30000));
    cr_expect_gt(store_of(cluster)->table.segment_count, 500);
    cr_expect_gt(store_of(cluster)->restart.unread_count, 0);
    cluster->clients->extra_pause_us = 0;
    sim_cluster_drain(cluster);

    cluster->clients->extra_pause_us = 1200000;
    shard_retain(cluster->shard, 60000);
    sim_cluster_run_ms(cluster, 200000);
    cr_expect_lt(store_of(cluster)->table.segment_count, 64);
    cr_expect_eq(env_sim_log_errors(cluster->world), 0);
    sim_cluster_destroy(cluster);
}
