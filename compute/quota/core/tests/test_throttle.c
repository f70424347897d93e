/* Goal: one node keeps to its share in every second, refuses only with a proof, and gets on without
 * a leader. Method: the core alone, with times and grants by hand. */
#include "compute/quota/core/throttle.h"

#include <criterion/criterion.h>

#define T0 10000u

static struct throttle throttle;

static void begin(enum quota_kind kind, uint32_t limit)
{
    throttle_init(&throttle, (struct quota_key){ kind, 1 }, T0);
    throttle.limit = limit;
    throttle.weight = 250;
}

static void grant(uint32_t share, bool is_over, uint64_t now_ms)
{
    throttle_grant(&throttle,
        &(struct quota_grant){ .key = throttle.key, .share = share, .is_over = is_over }, now_ms,
        now_ms);
}

static bool admit(uint32_t units, uint64_t now_ms)
{
    bool fits = throttle_fits(&throttle, units, now_ms);

    throttle_offer(&throttle, units, now_ms);
    if (fits)
        throttle_take(&throttle, units, now_ms);
    return fits;
}

Test(throttle, t11_of_30000_sends_a_second_25000_are_admitted)
{
    begin(QUOTA_INSTANCE_SEND, 25000);
    grant(25000, true, T0);
    for (unsigned second = 0; second < 20; second++) {
        unsigned admitted = 0;

        for (unsigned i = 0; i < 30000; i++)
            admitted += admit(1, T0 + second * 1000 + i / 30);
        cr_assert_leq(admitted, 25000);
        cr_assert_geq(admitted, second == 0 ? 25000 : 24875, "but for a slot's worth");
    }
}

Test(throttle, a_second_may_be_spent_at_once)
{
    begin(QUOTA_INSTANCE_SEND, 1000);
    cr_assert_not(admit(1, T0), "nothing without a share");
    grant(1000, true, T0);
    cr_assert(admit(1000, T0));
    cr_assert_not(throttle_fits_soon(&throttle, 0, 1, T0 + 950));
    cr_assert_not(admit(1, T0 + 1000));
    cr_assert_eq(throttle_refusal(&throttle, 1, T0 + 1000).retry_ms, 0, "the proof is old");
    grant(1000, true, T0 + 1000);
    cr_assert_eq(throttle_refusal(&throttle, 1, T0 + 1000).retry_ms, 4);
    cr_assert(throttle_fits_soon(&throttle, 999, 1, T0 + 1000));
    cr_assert_not(throttle_fits_soon(&throttle, 1000, 1, T0 + 1000));
    cr_assert(admit(1000, T0 + 1004));
}

Test(throttle, what_is_larger_than_the_limit_needs_a_second_of_its_own)
{
    begin(QUOTA_TOPIC_SEND, 500);
    grant(499, false, T0);
    cr_assert_not(admit(1024, T0), "another node has a part");
    grant(500, false, T0);
    cr_assert(admit(1, T0));
    cr_assert_not(admit(1024, T0));
    cr_assert(admit(1024, T0 + 1004));
    cr_assert_not(admit(1, T0 + 2000));
    cr_assert(admit(1, T0 + 2008));
}

Test(throttle, a_lower_limit_holds_before_the_leader_answers)
{
    begin(QUOTA_INSTANCE_SEND, 1000);
    grant(1000, false, T0);
    throttle.limit = 100;
    cr_assert(admit(100, T0));
    cr_assert_not(admit(1, T0));
    cr_assert_eq(throttle_claim(&throttle, T0).share, 100);
    throttle.limit = 1000;
    cr_assert_not(admit(1, T0), "what was given back has to be granted again");
}

Test(throttle, without_a_leader_shares_stay_and_who_has_none_takes_its_part)
{
    begin(QUOTA_INSTANCE_SEND, 1000);
    throttle_tick(&throttle, T0 + THROTTLE_ALONE_MS - 1);
    cr_assert_not(throttle_fits(&throttle, 1, T0));
    throttle_tick(&throttle, T0 + THROTTLE_ALONE_MS);
    cr_assert(throttle_fits(&throttle, 250, T0));
    cr_assert_not(throttle_fits(&throttle, 251, T0));

    grant(700, false, T0);
    throttle_tick(&throttle, T0 + 60000);
    cr_assert(throttle_fits(&throttle, 700, T0 + 60000));
    cr_assert_not(throttle_is_over(&throttle, T0 + THROTTLE_SILENT_MS - 1));
    cr_assert(throttle_is_over(&throttle, T0 + THROTTLE_SILENT_MS), "no send waits in vain");
    cr_assert_not(throttle_is_idle(&throttle, T0 + 60000), "it would not get it back");
    grant(700, false, T0 + 60000);
    cr_assert(throttle_is_idle(&throttle, T0 + 60000));
}

