/* Goal: the steps that the documentation names, for each kind of group, at both ends. Method:
 * table.
 */
#include <signal.h>

#include <criterion/criterion.h>

#include "compute/shard/core/ops/retry.h"
#include "net/proto/meta_rpc.h"

Test(retry, steps)
{
    static const struct {
        uint8_t kind;
        uint64_t fixed_ms;
        uint32_t attempt;
        uint64_t want_ms;
    } cases[] = {
        { META_RETRY_LADDER, 0, 1, 10000 }, { META_RETRY_LADDER, 0, 2, 30000 },
        { META_RETRY_LADDER, 0, 3, 60000 }, { META_RETRY_LADDER, 0, 12, 600000 },
        { META_RETRY_LADDER, 0, 16, 7200000 }, { META_RETRY_LADDER, 0, UINT32_MAX, 7200000 },
        { META_RETRY_EXPONENTIAL, 0, 1, 10000 }, { META_RETRY_EXPONENTIAL, 0, 2, 20000 },
        { META_RETRY_EXPONENTIAL, 0, 10, 5120000 }, { META_RETRY_EXPONENTIAL, 0, 11, 7200000 },
        { META_RETRY_EXPONENTIAL, 0, UINT32_MAX, 7200000 }, { META_RETRY_FIXED, 250, 1, 250 },
        { META_RETRY_FIXED, 250, 99, 250 }, { META_RETRY_FIXED, 0, 1, 10000 }, /* no time said */
    };

    for (size_t i = 0; i < ARRAY_COUNT(cases); i++)
        cr_expect_eq(retry_delay_ms(cases[i].kind, cases[i].fixed_ms, cases[i].attempt),
            cases[i].want_ms, "case %zu", i);
    for (uint32_t step = 1; step < RETRY_LADDER_STEPS; step++)
        cr_expect_gt(retry_ladder_ms(step), retry_ladder_ms(step - 1));
}

Test(retry, no_attempt_before_the_first, .signal = SIGABRT)
{
    (void)retry_delay_ms(META_RETRY_LADDER, 0, 0);
}
