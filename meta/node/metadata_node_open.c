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
 *   -> serve. One of several registers while it serves: that takes a leader. A
 *   newcomer registers first, and listens when it has caught up */
#include "base/assert.h"
#include "base/text.h"
#include "meta/node/metadata_node_private.h"

static const char *const wiped_names[] = { "raft.db", "raft.db-wal", "raft.db-journal", "head",
    "state.db", "state.db-wal", "state.db-journal", "install.db", "install.db-wal",
    "install.db-journal", "snapshot.db", "snapshot.db-wal", "snapshot.db-journal" };

static void fail_on_disk(struct metadata_node *node, enum status status, const char *what)
{
    metadata_node_fail(
        node, status, "%s: %s failed: %s", node->config->data, what, refusal_of_file(status));
}

static bool may_begin(const struct metadata_node *node)
{
    return node->config->bootstrap || node->config->join[0] != 0;
}

/* Something that the opening waited for has come. */
static void resume(struct metadata_node *node, enum status status)
{
    node->has_req = false;
    if (node->sm.now == NODE_LOCKING && status != STATUS_OK)
        node->lock = NULL;
    if (node->sm.now == NODE_CLOSING)
        metadata_node_close_step(node);
    else
        metadata_node_open_step(node, status);
}

static void on_req(struct env_req *req)
{
    resume(CONTAINER_OF(req, struct metadata_node, req), req->status);
}

/* Enters a state that waits for one request, and gives that. */
static struct env_req *enter(struct metadata_node *node, enum metadata_node_state state)
{
    if (node->sm.now != state)
        sm_move(&node->sm, state);
    node->has_req = true;
    return &node->req;
}

/* ---- node.id --------------------------------------------------------------------------------- */

static void on_identity(struct node_identity_op *op, enum status status)
{
    resume(CONTAINER_OF(op, struct metadata_node, id), status);
}

static void identity_write(struct metadata_node *node, enum metadata_node_state state)
{
    (void)enter(node, state);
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

/* The directory has the uuid that we were told, if any. Else the node has failed. */
static bool is_ours(
    struct metadata_node *node, const char *what, struct uuid found, struct uuid told)
{
    char ours[TEXT_UUID_BYTES], theirs[TEXT_UUID_BYTES];

    if (uuid_is_zero(told) || uuid_equal(found, told))
        return true;
    text_hex(told.bytes, sizeof(told.bytes), false, ours);
    text_hex(found.bytes, sizeof(found.bytes), false, theirs);
    metadata_node_fail(node, STATUS_CONFLICT,
        "%s: this directory belongs to %s %s, not to %s: node.id and the certificate node.pem "
        "disagree. Check --data and --tls, and put this node's own files back." REFUSAL_VOTER,
        node->config->data, what, theirs, ours);
    return false;
}

static bool identity_is_ours(struct metadata_node *node)
{
    const struct node_identity *id = &node->id.identity;

    if (id->role == META_ROLE_META)
        return is_ours(node, "cluster", id->cluster, node->options.cluster) &&
               is_ours(node, "node", id->node, node->options.node);
    metadata_node_fail(node, STATUS_CONFLICT,
        "%s: this directory belongs to a %s node, not to a metadata node, according to node.id. "
        "Check "
        "--data, and put this node's own files back." REFUSAL_VOTER,
        node->config->data, id->role == META_ROLE_STORAGE ? "storage" : "compute");
    return false;
}

static void identity_fail(struct metadata_node *node, enum status status)
{
    const char *directory = node->config->data;

    if (status == STATUS_NOT_FOUND)
        metadata_node_fail(node, status,
            "%s: no metadata node is here. Create a cluster's first node with --bootstrap, or add "
            "a node with --join. If a voter ran here before, node.id and its data are missing: "
            "do not use --bootstrap, and check that the disk is mounted." REFUSAL_VOTER,
            directory);
    else if (status == STATUS_VERSION)
        metadata_node_fail(node, status,
            "%s: node.id is of a later version of TideMQ: start that version here", directory);
    else if (status == STATUS_CORRUPT)
        metadata_node_fail(node, status, "%s: node.id is damaged." REFUSAL_VOTER, directory);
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
            strcmp(name, SEAL_FILE_NAME) != 0 && strcmp(name, "node.id.new") != 0 &&
            strcmp(name, "tls") != 0 && strcmp(name, "operator") != 0 &&
            strcmp(name, "node.conf") != 0) {
            is_empty = false;
            metadata_node_fail(node, STATUS_CONFLICT,
                "%s: has %s but no node.id. A new node needs an empty directory. If a voter ran "
                "here before, its node.id was deleted." REFUSAL_VOTER,
                node->config->data, name);
        }
    }
    for (uint32_t i = 0; i < node->list.count; i++)
        mem_free(node->env->mem, node->list.names[i]);
    mem_free(node->env->mem, node->list.names);
    node->list = (struct env_dir_list){ NULL, 0 };
    return is_empty;
}

