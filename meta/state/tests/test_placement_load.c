/* Goal: shards are spread by what they carry, within their pools, and come to rest. Method: plans
 * for rows that are made up, each carried out at once. */
#include <criterion/criterion.h>

#include "base/prng.h"
#include "meta/state/placement.h"

#define NODES_MAX  6
#define SHARDS_MAX 40
#define SLACK      1000u

static struct placement_node nodes[NODES_MAX];
static struct placement_shard shards[SHARDS_MAX];
static uint32_t node_count, shard_count;

static void add_node(uint64_t pool)
{
    nodes[node_count] =
        (struct placement_node){ .id = node_count + 1, .is_live = true, .pool = pool };
    node_count++;
}

static void add_shards(uint32_t count, uint64_t instance, uint32_t tps, int node)
{
    for (uint32_t i = 0; i < count; i++, shard_count++)
        shards[shard_count] = (struct placement_shard){ .id = { shard_count + 1 },
            .pool = instance,
            .tps = tps,
            .desired = node,
            .standby = -1,
            .is_settled = true };
}

/* Returns the moves. */
static uint32_t settle(void)
{
    struct placement_node copies[NODES_MAX];

    for (uint32_t round = 0, moves = 0;; round++) {
        struct placement_plan plan = { .nodes = copies,
            .shards = shards,
            .node_count = node_count,
            .shard_count = shard_count,
            .assigned_max = UINT32_MAX,
            .evened_max = UINT32_MAX,
            .slack_tps = SLACK };

        cr_assert_lt(round, 20, "it does not come to rest");
        memcpy(copies, nodes, sizeof(nodes));
        placement_plan_make(&plan);
        for (uint32_t i = 0; i < shard_count; i++)
            shards[i].desired = shards[i].step == PLACEMENT_MOVE ? shards[i].to : shards[i].desired;
        moves += plan.assigned_count;
        if (!plan.is_unfinished && plan.assigned_count == 0)
            return moves;
    }
}

struct held {
    uint32_t count, tps, largest;
};

/* Instance 0: of all. */
static struct held held_by(int node, uint64_t instance)
{
    struct held held = { 0 };

    for (uint32_t i = 0; i < shard_count; i++) {
        if (shards[i].desired != node || (instance != 0 && shards[i].pool != instance))
            continue;
        held.count++;
        held.tps += shards[i].tps;
        held.largest = u32_max(held.largest, shards[i].tps);
    }
    return held;
}

Test(placement_load, a_new_node_gets_the_busy_ones_too)
{
    add_node(0);
    add_node(0);
    add_shards(1, 1, 3000, 0);
    add_shards(1, 2, 0, 0);
    add_shards(1, 1, 3000, 0);
    add_shards(13, 2, 0, 0);
    cr_assert_eq(settle(), 8);
    cr_assert(held_by(1, 0).tps == 3000 && held_by(1, 0).count == 8);
}

Test(placement_load, a_hot_shard_has_a_node_to_itself_and_stays)
{
    add_node(0);
    add_node(0);
    add_shards(1, 1, 9000, 0);
    add_shards(3, 1, 600, 0);
    add_shards(4, 1, 600, 1);
    cr_assert_eq(settle(), 3);
    cr_assert_eq(held_by(0, 0).count, 1);
    for (uint32_t i = 1; i < shard_count; i++)
        shards[i].tps += i % 2 == 0 ? 200 : 0;
    cr_assert_eq(settle(), 0);
}

Test(placement_load, the_shards_of_a_lost_node_go_where_there_is_space)
{
    for (int i = 0; i < 3; i++)
        add_node(0);
    add_shards(1, 1, 8000, 0);
    add_shards(2, 1, 100, 1);
    add_shards(2, 1, 3000, 2);
    nodes[2].is_live = false;
    cr_assert_eq(settle(), 2);
    cr_assert_eq(held_by(1, 0).tps, 6200);
}

Test(placement_load, a_dedicated_instance_is_alone_on_its_nodes)
{
    add_node(0);
    add_node(7);
    add_node(7);
    add_shards(4, 1, 0, 1);
    add_shards(4, 7, 0, 0);
    add_shards(2, 9, 0, 2); /* dedicated or not, it has no node */
    settle();
    cr_assert(held_by(0, 0).count == 6 && held_by(1, 7).count == 2 && held_by(2, 7).count == 2);
    nodes[0].is_live = false;
    settle();
    cr_assert_eq(held_by(0, 0).count, 0, "better served there than not at all");
    nodes[0].is_live = true;
    nodes[1].is_live = nodes[2].is_live = false;
    settle();
    cr_assert_eq(held_by(0, 0).count, 10);
}

Test(placement_load, any_loads_come_to_rest_within_a_shard_of_each_other)
{
    for (uint64_t seed = 1; seed <= 2000; seed++) {
        uint32_t least = UINT32_MAX;
        struct prng prng;

        prng_init(&prng, seed);
        node_count = shard_count = 0;
        for (uint64_t left = prng_between(&prng, 2, NODES_MAX); left > 0; left--)
            add_node(0);
        for (uint64_t left = prng_between(&prng, 1, SHARDS_MAX); left > 0; left--)
            add_shards(1, 1, (uint32_t)prng_below(&prng, 1ull << prng_below(&prng, 14)),
                (int)prng_below(&prng, node_count));
        settle();
        for (int i = 0; i < (int)node_count; i++)
            least = (uint32_t)u64_min(least, held_by(i, 0).tps);
        for (int i = 0; i < (int)node_count; i++)
            cr_assert_leq(held_by(i, 0).tps - least,
                u32_max(held_by(i, 0).largest + SLACK / 2, SLACK), "seed %llu",
                (unsigned long long)seed);
    }
}
