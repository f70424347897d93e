/* Goal: the published rules of elasticity hold exactly, and ours where those are silent. Method:
 * the core alone, second by second. E1 to E17 check the rules of docs/operating/quotas.md. */
#include "meta/elastic/core/elastic.h"

#include <criterion/criterion.h>

static const struct capacity_rules rules = CAPACITY_RULES_PUBLISHED;
static struct capacity capacity;
static struct capacity_change change;
static uint64_t now_ms = 1000000, speed = 1;
static char why[ELASTIC_WHY_BYTES];

#define ASK(...) elastic_specify(&rules, &(struct capacity){ __VA_ARGS__ }, &capacity, why)

static void make(enum capacity_mode mode, enum capacity_policy policy, uint32_t reserved)
{
    capacity = (struct capacity){ 0 };
    cr_assert(
        ASK(.mode = (uint8_t)mode, .policy = (uint8_t)policy, .reserved = reserved), "%s", why);
}

/* The threshold after so many seconds of this need. */
static uint32_t run(uint32_t need, unsigned seconds)
{
    struct elastic_times times = ELASTIC_TIMES_PUBLISHED;

    times.speed = speed;
    for (unsigned i = 0; i < seconds; i++) {
        const struct capacity before = capacity;
        bool is_changed = elastic_step(&times, &capacity, need, now_ms += 1000, &change);

        cr_assert(is_changed || before.threshold == capacity.threshold);
        cr_assert(is_changed || (before.target == capacity.target && change.reason == 0));
    }
    return capacity.threshold;
}

Test(elastic, e1_e5_e6_e7_e8_e17_limits_of_the_modes)
{
    static const uint32_t cases[][5] = {
        /* mode, reserved, lossless, maximum, step */
        { CAPACITY_CUMULATIVE, 0, 50000, 300000, 25000 },
        { CAPACITY_RESERVED, 5000, 15000, 50000, 5000 },
        { CAPACITY_RESERVED, 30000, 90000, 300000, 30000 },
        { CAPACITY_RESERVED, 40000, 120000, 300000, 40000 },
        { CAPACITY_DEDICATED, 20000, 30000, 30000, 20000 },
        { CAPACITY_RESERVED, 120000, 300000, 300000, 120000 },
        { CAPACITY_RESERVED, 1, 3, 10, 1 },
        { CAPACITY_UNLIMITED, 0, 0, 0, 0 },
    };

    for (unsigned i = 0; i < ARRAY_COUNT(cases); i++) {
        make((enum capacity_mode)cases[i][0], CAPACITY_STANDARD, cases[i][1]);
        cr_expect_eq(capacity.lossless, cases[i][2], "case %u", i);
        cr_expect_eq(capacity.threshold, cases[i][2], "case %u", i);
        cr_expect_eq(capacity.maximum, cases[i][3], "case %u", i);
        cr_expect_eq(capacity.step, cases[i][4], "case %u", i);
    }
}

Test(elastic, e2_e3_e4_e16_a_standard_scale_out_is_one_step_and_takes_its_time)
{
    make(CAPACITY_CUMULATIVE, CAPACITY_STANDARD, 0);
    cr_assert_eq(run(50000, 700), 50000, "at the threshold is not over");
    for (uint32_t from = 50000; from < 300000; from += 25000) {
        cr_assert_eq(run(1000000, 1), from);
        cr_assert_eq(change.reason, CAPACITY_OUT_BEGUN);
        cr_assert_eq(change.to, from + 25000);
        cr_assert_eq(run(1000000, 179), from);
        cr_assert_eq(run(1000000, 1), from + 25000);
        cr_assert_eq(change.reason, CAPACITY_OUT_COMPLETED);
    }
    cr_assert_eq(run(1000000, 1000), 300000);
    cr_assert_eq(capacity.target, 0);
}

Test(elastic, a_larger_reservation_takes_longer_and_one_second_is_enough_to_begin)
{
    make(CAPACITY_RESERVED, CAPACITY_STANDARD, 20000);
    (void)run(60001, 1);
    cr_assert_eq(run(0, 199), 60000);
    cr_assert_eq(run(0, 1), 80000);
}

Test(elastic, e9_dedicated_does_not_scale_out)
{
    make(CAPACITY_DEDICATED, CAPACITY_STANDARD, 20000);
    cr_assert_eq(run(45000, 1800), 30000);
    make(CAPACITY_DEDICATED, CAPACITY_INSTANT, 20000);
    cr_assert_eq(run(45000, 1800), 30000);
}

