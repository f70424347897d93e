/* How a node opens, from top to bottom of voter_open_step(). A new directory counts only when its
 * node.id says incarnation 1: a power cut before that lets the next start make it again.
 *
 *   make the directory -> lock it -> measure its disk -> read node.id
 *     no node.id: list (must be empty) -> write node.id, incarnation 0
 *     incarnation 0: wipe what an unfinished start left
 *   sync the names that are found: SQLite syncs that of a WAL only if it makes it itself, and the
 *     one here may be of a life that ended before it did
 *   state.db, raft (brings the state up to date) -> sync names -> node.id, incarnation + 1
 *   -> start raft (one of several finds the others) -> introduce ourselves by commands -> listen ->
 *   serve. One of several introduces itself while it serves: that takes a leader */
#include "base/assert.h"
#include "base/text.h"
#include "meta/voter_private.h"

static const char *const wiped_names[] = { "raft.db", "raft.db-wal", "raft.db-journal", "head",
    "state.db", "state.db-wal", "state.db-journal", "install.db", "install.db-wal",
    "install.db-journal", "snapshot.db", "snapshot.db-wal", "snapshot.db-journal" };

/* What a status of the disk means for who reads it. */
static void fail_on_disk(struct voter *voter, enum status status, const char *what)
{
    const char *directory = voter->config->data;

    if (status == STATUS_DENIED)
        voter_fail(voter, status, "%s: cannot be written (read-only, or somebody else's), while %s",
            directory, what);
    else if (status == STATUS_FULL)
        voter_fail(voter, status, "%s: the disk is full, while %s", directory, what);
    else
        voter_fail(voter, status, "%s: %s, while %s", directory, status_text(status), what);
}

static void on_req(struct env_req *req)
{
    struct voter *voter = CONTAINER_OF(req, struct voter, req);

    voter->has_req = false;
    if (voter->sm.now == VOTER_LOCKING && req->status != STATUS_OK)
        voter->lock = NULL;
    if (voter->sm.now == VOTER_CLOSING)
        voter_close_step(voter);
    else
        voter_open_step(voter, req->status);
}

/* ---- node.id --------------------------------------------------------------------------------- */

static void on_identity(struct node_identity_op *op, enum status status)
{
    struct voter *voter = (struct voter *)op->context;

    voter->has_req = false;
    if (voter->sm.now == VOTER_CLOSING)
        voter_close_step(voter);
    else
        voter_open_step(voter, status);
}

static void identity_write(struct voter *voter)
{
    voter->has_req = true;
    node_identity_write(&voter->id, voter->env, voter->config->data, on_identity);
}

static void identity_draw(struct voter *voter)
{
    struct node_identity *id = &voter->id.identity;

    *id = (struct node_identity){
        .role = META_ROLE_META, .cluster = voter->options.cluster, .node = voter->options.node
    };
    if (uuid_is_zero(id->cluster))
        env_secret(voter->env, id->cluster.bytes, sizeof(struct uuid));
    if (uuid_is_zero(id->node))
        env_secret(voter->env, id->node.bytes, sizeof(struct uuid));
    env_secret(voter->env, id->disk.bytes, sizeof(struct uuid));
}

/* Is this directory ours? Else the node has failed. */
static bool identity_is_ours(struct voter *voter)
{
    const struct node_identity *id = &voter->id.identity;
    const char *directory = voter->config->data;
    char ours[TEXT_UUID_BYTES], theirs[TEXT_UUID_BYTES];

    if (id->role != META_ROLE_META) {
        voter_fail(voter, STATUS_CONFLICT,
            "%s: this directory belongs to a %s node, not to a"
            " metadata node",
            directory, id->role == META_ROLE_STORAGE ? "storage" : "compute");
        return false;
    }
    if (!uuid_is_zero(voter->options.cluster) && !uuid_equal(id->cluster, voter->options.cluster)) {
        text_hex(voter->options.cluster.bytes, sizeof(struct uuid), false, ours);
        text_hex(id->cluster.bytes, sizeof(struct uuid), false, theirs);
        voter_fail(voter, STATUS_CONFLICT, "%s: this directory belongs to cluster %s, not to %s",
            directory, theirs, ours);
        return false;
    }
    if (!uuid_is_zero(voter->options.node) && !uuid_equal(id->node, voter->options.node)) {
        text_hex(voter->options.node.bytes, sizeof(struct uuid), false, ours);
        text_hex(id->node.bytes, sizeof(struct uuid), false, theirs);
        voter_fail(voter, STATUS_CONFLICT, "%s: this directory belongs to node %s, not to %s",
            directory, theirs, ours);
        return false;
    }
    return true;
}

