/* See sim_world.h. */
#include "cluster-tests/sim/harness/sim_world.h"

#include <stdarg.h>

#include "base/assert.h"
#include "base/sql.h"
#include "base/text.h"
#include "cluster-tests/sim/scenarios/tenants/sim_bill.h"
#include "cluster-tests/sim/scenarios/cluster/sim_filling.h"
#include "cluster-tests/sim/scenarios/cluster/sim_scrub.h"
#include "cluster-tests/sim/harness/sim_tls.h"
#include "cluster-tests/sim/scenarios/messages/sim_transaction.h"
#include "cluster-tests/sim/scenarios/cluster/sim_turnover.h"
#include "cluster-tests/sim/scenarios/cluster/sim_upgrade.h"
#include "cluster-tests/sim/scenarios/cluster/sim_voters.h"
#include "cluster-tests/sim/scenarios/cold/sim_cold.h"
#include "cluster-tests/sim/scenarios/growth/sim_grow.h"
#include "cluster-tests/sim/scenarios/regions/sim_regions.h"
#include "compute/membership.h"

#define SLICE_NS       20000000u /* how soon a supervisor notices */
#define RESTART_MS_MIN 100u
#define RESTART_MS_MAX 1500u
#define MS             1000000ull
#define SHORT_LIFE_NS  (3000 * MS)
#define VAIN_STARTS    8u
#define PATIENCE_NS    (10000 * MS)

static void say_node(const struct sim_node *node, const char *what)
{
    sim_world_say(
        node->world, "%s %s%s%s", node->name, what, node->reason[0] == 0 ? "" : ": ", node->reason);
}

void sim_world_say(const struct sim_world *world, const char *format, ...)
{
    va_list args;

    if (!world->is_verbose)
        return;
    (void)fprintf(stderr, "[%9.3f] ", (double)sim_world_now_ms(world) / 1000.0);
    va_start(args, format);
    (void)vfprintf(stderr, format, args);
    va_end(args);
    (void)fprintf(stderr, "\n");
}

uint64_t sim_world_now_ms(const struct sim_world *world)
{
    return (env_sim_now_ns(world->sim) - world->start_ns) / MS;
}

struct sim_node *sim_world_node(struct sim_world *world, enum sim_role role, uint32_t number)
{
    for (uint32_t i = 0; i < world->count; i++) {
        if (world->nodes[i].role == role && world->nodes[i].number == number)
            return &world->nodes[i];
    }
    return NULL;
}

void sim_world_meta_addresses(const struct sim_world *world, char *out, size_t out_bytes)
{
    size_t used = 0;

    out[0] = 0;
    for (const struct sim_node *node = world->nodes; node < world->nodes + world->count; node++) {
        if (node->role != SIM_META || node->is_removed)
            continue;
        (void)text_format(
            out + used, out_bytes - used, "%s%s", used == 0 ? "" : ",", node->meta_config.listen);
        used = strlen(out);
    }
}

/* ---- configuration ----------------------------------------------------------------------------
 */

PRINTF_LIKE(3, 4)
static void set(char *to, size_t to_bytes, const char *format, ...)
{
    va_list args;

    va_start(args, format);
    (void)vsnprintf(to, to_bytes, format, args);
    va_end(args);
}
#define SET(field, ...) set(field, sizeof(field), __VA_ARGS__)

/* "1@m1:9700,2@m2:9700..." */
static void name_voters(const struct sim_world *world, char *out, size_t out_bytes)
{
    size_t used = 0;

    for (uint32_t i = 1; i <= world->options.meta; i++) {
        (void)text_format(out + used, out_bytes - used, "%s%u@%sm%u:9700", i == 1 ? "" : ",", i,
            world->prefix, i);
        used = strlen(out);
    }
}

