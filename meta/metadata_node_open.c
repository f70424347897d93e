/* How a node opens, from top to bottom of metadata_node_open_step(). A new directory counts only
 * when its node.id says incarnation 1: a power cut before that lets the next start make it again.
 *
 *   make the directory -> lock it -> measure its disk -> read node.id
 *     no node.id: list (must be empty) -> write node.id, incarnation 0
 *     incarnation 0: wipe what an unfinished start left
 *   sync the names that are found: SQLite syncs that of a WAL only if it makes it itself, and the
 *     one here may be of a life that ended before it did
 *   state.db, Raft (brings the state up to date) -> sync names -> node.id, incarnation + 1
 *   -> start Raft (one of several finds the others) -> register by commands of our own -> listen
 *   -> serve. One of several registers while it serves: that takes a leader */
#include "base/assert.h"
#include "base/text.h"
#include "meta/metadata_node_private.h"

static const char *const wiped_names[] = { "raft.db", "raft.db-wal", "raft.db-journal", "head",
    "state.db", "state.db-wal", "state.db-journal", "install.db", "install.db-wal",
    "install.db-journal", "snapshot.db", "snapshot.db-wal", "snapshot.db-journal" };

/* What a status of the disk means for who reads it. */
static void fail_on_disk(struct metadata_node *node, enum status status, const char *what)
{
    const char *directory = node->config->data;

    if (status == STATUS_DENIED)
        metadata_node_fail(node, status,
            "%s: cannot be written (read-only, or somebody else's), while %s", directory, what);
    else if (status == STATUS_FULL)
        metadata_node_fail(node, status, "%s: the disk is full, while %s", directory, what);
    else
        metadata_node_fail(node, status, "%s: %s, while %s", directory, status_text(status), what);
}

static void on_req(struct env_req *req)
{
    struct metadata_node *node = CONTAINER_OF(req, struct metadata_node, req);

    node->has_req = false;
    if (node->sm.now == NODE_LOCKING && req->status != STATUS_OK)
        node->lock = NULL;
    if (node->sm.now == NODE_CLOSING)
        metadata_node_close_step(node);
    else
        metadata_node_open_step(node, req->status);
}

/* ---- node.id --------------------------------------------------------------------------------- */

static void on_identity(struct node_identity_op *op, enum status status)
{
    struct metadata_node *node = (struct metadata_node *)op->context;

    node->has_req = false;
    if (node->sm.now == NODE_CLOSING)
        metadata_node_close_step(node);
    else
        metadata_node_open_step(node, status);
}

static void identity_write(struct metadata_node *node)
{
    node->has_req = true;
    node_identity_write(&node->id, node->env, node->config->data, on_identity);
}

static void identity_draw(struct metadata_node *node)
{
    struct node_identity *id = &node->id.identity;

    *id = (struct node_identity){
        .role = META_ROLE_META, .cluster = node->options.cluster, .node = node->options.node
    };
    if (uuid_is_zero(id->cluster))
        env_secret(node->env, id->cluster.bytes, sizeof(struct uuid));
    if (uuid_is_zero(id->node))
        env_secret(node->env, id->node.bytes, sizeof(struct uuid));
    env_secret(node->env, id->disk.bytes, sizeof(struct uuid));
}

/* Is this directory ours? Else the node has failed. */
static bool identity_is_ours(struct metadata_node *node)
{
    const struct node_identity *id = &node->id.identity;
    const char *directory = node->config->data;
    char ours[TEXT_UUID_BYTES], theirs[TEXT_UUID_BYTES];

    if (id->role != META_ROLE_META) {
        metadata_node_fail(node, STATUS_CONFLICT,
            "%s: this directory belongs to a %s node, not to a"
            " metadata node",
            directory, id->role == META_ROLE_STORAGE ? "storage" : "compute");
        return false;
    }
    if (!uuid_is_zero(node->options.cluster) && !uuid_equal(id->cluster, node->options.cluster)) {
        text_hex(node->options.cluster.bytes, sizeof(struct uuid), false, ours);
        text_hex(id->cluster.bytes, sizeof(struct uuid), false, theirs);
        metadata_node_fail(node, STATUS_CONFLICT,
            "%s: this directory belongs to cluster %s, not to %s", directory, theirs, ours);
        return false;
    }
    if (!uuid_is_zero(node->options.node) && !uuid_equal(id->node, node->options.node)) {
        text_hex(node->options.node.bytes, sizeof(struct uuid), false, ours);
        text_hex(id->node.bytes, sizeof(struct uuid), false, theirs);
        metadata_node_fail(node, STATUS_CONFLICT,
            "%s: this directory belongs to node %s, not to %s", directory, theirs, ours);
        return false;
    }
    return true;
}

