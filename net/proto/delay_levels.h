/* The table that turns the delay level of a classic message or retry into a delay. It is Apache's
 * broker setting messageDelayLevel, and each instance may have its own. */
#pragma once

#include "base/bytes.h"
#include "base/status.h"

#define DELAY_LEVELS_MAX        64u
#define DELAY_LEVELS_TEXT_BYTES 256u /* with the NUL; an instance's row stores this text */
#define DELAY_LEVELS_WHY_BYTES  160u
#define DELAY_LEVELS_DEFAULT    "1s,5s,10s,30s,1m,2m,3m,4m,5m,6m,7m,8m,9m,10m,20m,30m,1h,2h"

/* A table without levels stands for the default table. */
struct delay_levels {
    uint32_t count;
    uint32_t seconds[DELAY_LEVELS_MAX];
};

/* Parses delays such as "30s", "5m", "2h" and "1d", separated by commas or white space. Returns
 * false and writes a sentence to `why` if the table is invalid. */
MUST_USE bool delay_levels_parse(
    struct bytes text, struct delay_levels *out, char why[DELAY_LEVELS_WHY_BYTES]);
/* Writes each delay in its largest whole unit, so equal tables have equal texts. */
void delay_levels_format(
    const struct delay_levels *levels, char separator, char out[DELAY_LEVELS_TEXT_BYTES]);

/* In these functions, NULL also stands for the default table. */
uint32_t delay_levels_count(const struct delay_levels *levels);
/* Returns 0 for a level below 1. As at Apache, a level above the last counts as the last. */
uint64_t delay_levels_ms(const struct delay_levels *levels, int64_t level);
uint64_t delay_levels_longest_ms(const struct delay_levels *levels);
