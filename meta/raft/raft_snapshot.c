/* See raft_snapshot.h. Here: the leader's side. The follower's is raft_install.c. */
#include "meta/raft/raft_snapshot.h"

#include "base/assert.h"
#include "base/text.h"

#define KEEP_NS     10000000000ull /* a copy that somebody fetches is not replaced */
#define FETCHES_MAX 8

enum making { IDLE, CLEARING, COPYING, OPENING_FILE, MEASURING, READY, CLOSING_FILE };

struct fetch {
    struct raft_snapshots *snapshot;
    struct rpc_request *request;
    struct env_req req;
    uint8_t bytes[RAFT_INSTALL_CHUNK_BYTES];
};

struct raft_snapshots {
    struct raft_node *node;
    struct env *env;
    enum making making;
    bool is_stopped;
    bool has_req;
    bool is_copy_ended; /* COPYING: by us, before its time */
    struct env_req req;
    unsigned cleared;
    char path[ENV_PATH_BYTES_MAX];
    struct env_file *file;
    struct raft_record_snapshot record;
    uint8_t configuration[RAFT_CONFIGURATION_BYTES];
    struct raft_ticket ticket;
    uint64_t fetched_at_ns;
    uint32_t fetch_count;
    struct raft_message wanted[RAFT_VOTERS_MAX]; /* wait for the copy; server_id 0: none */
};

static void make_step(struct raft_snapshots *snapshot, enum status status);

static void on_req(struct env_req *req)
{
    struct raft_snapshots *snapshot = CONTAINER_OF(req, struct raft_snapshots, req);

    snapshot->has_req = false;
    make_step(snapshot, req->status);
}

/* Enters a state that waits for one request, and gives that. */
static struct env_req *enter(struct raft_snapshots *snapshot, enum making making)
{
    ASSERT(!snapshot->has_req);
    snapshot->has_req = true;
    snapshot->making = making;
    return &snapshot->req;
}

/* ---- sending --------------------------------------------------------------------------------- */

/* Good for a voter that the core believes to be behind `index`: it goes on from the log we have. */
static bool is_good(const struct raft_snapshots *snapshot, uint64_t index)
{
    return snapshot->making == READY && snapshot->record.index >= index &&
           snapshot->record.index + 1 >= raft_log_first(&snapshot->node->log);
}

static void wanted_send(struct raft_snapshots *snapshot)
{
    struct raft_node *node = snapshot->node;

    for (unsigned i = 0; i < RAFT_VOTERS_MAX; i++) {
        struct raft_message *wanted = &snapshot->wanted[i];

        if (wanted->server_id != 0 && node->is_leader &&
            wanted->install_snapshot.term == raft_current_term(&node->raft))
            raft_peers_stage(node->peers, wanted, &node->log, &snapshot->record, &snapshot->ticket);
        wanted->server_id = 0;
    }
    if (!node->is_voting)
        raft_peers_release(node->peers);
}

static void make_begin(struct raft_snapshots *snapshot)
{
    snapshot->cleared = 0;
    if (snapshot->making == READY) {
        env_file_close(snapshot->env, enter(snapshot, CLOSING_FILE), snapshot->file, on_req);
        return;
    }
    ASSERT(snapshot->making == IDLE);
    snapshot->making = CLEARING;
    make_step(snapshot, STATUS_OK);
}

void raft_snapshot_send(struct raft_snapshots *snapshot, const struct raft_message *message)
{
    struct raft_node *node = snapshot->node;
    const struct raft_voter *voter = raft_voters_find(&node->voters, message->server_id);
    bool is_kept = env_now_ns(snapshot->env) < snapshot->fetched_at_ns + KEEP_NS;

    if (voter == NULL || snapshot->is_stopped)
        return;
    if (is_good(snapshot, message->install_snapshot.last_index)) {
        raft_peers_stage(node->peers, message, &node->log, &snapshot->record, &snapshot->ticket);
        return;
    }
    struct raft_message *wanted = &snapshot->wanted[voter - node->voters.list];
    *wanted = *message;
    wanted->server_address = NULL;
    if (snapshot->making == IDLE ||
        (snapshot->making == READY && !is_kept && snapshot->fetch_count == 0))
        make_begin(snapshot);
}

/* ---- making ---------------------------------------------------------------------------------- */

