/* See metadata_node.h: the parts of a node and how they are joined, what it does while it serves,
 * and how it closes. Closing goes the other way than opening (metadata_node_open.c): no new calls,
 * what is in the log is answered, Raft, state.db, the lock. */
#include "meta/node/metadata_node.h"

#include <stdarg.h>
#include <stdio.h>

#include "base/assert.h"
#include "meta/node/metadata_node_private.h"

#define HOUSEKEEPING_MS    500
#define CHECKPOINT_IDLE_NS 10000000000ull

#define MAY_END (SM_TO(NODE_FAILED) | SM_TO(NODE_CLOSING))
static const struct sm_state metadata_node_states[NODE_STATE_COUNT] = {
    [NODE_CREATED] = { "created", SM_TO(NODE_MAKING_DIR) | MAY_END },
    [NODE_MAKING_DIR] = { "making_dir", SM_TO(NODE_LOCKING) | MAY_END },
    [NODE_LOCKING] = { "locking", SM_TO(NODE_MEASURING) | MAY_END },
    [NODE_MEASURING] = { "measuring", SM_TO(NODE_READING_ID) | MAY_END },
    [NODE_READING_ID] = { "reading_id",
        SM_TO(NODE_LISTING) | SM_TO(NODE_WIPING) | SM_TO(NODE_SYNCING_FOUND) | MAY_END },
    [NODE_LISTING] = { "listing", SM_TO(NODE_WRITING_NEW_ID) | MAY_END },
    [NODE_WRITING_NEW_ID] = { "writing_new_id", SM_TO(NODE_WIPING) | MAY_END },
    [NODE_WIPING] = { "wiping", SM_TO(NODE_SYNCING_FOUND) | MAY_END },
    [NODE_SYNCING_FOUND] = { "syncing_found", SM_TO(NODE_OPENING_RAFT) | MAY_END },
    [NODE_OPENING_RAFT] = { "opening_raft", SM_TO(NODE_SYNCING_DIR) | MAY_END },
    [NODE_SYNCING_DIR] = { "syncing_dir", SM_TO(NODE_SYNCING_PARENT) | MAY_END },
    [NODE_SYNCING_PARENT] = { "syncing_parent", SM_TO(NODE_WRITING_ID) | MAY_END },
    [NODE_WRITING_ID] = { "writing_id", SM_TO(NODE_STARTING_RAFT) | MAY_END },
    [NODE_STARTING_RAFT] = { "starting_raft",
        SM_TO(NODE_REGISTERING) | SM_TO(NODE_SERVING) | MAY_END },
    [NODE_REGISTERING] = { "registering", SM_TO(NODE_SERVING) | MAY_END },
    [NODE_SERVING] = { "serving", MAY_END },
    [NODE_FAILED] = { "failed", SM_TO(NODE_CLOSING) },
    [NODE_CLOSING] = { "closing", 0 },
};

void metadata_node_fail(struct metadata_node *node, enum status status, const char *format, ...)
{
    va_list args;

    if (node->sm.now == NODE_FAILED || node->sm.now == NODE_CLOSING)
        return;
    va_start(args, format);
    (void)vsnprintf(node->reason, sizeof(node->reason), format, args);
    va_end(args);
    sm_move(&node->sm, NODE_FAILED);
    env_timer_stop(node->env, &node->timer);
    if (node->is_open_told) {
        node->options.on_failed(node->options.context, node->reason);
        return;
    }
    node->is_open_told = true;
    node->options.on_open(node->options.context, status, node->reason);
}

/* ---- the parts ------------------------------------------------------------------------------- */

/* The state as a file, for a voter that is far behind (raft_snapshot.h): made of state.db beside
 * its work, and put in its place. Whoever watched the old state begins again. */
static enum status copy_begin(void *context, const char *path)
{
    struct metadata_node *node = (struct metadata_node *)context;

    ASSERT(node->copy == NULL);
    return store_copy_begin(node->store, path, &node->copy);
}

static enum status copy_step(void *context, bool *is_done, struct raft_node_copy *out)
{
    struct metadata_node *node = (struct metadata_node *)context;
    struct store_copy_mark mark;

