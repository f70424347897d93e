/* See sim_elastic.h. */
#include "cluster-tests/sim/scenarios/tenants/sim_elastic.h"

#include <stdarg.h>

#include "base/text.h"
#include "compute/ownership.h"

#define MS           1000000ull
#define LOOK_MS      20u
#define WINDOW_MS    3000u
#define WRITE_MS     1500u /* from a decision to its entry, where nodes only die */
#define TURN_MS_MAX  7000u /* between two turns of the tide */
#define EBB_THINK_MS 1500u
#define EBB_MS_MAX   90000u /* what consumers hold runs out, then each step has its window */
#define FLOOD_MS_MAX 15000u

PRINTF_LIKE(2, 3)
static void breach(struct sim_elastic *elastic, const char *format, ...)
{
    va_list args;

    if (elastic->why[0] != 0)
        return;
    va_start(args, format);
    (void)vsnprintf(elastic->why, sizeof(elastic->why), format, args);
    va_end(args);
    sim_world_say(elastic->world, "%s", elastic->why);
}

static uint32_t serving_count(const struct sim_elastic *elastic)
{
    return (uint32_t)__builtin_popcount(elastic->serving);
}

/* ---- rows ------------------------------------------------------------------------------------ */

static void on_cluster(struct sim_elastic *elastic, const struct meta_cluster *cluster)
{
    const uint64_t deaths = 1u << SIM_FAULT_KILL | 1u << SIM_FAULT_POWER;
    struct reader in = { cluster->node_history };
    struct capacity_change change;

    elastic->desired = cluster->nodes_desired;
    elastic->wanted = meta_cluster_nodes_wanted(cluster);
    if (elastic->wanted > elastic->max_count ||
        elastic->wanted > elastic->world->options.shards + 1)
        breach(elastic, "%u nodes are wanted", elastic->wanted);
    while (capacity_change_decode(&in, &change) == STATUS_OK) {
        if (change.at_ms <= elastic->last.at_ms || change.reason == POOL_LATE)
            continue;
        sim_world_say(elastic->world, "nodes wanted: %u to %u", change.from, change.to);
        if (change.reason == POOL_SETTINGS)
            breach(elastic, "%u nodes are wanted after %u, for no reason", change.to, change.from);
        if (change.to < change.from && !elastic->has_pools &&
            (elastic->world->options.faults & ~deaths) == 0 &&
            change.at_ms + WRITE_MS < elastic->last.at_ms + WINDOW_MS)
            breach(elastic, "fewer nodes are wanted %llu ms after the last change",
                (unsigned long long)(change.at_ms - elastic->last.at_ms));
        elastic->last = change;
    }
}

static void on_instance(struct sim_elastic *elastic, const struct capacity *capacity)
{
    uint32_t most = u32_max(elastic->serving_most[0], elastic->serving_most[1]);

    if (capacity->revision <= elastic->capacity.revision)
        return;
    if (!elastic->op->is_listing && capacity->threshold > elastic->capacity.threshold &&
        capacity->threshold > capacity->lossless &&
        capacity->threshold > u64_min(most, elastic->world->options.shards) * elastic->node_tps)
        breach(elastic, "the threshold rose to %u with %u nodes of %u TPS", capacity->threshold,
            most, elastic->node_tps);
    elastic->capacity = *capacity;
    elastic->serving_most[1] = elastic->serving_most[0];
    elastic->serving_most[0] = serving_count(elastic);
}

static void on_row(const struct meta_row *row, void *context)
{
    struct sim_elastic *elastic = (struct sim_elastic *)context;

    if (row->table == META_TABLE_CLUSTER)
        on_cluster(elastic, &row->cluster);
    if (row->table == META_TABLE_INSTANCE && bytes_equal_text(row->instance.name, "default"))
        on_instance(elastic, &row->instance.capacity);
    if (row->table != META_TABLE_NODE || row->node.role != META_ROLE_COMPUTE)
        return;
    uint32_t bit = 1u << pool_ordinal(row->node.name);
    if (bit == 2 && row->node.surplus != META_SURPLUS_NONE)
        breach(elastic, "compute-1 is surplus");
    elastic->serving = (elastic->serving & ~bit) | (row->node.state == META_NODE_ACTIVE ? bit : 0);
    /* What a snapshot has skipped is not known. */
    elastic->serving_most[0] = u32_max(elastic->serving_most[0],
        elastic->op->is_listing ? (uint32_t)elastic->world->options.compute
                                : serving_count(elastic));
}

/* ---- the provisioner and the tide ------------------------------------------------------------ */

static void on_timer(struct env_timer *timer)
{
    struct sim_elastic *elastic = CONTAINER_OF(timer, struct sim_elastic, timer);
    struct sim_world *world = elastic->world;

    env_timer_after_ms(world->operator_env, timer, LOOK_MS, on_timer);
    if (!elastic->is_healed && sim_world_now_ms(world) >= elastic->turn_ms) {
        uint64_t lot = prng_below(&elastic->prng, 10);

        elastic->turn_ms = sim_world_now_ms(world) + prng_between(&elastic->prng, 1, TURN_MS_MAX);
        elastic->provisioner = lot < 7   ? SIM_BRINGS_NAMED
                               : lot < 9 ? SIM_BRINGS_NONE
                                         : SIM_BRINGS_ALL;
        world->options.think_ms =
            world->options.think_ms == EBB_THINK_MS ? elastic->flood_think_ms : EBB_THINK_MS;
        sim_world_say(world, "producers pause for %llu ms; provisioner %u",
            (unsigned long long)world->options.think_ms, elastic->provisioner);
    }
    for (uint32_t number = 1; number <= world->options.compute; number++) {
        if (elastic->provisioner == SIM_BRINGS_ALL ||
            (elastic->provisioner == SIM_BRINGS_NAMED && pool_names_has(&elastic->desired, number)))
            sim_world_node(world, SIM_COMPUTE, number)->is_surplus = false;
    }
}

