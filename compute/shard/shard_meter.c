/* See shard_meter.h. */
#include "compute/shard/shard_meter.h"

#include "compute/shard/shard_private.h"

void shard_meter_rules(struct shard *shard, const struct capacity *capacity)
{
    shard_core_rules(&shard->core, (struct record_rules){ capacity_unit_bytes(capacity),
                                       capacity_weight(capacity, META_TOPIC_FIFO) });
}

void shard_meter_settled(struct shard *shard, uint64_t second)
{
    meter_settled(&shard->core.state.meter, second);
}

/* What is durable stays true: so it does not matter if this owner was replaced meanwhile. */
struct quota_load shard_meter_load(const struct shard *shard, uint64_t second)
{
    return (struct quota_load){ shard->options.id,
        (uint32_t)u64_min(meter_load(&shard->core.state.meter, second), UINT32_MAX) };
}

void shard_meter_cut(struct shard *shard, const struct bill_ask *ask, struct bill_buffer *out)
{
    struct meter *meter = &shard->core.state.meter;

    if (meter->mismatch_count > 0)
        LOG_EVENT(shard->env, LOG_ERROR, "meter.disagrees", "shard=%llu records=%u",
            (unsigned long long)shard->options.id.value, meter->mismatch_count);
    meter->mismatch_count = 0;
    meter_cut(meter, ask, shard->epoch, ask->is_final != 0 ? UINT64_MAX : shard->log.durable, out);
}
