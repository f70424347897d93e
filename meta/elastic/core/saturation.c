/* See saturation.h. */
#include "meta/elastic/core/saturation.h"

#define CPU_TARGET 700u
#define CPU_LOW    450u

static uint32_t tps_at(struct saturation_sample sample, uint32_t cpu)
{
    return (uint32_t)u64_min(sample.tps * cpu / sample.cpu_sum + 1, UINT32_MAX);
}

void saturation_second(struct saturation *saturation, struct saturation_sample sample)
{
    if (sample.cpu_sum < CPU_LOW || sample.tps == 0) {
        *saturation = (struct saturation){ 0 };
        return;
    }
    saturation->full_seconds = sample.cpu_max >= SATURATION_FULL ? saturation->full_seconds + 1 : 0;
    if (saturation->full_seconds == SATURATION_SECONDS) {
        saturation->node_tps = saturation_node_tps(saturation, tps_at(sample, CPU_TARGET));
        saturation->full_seconds = 0;
    }
    if (saturation->node_tps != 0)
        saturation->node_tps = u32_max(saturation->node_tps, tps_at(sample, CPU_LOW));
}

uint32_t saturation_node_tps(const struct saturation *saturation, uint32_t setting_tps)
{
    return saturation->node_tps == 0 ? setting_tps
                                     : (uint32_t)u64_min(saturation->node_tps, setting_tps);
}