static void identity_fail(struct metadata_node *node, enum status status)
{
    const char *directory = node->config->data;

    if (status == STATUS_NOT_FOUND)
        metadata_node_fail(node, status,
            "%s: no metadata node is here; make the first one of a cluster with --bootstrap",
            directory);
    else if (status == STATUS_VERSION)
        metadata_node_fail(node, status,
            "%s: node.id is of a later version of TideMQ: start that version here", directory);
    else if (status == STATUS_CORRUPT)
        metadata_node_fail(
            node, status, "%s: node.id is damaged: restore it from a backup", directory);
    else
        fail_on_disk(node, status, "reading node.id");
}

/* A new cluster needs an empty directory. */
static bool list_is_empty(struct metadata_node *node)
{
    bool is_empty = true;

    for (uint32_t i = 0; i < node->list.count; i++) {
        const char *name = node->list.names[i];

        if (is_empty && strcmp(name, "LOCK") != 0 && strcmp(name, "lost+found") != 0 &&
            strcmp(name, "node.id.new") != 0) {
            is_empty = false;
            metadata_node_fail(node, STATUS_CONFLICT,
                "%s: has %s but no node.id: --bootstrap needs an empty directory",
                node->config->data, name);
        }
    }
    for (uint32_t i = 0; i < node->list.count; i++)
        mem_free(node->env->mem, node->list.names[i]);
    mem_free(node->env->mem, node->list.names);
    node->list = (struct env_dir_list){ NULL, 0 };
    return is_empty;
}

static void wipe_next(struct metadata_node *node)
{
    char path[ENV_PATH_BYTES_MAX];

    (void)text_format(path, sizeof(path), "%s/%s", node->config->data, wiped_names[node->wiped++]);
    node->has_req = true;
    env_path_unlink(node->env, &node->req, path, on_req);
}

/* ---- state.db and raft ----------------------------------------------------------------------- */

static void on_raft_open(void *context, enum status status, const char *reason)
{
    struct metadata_node *node = (struct metadata_node *)context;

    if (node->sm.now != NODE_OPENING_RAFT)
        return;
    if (status == STATUS_OK)
        metadata_node_open_step(node, STATUS_OK);
    else if (status == STATUS_DENIED || status == STATUS_FULL)
        fail_on_disk(node, status, "opening raft.db");
    else
        metadata_node_fail(node, status, "%s: %s", node->config->data, reason);
}

static void on_raft_ready(void *context)
{
    struct metadata_node *node = (struct metadata_node *)context;

    if (node->sm.now == NODE_STARTING_RAFT)
        metadata_node_open_step(node, STATUS_OK);
}

static void open_start_raft(struct metadata_node *node)
{
    uint32_t holder_pid = 0;

    node->service = service_create(&(struct service_options){ .env = node->env,
        .propose = &node->propose,
        .reconcile = &node->reconcile,
        .scaler = node->scaler,
        .biller = node->biller,
        .sleep = node->sleep,
        .watch = node->watch,
        .store = node->store,
        .cluster = node->id.identity.cluster,
        .leader_rpc = leader_lookup_rpc,
        .leads = leader_lookup_leads,
        .node_uuid = node->id.identity.node,
        .context = node,
        .create_wait_ms = (uint32_t)node->config->create_wait_ms });
    enum status status = raft_node_start(node->raft, node->id.identity.incarnation, &holder_pid);

    if (status == STATUS_IN_USE && holder_pid != 0)
        metadata_node_fail(
            node, status, "--raft: %s is in use by process %u", node->config->raft, holder_pid);
    else if (status != STATUS_OK)
        metadata_node_fail(node, status, "--raft: %s: %s", node->config->raft, status_text(status));
    else if (metadata_node_is_several(node)) /* voters ask each other: a leader, in the end */
        service_register(node->service, raft_node_server(node->raft));
}

static uint64_t cluster_time(void *context)
{
    return propose_time_ms(&((struct metadata_node *)context)->propose);
}

