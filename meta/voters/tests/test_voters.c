/* Three voters: TIDE_SEEDS worlds (1,000 by default) over the parts below. Method: commands and
 * barriers by a client that asks whom it likes, and faults that the seed draws: power cuts at drawn
 * disk operations, kills, pauses, links cut in one or both directions, streams reset, clocks that
 * jump. Meanwhile, watchers ask each voter for a state that has all answered commands.
 * Then all is healed but one voter, who stays dead, and the others must go on; then he comes back.
 */
#include "meta/tests/voters_watch.h"

#include <stdio.h>
#include <stdlib.h>

#define PARTS     8
#define SETTLE_NS 60000000000ull

static void fault_draw(struct voters_fixture *fixture)
{
    unsigned a = (unsigned)prng_below(&fixture->prng, VOTERS);
    unsigned b = (a + 1 + (unsigned)prng_below(&fixture->prng, VOTERS - 1)) % VOTERS;
    struct voters_one *one = &fixture->ones[a];

    switch (prng_below(&fixture->prng, 11)) {
    case 0:
        if (one->voter != NULL)
            voters_fixture_crash(fixture, a);
        return;
    case 1:
        if (one->voter != NULL)
            voters_fixture_kill(fixture, a);
        return;
    case 2:
        if (one->voter != NULL)
            env_sim_crash_at_disk_op(one->node, prng_between(&fixture->prng, 1, 120));
        return;
    case 3:
        env_sim_cut(one->node, fixture->ones[b].node, true); /* one way */
        fixture->cuts++;
        return;
    case 4: /* alone: as good as paused */
        for (unsigned i = 0; i < VOTERS; i++) {
            if (i != a) {
                env_sim_cut(one->node, fixture->ones[i].node, true);
                env_sim_cut(fixture->ones[i].node, one->node, true);
            }
        }
        fixture->cuts++;
        return;
    case 5:
        env_sim_reset(one->node, fixture->ones[b].node);
        return;
    case 7: /* in the midst of what it is just writing, and at once again */
        if (one->voter == NULL)
            voters_fixture_start(fixture, a);
        env_sim_crash_at_disk_op(one->node, prng_between(&fixture->prng, 1, 4));
        return;
    case 8: /* and comes back as if nothing had happened */
        env_sim_node_pause(one->node,
            env_sim_now_ns(fixture->world) + prng_between(&fixture->prng, 1, 2000) * 1000000u);
        return;
    case 6:
        env_sim_clock_skew(one->node, (int64_t)prng_below(&fixture->prng, 7200000) - 3600000);
        return;
    default:
        voters_fixture_heal(fixture);
        for (unsigned i = 0; i < VOTERS; i++) {
            if (fixture->ones[i].voter == NULL)
                voters_fixture_start(fixture, i);
        }
        return;
    }
}

static void restart_all(struct voters_fixture *fixture)
{
    voters_fixture_heal(fixture);
    for (unsigned i = 0; i < VOTERS; i++) {
        env_sim_crash_at_disk_op(fixture->ones[i].node, 0);
        if (fixture->ones[i].voter == NULL)
            voters_fixture_start(fixture, i);
    }
}

static bool ops_end(struct voters_fixture *fixture, uint64_t ns)
{
    uint64_t until_ns = env_sim_now_ns(fixture->world) + ns;

    while (fixture->inflight > 0 && env_sim_now_ns(fixture->world) < until_ns)
        voters_fixture_step(fixture);
    return fixture->inflight == 0;
}

/* All that live have applied the same. */
static bool voters_agree(struct voters_fixture *fixture, uint64_t ns)
{
    uint64_t until_ns = env_sim_now_ns(fixture->world) + ns;

    while (env_sim_now_ns(fixture->world) < until_ns) {
        uint64_t low = UINT64_MAX, high = 0;

        for (unsigned i = 0; i < VOTERS; i++) {
            if (fixture->ones[i].voter == NULL)
                continue;
            low = u64_min(low, fixture->ones[i].seen);
            high = u64_max(high, fixture->ones[i].seen);
        }
        if (low == high && high >= fixture->answered)
            return true;
        voters_fixture_step(fixture);
    }
    voters_fixture_print(fixture);
    return false;
}

static void faults_run(struct voters_fixture *fixture, uint64_t ns)
{
    uint64_t end_ns = env_sim_now_ns(fixture->world) + ns;
    uint64_t fault_ns = 0, issue_ns = 0;
    struct voters_watch watches[VOTERS];

    for (unsigned i = 0; i < VOTERS; i++)
        voters_watch_open(&watches[i], fixture, i);
    while (env_sim_now_ns(fixture->world) < end_ns) {
        uint64_t now_ns = env_sim_now_ns(fixture->world);

        if (now_ns >= fault_ns) {
            if (fault_ns > 0)
                fault_draw(fixture);
            fault_ns = now_ns + prng_between(&fixture->prng, 20, 700) * 1000000u;
        }
        for (unsigned i = 0; i < VOTERS; i++) {
            if (fixture->ones[i].voter == NULL && prng_chance(&fixture->prng, 2))
                voters_fixture_start(fixture, i);
        }
        if (now_ns >= issue_ns) {
            voters_fixture_issue(fixture, VOTERS_INFLIGHT_MAX);
            voters_watch_ask(&watches[prng_below(&fixture->prng, VOTERS)], fixture->answered);
            issue_ns = now_ns + prng_between(&fixture->prng, 1, 40) * 1000000u;
        }
        voters_fixture_step(fixture);
    }
    for (unsigned i = 0; i < VOTERS; i++) {
        cr_assert_eq(watches[i].older_count, 0, "seed %lu: a watch went back in time",
            (unsigned long)fixture->seed);
        voters_watch_close(&watches[i]);
    }
}