static void identity_fail(struct voter *voter, enum status status)
{
    const char *directory = voter->config->data;

    if (status == STATUS_NOT_FOUND)
        voter_fail(voter, status,
            "%s: no metadata node is here; make the first one of a cluster with --bootstrap",
            directory);
    else if (status == STATUS_VERSION)
        voter_fail(voter, status,
            "%s: node.id is of a later version of TideMQ: start that version here", directory);
    else if (status == STATUS_CORRUPT)
        voter_fail(voter, status, "%s: node.id is damaged: restore it from a backup", directory);
    else
        fail_on_disk(voter, status, "reading node.id");
}

/* A new cluster needs an empty directory. */
static bool list_is_empty(struct voter *voter)
{
    bool is_empty = true;

    for (uint32_t i = 0; i < voter->list.count; i++) {
        const char *name = voter->list.names[i];

        if (is_empty && strcmp(name, "LOCK") != 0 && strcmp(name, "lost+found") != 0 &&
            strcmp(name, "node.id.new") != 0) {
            is_empty = false;
            voter_fail(voter, STATUS_CONFLICT,
                "%s: has %s but no node.id: --bootstrap needs an empty directory",
                voter->config->data, name);
        }
    }
    for (uint32_t i = 0; i < voter->list.count; i++)
        mem_free(voter->env->mem, voter->list.names[i]);
    mem_free(voter->env->mem, voter->list.names);
    voter->list = (struct env_dir_list){ NULL, 0 };
    return is_empty;
}

static void wipe_next(struct voter *voter)
{
    char path[ENV_PATH_BYTES_MAX];

    (void)text_format(
        path, sizeof(path), "%s/%s", voter->config->data, wiped_names[voter->wiped++]);
    voter->has_req = true;
    env_path_unlink(voter->env, &voter->req, path, on_req);
}

/* ---- state.db and raft ----------------------------------------------------------------------- */

static void on_raft_open(void *context, enum status status, const char *reason)
{
    struct voter *voter = (struct voter *)context;

    if (voter->sm.now != VOTER_OPENING_RAFT)
        return;
    if (status == STATUS_OK)
        voter_open_step(voter, STATUS_OK);
    else if (status == STATUS_DENIED || status == STATUS_FULL)
        fail_on_disk(voter, status, "opening raft.db");
    else
        voter_fail(voter, status, "%s: %s", voter->config->data, reason);
}

static void on_raft_ready(void *context)
{
    struct voter *voter = (struct voter *)context;

    if (voter->sm.now == VOTER_STARTING_RAFT)
        voter_open_step(voter, STATUS_OK);
}

