/* See headroom.h. */
#include "meta/elastic/core/headroom.h"

#include "base/assert.h"

#define STEP_MIN 2u /* The bound is so many nodes, and half as many again, above the base. */

void headroom_second(struct headroom *headroom, uint32_t sum, uint32_t node_count)
{
    ASSERT(sum <= node_count * POOL_USE_FULL);
    if (node_count == 0)
        return;
    headroom->sums[headroom->second_count++ % HEADROOM_SECONDS] = sum;
    headroom->relieved_seconds =
        sum <= node_count * HEADROOM_HIGH ? headroom->relieved_seconds + 1 : 0;
    if (headroom->base_count == 0 || node_count < headroom->base_count)
        headroom->base_count = node_count;
    /* A new node starts empty, so each one needs the whole time to prove that it helps. */
    if (node_count > headroom->node_count)
        headroom->relieved_seconds = 0;
    headroom->node_count = node_count;
    if (headroom->relieved_seconds >= HEADROOM_RELIEF_SECONDS)
        headroom->base_count = node_count;
}

static uint32_t nodes_at(const struct headroom *headroom, uint32_t use)
{
    uint32_t lasting_sum = headroom->sums[0];

    for (uint32_t i = 1; i < u64_min(headroom->second_count, HEADROOM_SECONDS); i++)
        lasting_sum = (uint32_t)u64_min(lasting_sum, headroom->sums[i]);
    return (lasting_sum + use - 1) / use;
}

uint32_t headroom_need(const struct headroom *headroom)
{
    uint32_t bound = headroom->base_count + headroom->base_count / 2 + STEP_MIN;

    if (headroom->second_count < HEADROOM_SECONDS)
        return 0;
    return (uint32_t)u64_min(nodes_at(headroom, HEADROOM_HIGH), bound);
}

uint32_t headroom_keep(const struct headroom *headroom)
{
    return nodes_at(headroom, HEADROOM_LOW);
}
