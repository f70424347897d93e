/* Goal: what was acknowledged survives any power cut, and rot is reported, never cut away as a torn
 * tail. Method: campaigns of cut_run.h, many short seeds; cluster-tests/sim/hunt shows with planted
 * bugs that the comparison bites. TIDE_CUTS sets the number of cuts (20,000 by default), TIDE_SEED
 * the first seed. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/base.h"
#include "storage/tests/cut_run.h"

#define CUTS_PER_SEED 50

static uint64_t setting(const char *name, uint64_t value)
{
    const char *text = getenv(name);

    return text == NULL ? value : strtoull(text, NULL, 10);
}

static void campaign(const char *title, uint64_t seed, uint64_t cuts, uint32_t rot_in_thousand,
    struct cut_result *sum)
{
    memset(sum, 0, sizeof(*sum));
    while (sum->cuts < cuts && sum->failure[0] == 0) {
        struct cut_options options = {
            .seed = seed++, .cuts = CUTS_PER_SEED, .rot_in_thousand = rot_in_thousand
        };
        struct cut_result one;

        options.catalog_span = (uint32_t)(options.seed % 3);
        cut_run(&options, &one);
        cut_result_add(sum, &one);
    }
    cut_result_print(title, sum);
    cr_assert_str_empty(sum->failure, "%s", sum->failure);
}

Test(power_cut, nothing_acknowledged_is_lost)
{
    struct cut_result sum;

    campaign("cuts", setting("TIDE_SEED", 1), setting("TIDE_CUTS", 20000), 0, &sum);
    cr_assert_gt(sum.torn, 0, "no torn tail was ever seen");
    cr_assert_gt(sum.cut_marks, 0);
    cr_assert_gt(sum.kept_unacked, 0);
    cr_assert_gt(sum.crashes_in_boot, 0);
    cr_assert_gt(sum.switched, 0);
    cr_assert_gt(sum.recycled, 0, "no volume was used again");
    cr_assert_gt(sum.returned, 0, "no volume went back to the file system");
    cr_assert_gt(sum.moved_bytes, 0, "nothing was moved out of an old volume");
    cr_assert_gt(sum.volumes_unread, 0, "no restart used the catalog");
    cr_assert_gt(sum.recoveries_repeated, 0, "the catalog was never stale");
    cr_assert_gt(sum.deletes, 0);
    cr_assert_gt(sum.copies, 0, "no copy took the place of another");
    cr_assert_gt(sum.closes, 0);
    cr_assert_gt(sum.refused_full, 0, "the disk was never full");
    cr_assert_eq(sum.gaps, 0, "a torn tail was taken for corruption");
}

Test(power_cut, rot_is_reported)
{
    struct cut_result sum;

    campaign("rot", setting("TIDE_SEED", 1) + 1000000, setting("TIDE_CUTS", 20000) / 4, 500, &sum);
    cr_assert_gt(sum.rots, 0);
    cr_assert_gt(sum.rots_in_tail, 0);
    cr_assert_gt(sum.gaps, 0, "no damaged commit with a valid one behind it was seen");
    cr_assert_gt(sum.rots_reported, 0, "no read found rot");
    cr_assert_gt(sum.unreadable, 0);
}

/* Seeds in which the newest volume was damaged around a power cut: its first commit, and the start
 * that found that was cut; its head, while no footer named it; the commit with the mark of a cut;
 * its head, while a footer named an earlier life of it. */
Test(power_cut, damage_to_the_newest_volume_is_reported)
{
    static const struct cut_options rows[] = {
        { .seed = 1000011, .cuts = CUTS_PER_SEED, .rot_in_thousand = 500 },
        { .seed = 3000602, .cuts = CUTS_PER_SEED, .rot_in_thousand = 300 },
        { .seed = 1002282, .cuts = CUTS_PER_SEED, .rot_in_thousand = 500 },
        { .seed = 1001138, .cuts = CUTS_PER_SEED, .rot_in_thousand = 500 },
    };
    struct cut_result result;

    for (size_t i = 0; i < ARRAY_COUNT(rows); i++) {
        cut_run(&rows[i], &result);
        cr_expect_str_empty(result.failure, "%s", result.failure);
    }
}

Test(power_cut, equal_seeds_run_alike)
{
    for (uint64_t seed = 77; seed < 80; seed++) {
        struct cut_options options = { .seed = seed, .cuts = 20, .rot_in_thousand = 100 };
        struct cut_result one, two;

        cut_run(&options, &one);
        cut_run(&options, &two);
        cr_assert_eq(one.trace, two.trace);
        cr_assert_eq(one.acks, two.acks);
    }
}
