/* See cache_share.h. */
#include "compute/quota/cache_share.h"

#define SMALL_PARTS 256u /* far above the limit, an instance's allowance is one such part of it */

void cache_share_add(struct cache_share *share, struct instance_id instance)
{
    share->shard_counts[instance.value % COMPUTE_TENANT_SLOTS]++;
}

/* The part rises in each round in which more instances are content with it. */
void cache_share_divide(struct cache_share *share, uint64_t node_bytes, uint64_t shard_bytes_max)
{
    uint64_t before_bytes;

    share->shard_bytes_max = shard_bytes_max;
    share->instance_bytes = 0;
    do {
        uint64_t left_bytes = node_bytes, wanting_count = 0;

        before_bytes = share->instance_bytes;
        for (uint32_t i = 0; i < COMPUTE_TENANT_SLOTS; i++) {
            uint64_t wanted_bytes = share->shard_counts[i] * shard_bytes_max;

            if (wanted_bytes <= before_bytes)
                left_bytes -= wanted_bytes;
            else
                wanting_count++;
        }
        if (wanting_count > 0)
            share->instance_bytes = left_bytes / wanting_count;
    } while (share->instance_bytes > before_bytes);
}

uint64_t cache_share_of_shard(const struct cache_share *share, struct instance_id instance)
{
    uint32_t count = u32_max(share->shard_counts[instance.value % COMPUTE_TENANT_SLOTS], 1);

    return u64_min(share->shard_bytes_max, share->instance_bytes / count);
}

uint32_t cache_share_state_slot(const struct state_share *share, struct instance_id instance)
{
    uint32_t slot = (uint32_t)(instance.value % COMPUTE_TENANT_SLOTS);

    for (uint32_t i = 0; i < COMPUTE_TENANT_SLOTS; i++) {
        if (share->instances[slot] == 0 || share->instances[slot] == instance.value)
            break;
        slot = (slot + 1) % COMPUTE_TENANT_SLOTS;
    }
    return slot;
}

void cache_share_add_state(struct state_share *share, struct instance_id instance, uint64_t bytes)
{
    uint32_t slot = cache_share_state_slot(share, instance);
    uint64_t *used = &share->instance_bytes[slot];

    if (share->instances[slot] == 0)
        share->instances[slot] = instance.value;
    share->instance_count += *used == 0 && bytes > 0;
    *used += bytes;
    share->total_bytes += bytes;
    share->largest_bytes = u64_max(share->largest_bytes, *used);
}

enum shard_restriction cache_share_restriction(const struct state_share *share, uint64_t node_bytes,
    struct instance_id instance, enum shard_restriction before)
{
    uint64_t used = share->instance_bytes[cache_share_state_slot(share, instance)];
    uint64_t left = node_bytes - u64_min(node_bytes, share->total_bytes - used);
    uint64_t parts = u32_max(share->instance_count, 1);
    /* Instances keep their memory when others come, so equal shares alone do not bound the sum.
     * What one instance has beyond the whole limit is not held against the others. */
    uint64_t excess = share->largest_bytes - u64_min(share->largest_bytes, node_bytes);

    if (share->total_bytes - excess > node_bytes + node_bytes / 2)
        parts = u64_max(parts, SMALL_PARTS);
    uint64_t sixteenth = u64_max(node_bytes / parts, left) / 16;

    if (used > (before == SHARD_NO_GROWTH ? 14 : 16) * sixteenth)
        return SHARD_NO_GROWTH;
    if (used > (before >= SHARD_FEW_RETRIES ? 11 : 12) * sixteenth)
        return SHARD_FEW_RETRIES;
    return used > (before == SHARD_UNRESTRICTED ? 8 : 7) * sixteenth ? SHARD_FEW_UNACKED
                                                                     : SHARD_UNRESTRICTED;
}
