/* See autoscaler.h. Nothing is decided while commands are in flight: the rows are about to change,
 * and one that is refused is decided anew. */
#include "meta/elastic/autoscaler.h"

#include "base/assert.h"
#include "meta/meta_config.h"

/* What the cluster's row says of nodes, with its zeros read. */
struct written {
    uint8_t provisioner, resource;
    uint32_t nodes_max, wanted;
    struct pool_names desired;
};

struct autoscaler {
    struct env *env;
    struct propose *propose;
    struct reconcile *reconcile;
    struct pools_rules rules;
    enum pool_provisioner provisioner;
    uint32_t command_count; /* in flight */

    struct pools *pools; /* of this term; NULL: not begun */
    struct written written;
    bool is_written_known;
    bool was_late;
};

struct autoscaler_command {
    struct propose_command op;
    struct capacity_change change;
    uint32_t node_id;
    uint8_t entry[CAPACITY_CHANGE_BYTES];
};

/* The compute nodes of the lease, as the rules see them. */
struct look {
    struct pools_node nodes[LEASE_NODES_MAX];
    const struct lease_node *of[LEASE_NODES_MAX];
    uint32_t count;
};

const char *autoscaler_check(const struct meta_config *config)
{
    enum pool_provisioner provisioner;

    if (!pool_provisioner_parse(config->provisioner, &provisioner))
        return "--provisioner: must be process or none, or container or kubernetes";
    return config->min_compute > config->max_compute
               ? "--min-compute: must not be above --max-compute"
               : NULL;
}

/* ---- what is --------------------------------------------------------------------------------- */

static enum pools_state state_of(const struct lease_node *node)
{
    if (node->is_cordoned || node->fitness >= LEASE_UNFIT || node->state == META_NODE_REMOVED)
        return POOLS_BARRED;
    if (node->is_reported || node->is_draining) /* one that leaves by itself may start again */
        return POOLS_AWAY;
    if (node->state == META_NODE_ACTIVE)
        return POOLS_SERVING;
    bool forwards = node->state == META_NODE_DRAINING && node->surplus == META_SURPLUS_FORWARDS;
    return forwards ? POOLS_SURPLUS : POOLS_AWAY;
}

static void look_at_nodes(const struct lease *lease, struct look *look)
{
    look->count = 0;
    for (uint32_t i = 0; i < lease->count; i++) {
        const struct lease_node *node = &lease->nodes[i];

        if (node->role != META_ROLE_COMPUTE)
            continue;
        look->of[look->count] = node;
        look->nodes[look->count++] =
            (struct pools_node){ node->ordinal, state_of(node), node->dedicated_to.value };
    }
}

static bool read_written(struct autoscaler *autoscaler)
{
    struct store *store = autoscaler->propose->store;
    struct meta_row row;

    if (!autoscaler->is_written_known &&
        store_get(store, store_scratch(store), META_TABLE_CLUSTER, 1, 0, &row) == STATUS_OK) {
        autoscaler->written = (struct written){ row.cluster.provisioner, row.cluster.nodes_resource,
            meta_cluster_nodes_max(&row.cluster), meta_cluster_nodes_wanted(&row.cluster),
            row.cluster.nodes_desired };
        autoscaler->is_written_known = true;
    }
    return autoscaler->is_written_known;
}

struct pools *autoscaler_pools(struct autoscaler *autoscaler)
{
    struct look look;

    if (autoscaler->pools != NULL || store_format(autoscaler->propose->store) < POOL_FORMAT ||
        !read_written(autoscaler))
        return autoscaler->pools;
    look_at_nodes(&autoscaler->reconcile->lease, &look);
    autoscaler->pools = (struct pools *)mem_alloc(autoscaler->env->mem, sizeof(struct pools));
    pools_init(autoscaler->pools, &autoscaler->rules,
        BUG(autoscaler->env, nodes_lost_with_leader) ? 1 : autoscaler->written.wanted, look.nodes,
        look.count);
    return autoscaler->pools;
}

