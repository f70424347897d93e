/* Goal: nodes come at once and go late, within all bounds, whatever the provisioner does. Method:
 * the core alone, second by second, with nodes that do as they are told. */
#include "meta/elastic/core/pools.h"

#include <criterion/criterion.h>

#define NODES 12
#define OWN   77 /* a dedicated instance */

static struct pools_rules rules = { 1000, 1, 4, 30000, 10000, true };
static struct pools pools;
static struct pools_node nodes[NODES];
static uint64_t now_ms = 5000;
static bool provisions = true, has_slept;
static uint32_t shard_count = 16;
static int64_t own_tps = -1; /* of the dedicated instance; -1: there is none */
static uint64_t threshold, target; /* of the shared instance; a target waits for nodes */
static enum pool_resource resource = POOL_CONNECTIONS;
/* Use of the resource in thousandths: spread over all nodes, on each node, and on the first. */
static uint32_t spread_use, each_use, first_use;

static void add_nodes(void)
{
    for (uint32_t i = 0; i < NODES; i++) {
        struct pool_uses uses = { { 0 } };

        pool_uses_set(&uses, resource,
            spread_use / u32_max(pools.serving, 1) + each_use + (i == 0 ? first_use : 0), 1000);
        if (nodes[i].state == POOLS_SERVING)
            pools_second_add_node(&pools, nodes[i].dedicated_to, &uses);
    }
}

/* Returns the only shortage, or one without a cause. */
static struct shortage shortage(void)
{
    struct shortages all;

    pools_shortages(&pools, &all);
    cr_assert_leq(all.count, 1);
    return all.count == 1 ? all.all[0] : (struct shortage){ .cause = SHORTAGE_NONE };
}

static void begin(uint32_t serving)
{
    for (uint32_t i = 0; i < NODES; i++)
        nodes[i] = (struct pools_node){ i + 1, i < serving ? POOLS_SERVING : POOLS_AWAY, 0 };
    pools_init(&pools, &rules, 1, nodes, NODES);
}

/* A letter for each of the first nodes: serving, dedicated, forwarding, barred, or - */
static const char *run(uint64_t tps, unsigned seconds)
{
    static char text[7];

    for (unsigned second = 0; second < seconds; second++) {
        now_ms += 1000;
        pools_second_begin(&pools);
        pools_second_add(&pools, &(struct pools_demand){ .shard_count = shard_count,
                                     .held_tps = u64_max(tps, threshold),
                                     .wanted_tps = target,
                                     .traffic_tps = tps,
                                     .is_stopped = target != 0,
                                     .instance = { 5 } });
        if (own_tps >= 0)
            pools_second_add(&pools, &(struct pools_demand){ .dedicated_to = OWN,
                                         .shard_count = 2,
                                         .held_tps = (uint64_t)own_tps,
                                         .has_slept = has_slept });
        add_nodes();
        pools_second_end(&pools, now_ms);
        pools_plan(&pools, nodes, NODES, now_ms);
        for (uint32_t i = 0; i < NODES && provisions; i++) {
            if (nodes[i].state == POOLS_AWAY && pool_names_has(&pools.desired, nodes[i].ordinal))
                nodes[i] = (struct pools_node){ nodes[i].ordinal, POOLS_SERVING, 0 };
        }
        pools_plan(&pools, nodes, NODES, now_ms);
    }
    for (uint32_t i = 0; i + 1 < sizeof(text); i++)
        text[i] = nodes[i].state == POOLS_SERVING && nodes[i].dedicated_to != 0
                      ? 'd'
                      : "-srb"[nodes[i].state];
    return text;
}

Test(pools, out_at_once_and_in_after_the_window)
{
    begin(1);
    cr_assert_str_eq(run(1000, 5), "s-----");
    cr_assert_str_eq(run(2001, 1), "sss---");
    cr_assert_eq(pools.reason, POOL_OUT);
    cr_assert_str_eq(run(1500, 10), "sss---");
    cr_assert_str_eq(run(0, 20), "sss---");
    cr_assert_str_eq(run(0, 1), "ssr---", "the window held a second that needed two");
    cr_assert_eq(pools.reason, POOL_IN);
    cr_assert_str_eq(run(0, 30), "srr---");
    cr_assert_not(pool_names_has(&pools.desired, 2));
    provisions = false;
    cr_assert_str_eq(run(1001, 1), "ssr---", "one that forwards is taken back");
}

Test(pools, traffic_at_the_edge_does_not_flap)
{
    begin(1);
    for (unsigned i = 0; i < 20; i++) {
        cr_assert_str_eq(run(1001, 1), "ss----");
        cr_assert_str_eq(run(999, 29), "ss----");
    }
}

