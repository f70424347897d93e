/* Core. The limits that can keep a group from the new messages of a queue.
 *
 * A delivery counts against the limit while it names a client, that is, while a push or POP
 * consumer holds it. A waiting retry names none. Neither does a delivery to a simple consumer,
 * which reports a failure by not answering. Only the instance's memory limits those. Before
 * FORMAT_TENANTS all deliveries count, because an older node could not load more of them. */
#pragma once

#include "compute/shard/core/ops/shard_core.h"
#include "compute/shard/core/state/order.h"

#define CORE_GATE_OPEN_MAX    8000000u /* deliveries of any kind, or lanes, in one position */
#define CORE_GATE_LARGE_COUNT 256u     /* so many retries make a position large */

static_assert(CORE_GATE_OPEN_MAX + CONSUMPTION_UNACKED_MAX + SHARD_SCAN_MAX < CONSUMPTION_LARGE_MAX,
    "the fold accepts all that an owner writes");

/* A lite topic has a single lane, so it never has more than one batch out. */
static inline bool core_gate_may_be_large(
    const struct shard_core *core, const struct consumption *group)
{
    return shard_core_format(core) >= FORMAT_TENANTS && group->queue->queue < LITE_QUEUE_FIRST;
}

/* Returns how many of the group's deliveries count against shard_core_unacked_max(). */
static inline uint32_t core_gate_held(
    const struct shard_core *core, const struct consumption *group)
{
    bool counts_all = core->restriction >= SHARD_FEW_RETRIES ||
                      group->unacked_count >= CORE_GATE_OPEN_MAX ||
                      !core_gate_may_be_large(core, group) || BUG(core, retries_count_as_held);

    return counts_all ? group->unacked_count : group->renewed_count;
}

/* Returns how many more new messages the group may get. Messages that wait for a filter are in no
 * lane, so a group that has become ordered takes them one at a time. */
static inline uint32_t core_gate_space(
    const struct shard_core *core, const struct consumption *group)
{
    uint32_t max = shard_core_unacked_max(core);
    uint32_t count = core_gate_held(core, group) + order_stale_count(group);

    if (group->is_draining && group->waiting.count > 0)
        return group->unacked_count == 0 ? 1 : 0;
    return count < max ? max - count : 0;
}

/* Returns how many lanes count against shard_core_unacked_max(). A lane that only waits for a retry
 * does not. Deliveries without a lane do, since each needs one if the group becomes ordered. */
static inline uint32_t core_gate_lanes(
    const struct shard_core *core, const struct consumption *group)
{
    const struct order *order = group->order;

    if (order == NULL)
        return 0;
    uint32_t all_count = order->lanes.count + order_laneless_count(group);
    uint32_t count = order->lanes.count - order->out_lane_count + core_gate_held(core, group);
    return all_count >= CORE_GATE_OPEN_MAX || all_count < count ? all_count : count;
}

/* Returns true if a LARGE record has to precede the group's next deliveries. */
static inline bool core_gate_wants_large(
    const struct shard_core *core, const struct consumption *group)
{
    uint32_t lane_count = group->order == NULL ? 0 : group->order->lanes.count;

    return !group->is_large &&
           (group->unacked_count - group->renewed_count >= CORE_GATE_LARGE_COUNT ||
               group->unacked_count + lane_count >= CONSUMPTION_UNACKED_MAX / 2) &&
           core_gate_may_be_large(core, group);
}
