/* Core. When a delivery that failed comes again, by its attempt: the same steps whether a client
 * says so itself, by what the settings told it, or the server sees that it fell silent. Apache's
 * ladder without its first two steps: 10 s first. */
#pragma once

#include "base/base.h"

#define RETRY_LADDER_STEPS       16u
#define RETRY_EXPONENTIAL_MS     10000u
#define RETRY_EXPONENTIAL_MS_MAX 7200000u

uint64_t retry_ladder_ms(uint32_t step); /* 0..RETRY_LADDER_STEPS-1 */
/* kind: enum meta_retry. After delivery `attempt` (1: the first). */
uint64_t retry_delay_ms(uint8_t kind, uint64_t fixed_ms, uint32_t attempt);
