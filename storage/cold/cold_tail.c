/* Answers POINT_SAVE: copies blocks of a segment without an upload into *tails*, so that a restore
 * point needs no seal.
 *
 *   list the tails -> (read one that is not verified | write the next blocks, and delete the tails
 *   that the new one contains)...
 *
 * A new tail repeats the small tails before it that are no longer than itself. So their number
 * grows only with the logarithm of the points, and then with the segment's size. Tails of two
 * replicas may overlap. A tail is deleted only for a verified one that contains it. */
#include "storage/cold/cold_private.h"
#include "storage/segments/segment_store_list.h"

#define TAILS_MAX   65536u
#define TRUST_MS    86400000u /* After this time, the tails are read again. */
#define LIST_CHECKS 240u      /* The tails of a quiet segment are listed once in so many checks. */
#define SMALL_PARTS 8u        /* A tail is small below this part of an object. */

struct tail {
    uint32_t first, end; /* `end` is 0 if it is damaged or deleted */
    uint32_t size_bytes;
};

struct tail_job {
    struct cold_errand errand; /* Its list has the tails. */
    struct upload_name name;
    uint32_t count;
    uint64_t first, end; /* that are wanted */
    uint64_t position;   /* Verified tails reach up to here. */
    struct tail current;
    struct tail *reading; /* in the list: the one that is being verified */
    struct segment_store_list read;
};

static void step(struct tail_job *job);

static struct tail_job *job_of(struct cold_task *task)
{
    return CONTAINER_OF(task, struct tail_job, errand.task);
}

static struct tail *tails_of(const struct tail_job *job)
{
    return (struct tail *)job->errand.list;
}

static void prepare(struct tail_job *job, enum s3_method method, struct tail tail)
{
    struct cold_task *task = &job->errand.task;

    task->call = (struct s3_call){ .method = method };
    task->call.size_bytes = method == S3_GET ? tail.size_bytes : 0;
    cold_layout_key(task->cold->cluster,
        (struct cold_key){ job->name, COLD_TAIL, cold_layout_tail(tail.first, tail.end) },
        task->call.key);
}

static void add_tail(struct tail_job *job, struct tail tail)
{
    if ((job->count & (job->count - 1)) == 0)
        job->errand.list = mem_realloc(job->errand.task.cold->env->mem, job->errand.list,
            (2 * (size_t)job->count + 1) * sizeof(tail));
    tails_of(job)[job->count++] = tail;
}

static void note_verified(struct tail_job *job)
{
    struct segment *segment = cold_segment(job->errand.task.cold, &job->name);

    job->position = u64_max(job->position, job->current.end);
    if (segment != NULL && segment->cold.plan.tail_generation == job->errand.generation)
        segment->cold.plan.tail_end = u64_max(segment->cold.plan.tail_end, job->position);
}

/* Returns how many whole blocks of the segment there are from `first` on, or 0 if any is not. */
static uint32_t count_blocks(struct segment_id id, uint32_t first, struct bytes blocks)
{
    struct block_header header;
    size_t block_bytes;
    uint32_t count = 0;

    for (; blocks.size_bytes > 0; blocks = bytes_after(blocks, block_bytes), count++) {
        if (block_verify(blocks, &header, &block_bytes) != STATUS_OK ||
            !segment_equal(header.segment, id) || header.index != (uint64_t)first + count)
            return 0;
    }
    return count;
}

/* ---- writing a tail -------------------------------------------------------------------------- */

static void delete_contained(struct cold_task *task)
{
    struct tail_job *job = job_of(task);
    const struct tail own = job->current;

    ASSERT(own.end <= job->position); /* Only a verified tail replaces others. */
    for (uint32_t i = 0; i < job->count; i++) {
        struct tail *tail = &tails_of(job)[i];

        if (tail->end == 0 || tail->first < own.first || tail->end > own.end ||
            (tail->first == own.first && tail->end == own.end))
            continue;
        prepare(job, S3_DELETE, *tail);
        tail->end = 0;
        cold_link_run(task, delete_contained);
        return;
    }
    add_tail(job, own);
    step(job);
}

static void on_stored(struct cold_errand *errand)
{
    note_verified(job_of(&errand->task));
    delete_contained(&errand->task);
}

static void read_blocks(struct tail_job *job);

static void store_tail(struct tail_job *job)
{
    struct cold_errand *errand = &job->errand;

    ASSERT(job->current.first <= job->position);
    ASSERT(job->current.end > job->position);
    if (!errand->task.is_wanted(&errand->task)) {
        cold_errand_end(errand, STATUS_AGAIN);
        return;
    }
    prepare(job, S3_PUT, job->current);
    errand->task.call.is_urgent =
        errand->object_bytes < errand->task.cold->config->bucket_object_bytes / SMALL_PARTS;
    cold_errand_store(errand, on_stored);
}

