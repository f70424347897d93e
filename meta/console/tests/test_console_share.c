/* Goal: the console's reserve stays free for a tenant that asks little, also if there are more
 * greedy tenants than slots. */
#include <criterion/criterion.h>

#include "meta/console/console_share.h"

#define QUIET 1000u

Test(console_share, a_hundred_greedy_tenants_leave_the_reserve)
{
    struct mem mem;
    struct console_share share = { .mem = &mem };
    struct fair_use use = { .limit = 48 };

    mem_init(&mem, 0);
    for (unsigned i = 0; i < 1000; i++)
        console_share_note_request(&share, 1 + i % 100, 5);
    for (uint64_t tenant = 1; tenant <= 100; tenant++)
        use.total += console_share_admits(&share, tenant, use);
    cr_expect_eq(use.total, 36);
    console_share_note_request(&share, QUIET, 5);
    cr_expect(console_share_admits(&share, QUIET, use));

    console_share_note_request(&share, QUIET, UINT64_C(4) * CONSOLE_SHARE_HALF_LIFE_MS);
    cr_expect_eq(share.recent.total, 1, "idle tenants are forgotten");
    console_share_deinit(&share);
    cr_expect_eq(mem.block_count, 0);
}
