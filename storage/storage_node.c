/* See storage_node.h. One boot step is in flight at a time (`is_busy`); a stop waits for it, then
 * closes the server, the client of meta and the segment store side by side, last the lock. */
#include "storage/storage_node.h"

#include <stdarg.h>
#include <stdio.h>

#include "base/assert.h"
#include "base/text.h"
#include "storage/cold/cold.h"
#include "storage/core/disk_sizing.h"
#include "storage/pull_service.h"
#include "storage/scrub.h"
#include "net/rpc/probe_service.h"
#include "net/program/start_refusal.h"
#include "net/rpc/revoked.h"

#define DISK_FAILED_NAME "disk.failed"
#define LEADERLESS_MS    3000u /* longer than an election */
#define FOREIGN_REMEDY                                                                             \
    "Check --data and --tls, and put this node's own files back. If the journal beside it is "     \
    "this "                                                                                        \
    "node's, delete node.id: the node rebuilds it"

struct storage_node {
    struct env *env;
    struct storage_node_options options;
    const struct storage_config *config;
    struct node_identity_op identity;
    struct env_file *lock, *flag;
    struct segment_store *store;
    struct storage_meta_client *meta;
    struct rpc_server *server;
    struct storage_service service;
    struct pull_service pulls;
    struct scrub *scrub;
    struct cold *cold;
    struct env_space disk; /* at the start */
    struct revoked revoked;
    struct epochs epochs;
    struct storage_metrics metrics;
    struct env_req req, flag_req;
    struct env_timer leaderless_timer;
    char path[ENV_PATH_BYTES_MAX];
    char address[ENV_HOST_BYTES_MAX + 16];
    char reason[JOURNAL_ERROR_BYTES];
    enum status status;
    enum status identity_status; /* of reading node.id: OK, NOT_FOUND or CORRUPT */
    uint64_t started_ns;
    uint32_t closing_count;
    bool is_new, is_busy, is_stopping, is_closed, has_failed_before, is_flagging;
    bool has_rows;   /* a voter has sent its state */
    bool is_started; /* the server answers all methods */
};

static void node_close(struct storage_node *node);
static void node_write_identity(struct storage_node *node);
static void node_on_leaderless(struct env_timer *timer);

static struct storage_node *node_of(struct env_req *req)
{
    return CONTAINER_OF(req, struct storage_node, req);
}

/* ---- refusing -------------------------------------------------------------------------------- */

PRINTF_LIKE(3, 4)
static void node_refuse(struct storage_node *node, enum status status, const char *format, ...)
{
    va_list args;

    ASSERT(status != STATUS_OK);
    if (node->status == STATUS_OK && !node->is_stopping) {
        va_start(args, format);
        (void)vsnprintf(node->reason, sizeof(node->reason), format, args);
        va_end(args);
        node->status = status;
    }
    node->is_stopping = true;
    if (!node->is_busy)
        node_close(node);
}

/* A step returned: false if a stop was waiting for it. */
static bool node_goes_on(struct storage_node *node)
{
    node->is_busy = false;
    if (!node->is_stopping)
        return true;
    node_close(node);
    return false;
}

void storage_node_stop(struct storage_node *node)
{
    if (node->is_stopping)
        return;
    node->is_stopping = true;
    LOG_EVENT(node->env, LOG_INFO, "node.stopping", "name=%s", node->config->name);
    if (!node->is_busy)
        node_close(node);
    else if (node->store != NULL)
        journal_stop_waiting(&node->store->journal); /* a full disk may keep the start for ever */
}

/* ---- serving --------------------------------------------------------------------------------- */

/* Best effort: the next boot then knows that what it reads may be less than what was promised. */
static void node_on_flag_closed(struct env_req *req)
{
    struct storage_node *node = CONTAINER_OF(req, struct storage_node, flag_req);

    node->is_flagging = false;
    node->flag = NULL;
    if (node->is_stopping && node->closing_count == 0)
        node_close(node);
}

