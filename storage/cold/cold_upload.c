/* Uploads sealed segments. One upload takes these steps:
 *
 *   (read blocks -> put an object)... -> put the index -> read everything back -> commit
 *
 * Two replicas may upload the same segment. Their keys differ, the first commit wins, and the
 * sweep deletes the other's objects. */
#include "base/checksum.h"
#include "storage/cold/cold_private.h"
#include "storage/segments/segment_store_list.h"

#define UPLOADS_MAX     6u
#define IDLE_BLOCKS_MAX 16u

struct cold_upload {
    struct cold_verify verify; /* Its task, name, upload and chunks serve the earlier steps too. */
    uint64_t generation;
    uint64_t next_index;
    uint32_t chain; /* of the block before that one */
    uint32_t chunk_count, object_count;
    uint8_t *object;
    size_t object_bytes, capacity_bytes;
    /* A list reads only the pages of its blocks. A range would read those of all other shards. */
    struct segment_store_list read;
    struct meta_client_call commit;
    void (*resume)(struct cold_upload *job); /* at the next tick, or NULL */
    struct cold_upload *prev, *next;
};

static void read_blocks(struct cold_upload *job);
static void commit(struct cold_upload *job);

static struct cold_upload *job_of(struct cold_task *task)
{
    return CONTAINER_OF(task, struct cold_upload, verify.task);
}

bool cold_upload_is_due(const struct segment *segment)
{
    const struct segment_cold *state = &segment->cold;

    /* All replicas drop their blocks for an upload, so it must cover what the last one did. */
    if (state->upload.version != 0 && segment->first > u64_max(state->upload.first, state->trim))
        return false;
    /* The last few blocks of an idle shard outlive the retention, and so would their objects. */
    return !segment->is_deleted && (state->upload.id == 0 || state->damaged_end != 0) &&
           (state->is_released || segment->sealed_length >= IDLE_BLOCKS_MAX) &&
           segment->sealed_length <= UINT32_MAX && segment_has_all(segment);
}

static bool is_wanted(struct cold_task *task)
{
    const struct cold_upload *job = job_of(task);
    const struct segment *segment = cold_segment(task->cold, &job->verify.name);

    return segment != NULL && segment->cold.upload.version < job->verify.upload.version &&
           task->cold->settings.generation == job->generation && cold_owns_bucket(task->cold);
}

static void job_free(struct cold *cold, struct cold_upload *job)
{
    DL_DELETE(cold->uploads, job);
    mem_free(cold->env->mem, job->object);
    mem_free(cold->env->mem, job->verify.chunks);
    mem_free(cold->env->mem, job);
}

static void finish(struct cold_task *task)
{
    struct segment *segment = cold_segment(task->cold, &job_of(task)->verify.name);

    if (segment != NULL)
        segment->cold.plan.is_busy = false;
    job_free(task->cold, job_of(task));
}

static void fail(struct cold_upload *job, const char *reason)
{
    struct cold *cold = job->verify.task.cold;
    struct segment *segment = cold_segment(cold, &job->verify.name);

    LOG_EVENT(cold->env, LOG_WARN, "upload.failed", "shard=%llu seq=%u reason=\"%s\"",
        (unsigned long long)job->verify.name.shard, job->verify.name.seq, reason);
    if (segment != NULL)
        cold_back_off(cold, segment);
    finish(&job->verify.task);
}

/* ---- verifying and committing ---------------------------------------------------------------- */

static void on_committed(struct meta_client_call *call)
{
    struct cold_upload *job = CONTAINER_OF(call, struct cold_upload, commit);
    struct cold *cold = job->verify.task.cold;
    struct meta_row row;

    if (cold->is_closing)
        return;
    if (call->status != STATUS_OK && status_class(call->status) != STATUS_CLASS_FINAL) {
        job->resume = commit;
        return;
    }
    if (call->status != STATUS_OK || meta_row_decode(&call->answer.rows, &row) != STATUS_OK ||
        row.table != META_TABLE_SEGMENT) {
        fail(job, "the segment or the bucket's settings have changed");
        return;
    }
    /* The watch may be behind, and the segment must not be uploaded again meanwhile. */
    if (is_wanted(&job->verify.task))
        segment_store_cold_on_row(cold->store, &row.segment);
    if (row.segment.upload.id == job->verify.upload.id)
        LOG_EVENT(cold->env, LOG_INFO, "segment.uploaded",
            "shard=%llu seq=%u version=%u bytes=%llu", (unsigned long long)job->verify.name.shard,
            job->verify.name.seq, job->verify.name.version,
            (unsigned long long)job->verify.upload.size_bytes);
    finish(&job->verify.task);
}