static void configure_meta(struct sim_node *node)
{
    struct meta_config *config = &node->meta_config;

    config_defaults(&meta_config_table, config);
    SET(config->data, "/meta");
    SET(config->name, "meta-%u", node->number);
    SET(config->listen, "%s:9701", node->name);
    SET(config->raft, "%s:9700", node->name);
    config->bootstrap = true;
    config->election_ms = node->world->options.grey != 0 ? 1000 : 250; /* a network's default */
    config->bill_speed = SIM_BILL_SPEED;
    config->voter = node->number;
    if (node->world->options.meta > 1)
        name_voters(node->world, config->voters, sizeof(config->voters));
    if ((node->world->options.stale | node->world->options.survivor |
            node->world->options.restore) != 0)
        config->growth_wait_ms = 200; /* so that added queues get messages in a short run */
    config->replicas = node->world->options.replicas;
    config->ack_quorum = node->world->options.quorum;
    config->snapshot_entries = node->world->options.snapshot;
    config->trailing_entries = 257;
    config->point_period_ms = 1000 + node->world->options.seed % 3 * 1000;
    config->sleep_after_ms = node->world->options.sleep_ms;
    config->sleep_unlimited = true;
    sim_grow_configure(&node->world->options, config);
    sim_regions_configure(&node->world->options, config);
}

static void configure_storage(struct sim_node *node)
{
    struct storage_config *config = &node->storage_config;

    config_defaults(&storage_config_table, config);
    sim_scrub_configure(&node->world->options, config);
    sim_cold_configure(&node->world->options, config);
    SET(config->data, "/data");
    SET(config->name, "storage-%u", node->number);
    SET(config->listen, "%s:9711", node->name);
    sim_world_meta_addresses(node->world, config->meta, sizeof(config->meta));
    config->first_volume_bytes = config->volume_bytes =
        node->world->options.volume_kib / 4 * 4 * 1024;
    config->reserve_bytes = 0;
    config->volume_idle_ms = 5000;
    config->catalog_volumes = 2;
}

static void configure_compute(struct sim_node *node)
{
    struct compute_config *config = &node->compute_config;

    config_defaults(&compute_config_table, config);
    config->invisible_push_ms = SIM_PUSH_MS;
    config->proxy_renew_ms = SIM_PROXY_RENEW_MS;
    config->timer_near_ms = node->world->options.seed % 4 == 0 ? config->timer_near_ms : 2000;
    if (node->world->options.transactions != 0 || node->world->options.classic != 0) {
        config->transaction_first_ms = SIM_FIRST_CHECK_MS;
        config->transaction_check_ms = SIM_CHECK_MS;
        config->transaction_sender_wait_ms = SIM_SENDER_WAIT_MS;
    }
    if (node->world->options.transactions != 0)
        config->transaction_check_count = SIM_CHECK_COUNT;
    SET(config->name, "compute-%u", node->number);
    SET(config->listen, "%s:8081", node->name);
    SET(config->http, "%s:0", node->name);
    SET(config->rpc, "%s:9721", node->name);
    sim_world_meta_addresses(node->world, config->meta, sizeof(config->meta));
    config->allow_clear = true;
    config->linger_min_ms = config->linger_idle_ms = 200;
    config->linger_max_ms = 1000;
    config->segment_bytes = node->world->options.segment_kib * 1024;
    config->checkpoint_bytes = node->world->options.checkpoint_kib * 1024;
    if (node->world->options.index_entries != 0)
        config->index_entries = node->world->options.index_entries;
    if (node->world->options.run_terms != 0)
        config->search_run_terms = node->world->options.run_terms;
    if (node->world->options.summary_runs != 0)
        config->search_summary_runs = node->world->options.summary_runs;
    config->cache_bytes = node->world->options.cache_kib * 1024;
    config->trouble_ms = node->world->options.trouble_ms;
}