static void node_on_flag_open(struct env_req *req)
{
    struct storage_node *node = CONTAINER_OF(req, struct storage_node, flag_req);

    if (req->status == STATUS_OK)
        env_file_close(node->env, req, node->flag, node_on_flag_closed);
    else
        node_on_flag_closed(req);
}

static void node_on_disk_failed(void *context)
{
    struct storage_node *node = (struct storage_node *)context;
    char path[ENV_PATH_BYTES_MAX];

    node->is_flagging = true;
    (void)text_format(path, sizeof(path), "%s/" DISK_FAILED_NAME, node->config->data);
    env_file_open(node->env, &node->flag_req, path, ENV_FILE_WRITE | ENV_FILE_CREATE, &node->flag,
        node_on_flag_open);
}

static void node_on_serving(void *context)
{
    struct storage_node *node = (struct storage_node *)context;

    LOG_EVENT(node->env, LOG_INFO, "node.serving", "rpc=%s incarnation=%llu start_us=%llu",
        node->address, (unsigned long long)node->identity.identity.incarnation,
        (unsigned long long)(env_now_ns(node->env) - node->started_ns) / 1000u);
}

static void node_on_refused(void *context, enum status status, const char *text)
{
    struct storage_node *node = (struct storage_node *)context;
    const struct storage_config *config = node->config;

    if (strstr(text, "another disk") != NULL)
        node_refuse(node, status,
            "%s/node.id is not the one that the cluster knows, so the directory was emptied or its "
            "disk is not mounted (%s). Put the old directory back. If it is gone, " REFUSAL_STORAGE,
            config->data, text, config->name);
    else if (status == STATUS_FENCED)
        node_refuse(node, status,
            "%s/node.id: %s. Stop any other process that runs on a copy of this directory, then "
            "start this node again",
            config->data, text);
    else
        node_refuse(node, status, "%s: %s", config->data, text);
}

static void put_cuts(struct writer *out, void *context)
{
    const struct storage_node *node = (const struct storage_node *)context;

    if (!node->is_stopping)
        witness_link_put_cuts(&node->service.witness->link, out);
}

static void on_gauges(struct rpc_request *request, void *context)
{
    struct storage_node *node = (struct storage_node *)context;

    storage_node_on_scrape(node);
    probe_service_answer(node->env, request, put_cuts, node);
}

static uint64_t node_repair_rate(const struct storage_node *node)
{
    uint64_t rate = node->config->repair_rate;

    return rate != CONFIG_AUTO ? rate : disk_sizing_repair_rate(node->disk.total_bytes);
}

static void node_attach_upkeep(struct storage_node *node)
{
    const struct storage_config *config = node->config;
    const struct scrub_options scrub = { .env = node->env,
        .dir = config->data,
        .store = node->store,
        .repair = storage_meta_client_repair(node->meta),
        .cold = node->cold,
        .period_ms = config->scrub_period_ms,
        .rate = config->scrub_rate,
        .asked_rate = node_repair_rate(node) };

    node->pulls = (struct pull_service){
        .env = node->env, .store = node->store, .rate = node_repair_rate(node)
    };
    pull_service_attach(&node->pulls, node->server);
    node->scrub = scrub_create(&scrub);
    scrub_attach(node->scrub, node->server);
    cold_start(node->cold, node->meta, node->server);
}

static void node_on_begin(void *context)
{
    revoked_snapshot_begin(&((struct storage_node *)context)->revoked);
}

static void node_on_row(void *context, const struct meta_row *row)
{
    struct storage_node *node = (struct storage_node *)context;

    epochs_on_row(&node->epochs, row);
    cold_on_row(node->cold, row);
    if (revoked_on_row(&node->revoked, row))
        revoked_screen(&node->revoked, node->server);
}