Test(pools, no_more_nodes_than_shards_or_allowed)
{
    begin(1);
    shard_count = 2;
    cr_assert_str_eq(run(90000, 3), "ss----");
    cr_assert_eq(pools_stop(&pools), 0);
    shard_count = 16;
    cr_assert_str_eq(run(90000, 3), "ssss--");
    cr_assert_eq(pools.reason, POOL_OUT_BOUNDED);
    cr_assert_eq(pools_stop(&pools), CAPACITY_STOP_MAX_COMPUTE);
    cr_assert_eq(pools_spare_tps(&pools), 0);
    cr_assert_str_eq(run(3500, 40), "ssss--");
    cr_assert_eq(pools_stop(&pools), 0);
    cr_assert_eq(pools_spare_tps(&pools), 500);
}

Test(pools, a_provisioner_that_starts_nothing)
{
    begin(1);
    provisions = false;
    run(1500, 10);
    cr_assert(!pools.is_late && !pool_names_has(&pools.desired, 3));
    run(1500, 1);
    cr_assert_eq(pools_stop(&pools), CAPACITY_STOP_PROVISIONER);
    run(1500, 600);
    cr_assert_eq(pools.desired.bits[0], 7, "one more is named, and no further one");
    nodes[2].state = POOLS_SERVING;
    cr_assert_str_eq(run(1500, 1), "s-s---");
    cr_assert(!pools.is_late && pools.desired.bits[0] == 5);
}

Test(pools, a_provisioner_that_starts_too_much)
{
    begin(6);
    cr_assert_str_eq(run(0, 1), "ssssrr", "beyond the bound: at once");
    cr_assert_str_eq(run(0, 29), "ssssrr");
    cr_assert_str_eq(run(0, 1), "srrrrr");
}

Test(pools, the_first_nodes_and_those_of_an_operator_stay)
{
    rules.min_count = 2;
    begin(4);
    nodes[2].ordinal = 0;
    nodes[4].ordinal = 3;
    nodes[3].state = POOLS_BARRED;
    cr_assert_str_eq(run(0, 100), "sssb--");
    cr_assert_str_eq(run(4000, 1), "sssbs-");
    nodes[0].state = POOLS_AWAY;
    provisions = false;
    run(0, 100);
    cr_assert(pool_names_has(&pools.desired, 1), "although two serve without it");
}

Test(pools, a_dedicated_instance_has_its_own)
{
    begin(1);
    run(1500, 1);
    own_tps = 0;
    provisions = false;
    cr_assert_str_eq(run(1500, 1), "ss----", "not one that the others need");
    cr_assert_eq(pools.reason, POOL_OUT_DEDICATED);
    provisions = true;
    cr_assert_str_eq(run(1500, 1), "ssd---");
    own_tps = 50000;
    cr_assert_str_eq(run(1500, 1), "ssdd--");
    cr_assert_str_eq(run(9000, 1), "ssdd--", "they take turns at what there can be");
    own_tps = -1;
    cr_assert_str_eq(run(0, 40), "srrr--");
}

Test(pools, a_wake_without_traffic_starts_no_node)
{
    begin(1);
    has_slept = true;
    own_tps = 0;
    cr_assert_str_eq(run(0, 3), "s-----");
    own_tps = 1;
    cr_assert_str_eq(run(0, 1), "sd----");
    own_tps = 0;
    cr_assert_str_eq(run(0, 100), "sd----", "until it sleeps");
}

Test(pools, without_a_provisioner_it_advises_and_dedicates)
{
    rules.is_provisioned = false;
    begin(1);
    own_tps = 0;
    cr_assert_str_eq(run(2500, 1), "s-----");
    cr_assert_eq(pools.wanted, 4);
    cr_assert_eq(pools.desired.bits[0], 0);
    nodes[1].state = POOLS_SURPLUS; /* of a time with one */
    nodes[2].state = POOLS_SERVING;
    cr_assert_str_eq(run(0, 100), "ssd---");
    nodes[0].state = nodes[1].state = POOLS_AWAY;
    cr_assert_str_eq(run(0, 1), "--s---");
}

Test(pools, a_new_leader_keeps_what_was_wanted_for_a_window)
{
    begin(1);
    own_tps = 0;
    cr_assert_str_eq(run(1500, 1), "ssd---");
    nodes[2].state = POOLS_AWAY;
    pools_init(&pools, &rules, 3, nodes, NODES);
    cr_assert_str_eq(run(0, 30), "ssd---");
    cr_assert_str_eq(run(0, 1), "srd---");
}

