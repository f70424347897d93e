/* Power cuts of a metadata node: TIDE_CUTS of them (2,000 by default) over the tests below, each at
 * a drawn disk operation or moment, each followed by a start over what the disk kept and the
 * comparison of meta_cuts.h. */
#include "meta/tests/meta_cuts.h"

#define PARTS 8

static void world_run(uint64_t seed, unsigned cut_count, struct cuts_tally *tally)
{
    struct cuts *cuts = cuts_create(seed);

    for (unsigned cut = 0; cut < cut_count; cut++) {
        uint64_t reach = prng_chance(&cuts->prng, 300) ? 60 : 1200;

        tally->stops++;
        env_sim_crash_at_disk_op(cuts->fixture.node,
            prng_chance(&cuts->prng, 900) ? prng_between(&cuts->prng, 1, reach) : 0);
        if (!meta_fixture_start(&cuts->fixture)) {
            cr_assert_null(cuts->fixture.voter, "seed %lu: refused: %s", (unsigned long)seed,
                cuts->fixture.reason);
            cuts->unfinished_starts++; /* the power went while it opened */
            continue;
        }
        cuts_check_after_start(cuts);
        cuts_run_until_cut(cuts, (uint32_t)prng_between(&cuts->prng, 0, 80));
    }
    env_sim_crash_at_disk_op(cuts->fixture.node, 0);
    cr_assert(meta_fixture_start(&cuts->fixture), "seed %lu: %s", (unsigned long)seed,
        cuts->fixture.reason);
    cuts_check_at_end(cuts);
    cuts_destroy(cuts, tally);
}

static void part_run(unsigned part)
{
    unsigned wanted = cuts_wanted();
    struct cuts_tally tally = { 0 };
    uint64_t seed = 1000u * (part + 1);

    wanted = (wanted + PARTS - 1) / PARTS;
    while (tally.stops < wanted)
        world_run(seed++, CUTS_PER_WORLD, &tally);
    cr_assert_geq(tally.stops, wanted);
    cr_assert_gt(tally.acked, wanted);
    cuts_tally_print("cuts, part", part, &tally);
}

/* Goal: what the head of this file says. Method: worlds with their own seeds; eight parts run at
 * once. */
Test(meta_cuts, part_0)
{
    part_run(0);
}
Test(meta_cuts, part_1)
{
    part_run(1);
}
Test(meta_cuts, part_2)
{
    part_run(2);
}
Test(meta_cuts, part_3)
{
    part_run(3);
}
Test(meta_cuts, part_4)
{
    part_run(4);
}
Test(meta_cuts, part_5)
{
    part_run(5);
}
Test(meta_cuts, part_6)
{
    part_run(6);
}
Test(meta_cuts, part_7)
{
    part_run(7);
}
