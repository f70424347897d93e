/* Goal: a node borrows only with the permit and after the last loan is repaid, its estimate is not
 * too early, and the oldest request goes first. Method: the core alone, with grants by hand. */
#include "compute/quota/core/loan.h"

#include <criterion/criterion.h>

#define T0    10000u
#define LIMIT 100u

static struct loan loan;
static struct turns turns;

static void grant(struct quota_loan_grant told, uint64_t now_ms)
{
    loan_grant(&loan, &told, LIMIT, now_ms);
}

static struct quota_loan_claim claim(uint64_t now_ms)
{
    return loan_claim(&loan, &turns, LIMIT, now_ms);
}

/* A request that has waited since then, behind all that are in `turns`. */
static struct turn *since(uint64_t since_ms)
{
    static struct turn turn = { .rank = UINT64_MAX };

    turn.since_ms = since_ms;
    return &turn;
}

Test(loan, the_permit_is_asked_for_and_kept_while_a_request_wants_it)
{
    cr_assert_not(claim(T0).is_asking);
    cr_assert_not(loan_ask(&loan, &turns, since(T0), false, T0));
    cr_assert(claim(T0).is_asking);
    grant((struct quota_loan_grant){ .may_borrow = true }, T0);
    cr_assert(claim(T0 + 10).has_permit);
    cr_assert(loan_ask(&loan, &turns, since(T0), false, T0 + 10));
    cr_assert_not(claim(T0 + 1000).has_permit);
    cr_assert_not(loan_ask(&loan, &turns, since(T0), false, T0 + 1000));
    cr_assert(
        loan_ask(&loan, &turns, since(T0), true, T0 + 1000), "without a leader it needs none");
}

Test(loan, it_is_repaid_from_what_stays_unused)
{
    loan_take(&loan, 400, T0);
    grant((struct quota_loan_grant){ .unused = 80, .may_borrow = true }, T0);
    cr_assert_not(loan.has_permit, "that answer is older than the loan");
    uint32_t wait_ms = loan_wait_ms(&loan, T0);
    cr_assert(wait_ms >= 5000 && wait_ms <= 5500, "%u ms", wait_ms);
    grant((struct quota_loan_grant){ .unused = 80 }, T0 + 4999);
    cr_assert_eq(claim(T0 + 4999).units, 400);
    cr_assert_not(loan_ask(&loan, &turns, since(T0), true, T0 + 4999));
    grant((struct quota_loan_grant){ .unused = 80 }, T0 + 5000);
    cr_assert(claim(T0 + 5000).units == 0 && loan_wait_ms(&loan, T0 + 5000) == 0);
}

Test(loan, the_estimate_expects_a_recent_peak_of_traffic_to_return)
{
    grant((struct quota_loan_grant){ .unused = 21 }, T0);
    loan_take(&loan, 800, T0 + 100);
    grant((struct quota_loan_grant){ .unused = LIMIT }, T0 + 100);
    cr_assert_geq(loan_wait_ms(&loan, T0 + 100), 40000);
    grant((struct quota_loan_grant){ .unused = LIMIT }, T0 + 5100);
    cr_assert_leq(loan_wait_ms(&loan, T0 + 5100), 3500);
}

Test(loan, a_second_holds_one_however_small)
{
    loan_take(&loan, 1, T0);
    grant((struct quota_loan_grant){ .unused = LIMIT }, T0);
    grant((struct quota_loan_grant){ .unused = LIMIT }, T0 + 100);
    cr_assert_eq(claim(T0 + 100).wait_ms, LOAN_GAP_MS - 100);
}

Test(loan, the_next_one_is_kept_for_the_oldest_request_until_it_is_late)
{
    struct turn *oldest = turns_enter(&turns, turns_key(1, 1, 300), T0);

    oldest->loan_units = 300;
    turns_promise(&turns, oldest, T0 + 1000);
    grant((struct quota_loan_grant){ .unused = LIMIT, .wait_ms = 900 }, T0);
    grant((struct quota_loan_grant){ .unused = LIMIT }, T0 + 900);
    cr_assert(claim(T0 + 900).waited_ms == 900 && claim(T0 + 900).queued == 300);
    cr_assert_not(loan_ask(&loan, &turns, since(T0 + 1), true, T0 + 900));
    cr_assert_geq(loan_turn_ms(&loan, &turns, since(T0 + 1), LIMIT, T0 + 900), 3000);
    cr_assert(loan_ask(&loan, &turns, oldest, true, T0 + 900));
    cr_assert(loan_ask(&loan, &turns, since(T0 + 1), true, T0 + 1000 + TURNS_GRACE_MS));
}

Test(loan, an_older_request_at_another_node_goes_first)
{
    grant((struct quota_loan_grant){ .waited_ms = 700, .queued = LIMIT, .may_borrow = true }, T0);
    cr_assert_not(loan_ask(&loan, &turns, since(T0 - 600), false, T0));
    cr_assert(loan_ask(&loan, &turns, since(T0 - 800), false, T0));
}

Test(loan, a_new_request_is_told_a_time_behind_those_that_were_promised)
{
    struct turn *first = turns_enter(&turns, turns_key(1, 1, 300), T0);
    const struct turn *second = turns_enter(&turns, turns_key(2, 2, 300), T0);

    grant((struct quota_loan_grant){ .unused = LIMIT }, T0);
    first->loan_units = 300;
    turns_promise(&turns, first, T0 + 5000);
    cr_assert_eq(loan_turn_ms(&loan, &turns, first, LIMIT, T0), 0);
    cr_assert_geq(loan_turn_ms(&loan, &turns, second, LIMIT, T0), 8000);
    cr_assert_eq(loan_turn_ms(&loan, &turns, second, LIMIT, T0 + 5000 + TURNS_GRACE_MS), 0);
}
