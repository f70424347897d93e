/* Goal: a load rises at once, outlasts a pause, and is forgotten in the end. */
#include "meta/elastic/loads.h"

#include <criterion/criterion.h>

Test(loads, rise_at_once_and_fade)
{
    const struct shard_id busy = { 7 }, other = { 8 };
    struct loads loads;
    struct mem mem;

    mem_init(&mem, 0);
    loads_init(&loads, &mem);
    loads_add(&loads, &(struct quota_load){ busy, 100 });
    loads_add(&loads, &(struct quota_load){ busy, 10000 });
    loads_add(&loads, &(struct quota_load){ busy, 5 });
    cr_assert_eq(loads_of(&loads, other), 0);
    loads_add(&loads, &(struct quota_load){ other, 1 });
    cr_assert_eq(loads_fade(&loads), 10001);
    for (unsigned second = 1; second < 5; second++)
        (void)loads_fade(&loads);
    cr_assert_gt(loads_of(&loads, busy), 7000);
    for (unsigned second = 0; second < 200; second++)
        (void)loads_fade(&loads);
    cr_assert_eq(loads_fade(&loads), 0);
    cr_assert_eq(mem.used_bytes, 0);
    mem_deinit(&mem);
}
