/* Owners and replica sets by tables. */
#include <criterion/criterion.h>

#include "meta/state/placement.h"

static struct placement_node placed(uint32_t id, bool is_live, uint32_t load)
{
    struct placement_node at = { .id = id, .is_live = is_live, .load = load };

    memset(at.uuid.bytes, (int)id, sizeof(at.uuid.bytes));
    return at;
}

Test(placement, the_least_loaded_live_node_owns)
{
    struct placement_node nodes[] = { placed(1, true, 2), placed(2, false, 0), placed(3, true, 1) };

    cr_assert_eq(placement_owner(nodes, 3), 2);
    cr_assert_eq(placement_owner(nodes, 3), 0); /* 2 and 2: the lowest id */
    cr_assert_eq(placement_owner(nodes, 3), 2);
    cr_assert_eq(placement_owner(&nodes[1], 1), -1);
    cr_assert_eq(placement_owner(NULL, 0), -1);
}

Test(placement, a_shard_moves_when_two_nodes_differ_by_two)
{
    struct placement_node nodes[] = { placed(1, true, 1), placed(2, false, 9), placed(3, true, 3),
        placed(4, true, 3), placed(5, true, 1) };
    int from = -1, to = -1;

    cr_assert(placement_move(nodes, 5, &from, &to));
    cr_assert_eq(from, 2); /* ties: the lowest id */
    cr_assert_eq(to, 0);
    nodes[2].load = nodes[3].load = 2;
    cr_assert_not(placement_move(nodes, 5, &from, &to));
    cr_assert_not(placement_move(&nodes[1], 1, &from, &to)); /* nobody lives */
    cr_assert_not(placement_move(nodes, 0, &from, &to));
}

Test(placement, replica_sets_take_live_nodes_first)
{
    struct placement_node nodes[] = { placed(1, true, 0), placed(2, false, 0), placed(3, true, 0),
        placed(4, true, 0) };
    struct uuid out[REPLICAS_MAX];

    cr_assert_eq(placement_replicas(nodes, 4, 3, 2, 0, out), STATUS_OK);
    cr_assert_eq(out[0].bytes[0], 1);
    cr_assert_eq(out[1].bytes[0], 3);
    cr_assert_eq(out[2].bytes[0], 4);
    cr_assert_eq(placement_replicas(nodes, 4, 1, 1, 2, out), STATUS_OK);
    cr_assert_eq(out[0].bytes[0], 3); /* another place to begin */
    cr_assert_eq(placement_replicas(nodes, 3, 3, 2, 0, out), STATUS_OK);
    cr_assert_eq(out[2].bytes[0], 2); /* filled up with one that is down */
    cr_assert_eq(placement_replicas(nodes, 3, 3, 3, 0, out), STATUS_UNAVAILABLE);
    cr_assert_eq(placement_replicas(nodes, 2, 3, 1, 0, out), STATUS_UNAVAILABLE); /* never fewer */
    cr_assert_eq(placement_replicas(nodes, 0, 1, 1, 0, out), STATUS_UNAVAILABLE);
}

/* Nodes that are full, or whose disk failed, come behind live ones and before those that are down;
 * they count as there: what is on them is served. */
Test(placement, replica_sets_leave_draining_nodes_out)
{
    struct placement_node nodes[] = { placed(1, false, 0), placed(2, false, 0), placed(3, true, 0),
        placed(4, true, 0), placed(5, true, 0) };
    struct uuid out[REPLICAS_MAX];

    nodes[1].is_draining = true;
    for (uint64_t spread = 0; spread < 5; spread++) {
        cr_assert_eq(placement_replicas(nodes, 5, 3, 2, spread, out), STATUS_OK);
        for (unsigned i = 0; i < 3; i++)
            cr_expect_geq(out[i].bytes[0], 3);
    }
    cr_assert_eq(placement_replicas(nodes, 4, 3, 2, 0, out), STATUS_OK);
    cr_expect_eq(out[2].bytes[0], 2);
    nodes[2].is_live = nodes[3].is_live = false;
    nodes[2].is_draining = true;
    cr_assert_eq(placement_replicas(nodes, 4, 3, 2, 0, out), STATUS_OK); /* all that are there */
    cr_expect_eq(out[0].bytes[0], 2);
    cr_expect_eq(out[1].bytes[0], 3);
    cr_assert_eq(placement_replicas(nodes, 4, 3, 3, 0, out), STATUS_UNAVAILABLE);
}