/* A tail ends before a block that an operator has given up, and the next one begins after it. */
static void on_unreadable(struct tail_job *job, enum status status)
{
    const struct segment *segment = cold_segment(job->errand.task.cold, &job->name);
    uint32_t index = job->current.end;

    if (segment == NULL || !segment_is_given_up(segment, index) ||
        (status != STATUS_CORRUPT && status != STATUS_AGAIN)) {
        cold_errand_end(&job->errand, status);
    } else if (index > job->position) {
        store_tail(job);
    } else if (index < job->position) { /* An earlier tail has it, and is not repeated then. */
        job->current =
            (struct tail){ .first = (uint32_t)job->position, .end = (uint32_t)job->position };
        job->errand.object_bytes = 0;
        read_blocks(job);
    } else {
        job->current.end =
            index < segment->durable ? index + 1 : (uint32_t)u64_min(segment->lost_end, job->end);
        note_verified(job);
        step(job);
    }
}

static void on_blocks(struct segment_store_list *read)
{
    struct tail_job *job = CONTAINER_OF(read, struct tail_job, read);
    struct cold_errand *errand = &job->errand;
    const struct cold *cold = errand->task.cold;
    struct bytes blocks = read->result.blocks;

    if (cold->is_closing)
        return;
    uint32_t count =
        read->status == STATUS_OK ? count_blocks(errand->segment, job->current.end, blocks) : 0;
    if (count == 0) {
        on_unreadable(job, read->status == STATUS_OK ? STATUS_CORRUPT : read->status);
        return;
    }
    errand->object = (uint8_t *)mem_realloc(
        cold->env->mem, errand->object, errand->object_bytes + blocks.size_bytes);
    memcpy(errand->object + errand->object_bytes, blocks.base, blocks.size_bytes);
    errand->object_bytes += blocks.size_bytes;
    job->current.end += count;
    job->current.size_bytes = (uint32_t)errand->object_bytes;
    if (job->current.end < job->end && (errand->object_bytes < cold->config->bucket_object_bytes ||
                                           job->current.end <= job->position))
        read_blocks(job);
    else
        store_tail(job);
}

static void read_blocks(struct tail_job *job)
{
    const struct cold *cold = job->errand.task.cold;
    struct storage_read_many_request *request = &job->read.request;

    ASSERT(job->current.end < job->end);
    request->segment = job->errand.segment;
    request->bytes_max = (uint32_t)u64_min(cold->config->bucket_object_bytes, MIB(1));
    request->count = (uint8_t)u64_min(job->end - job->current.end, STORAGE_READ_MANY_MAX);
    for (uint32_t i = 0; i < request->count; i++)
        request->indexes[i] = (uint64_t)job->current.end + i;
    job->read.done = on_blocks;
    segment_store_list(cold->store, &job->read);
}

static void write_tail(struct tail_job *job)
{
    uint64_t small_bytes = job->errand.task.cold->config->bucket_object_bytes / SMALL_PARTS;
    uint64_t repeated_bytes = 0;
    uint32_t start = (uint32_t)job->position;

    /* The listing is in the order of the tails' first blocks. */
    for (uint32_t i = job->count; i-- > 0 && repeated_bytes < small_bytes;) {
        const struct tail *tail = &tails_of(job)[i];

        if (tail->end == 0 || tail->end != start)
            continue;
        if (tail->first < job->first || tail->size_bytes >= small_bytes ||
            tail->end - tail->first > job->end - start)
            break;
        start = tail->first;
        repeated_bytes += tail->size_bytes;
    }
    job->current = (struct tail){ .first = start, .end = start };
    job->errand.object_bytes = 0;
    read_blocks(job);
}

/* ---- the tails that exist -------------------------------------------------------------------- */

static struct tail *tail_at_position(const struct tail_job *job)
{
    struct tail *best = NULL;

    for (uint32_t i = 0; i < job->count; i++) {
        struct tail *tail = &tails_of(job)[i];

        if (tail->first <= job->position && tail->end > (best != NULL ? best->end : job->position))
            best = tail;
    }
    return best;
}

/* Returns where the next tail after the position begins. */
static uint64_t next_first(const struct tail_job *job)
{
    uint64_t first = UINT64_MAX;

    for (uint32_t i = 0; i < job->count; i++) {
        if (tails_of(job)[i].end != 0 && tails_of(job)[i].first > job->position)
            first = u64_min(first, tails_of(job)[i].first);
    }
    return first;
}

static void on_tail(struct cold_task *task)
{
    struct tail_job *job = job_of(task);
    const struct tail tail = job->current;

    ASSERT(job->reading->end == tail.end);
    if (task->call.status == STATUS_OK &&
        count_blocks(job->errand.segment, tail.first, task->call.data) == tail.end - tail.first)
        note_verified(job);
    else
        job->reading->end = 0;
    step(job);
}

