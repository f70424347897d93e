/* Goal: a new segment lies on nodes that serve, in as many zones as those have, and all nodes get
 * their part. Method: tables of nodes, a letter for each zone. */
#include <criterion/criterion.h>

#include "meta/state/placement_set.h"

static struct placement_member nodes[8];
static uint32_t count;

static void make(const char *zones)
{
    for (count = 0; zones[count] != 0; count++)
        nodes[count] = (struct placement_member){ { { (uint8_t)count } }, (uint64_t)zones[count],
            PLACEMENT_LIVE, false };
}

/* The nodes as bits; 0: refused. */
static uint32_t choose(uint64_t spread)
{
    struct uuid set[REPLICAS_MAX];

    if (placement_set_choose(nodes, count, 3, 2, spread, set) != STATUS_OK)
        return 0;
    return 1u << set[0].bytes[0] | 1u << set[1].bytes[0] | 1u << set[2].bytes[0];
}

Test(placement_set, each_zone_has_one_copy_and_its_nodes_share_them)
{
    uint32_t counts[3] = { 0 };

    make("aaabc");
    for (uint64_t spread = 0; spread < 300; spread++) {
        uint32_t set = choose(spread);

        cr_assert_eq(set & 030, 030);
        counts[__builtin_ctz(set)]++;
    }
    for (uint32_t i = 0; i < 3; i++)
        cr_assert_geq(counts[i], 85);
}

Test(placement_set, two_zones_are_both_used_and_one_goes_round)
{
    make("aaab");
    for (uint64_t spread = 0; spread < 8; spread++)
        cr_assert_neq(choose(spread) & 010, 0);
    make("aaaaa");
    cr_assert_eq(choose(0), 007);
    cr_assert_eq(choose(3), 031);
}

Test(placement_set, a_node_that_serves_goes_before_a_zone)
{
    make("aabc");
    nodes[3].rank = PLACEMENT_DOWN;
    cr_assert_eq(choose(3), 007);
}

Test(placement_set, a_drained_node_is_taken_only_for_a_quorum_or_the_count)
{
    make("abcde");
    nodes[0].rank = PLACEMENT_LEAVING;
    nodes[1].rank = nodes[2].rank = PLACEMENT_DOWN;
    cr_assert_eq(choose(0) & 1, 0);
    nodes[3].rank = PLACEMENT_GONE;
    cr_assert_eq(choose(0), 023);
    nodes[0].rank = PLACEMENT_GONE;
    cr_assert_eq(choose(0), 0);
    make("ab");
    cr_assert_eq(choose(0), 0);
}

Test(placement_set, a_wish_gives_way_to_a_zone_but_not_to_the_node_that_was_left)
{
    make("abcca");
    nodes[0].rank = PLACEMENT_LEFT;
    nodes[1].rank = nodes[2].rank = PLACEMENT_KEPT;
    nodes[3].is_wished = true;
    cr_assert_eq(choose(0), 026);
    count = 4;
    cr_assert_eq(choose(0), 016);
}