static void make_fail(struct raft_snapshots *snapshot, enum status status)
{
    LOG_EVENT(snapshot->env, LOG_WARN, "snapshot.failed", "status=%s", status_name(status));
    memset(snapshot->wanted, 0, sizeof(snapshot->wanted)); /* the core asks again */
    snapshot->making = IDLE;
}

void raft_snapshot_unlink(
    struct env *env, struct env_req *req, const char *path, unsigned number, env_cb done)
{
    static const char *const ends[RAFT_SNAPSHOT_FILES] = { "", "-wal", "-journal" };
    char name[ENV_PATH_BYTES_MAX + 16];

    (void)text_format(name, sizeof(name), "%s%s", path, ends[number]);
    env_path_unlink(env, req, name, done);
}

/* Some pages; what the copy holds is known at its end, and the log still has that entry. */
static void copy_some(struct raft_snapshots *snapshot)
{
    struct raft_node *node = snapshot->node;
    struct raft_node_copy copied;
    bool is_done = false;
    enum status status = STATUS_AGAIN;

    if (snapshot->is_copy_ended) { /* another state has come in place of the one that was copied */
        make_fail(snapshot, status);
        return;
    }
    status = node->options.copy_step(node->options.context, &is_done, &copied);
    if (status == STATUS_OK && !is_done) {
        env_defer(snapshot->env, enter(snapshot, COPYING), on_req);
        return;
    }
    node->options.copy_end(node->options.context);
    if (status == STATUS_OK && (raft_node_mark(node, copied.index).index == 0 ||
                                   copied.index < node->log.snapshot.index || node->is_installing))
        status = STATUS_AGAIN;
    if (status != STATUS_OK) {
        make_fail(snapshot, status);
        return;
    }
    uint64_t members_index;
    struct bytes members = raft_members_at(node, copied.index, &members_index);
    memcpy(snapshot->configuration, members.base, members.size_bytes);
    snapshot->record = (struct raft_record_snapshot){ .index = copied.index,
        .term = raft_node_mark(node, copied.index).term,
        .configuration_index = members_index,
        .configuration = bytes_make(snapshot->configuration, members.size_bytes) };
    snapshot->ticket = (struct raft_ticket){ .chain = raft_log_chain(&node->log, copied.index),
        .state_hash = copied.hash };
    env_file_open(snapshot->env, enter(snapshot, OPENING_FILE), snapshot->path, ENV_FILE_READ,
        &snapshot->file, on_req);
}

static void copy_begin(struct raft_snapshots *snapshot)
{
    struct raft_node *node = snapshot->node;
    enum status status = node->options.copy_begin(node->options.context, snapshot->path);

    if (status != STATUS_OK) {
        make_fail(snapshot, status);
        return;
    }
    snapshot->making = COPYING;
    snapshot->is_copy_ended = false;
    copy_some(snapshot);
}

/* What is going on ends here; a file that is open is closed first. */
static void stop_step(struct raft_snapshots *snapshot, enum status status)
{
    bool is_open = snapshot->making == MEASURING || snapshot->making == READY ||
                   (snapshot->making == OPENING_FILE && status == STATUS_OK);

    if (snapshot->making == COPYING && !snapshot->is_copy_ended)
        snapshot->node->options.copy_end(snapshot->node->options.context);
    if (is_open) {
        env_file_close(snapshot->env, enter(snapshot, CLOSING_FILE), snapshot->file, on_req);
        return;
    }
    snapshot->making = IDLE;
    raft_node_turn(snapshot->node);
}

static void made(struct raft_snapshots *snapshot)
{
    snapshot->ticket.size_bytes = snapshot->req.result;
    snapshot->making = READY;
    LOG_EVENT(snapshot->env, LOG_INFO, "snapshot.made", "index=%llu bytes=%llu",
        (unsigned long long)snapshot->record.index,
        (unsigned long long)snapshot->ticket.size_bytes);
    wanted_send(snapshot);
}