void autoscaler_add_nodes(struct autoscaler *autoscaler)
{
    const struct lease *lease = &autoscaler->reconcile->lease;

    ASSERT(autoscaler->pools != NULL);
    for (uint32_t i = 0; i < lease->count; i++) {
        const struct lease_node *node = &lease->nodes[i];

        if (node->role == META_ROLE_COMPUTE && state_of(node) == POOLS_SERVING)
            pools_second_add_node(autoscaler->pools, node->dedicated_to.value, &node->uses);
    }
}

/* ---- commands -------------------------------------------------------------------------------- */

static void tell(struct env *env, const struct autoscaler_command *command)
{
    const struct meta_node *node = &command->op.command.row.node;
    const struct capacity_change *change = &command->change;
    char reason[128];

    if (command->op.command.type == META_NODE_POOL && node->surplus != META_SURPLUS_NONE) {
        LOG_EVENT(env, LOG_INFO, "node.surplus", "id=%u", command->node_id);
    } else if (command->op.command.type == META_NODE_POOL) {
        LOG_EVENT(env, LOG_INFO, "node.pooled", "id=%u dedicated_to=%llu", command->node_id,
            (unsigned long long)node->dedicated_to.value);
    } else if (change->reason != 0) {
        bool is_late = change->reason == POOL_LATE;

        pool_change_text(change, reason, sizeof(reason));
        LOG_EVENT(env, is_late ? LOG_WARN : LOG_INFO, is_late ? "compute.late" : "compute.scaled",
            "from=%u to=%u reason=\"%s\"", change->from, change->to, reason);
    }
}

static void command_on_done(struct propose_command *op)
{
    struct autoscaler_command *command = CONTAINER_OF(op, struct autoscaler_command, op);
    struct autoscaler *autoscaler = (struct autoscaler *)op->context;

    if (op->status == STATUS_OK)
        tell(autoscaler->env, command);
    else if (command->change.reason == POOL_LATE)
        autoscaler->was_late = false;
    if (op->command.type == META_CLUSTER_SCALE)
        autoscaler->is_written_known = false;
    if (op->status == STATUS_OK && command->change.to > command->change.from)
        reconcile_tell_followers(autoscaler->reconcile);
}

static struct autoscaler_command *command_make(struct autoscaler *autoscaler)
{
    return (struct autoscaler_command *)propose_create(autoscaler->propose,
        sizeof(struct autoscaler_command), &autoscaler->command_count, command_on_done, autoscaler);
}

static void write_node(
    struct autoscaler *autoscaler, const struct lease_node *node, const struct pools_node *planned)
{
    if (planned->state == state_of(node) && planned->dedicated_to == node->dedicated_to.value)
        return;
    struct autoscaler_command *command = command_make(autoscaler);
    command->node_id = node->id;
    command->op.command = (struct meta_command){ .type = META_NODE_POOL,
        .row = { .table = META_TABLE_NODE,
            .node = { .uuid = node->uuid,
                .role = META_ROLE_COMPUTE,
                .incarnation = node->incarnation,
                .surplus =
                    planned->state == POOLS_SURPLUS ? META_SURPLUS_FORWARDS : META_SURPLUS_NONE,
                .dedicated_to = { planned->dedicated_to } } } };
    propose_submit(autoscaler->propose, NULL, &command->op);
}

/* To an earlier format any provisioner is `process`: nodes only ask whether there is one. */
static uint8_t provisioner_of(const struct autoscaler *autoscaler)
{
    bool is_known = store_format(autoscaler->propose->store) >= POOL_APIS_FORMAT;

    return (uint8_t)u64_min(autoscaler->provisioner, is_known ? POOL_KUBERNETES : POOL_PROCESS);
}

