/* The limit of --rate, as a token bucket that may go into debt. The size of a read is known only
 * afterwards, so a read may begin whenever there is no debt, and later reads wait for its cost. */
#pragma once

#include "base/base.h"

#define MIRROR_RATE_BURST_MS 100u /* an idle mirror saves up the credit of so long */

struct mirror_rate {
    uint64_t bytes_per_s; /* 0: no limit */

    /* private */
    int64_t credit; /* in thousandths of a byte, so that each millisecond adds bytes_per_s */
    uint64_t at_ms;
};

void mirror_rate_init(struct mirror_rate *rate, uint64_t bytes_per_s, uint64_t now_ms);
/* Returns how long the next read has to wait. */
uint64_t mirror_rate_wait_ms(struct mirror_rate *rate, uint64_t now_ms);
/* A negative cost gives back what an estimate has charged too much. */
void mirror_rate_charge(struct mirror_rate *rate, int64_t cost_bytes);
