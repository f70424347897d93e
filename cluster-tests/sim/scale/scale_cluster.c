/* See scale_cluster.h. */
#include "cluster-tests/sim/scale/scale_cluster.h"

#include <stdarg.h>
#include <stdio.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/sql.h"
#include "base/text.h"
#include "compute/ownership.h"
#include "meta/state/store/store.h"

#define META_ADDRESSES "m1:9701,m2:9701,m3:9701"
#define COMMAND_MS     30000u
#define JOIN_MS        3000u
#define CREATE_MS_MAX  600000u

#define SET(field, ...) (void)text_format(field, sizeof(field), __VA_ARGS__)

void scale_cluster_fail(
    const struct scale_cluster *cluster, int exit_status, const char *format, ...)
{
    char text[512];
    va_list args;

    va_start(args, format);
    (void)vsnprintf(text, sizeof(text), format, args);
    va_end(args);
    (void)printf("seed %llu: exit %d: %s\n", (unsigned long long)cluster->seed, exit_status, text);
    (void)fflush(NULL);
    _exit(exit_status);
}

/* ---- nodes ----------------------------------------------------------------------------------- */

static void on_stopped(void *context, enum status status, const char *reason)
{
    const struct scale_node *node = (const struct scale_node *)context;

    scale_cluster_fail(node->cluster, SCALE_EXIT_STUCK, "%s has stopped with %s: %s", node->host,
        status_name(status), reason);
}

static void on_voter_open(void *context, enum status status, const char *reason)
{
    if (status != STATUS_OK)
        on_stopped(context, status, reason);
}

static void on_voter_failed(void *context, const char *reason)
{
    on_stopped(context, STATUS_IO, reason);
}

static void on_compute_stopped(struct compute_node *compute, enum status status, const char *reason)
{
    struct compute_config *config = (struct compute_config *)(uintptr_t)compute->config;

    on_stopped(CONTAINER_OF(config, struct scale_node, compute_config), status, reason);
}

static void start_voter(struct scale_node *node)
{
    struct meta_config *config = &node->meta_config;

    config_defaults(&meta_config_table, config);
    SET(config->data, "/meta");
    SET(config->name, "meta-%u", node->number);
    SET(config->zone, "zone-%u", node->zone);
    SET(config->listen, "%s:9701", node->host);
    SET(config->raft, "%s:9700", node->host);
    SET(config->voters, "1@m1:9700,2@m2:9700,3@m3:9700");
    config->bootstrap = true;
    config->voter = node->number;
    node->voter = metadata_node_create(&(struct metadata_node_options){ .env = node->env,
        .config = config,
        .cluster = node->cluster->uuid,
        .node = node->uuid,
        .on_open = on_voter_open,
        .on_failed = on_voter_failed,
        .context = node });
}

static void start_storage(struct scale_node *node)
{
    struct storage_config *config = &node->storage_config;

    config_defaults(&storage_config_table, config);
    SET(config->data, "/data");
    SET(config->name, "storage-%u", node->number);
    SET(config->zone, "zone-%u", node->zone);
    SET(config->listen, "%s:9711", node->host);
    SET(config->meta, META_ADDRESSES);
    node->storage = storage_node_create(&(struct storage_node_options){ .env = node->env,
        .config = config,
        .cluster = node->cluster->uuid,
        .node = node->uuid,
        .on_stopped = on_stopped,
        .context = node });
}

static void start_compute(struct scale_node *node)
{
    struct compute_config *config = &node->compute_config;

    config_defaults(&compute_config_table, config);
    SET(config->name, "compute-%u", node->number);
    SET(config->listen, "%s:8081", node->host);
    SET(config->http, "%s:0", node->host);
    SET(config->rpc, "%s:9721", node->host);
    SET(config->meta, META_ADDRESSES);
    config->allow_clear = true;
    node->compute = compute_node_create(&(struct compute_node_options){ .env = node->env,
        .config = config,
        .cluster = node->cluster->uuid,
        .uuid = node->uuid,
        .on_stopped = on_compute_stopped });
}

