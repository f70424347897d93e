/* Core. Finds out how many TPS a compute node can carry, if that is less than the setting node-tps.
 *
 * The evidence is the CPU time of the event loops. When one of them stays saturated, the estimate
 * becomes the rate at which an average node would be comfortably busy. It rises again only when an
 * average node would be far less busy, so the number of nodes does not flap.
 *
 * So the estimate asks for about two nodes at most for each core that the loops really use. A loop
 * that waits for a CPU uses none, and a host that is short of CPU gets no further nodes. */
#pragma once

#include "base/bytes.h"

#define SATURATION_FULL    850u /* thousandths of a core */
#define SATURATION_SECONDS 10u

/* It starts zeroed. */
struct saturation {
    uint32_t node_tps; /* 0: no estimate */
    uint32_t full_seconds;
};

struct saturation_sample {
    uint64_t tps;              /* of all shards */
    uint32_t cpu_sum, cpu_max; /* of the nodes' event loops, in thousandths of a core */
};

void saturation_second(struct saturation *saturation, struct saturation_sample sample);
/* Returns the estimate or the setting, whichever is lower. */
uint32_t saturation_node_tps(const struct saturation *saturation, uint32_t setting_tps);
