/* Goal: greedy tenants never use up what a quiet tenant needs, and they end with equal shares.
 * Method: tenants take single entries from a ledger until the rule refuses them. */
#include "base/fair_share.h"

#include <criterion/criterion.h>

#define LIMIT 10000

static struct mem mem;
static struct fair_ledger ledger;

static void begin(void)
{
    mem_init(&mem, 0);
}

static void end(void)
{
    fair_ledger_clear(&ledger, &mem);
    cr_assert_eq(mem.used_bytes, 0);
}

TestSuite(fair_share, .init = begin, .fini = end);

static bool take(uint64_t tenant)
{
    bool is_admitted = fair_share_admits(fair_ledger_use(&ledger, tenant, LIMIT), 1);

    fair_ledger_add(&ledger, &mem, tenant, is_admitted);
    return is_admitted;
}

static uint64_t take_all(uint64_t tenant)
{
    while (take(tenant))
        continue;
    return fair_ledger_use(&ledger, tenant, LIMIT).own;
}

Test(fair_share, one_tenant_gets_half_and_three_quarters_for_urgent_uses)
{
    cr_assert_eq(take_all(1), LIMIT / 2);
    while (fair_share_admits_urgent(fair_ledger_use(&ledger, 1, LIMIT)))
        fair_ledger_add(&ledger, &mem, 1, 1);
    cr_assert_eq(ledger.total, LIMIT * 3 / 4);
}

Test(fair_share, a_hundred_greedy_tenants_leave_space_for_a_new_one)
{
    for (uint64_t tenant = 1; tenant <= 100; tenant++)
        cr_assert_gt(take_all(tenant), 0);
    cr_assert_geq(take_all(101), 3);
    cr_assert_lt(ledger.total, LIMIT);
    cr_assert_eq(fair_ledger_largest(&ledger)->tenant, 1);
}

Test(fair_share, greedy_tenants_converge_when_their_uses_end)
{
    for (unsigned round = 0; round < 200; round++) {
        for (uint64_t tenant = 1; tenant <= 4; tenant++) {
            fair_ledger_remove(&ledger, &mem, tenant, take_all(tenant) / 20);
            (void)take_all(tenant);
        }
    }
    for (uint64_t tenant = 1; tenant <= 4; tenant++)
        cr_assert_float_eq((double)take_all(tenant), LIMIT / 6.0, LIMIT / 100.0);
}

Test(fair_share, a_large_entry_cannot_use_the_reserve)
{
    const struct fair_use use = { .limit = LIMIT, .total = LIMIT * 3 / 4, .own = 0 };

    cr_assert(fair_share_admits(use, LIMIT / 200));
    cr_assert_not(fair_share_admits(use, LIMIT / 50));
    cr_assert_not(fair_share_admits((struct fair_use){ .limit = LIMIT, .total = LIMIT + 1 }, 1));
}

Test(fair_share, tenants_do_not_take_from_each_other_in_turns)
{
    cr_assert(fair_share_may_take(3, 5, 1));
    cr_assert_not(fair_share_may_take(4, 5, 1));
}

Test(fair_share, an_empty_account_is_forgotten)
{
    fair_ledger_add(&ledger, &mem, 7, 3);
    fair_ledger_remove(&ledger, &mem, 7, 3);
    cr_assert_null(fair_ledger_largest(&ledger));
}
