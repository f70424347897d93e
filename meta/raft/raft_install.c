/* See raft_snapshot.h. Here: the follower's side. */
#include "meta/raft/raft_snapshot.h"

#include "base/assert.h"
#include "base/text.h"

#define FETCH_MS     1000
#define AGAIN_MS     100
#define ATTEMPTS_MAX 30 /* in a row, for one chunk */

enum installing {
    NOTHING,
    CLEARING,
    MAKING,
    FETCHING,
    WRITING_CHUNK,
    SYNCING,
    SHUTTING,
    NAMING,
    WRITING
};

struct raft_install {
    struct raft_node *node;
    struct env *env;
    enum installing installing;
    bool is_stopped;
    bool is_giving_up; /* the file is closed, then the core starts again */
    bool has_req, has_call;
    struct env_req req;
    struct env_timer timer;
    struct rpc_call call;
    unsigned cleared, attempts;
    char path[ENV_PATH_BYTES_MAX];
    struct env_file *file;
    uint64_t from_id; /* who has it */
    struct raft_record_snapshot record;
    uint8_t configuration[RAFT_CONFIGURATION_BYTES];
    struct raft_ticket ticket;
    uint64_t offset;
    size_t chunk_bytes;
    uint8_t chunk[RAFT_INSTALL_CHUNK_BYTES];
};

static void step(struct raft_install *install, enum status status);
static void fetch(struct raft_install *install);

static void on_req(struct env_req *req)
{
    struct raft_install *install = CONTAINER_OF(req, struct raft_install, req);

    install->has_req = false;
    step(install, req->status);
}

/* Enters a state that waits for one request, and gives that. */
static struct env_req *enter(struct raft_install *install, enum installing installing)
{
    ASSERT(!install->has_req);
    install->has_req = true;
    install->installing = installing;
    return &install->req;
}

/* ---- the end of it --------------------------------------------------------------------------- */

/* Nothing of ours has changed: the core forgets that it was to be another. */
static void give_up_end(struct raft_install *install)
{
    struct raft_node *node = install->node;

    install->installing = NOTHING;
    install->is_giving_up = false;
    if (install->is_stopped || node->phase != RUNNING) {
        raft_node_turn(node);
        return;
    }
    raft_node_restart(node);
}

static void give_up(struct raft_install *install, enum status status)
{
    LOG_EVENT(install->env, LOG_WARN, "snapshot.given_up", "index=%llu offset=%llu status=%s",
        (unsigned long long)install->record.index, (unsigned long long)install->offset,
        status_name(status));
    install->is_giving_up = true;
    env_timer_stop(install->env, &install->timer);
    if (install->file != NULL) {
        env_file_close(install->env, enter(install, SHUTTING), install->file, on_req);
        install->file = NULL;
        return;
    }
    give_up_end(install);
}

/* install.db is durable: does it hold what the ticket says? Then our log may go. */
static void prove(struct raft_install *install)
{
    struct raft_node *node = install->node;
    struct raft_node_copy found;
    enum status status = node->options.copy_verify(node->options.context, install->path, &found);

    if (status == STATUS_OK &&
        (found.index != install->record.index || found.hash != install->ticket.state_hash))
        status = STATUS_CORRUPT;
    if (status != STATUS_OK) {
        give_up(install, status);
        return;
    }
    install->installing = WRITING;
    raft_log_install(&node->log, &install->record, install->ticket.chain);
    raft_log_flush(&node->log);
}

void raft_install_written(struct raft_install *install)
{
    struct raft_node *node = install->node;

    ASSERT(install->installing == WRITING);
    enum status status =
        node->options.copy_restore(node->options.context, install->path, install->record.index);
    if (status != STATUS_OK) {
        install->installing = NOTHING;
        raft_node_fail(node, status, "the snapshot that was fetched could not be put in place");
        return;
    }
    LOG_EVENT(node->env, LOG_INFO, "snapshot.installed", "index=%llu bytes=%llu",
        (unsigned long long)install->record.index, (unsigned long long)install->ticket.size_bytes);
    node->applied_index = install->record.index;
    node->conf_seen = install->record.index;
    node->is_installing = false;
    node->install_count++;
    install->installing = NOTHING;
    if (!raft_node_remember(
            node, install->record.configuration_index, install->record.configuration))
        return;
    if (!raft_members_follow(node))
        return;
    struct raft_event event = { .type = RAFT_PERSISTED_SNAPSHOT };
    if (!raft_node_metadata(node, &install->record, &event.persisted_snapshot.metadata))
        return;
    event.persisted_snapshot.last = true;
    raft_node_step(node, &event);
    raft_node_turn(node);
}

/* ---- fetching -------------------------------------------------------------------------------- */

static void fetch_on_timer(struct env_timer *timer)
{
    fetch(CONTAINER_OF(timer, struct raft_install, timer));
}

static void fetch_on_done(struct rpc_call *call)
{
    struct raft_install *install = CONTAINER_OF(call, struct raft_install, call);
    uint64_t left = install->ticket.size_bytes - install->offset;

    install->has_call = false;
    if (install->is_stopped || install->node->phase != RUNNING) {
        give_up(install, STATUS_CANCELLED);
        return;
    }
    bool is_chunk = call->status == STATUS_OK && call->answer.size_bytes > 0 &&
                    call->answer.size_bytes <= RAFT_INSTALL_CHUNK_BYTES &&
                    call->answer.size_bytes <= left;
    if (!is_chunk) {
        bool is_gone =
            status_class(call->status) == STATUS_CLASS_FINAL || call->status == STATUS_OK;

        if (is_gone || ++install->attempts == ATTEMPTS_MAX)
            give_up(install, call->status == STATUS_OK ? STATUS_CORRUPT : call->status);
        else
            env_timer_after_ms(install->env, &install->timer, AGAIN_MS, fetch_on_timer);
        return;
    }
    install->attempts = 0;
    install->chunk_bytes = call->answer.size_bytes;
    memcpy(install->chunk, call->answer.base, call->answer.size_bytes);
    env_file_write(install->env, enter(install, WRITING_CHUNK), install->file, install->chunk,
        install->chunk_bytes, install->offset, on_req);
}