static void node_on_index(void *context)
{
    struct storage_node *node = (struct storage_node *)context;

    if (revoked_snapshot_end(&node->revoked))
        revoked_screen(&node->revoked, node->server);
    epochs_on_index(&node->epochs);
    if (!node->has_rows && !node->is_stopping)
        env_timer_after_ms(node->env, &node->leaderless_timer, LEADERLESS_MS, node_on_leaderless);
    node->has_rows = true;
}

/* Returns false if the node is refused. */
static bool node_open_server(struct storage_node *node)
{
    struct rpc_server_options options = { .env = node->env, .tls = node->options.tls };
    uint32_t holder_pid = 0;
    enum status status = text_parse_address(bytes_from_text(node->config->listen),
        options.address.host, sizeof(options.address.host), &options.address.port);

    memcpy(options.cluster_uuid, node->options.cluster.bytes, sizeof(options.cluster_uuid));
    if (status == STATUS_OK)
        status = rpc_server_open(&options, &node->server, &holder_pid);
    if (status == STATUS_IN_USE && holder_pid != 0) {
        node_refuse(node, status, "--listen: %s is in use by process %u. " REFUSAL_PORT_IN_USE,
            node->config->listen, holder_pid);
        return false;
    }
    if (status != STATUS_OK) {
        node_refuse(
            node, status, "--listen: %s: %s", node->config->listen, refusal_of_port(status));
        return false;
    }
    witness_node_attach(storage_meta_client_witness(node->meta), node->server);
    if (!BUG(node->env, storage_lets_removed_in))
        revoked_screen(&node->revoked, node->server);
    return true;
}

/* The start waits for a metadata leader. If the voters cannot elect one, only a recovery helps, and
 * the recovery needs this node's list of segments. So the node answers that one call already. */
static void node_on_leaderless(struct env_timer *timer)
{
    struct storage_node *node = CONTAINER_OF(timer, struct storage_node, leaderless_timer);

    if (node->server == NULL && !node->is_busy && !BUG(node->env, holdings_need_leader) &&
        node_open_server(node))
        rpc_server_restrict(node->server, WITNESS_HOLDINGS);
}

static void node_listen(struct storage_node *node)
{
    struct env_address bound;

    if (node->server == NULL && !node_open_server(node))
        return;
    rpc_server_restrict(node->server, 0);
    node->is_started = true;
    node->service = (struct storage_service){ .env = node->env,
        .store = node->store,
        .cold = node->cold,
        .epochs = &node->epochs,
        .witness = storage_meta_client_witness(node->meta) };
    storage_service_attach(&node->service, node->server);
    node_attach_upkeep(node);
    rpc_server_handle(
        node->server, PROBE_GAUGES, 1u << TLS_ROLE_OPERATOR | 1u << TLS_ROLE_META, on_gauges, node);
    rpc_server_address(node->server, &bound);
    if (node->config->advertise[0] != 0)
        (void)text_copy(
            node->address, sizeof(node->address), bytes_from_text(node->config->advertise));
    else
        (void)text_format(node->address, sizeof(node->address),
            strchr(bound.host, ':') != NULL ? "[%s]:%u" : "%s:%u", bound.host, bound.port);
    storage_meta_client_register(
        node->meta, node->identity.identity.incarnation, node->address, node->config->http);
}

/* ---- boot, last step first ------------------------------------------------------------------- */

static void node_on_flag_gone(struct env_req *req)
{
    if (node_goes_on(node_of(req)))
        node_listen(node_of(req));
}