static void node_start(struct scale_node *node)
{
    node->env = env_sim_node_start(node->machine);
    if (node->role == META_ROLE_META)
        start_voter(node);
    else if (node->role == META_ROLE_STORAGE)
        start_storage(node);
    else
        start_compute(node);
}

static void node_add(struct scale_cluster *cluster, enum meta_role role, uint32_t number)
{
    ASSERT(cluster->node_count < SCALE_NODES_MAX);
    struct scale_node *node = &cluster->nodes[cluster->node_count++];

    node->cluster = cluster;
    node->role = role;
    node->number = number;
    node->zone = number % SCALE_ZONES;
    SET(node->host, "%c%u", " msc"[role], number);
    memset(node->uuid.bytes, (int)role, sizeof(node->uuid.bytes));
    memcpy(node->uuid.bytes, &number, sizeof(number));
    node->machine = env_sim_node_add(cluster->sim, node->host);
    node_start(node);
}

static void cut_zone(struct scale_cluster *cluster, uint32_t zone, bool is_cut)
{
    for (uint32_t i = 0; i < cluster->node_count; i++) {
        for (uint32_t k = 0; k < cluster->node_count; k++) {
            if ((cluster->nodes[i].zone == zone) != (cluster->nodes[k].zone == zone))
                env_sim_cut(cluster->nodes[i].machine, cluster->nodes[k].machine, is_cut);
        }
    }
}

void scale_cluster_lose_zone(struct scale_cluster *cluster, uint32_t zone)
{
    cut_zone(cluster, zone, true);
    for (uint32_t i = 0; i < cluster->node_count; i++) {
        if (cluster->nodes[i].zone != zone)
            continue;
        env_sim_node_crash(cluster->nodes[i].machine);
        cluster->nodes[i].env = NULL;
    }
}

void scale_cluster_restore_zone(struct scale_cluster *cluster, uint32_t zone)
{
    cut_zone(cluster, zone, false);
    for (uint32_t i = 0; i < cluster->node_count; i++) {
        if (cluster->nodes[i].env == NULL)
            node_start(&cluster->nodes[i]);
    }
}

/* ---- instances ------------------------------------------------------------------------------- */

enum creator_step { CREATE_INSTANCE, CREATE_USER, CREATE_TOPIC, CREATE_GROUP, CREATE_STEPS };

static void creator_step(struct scale_creator *creator);

static struct meta_command creator_command(const struct scale_creator *creator)
{
    const struct bytes name = bytes_from_text(creator->name);

    if (creator->step == CREATE_INSTANCE)
        return (struct meta_command){ .type = META_INSTANCE_CREATE,
            .row = { .table = META_TABLE_INSTANCE,
                .instance = { .name = name,
                    .shard_count = creator->cluster->shard_count,
                    .capacity = { .mode = creator->has_quota ? CAPACITY_CUMULATIVE : 0 } } } };
    if (creator->step == CREATE_USER)
        return (struct meta_command){ .type = META_USER_CREATE,
            .row = { .table = META_TABLE_USER,
                .user = { .instance = creator->instance,
                    .access_key = name,
                    .secret_key = BYTES_LITERAL(SCALE_SECRET_KEY),
                    .enabled = true } } };
    if (creator->step == CREATE_TOPIC)
        return (struct meta_command){ .type = META_TOPIC_CREATE,
            .row = { .table = META_TABLE_TOPIC,
                .topic = { .instance = creator->instance,
                    .name = BYTES_LITERAL(SCALE_TOPIC),
                    .type = META_TOPIC_FIFO,
                    .permission = META_PERM_READ_WRITE,
                    .queue_count = creator->cluster->shard_count } } };
    return (struct meta_command){ .type = META_GROUP_CREATE,
        .row = { .table = META_TABLE_GROUP,
            .group = { .instance = creator->instance,
                .name = BYTES_LITERAL(SCALE_GROUP),
                .max_attempts = 16,
                .retry = META_RETRY_FIXED,
                .retry_fixed_ms = 2000,
                .max_renew_ms = 900000 } } };
}