    TRY(store_copy_step(node->copy, is_done, &mark));
    if (*is_done)
        *out = (struct raft_node_copy){ mark.index, mark.hash };
    return STATUS_OK;
}

static void copy_end(void *context)
{
    struct metadata_node *node = (struct metadata_node *)context;

    store_copy_end(node->copy);
    node->copy = NULL;
}

static enum status copy_verify(void *context, const char *path, struct raft_node_copy *out)
{
    struct metadata_node *node = (struct metadata_node *)context;
    struct store_copy_mark mark;

    TRY(store_copy_verify(node->env->mem, env_sql_vfs(node->env), path, &mark));
    *out = (struct raft_node_copy){ mark.index, mark.hash };
    return STATUS_OK;
}

static enum status copy_restore(void *context, const char *path, uint64_t index)
{
    struct metadata_node *node = (struct metadata_node *)context;
    struct store_copy_mark mark;

    /* At a start nobody has looked at it yet. */
    TRY(store_copy_verify(node->env->mem, env_sql_vfs(node->env), path, &mark));
    if (mark.index != index)
        return STATUS_CORRUPT;
    TRY(store_copy_restore(node->store, path));
    return metadata_node_on_other_state(node);
}

enum status metadata_node_on_other_state(struct metadata_node *node)
{
    watch_restart(node->watch);
    voters_probe_on_state(&node->voters);
    return service_revoke_all(node);
}

static void on_raft_failed(void *context, enum status status, const char *reason)
{
    struct metadata_node *node = (struct metadata_node *)context;

    if (status == STATUS_VERSION)
        metadata_node_fail(node, status,
            "%s: the Raft log has a command of a later version of TideMQ: start that version here",
            node->config->data);
    else
        metadata_node_fail(node, status,
            "%s: %s (%s); the node stops, and no acknowledged command is lost", node->config->data,
            reason, status_text(status));
}

static uint64_t cluster_time(void *context)
{
    return cluster_clock_ms(&((struct metadata_node *)context)->propose.clock);
}

static enum status row_open(void *context, struct meta_row *row, struct seal_row_scratch *scratch)
{
    return seal_keeper_open(((struct metadata_node *)context)->keeper, row, scratch);
}

static bool is_trusted(void *context, bool has_state)
{
    return witnesses_trust_state(&((struct metadata_node *)context)->witnesses, has_state);
}

static void on_members(void *context)
{
    struct metadata_node *node = (struct metadata_node *)context;

    voters_on_members(&node->voters);
    survivor_on_members(&node->survivor);
}

static void on_part_failed(void *context, enum status status, const char *reason)
{
    metadata_node_fail((struct metadata_node *)context, status, "%s", reason);
}

static void on_part_idle(void *context)
{
    metadata_node_close_step((struct metadata_node *)context);
}

static void on_key_awaited(void *context)
{
    metadata_node_open_step((struct metadata_node *)context, STATUS_OK);
}

static void on_founded(void *context)
{
    const struct metadata_node *node = (const struct metadata_node *)context;

    node->options.on_founded(node->options.context);
}

static void on_witnesses_tick(void *context)
{
    struct metadata_node *node = (struct metadata_node *)context;

    roll_call_look(&node->roll_call);
    survivor_look(&node->survivor);
    recover_look(&node->recover);
}

static enum status on_recovered(void *context)
{
    return metadata_node_on_other_state((struct metadata_node *)context);
}

static bool resume_duties(void *context)
{
    return leader_duties_start((struct metadata_node *)context);
}

static void snapshot(void *context)
{
    metadata_node_checkpoint((struct metadata_node *)context, 0);
}

static void redirect(void *context, struct rpc_request *request)
{
    service_refuse((struct metadata_node *)context, request, STATUS_NOT_LEADER);
}