Test(elastic, e10_e11_e12_a_change_of_the_reservation_never_lowers_the_threshold)
{
    static const uint32_t cases[][4] = { /* threshold, reserved before, after, threshold */
        { 60000, 10000, 15000, 60000 }, { 60000, 10000, 30000, 90000 },
        { 90000, 30000, 10000, 90000 }
    };

    for (unsigned i = 0; i < ARRAY_COUNT(cases); i++) {
        make(CAPACITY_RESERVED, CAPACITY_STANDARD, cases[i][1]);
        capacity.threshold = cases[i][0];
        cr_assert(ASK(.reserved = cases[i][2]));
        cr_expect_eq(capacity.threshold, cases[i][3], "case %u", i);
    }
}

Test(elastic, e13_e14_e15_a_scale_in_is_one_step_a_window_and_ends_at_lossless)
{
    make(CAPACITY_RESERVED, CAPACITY_STANDARD, 5000);
    capacity.threshold = 40000;
    cr_assert_eq(run(0, 599), 40000);
    cr_assert_eq(run(0, 1), 35000);
    cr_assert_eq(change.reason, CAPACITY_IN);
    cr_assert_eq(run(0, 599), 35000);
    cr_assert_eq(run(0, 1), 30000);
    cr_assert_eq(run(25000, 599), 30000);
    cr_assert_eq(run(25001, 1), 30000, "one second that needs more begins the window anew");
    cr_assert_eq(run(25000, 599), 30000);
    cr_assert_eq(run(25000, 1), 25000);
    cr_assert_eq(run(0, 600), 20000);
    cr_assert_eq(run(0, 6000), 15000);
    make(CAPACITY_CUMULATIVE, CAPACITY_STANDARD, 0);
    capacity.threshold = 60000;
    cr_assert_eq(run(0, 600), 50000);
}

Test(elastic, after_a_downgrade_the_step_is_the_old_one_and_use_keeps_the_threshold)
{
    make(CAPACITY_DEDICATED, CAPACITY_STANDARD, 100000);
    cr_assert(ASK(.reserved = 1000));
    cr_assert(ASK(.reserved = 10));
    cr_assert_eq(run(60000, 2000), 150000);
    cr_assert_eq(run(0, 600), 50000);
    cr_assert_eq(run(0, 600), 15);
    cr_assert_eq(capacity.step_in, 10);
}

Test(elastic, instant_rises_to_the_need_at_once_and_falls_a_step_in_ten_seconds)
{
    make(CAPACITY_RESERVED, CAPACITY_INSTANT, 5000);
    cr_assert_eq(run(30001, 1), 35000);
    cr_assert_eq(change.reason, CAPACITY_OUT_AT_ONCE);
    cr_assert_eq(run(UINT32_MAX, 1), 50000);
    cr_assert_eq(run(30001, 9), 50000);
    cr_assert_eq(run(30001, 1), 45000);
    cr_assert_eq(run(30001, 100), 35000);
    cr_assert_eq(run(0, 40), 15000);
}

Test(elastic, need_is_the_larger_side_by_its_ratio)
{
    make(CAPACITY_RESERVED, CAPACITY_INSTANT, 1000);
    cr_assert(ASK(.ratio = 800));
    cr_assert_eq(elastic_need(&capacity, &(struct quota_second){ .sent = 2400 }), 3000);
    cr_assert_eq(elastic_need(&capacity, &(struct quota_second){ .received = 600 }), 3000);
    struct quota_second second = { .sent = 2400, .throttled_sent = 900, .over_sent = 1 };
    cr_assert_eq(elastic_need(&capacity, &second), 3002, "what a cap refused is no need");
    second = (struct quota_second){ .received = 590, .over_received = 1 };
    cr_assert_gt(elastic_need(&capacity, &second), 3000, "slowed consumers find the way up");
}

Test(elastic, an_operator_s_bound_holds_at_once_and_can_be_taken_away)
{
    make(CAPACITY_CUMULATIVE, CAPACITY_STANDARD, 0);
    (void)run(60000, 1);
    cr_assert(ASK(.max_tps = 60000));
    cr_assert_eq(run(90000, 1000), 60000, "the scale-out goes on, to the bound");
    cr_assert(ASK(.max_tps = 700));
    cr_assert_eq(capacity.threshold, 700);
    cr_assert(ASK(.max_tps = CAPACITY_TPS_NONE));
    cr_assert_eq(capacity.threshold, 50000);
    cr_assert(ASK(.mode = CAPACITY_UNLIMITED));
    cr_assert_eq(run(90000, 10), 0);
}

