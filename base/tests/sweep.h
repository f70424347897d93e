/* The length of a sweep: a test that repeats one scenario with many seeds.
 *
 * A few sweeps take most of the time of the unit tests, and the sanitizers make them ten times
 * slower. So the merge check and the short run set TIDE_SHORT_SWEEPS. The full run takes every
 * seed, with and without sanitizers. */
#pragma once

#include <stdint.h>
#include <stdlib.h>

#define SWEEP_SHORT_DIVISOR 8

/* Returns how many of a sweep's seeds to run, at least one. */
static inline uint64_t sweep_count(uint64_t seed_count)
{
    if (getenv("TIDE_SHORT_SWEEPS") == NULL)
        return seed_count;
    return (seed_count + SWEEP_SHORT_DIVISOR - 1) / SWEEP_SHORT_DIVISOR;
}
