/* Core. A node's memory for recent blocks goes to instances in equal parts, and an instance's part
 * to its shards. What one cannot use goes to the others: so an instance with many shards takes
 * nothing from one with few, and one that is alone has all. */
#pragma once

#include "compute/compute_tenants.h"
#include "compute/shard/shard.h"

/* All 0 at first. */
struct cache_share {
    uint32_t shard_counts[COMPUTE_TENANT_SLOTS];
    uint64_t shard_bytes_max, instance_bytes;
};

void cache_share_add(struct cache_share *share, struct instance_id instance); /* one shard */
/* When all were added. */
void cache_share_divide(struct cache_share *share, uint64_t node_bytes, uint64_t shard_bytes_max);
uint64_t cache_share_of_shard(const struct cache_share *share, struct instance_id instance);

/* Memory for the state of shards goes by use: an instance may have an equal part, and beyond it
 * what the others leave. All 0 at first. */
struct state_share {
    uint64_t instances[COMPUTE_TENANT_SLOTS]; /* ids; 0: the slot is free */
    uint64_t instance_bytes[COMPUTE_TENANT_SLOTS];
    uint64_t total_bytes, largest_bytes;
    uint32_t instance_count;
};

void cache_share_add_state(struct state_share *share, struct instance_id instance, uint64_t bytes);
/* Of one that was added. It is its own while any is free: to share one would refuse the sends of an
 * instance for what another did. */
uint32_t cache_share_state_slot(const struct state_share *share, struct instance_id instance);
/* When all were added. `before` is eased an eighth below where it begins. */
enum shard_restriction cache_share_restriction(const struct state_share *share, uint64_t node_bytes,
    struct instance_id instance, enum shard_restriction before);