static void node_on_started(struct segment_store *store, enum status status, void *context)
{
    struct storage_node *node = (struct storage_node *)context;

    if (!node_goes_on(node))
        return;
    if (status != STATUS_OK) {
        node_refuse(node, status, "%s", store->error);
        return;
    }
    LOG_EVENT(node->env, LOG_INFO, "journal.open",
        "segments=%u cut=%llu corrupt=%llu gaps=%llu torn=%d", store->table.segment_count,
        (unsigned long long)store->cut_at_boot, (unsigned long long)store->corrupt_at_boot,
        (unsigned long long)store->recover.scan.gap_count, store->recover.is_torn);
    if (!node->has_failed_before) {
        node_listen(node);
        return;
    }
    /* The journal says now that the node is unverified: the mark of the failed disk can go. */
    (void)text_format(node->path, sizeof(node->path), "%s/" DISK_FAILED_NAME, node->config->data);
    node->is_busy = true;
    env_path_unlink(node->env, &node->req, node->path, node_on_flag_gone);
}

static void node_start_store(struct storage_node *node)
{
    if (node->has_failed_before)
        segment_store_set_unverified(node->store);
    node->is_busy = true;
    segment_store_start(node->store, node_on_started, node);
}

/* Meta knows a later life of this node than its disk does, or a longer journal: an old copy was put
 * back. What it holds is true, what it lacks is unknown: the node is unverified. */
static void node_on_snapshot(void *context, uint64_t known, uint64_t known_journal)
{
    struct storage_node *node = (struct storage_node *)context;
    uint64_t journal = segment_store_journal_seq(node->store);
    bool is_old = known >= node->identity.identity.incarnation;

    if (node->is_stopping)
        return;
    if ((!is_old && known_journal <= journal) || BUG(node->env, wiped_disk_accepted)) {
        node_start_store(node);
        return;
    }
    /* A node.id that was rebuilt has lost its count of starts, which proves no restore. */
    if (node->identity_status == STATUS_OK || known_journal > journal)
        LOG_EVENT(node->env, LOG_WARN, "disk.restored",
            "incarnation=%llu known=%llu journal=%llu known_journal=%llu",
            (unsigned long long)node->identity.identity.incarnation, (unsigned long long)known,
            (unsigned long long)journal, (unsigned long long)known_journal);
    if (known_journal > journal)
        segment_store_set_truncated(node->store);
    else
        segment_store_set_unverified(node->store);
    if (!is_old) {
        node_start_store(node);
        return;
    }
    node->identity.identity.incarnation = known;
    node_write_identity(node);
}

static void node_connect(struct storage_node *node)
{
    node->cold = cold_create(node->store, node->config);
    struct storage_meta_client_options options = {
        .env = node->env,
        .addresses = node->config->meta,
        .tls = node->options.tls,
        .cluster = node->options.cluster,
        .node = node->options.node,
        .disk = node->identity.identity.disk,
        .data = node->config->data,
        .name = node->config->name,
        .zone = node->config->zone,
        .store = node->store,
        .cold = node->cold,
        .renew_ms = node->config->renew_ms,
        .repair_rate = node_repair_rate(node),
        .on_snapshot = node_on_snapshot,
        .on_begin = node_on_begin,
        .on_row = node_on_row,
        .on_index = node_on_index,
        .on_serving = node_on_serving,
        .on_refused = node_on_refused,
        .context = node,
        .on_meta = node->options.on_meta,
        .meta_context = node->options.meta_context,
    };

    if (storage_meta_client_create(&options, &node->meta) != STATUS_OK)
        node_refuse(
            node, STATUS_INVALID, "--meta: %s is not host:port[,host:port]", node->config->meta);
}

/* node.id is missing or damaged. The certificate names the cluster and the node, and each volume
 * names the disk. A directory without volumes is a new disk. */
static void node_make_identity(struct storage_node *node)
{
    struct uuid *disk = &node->store->volumes.options.disk;
    const struct storage_config *config = node->config;

    if (!uuid_is_zero(*disk)) {
        LOG_EVENT(node->env, LOG_WARN, "node.id_rebuilt", "file=%s/node.id was=%s", config->data,
            node->identity_status == STATUS_CORRUPT ? "damaged" : "missing");
    } else if (node->identity_status == STATUS_CORRUPT) {
        node_refuse(node, STATUS_CORRUPT,
            "%s/node.id is damaged, and there is no journal to rebuild it from. Check --data. If "
            "the node's data is gone, " REFUSAL_STORAGE,
            config->data, config->name);
        return;
    } else {
        env_secret(node->env, disk->bytes, sizeof(disk->bytes));
    }
    node->identity.identity.disk = *disk;
    node_write_identity(node);
}