static void add_node(struct sim_world *world, enum sim_role role, uint32_t number)
{
    static const char letters[] = { 'm', 's', 'c' };
    struct sim_node *node = &world->nodes[world->count++];
    int32_t drift = (int32_t)prng_below(&world->supervisor, 2 * world->options.drift_ppm + 1);

    ASSERT(world->count <= SIM_NODES_OF_CLUSTER);
    node->world = world;
    node->role = role;
    node->number = number;
    SET(node->name, "%s%c%u", world->prefix, letters[role], number);
    memset(node->uuid.bytes, (int)(0x10 * ((unsigned)role + 1) + number), sizeof(node->uuid.bytes));
    node->machine = env_sim_node_add(world->sim, node->name);
    env_sim_clock_drift(node->machine, drift - (int32_t)world->options.drift_ppm);
    if (role == SIM_META)
        configure_meta(node);
    else if (role == SIM_STORAGE)
        configure_storage(node);
    else
        configure_compute(node);
    sim_turnover_configure(node);
    sim_filling_configure(node);
}

static void add_machines(struct sim_world *world)
{
    char name[16];

    for (uint32_t i = 0; i < SIM_MACHINES; i++) {
        SET(name, "%sk%u", world->prefix, i + 1);
        world->machines[i] = env_sim_node_add(world->sim, name);
        world->machine_env[i] = env_sim_node_start(world->machines[i]);
    }
    SET(name, "%sop", world->prefix);
    world->operator_machine = env_sim_node_add(world->sim, name);
    world->operator_env = env_sim_node_start(world->operator_machine);
}

static bool log_expects(void *context, const struct env_sim_node *machine, struct bytes line)
{
    const struct sim_world *world = (const struct sim_world *)context, *other = world->other;

    for (uint32_t i = 0; other != NULL && i < other->count; i++) {
        if (other->nodes[i].machine == machine)
            world = other;
    }
    return world->log_expects != NULL && world->log_expects(world->look_context, machine, line);
}

static void populate(struct sim_world *world, const struct sim_options *options)
{
    const uint32_t counts[] = { (uint32_t)options->meta,
        (options->restore != 0 ? 4 : (uint32_t)options->storage) + sim_turnover_spares(options) +
            sim_filling_spares(options),
        (uint32_t)options->compute };

    for (int role = SIM_META; role <= SIM_COMPUTE; role++) {
        for (uint32_t i = 1; i <= counts[role]; i++)
            add_node(world, (enum sim_role)role, i);
    }
    for (uint32_t i = 1; i <= sim_voters_spares(options); i++) {
        add_node(world, SIM_META, (uint32_t)options->meta + i);
        world->nodes[world->count - 1].is_absent = world->nodes[world->count - 1].is_removed = true;
    }
    add_machines(world);
    sim_tls_open(world);
    sim_upgrade_draw(world);
    for (uint32_t i = 0; i < world->count; i++) {
        if (!world->nodes[i].is_held)
            sim_world_start(&world->nodes[i]);
    }
}

void sim_world_create(struct sim_world *world, const struct sim_options *options, bool is_verbose)
{
    struct env_sim_options sim;

    memset(world, 0, sizeof(*world));
    world->options = *options;
    if (options->quota != 0 || options->elastic == 1 || options->neighbour != 0)
        world->options.sleep_ms = 0; /* their judges count on clients that go on */
    if (options->turnover != 0)
        world->options.stays_full = 0; /* its copies could never be made whole */
    if (options->search != 0)          /* an id names one value, and a search wakes the instance */
        world->options.twins = world->options.sleep_ms = 0;
    if (options->voters != 0)
        world->options.clocks = 1; /* how many there are in all changes */
    if (options->restore != 0) { /* three nodes have to serve, whatever becomes of the fourth */
        world->options.storage = 4;
        world->options.retention_s = world->options.sleep_ms = world->options.stays_full = 0;
    }
    if (options->classic != 0 || options->recreate != 0 || options->mirror != 0)
        world->options.retention_s = world->options.sleep_ms = world->options.secrets = 0;
    if (options->settings != 0)
        world->options.secrets = 0;
    world->prefix = "";
    world->is_verbose = is_verbose;
    sql_process_init();
    env_sim_options_default(&sim, options->seed);
    sim.disk_delay_us_max = (uint32_t)options->disk_us;
    sim.net_delay_us_max = (uint32_t)options->net_us;
    sim.split_in_thousand = (uint32_t)options->split;
    sim.log_level = is_verbose ? LOG_INFO : LOG_ERROR;
    sim.log_expects = log_expects;
    sim.log_context = world;
    world->sim = env_sim_create(&sim);
    world->start_ns = env_sim_now_ns(world->sim);
    prng_init(&world->supervisor, options->seed ^ 0x5e11e5u);
    memset(world->cluster.bytes, 0xC1, sizeof(world->cluster.bytes));
    populate(world, options);
}