static void step(struct tail_job *job)
{
    struct segment *segment = cold_segment(job->errand.task.cold, &job->name);
    struct tail *tail;

    if (segment == NULL || job->errand.is_cancelled) {
        cold_errand_end(&job->errand, STATUS_NOT_FOUND);
        return;
    }
    for (uint64_t trusted_end = segment->cold.plan.tail_end;;) {
        tail = tail_at_position(job);
        if (tail != NULL && tail->end <= trusted_end)
            job->position = tail->end;
        else if (tail == NULL && job->position < trusted_end &&
                 segment_is_given_up(segment, job->position))
            job->position = u64_min(u64_min(trusted_end, segment->lost_end), next_first(job));
        else
            break;
    }
    if (job->position >= job->end) {
        segment->cold.plan.tail_listed_ms = env_now_ms(job->errand.task.cold->env);
        cold_errand_end(&job->errand, STATUS_OK);
    } else if (tail == NULL) {
        write_tail(job);
    } else {
        job->current = *tail;
        job->reading = tail;
        prepare(job, S3_GET, *tail);
        cold_link_run(&job->errand.task, on_tail);
    }
}

static void on_listed(struct cold_task *task)
{
    struct tail_job *job = job_of(task);
    struct s3_call *call = &task->call;
    struct cold_key key;

    for (uint32_t i = 0; i < call->object_count && job->count < TAILS_MAX; i++) {
        const struct s3_object *object = &call->objects[i];

        if (!cold_layout_parse_key(task->cold->cluster, object->key, &key) ||
            key.kind != COLD_TAIL || object->is_archived || object->size_bytes == 0 ||
            object->size_bytes > 2 * COLD_OBJECT_BYTES_MAX)
            continue;
        add_tail(job, (struct tail){ (uint32_t)(key.number >> 32), (uint32_t)key.number,
                          (uint32_t)object->size_bytes });
    }
    if (!call->has_more) {
        step(job);
        return;
    }
    memcpy(call->after, call->objects[call->object_count - 1].key, sizeof(call->after));
    cold_link_run(task, on_listed);
}

/* ---- requests -------------------------------------------------------------------------------- */

/* Returns END if there is work to do, and else the answer. */
static enum status judge(struct cold *cold, struct segment *segment, struct point_blocks asked)
{
    uint64_t now_ms = env_now_ms(cold->env);

    if (segment == NULL || segment->is_deleted)
        return STATUS_NOT_FOUND;
    struct segment_cold_plan *plan = &segment->cold.plan;
    for (const struct cold_errand *other = cold->errands; other != NULL; other = other->next) {
        if (segment_equal(other->segment, segment->id))
            return STATUS_OVERLOAD;
    }
    if (plan->tail_generation != asked.generation || now_ms > plan->tail_ms + TRUST_MS) {
        plan->tail_generation = asked.generation;
        plan->tail_ms = now_ms;
        plan->tail_end = 0;
    }
    if (plan->tail_end >= asked.end && segment->cold.upload.id == 0 &&
        now_ms < plan->tail_listed_ms + LIST_CHECKS * cold->config->bucket_check_ms)
        return STATUS_OK;
    return segment->cold.upload.id != 0 || cold_upload_is_due(segment) ? STATUS_OVERLOAD
                                                                       : STATUS_END;
}

void cold_tail_on_save(struct rpc_request *request, void *context)
{
    struct cold *cold = (struct cold *)context;
    struct reader in = { request->payload };
    struct point_blocks asked;

    if (BACKUP_TAKE(&in, asked) != STATUS_OK || asked.first >= asked.end ||
        asked.end > UINT32_MAX) {
        rpc_request_answer(request, STATUS_INVALID, BYTES_NONE);
        return;
    }
    const struct segment_id id = { { asked.shard }, asked.epoch, (uint32_t)asked.seq };
    struct segment *segment = segment_table_find(&cold->store->table, id);
    enum status status = judge(cold, segment, asked);
    if (status != STATUS_END) {
        rpc_request_answer(request, status, BYTES_NONE);
        return;
    }
    struct tail_job *job =
        (struct tail_job *)cold_errand_begin(cold, request, asked.generation, sizeof(*job));
    if (job == NULL)
        return;
    job->errand.segment = id;
    job->name = upload_name_of_tails(asked.shard, asked.epoch, id.seq, segment->base);
    job->first = job->position = asked.first;
    job->end = asked.end;
    job->errand.task.call = (struct s3_call){ .method = S3_LIST };
    cold_layout_key(
        cold->cluster, (struct cold_key){ job->name, COLD_FOLDER, 0 }, job->errand.task.call.key);
    cold_link_run(&job->errand.task, on_listed);
}