static void open_start_raft(struct voter *voter)
{
    uint32_t holder_pid = 0;

    voter->service = service_create(&(struct service_options){ .env = voter->env,
        .propose = &voter->propose,
        .reconcile = &voter->reconcile,
        .scaler = voter->scaler,
        .biller = voter->biller,
        .sleep = voter->sleep,
        .watch = voter->watch,
        .store = voter->store,
        .cluster = voter->id.identity.cluster,
        .leader_rpc = voter_leader_rpc,
        .leads = voter_leader_leads,
        .node_uuid = voter->id.identity.node,
        .context = voter,
        .create_wait_ms = (uint32_t)voter->config->create_wait_ms });
    enum status status = raft_node_start(voter->raft, voter->id.identity.incarnation, &holder_pid);

    if (status == STATUS_IN_USE && holder_pid != 0)
        voter_fail(
            voter, status, "--raft: %s is in use by process %u", voter->config->raft, holder_pid);
    else if (status != STATUS_OK)
        voter_fail(voter, status, "--raft: %s: %s", voter->config->raft, status_text(status));
    else if (voter_is_several(voter)) /* voters ask each other: a leader, in the end */
        service_register(voter->service, raft_node_server(voter->raft));
}

static void leading_on_failed(void *context, enum status status)
{
    struct voter *voter = (struct voter *)context;

    voter_fail(voter, status, "%s: state.db could not be read", voter->config->data);
}

static void leading_on_idle(void *context)
{
    struct voter *voter = (struct voter *)context;

    if (voter->sm.now == VOTER_CLOSING)
        voter_close_step(voter);
}

static uint64_t cluster_time(void *context)
{
    return propose_time_ms(&((struct voter *)context)->propose);
}

static bool store_begin_open(struct voter *voter)
{
    char path[ENV_PATH_BYTES_MAX];

    (void)text_format(path, sizeof(path), "%s/state.db", voter->config->data);
    struct store_options store = {
        .mem = voter->env->mem, .vfs = env_sql_vfs(voter->env), .path = path
    };
    enum status status = store_open(&store, &voter->store);
    if (status == STATUS_OK && store_format(voter->store) > FORMAT_READ(voter->env))
        status = STATUS_VERSION;
    if (status == STATUS_CORRUPT)
        voter_fail(voter, status,
            "%s: state.db is damaged: its rows are not what its hash says. Restore the whole"
            " directory from a backup, or start over with an empty directory and --bootstrap"
            " (topics, groups and users are lost)",
            voter->config->data);
    else if (status == STATUS_VERSION)
        voter_fail(voter, status, "%s: state.db is of a later version: start that version here",
            voter->config->data);
    else if (status != STATUS_OK)
        fail_on_disk(voter, status, "opening state.db");
    return status == STATUS_OK;
}

static void raft_begin_open(struct voter *voter)
{
    const struct meta_config *config = voter->config;

    if (!store_begin_open(voter))
        return;
    voter->fsm = fsm_create(voter->env->mem, voter->store);
    fsm_plant(voter->fsm, voter->env->bug);
    voter->propose = (struct propose){ .env = voter->env,
        .store = voter->store,
        .fsm = voter->fsm,
        .defaults = { .shard_count = (uint32_t)config->shards,
            .replicas = (uint8_t)config->replicas,
            .ack_quorum = (uint8_t)config->ack_quorum,
            .retention_ms = config->retention_ms,
            .regions = config->regions,
            .queue_count = (uint32_t)config->queues,
            .node_tps = (uint32_t)config->node_tps,
            .rules = scaler_rules(config) } };
    reconcile_init(
        &voter->reconcile, voter->env, &voter->propose, voter->store, config->silence_ms);
    voter->has_reconcile = true;
    voter->scaler = scaler_create(voter->env, &voter->propose, &voter->reconcile, config);
    voter->biller =
        biller_create(voter->env, &voter->propose, &voter->reconcile, config->bill_speed);
    voter->sleep = sleep_create(voter->env, &voter->propose, &voter->reconcile, voter->biller,
        (struct sleep_rules){ config->sleep_after_ms, config->sleep_unlimited });
    voter->watch = watch_create(&(struct watch_options){ .env = voter->env,
        .store = voter->store,
        .ring_bytes = config->watch_ring_bytes,
        .time_ms = cluster_time,
        .leads = voter_leader_leads,
        .is_alone = voter_leader_is_alone,
        .context = voter });
    voter->leading = (struct voter_leading){ .env = voter->env,
        .propose = &voter->propose,
        .reconcile = &voter->reconcile,
        .store = voter->store,
        .cluster = voter->id.identity.cluster,
        .on_failed = leading_on_failed,
        .on_idle = leading_on_idle,
        .context = voter };
    voter->raft = raft_node_create(&(struct raft_node_options){ .env = voter->env,
        .directory = config->data,
        .id = config->voter,
        .address = config->raft,
        .voters = voter->voters,
        .cluster = voter->id.identity.cluster,
        .disk = voter->id.identity.disk,
        .tls = voter->options.tls,
        .bootstrap = voter->is_fresh,
        .applied_index = store_applied_index(voter->store),
        .waiting_limit = (uint32_t)config->waiting_limit,
        .trailing_entries = config->trailing_entries,
        .on_open = on_raft_open,
        .on_ready = on_raft_ready,
        .why_not = voter_leader_why_not,
        .apply_begin = voter_apply_begin,
        .apply = voter_apply,
        .apply_end = voter_apply_end,
        .copy_begin = voter_copy_begin,
        .copy_step = voter_copy_step,
        .copy_end = voter_copy_end,
        .copy_verify = voter_copy_verify,
        .copy_restore = voter_copy_restore,
        .on_state = voter_on_raft_state,
        .on_failed = voter_on_raft_failed,
        .context = voter });
    voter->propose.raft = voter->raft;
    raft_node_open(voter->raft);
}

