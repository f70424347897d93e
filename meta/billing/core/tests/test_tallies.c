/* Goal: what several nodes say of one thing counts once (B9: three replicas are one copy), or adds
 * up. Method: more tallies than the first space holds. */
#include <criterion/criterion.h>

#include "meta/billing/core/tallies.h"

Test(tallies, highest_or_sum)
{
    struct mem mem;

    mem_init(&mem, 0);
    struct tallies once = { .mem = &mem }, sum = { .mem = &mem, .is_sum = true };
    cr_assert_eq(tallies_sum(&once, 1), 0);
    for (uint64_t replica = 0; replica < 3; replica++) {
        for (uint64_t i = 0; i < 300; i++) {
            tallies_add(&once, (struct bill_tally){ i % 3, i, 58 - replica });
            tallies_add(&sum, (struct bill_tally){ i % 3, i, 58 });
        }
    }
    cr_assert(tallies_sum(&once, 1) == 5800 && tallies_sum(&once, 3) == 0);
    cr_assert(tallies_sum(&sum, 1) == 17400 && tallies_highest(&sum) == 174);
    tallies_clear(&once);
    tallies_clear(&sum);
    mem_deinit(&mem);
}