static void commit(struct cold_upload *job)
{
    /* The commit allows every replica to drop the blocks, so all of them must be uploaded. */
    ASSERT(job->next_index == job->verify.upload.length && job->object == NULL);
    job->commit = (struct meta_client_call){
        .command = { .type = META_SEGMENT_UPLOADED,
            .generation = job->generation,
            .row = { .table = META_TABLE_SEGMENT,
                .segment = { .id = job->read.request.segment,
                    .upload = job->verify.upload,
                    .read_ms = cold_storable_ms(job->verify.task.cold, job->verify.began_ms) } } }
    };
    cold_command(job->verify.task.cold, &job->commit, on_committed);
}

static void on_verified(struct cold_verify *verify)
{
    if (verify->damaged_end != 0 && !BUG(verify->task.cold->env, upload_not_verified)) {
        fail(job_of(&verify->task), "the bucket did not return the uploaded bytes");
        return;
    }
    if (BUG(verify->task.cold->env, dropped_before_commit)) {
        cold_segment(verify->task.cold, &verify->name)->cold.upload = verify->upload;
        finish(&verify->task);
        return;
    }
    commit(job_of(&verify->task));
}

static void on_index_put(struct cold_task *task)
{
    cold_verify_start(&job_of(task)->verify);
}

/* ---- writing objects ------------------------------------------------------------------------- */

static void put(struct cold_upload *job, enum cold_kind kind, struct bytes body,
    void (*done)(struct cold_task *task))
{
    struct cold_task *task = &job->verify.task;

    task->call = (struct s3_call){ .method = S3_PUT, .body = body };
    cold_layout_key(task->cold->cluster,
        (struct cold_key){ job->verify.name, kind, job->object_count }, task->call.key);
    cold_link_run(task, done);
}

static void on_object_put(struct cold_task *task)
{
    struct cold_upload *job = job_of(task);
    struct upload *upload = &job->verify.upload;

    job->object_count++;
    job->object_bytes = 0;
    upload->index_bytes = job->chunk_count * (uint32_t)sizeof(struct cold_chunk);
    if (!upload_is_valid(upload)) {
        fail(job, "the segment's index is too large: raise bucket-object-bytes");
    } else if (job->next_index < upload->length) {
        read_blocks(job);
    } else {
        mem_free(task->cold->env->mem, job->object);
        job->object = NULL;
        upload->index_crc = crc32c(0, job->verify.chunks, upload->index_bytes);
        put(job, COLD_INDEX, bytes_make(job->verify.chunks, upload->index_bytes), on_index_put);
    }
}

static struct cold_chunk *open_chunk(struct cold_upload *job)
{
    const struct cold *cold = job->verify.task.cold;
    uint32_t count = job->chunk_count;

    if (job->object_bytes > 0 && job->verify.chunks[count - 1].size_bytes <
                                     cold->config->bucket_object_bytes / COLD_OBJECT_CHUNKS)
        return &job->verify.chunks[count - 1];
    if ((count & (count - 1)) == 0)
        job->verify.chunks = (struct cold_chunk *)mem_realloc(cold->env->mem, job->verify.chunks,
            (2 * (size_t)count + 1) * sizeof(struct cold_chunk));
    job->verify.chunks[count] = (struct cold_chunk){ .first = (uint32_t)job->next_index,
        .object = job->object_count,
        .position = (uint32_t)job->object_bytes };
    return &job->verify.chunks[job->chunk_count++];
}

/* Adds blocks that the store has verified. Returns false if they do not continue the chain. */
static bool add_blocks(struct cold_upload *job, struct bytes blocks)
{
    const struct cold *cold = job->verify.task.cold;
    struct upload *upload = &job->verify.upload;
    struct block_header header;

    if (job->object_bytes + blocks.size_bytes > job->capacity_bytes) {
        job->capacity_bytes = cold->config->bucket_object_bytes + blocks.size_bytes;
        job->object = (uint8_t *)mem_realloc(cold->env->mem, job->object, job->capacity_bytes);
    }
    memcpy(job->object + job->object_bytes, blocks.base, blocks.size_bytes);
    for (; blocks.size_bytes > 0; job->next_index++) {
        bool is_first = job->next_index == upload->first;

        if (block_header_decode(blocks, &header) != STATUS_OK || header.index != job->next_index ||
            (!is_first && header.chain != block_chain(job->chain, &header)))
            return false;
        uint32_t size_bytes = BLOCK_HEADER_BYTES + header.payload_bytes;
        struct cold_chunk *chunk = open_chunk(job);
        chunk->crc = crc32c(chunk->crc, blocks.base, size_bytes);
        chunk->size_bytes += size_bytes;
        job->object_bytes += size_bytes;
        job->chain = header.chain;
        upload->size_bytes += size_bytes;
        upload->first_time_ms = is_first ? header.first_time_ms : upload->first_time_ms;
        upload->last_time_ms = header.last_time_ms;
        blocks = bytes_after(blocks, size_bytes);
    }
    return true;
}