/* ---- the service ----------------------------------------------------------------------------- */

static void on_peer_gone(const struct tls_peer *peer, void *context)
{
    struct uuid node;

    memcpy(node.bytes, peer->node_uuid, sizeof(node.bytes));
    reconcile_peer_gone(&((struct voter *)context)->reconcile, node);
}

static void listen_begin(struct voter *voter)
{
    struct rpc_server_options options = {
        .env = voter->env, .tls = voter->options.tls, .on_peer_gone = on_peer_gone, .context = voter
    };
    uint32_t holder_pid = 0;
    enum status status = text_parse_address(bytes_from_text(voter->config->listen),
        options.address.host, sizeof(options.address.host), &options.address.port);

    if (status != STATUS_OK) {
        voter_fail(voter, status, "--listen: %s is not host:port", voter->config->listen);
        return;
    }
    memcpy(options.cluster_uuid, voter->id.identity.cluster.bytes, sizeof(options.cluster_uuid));
    status = rpc_server_open(&options, &voter->server, &holder_pid);
    if (status == STATUS_IN_USE && holder_pid != 0)
        voter_fail(voter, status, "--listen: %s is in use by process %u", voter->config->listen,
            holder_pid);
    else if (status != STATUS_OK)
        voter_fail(voter, status, "--listen: %s: %s", voter->config->listen, status_text(status));
    if (status != STATUS_OK) {
        voter->server = NULL;
        return;
    }
    rpc_server_address(voter->server, &voter->address);
    service_register(voter->service, voter->server);
    service_metrics(voter->service, voter->env->metrics);
    if (voter_is_several(voter))
        voter_join_begin(voter);
    voter_serve(voter);
}

/* ---- the whole opening ----------------------------------------------------------------------- */

static void sync_names(struct voter *voter, enum voter_state state)
{
    sm_move(&voter->sm, state);
    voter->has_req = true;
    env_dir_sync(voter->env, &voter->req, voter->config->data, on_req);
}

static void open_wipe_or_raft(struct voter *voter)
{
    if (voter->is_fresh && voter->wiped < ARRAY_COUNT(wiped_names)) {
        if (voter->sm.now != VOTER_WIPING)
            sm_move(&voter->sm, VOTER_WIPING);
        wipe_next(voter);
        return;
    }
    sync_names(voter, VOTER_SYNCING_FOUND);
}

