/* See points.h. */
#include "meta/points/points.h"

#include "base/assert.h"
#include "meta/points/point_build.h"

#define IDLE_TICK_MS  500u
#define BUSY_TICK_MS  20u
#define RUNNING_MAX   64u /* logs at once */
#define STARTS_A_TICK 64u
#define PAUSE_MS      1000u /* between two points, and after a failure */
#define PUT_MS        20000u
#define PUT_RATE_MIN  50u /* bytes a millisecond */
#define REPORT_MS     60000u

enum phase { IDLE, SAVING, PROVING, PUTTING, RECORDING };

struct points {
    struct points_options options;
    struct point_context context;
    enum phase phase;
    uint64_t term;
    uint64_t begun_ms, ended_ms; /* of the last point that was stored, on this node's clock */
    uint64_t attempt_ms, next_ms, reported_ms;
    bool is_wanted; /* by a storage node */
    bool is_calling, is_closing_peers;
    uint32_t command_count;
    uint32_t put_count; /* It chooses the storage node. */
    struct meta_point point;
    struct point_log *logs;
    uint32_t log_count, done_count;
    struct rpc_call put;
    struct env_timer timer;
};

static void on_peers_closed(void *context)
{
    struct points *points = (struct points *)context;

    points->is_closing_peers = false;
    if (lifecycle_is(points->options.life, NODE_CLOSING))
        lifecycle_on_idle(points->options.life);
}

/* A command that is still in flight finds the phase changed, and the next point waits for it. */
static void end(struct points *points)
{
    for (uint32_t i = 0; i < points->log_count; i++)
        point_log_deinit(&points->logs[i]);
    mem_free(points->context.env->mem, points->logs);
    points->logs = NULL;
    points->log_count = points->done_count = 0;
    if (points->is_calling)
        rpc_peers_cancel(points->context.peers, &points->put);
    points->is_calling = false;
    points->phase = IDLE;
    points->next_ms = env_now_ms(points->context.env) + PAUSE_MS;
}

static void close_peers(struct points *points)
{
    if (points->context.peers == NULL)
        return;
    points->is_closing_peers = true;
    rpc_peers_close(points->context.peers, on_peers_closed, points);
    points->context.peers = NULL;
}

static void report(struct points *points, uint64_t shard, const char *reason)
{
    uint64_t now_ms = env_now_ms(points->context.env);

    if (points->reported_ms != 0 && now_ms < points->reported_ms + REPORT_MS)
        return;
    points->reported_ms = now_ms;
    LOG_EVENT(points->context.env, LOG_WARN, "restore_point.delayed", "shard=%llu reason=\"%s\"",
        (unsigned long long)shard, reason);
}

static void note(struct points *points, struct meta_point point, propose_cb done)
{
    struct propose_command *op = (struct propose_command *)propose_create(
        points->options.propose, sizeof(*op), &points->command_count, done, points);

    op->command = (struct meta_command){ .type = META_POINT_NOTE,
        .generation = points->context.generation,
        .row = { .table = META_TABLE_CLUSTER, .cluster.point = point } };
    propose_submit(points->options.propose, NULL, op);
}

/* ---- storing the manifest -------------------------------------------------------------------- */

static void on_recorded(struct propose_command *op)
{
    struct points *points = (struct points *)op->context;

    if (points->phase != RECORDING)
        return;
    if (op->status == STATUS_OK) {
        points->begun_ms = points->attempt_ms;
        points->ended_ms = env_now_ms(points->context.env);
    }
    end(points);
}

static void on_put(struct rpc_call *call)
{
    struct points *points = (struct points *)call->context;

    points->is_calling = false;
    if (call->status != STATUS_OK) {
        report(points, 0, "a storage node could not store the manifest");
        points->put_count++;
        end(points);
        return;
    }
    points->phase = RECORDING;
    note(points, points->point, on_recorded);
}

struct choice {
    struct uuid node;
    uint32_t count, wanted;
};

static bool node_visit(void *context, const struct meta_row *row)
{
    struct choice *choice = (struct choice *)context;

    if (row->node.role == META_ROLE_STORAGE &&
        (row->node.state == META_NODE_ACTIVE || row->node.state == META_NODE_DRAINING) &&
        choice->count++ <= choice->wanted)
        choice->node = row->node.uuid;
    return true;
}