void sim_world_create_beside(
    struct sim_world *world, const struct sim_options *options, struct sim_world *first)
{
    ASSERT(first->other == NULL);
    memset(world, 0, sizeof(*world));
    world->options = *options;
    world->prefix = "w";
    world->is_verbose = first->is_verbose;
    world->sim = first->sim;
    world->start_ns = first->start_ns;
    world->other = first;
    first->other = world;
    prng_init(&world->supervisor, options->seed ^ 0x5e11e5u);
    memset(world->cluster.bytes, 0xC2, sizeof(world->cluster.bytes));
    populate(world, options);
}

void sim_world_destroy(struct sim_world *world)
{
    for (uint32_t i = 0; i < world->count; i++)
        sim_world_stop(&world->nodes[i], false);
    sim_tls_close(world);
    for (uint32_t i = 0; i < SIM_MACHINES; i++)
        env_sim_node_kill(world->machines[i]);
    env_sim_node_kill(world->operator_machine);
    if (world->other != NULL)
        world->other->other = NULL;
    else
        env_sim_destroy(world->sim);
}

/* ---- lives ------------------------------------------------------------------------------------
 */

static void note_stop(struct sim_node *node, enum status status, const char *reason)
{
    node->has_stopped = true;
    node->why = status;
    (void)text_copy(node->reason, sizeof(node->reason), bytes_from_text(reason));
    node->has_other_disk |= strstr(reason, "with another disk before") != NULL ||
                            strstr(reason, "replace the node") != NULL; /* so the operator does */
}

static void meta_on_open(void *context, enum status status, const char *reason)
{
    if (status != STATUS_OK)
        note_stop((struct sim_node *)context, status, reason);
}

static void meta_on_failed(void *context, const char *reason)
{
    note_stop((struct sim_node *)context, STATUS_IO, reason);
}

static void storage_on_stopped(void *context, enum status status, const char *reason)
{
    note_stop((struct sim_node *)context, status, reason);
}

static void compute_on_stopped(struct compute_node *compute, enum status status, const char *text)
{
    struct compute_config *config = (struct compute_config *)(uintptr_t)compute->config;
    struct sim_node *node = CONTAINER_OF(config, struct sim_node, compute_config);

    node->is_surplus = status == STATUS_OK && membership_is_surplus(compute->membership);
    note_stop(node, status, text);
}

/* As a program keeps them for its next start. */
static void on_meta(void *context, const char *addresses)
{
    struct sim_node *node = (struct sim_node *)context;

    if (node->role == SIM_STORAGE)
        SET(node->storage_config.meta, "%s", addresses);
    else
        SET(node->compute_config.meta, "%s", addresses);
}

/* 0: the highest. */
static uint32_t first_format(const struct sim_options *options)
{
    if (options->secrets == 2)
        return 8;
    if (options->grow == SIM_GROW_UPGRADED)
        return FORMAT_GROWTH - 1;
    return options->sparse != 0 ? FORMAT_READS - 1 : 0;
}

static void start_meta(struct sim_node *node)
{
    const struct metadata_node_options options = { .env = node->env,
        .config = &node->meta_config,
        .tls = node->tls,
        .cluster = node->world->cluster,
        .node = node->uuid,
        .first_format = first_format(&node->world->options),
        .on_open = meta_on_open,
        .on_failed = meta_on_failed,
        .context = node };

    node->voter = metadata_node_create(&options);
}

static void start_storage(struct sim_node *node)
{
    const struct storage_node_options options = { .env = node->env,
        .config = &node->storage_config,
        .tls = node->tls,
        .cluster = node->world->cluster,
        .node = node->uuid,
        .on_stopped = storage_on_stopped,
        .on_meta = on_meta,
        .meta_context = node,
        .context = node };

    node->storage = storage_node_create(&options);
}