Test(pools, each_limit_adds_nodes_when_its_use_lasts)
{
    for (unsigned i = POOL_LIMIT_FIRST; i < POOL_RESOURCE_COUNT; i++) {
        resource = (enum pool_resource)i;
        spread_use = 700;
        begin(1);
        cr_assert_str_eq(run(0, 60), "s-----");
        cr_assert_eq(pools.resource, POOL_TPS);
        spread_use = 1500;
        cr_assert_str_eq(run(0, HEADROOM_SECONDS - 1), "s-----");
        cr_assert_str_eq(run(0, 1), "ss----");
        cr_assert(pools.reason == POOL_OUT_LIMIT && pools.resource == resource);
        cr_assert_str_eq(run(0, 300), "sss---", "the second node has shown the whole demand");
        cr_assert_eq(shortage().cause, SHORTAGE_NONE);
    }
}

Test(pools, a_scale_in_must_fit_the_limits)
{
    begin(1);
    cr_assert_str_eq(run(4000, 5), "ssss--");
    spread_use = 1300;
    cr_assert_str_eq(run(0, 300), "sssr--");
    cr_assert_eq(pools.resource, POOL_CONNECTIONS);
    spread_use = 600;
    cr_assert_str_eq(run(0, 70), "srrr--");
    cr_assert_eq(pools.resource, POOL_TPS);
}

Test(pools, nodes_that_do_not_help_are_not_added_without_end)
{
    rules.max_count = NODES;
    begin(1);
    first_use = 1000;
    cr_assert_str_eq(run(0, 3600), "ss----", "the clients stay on the first node");
    begin(1);
    each_use = 900;
    cr_assert_str_eq(run(0, 3600), "sss---", "each client connects to every node");
    shard_count = 1;
    begin(1);
    cr_assert_str_eq(run(0, 3600), "s-----", "a second node would get no shard");
}

Test(pools, nodes_that_help_are_added_step_by_step)
{
    rules.max_count = NODES;
    begin(1);
    for (spread_use = 500; spread_use <= 7000; spread_use += 500)
        run(0, 300);
    cr_assert_eq(pools.wanted, 10);
}

Test(pools, missing_nodes_are_named_with_their_cause)
{
    rules.is_provisioned = provisions = false;
    begin(1);
    run(0, 1);
    run(3500, LASTING_SECONDS);
    cr_assert_eq(shortage().cause, SHORTAGE_NO_PROVISIONER);
    cr_assert(shortage().needed_count == 4 && shortage().serving_count == 1);
    cr_assert_eq(shortage().busiest.value, 5);
    run(1000, LASTING_QUIET_SECONDS);
    cr_assert_eq(shortage().cause, SHORTAGE_NONE);
    first_use = 900;
    run(0, 35);
    cr_assert_eq(shortage().resource, POOL_CONNECTIONS);

    first_use = 0;
    rules.is_provisioned = true;
    rules.start_ms = 600000;
    begin(1);
    run(3500, 25);
    cr_assert_eq(shortage().cause, SHORTAGE_NONE, "nodes need time to start");
    run(3500, 10);
    cr_assert_eq(shortage().cause, SHORTAGE_NOT_STARTED);
    provisions = true;
    run(3500, 1);
    cr_assert_eq(shortage().cause, SHORTAGE_NONE);
    run(9000, 30);
    cr_assert(shortage().cause == SHORTAGE_MAX_COMPUTE && shortage().needed_count == 9);
}

Test(pools, bursts_and_the_thresholds_that_they_leave_are_no_shortage)
{
    rules.is_provisioned = provisions = false;
    threshold = 9000;
    begin(1);
    for (unsigned second = 0; second < 600; second++) {
        run(second % 30 < 15 ? 9000 : 100, 1);
        cr_assert_eq(shortage().cause, SHORTAGE_NONE, "%u", second);
    }
}

Test(pools, a_throttled_instance_counts_with_its_target)
{
    begin(4);
    threshold = 4000;
    target = 6000;
    run(2000, 25);
    cr_assert(shortage().cause == SHORTAGE_MAX_COMPUTE && shortage().needed_count == 6);
}

Test(pools, a_dedicated_instance_without_its_node_is_named)
{
    rules.is_provisioned = provisions = false;
    begin(1);
    own_tps = 0;
    run(0, 25);
    cr_assert(shortage().instance.value == OWN && shortage().serving_count == 0);
    nodes[1].state = POOLS_SERVING;
    run(0, 2);
    cr_assert_eq(shortage().cause, SHORTAGE_NONE);
}