/* ---- state.db and raft ----------------------------------------------------------------------- */

void metadata_node_open_on_raft(void *context, enum status status, const char *reason)
{
    struct metadata_node *node = (struct metadata_node *)context;

    if (node->sm.now != NODE_OPENING_RAFT)
        return;
    if (status == STATUS_OK)
        metadata_node_open_step(node, STATUS_OK);
    else if (status == STATUS_FULL)
        fail_on_disk(node, status, "writing raft.db");
    else
        metadata_node_fail(node, status, "%s: %s", node->config->data, reason);
}

void metadata_node_open_on_ready(void *context)
{
    struct metadata_node *node = (struct metadata_node *)context;

    if (node->sm.now == NODE_STARTING_RAFT)
        metadata_node_open_step(node, STATUS_OK);
}

static void open_start_raft(struct metadata_node *node)
{
    struct raft_node *raft = node->raft;
    const struct raft_voters *members = raft_node_members(raft);
    const struct raft_voter *us = raft_voters_of_disk(members, node->id.identity.disk);
    bool has_id = raft_node_status(raft).id != 0;
    uint32_t holder_pid = 0;

    node->is_alone = has_id && members->count == 1;
    enum status status = raft_node_start(raft, node->id.identity.incarnation, &holder_pid);
    if (status == STATUS_IN_USE && holder_pid != 0)
        metadata_node_fail(node, status, "--raft: %s is in use by process %u. " REFUSAL_PORT_IN_USE,
            node->config->raft, holder_pid);
    else if (status != STATUS_OK)
        metadata_node_fail(
            node, status, "--raft: %s: %s", node->config->raft, refusal_of_port(status));
    if (node->sm.now != NODE_STARTING_RAFT)
        return;
    voters_start(&node->voters);
    if (metadata_node_is_several(node)) /* voters ask each other: a leader, in the end */
        service_register(node, raft_node_server(raft));
    if (!has_id || (us != NULL && us->is_standby))
        metadata_node_register_begin(node);
}

static bool on_cluster_row(void *context, const struct meta_row *row)
{
    *(struct uuid *)context = row->cluster.uuid;
    return true;
}

/* CONFLICT: state.db is whole, but it is the state of another cluster. */
static MUST_USE enum status state_check_cluster(struct metadata_node *node)
{
    struct uuid cluster = node->id.identity.cluster;

    TRY(store_all(node->store, META_TABLE_CLUSTER, on_cluster_row, &cluster));
    return uuid_equal(cluster, node->id.identity.cluster) ? STATUS_OK : STATUS_CONFLICT;
}

static void open_state_and_raft(struct metadata_node *node)
{
    char path[ENV_PATH_BYTES_MAX];

    (void)text_format(path, sizeof(path), "%s/state.db", node->config->data);
    struct store_options store = {
        .mem = node->env->mem, .vfs = env_sql_vfs(node->env), .path = path
    };
    enum status status = store_open(&store, &node->store);
    if (status == STATUS_OK && store_format(node->store) > FORMAT_READ(node->env))
        status = STATUS_VERSION;
    if (status == STATUS_OK)
        status = state_check_cluster(node);
    if (status == STATUS_OK)
        status = service_revoke_all(node);
    if (status == STATUS_CORRUPT)
        metadata_node_fail(node, status,
            "%s: state.db is damaged, or does not match state.db-wal." REFUSAL_VOTER,
            node->config->data);
    else if (status == STATUS_CONFLICT)
        metadata_node_fail(node, status,
            "%s: state.db belongs to another cluster. Put this node's own file back." REFUSAL_VOTER,
            node->config->data);
    else if (status == STATUS_VERSION)
        metadata_node_fail(node, status,
            "%s: state.db is of a later version: start that version here", node->config->data);
    else if (status != STATUS_OK)
        fail_on_disk(node, status, "opening state.db or state.db-wal");
    if (status != STATUS_OK)
        return;
    metadata_node_assemble(node);
    raft_node_open(node->raft);
}