static void set_provisioner(const struct sim_elastic *elastic, enum pool_provisioner provisioner)
{
    for (uint32_t i = 1; i <= elastic->world->options.meta; i++) {
        struct sim_node *node = sim_world_node(elastic->world, SIM_META, i);
        struct meta_config *config = &node->meta_config;

        sim_world_stop(node, false);
        (void)text_copy(config->provisioner, sizeof(config->provisioner),
            bytes_from_text(pool_provisioner_name(provisioner)));
        config->unit_bytes = 1u << 20; /* a message is a unit */
        config->node_tps = elastic->node_tps;
        config->max_compute = elastic->max_count;
        config->node_window_ms = WINDOW_MS;
        config->node_start_ms = 2000;
        config->instant_window_ms = config->window_ms = config->scale_out_ms = 1000;
        sim_world_start(node);
    }
}

void sim_elastic_open(struct sim_elastic *elastic, struct sim_operator *op)
{
    struct sim_options *options = &op->world->options;

    if (options->elastic == 0)
        return;
    *elastic =
        (struct sim_elastic){ .world = op->world, .op = op, .flood_think_ms = options->think_ms };
    prng_init(&elastic->prng, options->seed ^ 0xe1a57u);
    options->retention_s = 0; /* its story wants every send admitted */
    /* Sends alone need two nodes and more in a usual second of the flood. */
    elastic->node_tps = u32_max((uint32_t)(options->producers * 500 / options->think_ms), 2);
    elastic->max_count = (uint32_t)prng_between(&elastic->prng, 2, options->compute);
    op->observer = on_row;
    op->observer_context = elastic;
    set_provisioner(elastic, POOL_PROCESS);
}

static const char *specify(struct sim_elastic *elastic, struct capacity capacity)
{
    const struct meta_row row = { .table = META_TABLE_INSTANCE,
        .instance = { .name = BYTES_LITERAL("default"), .capacity = capacity } };

    return sim_operator_command(elastic->op, &row, META_INSTANCE_UPDATE) == STATUS_OK
               ? NULL
               : elastic->op->text;
}

const char *sim_elastic_begin(struct sim_elastic *elastic)
{
    if (elastic->world == NULL)
        return NULL;
    uint64_t lot = prng_below(&elastic->prng, 5);
    on_timer(&elastic->timer);
    if (lot == 0)
        return NULL;
    elastic->has_pools = lot == 1;
    if (elastic->has_pools)
        return specify(elastic,
            (struct capacity){ .mode = CAPACITY_DEDICATED, .reserved = 100 * elastic->node_tps });
    return specify(elastic, (struct capacity){ .mode = CAPACITY_RESERVED,
                                .policy = lot == 2 ? CAPACITY_STANDARD : CAPACITY_INSTANT,
                                .reserved = u32_max(elastic->node_tps / 3, 1) });
}

/* ---- after the heal -------------------------------------------------------------------------- */

struct figures {
    uint32_t running, owning, shards;
};

static struct figures figures_of(const struct sim_elastic *elastic)
{
    struct figures figures = { 0 };

    for (uint32_t number = 1; number <= elastic->world->options.compute; number++) {
        const struct sim_node *node = sim_world_node(elastic->world, SIM_COMPUTE, number);
        uint32_t shards = node->env == NULL ? 0 : ownership_serving_count(node->compute->ownership);

        figures.running += node->env != NULL;
        figures.owning += shards > 0;
        figures.shards += shards;
    }
    return figures;
}

/* So many run, serve and own shards, and all shards are served. */
static void must_reach(struct sim_elastic *elastic, uint32_t least, uint32_t most, uint64_t ms_max)
{
    struct sim_world *world = elastic->world;
    struct figures now = { 0 };

    for (uint64_t ms = 0; ms < ms_max && elastic->why[0] == 0; ms += 100) {
        sim_world_run_until(world, env_sim_now_ns(world->sim) + 100 * MS);
        now = figures_of(elastic);
        if (now.owning >= least && now.running <= most && serving_count(elastic) == now.running &&
            now.running == elastic->wanted && now.shards == world->options.shards)
            return;
    }
    breach(elastic,
        "%u to %u nodes should serve: %u are wanted, %u run, %u serve, %u own %u shards", least,
        most, elastic->wanted, now.running, serving_count(elastic), now.owning, now.shards);
}

const char *sim_elastic_end(struct sim_elastic *elastic, struct sim_clients *clients)
{
    struct sim_world *world = elastic->world;

    if (world == NULL)
        return NULL;
    elastic->is_healed = true;
    elastic->provisioner = SIM_BRINGS_NAMED;
    world->options.think_ms = elastic->flood_think_ms;
    const char *refused = specify(elastic, (struct capacity){ .mode = CAPACITY_UNLIMITED });
    if (refused != NULL)
        breach(elastic, "%s", refused);
    clients->only_drain = true;
    must_reach(elastic, 1, 1, EBB_MS_MAX);
    sim_client_send_again(clients);
    must_reach(elastic, world->options.shards > 1 ? 2 : 1, elastic->max_count, FLOOD_MS_MAX);
    env_timer_stop(world->operator_env, &elastic->timer);
    elastic->op->observer = NULL;
    set_provisioner(elastic, POOL_NONE);
    world->keeps_all = true;
    return elastic->why[0] != 0 ? elastic->why : NULL;
}
