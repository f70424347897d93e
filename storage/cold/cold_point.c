/* A storage node's part in restore points (net/proto/point.h). The leader repeats each request
 * until it succeeds, so nothing here is retried. */
#include "storage/cold/cold_private.h"

#define ERRANDS_MAX 8u

/* ---- errands --------------------------------------------------------------------------------- */

static struct cold_errand *errand_of(struct cold_task *task)
{
    return CONTAINER_OF(task, struct cold_errand, task);
}

static void errand_free(struct cold *cold, struct cold_errand *errand)
{
    DL_DELETE(cold->errands, errand);
    mem_free(cold->env->mem, errand->object);
    mem_free(cold->env->mem, errand->list);
    mem_free(cold->env->mem, errand);
}

static void answer(struct cold_errand *errand, enum status status)
{
    struct rpc_request *request = errand->request;

    ASSERT(request != NULL);
    errand->request = NULL;
    request->on_cancel = NULL;
    rpc_request_answer(request, status, BYTES_NONE);
}

void cold_errand_end(struct cold_errand *errand, enum status status)
{
    answer(errand, status);
    errand_free(errand->task.cold, errand);
}

static bool is_wanted(struct cold_task *task)
{
    return cold_owns_bucket(task->cold) &&
           errand_of(task)->generation == task->cold->settings.generation;
}

static void on_abort(struct cold_task *task)
{
    cold_errand_end(errand_of(task), STATUS_UNAVAILABLE);
}

static bool on_failure(struct cold_task *task)
{
    on_abort(task);
    return true;
}

static void on_cancel(struct rpc_request *request)
{
    ((struct cold_errand *)request->context)->is_cancelled = true;
}

void *cold_errand_begin(
    struct cold *cold, struct rpc_request *request, uint64_t generation, size_t size_bytes)
{
    struct cold_errand *errand;
    uint32_t count;

    ASSERT(size_bytes >= sizeof(*errand));
    DL_COUNT(cold->errands, errand, count);
    bool is_ready =
        !cold->is_closing && cold_owns_bucket(cold) && generation == cold->settings.generation;
    if (!is_ready || (count >= ERRANDS_MAX && request->method == POINT_SAVE)) {
        rpc_request_answer(request, is_ready ? STATUS_OVERLOAD : STATUS_AGAIN, BYTES_NONE);
        return NULL;
    }
    errand = (struct cold_errand *)mem_alloc(cold->env->mem, size_bytes);
    errand->task = (struct cold_task){
        .cold = cold, .is_wanted = is_wanted, .abort = on_abort, .on_failure = on_failure
    };
    errand->request = request;
    errand->generation = generation;
    request->context = errand;
    request->on_cancel = on_cancel;
    DL_APPEND(cold->errands, errand);
    return errand;
}

static void on_discarded(struct cold_task *task)
{
    cold_errand_end(errand_of(task), STATUS_UNAVAILABLE);
}

static void on_read_back(struct cold_task *task)
{
    struct cold_errand *errand = errand_of(task);

    if (task->call.status == STATUS_OK &&
        bytes_equal(task->call.data, bytes_make(errand->object, errand->object_bytes))) {
        errand->stored(errand);
    } else if (task->call.status == STATUS_OK && errand->request->method == POINT_PUT) {
        task->call.method = S3_DELETE; /* A restore would have to skip it. */
        cold_link_run(task, on_discarded);
    } else {
        on_discarded(task);
    }
}

static void on_written(struct cold_task *task)
{
    task->call.method = S3_GET;
    task->call.body = BYTES_NONE;
    task->call.size_bytes = (uint32_t)errand_of(task)->object_bytes + 1;
    cold_link_run(task, on_read_back);
}

void cold_errand_store(struct cold_errand *errand, void (*stored)(struct cold_errand *errand))
{
    ASSERT(errand->object_bytes > 0);
    ASSERT(errand->request != NULL);
    errand->stored = stored;
    errand->task.call.method = S3_PUT;
    errand->task.call.body = bytes_make(errand->object, errand->object_bytes);
    cold_link_run(&errand->task, on_written);
}

void cold_point_close(struct cold *cold)
{
    for (struct cold_errand *errand = cold->errands; errand != NULL; errand = errand->next)
        answer(errand, STATUS_UNAVAILABLE);
}

void cold_point_free(struct cold *cold)
{
    while (cold->errands != NULL)
        errand_free(cold, cold->errands);
}

/* ---- asking for a point ---------------------------------------------------------------------- */

