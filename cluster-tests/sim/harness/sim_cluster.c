/* See sim_cluster.h. */
#include "cluster-tests/sim/harness/sim_cluster.h"

#include <criterion/criterion.h>
#include <stdlib.h>

#include "base/sql.h"
#include "base/text.h"
#include "compute/shard/log/storage_link.h"

#define RENEW_MS   100u
#define RETRY_MS   100u
#define COMMAND_MS 3000u

static const struct uuid cluster_uuid = { { 0xC1 } };
static const struct uuid storage_uuid = { { 0x51 } };
static const struct uuid owner_uuid = { { 0x0A } };

static const char *const names[SIM_ROLES] = { "m", "s", "c" };

struct sim_cluster *sim_cluster_create(uint64_t seed, const struct shard_limits *limits)
{
    struct sim_cluster *cluster = (struct sim_cluster *)calloc(1, sizeof(struct sim_cluster));
    struct env_sim_options options;

    sql_process_init();
    env_sim_options_default(&options, seed);
    options.disk_delay_us_min = 20;
    options.disk_delay_us_max = 400;
    options.log_level = LOG_ERROR;
    cluster->world = env_sim_create(&options);
    prng_init(&cluster->prng, seed ^ 0xC1C1);
    for (int i = 0; i < SIM_ROLES; i++)
        cluster->machine[i] = env_sim_node_add(cluster->world, names[i]);
    cluster->limits = *limits;
    cluster->clients = clients_create(cluster->world, seed);
    config_defaults(&meta_config_table, &cluster->meta_config);
    (void)text_copy(
        cluster->meta_config.data, sizeof(cluster->meta_config.data), BYTES_LITERAL("/meta"));
    (void)text_copy(
        cluster->meta_config.listen, sizeof(cluster->meta_config.listen), BYTES_LITERAL("m:9701"));
    cluster->meta_config.bootstrap = true;
    cluster->meta_config.replicas = cluster->meta_config.ack_quorum = 1;
    config_defaults(&storage_config_table, &cluster->storage_config);
    (void)text_copy(
        cluster->storage_config.data, sizeof(cluster->storage_config.data), BYTES_LITERAL("/data"));
    (void)text_copy(cluster->storage_config.meta, sizeof(cluster->storage_config.meta),
        BYTES_LITERAL("m:9701"));
    (void)text_copy(cluster->storage_config.listen, sizeof(cluster->storage_config.listen),
        BYTES_LITERAL("s:9711"));
    cluster->storage_config.first_volume_bytes = MIB(1); /* recycled within a story */
    cluster->storage_config.volume_bytes = MIB(1);
    cluster->storage_config.reserve_bytes = 0;
    return cluster;
}

void sim_cluster_destroy(struct sim_cluster *cluster)
{
    for (int i = 0; i < SIM_ROLES; i++)
        sim_cluster_stop(cluster, (enum sim_role)i, false);
    clients_destroy(cluster->clients);
    env_sim_destroy(cluster->world);
    free(cluster);
}

/* ---- meta -------------------------------------------------------------------------------------
 */

static void meta_on_open(void *context, enum status status, const char *reason)
{
    struct sim_cluster *cluster = (struct sim_cluster *)context;

    cluster->is_meta_open = status == STATUS_OK;
    if (status != STATUS_OK)
        (void)text_copy(
            cluster->meta_reason, sizeof(cluster->meta_reason), bytes_from_text(reason));
    cr_assert_eq(status, STATUS_OK, "meta: %s", reason);
}

static void meta_on_failed(void *context, const char *reason)
{
    (void)context;
    cr_assert(false, "meta: %s", reason);
}

static void meta_start(struct sim_cluster *cluster)
{
    struct metadata_node_options options = { .env = cluster->env[SIM_META],
        .config = &cluster->meta_config,
        .cluster = cluster_uuid,
        .on_open = meta_on_open,
        .on_failed = meta_on_failed,
        .context = cluster };

    cluster->voter = metadata_node_create(&options);
}

/* ---- storage ----------------------------------------------------------------------------------
 */

static void storage_on_stopped(void *context, enum status status, const char *reason)
{
    (void)context;
    cr_assert(false, "storage stopped: %s: %s", status_name(status), reason);
}

static void storage_start(struct sim_cluster *cluster)
{
    struct storage_node_options options = { .env = cluster->env[SIM_STORAGE],
        .config = &cluster->storage_config,
        .cluster = cluster_uuid,
        .node = storage_uuid,
        .on_stopped = storage_on_stopped,
        .context = cluster };

    cluster->storage = storage_node_create(&options);
}

/* ---- owner ------------------------------------------------------------------------------------
 */

static void owner_step(struct sim_cluster *cluster);

static uint64_t owner_time(void *context)
{
    return env_wall_ms(((struct sim_cluster *)context)->env[SIM_OWNER]);
}