static void node_on_recovered(struct segment_store *store, enum status status, void *context)
{
    struct storage_node *node = (struct storage_node *)context;

    if (!node_goes_on(node))
        return;
    if (status != STATUS_OK)
        node_refuse(node, status, "%s", store->error);
    else if (node->identity_status != STATUS_OK)
        node_make_identity(node);
    else
        node_connect(node);
}

/* A disk of unknown size counts as a small one. */
static void node_on_disk_measured(struct env_req *req)
{
    struct storage_node *node = node_of(req);
    bool is_auto = node->config->volume_bytes == CONFIG_AUTO;
    uint64_t volume_bytes = is_auto ? DISK_SIZING_VOLUME_BYTES : node->config->volume_bytes;

    if (!node_goes_on(node))
        return;
    struct segment_store_options options = {
        .env = node->env,
        .cluster = node->options.cluster,
        .node = node->options.node,
        .disk = node->identity.identity.disk,
        .incarnation = u64_max(node->identity.identity.incarnation, 1),
        .volume_bytes = u64_align_up(volume_bytes, JOURNAL_PAGE_BYTES),
        /* A restart holds a whole volume in memory. */
        .grown_bytes_max = is_auto ? node->config->index_bytes / 2 : 0,
        .first_volume_bytes = u64_align_up(node->config->first_volume_bytes, JOURNAL_PAGE_BYTES),
        .queue_bytes_limit = node->config->queue_bytes,
        .read_bytes_limit = node->config->read_bytes,
        .index_bytes_limit = node->config->index_bytes,
        .catalog_span = (uint32_t)node->config->catalog_volumes,
        .reserve_bytes = node->config->reserve_bytes,
        .disk_bytes_limit = node->config->disk_bytes,
        .space_interval_ms = node->config->space_interval_ms,
        .volume_idle_ms = node->config->volume_idle_ms,
        .on_failed = node_on_disk_failed,
        .context = node,
    };

    (void)text_format(node->path, sizeof(node->path), "%s/journal", node->config->data);
    options.dir = node->path;
    node->store = segment_store_create(&options);
    node->is_busy = true;
    segment_store_recover(node->store, node_on_recovered, node);
}

static void node_recover(struct storage_node *node)
{
    node->is_busy = true;
    env_path_space(node->env, &node->req, node->config->data, &node->disk, node_on_disk_measured);
}

static void node_on_flag_closed_at_boot(struct env_req *req)
{
    node_of(req)->flag = NULL;
    if (node_goes_on(node_of(req)))
        node_recover(node_of(req));
}

static void node_on_flag_looked(struct env_req *req)
{
    struct storage_node *node = node_of(req);

    node->has_failed_before = req->status == STATUS_OK || req->status == STATUS_DENIED;
    if (node->has_failed_before)
        LOG_EVENT(node->env, LOG_WARN, "disk.failed_before", "name=%s", node->config->name);
    if (req->status == STATUS_OK)
        env_file_close(node->env, req, node->flag, node_on_flag_closed_at_boot);
    else if (node_goes_on(node))
        node_recover(node);
}

static void node_look_at_flag(struct storage_node *node)
{
    (void)text_format(node->path, sizeof(node->path), "%s/" DISK_FAILED_NAME, node->config->data);
    node->is_busy = true;
    env_file_open(
        node->env, &node->req, node->path, ENV_FILE_READ, &node->flag, node_on_flag_looked);
}