/* A cluster with one node and default settings never writes it. */
static void write_cluster(struct autoscaler *autoscaler)
{
    const struct pools *pools = autoscaler->pools;
    const struct written *written = &autoscaler->written;
    struct capacity_change change = { .at_ms = cluster_clock_ms(&autoscaler->propose->clock),
        .from = written->wanted,
        .to = pools->wanted,
        .need = pools->tps };
    bool has_resources = store_format(autoscaler->propose->store) >= FORMAT_TENANTS;
    uint8_t resource = has_resources ? (uint8_t)pools->resource : 0;

    autoscaler->was_late &= pools->is_late;
    if (change.from != change.to) {
        change.reason = pools->reason;
        if (change.reason == POOL_OUT_LIMIT && !has_resources)
            change.reason = POOL_OUT;
        else if (change.reason == POOL_OUT_LIMIT)
            change.need = resource;
    } else if (pools->is_late && !autoscaler->was_late) {
        change.from = pools->serving;
        change.reason = POOL_LATE;
        autoscaler->was_late = true;
    } else if (written->provisioner == provisioner_of(autoscaler) &&
               written->resource == resource && written->nodes_max == autoscaler->rules.max_count &&
               memcmp(&written->desired, &pools->desired, sizeof(pools->desired)) == 0) {
        return;
    }
    struct autoscaler_command *command = command_make(autoscaler);
    struct writer entry = writer_make(command->entry, sizeof(command->entry));
    if (change.reason != 0)
        capacity_change_encode(&entry, &change);
    command->change = change;
    command->op.command = (struct meta_command){ .type = META_CLUSTER_SCALE,
        .row = { .table = META_TABLE_CLUSTER,
            .cluster = { .provisioner = provisioner_of(autoscaler),
                .nodes_max = autoscaler->rules.max_count,
                .nodes_wanted = pools->wanted,
                .nodes_resource = resource,
                .nodes_desired = pools->desired,
                .node_history = writer_slice(&entry) } } };
    propose_submit(autoscaler->propose, NULL, &command->op);
}

bool autoscaler_is_late(const struct autoscaler *autoscaler)
{
    return autoscaler->pools != NULL && autoscaler->pools->is_late;
}

void autoscaler_tick(struct autoscaler *autoscaler)
{
    struct look look;

    if (autoscaler->command_count > 0 || autoscaler->reconcile->is_disk_full ||
        autoscaler_pools(autoscaler) == NULL || !read_written(autoscaler))
        return;
    look_at_nodes(&autoscaler->reconcile->lease, &look);
    pools_plan(autoscaler->pools, look.nodes, look.count, env_now_ms(autoscaler->env) + 1);
    write_cluster(autoscaler);
    for (uint32_t i = 0; i < look.count; i++)
        write_node(autoscaler, look.of[i], &look.nodes[i]);
}

/* ---- life ------------------------------------------------------------------------------------ */

struct autoscaler *autoscaler_create(struct env *env, struct propose *propose,
    struct reconcile *reconcile, const struct meta_config *config)
{
    struct autoscaler *autoscaler = (struct autoscaler *)mem_alloc(env->mem, sizeof(*autoscaler));

    bool is_known = pool_provisioner_parse(config->provisioner, &autoscaler->provisioner);
    ASSERT(is_known);
    autoscaler->env = env;
    autoscaler->propose = propose;
    autoscaler->reconcile = reconcile;
    autoscaler->rules = (struct pools_rules){ .node_tps = (uint32_t)config->node_tps,
        .min_count = (uint32_t)config->min_compute,
        .max_count = (uint32_t)config->max_compute,
        .window_ms = config->node_window_ms / config->elastic_speed,
        .start_ms = config->node_start_ms,
        .is_provisioned = autoscaler->provisioner != POOL_NONE };
    reconcile->packs = autoscaler->rules.is_provisioned;
    return autoscaler;
}

void autoscaler_term_end(struct autoscaler *autoscaler)
{
    mem_free(autoscaler->env->mem, autoscaler->pools);
    autoscaler->pools = NULL;
    autoscaler->is_written_known = autoscaler->was_late = false;
}

void autoscaler_destroy(struct autoscaler *autoscaler)
{
    ASSERT(autoscaler->command_count == 0);
    autoscaler_term_end(autoscaler);
    mem_free(autoscaler->env->mem, autoscaler);
}