static void assemble_security(struct metadata_node *node)
{
    node->keeper = seal_keeper_create(&(struct seal_keeper_options){ .env = node->env,
        .config = node->config,
        .life = &node->life,
        .store = node->store,
        .raft = node->raft,
        .propose = &node->propose,
        .reconcile = &node->reconcile,
        .on_awaited = on_key_awaited,
        .context = node });
    node->propose.seal = seal_keeper_prepare;
    node->propose.seal_context = node->keeper;
    node->authority = (struct authority){ .env = node->env,
        .config = node->config,
        .life = &node->life,
        .identity = &node->id.identity,
        .address = &node->address,
        .founding = &node->options.founding,
        .tls = node->options.tls,
        .store = node->store,
        .raft = node->raft,
        .propose = &node->propose,
        .reconcile = &node->reconcile,
        .keeper = node->keeper,
        .on_founded = on_founded,
        .redirect = redirect,
        .context = node };
}

static void assemble_recovery(struct metadata_node *node)
{
    node->witnesses = (struct witnesses){ .env = node->env,
        .directory = node->config->data,
        .life = &node->life,
        .identity = &node->id.identity,
        .is_alone = &node->is_alone,
        .store = node->store,
        .raft = node->raft,
        .reconcile = &node->reconcile,
        .watch = node->watch,
        .on_tick = on_witnesses_tick,
        .resume_duties = resume_duties,
        .context = node };
    node->roll_call = (struct roll_call){ .env = node->env,
        .life = &node->life,
        .identity = &node->id.identity,
        .tls = node->options.tls,
        .store = node->store,
        .raft = node->raft,
        .witnesses = &node->witnesses,
        .on_removed = metadata_node_register_on_removed,
        .context = node };
    node->survivor = (struct survivor){ .env = node->env,
        .life = &node->life,
        .identity = &node->id.identity,
        .store = node->store,
        .raft = node->raft,
        .keeper = node->keeper,
        .witnesses = &node->witnesses,
        .roll_call = &node->roll_call };
    node->recover = (struct recover){ .env = node->env,
        .directory = node->config->data,
        .life = &node->life,
        .identity = &node->id.identity,
        .store = node->store,
        .raft = node->raft,
        .clock = &node->propose.clock,
        .reconcile = &node->reconcile,
        .witnesses = &node->witnesses,
        .survivor = &node->survivor,
        .events = &node->events,
        .on_other_state = on_recovered,
        .context = node };
}

static void assemble_voters(struct metadata_node *node)
{
    node->voters = (struct voters){ .env = node->env,
        .config = node->config,
        .life = &node->life,
        .identity = &node->id.identity,
        .election_ms = metadata_node_election_ms(node),
        .store = node->store,
        .raft = node->raft,
        .propose = &node->propose,
        .reconcile = &node->reconcile,
        .watch = node->watch,
        .keeper = node->keeper,
        .witnesses = &node->witnesses,
        .events = &node->events,
        .on_turn = metadata_node_register_follow,
        .renew_alone = metadata_node_renew_alone,
        .grow = metadata_node_grow,
        .snapshot = snapshot,
        .redirect = redirect,
        .context = node };
    voters_probe_on_state(&node->voters);
    witnesses_init(&node->witnesses);
    roll_call_init(&node->roll_call);
}

static struct raft_node *raft_create(struct metadata_node *node)
{
    const struct meta_config *config = node->config;

    return raft_node_create(&(struct raft_node_options){ .env = node->env,
        .directory = config->data,
        .id = config->voter,
        .address = config->raft,
        .advertised = config->advertise[0] != 0 ? node->reached.raft : NULL,
        .voters = node->places,
        .joins = config->join[0] != 0,
        .election_ms = metadata_node_election_ms(node),
        .on_members = on_members,
        .cluster = node->id.identity.cluster,
        .disk = node->id.identity.disk,
        .tls = node->options.tls,
        .bootstrap = node->is_fresh,
        .applied_index = store_applied_index(node->store),
        .applied_term = store_applied_term(node->store),
        .survivor_index = survivor_index(node->store),
        .waiting_limit = (uint32_t)config->waiting_limit,
        .trailing_entries = config->trailing_entries,
        .on_open = metadata_node_open_on_raft,
        .on_ready = metadata_node_open_on_ready,
        .why_not = leader_lookup_why_not,
        .apply_begin = metadata_node_apply_begin,
        .apply = metadata_node_apply,
        .apply_end = metadata_node_apply_end,
        .copy_begin = copy_begin,
        .copy_step = copy_step,
        .copy_end = copy_end,
        .copy_verify = copy_verify,
        .copy_restore = copy_restore,
        .on_state = leader_duties_on_state,
        .on_failed = on_raft_failed,
        .context = node });
}