static void node_on_identity_written(struct node_identity_op *op, enum status status)
{
    struct storage_node *node = (struct storage_node *)op->context;

    if (!node_goes_on(node))
        return;
    if (status != STATUS_OK)
        node_refuse(node, status, "%s/node.id cannot be written: %s", node->config->data,
            refusal_of_file(status));
    else if (node->meta != NULL) /* for the second time: node_on_snapshot() */
        node_start_store(node);
    else if (node->store != NULL) /* node_make_identity() */
        node_connect(node);
    else
        node_look_at_flag(node);
}

/* With the next incarnation. */
static void node_write_identity(struct storage_node *node)
{
    node->identity.identity.incarnation++;
    node->is_busy = true;
    node_identity_write(&node->identity, node->env, node->config->data, node_on_identity_written);
}

/* False: refused. */
static bool node_check_identity(struct storage_node *node)
{
    const struct node_identity *is = &node->identity.identity;
    const char *data = node->config->data;

    if (is->role != META_ROLE_STORAGE)
        node_refuse(node, STATUS_DENIED,
            "%s/node.id belongs to a node of another role. " FOREIGN_REMEDY, data);
    else if (!uuid_equal(is->cluster, node->options.cluster))
        node_refuse(node, STATUS_DENIED,
            "%s/node.id belongs to another cluster than the certificate node.pem. " FOREIGN_REMEDY,
            data);
    else if (!uuid_equal(is->node, node->options.node))
        node_refuse(node, STATUS_DENIED,
            "%s/node.id belongs to another node than the certificate node.pem. " FOREIGN_REMEDY,
            data);
    return !node->is_stopping;
}

static void node_on_identity_read(struct node_identity_op *op, enum status status)
{
    struct storage_node *node = (struct storage_node *)op->context;
    const char *data = node->config->data;

    if (!node_goes_on(node))
        return;
    if (status == STATUS_NOT_FOUND || status == STATUS_CORRUPT) {
        node->identity_status = status;
        node->identity.identity = (struct node_identity){
            .role = META_ROLE_STORAGE,
            .cluster = node->options.cluster,
            .node = node->options.node,
        };
        node_look_at_flag(node);
    } else if (status == STATUS_VERSION) {
        node_refuse(node, status,
            "%s/node.id was written by a later version of TideMQ: start that version here", data);
    } else if (status != STATUS_OK) {
        node_refuse(node, status, "%s/node.id cannot be read: %s", data, refusal_of_file(status));
    } else if (node_check_identity(node)) {
        node_write_identity(node);
    }
}

static void node_on_locked(struct env_req *req)
{
    struct storage_node *node = node_of(req);

    if (req->status != STATUS_OK)
        node->lock = NULL;
    if (!node_goes_on(node))
        return;
    if (req->status == STATUS_IN_USE) {
        node_refuse(node, req->status,
            "%s is in use by another process. Stop that process, or check --data",
            node->config->data);
        return;
    }
    if (req->status != STATUS_OK) {
        node_refuse(node, req->status, "%s cannot be written: %s", node->path,
            refusal_of_file(req->status));
        return;
    }
    node->is_busy = true;
    node->identity.context = node;
    node_identity_read(&node->identity, node->env, node->config->data, node_on_identity_read);
}

static void node_lock(struct storage_node *node)
{
    (void)text_format(node->path, sizeof(node->path), "%s/lock", node->config->data);
    node->is_busy = true;
    env_file_open(node->env, &node->req, node->path,
        ENV_FILE_READ | ENV_FILE_WRITE | ENV_FILE_CREATE | ENV_FILE_LOCK, &node->lock,
        node_on_locked);
}

/* The name of the directory is durable before anything in it is promised. One that was there before
 * and whose parent we may not look into is the operator's. */
static void node_on_dir_synced(struct env_req *req)
{
    struct storage_node *node = node_of(req);

    if (!node_goes_on(node))
        return;
    if (req->status != STATUS_OK && node->is_new) {
        node_refuse(node, req->status, "--data: cannot create %s: %s", node->config->data,
            refusal_of_file(req->status));
        return;
    }
    node_lock(node);
}