static void on_serving(struct shard *shard, void *context)
{
    struct sim_cluster *cluster = (struct sim_cluster *)context;

    cluster->is_serving = true;
    cluster->served_count++;
    cluster->serve_ns_max =
        u64_max(cluster->serve_ns_max, env_sim_now_ns(cluster->world) - cluster->owner_started_ns);
    clients_start(cluster->clients, cluster->env[SIM_OWNER], shard);
}

static void on_deposed(struct shard *shard, enum status reason, void *context)
{
    struct sim_cluster *cluster = (struct sim_cluster *)context;

    (void)shard;
    cluster->is_over = true;
    cluster->over_reason = reason;
}

static void shard_start(struct sim_cluster *cluster)
{
    struct shard_options options = { .env = cluster->env[SIM_OWNER],
        .id = { cluster->shard_id },
        .owner = { owner_uuid, cluster->incarnation },
        .replica_count = 1,
        .ack_quorum = 1,
        .meta = cluster->meta,
        .link = cluster->link,
        .time = owner_time,
        .time_context = cluster,
        .limits = cluster->limits,
        .on_serving = on_serving,
        .on_deposed = on_deposed,
        .context = cluster };

    cluster->shard = shard_create(&options);
}

static void on_renewed(struct meta_client_call *call)
{
    (void)call;
}

static void on_renew_timer(struct env_timer *timer)
{
    struct sim_cluster *cluster = CONTAINER_OF(timer, struct sim_cluster, renew_timer);
    struct env *env = cluster->env[SIM_OWNER];

    env_timer_after_ms(env, &cluster->renew_timer, RENEW_MS, on_renew_timer);
    cluster->renew = (struct meta_client_call){ .method = META_RENEW,
        .renew = { .node = { owner_uuid, cluster->incarnation },
            .state = META_NODE_ACTIVE,
            .format = FORMAT_LAST },
        .deadline_ns = env_now_ns(env) + (RENEW_MS - 1) * 1000000ull,
        .done = on_renewed };
    meta_client_call(cluster->meta, &cluster->renew);
}

static void on_retry(struct env_timer *timer)
{
    owner_step(CONTAINER_OF(timer, struct sim_cluster, timer));
}

static void owner_row(struct sim_cluster *cluster, const struct meta_row *row)
{
    if (row->table == META_TABLE_NODE && uuid_equal(row->node.uuid, owner_uuid))
        cluster->incarnation = row->node.incarnation;
    if (row->table == META_TABLE_SHARD)
        cluster->shard_id = row->shard.id.value;
    if (row->table == META_TABLE_INSTANCE)
        cluster->is_instance_made = true;
}

static void on_command(struct meta_client_call *call)
{
    struct sim_cluster *cluster = CONTAINER_OF(call, struct sim_cluster, call);
    enum status status = call->status;

    for (uint32_t i = 0; status == STATUS_OK && i < call->answer.row_count; i++) {
        struct meta_row row;

        cr_assert_eq(meta_row_decode(&call->answer.rows, &row), STATUS_OK);
        owner_row(cluster, &row);
    }
    if (status != STATUS_OK) {
        cr_assert_neq(status_class(status), STATUS_CLASS_FATAL);
        env_timer_after_ms(cluster->env[SIM_OWNER], &cluster->timer, RETRY_MS, on_retry);
        return;
    }
    if (call->command.type != META_NODE_ACTIVATE) {
        owner_step(cluster);
        return;
    }
    on_renew_timer(&cluster->renew_timer);
    shard_start(cluster);
}

/* The next command of the way to serving: register, instance (once), activate. */
static void owner_step(struct sim_cluster *cluster)
{
    struct meta_command command = { .type = META_NODE_REGISTER,
        .row = { .table = META_TABLE_NODE,
            .node = { .uuid = owner_uuid,
                .role = META_ROLE_COMPUTE,
                .incarnation = cluster->incarnation,
                .name = BYTES_LITERAL("compute-1"),
                .rpc = BYTES_LITERAL("c:9721"),
                .advertise = BYTES_LITERAL("c:8081"),
                .http = BYTES_LITERAL("c:5557"),
                .version = BYTES_LITERAL("1"),
                .format = FORMAT_LAST } } };

    if (cluster->incarnation != 0)
        command.type = META_NODE_ACTIVATE;
    if (cluster->incarnation != 0 && !cluster->is_instance_made) {
        command = (struct meta_command){ .type = META_INSTANCE_CREATE,
            .row = { .table = META_TABLE_INSTANCE,
                .instance = { .name = BYTES_LITERAL("default"),
                    .shard_count = 1,
                    .replicas = 1,
                    .ack_quorum = 1,
                    .retention_ms = 86400000 } } };
    }
    cluster->call = (struct meta_client_call){ .method = META_COMMAND,
        .command = command,
        .deadline_ns = env_now_ns(cluster->env[SIM_OWNER]) + COMMAND_MS * 1000000ull,
        .done = on_command };
    meta_client_call(cluster->meta, &cluster->call);
}