static void assemble_storage_scaler(struct metadata_node *node)
{
    node->storage_scaler = (struct storage_scaler){ .config = node->config,
        .reconcile = &node->reconcile,
        .space = node->space,
        .events = &node->events };
}

void metadata_node_assemble(struct metadata_node *node)
{
    const struct meta_config *config = node->config;

    node->fsm = fsm_create(node->env->mem, node->store);
    fsm_plant(node->fsm, node->env->bug);
    node->propose = (struct propose){ .env = node->env,
        .store = node->store,
        .clock = { .env = node->env,
            .store = node->store,
            .lease = &node->reconcile.lease,
            .silence_ns = config->silence_ms * 1000000u },
        .upgrade = { .env = node->env,
            .store = node->store,
            .lease = &node->reconcile.lease,
            .steady_ns = 2 * config->silence_ms * 1000000u,
            .is_auto = strcmp(config->finalize, "auto") == 0 },
        .loads = &node->reconcile.loads,
        .defaults = { .shard_count = (uint32_t)config->shards,
            .shard_count_max = (uint32_t)config->max_shards,
            .replicas = (uint8_t)config->replicas,
            .ack_quorum = (uint8_t)config->ack_quorum,
            .retention_ms = config->retention_ms,
            .regions = config->regions,
            .queue_count = (uint32_t)config->queues,
            .node_tps = (uint32_t)config->node_tps,
            .rules = scaler_rules(config) } };
    reconcile_init(&node->reconcile, &node->propose, config->silence_ms);
    node->reconcile.distrusts_silence = succession_distrusts_silence;
    node->reconcile.context = &node->voters;
    node->scaler = scaler_create(node->env, &node->propose, &node->reconcile, config);
    node->space =
        space_create(node->env, &node->propose, &node->reconcile, config->forecast_interval_ms);
    node->biller =
        biller_create(node->env, &node->propose, &node->reconcile, node->space, config->bill_speed);
    node->sleep = sleep_create(node->env, &node->propose, &node->reconcile, node->biller,
        (struct sleep_rules){ config->sleep_after_ms, config->sleep_unlimited });
    node->replicator =
        replicator_create(&node->propose, &node->reconcile, node->space, config, &node->copies);
    node->watch = watch_create(&(struct watch_options){ .env = node->env,
        .store = node->store,
        .ring_bytes = config->watch_ring_bytes,
        .time_ms = cluster_time,
        .is_alone = leader_lookup_is_alone,
        .is_trusted = is_trusted,
        .open = row_open,
        .context = node });
    node->grower = grower_create(&node->reconcile, node->scaler, node->space, config);
    node->opener = opener_create(&node->reconcile, node->watch, config->growth_wait_ms);
    node->raft = raft_create(node);
    node->propose.raft = node->raft;
    node->events = (struct events_service){ .env = node->env,
        .store = node->store,
        .propose = &node->propose,
        .reconcile = &node->reconcile,
        .name = config->name };
    assemble_storage_scaler(node);
    assemble_security(node);
    assemble_recovery(node);
    assemble_voters(node);
    node->points = points_create(&(struct points_options){ .propose = &node->propose,
        .reconcile = &node->reconcile,
        .witnesses = &node->witnesses,
        .keeper = node->keeper,
        .life = &node->life,
        .tls = node->options.tls,
        .cluster = node->id.identity.cluster,
        .period_ms = config->point_period_ms });
}

/* ---- keeping house --------------------------------------------------------------------------- */