static bool store_begin_open(struct metadata_node *node)
{
    char path[ENV_PATH_BYTES_MAX];

    (void)text_format(path, sizeof(path), "%s/state.db", node->config->data);
    struct store_options store = {
        .mem = node->env->mem, .vfs = env_sql_vfs(node->env), .path = path
    };
    enum status status = store_open(&store, &node->store);
    if (status == STATUS_OK && store_format(node->store) > FORMAT_READ(node->env))
        status = STATUS_VERSION;
    if (status == STATUS_CORRUPT)
        metadata_node_fail(node, status,
            "%s: state.db is damaged: its rows are not what its hash says. Restore the whole"
            " directory from a backup, or start over with an empty directory and --bootstrap"
            " (topics, groups and users are lost)",
            node->config->data);
    else if (status == STATUS_VERSION)
        metadata_node_fail(node, status,
            "%s: state.db is of a later version: start that version here", node->config->data);
    else if (status != STATUS_OK)
        fail_on_disk(node, status, "opening state.db");
    return status == STATUS_OK;
}

static void raft_begin_open(struct metadata_node *node)
{
    const struct meta_config *config = node->config;

    if (!store_begin_open(node))
        return;
    node->fsm = fsm_create(node->env->mem, node->store);
    fsm_plant(node->fsm, node->env->bug);
    node->propose = (struct propose){ .env = node->env,
        .store = node->store,
        .fsm = node->fsm,
        .defaults = { .shard_count = (uint32_t)config->shards,
            .replicas = (uint8_t)config->replicas,
            .ack_quorum = (uint8_t)config->ack_quorum,
            .retention_ms = config->retention_ms,
            .regions = config->regions,
            .queue_count = (uint32_t)config->queues,
            .node_tps = (uint32_t)config->node_tps,
            .rules = scaler_rules(config) } };
    reconcile_init(&node->reconcile, node->env, &node->propose, node->store, config->silence_ms);
    node->has_reconcile = true;
    node->scaler = scaler_create(node->env, &node->propose, &node->reconcile, config);
    node->biller = biller_create(node->env, &node->propose, &node->reconcile, config->bill_speed);
    node->sleep = sleep_create(node->env, &node->propose, &node->reconcile, node->biller,
        (struct sleep_rules){ config->sleep_after_ms, config->sleep_unlimited });
    node->watch = watch_create(&(struct watch_options){ .env = node->env,
        .store = node->store,
        .ring_bytes = config->watch_ring_bytes,
        .time_ms = cluster_time,
        .leads = leader_lookup_leads,
        .is_alone = leader_lookup_is_alone,
        .context = node });
    node->raft = raft_node_create(&(struct raft_node_options){ .env = node->env,
        .directory = config->data,
        .id = config->voter,
        .address = config->raft,
        .voters = node->voters,
        .cluster = node->id.identity.cluster,
        .disk = node->id.identity.disk,
        .tls = node->options.tls,
        .bootstrap = node->is_fresh,
        .applied_index = store_applied_index(node->store),
        .waiting_limit = (uint32_t)config->waiting_limit,
        .trailing_entries = config->trailing_entries,
        .on_open = on_raft_open,
        .on_ready = on_raft_ready,
        .why_not = leader_lookup_why_not,
        .apply_begin = metadata_node_apply_begin,
        .apply = metadata_node_apply,
        .apply_end = metadata_node_apply_end,
        .copy_begin = metadata_node_copy_begin,
        .copy_step = metadata_node_copy_step,
        .copy_end = metadata_node_copy_end,
        .copy_verify = metadata_node_copy_verify,
        .copy_restore = metadata_node_copy_restore,
        .on_state = leader_duties_on_state,
        .on_failed = metadata_node_on_raft_failed,
        .context = node });
    node->propose.raft = node->raft;
    raft_node_open(node->raft);
}

/* ---- the service ----------------------------------------------------------------------------- */

static void on_peer_gone(const struct tls_peer *peer, void *context)
{
    struct uuid uuid;

    memcpy(uuid.bytes, peer->node_uuid, sizeof(uuid.bytes));
    reconcile_peer_gone(&((struct metadata_node *)context)->reconcile, uuid);
}