static void watch_on_snapshot(void *context)
{
    (void)context;
}

static void watch_on_row(const struct meta_row *row, void *context)
{
    struct sim_cluster *cluster = (struct sim_cluster *)context;
    struct env_address address = { .port = 0 };

    if (row->deleted)
        return;
    if (row->table == META_TABLE_SHARD)
        cluster->shard_id = row->shard.id.value;
    if (row->table != META_TABLE_NODE || row->node.role != META_ROLE_STORAGE)
        return;
    cr_assert_eq(
        text_parse_address(row->node.rpc, address.host, sizeof(address.host), &address.port),
        STATUS_OK);
    rpc_peers_node(cluster->storage_peers, row->node.uuid, &address);
}

static void watch_on_index(uint64_t index, uint64_t time_ms, bool is_snapshot, void *context)
{
    (void)index;
    (void)time_ms;
    (void)is_snapshot;
    (void)context;
}

static void owner_start(struct sim_cluster *cluster)
{
    static const struct meta_client_watch_handlers handlers = {
        .on_snapshot_begin = watch_on_snapshot, .on_row = watch_on_row, .on_index = watch_on_index
    };
    struct env *env = cluster->env[SIM_OWNER];
    struct meta_client_options meta = { .env = env, .address_count = 1, .cluster = cluster_uuid };
    struct rpc_peers_options storage = {
        .env = env, .role = TLS_ROLE_STORAGE, .cluster = cluster_uuid
    };
    struct meta_client_watch_handlers *mine =
        (struct meta_client_watch_handlers *)mem_alloc(env->mem, sizeof(*mine));

    *mine = handlers;
    mine->context = cluster;
    (void)text_copy(meta.addresses[0].host, sizeof(meta.addresses[0].host), BYTES_LITERAL("m"));
    meta.addresses[0].port = 9701;
    cluster->incarnation = 0;
    cluster->is_serving = cluster->is_over = false;
    cluster->owner_started_ns = env_sim_now_ns(cluster->world);
    memset(&cluster->timer, 0, sizeof(cluster->timer));
    memset(&cluster->renew_timer, 0, sizeof(cluster->renew_timer));
    cluster->meta = meta_client_create(&meta);
    cluster->storage_peers = rpc_peers_create(&storage);
    cluster->link = storage_link_create(env, cluster->storage_peers);
    meta_client_watch(cluster->meta, mine, false);
    owner_step(cluster);
}

/* ---- power ------------------------------------------------------------------------------------
 */

void sim_cluster_start(struct sim_cluster *cluster, enum sim_role role)
{
    if (cluster->env[role] != NULL)
        return;
    cluster->env[role] = env_sim_node_start(cluster->machine[role]);
    if (role == SIM_META)
        meta_start(cluster);
    else if (role == SIM_STORAGE)
        storage_start(cluster);
    else
        owner_start(cluster);
}

void sim_cluster_stop(struct sim_cluster *cluster, enum sim_role role, bool is_cut)
{
    if (cluster->env[role] == NULL)
        return;
    if (is_cut)
        env_sim_node_crash(cluster->machine[role]);
    else
        env_sim_node_kill(cluster->machine[role]);
    cluster->env[role] = NULL;
    if (role != SIM_OWNER)
        return;
    cluster->shard = NULL;
    cluster->is_serving = false;
    clients_stop(cluster->clients);
}

void sim_cluster_run_ms(struct sim_cluster *cluster, uint64_t ms)
{
    env_sim_run_until(cluster->world, env_sim_now_ns(cluster->world) + ms * 1000000u);
}

static void restart_owner(struct sim_cluster *cluster)
{
    sim_cluster_stop(cluster, SIM_OWNER, false);
    sim_cluster_start(cluster, SIM_OWNER);
}

bool sim_cluster_wait_serving(struct sim_cluster *cluster, uint64_t limit_ms)
{
    for (uint64_t waited_ms = 0; waited_ms < limit_ms && !cluster->is_serving; waited_ms += 100) {
        if (cluster->is_over)
            restart_owner(cluster);
        (void)env_sim_run_while_not(cluster->world, &cluster->is_serving, 100000000u);
    }
    return cluster->is_serving;
}

void sim_cluster_drain(struct sim_cluster *cluster)
{
    cluster->clients->only_drain = true;
    for (int i = 0; i < SIM_ROLES; i++)
        sim_cluster_start(cluster, (enum sim_role)i);
    for (uint32_t i = 0; i < 200 && !clients_are_drained(cluster->clients); i++) {
        if (cluster->is_over)
            restart_owner(cluster);
        sim_cluster_run_ms(cluster, 500);
    }
    cr_assert(cluster->is_serving, "liveness: nothing serves (%s)",
        cluster->is_over ? status_name(cluster->over_reason) : "waiting");
    clients_check_all_acked(cluster->clients);
}