static const char *put(struct points *points, struct bytes manifest)
{
    struct store *store = points->context.store;
    struct choice choice = { .wanted = points->put_count };
    struct env *env = points->context.env;
    struct meta_row row;

    if (store_all(store, META_TABLE_NODE, node_visit, &choice) != STATUS_OK ||
        !point_log_reach(&points->context, choice.node) ||
        store_get(store, store_scratch(store), META_TABLE_CLUSTER, 1, 0, &row) != STATUS_OK)
        return "no storage node is serving";
    if (points->put_count >= choice.count)
        points->put_count = 0;
    const struct point_put head = { .generation = points->context.generation,
        .index = points->point.index,
        .keep_index = row.cluster.point.index };
    size_t size_bytes = sizeof(head) + manifest.size_bytes;
    struct writer out = writer_make(mem_realloc(env->mem, NULL, size_bytes), size_bytes);
    writer_bytes(&out, BACKUP_BYTES(head));
    writer_bytes(&out, manifest);
    points->phase = PUTTING;
    points->is_calling = true;
    points->put = (struct rpc_call){ .method = POINT_PUT,
        .payload = writer_slice(&out),
        .deadline_ns = env_now_ns(env) + (PUT_MS + size_bytes / PUT_RATE_MIN) * 1000000u,
        .done = on_put,
        .context = points };
    rpc_peers_call(points->context.peers, choice.node, &points->put);
    mem_free(env->mem, out.base);
    return NULL;
}

static void on_proven(struct propose_command *op)
{
    struct points *points = (struct points *)op->context;
    struct point_build build = { .env = points->context.env,
        .store = points->context.store,
        .keeper = points->options.keeper,
        .logs = points->logs,
        .log_count = points->log_count,
        .point = { .index = op->index, .time_ms = points->point.time_ms } };

    if (points->phase != PROVING)
        return;
    if (op->status != STATUS_OK || reconcile_term(points->options.reconcile) != points->term) {
        end(points);
        return;
    }
    const char *problem = point_build(&build);
    points->point = build.point;
    if (problem == NULL)
        problem = put(points, build.manifest);
    mem_free(build.env->mem, (void *)(uintptr_t)build.manifest.base);
    if (problem != NULL) {
        report(points, 0, problem);
        end(points);
        points->next_ms += REPORT_MS / 10; /* A build is costly. */
    }
}

/* ---- the logs -------------------------------------------------------------------------------- */

static void run_logs(struct points *points, uint64_t period_ms)
{
    uint64_t late_ms = points->attempt_ms + u64_min(period_ms, REPORT_MS);
    uint32_t running_count = 0, run_count = 0;

    while (points->done_count < points->log_count &&
           point_log_is_ready(&points->logs[points->done_count]))
        points->done_count++;
    for (uint32_t i = points->done_count;
        i < points->log_count && running_count < RUNNING_MAX && run_count < STARTS_A_TICK; i++) {
        struct point_log *log = &points->logs[i];

        if (point_log_is_ready(log))
            continue;
        point_log_run(log);
        bool is_ready = point_log_is_ready(log);
        run_count += is_ready;
        running_count += !is_ready;
        if (!is_ready && log->obstacle != NULL && env_now_ms(points->context.env) > late_ms)
            report(points, log->shard.id, log->obstacle);
    }
    if (points->done_count == points->log_count && points->context.is_cutting) {
        points->context.is_cutting = false;
        points->done_count = 0;
    } else if (points->done_count == points->log_count && points->command_count == 0) {
        points->phase = PROVING;
        note(points, (struct meta_point){ .index = 0 }, on_proven);
    }
}

static bool shard_visit(void *context, const struct meta_row *row)
{
    struct points *points = (struct points *)context;
    size_t count = points->log_count++;

    if (count > 0 && (count & (count - 1)) == 0)
        points->logs = (struct point_log *)mem_realloc(
            points->context.env->mem, points->logs, 2 * count * sizeof(points->logs[0]));
    points->logs[count] =
        (struct point_log){ .context = &points->context, .shard.id = row->shard.id.value };
    return true;
}

static void on_peer_state(struct uuid node, bool is_up, void *context)
{
    struct points *points = (struct points *)context;

    if (!is_up && points->context.peers != NULL)
        rpc_peers_forget(points->context.peers, node);
}