static void creator_on_answer(struct meta_client_call *call)
{
    struct scale_creator *creator = (struct scale_creator *)call->context;
    struct meta_row row;

    if (call->status != STATUS_OK)
        scale_cluster_fail(creator->cluster, SCALE_EXIT_STUCK, "%s was not created: %s %.*s",
            creator->name, status_name(call->status), (int)call->answer.text.size_bytes,
            (const char *)call->answer.text.base);
    for (uint32_t i = 0; i < call->answer.row_count; i++) {
        if (meta_row_decode(&call->answer.rows, &row) == STATUS_OK &&
            row.table == META_TABLE_INSTANCE)
            creator->instance = row.instance.id;
    }
    creator->step = (creator->step + 1) % CREATE_STEPS;
    creator->cluster->created_count += creator->step == CREATE_INSTANCE;
    creator_step(creator);
}

static void creator_step(struct scale_creator *creator)
{
    struct scale_cluster *cluster = creator->cluster;

    if (creator->step == CREATE_INSTANCE) {
        if (cluster->begun_count == cluster->size.instance_count)
            return;
        creator->has_quota = cluster->begun_count % 4 < 2;
        SET(creator->name, SCALE_NAME_FORMAT, cluster->begun_count++);
    }
    creator->call = (struct meta_client_call){ .method = META_COMMAND,
        .command = creator_command(creator),
        .deadline_ns = env_now_ns(cluster->clients_env) + COMMAND_MS * SCALE_NS_PER_MS,
        .done = creator_on_answer,
        .context = creator };
    meta_client_call(cluster->operator_client, &creator->call);
}

void scale_cluster_grow(struct scale_cluster *cluster, struct scale_size size)
{
    for (uint32_t i = cluster->size.storage_count; i < size.storage_count; i++)
        node_add(cluster, META_ROLE_STORAGE, i + 1);
    for (uint32_t i = cluster->size.compute_count; i < size.compute_count; i++)
        node_add(cluster, META_ROLE_COMPUTE, i + 1);
    cluster->size = size;
    scale_cluster_run(cluster, JOIN_MS);
    for (uint32_t i = 0; i < SCALE_CREATORS; i++) {
        cluster->creators[i].cluster = cluster;
        creator_step(&cluster->creators[i]);
    }
    uint64_t until_ms = scale_cluster_now_ms(cluster) + CREATE_MS_MAX;
    while (cluster->created_count < size.instance_count) {
        if (scale_cluster_now_ms(cluster) > until_ms)
            scale_cluster_fail(cluster, SCALE_EXIT_STUCK, "only %u of %u instances were created",
                cluster->created_count, size.instance_count);
        scale_cluster_run(cluster, 10);
    }
}

/* ---- the whole ------------------------------------------------------------------------------- */

void scale_cluster_init(
    struct scale_cluster *cluster, const struct env_sim_options *options, uint32_t shard_count)
{
    sql_process_init();
    cluster->shard_count = shard_count;
    cluster->seed = options->seed;
    cluster->sim = env_sim_create(options);
    cluster->clients_env = env_sim_node_start(env_sim_node_add(cluster->sim, "clients"));
    memset(cluster->uuid.bytes, 0xC1, sizeof(cluster->uuid.bytes));
    for (uint32_t i = 0; i < SCALE_VOTERS; i++)
        node_add(cluster, META_ROLE_META, i + 1);
    struct meta_client_options meta = { .env = cluster->clients_env, .cluster = cluster->uuid };
    enum status status = meta_client_parse(META_ADDRESSES, &meta);
    ASSERT(status == STATUS_OK);
    cluster->operator_client = meta_client_create(&meta);
}

