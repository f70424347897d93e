/* Goal: a refused request has its turn once, at the time that it was told, whether it comes back
 * from the same client or from a new one; and no other request can take that turn. Method: the core
 * alone. */
#include "compute/quota/core/turns.h"

#include <criterion/criterion.h>

#define T0 10000u

static struct turns turns;

static void refuse(struct turn_key key, uint64_t now_ms, uint64_t retry_ms)
{
    turns_promise(&turns, turns_enter(&turns, key, now_ms), now_ms + retry_ms);
}

Test(turns, coming_early_neither_gains_nor_loses_the_turn)
{
    const struct turn_key key = turns_key(1, 1, 10);

    cr_assert_not(turns_redeem(&turns, key, T0));
    refuse(key, T0, 500);
    cr_assert_not(turns_redeem(&turns, key, T0 + 499));
    refuse(key, T0 + 499, 500);
    cr_assert(turns_redeem(&turns, key, T0 + 500));
    cr_assert_not(turns_redeem(&turns, key, T0 + 500), "one request has it");
    cr_assert_eq(turns_find(&turns, key, T0 + 500)->since_ms, T0);
    turns_leave(&turns, key, T0 + 500);
    cr_assert_null(turns_find(&turns, key, T0 + 500));
}

Test(turns, a_client_s_small_requests_do_not_use_the_turn_of_its_large_one)
{
    refuse(turns_key(1, 1, 100), T0, 500);
    turns_leave(&turns, turns_key(1, 2, 1), T0 + 100);
    cr_assert_not(turns_redeem(&turns, turns_key(1, 2, 1), T0 + 500));
    cr_assert(turns_redeem(&turns, turns_key(1, 1, 100), T0 + 500));
}

Test(turns, a_command_that_runs_again_is_recognised_by_its_request)
{
    refuse(turns_key(1, 7, 10), T0, 500);
    cr_assert_not(turns_redeem(&turns, turns_key(2, 8, 10), T0 + 500));
    cr_assert(turns_redeem(&turns, turns_key(3, 7, 10), T0 + 500));
}

Test(turns, known_clients_with_equal_requests_are_kept_apart)
{
    const struct turn_key busy = turns_key(1, 7, 10), polite = turns_key(2, 7, 10);

    refuse(busy, T0, 500);
    cr_assert_not(turns_redeem(&turns, busy, T0 + 1));
    refuse(polite, T0 + 2, 500);
    turns_leave(&turns, busy, T0 + 100);
    cr_assert_not(turns_redeem(&turns, busy, T0 + 600));
    cr_assert(turns_redeem(&turns, polite, T0 + 600));
}

Test(turns, a_crowd_displaces_neither_a_large_request_nor_an_old_one)
{
    refuse(turns_key(1, 1, 1), T0, 500);
    refuse(turns_key(2, 2, 100), T0 + 1, 500);
    for (uint64_t client = 3; client < 10 * TURNS_MAX; client++)
        refuse(turns_key(client, client, 1), T0 + 2, 500);
    cr_assert(turns_redeem(&turns, turns_key(1, 1, 1), T0 + 600));
    cr_assert(turns_redeem(&turns, turns_key(2, 2, 100), T0 + 600));
    cr_assert_null(turns_find(&turns, turns_key(2, 2, 100), T0 + 600 + TURNS_KEEP_MS));
    cr_assert_eq(turns.count, 0);
}

/* One run of a command with a large request, which is refused. */
static struct turn *run_refused(uint64_t client, uint64_t now_ms, uint64_t retry_ms)
{
    const struct turn_key key = turns_key(client, 7, 100);

    (void)turns_redeem(&turns, key, now_ms);
    struct turn *turn = turns_enter(&turns, key, now_ms);
    turn->loan_units = 100;
    turns_promise(&turns, turn, now_ms + retry_ms);
    return turn;
}

Test(turns, commands_with_equal_requests_each_have_a_turn)
{
    const struct turn *first = run_refused(1, T0, 2000), *second = run_refused(2, T0, 4000);

    cr_assert_lt(first->rank, second->rank);
    cr_assert(turns_redeem(&turns, turns_key(3, 7, 100), T0 + 2000));
    cr_assert_eq(first->key.client, 3);
    cr_assert_not(turns_redeem(&turns, turns_key(4, 7, 100), T0 + 2001));
    cr_assert(turns_redeem(&turns, turns_key(5, 7, 100), T0 + 4000));
    cr_assert_eq(second->key.client, 5);
}

Test(turns, a_command_that_retries_early_gets_few_turns_and_they_lapse_together)
{
    for (uint64_t i = 1; i < 100; i++)
        (void)run_refused(i, T0 + i, 2000 * i);
    cr_assert_eq(turns.count, TURNS_ALIKE_MAX);
    for (uint32_t i = 0; i < turns.count; i++) {
        cr_assert(turns_is_expected(&turns, &turns.at[i], T0 + 2001));
        cr_assert_not(turns_is_expected(&turns, &turns.at[i], T0 + 2001 + TURNS_GRACE_MS));
    }
}

Test(turns, a_client_that_is_late_for_its_loan_moves_back_only_once)
{
    const struct turn *late = run_refused(1, T0, 1000), *other = run_refused(2, T0, 9000);

    (void)run_refused(1, T0 + 1000 + TURNS_LATE_MS, 1000);
    cr_assert_gt(late->rank, other->rank);
    uint64_t rank = late->rank;
    (void)run_refused(1, T0 + 8000, 1000);
    cr_assert_eq(late->rank, rank);
}

Test(turns, while_other_nodes_lend_commands_share_a_turn_and_a_late_client_keeps_its_rank)
{
    turns.spread_until_ms = T0 + TURNS_KEEP_MS;
    const struct turn *first = run_refused(1, T0, 1000);
    uint64_t rank = first->rank;

    cr_assert_eq(run_refused(2, T0, 1000), first);
    cr_assert_eq(run_refused(2, T0 + 5000, 1000)->rank, rank);
}
