/* Goal: ranges follow each other whatever cuts come, and tiers begin anew with the month. Method:
 * one account through several hours. */
#include <criterion/criterion.h>

#include "meta/billing/core/ledger.h"

static struct ledger_account account;
static struct ledger_hour hour;

static uint64_t settle(uint64_t position, uint64_t sent)
{
    struct rate_bill bill;

    rate_example(&hour.prices);
    account.cuts[0] = account.cuts[1] =
        (struct bill_cut){ .shard = 9, .position = position, .sent = sent, .first = 3 };
    account.cut_count = position == 0 ? 0 : 2;
    ledger_settle(&account, &hour, 0, &bill);
    return bill.usage.sent;
}

Test(ledger, ranges)
{
    cr_assert_eq(settle(10, 100), 100, "a cut that comes twice counts once");
    cr_assert(hour.range_count == 1 && hour.ranges[0].from == 3 && hour.ranges[0].to == 10);
    cr_assert_eq(settle(0, 0), 0, "the shard is silent");
    cr_assert_eq(settle(8, 80), 0, "an owner that was replaced");
    cr_assert_eq(settle(20, 250), 150, "late");
    cr_assert(hour.ranges[0].from == 10 && hour.month.used[RATE_MESSAGES] == 100);
    cr_assert_eq(settle(21, 200), 0, "records were given up");
    hour.head.start_ms = UINT64_C(31) * 86400000;
    cr_assert_eq(settle(22, 201), 1);
    cr_assert_eq(account.month.used[RATE_MESSAGES], 1);
    hour.head.start_ms = 0;
    cr_assert_eq(settle(23, 203), 2);
    cr_assert_eq(account.month.used[RATE_MESSAGES], 252, "time came back: the month goes on");
}
