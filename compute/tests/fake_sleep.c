/* The shards of these tests are never idle: sleep is tested in whole clusters. */
#include "compute/shard/shard_sleep.h"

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
