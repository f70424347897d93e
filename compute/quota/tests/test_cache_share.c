/* Goal: instances share a node's cache whatever their numbers of shards. Method: a table. */
#include "compute/quota/cache_share.h"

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

Test(cache_share, state_is_restricted_only_for_who_takes_more_than_its_part)
{
    static const struct {
        uint64_t used[3]; /* of 1,600 */
        enum shard_restriction before, after[3];
    } cases[] = {
        { { 800 }, SHARD_UNRESTRICTED, { SHARD_UNRESTRICTED } },
        { { 801 }, SHARD_UNRESTRICTED, { SHARD_FEW_UNACKED } },
        { { 701 }, SHARD_FEW_UNACKED, { SHARD_FEW_UNACKED } },
        { { 700 }, SHARD_NO_GROWTH, { SHARD_UNRESTRICTED } },
        { { 1601 }, SHARD_UNRESTRICTED, { SHARD_NO_GROWTH } },
        { { 1401 }, SHARD_NO_GROWTH, { SHARD_NO_GROWTH } },
        { { 1400 }, SHARD_NO_GROWTH, { SHARD_FEW_RETRIES } },
        { { 1200 }, SHARD_FEW_UNACKED, { SHARD_FEW_UNACKED } },
        { { 1201 }, SHARD_FEW_UNACKED, { SHARD_FEW_RETRIES } },
        { { 1101 }, SHARD_FEW_RETRIES, { SHARD_FEW_RETRIES } },
        { { 1100 }, SHARD_FEW_RETRIES, { SHARD_FEW_UNACKED } },
        { { 780, 1, 1 }, SHARD_UNRESTRICTED, { SHARD_UNRESTRICTED } }, /* what others leave */
        { { 3000, 200, 400 }, SHARD_UNRESTRICTED,
            { SHARD_NO_GROWTH, SHARD_UNRESTRICTED, SHARD_FEW_RETRIES } },
    };

    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        struct state_share share = { 0 };

        for (uint64_t k = 0; k < 3; k++) { /* two shards each */
            cache_share_add_state(&share, (struct instance_id){ k + 1 }, cases[i].used[k] / 2);
            cache_share_add_state(
                &share, (struct instance_id){ k + 1 }, (cases[i].used[k] + 1) / 2);
        }
        for (uint64_t k = 0; k < 3; k++)
            cr_expect_eq(cache_share_restriction(
                             &share, 1600, (struct instance_id){ k + 1 }, cases[i].before),
                cases[i].after[k], "case %zu, instance %lu", i, k);
    }
}

/* Ids are not used again: a cluster that has few instances comes to large ones, too. */
Test(cache_share, nobody_is_restricted_for_the_state_of_another)
{
    const struct instance_id large = { 7 }, small = { 7 + COMPUTE_TENANT_SLOTS };
    struct state_share share = { 0 };

    cache_share_add_state(&share, large, 2000);
    cache_share_add_state(&share, small, 10);
    cr_expect_eq(cache_share_restriction(&share, 1600, large, SHARD_UNRESTRICTED), SHARD_NO_GROWTH);
    cr_expect_eq(
        cache_share_restriction(&share, 1600, small, SHARD_UNRESTRICTED), SHARD_UNRESTRICTED);
}

Test(cache_share, a_hundred_greedy_instances_stay_bounded_and_leave_memory_for_a_new_one)
{
    static struct state_share share;
    const uint64_t node_bytes = MIB(1024);
    struct instance_id id = { 1 };

    for (; id.value <= 100; id.value++) {
        do
            cache_share_add_state(&share, id, KIB(64));
        while (cache_share_restriction(&share, node_bytes, id, SHARD_FEW_UNACKED) !=
               SHARD_NO_GROWTH);
    }
    cr_expect_lt(share.total_bytes, 2 * node_bytes);
    cache_share_add_state(&share, id, MIB(1));
    cr_expect_eq(
        cache_share_restriction(&share, node_bytes, id, SHARD_UNRESTRICTED), SHARD_UNRESTRICTED);
}