static void start_compute(struct sim_node *node)
{
    const struct compute_node_options options = { .env = node->env,
        .config = &node->compute_config,
        .cluster = node->world->cluster,
        .uuid = node->uuid,
        .tls_internal = node->tls,
        .tls_public = sim_tls_public(node),
        .on_meta = on_meta,
        .meta_context = node,
        .on_stopped = compute_on_stopped };

    node->compute = compute_node_create(&options);
}

void sim_world_start(struct sim_node *node)
{
    if (node->env != NULL || node->is_absent)
        return;
    node->env = env_sim_node_start(node->machine);
    node->env->bug = sim_upgrade_bug(node);
    node->has_stopped = node->is_surplus = false;
    node->started_ns = env_sim_now_ns(node->world->sim);
    node->reason[0] = 0;
    node->starts++;
    node->mended_count = 0;
    node->tls = sim_tls_internal(node);
    sim_cold_on_start(node->world->cold, node);
    if (node->role == SIM_META)
        start_meta(node);
    else if (node->role == SIM_STORAGE)
        start_storage(node);
    else
        start_compute(node);
    say_node(node, "starts");
    if (node->world->on_life != NULL)
        node->world->on_life(node, node->world->life_context);
}

/* It is down, or about to be: when it starts again. */
static void went_down(struct sim_node *node)
{
    node->env = NULL;
    node->voter = NULL;
    node->tls = NULL; /* went with the memory of its life */
    node->restart_ns = env_sim_now_ns(node->world->sim) +
                       prng_between(&node->world->supervisor, RESTART_MS_MIN, RESTART_MS_MAX) * MS;
    if (node->world->on_life != NULL)
        node->world->on_life(node, node->world->life_context);
}

void sim_world_stop(struct sim_node *node, bool is_cut)
{
    if (node->env == NULL)
        return;
    node->was_cut |= is_cut;
    if (env_sim_node_is_up(node->machine)) {
        if (is_cut)
            env_sim_node_crash(node->machine);
        else
            env_sim_node_kill(node->machine);
    }
    went_down(node);
}

static void supervise(struct sim_node *node)
{
    if (node->env != NULL && env_sim_node_is_up(node->machine) &&
        node->env->bug != sim_upgrade_bug(node)) {
        say_node(node, "is replaced by another version");
        sim_world_stop(node, false);
    }
    if (node->env != NULL && !env_sim_node_is_up(node->machine)) { /* in the midst of its code */
        say_node(node, "lost its power");
        node->was_cut = true;
        went_down(node);
    } else if (node->env != NULL && node->has_stopped) {
        bool is_again = env_sim_now_ns(node->world->sim) - node->started_ns < SHORT_LIFE_NS &&
                        !node->is_surplus;

        say_node(node, "gave up");
        sim_world_stop(node, false);
        node->vain_starts = is_again ? node->vain_starts + 1 : 0;
        if (node->vain_starts > VAIN_STARTS) /* a supervisor has patience with what cannot start */
            node->restart_ns += PATIENCE_NS;
    }
    if (node->env == NULL && !node->is_held && (!node->is_surplus || node->world->keeps_all) &&
        env_sim_now_ns(node->world->sim) >= node->restart_ns)
        sim_world_start(node);
}

static void supervise_all(struct sim_world *world)
{
    for (uint32_t i = 0; i < world->count; i++)
        supervise(&world->nodes[i]);
    sim_cold_look(world->cold);
    if (world->look != NULL)
        world->look(world->look_context);
}

void sim_world_run_until(struct sim_world *world, uint64_t until_ns)
{
    uint64_t now_ns;

    while ((now_ns = env_sim_now_ns(world->sim)) < until_ns) {
        env_sim_run_until(world->sim, u64_min(now_ns + SLICE_NS, until_ns));
        supervise_all(world);
        if (world->other != NULL)
            supervise_all(world->other);
    }
}
