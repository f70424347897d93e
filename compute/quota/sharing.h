/* Applies base/fair_share.h to the tables and budgets of a compute node. An instance that is alone
 * in its cluster may use a whole limit. docs/reference/instance-limits.md lists what is shared. */
#pragma once

#include "base/assert.h"
#include "base/fair_share.h"
#include "compute/compute_tenants.h"
#include "compute/view/cluster_view.h"

/* Each instance's use of one table. Unlike a fair_ledger it never allocates, so every request can
 * afford to change it. It starts zeroed. */
struct sharing {
    uint64_t total;
    uint64_t by_slot[COMPUTE_TENANT_SLOTS];
};

static inline void sharing_add(
    struct sharing *sharing, struct instance_id instance, uint64_t amount)
{
    sharing->total += amount;
    sharing->by_slot[instance.value % COMPUTE_TENANT_SLOTS] += amount;
}

static inline void sharing_remove(
    struct sharing *sharing, struct instance_id instance, uint64_t amount)
{
    uint64_t *own = &sharing->by_slot[instance.value % COMPUTE_TENANT_SLOTS];

    ASSERT(*own >= amount);
    *own -= amount;
    sharing->total -= amount;
}

static inline struct fair_use sharing_use(
    const struct sharing *sharing, struct instance_id instance, uint64_t limit)
{
    return (struct fair_use){ .limit = limit,
        .total = sharing->total,
        .own = sharing->by_slot[instance.value % COMPUTE_TENANT_SLOTS] };
}

static inline bool sharing_admits(struct cluster_view *view, struct fair_use use, uint64_t amount)
{
    return fair_share_admits(use, amount) ||
           (use.total < use.limit && cluster_view_instance_count(view) <= 1);
}

/* Adds one entry, if the instance may have it. */
static inline bool sharing_take(
    struct cluster_view *view, struct sharing *sharing, struct instance_id instance, uint64_t limit)
{
    bool is_admitted = sharing_admits(view, sharing_use(sharing, instance, limit), 1);

    sharing_add(sharing, instance, is_admitted);
    return is_admitted;
}