static void node_on_dir_made(struct env_req *req)
{
    struct storage_node *node = node_of(req);
    size_t end;

    if (!node_goes_on(node))
        return;
    if (req->status != STATUS_OK && req->status != STATUS_EXISTS) {
        node_refuse(node, req->status, "--data: cannot create %s: %s", node->config->data,
            refusal_of_file(req->status));
        return;
    }
    node->is_new = req->status == STATUS_OK;
    (void)text_copy(node->path, sizeof(node->path), bytes_from_text(node->config->data));
    end = strlen(node->path);
    while (end > 1 && node->path[end - 1] == '/')
        end--;
    while (end > 0 && node->path[end - 1] != '/')
        end--;
    node->path[end] = 0;
    node->is_busy = true;
    env_dir_sync(node->env, req, end == 0 ? "." : node->path, node_on_dir_synced);
}

/* ---- closing --------------------------------------------------------------------------------- */

static void node_on_lock_closed(struct env_req *req)
{
    struct storage_node *node = node_of(req);

    node->is_closed = true;
    node->options.on_stopped(node->options.context, node->status, node->reason);
}

static void node_closed_one(struct storage_node *node)
{
    ASSERT(node->closing_count > 0);
    if (--node->closing_count == 0)
        node_close(node);
}

static void node_on_server_closed(void *context)
{
    struct storage_node *node = (struct storage_node *)context;

    node->server = NULL;
    node_closed_one(node);
}

static void node_on_meta_closed(void *context)
{
    struct storage_node *node = (struct storage_node *)context;

    node->meta = NULL;
    node_closed_one(node);
}

static void node_on_scrub_closed(void *context)
{
    struct storage_node *node = (struct storage_node *)context;

    node->scrub = NULL;
    node_closed_one(node);
}

static void node_on_cold_closed(void *context)
{
    node_closed_one((struct storage_node *)context);
}

static void node_on_store_closed(struct segment_store *store, enum status status, void *context)
{
    struct storage_node *node = (struct storage_node *)context;

    (void)status;
    segment_store_destroy(store);
    node->store = NULL;
    node_closed_one(node);
}

/* Requests that are cancelled by the server's close still must be answered, so the segment store
 * closes at the same time: it commits what is queued. */
static void node_close(struct storage_node *node)
{
    ASSERT(node->is_stopping);
    if (node->closing_count > 0 || node->is_flagging)
        return;
    env_timer_stop(node->env, &node->leaderless_timer);
    node->closing_count++;
    if (node->server != NULL) {
        node->closing_count++;
        rpc_server_close(node->server, node_on_server_closed, node);
    }
    if (node->scrub != NULL) {
        node->closing_count++;
        scrub_close(node->scrub, node_on_scrub_closed, node);
    }
    if (node->meta != NULL) {
        node->closing_count++;
        storage_meta_client_close(node->meta, node_on_meta_closed, node);
    }
    if (node->cold != NULL && node->store != NULL) {
        node->closing_count++;
        cold_close(node->cold, node_on_cold_closed, node);
    }
    if (node->store != NULL) {
        node->closing_count++;
        segment_store_close(node->store, node_on_store_closed, node);
    }
    bool is_all = node->closing_count == 1;
    node->closing_count--;
    if (!is_all)
        return;
    if (node->lock != NULL) {
        struct env_file *lock = node->lock;
        node->lock = NULL;
        env_file_close(node->env, &node->req, lock, node_on_lock_closed);
    } else if (!node->is_closed) {
        env_defer(node->env, &node->req, node_on_lock_closed);
    }
}

/* ---- life, and to look at -------------------------------------------------------------------- */