static void make_step(struct raft_snapshots *snapshot, enum status status)
{
    bool is_tolerable = snapshot->making == CLEARING && status == STATUS_NOT_FOUND;

    if (snapshot->is_stopped) {
        stop_step(snapshot, status);
        return;
    }
    if (status != STATUS_OK && !is_tolerable) {
        make_fail(snapshot, status);
        return;
    }
    if (snapshot->making == CLOSING_FILE)
        snapshot->making = CLEARING;
    switch (snapshot->making) {
    case CLEARING:
        if (snapshot->cleared < RAFT_SNAPSHOT_FILES)
            raft_snapshot_unlink(snapshot->env, enter(snapshot, CLEARING), snapshot->path,
                snapshot->cleared++, on_req);
        else
            copy_begin(snapshot);
        return;
    case COPYING:
        copy_some(snapshot);
        return;
    case OPENING_FILE:
        env_file_size(snapshot->env, enter(snapshot, MEASURING), snapshot->file, on_req);
        return;
    case MEASURING:
        made(snapshot);
        return;
    case IDLE:
    case READY:
    case CLOSING_FILE:
        break;
    }
    ASSERT(false && "nothing was asked for");
}

/* ---- serving --------------------------------------------------------------------------------- */

static void fetch_on_read(struct env_req *req)
{
    struct fetch *fetch = CONTAINER_OF(req, struct fetch, req);
    struct raft_snapshots *snapshot = fetch->snapshot;

    snapshot->fetch_count--;
    snapshot->fetched_at_ns = env_now_ns(snapshot->env);
    rpc_request_answer(fetch->request, req->status,
        req->status == STATUS_OK ? bytes_make(fetch->bytes, req->result) : BYTES_NONE);
    mem_free(snapshot->env->mem, fetch);
    if (snapshot->is_stopped && snapshot->fetch_count == 0)
        stop_step(snapshot, STATUS_OK);
}

void raft_snapshot_on_fetch(struct rpc_request *request, void *context)
{
    struct raft_snapshots *snapshot = ((struct raft_node *)context)->snapshot;
    struct reader in = { request->payload };
    uint64_t index, offset;

    if (reader_u64_le(&in, &index) != STATUS_OK || reader_u64_le(&in, &offset) != STATUS_OK ||
        reader_left(&in) != 0) {
        rpc_request_answer(request, STATUS_INVALID, BYTES_NONE);
        return;
    }
    if (snapshot->is_stopped || snapshot->making != READY || snapshot->record.index != index ||
        offset >= snapshot->ticket.size_bytes) {
        rpc_request_answer(request, STATUS_NOT_FOUND, BYTES_NONE);
        return;
    }
    if (snapshot->fetch_count == FETCHES_MAX) {
        rpc_request_answer(request, STATUS_OVERLOAD, BYTES_NONE);
        return;
    }
    struct fetch *fetch = (struct fetch *)mem_alloc(snapshot->env->mem, sizeof(*fetch));
    fetch->snapshot = snapshot;
    fetch->request = request;
    snapshot->fetch_count++;
    env_file_read(snapshot->env, &fetch->req, snapshot->file, fetch->bytes, sizeof(fetch->bytes),
        offset, fetch_on_read);
}

/* ---- installing, life ------------------------------------------------------------------------ */

void raft_snapshot_written(struct raft_snapshots *snapshot)
{
    if (snapshot->making == COPYING && !snapshot->is_copy_ended) {
        snapshot->node->options.copy_end(snapshot->node->options.context);
        snapshot->is_copy_ended = true;
    }
    raft_install_written(snapshot->node->install);
}

struct raft_snapshots *raft_snapshot_create(struct raft_node *node)
{
    struct raft_snapshots *snapshot =
        (struct raft_snapshots *)mem_alloc(node->env->mem, sizeof(*snapshot));

    snapshot->node = node;
    snapshot->env = node->env;
    bool fits = text_format(
        snapshot->path, sizeof(snapshot->path), "%s/snapshot.db", node->options.directory);
    ASSERT(fits); /* the directory's length was checked by the node */
    return snapshot;
}

void raft_snapshot_destroy(struct raft_snapshots *snapshot)
{
    ASSERT(raft_snapshot_is_idle(snapshot));
    mem_free(snapshot->env->mem, snapshot);
}

void raft_snapshot_stop(struct raft_snapshots *snapshot)
{
    if (snapshot->is_stopped)
        return;
    snapshot->is_stopped = true;
    raft_install_stop(snapshot->node->install);
    if (snapshot->making == READY && snapshot->fetch_count == 0)
        stop_step(snapshot, STATUS_OK);
}

bool raft_snapshot_is_idle(const struct raft_snapshots *snapshot)
{
    return !snapshot->has_req && snapshot->fetch_count == 0 &&
           raft_install_is_idle(snapshot->node->install) && snapshot->making == IDLE;
}