/* What is committed becomes durable; then the log below it may go. */
void metadata_node_checkpoint(struct metadata_node *node, uint64_t entries)
{
    enum status status = store_checkpoint(node->store);

    if (status != STATUS_OK) {
        metadata_node_fail(node, status, "%s: state.db could not be written (%s)",
            node->config->data, status_text(status));
        return;
    }
    node->checkpoint_at_ns = env_now_ns(node->env);
    uint64_t durable = store_durable_index(node->store);
    struct raft_node_status raft = raft_node_status(node->raft);
    /* A trimmed entry could no longer be compared with a witness's mark. */
    if (durable >= raft.snapshot_index + entries && durable <= raft.applied_index &&
        witnesses_trust_state(&node->witnesses, true))
        raft_node_snapshot(node->raft, durable);
}

static void on_space(struct env_req *req)
{
    struct metadata_node *node = CONTAINER_OF(req, struct metadata_node, space_req);

    node->has_space_req = false;
    if (node->sm.now == NODE_CLOSING) {
        metadata_node_close_step(node);
        return;
    }
    if (req->status != STATUS_OK || node->sm.now != NODE_SERVING)
        return;
    bool is_low = node->disk.free_bytes < NODE_DISK_LOW_BYTES;
    node->free_bytes = node->disk.free_bytes;
    node->reconcile.is_disk_full = node->free_bytes < NODE_DISK_STOP_BYTES;
    if (node->reconcile.is_disk_low != is_low)
        LOG_EVENT(node->env, is_low ? LOG_WARN : LOG_INFO, is_low ? "disk.full" : "disk.has_space",
            "free_bytes=%llu", (unsigned long long)node->free_bytes);
    node->reconcile.is_disk_low = is_low;
}

static void on_housekeeping(struct env_timer *timer)
{
    struct metadata_node *node = CONTAINER_OF(timer, struct metadata_node, timer);
    uint64_t applied = store_applied_index(node->store);
    uint64_t durable = store_durable_index(node->store);
    bool is_idle_long = env_now_ns(node->env) >= node->checkpoint_at_ns + CHECKPOINT_IDLE_NS;

    /* The first checkpoint is not delayed. A voter without one answers no watch while there is
     * no leader, and a recovery needs watches. */
    if (applied >= durable + node->config->checkpoint_entries ||
        (applied > durable && (is_idle_long || durable == 0)))
        metadata_node_checkpoint(node, node->config->snapshot_entries);
    if (node->sm.now != NODE_SERVING)
        return;
    leader_lookup_look(node);
    authority_duty_look(&node->authority);
    service_screen(node);
    events_service_look(&node->events);
    storage_scaler_look(&node->storage_scaler);
    metadata_node_zone_look(node);
    if (node->options.tls != NULL)
        tls_context_set_time(node->options.tls, cluster_clock_ms(&node->propose.clock));
    if (!node->has_space_req) {
        node->has_space_req = true;
        env_path_space(node->env, &node->space_req, node->config->data, &node->disk, on_space);
    }
    env_timer_after_ms(node->env, &node->timer, HOUSEKEEPING_MS, on_housekeeping);
}

void metadata_node_serve(struct metadata_node *node)
{
    if (!metadata_node_is_several(node) && !leader_duties_start(node))
        return;
    sm_move(&node->sm, NODE_SERVING);
    metadata_node_metrics_register(node);
    witnesses_start(&node->witnesses);
    node->checkpoint_at_ns = env_now_ns(node->env);
    env_timer_after_ms(node->env, &node->timer, HOUSEKEEPING_MS, on_housekeeping);
    LOG_EVENT(node->env, LOG_INFO, "meta.serving", "rpc=%s:%u incarnation=%llu applied=%llu",
        node->address.host, (unsigned)node->address.port,
        (unsigned long long)node->id.identity.incarnation,
        (unsigned long long)store_applied_index(node->store));
    authority_duty_look(&node->authority);
    node->is_open_told = true;
    node->options.on_open(node->options.context, STATUS_OK, "");
}

/* ---- closing --------------------------------------------------------------------------------- */

static void on_lock_closed(struct env_req *req)
{
    struct metadata_node *node = CONTAINER_OF(req, struct metadata_node, req);
    void (*closed)(void *context) = node->closed;
    void *context = node->options.context;

    revoked_deinit(&node->revoked);
    mem_free(node->env->mem, node);
    closed(context);
}

