/* Goal: whole clusters keep the contract under drawn faults, a run is a function of its seed, and
 * the judge is awake. Method: seeds, each twice; then runs whose history or cluster is known to be
 * bad. TIDE_SIM_SEED and TIDE_SIM_SEEDS choose others. */
#include <criterion/criterion.h>
#include <stdlib.h>

#include "base/text.h"
#include "cluster-tests/sim/harness/sim_run.h"

static uint64_t from_environment(const char *name, uint64_t fallback)
{
    const char *text = getenv(name);
    uint64_t number;

    return text != NULL && text_parse_u64(bytes_from_text(text), &number) == STATUS_OK ? number
                                                                                       : fallback;
}

static void make(struct sim_run_options *run, uint64_t seed, uint64_t seconds)
{
    memset(run, 0, sizeof(*run));
    sim_options_draw(&run->options, seed, seconds);
#ifdef TIDE_SLOW_CHECKS
    run->options.tls = 0; /* what OpenSSL held for a node that was killed is lost, and reported */
#endif
}

Test(campaign, seeds_keep_the_contract_and_repeat, .timeout = 900)
{
    uint64_t first = from_environment("TIDE_SIM_SEED", 1);
    uint64_t count = from_environment("TIDE_SIM_SEEDS", 6);
    uint64_t sends = 0, again = 0, restarts = 0;

    for (uint64_t seed = first; seed < first + count; seed++) {
        struct sim_run_options run;
        struct sim_result one, two;

        make(&run, seed, 15);
        sim_run(&run, &one);
        cr_assert_eq(one.exit, SIM_PASSED,
            "%s\nrepeat: build/bin/cluster_sim --seed %lu --seconds=15", one.why, seed);
        sim_run(&run, &two);
        cr_assert_eq(one.trace, two.trace, "seed %lu: two runs differ", seed);
        cr_assert_eq(one.history_hash, two.history_hash, "seed %lu: two histories", seed);
        sends += one.sends_ok;
        again += one.again;
        restarts += one.restarts;
    }
    cr_expect_gt(sends, 50 * count);
    cr_expect_gt(again, 5 * count);
    cr_expect_gt(restarts, 6 * count, "each run cuts the power of all of its nodes once");
}

/* A second instance is deleted under its traffic and the faults: see sim_neighbour.h. */
Test(campaign, a_neighbour_comes_and_goes, .timeout = 900)
{
    uint64_t first = from_environment("TIDE_SIM_SEED", 1);

    for (uint64_t seed = first; seed < first + 3; seed++) {
        struct sim_run_options run;
        struct sim_result result;

        make(&run, seed, 8);
        run.options.neighbour = 1;
        run.options.body_bytes = 2000; /* a unit each: its bill is judged to the message */
        sim_run(&run, &result);
        cr_assert_eq(result.exit, SIM_PASSED,
            "%s\nrepeat: build/bin/cluster_sim --seed %lu --seconds=8 --neighbour=1 "
            "--body_bytes=2000",
            result.why, seed);
    }
}

/* Each plot of sim_space.h, awake and asleep. */
Test(campaign, a_deleted_topic_frees_its_space, .timeout = 900)
{
    for (uint64_t seed = 1; seed <= 6; seed++) {
        struct sim_run_options run;
        struct sim_result result;

        make(&run, seed, 12);
        cr_assert_eq(sim_options_set(&run.options, "--deletions=1"), STATUS_OK);
        run.options.sleep_ms = seed % 2 * 500;
        sim_run(&run, &result);
        cr_assert_eq(result.exit, SIM_PASSED,
            "%s\nrepeat: build/bin/cluster_sim --seed %lu --seconds=12 --deletions=1 "
            "--sleep_ms=%lu",
            result.why, seed, run.options.sleep_ms);
    }
}

/* A purge and a topic's own retention, awake and asleep. */
Test(campaign, removed_messages_free_their_space, .timeout = 900)
{
    for (uint64_t seed = 1; seed <= 4; seed++) {
        const char *option = seed <= 2 ? "--deletions=2" : "--deletions=3";
        struct sim_run_options run;
        struct sim_result result;

        make(&run, seed, 6);
        cr_assert_eq(sim_options_set(&run.options, option), STATUS_OK);
        run.options.sleep_ms = seed % 2 * 500;
        sim_run(&run, &result);
        cr_assert_eq(result.exit, SIM_PASSED,
            "%s\nrepeat: build/bin/cluster_sim --seed %lu --seconds=6 %s --sleep_ms=%lu",
            result.why, seed, option, run.options.sleep_ms);
    }
}

/* C18's second half: see sim_neighbour.h. */
Test(campaign, a_storm_gives_its_neighbour_no_error, .timeout = 900)
{
    uint64_t seed = from_environment("TIDE_SIM_SEED", 1);
    struct sim_run_options run;
    struct sim_result result;

    make(&run, seed, 6);
    run.options.neighbour = 2;
    run.options.faults = run.options.drains = 0;
    sim_run(&run, &result);
    cr_assert_eq(result.exit, SIM_PASSED,
        "%s\nrepeat: build/bin/cluster_sim --seed %lu --seconds=6 --neighbour=2 --faults= "
        "--drains=0",
        result.why, seed);
}