static void listen_begin(struct metadata_node *node)
{
    struct rpc_server_options options = {
        .env = node->env, .tls = node->options.tls, .on_peer_gone = on_peer_gone, .context = node
    };
    uint32_t holder_pid = 0;
    enum status status = text_parse_address(bytes_from_text(node->config->listen),
        options.address.host, sizeof(options.address.host), &options.address.port);

    if (status != STATUS_OK) {
        metadata_node_fail(node, status, "--listen: %s is not host:port", node->config->listen);
        return;
    }
    memcpy(options.cluster_uuid, node->id.identity.cluster.bytes, sizeof(options.cluster_uuid));
    status = rpc_server_open(&options, &node->server, &holder_pid);
    if (status == STATUS_IN_USE && holder_pid != 0)
        metadata_node_fail(
            node, status, "--listen: %s is in use by process %u", node->config->listen, holder_pid);
    else if (status != STATUS_OK)
        metadata_node_fail(
            node, status, "--listen: %s: %s", node->config->listen, status_text(status));
    if (status != STATUS_OK) {
        node->server = NULL;
        return;
    }
    rpc_server_address(node->server, &node->address);
    service_register(node->service, node->server);
    service_metrics(node->service, node->env->metrics);
    if (metadata_node_is_several(node))
        metadata_node_register_begin(node);
    metadata_node_serve(node);
}

/* ---- the whole opening ----------------------------------------------------------------------- */

static void sync_names(struct metadata_node *node, enum metadata_node_state state)
{
    sm_move(&node->sm, state);
    node->has_req = true;
    env_dir_sync(node->env, &node->req, node->config->data, on_req);
}

static void open_wipe_or_raft(struct metadata_node *node)
{
    if (node->is_fresh && node->wiped < ARRAY_COUNT(wiped_names)) {
        if (node->sm.now != NODE_WIPING)
            sm_move(&node->sm, NODE_WIPING);
        wipe_next(node);
        return;
    }
    sync_names(node, NODE_SYNCING_FOUND);
}

static void open_on_identity(struct metadata_node *node, enum status status)
{
    if (status == STATUS_NOT_FOUND && node->config->bootstrap) {
        sm_move(&node->sm, NODE_LISTING);
        node->has_req = true;
        env_dir_list(node->env, &node->req, node->config->data, &node->list, on_req);
        return;
    }
    if (status != STATUS_OK) {
        identity_fail(node, status);
        return;
    }
    if (!identity_is_ours(node))
        return;
    node->is_fresh = node->id.identity.incarnation == 0;
    open_wipe_or_raft(node);
}

/* The directory is ours alone and has space: who does it belong to? */
static void open_on_measured(struct metadata_node *node)
{
    if (node->space.free_bytes < SERVICE_STOP_BYTES) {
        metadata_node_fail(node, STATUS_FULL,
            "%s: the disk is full: %llu bytes are free, %u are needed", node->config->data,
            (unsigned long long)node->space.free_bytes, SERVICE_STOP_BYTES);
        return;
    }
    sm_move(&node->sm, NODE_READING_ID);
    node->has_req = true;
    node->id.context = node;
    node_identity_read(&node->id, node->env, node->config->data, on_identity);
}

/* A directory that was made is durable when the one above it is synced. */
static void open_sync_parent(struct metadata_node *node)
{
    char path[ENV_PATH_BYTES_MAX];
    const char *slash = strrchr(node->config->data, '/');

    if (slash == NULL)
        (void)text_copy(path, sizeof(path), BYTES_LITERAL("."));
    else if (slash == node->config->data)
        (void)text_copy(path, sizeof(path), BYTES_LITERAL("/"));
    else
        (void)text_copy(path, sizeof(path),
            bytes_make(node->config->data, (size_t)(slash - node->config->data)));
    sm_move(&node->sm, NODE_SYNCING_PARENT);
    node->has_req = true;
    env_dir_sync(node->env, &node->req, path, on_req);
}

static void open_lock(struct metadata_node *node)
{
    char path[ENV_PATH_BYTES_MAX];

    (void)text_format(path, sizeof(path), "%s/LOCK", node->config->data);
    sm_move(&node->sm, NODE_LOCKING);
    node->has_req = true;
    env_file_open(node->env, &node->req, path,
        ENV_FILE_READ | ENV_FILE_WRITE | ENV_FILE_CREATE | ENV_FILE_LOCK, &node->lock, on_req);
}

void metadata_node_open_begin(struct metadata_node *node)
{
    node->has_req = true;
    env_defer(node->env, &node->req, on_req);
}

static void open_make_dir(struct metadata_node *node)
{
    const char *directory = node->config->data;

    if (raft_voters_parse(bytes_from_text(node->config->voters), &node->voters) != STATUS_OK ||
        (node->voters.count > 0 && raft_voters_find(&node->voters, node->config->voter) == NULL)) {
        metadata_node_fail(node, STATUS_INVALID,
            "--voters: %s is not id@host:port[,id@host:port] with --voter %llu among them",
            node->config->voters, (unsigned long long)node->config->voter);
        return;
    }

    if (directory[0] == 0 || strlen(directory) > ENV_PATH_BYTES_MAX - 64) {
        metadata_node_fail(node, STATUS_INVALID, "--data: names no directory");
        return;
    }
    node->has_begun = node->has_req = true;
    env_dir_make(node->env, &node->req, directory, on_req);
}