static void open_on_identity(struct voter *voter, enum status status)
{
    if (status == STATUS_NOT_FOUND && voter->config->bootstrap) {
        sm_move(&voter->sm, VOTER_LISTING);
        voter->has_req = true;
        env_dir_list(voter->env, &voter->req, voter->config->data, &voter->list, on_req);
        return;
    }
    if (status != STATUS_OK) {
        identity_fail(voter, status);
        return;
    }
    if (!identity_is_ours(voter))
        return;
    voter->is_fresh = voter->id.identity.incarnation == 0;
    open_wipe_or_raft(voter);
}

/* The directory is ours alone and has space: who does it belong to? */
static void open_on_measured(struct voter *voter)
{
    if (voter->space.free_bytes < SERVICE_STOP_BYTES) {
        voter_fail(voter, STATUS_FULL, "%s: the disk is full: %llu bytes are free, %u are needed",
            voter->config->data, (unsigned long long)voter->space.free_bytes, SERVICE_STOP_BYTES);
        return;
    }
    sm_move(&voter->sm, VOTER_READING_ID);
    voter->has_req = true;
    voter->id.context = voter;
    node_identity_read(&voter->id, voter->env, voter->config->data, on_identity);
}

/* A directory that was made is durable when the one above it is synced. */
static void open_sync_parent(struct voter *voter)
{
    char path[ENV_PATH_BYTES_MAX];
    const char *slash = strrchr(voter->config->data, '/');

    if (slash == NULL)
        (void)text_copy(path, sizeof(path), BYTES_LITERAL("."));
    else if (slash == voter->config->data)
        (void)text_copy(path, sizeof(path), BYTES_LITERAL("/"));
    else
        (void)text_copy(path, sizeof(path),
            bytes_make(voter->config->data, (size_t)(slash - voter->config->data)));
    sm_move(&voter->sm, VOTER_SYNCING_PARENT);
    voter->has_req = true;
    env_dir_sync(voter->env, &voter->req, path, on_req);
}

static void open_lock(struct voter *voter)
{
    char path[ENV_PATH_BYTES_MAX];

    (void)text_format(path, sizeof(path), "%s/LOCK", voter->config->data);
    sm_move(&voter->sm, VOTER_LOCKING);
    voter->has_req = true;
    env_file_open(voter->env, &voter->req, path,
        ENV_FILE_READ | ENV_FILE_WRITE | ENV_FILE_CREATE | ENV_FILE_LOCK, &voter->lock, on_req);
}

void voter_open_begin(struct voter *voter)
{
    voter->has_req = true;
    env_defer(voter->env, &voter->req, on_req);
}

static void open_make_dir(struct voter *voter)
{
    const char *directory = voter->config->data;

    if (raft_voters_parse(bytes_from_text(voter->config->voters), &voter->voters) != STATUS_OK ||
        (voter->voters.count > 0 &&
            raft_voters_find(&voter->voters, voter->config->voter) == NULL)) {
        voter_fail(voter, STATUS_INVALID,
            "--voters: %s is not id@host:port[,id@host:port] with --voter %llu among them",
            voter->config->voters, (unsigned long long)voter->config->voter);
        return;
    }

    if (directory[0] == 0 || strlen(directory) > ENV_PATH_BYTES_MAX - 64) {
        voter_fail(voter, STATUS_INVALID, "--data: names no directory");
        return;
    }
    voter->has_begun = voter->has_req = true;
    env_dir_make(voter->env, &voter->req, directory, on_req);
}

/* A failure that has no better sentence. */
static void open_fail(struct voter *voter, enum status status)
{
    static const char *const doing[VOTER_STATE_COUNT] = {
        [VOTER_MAKING_DIR] = "making the directory",
        [VOTER_LOCKING] = "locking it",
        [VOTER_MEASURING] = "measuring its disk",
        [VOTER_LISTING] = "listing it",
        [VOTER_WRITING_NEW_ID] = "writing node.id",
        [VOTER_WIPING] = "clearing an unfinished start",
        [VOTER_SYNCING_FOUND] = "syncing it",
        [VOTER_SYNCING_DIR] = "syncing it",
        [VOTER_SYNCING_PARENT] = "syncing the directory above it",
        [VOTER_WRITING_ID] = "writing node.id",
    };

    if (voter->sm.now == VOTER_LOCKING && status == STATUS_IN_USE)
        voter_fail(
            voter, status, "%s: another process is using this directory", voter->config->data);
    else
        fail_on_disk(voter, status, doing[voter->sm.now]);
}