Test(throttle, slowed_receives_want_more_only_while_they_are_slowed)
{
    begin(QUOTA_GROUP_RECEIVE, 1000);
    grant(400, false, T0);
    throttle_take(&throttle, 400, T0);
    cr_assert_eq(throttle_claim(&throttle, T0).wanted, 400);
    throttle_block(&throttle, 1, T0);
    cr_assert_gt(throttle_claim(&throttle, T0 + 50).wanted, 400);
    cr_assert_eq(throttle_claim(&throttle, T0 + 500).wanted, 400);
}

Test(throttle, slowed_receives_are_paced_and_lose_no_time)
{
    begin(QUOTA_GROUP_RECEIVE, 1000);
    grant(1000, false, T0);
    throttle_take(&throttle, 1000, T0);
    cr_assert(throttle_block(&throttle, 10, T0 + 1000));
    throttle_take(&throttle, 990, T0 + 1004);
    cr_assert(throttle_fits(&throttle, 10, T0 + 1004), "the quota was not over");

    grant(1000, true, T0 + 2000);
    cr_assert(throttle_block(&throttle, 100, T0 + 2000));
    cr_assert(throttle_fits(&throttle, 100, T0 + 2008));
    throttle_take(&throttle, 100, T0 + 2008);
    cr_assert_not(throttle_fits(&throttle, 100, T0 + 2008));
    cr_assert_not(throttle_block(&throttle, 100, T0 + 2008), "it is only early");
    cr_assert_eq(throttle_refusal(&throttle, 100, T0 + 2008).retry_ms, 72);
    throttle_take(&throttle, 500, T0 + 2500);
    cr_assert(throttle_fits(&throttle, 100, T0 + 2500), "nobody asked for half a second");
}

Test(throttle, a_send_with_its_turn_waits_behind_one_large_send_but_not_behind_a_long_line)
{
    const struct throttle_request send = { .units = 1, .has_turn = true };

    begin(QUOTA_INSTANCE_SEND, 100);
    grant(100, true, T0);
    cr_assert(admit(100, T0));
    throttle.waiting = throttle.first = 60;
    cr_assert_eq(throttle_judge_send(&throttle, &send, false, T0 + 1000, T0), THROTTLE_WAIT);
    throttle.first = 1;
    cr_assert_eq(throttle_judge_send(&throttle, &send, false, T0 + 1000, T0), THROTTLE_REFUSE);
}

Test(throttle, a_receive_that_does_not_stay_for_its_permit_moves_behind_the_others)
{
    const struct throttle_request brief = { .units = 200, .key = turns_key(1, 1, 200) };
    const struct throttle_request patient = { .units = 200, .key = turns_key(2, 2, 200) };
    struct quota_grant told = { .loan.wait_ms = 100 };
    uint64_t back_ms = T0 + 100 + TURNS_GRACE_MS;

    begin(QUOTA_INSTANCE_RECEIVE, 100);
    throttle.has_loans = true;
    throttle_grant(&throttle, &told, T0, T0);
    cr_assert_eq(throttle_judge_receive(&throttle, &brief, T0), THROTTLE_WAIT_FOR_LOAN);
    cr_assert_eq(throttle_judge_receive(&throttle, &patient, T0 + 1), THROTTLE_WAIT_FOR_LOAN);
    cr_assert_eq(throttle_judge_receive(&throttle, &brief, T0 + 100), THROTTLE_WAIT_FOR_LOAN);
    cr_assert(throttle_needs_permit(&throttle, T0 + 100));
    cr_assert_eq(throttle_judge_receive(&throttle, &brief, back_ms), THROTTLE_WAIT_FOR_LOAN);
    told.loan = (struct quota_loan_grant){ .may_borrow = true };
    throttle_grant(&throttle, &told, back_ms, back_ms);
    cr_assert_eq(throttle_judge_receive(&throttle, &patient, back_ms), THROTTLE_BORROW);
}
