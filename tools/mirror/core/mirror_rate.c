/* See mirror_rate.h. */
#include "tools/mirror/core/mirror_rate.h"

#define BYTES_PER_S_MAX (UINT64_C(1) << 40) /* keeps the credit far from an overflow */

void mirror_rate_init(struct mirror_rate *rate, uint64_t bytes_per_s, uint64_t now_ms)
{
    *rate = (struct mirror_rate){ .bytes_per_s = u64_min(bytes_per_s, BYTES_PER_S_MAX),
        .at_ms = now_ms };
}

uint64_t mirror_rate_wait_ms(struct mirror_rate *rate, uint64_t now_ms)
{
    const int64_t per_ms = (int64_t)rate->bytes_per_s, full = per_ms * MIRROR_RATE_BURST_MS;
    int64_t passed_ms = (int64_t)(now_ms - rate->at_ms);

    if (per_ms == 0)
        return 0;
    rate->at_ms = now_ms;
    if (rate->credit >= full || passed_ms > (full - rate->credit) / per_ms)
        rate->credit = full;
    else
        rate->credit += passed_ms * per_ms;
    return rate->credit >= 0 ? 0 : (uint64_t)((per_ms - 1 - rate->credit) / per_ms);
}

void mirror_rate_charge(struct mirror_rate *rate, int64_t cost_bytes)
{
    if (rate->bytes_per_s != 0)
        rate->credit -= cost_bytes * 1000;
}
