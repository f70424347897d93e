/* Deletes obsolete objects. One storage node lists the cluster's objects in batches:
 *
 *   list -> ask the metadata leader -> read the owner marker -> condemn or delete -> list ...
 *
 * The first sweep that finds an upload obsolete *condemns* it, by writing an object whose key has
 * the time. A sweep after the grace period asks the leader again, and deletes it. So the grace
 * period survives restarts, and needs no state outside the bucket.
 *
 * A deletion also waits until two restore points have begun after the condemnation, because neither
 * of them can need the upload. Retention waits for them only for a limited time. */
#include "storage/cold/cold_private.h"

#define LANES          8u
#define BATCH_KEYS_MAX 1000u
#define SWEEPS_A_GRACE 4u
#define PERIOD_MS_MAX  21600000u
#define EXPIRED_MS     3600000u /* that limited time */
#define CLOCKS_MS      1000u    /* by which this node's cluster time may be behind the leader's */

struct cold_sweep {
    struct cold_task lanes[LANES]; /* The first also lists, and reads the marker. */
    uint32_t busy_count;           /* 0: no sweep is running */
    uint64_t generation, ended_ms;
    char after[COLD_KEY_BYTES];
    bool has_more, is_aborted;
    struct cold_key keys[BATCH_KEYS_MAX]; /* listed; after the verdict, those to write or delete */
    bool is_deletion[BATCH_KEYS_MAX];
    uint32_t key_count, next_key;
    struct upload_name names[UPLOAD_JUDGED_MAX];
    uint32_t name_count;
    struct cold_key condemned; /* the last condemnation; its upload may span several batches */
    struct meta_client_call judge;
};

static void list(struct cold *cold);

static bool is_same(const struct upload_name *a, const struct upload_name *b)
{
    return memcmp(a, b, sizeof(*a)) == 0;
}

static bool is_wanted(struct cold_task *task)
{
    const struct cold *cold = task->cold;

    /* After an outage, the verdicts and the marker are no longer fresh. */
    return cold_owns_bucket(cold) && cold->sweep->generation == cold->settings.generation &&
           cold_is_current(cold) && task->failure_count == 0;
}

static void lane_end(struct cold *cold)
{
    struct cold_sweep *sweep = cold->sweep;

    ASSERT(sweep->busy_count > 0 && sweep->busy_count <= LANES);
    if (--sweep->busy_count > 0)
        return;
    sweep->ended_ms = env_now_ms(cold->env);
    if (sweep->has_more && !sweep->is_aborted)
        list(cold);
}

static void lane_abort(struct cold_task *task)
{
    task->cold->sweep->is_aborted = true;
    lane_end(task->cold);
}

static void lane_step(struct cold_task *task)
{
    struct cold_sweep *sweep = task->cold->sweep;

    if (sweep->next_key == sweep->key_count || sweep->is_aborted) {
        lane_end(task->cold);
        return;
    }
    task->call =
        (struct s3_call){ .method = sweep->is_deletion[sweep->next_key] ? S3_DELETE : S3_PUT };
    cold_layout_key(task->cold->cluster, sweep->keys[sweep->next_key++], task->call.key);
    cold_link_run(task, lane_step);
}

static void on_marker(struct cold_task *task)
{
    struct cold_sweep *sweep = task->cold->sweep;
    struct bucket_outcome owner;

    cold_layout_judge_marker(task->cold->cluster, sweep->generation,
        task->call.status == STATUS_OK ? &task->call.data : NULL, &owner);
    if (owner.fault != BUCKET_FAULT_NONE) {
        lane_abort(task);
        return;
    }
    ASSERT(sweep->busy_count == 1 && sweep->next_key == 0);
    sweep->busy_count = LANES;
    for (uint32_t i = 0; i < LANES; i++)
        lane_step(&sweep->lanes[i]);
}

/* Returns true if no restore point needs the upload. Otherwise it asks for newer points. */
static bool is_unneeded(struct cold *cold, uint64_t time_ms, uint8_t verdict)
{
    struct cold_sweep *sweep = cold->sweep;
    uint64_t condemned_ms = sweep->condemned.number, prior_ms = cold->point.prior_ms;

    if (cold->store->format < FORMAT_CUSTODY || BUG(cold->env, manifest_names_deleted) ||
        (prior_ms > condemned_ms + CLOCKS_MS && prior_ms <= time_ms + CLOCKS_MS) ||
        (verdict == UPLOAD_EXPIRED &&
            time_ms - condemned_ms - cold->settings.grace_ms > EXPIRED_MS))
        return true;
    cold_point_hurry(cold);
    return false;
}

/* Replaces the listed keys by those that have to be written or deleted. */
static void plan(struct cold *cold, const uint8_t *verdicts)
{
    uint64_t time_ms = storage_meta_client_time_ms(cold->meta);
    struct cold_sweep *sweep = cold->sweep;
    uint32_t count = 0, name = 0;

    for (uint32_t i = 0; i < sweep->key_count; i++) {
        struct cold_key key = sweep->keys[i];
        bool is_first = !is_same(&key.name, &sweep->condemned.name);
        bool condemns = is_first && key.kind != COLD_CONDEMNED;

        name += !is_same(&key.name, &sweep->names[name]);
        /* The verdict about another upload must never delete this object. */
        ASSERT(name < sweep->name_count && is_same(&key.name, &sweep->names[name]));
        if (verdicts[name] != UPLOAD_OBSOLETE && verdicts[name] != UPLOAD_EXPIRED) {
            /* A copy of the cluster may have condemned it. That must not use up its grace. */
            sweep->is_deletion[count] = true;
            if (key.kind == COLD_CONDEMNED)
                sweep->keys[count++] = key;
            continue;
        }
        if (condemns)
            key = (struct cold_key){ key.name, COLD_CONDEMNED, time_ms };
        if (is_first)
            sweep->condemned = key;
        uint64_t age_ms = time_ms - u64_min(time_ms, sweep->condemned.number);
        if (condemns ||
            (age_ms > cold->settings.grace_ms && is_unneeded(cold, time_ms, verdicts[name]))) {
            sweep->is_deletion[count] = !condemns;
            sweep->keys[count++] = key;
        }
    }
    sweep->key_count = count;
}