Test(elastic, impossible_specifications_change_nothing)
{
    make(CAPACITY_CUMULATIVE, CAPACITY_INSTANT, 0);
    const struct capacity before = capacity;

    cr_assert_not(ASK(.mode = CAPACITY_RESERVED));
    cr_assert_str_eq(why, "mode reserved needs --reserved, from 1 to 300000 TPS");
    cr_assert_not(ASK(.mode = CAPACITY_RESERVED, .reserved = 300001));
    cr_assert_not(ASK(.mode = CAPACITY_DEDICATED, .reserved = UINT32_MAX));
    cr_assert_not(ASK(.reserved = 5));
    cr_assert_not(ASK(.ratio = 49));
    cr_assert_not(ASK(.ratio = 951));
    cr_assert_not(ASK(.mode = CAPACITY_UNLIMITED, .max_tps = 5));
    cr_assert_not(ASK(.mode = CAPACITY_RESERVED, .reserved = 6, .max_tps = 5));
    cr_assert_not(ASK(.max_tps = CAPACITY_TPS_MAX + 1));
    cr_assert(ASK(.mode = CAPACITY_CUMULATIVE, .ratio = 500), "nor does the same one again");
    cr_assert_eq(capacity.revision, before.revision);
    cr_assert_eq(capacity.threshold, before.threshold);
    cr_assert(elastic_is_same(&capacity, &before));
}

Test(elastic, time_that_is_set_back_delays_by_one_duration_and_a_leap_moves_one_step)
{
    make(CAPACITY_CUMULATIVE, CAPACITY_STANDARD, 0);
    now_ms += 86400000;
    (void)run(60000, 1);
    now_ms -= 86400000;
    cr_assert_eq(run(60000, 181), 75000);
    capacity.threshold = 150000;
    (void)run(0, 1);
    now_ms += 86400000;
    cr_assert_eq(run(0, 2), 125000);
}

Test(elastic, a_faster_clock_shortens_durations_and_windows)
{
    speed = 60;
    make(CAPACITY_CUMULATIVE, CAPACITY_STANDARD, 0);
    cr_assert_eq(run(60000, 3), 50000);
    cr_assert_eq(run(60000, 1), 75000);
    cr_assert_eq(run(0, 9), 75000);
    cr_assert_eq(run(0, 1), 50000);
}

Test(elastic, shards_for_the_maximum)
{
    static const uint32_t cases[][2] = { { 1, 4 }, { 100000, 4 }, { 100001, 8 }, { 200001, 16 },
        { 1500000, 16 } };

    for (unsigned i = 0; i < ARRAY_COUNT(cases); i++)
        cr_expect_eq(
            elastic_shard_count(&(struct capacity){ .maximum = cases[i][0] }, 25000), cases[i][1]);
}

/* ---- with a provisioner ---------------------------------------------------------------------- */

static uint32_t run_on(uint32_t carried, uint8_t stopped_by, uint32_t need, unsigned seconds)
{
    for (unsigned i = 0; i < seconds; i++)
        (void)!elastic_step_within(&ELASTIC_TIMES_PUBLISHED, &capacity, need,
            (struct elastic_nodes){ carried, stopped_by }, now_ms += 1000, &change);
    return capacity.threshold;
}

Test(elastic, instant_rises_as_far_as_nodes_serve)
{
    make(CAPACITY_RESERVED, CAPACITY_INSTANT, 1000);
    cr_assert_eq(run_on(3999, 0, 7500, 1), 3000);
    cr_assert(capacity.target == 8000 && change.reason == 0);
    cr_assert_eq(run_on(5500, 0, 7500, 1), 5000);
    cr_assert(change.reason == CAPACITY_OUT_AT_ONCE && change.to == 5000);
    cr_assert_eq(run_on(5500, CAPACITY_STOP_MAX_COMPUTE, 7500, 1), 5000);
    cr_assert(change.reason == CAPACITY_STOP_MAX_COMPUTE && change.to == 8000);
    run_on(5500, CAPACITY_STOP_MAX_COMPUTE, 7500, 1);
    cr_assert(change.reason == 0 && capacity.stopped_by == CAPACITY_STOP_MAX_COMPUTE, "told once");
    cr_assert_eq(run_on(99000, 0, 4500, 1), 5000, "not needed any more");
    cr_assert(capacity.target == 0 && capacity.stopped_by == 0);
    cr_assert_eq(run_on(8000, 0, 7500, 1), 8000);
    cr_assert_eq(run_on(0, 0, 7500, 60), 8000, "nodes that are lost do not lower it");
}

Test(elastic, standard_waits_for_its_nodes_but_not_for_ever)
{
    make(CAPACITY_RESERVED, CAPACITY_STANDARD, 1000);
    cr_assert_eq(run_on(3000, CAPACITY_STOP_PROVISIONER, 3500, 400), 3000);
    cr_assert_eq(capacity.stopped_by, CAPACITY_STOP_PROVISIONER);
    cr_assert_eq(run_on(4000, 0, 0, 1), 4000);
    cr_assert(change.reason == CAPACITY_OUT_COMPLETED && capacity.stopped_by == 0);
    cr_assert_eq(run_on(4000, CAPACITY_STOP_SHARDS, 4500, 200), 4000);
    cr_assert_eq(run_on(4000, CAPACITY_STOP_SHARDS, 0, 601), 3000);
}
