/* xoshiro256** by Blackman and Vigna, seeded through splitmix64: near seeds differ widely. */
#include "base/prng.h"

#include <string.h>

#include "base/assert.h"

static uint64_t rotate_left(uint64_t value, unsigned count)
{
    return (value << count) | (value >> (64 - count));
}

void prng_init(struct prng *prng, uint64_t seed)
{
    for (size_t i = 0; i < ARRAY_COUNT(prng->state); i++) {
        seed += 0x9E3779B97F4A7C15u;
        uint64_t mixed = seed;
        mixed = (mixed ^ (mixed >> 30)) * 0xBF58476D1CE4E5B9u;
        mixed = (mixed ^ (mixed >> 27)) * 0x94D049BB133111EBu;
        prng->state[i] = mixed ^ (mixed >> 31);
    }
}

uint64_t prng_next(struct prng *prng)
{
    uint64_t *state = prng->state;
    uint64_t result = rotate_left(state[1] * 5, 7) * 9;
    uint64_t kept = state[1] << 17;

    state[2] ^= state[0];
    state[3] ^= state[1];
    state[1] ^= state[2];
    state[0] ^= state[3];
    state[2] ^= kept;
    state[3] = rotate_left(state[3], 45);
    return result;
}

uint64_t prng_below(struct prng *prng, uint64_t limit)
{
    ASSERT(limit > 0);
    uint64_t unfair = (0 - limit) % limit; /* so many lowest values would favour some results */

    for (;;) {
        uint64_t value = prng_next(prng);

        if (value >= unfair)
            return value % limit;
    }
}

uint64_t prng_between(struct prng *prng, uint64_t low, uint64_t high)
{
    ASSERT(low <= high);
    uint64_t span = high - low;

    if (span == UINT64_MAX)
        return prng_next(prng);
    return low + prng_below(prng, span + 1);
}

bool prng_chance(struct prng *prng, uint32_t in_thousand)
{
    return prng_below(prng, 1000) < in_thousand;
}

void prng_fill(struct prng *prng, void *out, size_t size_bytes)
{
    uint8_t *at = (uint8_t *)out;

    while (size_bytes > 0) {
        uint64_t value = prng_next(prng);
        size_t part_bytes = size_bytes < sizeof(value) ? size_bytes : sizeof(value);

        memcpy(at, &value, part_bytes);
        at += part_bytes;
        size_bytes -= part_bytes;
    }
}
