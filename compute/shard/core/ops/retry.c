/* See retry.h. */
#include "compute/shard/core/ops/retry.h"

#include "base/assert.h"
#include "net/proto/meta_rpc.h"

static const uint32_t ladder_s[RETRY_LADDER_STEPS] = { 10, 30, 60, 120, 180, 240, 300, 360, 420,
    480, 540, 600, 1200, 1800, 3600, 7200 };

uint64_t retry_ladder_ms(uint32_t step)
{
    ASSERT(step < RETRY_LADDER_STEPS);
    return ladder_s[step] * UINT64_C(1000);
}

static uint64_t exponential_ms(uint32_t attempt)
{
    uint64_t delay_ms = RETRY_EXPONENTIAL_MS;

    for (uint32_t i = 1; i < attempt && delay_ms < RETRY_EXPONENTIAL_MS_MAX; i++)
        delay_ms *= 2;
    return u64_min(delay_ms, RETRY_EXPONENTIAL_MS_MAX);
}

uint64_t retry_delay_ms(uint8_t kind, uint64_t fixed_ms, uint32_t attempt)
{
    ASSERT(attempt >= 1);
    if (kind == META_RETRY_FIXED && fixed_ms > 0)
        return fixed_ms;
    if (kind == META_RETRY_EXPONENTIAL)
        return exponential_ms(attempt);
    return retry_ladder_ms((uint32_t)u64_min(attempt, RETRY_LADDER_STEPS) - 1);
}