/* ---- the service ----------------------------------------------------------------------------- */

static void on_peer_gone(const struct tls_peer *peer, void *context)
{
    struct metadata_node *node = (struct metadata_node *)context;
    struct uuid uuid;

    /* A voter may go on by the Raft port, and renews less often. DIR/operator has its id. */
    if (peer->role == TLS_ROLE_META || peer->role == TLS_ROLE_OPERATOR)
        return;
    memcpy(uuid.bytes, peer->node_uuid, sizeof(uuid.bytes));
    lease_suspect(&node->reconcile.lease, uuid, env_now_ns(node->env));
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
    options.admits_newcomers = true;
    memcpy(options.cluster_uuid, node->id.identity.cluster.bytes, sizeof(options.cluster_uuid));
    status = rpc_server_open(&options, &node->server, &holder_pid);
    if (status == STATUS_IN_USE && holder_pid != 0)
        metadata_node_fail(node, status,
            "--listen: %s is in use by process %u. " REFUSAL_PORT_IN_USE, node->config->listen,
            holder_pid);
    else if (status != STATUS_OK)
        metadata_node_fail(
            node, status, "--listen: %s: %s", node->config->listen, refusal_of_port(status));
    if (status != STATUS_OK) {
        node->server = NULL;
        return;
    }
    rpc_server_address(node->server, &node->address);
    service_register(node, node->server);
    if (metadata_node_is_several(node))
        metadata_node_register_begin(node);
    metadata_node_serve(node);
}

/* ---- the whole opening ----------------------------------------------------------------------- */

/* What an unfinished start has left goes, name by name; then the directory is synced. */
static void open_wipe(struct metadata_node *node)
{
    char path[ENV_PATH_BYTES_MAX];

    if (!node->is_fresh || node->wiped == ARRAY_COUNT(wiped_names)) {
        env_dir_sync(node->env, enter(node, NODE_SYNCING_FOUND), node->config->data, on_req);
        return;
    }
    (void)text_format(path, sizeof(path), "%s/%s", node->config->data, wiped_names[node->wiped++]);
    env_path_unlink(node->env, enter(node, NODE_WIPING), path, on_req);
}

static void open_lock(struct metadata_node *node)
{
    char path[ENV_PATH_BYTES_MAX];

    (void)text_format(path, sizeof(path), "%s/LOCK", node->config->data);
    env_file_open(node->env, enter(node, NODE_LOCKING), path,
        ENV_FILE_READ | ENV_FILE_WRITE | ENV_FILE_CREATE | ENV_FILE_LOCK, &node->lock, on_req);
}

static void open_on_identity(struct metadata_node *node, enum status status)
{
    if (status == STATUS_NOT_FOUND) {
        env_dir_list(node->env, enter(node, NODE_LISTING), node->config->data, &node->list, on_req);
        return;
    }
    if (status != STATUS_OK) {
        identity_fail(node, status);
        return;
    }
    if (!identity_is_ours(node))
        return;
    node->is_fresh = node->id.identity.incarnation == 0;
    if (node->is_fresh && !may_begin(node) &&
        node->places.count < 2) /* it may have been a newcomer */
        identity_fail(node, STATUS_NOT_FOUND);
    else
        open_wipe(node);
}

/* The directory is ours alone and has space: who does it belong to? */
static void open_on_measured(struct metadata_node *node)
{
    if (node->disk.free_bytes < NODE_DISK_STOP_BYTES) {
        metadata_node_fail(node, STATUS_FULL,
            "%s: the disk is full: %llu bytes are free, %u are needed. Free some space",
            node->config->data, (unsigned long long)node->disk.free_bytes, NODE_DISK_STOP_BYTES);
        return;
    }
    (void)enter(node, NODE_READING_ID);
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
    env_dir_sync(node->env, enter(node, NODE_SYNCING_PARENT), path, on_req);
}