/* A failure that has no better sentence. */
static void open_fail(struct metadata_node *node, enum status status)
{
    static const char *const doing[NODE_STATE_COUNT] = {
        [NODE_MAKING_DIR] = "making the directory",
        [NODE_LOCKING] = "locking it",
        [NODE_MEASURING] = "measuring its disk",
        [NODE_LISTING] = "listing it",
        [NODE_WRITING_NEW_ID] = "writing node.id",
        [NODE_WIPING] = "clearing an unfinished start",
        [NODE_SYNCING_FOUND] = "syncing it",
        [NODE_SYNCING_DIR] = "syncing it",
        [NODE_SYNCING_PARENT] = "syncing the directory above it",
        [NODE_WRITING_ID] = "writing node.id",
    };

    if (node->sm.now == NODE_LOCKING && status == STATUS_IN_USE)
        metadata_node_fail(
            node, status, "%s: another process is using this directory", node->config->data);
    else
        fail_on_disk(node, status, doing[node->sm.now]);
}

/* From the directory on: raft, the name of this start, the service. */
static void open_raft_step(struct metadata_node *node)
{
    switch ((enum metadata_node_state)node->sm.now) {
    case NODE_OPENING_RAFT:
        sync_names(node, NODE_SYNCING_DIR);
        return;
    case NODE_SYNCING_DIR:
        open_sync_parent(node);
        return;
    case NODE_SYNCING_PARENT:
        sm_move(&node->sm, NODE_WRITING_ID);
        node->id.identity.incarnation++;
        identity_write(node);
        return;
    case NODE_WRITING_ID:
        sm_move(&node->sm, NODE_STARTING_RAFT);
        open_start_raft(node);
        return;
    case NODE_STARTING_RAFT:
        if (metadata_node_is_several(node)) {
            listen_begin(node);
            return;
        }
        sm_move(&node->sm, NODE_REGISTERING);
        metadata_node_register_alone(node);
        return;
    case NODE_REGISTERING:
        listen_begin(node);
        return;
    case NODE_FAILED: /* a request that was in flight when raft failed */
        return;
    case NODE_MAKING_DIR:
    case NODE_LOCKING:
    case NODE_MEASURING:
    case NODE_READING_ID:
    case NODE_LISTING:
    case NODE_WRITING_NEW_ID:
    case NODE_WIPING:
    case NODE_SYNCING_FOUND:
    case NODE_SERVING:
    case NODE_CLOSING:
    case NODE_STATE_COUNT:
        break;
    }
    ASSERT(false && "stepped after it was open");
}

void metadata_node_open_step(struct metadata_node *node, enum status status)
{
    bool is_tolerable = (node->sm.now == NODE_MAKING_DIR && status == STATUS_EXISTS) ||
                        (node->sm.now == NODE_WIPING && status == STATUS_NOT_FOUND) ||
                        node->sm.now == NODE_READING_ID;

    if (status != STATUS_OK && !is_tolerable && node->sm.now != NODE_FAILED) {
        open_fail(node, status);
        return;
    }
    if (node->sm.now == NODE_MAKING_DIR && !node->has_begun) {
        open_make_dir(node);
    } else if (node->sm.now == NODE_MAKING_DIR) {
        open_lock(node);
    } else if (node->sm.now == NODE_LOCKING) {
        sm_move(&node->sm, NODE_MEASURING);
        node->has_req = true;
        env_path_space(node->env, &node->req, node->config->data, &node->space, on_req);
    } else if (node->sm.now == NODE_MEASURING) {
        open_on_measured(node);
    } else if (node->sm.now == NODE_READING_ID) {
        open_on_identity(node, status);
    } else if (node->sm.now == NODE_LISTING) {
        if (!list_is_empty(node))
            return;
        identity_draw(node);
        node->is_fresh = true;
        sm_move(&node->sm, NODE_WRITING_NEW_ID);
        identity_write(node);
    } else if (node->sm.now == NODE_WRITING_NEW_ID || node->sm.now == NODE_WIPING) {
        open_wipe_or_raft(node);
    } else if (node->sm.now == NODE_SYNCING_FOUND) {
        sm_move(&node->sm, NODE_OPENING_RAFT);
        raft_begin_open(node);
    } else {
        open_raft_step(node);
    }
}