void scale_cluster_deinit(struct scale_cluster *cluster)
{
    env_sim_destroy(cluster->sim);
}

void scale_cluster_run(struct scale_cluster *cluster, uint64_t duration_ms)
{
    env_sim_run_until(cluster->sim, env_sim_now_ns(cluster->sim) + duration_ms * SCALE_NS_PER_MS);
    if (env_sim_log_errors(cluster->sim) > 0)
        scale_cluster_fail(cluster, SCALE_EXIT_WRONG, "a node has logged an ERROR");
}

uint64_t scale_cluster_now_ms(const struct scale_cluster *cluster)
{
    return env_sim_now_ns(cluster->sim) / SCALE_NS_PER_MS;
}

struct scale_node *scale_cluster_node(
    struct scale_cluster *cluster, enum meta_role role, uint32_t number)
{
    struct scale_node *node = cluster->nodes;

    while (node->role != role || node->number != number) {
        node++;
        ASSERT(node < cluster->nodes + cluster->node_count);
    }
    return node;
}

struct scale_node *scale_cluster_leader(struct scale_cluster *cluster)
{
    for (uint32_t i = 0; i < SCALE_VOTERS; i++) {
        struct metadata_node_status status = { 0 };

        if (cluster->nodes[i].env != NULL)
            metadata_node_status(cluster->nodes[i].voter, &status);
        if (status.leads != 0)
            return &cluster->nodes[i];
    }
    return NULL;
}

struct census {
    uint32_t sum, least, most; /* of the working shards of the running compute nodes */
};

static struct census count_shards(struct scale_cluster *cluster)
{
    struct census census = { .least = UINT32_MAX };

    for (uint32_t i = 0; i < cluster->node_count; i++) {
        const struct scale_node *node = &cluster->nodes[i];

        if (node->role != META_ROLE_COMPUTE || node->env == NULL)
            continue;
        uint32_t count = ownership_each_working(node->compute->ownership, NULL, NULL);
        census.sum += count;
        census.least = (uint32_t)u64_min(census.least, count);
        census.most = u32_max(census.most, count);
    }
    return census;
}

bool scale_cluster_serves(struct scale_cluster *cluster)
{
    return count_shards(cluster).sum == cluster->size.instance_count * cluster->shard_count;
}

bool scale_cluster_is_even(struct scale_cluster *cluster)
{
    const struct census census = count_shards(cluster);

    return census.sum == cluster->size.instance_count * cluster->shard_count &&
           census.most - census.least <= 1 + census.most / 10;
}

static bool visit_segment(void *context, const struct meta_row *row)
{
    bool *spans_zones = (bool *)context;
    uint32_t zones = 0, number;

    for (uint32_t i = 0; i < row->segment.replica_count; i++) {
        memcpy(&number, row->segment.replicas[i].bytes, sizeof(number));
        zones |= 1u << number % SCALE_ZONES;
    }
    *spans_zones = zones == (1u << SCALE_ZONES) - 1 ||
                   (row->segment.state != META_SEGMENT_OPEN && row->segment.length == 0);
    return *spans_zones;
}

bool scale_cluster_spans_zones(struct scale_cluster *cluster)
{
    const struct scale_node *leader = scale_cluster_leader(cluster);
    struct store *store = NULL;
    bool spans_zones = false;

    /* The newest state of a follower is read, so that these reads are not the leader's work. */
    for (const struct scale_node *node = cluster->nodes; node->role == META_ROLE_META; node++) {
        struct store *other = node == leader ? NULL : metadata_node_store(node->voter);

        if (other != NULL &&
            (store == NULL || store_applied_index(other) > store_applied_index(store)))
            store = other;
    }
    return store != NULL &&
           store_all(store, META_TABLE_SEGMENT, visit_segment, &spans_zones) == STATUS_OK &&
           spans_zones;
}
