/* See space_rule.h. */
#include "meta/space_rule.h"

#include "meta/billing/core/rate.h"

/* A full instance has to get clear of its limit, or each trim would let a few sends in. */
#define CLEAR_PARTS 32u

uint64_t space_rule_fits(const uint64_t *space_bytes, uint32_t count, uint32_t replicas)
{
    uint32_t copies = (uint32_t)u64_min(replicas, count);
    uint64_t sum_bytes = 0;

    if (copies == 0)
        return 0;
    for (uint32_t i = 0; i < count; i++)
        sum_bytes = rate_add(sum_bytes, space_bytes[i]);
    /* A node holds one copy at most, however large it is. */
    for (uint32_t i = 0; copies > 1 && space_bytes[i] > sum_bytes / copies; i++, copies--)
        sum_bytes -= u64_min(space_bytes[i], sum_bytes);
    return sum_bytes / copies;
}

uint64_t space_rule_limit(
    const struct meta_instance *instance, uint64_t fits_bytes, uint64_t others_bytes)
{
    if (instance->max_storage_bytes != 0)
        return instance->max_storage_bytes;
    return others_bytes == 0 || !instance->has_default_limit ? 0 : u64_max(fits_bytes / 2, 1);
}

bool space_rule_is_full(
    const struct meta_instance *instance, uint64_t stored_bytes, uint64_t limit_bytes)
{
    return limit_bytes != 0 &&
           stored_bytes > limit_bytes - (instance->is_full ? limit_bytes / CLEAR_PARTS : 0);
}