static void on_hurried(struct meta_client_call *call)
{
    struct cold *cold = (struct cold *)call->context;

    ASSERT(cold->is_hurrying);
    cold->is_hurrying = false;
}

void cold_point_hurry(struct cold *cold)
{
    if (cold->is_hurrying || cold->is_closing || cold->meta == NULL ||
        cold->settings.generation == 0 || cold->store->format < FORMAT_CUSTODY)
        return;
    cold->is_hurrying = true;
    cold->hurry = (struct meta_client_call){ .method = POINT_WANTED };
    cold_call(cold, &cold->hurry, on_hurried);
}

/* ---- lengths --------------------------------------------------------------------------------- */

void cold_point_on_length(struct rpc_request *request, void *context)
{
    struct segment_store *store = ((struct cold *)context)->store;
    struct reader in = { request->payload };
    struct point_blocks asked;

    if (BACKUP_TAKE(&in, asked) != STATUS_OK || store->state != SEGMENT_STORE_SERVING) {
        rpc_request_answer(request, STATUS_UNAVAILABLE, BYTES_NONE);
        return;
    }
    const struct segment *segment = segment_table_find(
        &store->table, (struct segment_id){ { asked.shard }, asked.epoch, (uint32_t)asked.seq });
    struct point_length told = { .is_clean = !store->table.is_unverified };
    if (segment != NULL)
        told = (struct point_length){ .length = segment_effective_length(segment),
            .is_clean = segment->health == STORAGE_CLEAN };
    rpc_request_answer(request, STATUS_OK, BACKUP_BYTES(told));
}

/* ---- manifests ------------------------------------------------------------------------------- */

#define OLD_MAX 16u /* manifests that one request deletes */

struct manifest_job {
    struct cold_errand errand;
    uint64_t keep_index;
    uint64_t old[OLD_MAX];
    uint32_t old_count;
};

/* The manifest is stored, whatever happens to the old ones. */
static bool on_cleanup_failure(struct cold_task *task)
{
    cold_errand_end(errand_of(task), STATUS_OK);
    return true;
}

static void delete_next(struct cold_task *task)
{
    struct manifest_job *job = CONTAINER_OF(task, struct manifest_job, errand.task);

    if (job->old_count == 0) {
        cold_errand_end(&job->errand, STATUS_OK);
        return;
    }
    ASSERT(job->old[job->old_count - 1] < job->keep_index);
    task->call = (struct s3_call){ .method = S3_DELETE, .attempts_max = 1 };
    cold_layout_point_key(task->cold->cluster, job->old[--job->old_count], task->call.key);
    cold_link_run(task, delete_next);
}

static void on_listed(struct cold_task *task)
{
    struct manifest_job *job = CONTAINER_OF(task, struct manifest_job, errand.task);

    for (uint32_t i = 0; i < task->call.object_count && job->old_count < OLD_MAX; i++) {
        uint64_t index =
            cold_layout_parse_point_key(task->cold->cluster, task->call.objects[i].key);

        if (index != 0 && index < job->keep_index)
            job->old[job->old_count++] = index;
    }
    delete_next(task);
}

static void on_manifest_stored(struct cold_errand *errand)
{
    struct cold_task *task = &errand->task;

    task->on_failure = on_cleanup_failure;
    task->call = (struct s3_call){ .method = S3_LIST, .attempts_max = 1 };
    cold_layout_point_key(task->cold->cluster, 0, task->call.key);
    cold_link_run(task, on_listed);
}

void cold_point_on_put(struct rpc_request *request, void *context)
{
    struct cold *cold = (struct cold *)context;
    struct reader in = { request->payload };
    struct point_put head;

    if (BACKUP_TAKE(&in, head) != STATUS_OK || head.index <= head.keep_index ||
        reader_left(&in) == 0) {
        rpc_request_answer(request, STATUS_INVALID, BYTES_NONE);
        return;
    }
    struct manifest_job *job =
        (struct manifest_job *)cold_errand_begin(cold, request, head.generation, sizeof(*job));
    if (job == NULL)
        return;
    /* A closing node answers the request before its upload has ended. */
    job->errand.object_bytes = reader_left(&in);
    job->errand.object = (uint8_t *)mem_realloc(cold->env->mem, NULL, reader_left(&in));
    memcpy(job->errand.object, in.rest.base, reader_left(&in));
    job->keep_index = head.keep_index;
    job->errand.task.call.is_urgent = true;
    cold_layout_point_key(cold->cluster, head.index, job->errand.task.call.key);
    cold_errand_store(&job->errand, on_manifest_stored);
}
