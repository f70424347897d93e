/* Goal: instances share a node's cache whatever their numbers of shards. Method: a table. */
#include "compute/cache_share.h"

#include <criterion/criterion.h>

Test(cache_share, equal_parts_and_what_is_left_over)
{
    static const struct {
        uint32_t counts[3];
        uint64_t of_shard[3];
    } cases[] = {
        { { 4 }, { 32 } }, { { 256 }, { 4 } }, { { 4, 224 }, { 32, 4 } },
        { { 32, 256 }, { 16, 2 } },
        { { 2, 12, 96 },
            { 32, 32, 6 } }, /* the second is content only with what the first leaves */
    };

    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        struct cache_share share = { 0 };

        for (uint64_t k = 0; k < 3; k++) {
            for (uint32_t shard = 0; shard < cases[i].counts[k]; shard++)
                cache_share_add(&share, (struct instance_id){ k + 1 });
        }
        cache_share_divide(&share, MIB(1024), MIB(32));
        for (uint64_t k = 0; k < 3 && cases[i].counts[k] > 0; k++)
            cr_expect_eq(cache_share_of_shard(&share, (struct instance_id){ k + 1 }),
                MIB(cases[i].of_shard[k]), "case %zu, instance %lu", i, k + 1);
    }
}