/* From the directory on: raft, the name of this start, the service. */
static void open_raft_step(struct voter *voter)
{
    switch ((enum voter_state)voter->sm.now) {
    case VOTER_OPENING_RAFT:
        sync_names(voter, VOTER_SYNCING_DIR);
        return;
    case VOTER_SYNCING_DIR:
        open_sync_parent(voter);
        return;
    case VOTER_SYNCING_PARENT:
        sm_move(&voter->sm, VOTER_WRITING_ID);
        voter->id.identity.incarnation++;
        identity_write(voter);
        return;
    case VOTER_WRITING_ID:
        sm_move(&voter->sm, VOTER_STARTING_RAFT);
        open_start_raft(voter);
        return;
    case VOTER_STARTING_RAFT:
        if (voter_is_several(voter)) {
            listen_begin(voter);
            return;
        }
        sm_move(&voter->sm, VOTER_INTRODUCING);
        voter_join_alone(voter);
        return;
    case VOTER_INTRODUCING:
        listen_begin(voter);
        return;
    case VOTER_FAILED: /* a request that was in flight when raft failed */
        return;
    case VOTER_MAKING_DIR:
    case VOTER_LOCKING:
    case VOTER_MEASURING:
    case VOTER_READING_ID:
    case VOTER_LISTING:
    case VOTER_WRITING_NEW_ID:
    case VOTER_WIPING:
    case VOTER_SYNCING_FOUND:
    case VOTER_SERVING:
    case VOTER_CLOSING:
    case VOTER_STATE_COUNT:
        break;
    }
    ASSERT(false && "stepped after it was open");
}

void voter_open_step(struct voter *voter, enum status status)
{
    bool is_tolerable = (voter->sm.now == VOTER_MAKING_DIR && status == STATUS_EXISTS) ||
                        (voter->sm.now == VOTER_WIPING && status == STATUS_NOT_FOUND) ||
                        voter->sm.now == VOTER_READING_ID;

    if (status != STATUS_OK && !is_tolerable && voter->sm.now != VOTER_FAILED) {
        open_fail(voter, status);
        return;
    }
    if (voter->sm.now == VOTER_MAKING_DIR && !voter->has_begun) {
        open_make_dir(voter);
    } else if (voter->sm.now == VOTER_MAKING_DIR) {
        open_lock(voter);
    } else if (voter->sm.now == VOTER_LOCKING) {
        sm_move(&voter->sm, VOTER_MEASURING);
        voter->has_req = true;
        env_path_space(voter->env, &voter->req, voter->config->data, &voter->space, on_req);
    } else if (voter->sm.now == VOTER_MEASURING) {
        open_on_measured(voter);
    } else if (voter->sm.now == VOTER_READING_ID) {
        open_on_identity(voter, status);
    } else if (voter->sm.now == VOTER_LISTING) {
        if (!list_is_empty(voter))
            return;
        identity_draw(voter);
        voter->is_fresh = true;
        sm_move(&voter->sm, VOTER_WRITING_NEW_ID);
        identity_write(voter);
    } else if (voter->sm.now == VOTER_WRITING_NEW_ID || voter->sm.now == VOTER_WIPING) {
        open_wipe_or_raft(voter);
    } else if (voter->sm.now == VOTER_SYNCING_FOUND) {
        sm_move(&voter->sm, VOTER_OPENING_RAFT);
        raft_begin_open(voter);
    } else {
        open_raft_step(voter);
    }
}