static void on_judged(struct meta_client_call *call)
{
    struct cold *cold = (struct cold *)call->context;
    struct cold_sweep *sweep = cold->sweep;
    struct cold_task *task = &sweep->lanes[0];

    if (cold->is_closing)
        return;
    if (call->status != STATUS_OK || call->answer.text.size_bytes != sweep->name_count) {
        lane_abort(task);
        return;
    }
    plan(cold, call->answer.text.base);
    if (sweep->key_count == 0) {
        lane_end(cold);
        return;
    }
    task->call = (struct s3_call){
        .method = S3_GET, .key = COLD_MARKER_KEY, .size_bytes = COLD_MARKER_BYTES
    };
    cold_link_run(task, on_marker);
}

/* Returns false if the batch is full. Objects that TideMQ has not written are left alone. */
static bool take_object(struct cold *cold, const char *text)
{
    struct cold_sweep *sweep = cold->sweep;
    struct cold_key key;

    if (!cold_layout_parse_key(cold->cluster, text, &key))
        return true;
    const struct segment *segment = cold_segment(cold, &key.name);
    if (segment != NULL && segment->cold.upload.id == key.name.id && key.kind != COLD_CONDEMNED)
        return true;
    bool is_new =
        sweep->name_count == 0 || !is_same(&key.name, &sweep->names[sweep->name_count - 1]);
    if (sweep->key_count == BATCH_KEYS_MAX || (is_new && sweep->name_count == UPLOAD_JUDGED_MAX))
        return false;
    if (is_new)
        sweep->names[sweep->name_count++] = key.name;
    sweep->keys[sweep->key_count++] = key;
    return true;
}

static void on_listed(struct cold_task *task)
{
    struct cold_sweep *sweep = task->cold->sweep;
    const struct s3_call *call = &task->call;
    uint32_t count = 0;

    sweep->key_count = sweep->next_key = sweep->name_count = 0;
    while (count < call->object_count && take_object(task->cold, call->objects[count].key))
        memcpy(sweep->after, call->objects[count++].key, sizeof(sweep->after));
    sweep->has_more = call->has_more || count < call->object_count;
    if (sweep->name_count == 0) {
        lane_end(task->cold);
        return;
    }
    sweep->judge = (struct meta_client_call){
        .command = { .type = META_UPLOADS_JUDGE,
            .generation = sweep->generation,
            .payload = bytes_make(sweep->names, sweep->name_count * sizeof(sweep->names[0])) }
    };
    cold_command(task->cold, &sweep->judge, on_judged);
}

static void list(struct cold *cold)
{
    struct cold_task *task = &cold->sweep->lanes[0];

    ASSERT(cold->sweep->busy_count == 0);
    cold->sweep->busy_count = 1;
    task->call = (struct s3_call){ .method = S3_LIST };
    cold_layout_cluster_key(cold->cluster, task->call.key);
    memcpy(task->call.after, cold->sweep->after, sizeof(task->call.after));
    cold_link_run(task, on_listed);
}

/* Two sweepers at once would do no harm. */
static bool is_sweeper(const struct cold *cold)
{
    for (uint32_t i = 0; i < cold->live_count; i++) {
        if (memcmp(cold->live_nodes[i].bytes, cold->node.bytes, sizeof(cold->node.bytes)) < 0)
            return false;
    }
    return true;
}

void cold_sweep_tick(struct cold *cold)
{
    uint64_t period_ms = u64_min(cold->settings.grace_ms / SWEEPS_A_GRACE, PERIOD_MS_MAX);

    if (!cold_owns_bucket(cold) || !cold_is_current(cold) || !is_sweeper(cold))
        return;
    if (cold->sweep == NULL)
        cold->sweep = (struct cold_sweep *)mem_alloc(cold->env->mem, sizeof(*cold->sweep));
    struct cold_sweep *sweep = cold->sweep;
    if (sweep->is_aborted)
        period_ms = u64_min(period_ms, cold->config->bucket_check_ms);
    if (sweep->busy_count > 0 ||
        (sweep->generation == cold->settings.generation &&
            env_now_ms(cold->env) < sweep->ended_ms + u64_max(period_ms, COLD_RETRY_MS)))
        return;
    /* An aborted sweep continues behind its last batch, so that one failure starves no others. */
    if (!sweep->has_more)
        sweep->after[0] = 0;
    sweep->condemned = (struct cold_key){ .kind = COLD_FOLDER }; /* Its PUT may have failed. */
    sweep->is_aborted = false;
    sweep->generation = cold->settings.generation;
    for (uint32_t i = 0; i < LANES; i++)
        sweep->lanes[i] =
            (struct cold_task){ .cold = cold, .is_wanted = is_wanted, .abort = lane_abort };
    list(cold);
}