static void begin(struct points *points)
{
    struct env *env = points->context.env;

    if (points->context.peers == NULL)
        points->context.peers = rpc_peers_create(&(struct rpc_peers_options){ .env = env,
            .tls = points->options.tls,
            .role = TLS_ROLE_STORAGE,
            .cluster = points->options.cluster,
            .on_state = on_peer_state,
            .context = points });
    points->phase = SAVING;
    points->context.is_cutting = true;
    points->is_wanted = false;
    points->attempt_ms = env_now_ms(env);
    points->point =
        (struct meta_point){ .time_ms = cluster_clock_ms(&points->options.propose->clock) };
    points->logs = (struct point_log *)mem_alloc(env->mem, sizeof(points->logs[0]));
    if (store_all(points->context.store, META_TABLE_SHARD, shard_visit, points) != STATUS_OK)
        end(points);
}

/* ---- the schedule ---------------------------------------------------------------------------- */

/* Returns false unless this voter leads with a verified state, and the cluster stores points. A
 * restore adds shards with old messages, which a point that has begun would take for empty. */
static bool read_settings(
    const struct points *points, struct meta_row *row, struct bucket_settings *out)
{
    const struct meta_command like = { .type = META_UPLOADS_JUDGE };
    struct store *store = points->context.store;
    struct bytes restore;

    return reconcile_term(points->options.reconcile) != 0 &&
           store_format(store) >= FORMAT_CUSTODY &&
           store_get(store, store_scratch(store), META_TABLE_CLUSTER, 1, 0, row) == STATUS_OK &&
           meta_cluster_uploads(&row->cluster) &&
           bucket_settings_decode(row->cluster.bucket, out) == STATUS_OK &&
           store_item_get(store, store_scratch(store), STORE_KIND_RESTORE, 0, &restore) ==
               STATUS_NOT_FOUND &&
           witnesses_refusal(points->options.witnesses, &like) == NULL &&
           cluster_clock_is_known(&points->options.propose->clock);
}

static void turn(struct points *points)
{
    uint64_t term = reconcile_term(points->options.reconcile);
    uint64_t now_ms = env_now_ms(points->context.env);
    struct bucket_settings settings;
    struct meta_row row;
    bool is_on = read_settings(points, &row, &settings);

    if (!is_on || term != points->term || settings.generation != points->context.generation) {
        end(points);
        points->term = term;
        points->context.generation = is_on ? settings.generation : 0;
        points->ended_ms = points->next_ms = 0;
    }
    if (!is_on) {
        close_peers(points);
        return;
    }
    /* The other half of the time is for the point itself. */
    uint64_t period_ms =
        settings.within_ms != 0 ? settings.within_ms / 2 : points->options.period_ms;
    if (row.cluster.point.due_ms == 0 && points->command_count == 0)
        note(points, (struct meta_point){ .index = 0 }, NULL);
    if (points->phase == IDLE && points->command_count == 0 && !points->is_closing_peers &&
        now_ms >= points->next_ms &&
        (points->ended_ms == 0 || points->is_wanted || now_ms >= points->begun_ms + period_ms))
        begin(points);
    if (points->phase == SAVING)
        run_logs(points, period_ms);
}

static void on_timer(struct env_timer *timer)
{
    struct points *points = CONTAINER_OF(timer, struct points, timer);

    turn(points);
    env_timer_after_ms(points->context.env, timer,
        points->phase == SAVING ? BUSY_TICK_MS : IDLE_TICK_MS, on_timer);
}

void points_hurry(struct points *points)
{
    points->is_wanted = true;
}

/* ---- life ------------------------------------------------------------------------------------ */

struct points *points_create(const struct points_options *options)
{
    struct env *env = options->propose->env;
    struct points *points = (struct points *)mem_alloc(env->mem, sizeof(*points));

    points->options = *options;
    points->context = (struct point_context){ .env = env, .store = options->propose->store };
    env_timer_after_ms(env, &points->timer, IDLE_TICK_MS, on_timer);
    return points;
}

void points_stop(struct points *points)
{
    env_timer_stop(points->context.env, &points->timer);
    end(points);
    close_peers(points);
}

bool points_is_busy(const struct points *points)
{
    return points->is_closing_peers;
}

void points_destroy(struct points *points)
{
    ASSERT(points->command_count == 0 && points->context.peers == NULL);
    mem_free(points->context.env->mem, points);
}