static void close_store(struct metadata_node *node)
{
    ASSERT(node->commands.request_count == 0);
    ASSERT(node->barriers.count == 0);
    ASSERT(!node->barriers.has_entry);
    ASSERT(!node->barriers.has_turn);
    if (node->fsm != NULL) {
        env_timer_stop(node->env, &node->commands.wait_timer);
        points_destroy(node->points);
        replicator_destroy(node->replicator);
        space_destroy(node->space);
        seal_keeper_destroy(node->keeper);
        watch_destroy(node->watch);
        scaler_destroy(node->scaler);
        biller_destroy(node->biller);
        sleep_destroy(node->sleep);
        grower_destroy(node->grower);
        opener_destroy(node->opener);
        reconcile_deinit(&node->reconcile);
        fsm_destroy(node->fsm);
    }
    if (node->store != NULL)
        store_close(node->store);
    if (node->lock != NULL)
        env_file_close(node->env, &node->req, node->lock, on_lock_closed);
    else
        env_defer(node->env, &node->req, on_lock_closed);
}

static void on_raft_closed(void *context)
{
    struct metadata_node *node = (struct metadata_node *)context;

    node->raft = NULL;
    metadata_node_close_step(node);
}

static void on_server_closed(void *context)
{
    struct metadata_node *node = (struct metadata_node *)context;

    node->server = NULL;
    metadata_node_close_step(node);
}

static void on_client_closed(void *context)
{
    struct metadata_node *node = (struct metadata_node *)context;

    node->registration.client = NULL;
    metadata_node_close_step(node);
}

/* Called again whenever something ended; goes on when nothing is in flight. */
void metadata_node_close_step(struct metadata_node *node)
{
    ASSERT(node->sm.now == NODE_CLOSING);
    if (node->server != NULL || node->has_req || node->has_space_req ||
        node->registration.client != NULL || node->roll_call.open_count > 0)
        return;
    if (node->raft != NULL) { /* it tells whoever still has a proposal in it */
        if (!node->is_raft_closing)
            raft_node_close(node->raft, on_raft_closed);
        node->is_raft_closing = true;
        return;
    }
    if (node->registration.has_own || node->authority.duty_count > 0 || node->duties.is_busy ||
        seal_keeper_is_busy(node->keeper) || (node->fsm != NULL && points_is_busy(node->points)))
        return;
    close_store(node);
}

void metadata_node_leave(struct metadata_node *node, void (*left)(void *context))
{
    if (node->fsm != NULL)
        voters_leave(&node->voters, left, node->options.context);
    else
        left(node->options.context);
}

void metadata_node_close(struct metadata_node *node, void (*closed)(void *context))
{
    ASSERT(node->sm.now != NODE_CLOSING);
    sm_move(&node->sm, NODE_CLOSING);
    node->closed = closed;
    env_timer_stop(node->env, &node->timer);
    if (node->fsm != NULL) { /* it has its parts */
        voters_stop(&node->voters);
        witnesses_stop(&node->witnesses);
        roll_call_stop(&node->roll_call);
        scaler_stop(node->scaler);
        biller_stop(node->biller);
        sleep_stop(node->sleep);
        grower_stop(node->grower);
        opener_stop(node->opener);
        points_stop(node->points);
        replicator_stop(node->replicator);
        reconcile_stop(&node->reconcile);
    }
    env_timer_stop(node->env, &node->registration.timer);
    if (node->registration.client != NULL)
        meta_client_close(node->registration.client, on_client_closed, node);
    if (node->fsm != NULL) { /* what only waits is answered */
        service_command_on_watched(node);
        service_barrier_submit(node);
        watch_stop(node->watch);
    }
    if (node->server != NULL)
        rpc_server_close(node->server, on_server_closed, node);
    else
        metadata_node_close_step(node);
}

/* ---- what others ask ------------------------------------------------------------------------- */

struct metadata_node *metadata_node_create(const struct metadata_node_options *options)
{
    struct metadata_node *node =
        (struct metadata_node *)mem_alloc(options->env->mem, sizeof(*node));