static void on_blocks(struct segment_store_list *read)
{
    struct cold_upload *job = CONTAINER_OF(read, struct cold_upload, read);
    const struct cold *cold = job->verify.task.cold;

    if (cold->is_closing)
        return;
    if (!is_wanted(&job->verify.task) || read->status == STATUS_NOT_FOUND) /* It was trimmed. */
        finish(&job->verify.task);
    else if (read->status == STATUS_OVERLOAD)
        job->resume = read_blocks;
    else if (read->status != STATUS_OK || !add_blocks(job, read->result.blocks))
        fail(job, "a local block cannot be read");
    else if (job->next_index < job->verify.upload.length &&
             job->object_bytes < cold->config->bucket_object_bytes)
        read_blocks(job);
    else
        put(job, COLD_DATA, bytes_make(job->object, job->object_bytes), on_object_put);
}

static void read_blocks(struct cold_upload *job)
{
    const struct cold *cold = job->verify.task.cold;
    struct storage_read_many_request *request = &job->read.request;

    ASSERT(job->next_index < job->verify.upload.length);
    request->bytes_max =
        (uint32_t)u64_min(cold->config->bucket_object_bytes - job->object_bytes, MIB(1));
    request->count =
        (uint8_t)u64_min(job->verify.upload.length - job->next_index, STORAGE_READ_MANY_MAX);
    for (uint32_t i = 0; i < request->count; i++)
        request->indexes[i] = job->next_index + i;
    job->read.done = on_blocks;
    segment_store_list(cold->store, &job->read);
}

/* ---- choosing -------------------------------------------------------------------------------- */

static void begin(struct cold *cold, struct segment *segment)
{
    struct cold_upload *job = (struct cold_upload *)mem_alloc(cold->env->mem, sizeof(*job));
    struct upload upload = { .version = segment->cold.upload.version + 1,
        .first = (uint32_t)segment->first,
        .length = (uint32_t)segment->sealed_length };

    ASSERT(!segment->cold.plan.is_busy && cold_upload_is_due(segment));
    while (upload.id == 0)
        env_secret(cold->env, &upload.id, sizeof(upload.id));
    job->verify =
        (struct cold_verify){ .task = { .cold = cold, .is_wanted = is_wanted, .abort = finish },
            .name = cold_name(segment, &upload),
            .upload = upload,
            .depth = COLD_DEPTH_ALL,
            .done = on_verified };
    job->generation = cold->settings.generation;
    job->next_index = upload.first;
    job->read.request.segment = segment->id;
    segment->cold.plan.is_busy = true;
    DL_APPEND(cold->uploads, job);
    read_blocks(job);
}

/* Returns true if it is this node's turn. `is_behind`: it has a backlog of its own segments. The
 * other replicas then probably have one too, so that time does not count against them. */
static bool is_our_turn(const struct cold *cold, struct segment *segment, bool is_behind)
{
    struct segment_cold_plan *plan = &segment->cold.plan;
    uint64_t now_ms = env_now_ms(cold->env);

    if (!cold_upload_is_due(segment))
        return false;
    uint32_t rank = cold_rank(cold, segment);
    if (plan->waiting_ms == 0 ||
        (is_behind && (!cold->store->cold.is_short || cold->settings.upload_rate != 0)))
        plan->waiting_ms = now_ms;
    /* A replica's uploads share its rate. */
    uint64_t rate = cold->settings.upload_rate;
    uint64_t paced_ms = rate == 0 ? 0 : segment_local_bytes(segment) * UPLOADS_MAX * 1000 / rate;
    return rank < REPLICAS_MAX && !plan->is_busy && now_ms >= plan->next_ms &&
           now_ms >= plan->waiting_ms + cold_turn_ms(cold, segment) + rank * paced_ms;
}

void cold_upload_tick(struct cold *cold)
{
    struct cold_upload *job, *next;
    bool is_behind = cold->link.failing_ms != 0;
    uint32_t count = 0;

    DL_FOREACH_SAFE(cold->uploads, job, next)
    {
        void (*resume)(struct cold_upload *) = job->resume;

        count++;
        job->resume = NULL;
        if (resume != NULL && is_wanted(&job->verify.task))
            resume(job);
        else if (resume != NULL)
            finish(&job->verify.task);
    }
    if (!cold_owns_bucket(cold))
        return;
    for (unsigned takes_over = 0; takes_over < 2; takes_over++) {
        COLD_FOR_SEGMENTS(cold, segment)
        {
            if (!is_our_turn(cold, segment, is_behind) ||
                (cold_rank(cold, segment) > 0) != takes_over)
                continue;
            if (count++ < UPLOADS_MAX)
                begin(cold, segment);
            else
                is_behind |= !takes_over;
        }
    }
}

void cold_upload_free(struct cold *cold)
{
    while (cold->uploads != NULL)
        job_free(cold, cold->uploads);
}
