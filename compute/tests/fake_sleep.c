/* The shards of these tests are never idle, and have no deleted bytes: both are tested in whole
 * clusters. */
#include "compute/shard/shard_private.h"
#include "compute/shard/shard_sleep.h"

#include "compute/shard/shard_group.h"
#include "compute/shard/shard_meter.h"
#include "compute/tests/fake_shard.h"

bool shard_sleep_is_idle(
    struct shard *shard, uint64_t after_ms, uint64_t brief_epoch, struct sleep_idle *out)
{
    (void)shard;
    (void)after_ms;
    (void)brief_epoch;
    (void)out;
    return false;
}

void shard_sleep_begin(struct shard *shard)
{
    (void)shard;
}

bool shard_retention_deleted(UNUSED struct shard *shard, UNUSED const struct meta_shard *row,
    UNUSED struct space_deleted *out)
{
    return false;
}

bool shard_gauges_step(UNUSED struct shard *shard, struct state_key *at, uint32_t *left,
    core_group_visit visit, void *context)
{
    for (at->topic = 1; at->group<fake_reads.group_count && * left> 0; at->group++, (*left)--) {
        visit((struct group_id){ 201 + at->group }, &fake_reads.queue, fake_reads.buried_count,
            context);
        fake_reads.buried_count = 0;
    }
    return at->group >= fake_reads.group_count;
}

bool shard_gauges_figures(UNUSED struct shard *shard, UNUSED struct figures_walk *walk)
{
    return true;
}