static void storage_metrics_register(struct storage_metrics *metrics, struct metrics *registry)
{
#define METRIC_COUNTER_(field, text, about)                                                        \
    { .name = text, .help = about, .kind = METRIC_COUNTER, .value = &metrics->field },
#define METRIC_GAUGE_(field, text, about)                                                          \
    { .name = text, .help = about, .kind = METRIC_GAUGE, .value = &metrics->field },
#define METRIC_HISTOGRAM_(field, text, about)                                                      \
    { .name = text, .help = about, .kind = METRIC_HISTOGRAM, .histogram = &metrics->field },
#define METRIC(kind, field, text, about) METRIC_##kind##_(field, text, about)
    const struct metric all[] = {
#include "storage/metrics.def"
    };
#undef METRIC
    for (unsigned i = 0; i < ARRAY_COUNT(all); i++)
        metrics_register(registry, &all[i]);
}

struct storage_node *storage_node_create(const struct storage_node_options *options)
{
    struct storage_node *node =
        (struct storage_node *)mem_alloc(options->env->mem, sizeof(struct storage_node));

    node->env = options->env;
    node->options = *options;
    node->revoked.mem = options->env->mem;
    node->epochs.env = options->env;
    node->config = options->config;
    node->started_ns = env_now_ns(options->env);
    storage_metrics_register(&node->metrics, node->env->metrics);
    node->is_busy = true;
    env_dir_make(node->env, &node->req, node->config->data, node_on_dir_made);
    return node;
}

void storage_node_destroy(struct storage_node *node)
{
    ASSERT(node->is_closed);
    if (node->cold != NULL)
        cold_destroy(node->cold);
    revoked_deinit(&node->revoked);
    epochs_deinit(&node->epochs);
    mem_free(node->env->mem, node);
}

const char *storage_node_not_ready(const struct storage_node *node)
{
    if (node->is_stopping)
        return "stopping";
    if (node->store == NULL || node->meta == NULL)
        return "reading the journal";
    if (!node->is_started && !node->is_busy)
        return "waiting for the metadata service";
    if (node->store->journal.is_failed)
        return "the disk failed: replace it";
    if (!node->is_started)
        return segment_store_is_full(node->store) ? "waiting for space on the disk"
                                                  : "starting the journal";
    if (segment_store_is_full(node->store))
        return "it is full: no space for new blocks";
    if (!storage_meta_client_is_active(node->meta))
        return "not registered at the metadata service";
    return NULL;
}

const char *storage_node_waits_for(const struct storage_node *node)
{
    bool has_started = node->server != NULL && storage_meta_client_is_active(node->meta);

    return has_started ? NULL : storage_node_not_ready(node);
}

void storage_node_on_scrape(struct storage_node *node)
{
    node->metrics.segments_limit = SEGMENTS_MAX;
    if (node->store != NULL)
        segment_store_metrics(node->store, &node->metrics);
    if (node->scrub != NULL && !node->is_stopping) {
        struct disk_state state;

        cold_metrics(node->cold, &node->metrics);
        scrub_state(node->scrub, &state);
        node->metrics.scrub_left_bytes =
            state.running.total_bytes -
            u64_min(state.running.total_bytes, state.running.checked_bytes);
        node->metrics.scrub_ended = state.last.ended_ms / 1000;
        node->metrics.scrub_overdue = scrub_overdue_ms(node->scrub) / 1000;
        node->metrics.scrub_lost = state.last.lost_blocks;
        node->metrics.repair_rate = repair_rate(storage_meta_client_repair(node->meta));
    }
    node->metrics.pulled_bytes = node->pulls.sent_bytes;
    node->metrics.requests = node->service.requests;
    node->metrics.requests_refused = node->service.refused;
    node->metrics.queue_limit = node->config->queue_bytes;
    node->metrics.index_limit = node->config->index_bytes;
}

struct segment_store *storage_node_store(struct storage_node *node)
{
    return node->store;
}

uint64_t storage_node_watch_index(const struct storage_node *node)
{
    if (node->meta == NULL || node->is_stopping)
        return 0;
    return meta_client_watch_index(storage_meta_client_witness(node->meta)->link.meta);
}
