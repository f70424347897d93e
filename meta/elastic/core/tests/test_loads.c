/* Goal: a load follows a leap at once and no burst, and is forgotten in the end. */
#include "meta/elastic/core/loads.h"

#include <criterion/criterion.h>

Test(loads, means_and_leaps)
{
    const struct shard_id busy = { 7 }, other = { 8 };
    struct loads loads;
    struct mem mem;

    mem_init(&mem, 0);
    loads_init(&loads, &mem);
    loads_add(&loads, &(struct quota_load){ busy, 1000 });
    loads_add(&loads, &(struct quota_load){ busy, 1000 }); /* the same report again */
    loads_add(&loads, &(struct quota_load){ other, 9000 });
    cr_assert_eq(loads_second(&loads), 10000);
    for (unsigned second = 0; second < 60; second++) { /* a consumer comes by every fifth second */
        loads_add(&loads, &(struct quota_load){ busy, second % 5 == 4 ? 3000 : 500 });
        loads_add(&loads, &(struct quota_load){ other, 9000 });
        (void)loads_second(&loads);
        cr_assert(loads_of(&loads, busy) > 750 && loads_of(&loads, busy) < 1200);
    }
    loads_add(&loads, &(struct quota_load){ busy, 90000 });
    (void)loads_second(&loads);
    cr_assert_eq(loads_of(&loads, busy), 90000);
    for (unsigned second = 0; second < 200; second++)
        (void)loads_second(&loads);
    cr_assert_eq(loads_of(&loads, busy), 0);
    cr_assert_eq(mem.used_bytes, 0);
    mem_deinit(&mem);
}

Test(loads, only_a_lasting_load_is_hot)
{
    const struct shard_id shard = { 7 };
    struct mem mem;
    struct loads loads;

    mem_init(&mem, 0);
    loads_init(&loads, &mem);
    loads.hot_tps = 100;
    for (unsigned second = 0; second < 100; second++) {
        uint32_t tps = second < 10 ? 100000 : second >= 60 && second < 90 ? 101 : 100;

        loads_add(&loads, &(struct quota_load){ shard, tps });
        (void)loads_second(&loads);
        cr_expect_eq(loads_is_hot(&loads, shard), second >= 79 && second < 94, "%u", second);
    }
    loads_clear(&loads);
}