Test(campaign, another_seed_is_another_run, .timeout = 1000)
{
    struct sim_run_options run;
    struct sim_result one, two;

    make(&run, 11, 5);
    sim_run(&run, &one);
    run.options.seed = 12; /* all options are as they were */
    sim_run(&run, &two);
    cr_expect_neq(one.trace, two.trace);
}

/* What is left out of the list changes nothing else of it. */
Test(campaign, a_fault_left_out_is_left_out, .timeout = 1000)
{
    struct sim_run_options run;
    struct sim_result all, none;

    make(&run, 3, 10);
    cr_assert_eq(sim_options_set(&run.options, "--faults=kill"), STATUS_OK);
    cr_assert_eq(sim_options_set(&run.options, "--period_ms=1000"), STATUS_OK);
    sim_run(&run, &all);
    cr_assert_eq(all.exit, SIM_PASSED, "%s", all.why);
    cr_assert_gt(all.op_count, 3);
    cr_assert_eq(all.begun[SIM_FAULT_KILL], all.op_count);
    for (uint32_t i = 0; i < SIM_OMIT_MAX; i++)
        run.is_omitted[i] = i != 1;
    sim_run(&run, &none);
    cr_expect_eq(none.op_count, all.op_count);
    cr_expect_eq(none.begun[SIM_FAULT_KILL], 1);
}

Test(campaign, options_that_are_none_are_refused)
{
    struct sim_options options;
    static const char *const bad[] = { "seed", "--", "--nothing=1", "--storage", "--storage=x",
        "--faults=power,fire", "--storage=", "--storagex=3" };

    sim_options_draw(&options, 1, 1);
    for (size_t i = 0; i < ARRAY_COUNT(bad); i++)
        cr_expect_neq(sim_options_set(&options, bad[i]), STATUS_OK, "%s", bad[i]);
    cr_expect_eq(sim_options_set(&options, "--faults="), STATUS_OK);
    cr_expect_eq(options.faults, 0);
    cr_expect_eq(sim_options_set(&options, "--faults=full,power"), STATUS_OK);
    cr_expect_eq(options.faults, 1u << SIM_FAULT_FULL | 1u << SIM_FAULT_POWER);
}

/* An upgraded cluster seals its secrets amid faults: see sim_secrets.h. */
Test(campaign, secrets_are_sealed_after_an_upgrade, .timeout = 900)
{
    uint64_t first = from_environment("TIDE_SIM_SEED", 1);

    for (uint64_t seed = first; seed < first + 3; seed++) {
        struct sim_run_options run;
        struct sim_result result;

        make(&run, seed, 4);
        run.options.secrets = 2;
        sim_run(&run, &result);
        cr_assert_eq(result.exit, SIM_PASSED,
            "%s\nrepeat: build/bin/cluster_sim --seed %lu --seconds=4 --secrets=2", result.why,
            seed);
    }
}

/* See sim_years.h. campaigns.txt has more such seeds. */
Test(campaign, years_draw_two_kinds_and_later_options_overrule)
{
    for (uint64_t seed = 1; seed <= 1000; seed++) {
        struct sim_options options;

        sim_options_draw(&options, seed, 5);
        cr_assert_eq(sim_options_set(&options, "--years=1"), STATUS_OK);
        cr_assert_geq(u64_min(options.turnover, 1) + u64_min(options.scrub, 1) + options.voters +
                          options.joins + options.restore,
            2);
        cr_assert_eq(options.audit & options.restore, 0);
        cr_assert_eq(sim_options_set(&options, "--voters=0"), STATUS_OK);
        cr_assert_eq(options.voters, 0);
    }
}

Test(campaign, a_run_is_mixed_by_what_happened)
{
    const struct sim_years_figures storage_alone = {
        .done = { [SIM_DEED_DRAIN] = 2, [SIM_DEED_REPLACE] = 1 }
    };
    const struct sim_years_figures mended_late = {
        .done = { [SIM_DEED_DRAIN] = 1, [SIM_DEED_MEND] = 3 }, .amid = { [SIM_DEED_DRAIN] = 1 }
    };
    struct sim_years_figures sum = { 0 };

    sim_years_add(&sum, &storage_alone);
    sim_years_add(&sum, &mended_late);
    cr_expect_eq(sum.done[SIM_DEED_DRAIN], 3);
    cr_expect_eq(sum.mixed_count, 1);
    cr_expect_eq(sum.mixed_amid_count, 0);
}

/* In this run two removed voters keep restarting and hear only each other. Both lack committed
 * entries, but they are no majority of the current members, so neither may log `meta.stale`. */
Test(campaign, removed_voters_do_not_report_stale_metadata, .timeout = 900)
{
    struct sim_run_options run;
    struct sim_result result;

    make(&run, 181509005, 5);
    cr_assert_eq(sim_options_set(&run.options, "--years=1"), STATUS_OK);
    sim_run(&run, &result);
    cr_assert_eq(result.exit, SIM_PASSED, "%s", result.why);
}