void metadata_node_open_begin(struct metadata_node *node)
{
    env_defer(node->env, enter(node, NODE_CREATED), on_req);
}

static void open_make_dir(struct metadata_node *node)
{
    const char *directory = node->config->data;

    if (!metadata_node_address_read(node))
        return;
    if (directory[0] == 0 || strlen(directory) > ENV_PATH_BYTES_MAX - 64) {
        metadata_node_fail(node, STATUS_INVALID, "--data: names no directory");
        return;
    }
    env_dir_make(node->env, enter(node, NODE_MAKING_DIR), directory, on_req);
}

/* A failure that has no better sentence. */
static void open_fail(struct metadata_node *node, enum status status)
{
    static const char *const doing[NODE_STATE_COUNT] = {
        [NODE_MAKING_DIR] = "making the directory",
        [NODE_LOCKING] = "opening the file LOCK",
        [NODE_MEASURING] = "measuring its disk",
        [NODE_LISTING] = "listing it",
        [NODE_WRITING_NEW_ID] = "writing node.id",
        [NODE_WIPING] = "removing the files of an interrupted first start",
        [NODE_SYNCING_FOUND] = "syncing it",
        [NODE_SYNCING_DIR] = "syncing it",
        [NODE_SYNCING_PARENT] = "syncing its parent directory",
        [NODE_WRITING_ID] = "writing node.id",
    };

    if (node->sm.now == NODE_LOCKING && status == STATUS_IN_USE)
        metadata_node_fail(node, status,
            "%s: another process is using this directory. Stop it, or check --data",
            node->config->data);
    else
        fail_on_disk(node, status, doing[node->sm.now]);
}

void metadata_node_open_step(struct metadata_node *node, enum status status)
{
    unsigned done = node->sm.now;
    bool is_tolerable = (done == NODE_MAKING_DIR && status == STATUS_EXISTS) ||
                        (done == NODE_WIPING && status == STATUS_NOT_FOUND) ||
                        done == NODE_READING_ID;

    if (done == NODE_FAILED) /* a request that was in flight when Raft failed */
        return;
    if (status != STATUS_OK && !is_tolerable) {
        open_fail(node, status);
    } else if (done == NODE_CREATED) {
        open_make_dir(node);
    } else if (done == NODE_MAKING_DIR) {
        open_lock(node);
    } else if (done == NODE_LOCKING) {
        env_path_space(
            node->env, enter(node, NODE_MEASURING), node->config->data, &node->disk, on_req);
    } else if (done == NODE_MEASURING) {
        open_on_measured(node);
    } else if (done == NODE_READING_ID) {
        open_on_identity(node, status);
    } else if (done == NODE_LISTING) {
        if (!list_is_empty(node))
            return;
        if (!may_begin(node)) {
            identity_fail(node, STATUS_NOT_FOUND);
            return;
        }
        identity_draw(node);
        node->is_fresh = true;
        identity_write(node, NODE_WRITING_NEW_ID);
    } else if (done == NODE_WRITING_NEW_ID || done == NODE_WIPING) {
        open_wipe(node);
    } else if (done == NODE_SYNCING_FOUND) {
        sm_move(&node->sm, NODE_OPENING_RAFT);
        open_state_and_raft(node);
    } else if (done == NODE_OPENING_RAFT) {
        env_dir_sync(node->env, enter(node, NODE_SYNCING_DIR), node->config->data, on_req);
    } else if (done == NODE_SYNCING_DIR) {
        open_sync_parent(node);
    } else if (done == NODE_SYNCING_PARENT) {
        node->id.identity.incarnation++;
        identity_write(node, NODE_WRITING_ID);
    } else if (done == NODE_WRITING_ID) {
        sm_move(&node->sm, NODE_STARTING_RAFT);
        open_start_raft(node);
    } else if (done == NODE_STARTING_RAFT && !metadata_node_is_several(node)) {
        sm_move(&node->sm, NODE_REGISTERING);
        metadata_node_register_alone(node);
    } else {
        ASSERT(done == NODE_STARTING_RAFT || done == NODE_REGISTERING);
        listen_begin(node);
    }
}