    node->options = *options;
    node->config = options->config;
    node->env = options->env;
    node->free_bytes = UINT64_MAX;
    node->is_alone = true;
    node->revoked.mem = options->env->mem;
    sm_init(&node->sm, metadata_node_states, NODE_STATE_COUNT, NODE_CREATED);
    node->life = (struct lifecycle){ &node->sm, on_part_failed, on_part_idle, node };
    metadata_node_open_begin(node);
    return node;
}

void metadata_node_status(const struct metadata_node *node, struct metadata_node_status *out)
{
    memset(out, 0, sizeof(*out));
    if (node->raft != NULL)
        out->raft = raft_node_status(node->raft);
    out->leads = out->raft.is_leader;
    if (node->store != NULL) {
        out->state_hash = store_hash(node->store);
        out->durable_index = store_durable_index(node->store);
    }
    if (node->sm.now == NODE_SERVING)
        out->lacks_seal_key = seal_keeper_is_missing(node->keeper);
    if (node->watch != NULL)
        out->watch_count = watch_count(node->watch);
}

const char *metadata_node_waits_for(const struct metadata_node *node)
{
    bool is_listening = node->sm.now == NODE_STARTING_RAFT && metadata_node_is_several(node);

    return is_listening || node->sm.now == NODE_SERVING ? NULL : "opening its databases";
}

const char *metadata_node_not_ready(const struct metadata_node *node)
{
    if (node->sm.now == NODE_FAILED)
        return "failed";
    if (node->sm.now == NODE_CLOSING)
        return "closing";
    if (node->sm.now == NODE_STARTING_RAFT)
        return node->registration.client != NULL
                   ? "joining: waiting for the leader, or catching up with the log"
                   : "waiting for the other voters";
    if (node->sm.now != NODE_SERVING)
        return "opening";
    if (metadata_node_is_several(node) && node->registration.step != REGISTRATION_RENEW)
        return "no leader has registered this node yet";
    if (node->witnesses.stale != 0)
        return "the metadata is stale: see `tidectl cluster health`";
    if (leader_lookup_is_missing(node))
        return "no leader: check that a majority of voters is running";
    if (node->voters.succession.is_disk_hung != 0)
        return "its disk hangs";
    if (node->voters.is_outvoted)
        return "its state differs from that of the other voters";
    if (seal_keeper_is_missing(node->keeper))
        return "this voter lacks the key that encrypts the cluster's secrets";
    return NULL;
}

struct meta_command metadata_node_cluster_init(const struct metadata_node *node)
{
    uint32_t first = node->options.first_format;

    return (struct meta_command){ .type = META_CLUSTER_INIT,
        .row = { .table = META_TABLE_CLUSTER,
            .cluster = { .uuid = node->id.identity.cluster,
                .format = first != 0 ? first : FORMAT_READ(node->env) } } };
}

bool metadata_node_is_removed(const struct metadata_node *node)
{
    return node->is_removed;
}

struct store *metadata_node_store(const struct metadata_node *node)
{
    return node->sm.now == NODE_SERVING ? node->store : NULL;
}

struct seal_keeper *metadata_node_keeper(const struct metadata_node *node)
{
    return node->keeper;
}

enum status metadata_node_certify(
    struct metadata_node *node, struct bytes request, struct writer *out, const char **why)
{
    return authority_certify_own(&node->authority, request, out, why);
}

void metadata_node_on_scrape(struct metadata_node *node)
{
    metadata_node_status(node, &node->gauges);
    node->summary = (struct summary){ 0 };
    if (node->sm.now != NODE_SERVING || !node->reconcile.is_leading)
        return;
    enum status status = 
        summary_take(node->store, cluster_clock_ms(&node->propose.clock), &node->summary);
    if (status != STATUS_OK)
        LOG_EVENT(node->env, LOG_WARN, "metrics.incomplete", "status=%s", status_name(status));
    node->summary.compute_late = scaler_is_late(node->scaler);
    struct shortages shortages;
    scaler_shortages(node->scaler, &shortages);
    node->summary.compute_missing = shortages.missing_count;
    node->summary.topics_overloaded = grower_alarms(node->grower)->count;
    const struct forecast *forecast = space_forecast(node->space);
    node->summary.full_in_seconds = forecast->alarm_count > 0 ? forecast->alarms[0].seconds : 0;
}
