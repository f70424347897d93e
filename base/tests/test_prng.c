/* The generator against published vectors; ranges. */
#include <criterion/criterion.h>
#include <signal.h>
#include <string.h>

#include "base/prng.h"

/* Goal: the published outputs of both generators: a seed means the same run for ever. */
Test(prng, published_vectors)
{
    struct prng prng = { { 1, 2, 3, 4 } };
    static const uint64_t expected[] = { 11520, 0, 1509978240, 1215971899390074240u };
    static const uint64_t seeded[] = { 6457827717110365317u, 3203168211198807973u,
        9817491932198370423u, 4593380528125082431u };

    for (size_t i = 0; i < ARRAY_COUNT(expected); i++)
        cr_expect_eq(prng_next(&prng), expected[i]);
    prng_init(&prng, 1234567);
    for (size_t i = 0; i < ARRAY_COUNT(seeded); i++)
        cr_expect_eq(prng.state[i], seeded[i]);
}

Test(prng, ranges_are_kept_and_filled)
{
    struct prng prng;
    unsigned hits[6] = { 0 };
    unsigned chance = 0;

    prng_init(&prng, 9);
    for (unsigned i = 0; i < 60000; i++) {
        hits[prng_below(&prng, 6)]++;
        chance += prng_chance(&prng, 250) ? 1 : 0;
        uint64_t between = prng_between(&prng, UINT64_MAX - 2, UINT64_MAX);
        cr_assert_geq(between, UINT64_MAX - 2);
        cr_assert_not(prng_chance(&prng, 0));
        cr_assert(prng_chance(&prng, 1000));
    }
    for (size_t i = 0; i < ARRAY_COUNT(hits); i++)
        cr_expect(hits[i] > 9500 && hits[i] < 10500, "%u", hits[i]);
    cr_expect(chance > 14500 && chance < 15500, "%u", chance);
    cr_expect_eq(prng_below(&prng, 1), 0);
    cr_expect_eq(prng_between(&prng, 5, 5), 5);
    (void)prng_between(&prng, 0, UINT64_MAX);
    cr_expect_lt(prng_below(&prng, (1ull << 63) + 1), (1ull << 63) + 1);
}

Test(prng, fill_keeps_to_its_space)
{
    for (size_t size_bytes = 0; size_bytes < 40; size_bytes++) {
        struct prng prng;
        uint8_t buffer[41];
        uint8_t again[41];

        memset(buffer, 0, sizeof(buffer));
        memset(again, 0, sizeof(again));
        prng_init(&prng, 4);
        prng_fill(&prng, buffer, size_bytes);
        cr_assert_eq(buffer[size_bytes], 0);
        prng_init(&prng, 4);
        prng_fill(&prng, again, size_bytes);
        cr_assert_eq(memcmp(buffer, again, sizeof(buffer)), 0);
    }
}

Test(prng, an_empty_range_aborts, .signal = SIGABRT)
{
    struct prng prng;

    prng_init(&prng, 0);
    (void)prng_below(&prng, 0);
}