/* One voter is away for longer than the log goes back; then it comes again, and the power goes
 * while it fetches, proves and installs, or the leader goes away under it. */
static void far_behind(struct voters_fixture *fixture)
{
    int leader = voters_fixture_leader(fixture);
    unsigned away = leader == 0 ? 1 : 0;
    uint64_t until = fixture->last + 320 + prng_below(&fixture->prng, 100);

    if (fixture->ones[away].config.snapshot_entries > 100 || leader < 0)
        return;
    voters_fixture_kill(fixture, away);
    while (fixture->last < until && fixture->op_count + 64 < VOTERS_OPS_MAX) {
        voters_fixture_issue(fixture, 32);
        voters_fixture_step(fixture);
    }
    cr_assert(ops_end(fixture, SETTLE_NS), "seed %lu: no answer", (unsigned long)fixture->seed);
    uint64_t later_ns =
        env_sim_now_ns(fixture->world) + 700000000u; /* housekeeping trims the log */
    while (env_sim_now_ns(fixture->world) < later_ns)
        voters_fixture_step(fixture);
    for (unsigned i = 0; i < 3; i++) {
        uint64_t end_ns =
            env_sim_now_ns(fixture->world) + prng_between(&fixture->prng, 10, 900) * 1000000u;

        if (fixture->ones[away].voter == NULL) {
            env_sim_crash_at_disk_op(fixture->ones[away].node,
                prng_below(&fixture->prng, 3) * prng_below(&fixture->prng, 90));
            voters_fixture_start(fixture, away);
        }
        while (env_sim_now_ns(fixture->world) < end_ns)
            voters_fixture_step(fixture);
        leader = voters_fixture_leader(fixture);
        if (leader >= 0 && prng_chance(&fixture->prng, 200))
            voters_fixture_kill(fixture, (unsigned)leader);
    }
}

static void world_run(uint64_t seed, struct voters_fixture *tally)
{
    struct voters_fixture *fixture = voters_fixture_create(seed);
    unsigned dead = (unsigned)prng_below(&fixture->prng, VOTERS);

    for (unsigned i = 0; i < VOTERS; i++)
        voters_fixture_start(fixture, i);
    if (prng_chance(&fixture->prng, 700)) /* else they are faulty from the first moment */
        cr_assert(
            voters_fixture_settle(fixture, SETTLE_NS), "seed %lu: no leader", (unsigned long)seed);
    if (seed % 4 == 0)
        far_behind(fixture);
    faults_run(fixture, prng_between(&fixture->prng, 2, 6) * 1000000000u);
    restart_all(fixture);
    cr_assert(
        voters_fixture_settle(fixture, SETTLE_NS), "seed %lu: nobody leads", (unsigned long)seed);
    voters_fixture_kill(fixture, dead);
    cr_assert(
        voters_fixture_settle(fixture, SETTLE_NS), "seed %lu: two of three", (unsigned long)seed);
    uint32_t acked = fixture->acked;
    while (fixture->acked < acked + 3 && fixture->op_count < VOTERS_OPS_MAX) {
        voters_fixture_issue(fixture, VOTERS_INFLIGHT_MAX);
        cr_assert(ops_end(fixture, SETTLE_NS), "seed %lu: no answer", (unsigned long)seed);
    }
    voters_fixture_start(fixture, dead);
    cr_assert(ops_end(fixture, SETTLE_NS), "seed %lu: no answer", (unsigned long)seed);
    cr_assert(voters_agree(fixture, SETTLE_NS), "seed %lu: they differ", (unsigned long)seed);
    voters_fixture_check_answers(fixture);
    tally->acked += fixture->acked;
    tally->refused += fixture->refused;
    tally->uncertain += fixture->uncertain;
    tally->barriers += fixture->barriers;
    tally->crashes += fixture->crashes;
    tally->cuts += fixture->cuts;
    tally->elections += fixture->elections;
    tally->installs += fixture->installs;
    voters_fixture_destroy(fixture);
}

static void part_run(unsigned part)
{
    static struct voters_fixture tally;
    const char *text = getenv("TIDE_SEEDS");
    unsigned long wanted = text == NULL ? 1000 : strtoul(text, NULL, 10);
    const char *first = getenv("TIDE_SEED");

    const char *base = getenv("TIDE_SEED_BASE"); /* a campaign's */
    unsigned long from = base == NULL ? 0 : strtoul(base, NULL, 10);

    wanted = (wanted + PARTS - 1) / PARTS;
    for (unsigned long i = 0; i < wanted; i++)
        world_run(first != NULL ? strtoul(first, NULL, 10) : from + part * 100000ul + i, &tally);
    (void)fprintf(stderr,
        "voters, part %u: %lu worlds, %u commands and %u barriers answered, %u refused, %u in "
        "uncertainty,"
        " %u crashes, %u cuts, %u elections, %u snapshots installed\n",
        part, wanted, tally.acked, tally.barriers, tally.refused, tally.uncertain, tally.crashes,
        tally.cuts, tally.elections, tally.installs);
    cr_assert_gt(tally.acked, wanted);
}

Test(voters, part_0)
{
    part_run(0);
}
Test(voters, part_1)
{
    part_run(1);
}
Test(voters, part_2)
{
    part_run(2);
}
Test(voters, part_3)
{
    part_run(3);
}
Test(voters, part_4)
{
    part_run(4);
}
Test(voters, part_5)
{
    part_run(5);
}
Test(voters, part_6)
{
    part_run(6);
}
Test(voters, part_7)
{
    part_run(7);
}