static void fetch(struct raft_install *install)
{
    struct raft_node *node = install->node;
    struct rpc_client *client = raft_peers_client(node->peers, install->from_id);
    uint8_t bytes[16];
    struct writer out = writer_make(bytes, sizeof(bytes));

    install->installing = FETCHING;
    if (client == NULL) {
        give_up(install, STATUS_UNAVAILABLE);
        return;
    }
    writer_u64_le(&out, install->record.index);
    writer_u64_le(&out, install->offset);
    install->has_call = true;
    install->call = (struct rpc_call){ .method = RAFT_METHOD_FETCH,
        .payload = writer_slice(&out),
        .deadline_ns = env_now_ns(node->env) + (uint64_t)FETCH_MS * 1000000u,
        .done = fetch_on_done };
    rpc_client_call(client, &install->call);
}

/* ---- steps ----------------------------------------------------------------------------------- */

static void step_on(struct raft_install *install)
{
    switch (install->installing) {
    case CLEARING:
        if (install->cleared < RAFT_SNAPSHOT_FILES)
            raft_snapshot_unlink(
                install->env, enter(install, CLEARING), install->path, install->cleared++, on_req);
        else
            env_file_open(install->env, enter(install, MAKING), install->path,
                ENV_FILE_READ | ENV_FILE_WRITE | ENV_FILE_CREATE, &install->file, on_req);
        return;
    case MAKING:
        fetch(install);
        return;
    case WRITING_CHUNK:
        install->offset += install->chunk_bytes;
        if (install->offset < install->ticket.size_bytes) {
            fetch(install);
            return;
        }
        env_file_sync(install->env, enter(install, SYNCING), install->file, on_req);
        return;
    case SYNCING:
        env_file_close(install->env, enter(install, SHUTTING), install->file, on_req);
        install->file = NULL;
        return;
    case SHUTTING:
        env_dir_sync(
            install->env, enter(install, NAMING), install->node->options.directory, on_req);
        return;
    case NAMING:
        prove(install);
        return;
    case NOTHING:
    case FETCHING:
    case WRITING:
        break;
    }
    ASSERT(false && "nothing was asked for");
}

static void step(struct raft_install *install, enum status status)
{
    bool is_tolerable = install->installing == CLEARING && status == STATUS_NOT_FOUND;

    if (install->installing == MAKING && status != STATUS_OK)
        install->file = NULL;
    if (install->is_giving_up)
        give_up_end(install);
    else if (install->is_stopped || install->node->phase != RUNNING)
        give_up(install, STATUS_CANCELLED);
    else if (status != STATUS_OK && !is_tolerable)
        give_up(install, status);
    else
        step_on(install);
}

void raft_install_begin(struct raft_install *install, struct raft_update *update)
{
    struct raft_node *node = install->node;
    struct raft_snapshot_metadata *metadata = &update->snapshot.metadata;
    struct raft_buffer encoded;

    ASSERT(install->installing == NOTHING);
    ASSERT(update->snapshot.chunk.len == sizeof(install->ticket));
    memcpy(&install->ticket, update->snapshot.chunk.base, sizeof(install->ticket));
    raft_node_heap_enter(node);
    int code = raft_configuration_encode(&metadata->configuration, &encoded);
    ASSERT(code == 0);
    ASSERT(encoded.len <= sizeof(install->configuration));
    memcpy(install->configuration, encoded.base, encoded.len);
    install->record = (struct raft_record_snapshot){ .index = metadata->index,
        .term = metadata->term,
        .configuration_index = metadata->configuration_index,
        .configuration = bytes_make(install->configuration, encoded.len) };
    raft_free(encoded.base);
    raft_free(update->snapshot.chunk.base);
    raft_configuration_close(&metadata->configuration);
    raft_node_heap_leave();
    install->from_id = node->receiving_from;
    install->offset = 0;
    install->cleared = install->attempts = 0;
    install->installing = CLEARING;
    LOG_EVENT(node->env, LOG_INFO, "snapshot.fetching", "index=%llu bytes=%llu from=%llu",
        (unsigned long long)install->record.index, (unsigned long long)install->ticket.size_bytes,
        (unsigned long long)install->from_id);
    step_on(install);
}

struct raft_install *raft_install_create(struct raft_node *node)
{
    struct raft_install *install =
        (struct raft_install *)mem_alloc(node->env->mem, sizeof(*install));

    install->node = node;
    install->env = node->env;
    bool fits = text_format(
        install->path, sizeof(install->path), "%s/" RAFT_INSTALL_NAME, node->options.directory);
    ASSERT(fits); /* the directory's length was checked by the node */
    return install;
}

void raft_install_destroy(struct raft_install *install)
{
    ASSERT(raft_install_is_idle(install));
    mem_free(install->env->mem, install);
}

/* Calls and requests that are in flight come back and give up. */
void raft_install_stop(struct raft_install *install)
{
    install->is_stopped = true;
    if (install->installing == WRITING)
        install->installing = NOTHING; /* the log ends it; the next start goes on */
    else if (install->installing == FETCHING && !install->has_call)
        give_up(install, STATUS_CANCELLED);
}

bool raft_install_is_idle(const struct raft_install *install)
{
    return install->installing == NOTHING && !install->has_req && !install->has_call;
}
