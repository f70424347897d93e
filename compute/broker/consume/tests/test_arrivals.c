/* Goal: owners hear that a receive has arrived when it has, never of one whose answer is under way
 * or lost. Method: receives that end in any order, time, more losses than are remembered. */
#include "compute/broker/consume/arrivals.h"

#include <criterion/criterion.h>

#include "base/env_sim/env_sim.h"
#include "base/tests/env_fixture.h"

#define PERIOD_MS 60000u

static struct fixture fixture;
static struct arrivals arrivals;

static void open_fixture(void)
{
    fixture_open_sim(&fixture, 1);
    arrivals_init(&arrivals, fixture.env);
}

static bool tell(struct shard_clients *out)
{
    *out = (struct shard_clients){ .period_ms = PERIOD_MS };
    return arrivals_tell(&arrivals, fixture.env, out);
}

Test(arrivals, in_any_order, .init = open_fixture)
{
    struct arrival all[4] = { 0 }, moved = { 0 };
    struct shard_clients told;

    cr_expect_not(tell(&told), "nobody received anything");
    cr_expect_eq(told.first, told.next);
    for (unsigned i = 0; i < 4; i++)
        arrivals_begin(&arrivals, fixture.env, &all[i]);
    uint64_t first = all[0].number;
    cr_assert_neq(first, 0);
    arrivals_end(&arrivals, fixture.env, &all[1], false);
    cr_expect(tell(&told));
    cr_expect_eq(told.first, first);
    cr_expect_eq(told.next, first, "the first is under way");
    arrivals_move(&arrivals, &all[0], &moved);
    cr_expect_eq(all[0].number, 0);
    arrivals_end(&arrivals, fixture.env, &all[0], true); /* not open any more */
    arrivals_end(&arrivals, fixture.env, &all[3], true);
    (void)tell(&told);
    cr_expect_eq(told.next, first);
    arrivals_end(&arrivals, fixture.env, &moved, false);
    (void)tell(&told);
    cr_expect_eq(told.next, first + 2);
    arrivals_end(&arrivals, fixture.env, &all[2], false);
    (void)tell(&told);
    cr_expect_eq(told.next, first + 4);
    cr_assert_eq(told.lost_count, 1);
    cr_expect_eq(told.lost[0], first + 3);
    env_sim_run_until((struct env_sim_world *)fixture.world,
        env_now_ns(fixture.env) + UINT64_C(2000001) * PERIOD_MS);
    cr_expect_not(tell(&told), "it has come again since");
    cr_expect_eq(told.lost_count, 0);
    fixture_close_sim(&fixture);
}

/* More are lost than can be told: then none of this life has arrived for whoever hears of it. */
Test(arrivals, too_many_are_lost, .init = open_fixture)
{
    struct arrival early = { 0 }, one = { 0 };
    struct shard_clients told;

    arrivals_begin(&arrivals, fixture.env, &early);
    uint64_t first = early.number;
    for (unsigned i = 0; i <= ARRIVALS_LOST_MAX; i++) {
        arrivals_begin(&arrivals, fixture.env, &one);
        arrivals_end(&arrivals, fixture.env, &one, true);
    }
    (void)tell(&told);
    cr_expect_neq(told.first, first);
    cr_expect_eq(told.first, told.next, "the one that is open is of an earlier life");
    cr_expect_eq(told.lost_count, 0);
    arrivals_begin(&arrivals, fixture.env, &one);
    cr_expect_eq(one.number, told.first);
    arrivals_end(&arrivals, fixture.env, &early, true);
    arrivals_end(&arrivals, fixture.env, &one, false);
    (void)tell(&told);
    cr_expect_eq(told.next, told.first + 1);
    cr_expect_eq(told.lost_count, 0);
    fixture_close_sim(&fixture);
}
