/* Checks the objects of an upload: first their listing, then the index, then data objects. A
 * listing shows a deleted, truncated or replaced object without reading any. Only a read declares
 * an object damaged, because copying a bucket may change all its ETags. The index is always read,
 * because a bucket also lists objects that it cannot decrypt.
 *
 * An object is damaged too if it keeps failing while the owner marker can be read in between. */
#include "base/checksum.h"
#include "storage/cold/cold_private.h"

#define SAMPLE_ONE_IN 100u
#define STRIKES_MAX   3u
#define ATTEMPTS_MAX  2u /* for each strike */

static void read_next(struct cold_verify *verify);

static uint32_t chunk_count(const struct cold_verify *verify)
{
    return verify->upload.index_bytes / (uint32_t)sizeof(struct cold_chunk);
}

static void on_object(struct cold_task *task);
static void on_index(struct cold_task *task);

static void get_again(struct cold_verify *verify)
{
    struct cold_task *task = &verify->task;

    task->call = (struct s3_call){
        .method = S3_GET, .size_bytes = verify->size_bytes, .attempts_max = ATTEMPTS_MAX
    };
    cold_layout_key(task->cold->cluster, verify->key, task->call.key);
    cold_link_run(task, verify->key.kind == COLD_INDEX ? on_index : on_object);
}

static void get(
    struct cold_verify *verify, enum cold_kind kind, uint32_t number, uint32_t size_bytes)
{
    verify->key = (struct cold_key){ verify->name, kind, number };
    verify->size_bytes = size_bytes;
    verify->strike_count = 0;
    get_again(verify);
}

static void on_marker(struct cold_task *task)
{
    struct cold_verify *verify = CONTAINER_OF(task, struct cold_verify, task);

    verify->strike_count = task->failure_count == 0 ? verify->strike_count + 1 : 0;
    if (verify->strike_count < STRIKES_MAX) {
        get_again(verify);
        return;
    }
    task->call.status = STATUS_CORRUPT;
    (verify->key.kind == COLD_INDEX ? on_index : on_object)(task);
}

static bool on_failure(struct cold_task *task)
{
    enum bucket_fault fault = task->call.outcome.fault;

    if (task->call.attempts_max != ATTEMPTS_MAX || /* It is not the read of an upload's object. */
        (fault != BUCKET_FAULT_UNREACHABLE && fault != BUCKET_FAULT_SERVER &&
            fault != BUCKET_FAULT_DENIED))
        return false;
    task->call = (struct s3_call){
        .method = S3_GET, .key = COLD_MARKER_KEY, .size_bytes = COLD_MARKER_BYTES, .attempts_max = 1
    };
    cold_link_run(task, on_marker);
    return true;
}

/* Says why the object that was read last is damaged. */
static uint32_t cause_of(const struct cold_verify *verify)
{
    enum status status = verify->task.call.status;

    if (verify->is_archived)
        return UPLOAD_OBJECT_ARCHIVED;
    return status == STATUS_OK          ? 0
           : status == STATUS_NOT_FOUND ? UPLOAD_OBJECT_MISSING
                                        : UPLOAD_OBJECT_UNREADABLE;
}

static void on_object(struct cold_task *task)
{
    struct cold_verify *verify = CONTAINER_OF(task, struct cold_verify, task);

    verify->read_bytes += verify->size_bytes;
    for (uint32_t i = verify->first; i < verify->end; i++) {
        const struct cold_chunk *chunk = &verify->chunks[i];

        if (task->call.status == STATUS_OK &&
            cold_layout_has_chunk(chunk, task->call.data, chunk->position))
            continue;
        if (verify->depth != COLD_DEPTH_ALL) {
            verify->depth = COLD_DEPTH_ALL;
            verify->end = 0;
            break;
        }
        if (verify->damaged_end == 0) {
            verify->damaged_first = chunk->first;
            verify->damaged_object = (UPLOAD_OBJECT_DATA + chunk->object) | cause_of(verify);
        }
        verify->damaged_end = i + 1 < chunk_count(verify) ? chunk[1].first : verify->upload.length;
    }
    read_next(verify);
}

static void read_next(struct cold_verify *verify)
{
    while (verify->end < chunk_count(verify)) {
        const struct cold_chunk *last = &verify->chunks[verify->end];

        verify->first = verify->end;
        while (++verify->end < chunk_count(verify) && last[1].object == last->object)
            last++;
        if (verify->depth == COLD_DEPTH_ALL ||
            (verify->depth == COLD_DEPTH_SAMPLE &&
                env_random(verify->task.cold->env) % SAMPLE_ONE_IN == 0)) {
            get(verify, COLD_DATA, last->object, last->position + last->size_bytes);
            return;
        }
    }
    verify->done(verify);
}

static void on_index(struct cold_task *task)
{
    struct cold_verify *verify = CONTAINER_OF(task, struct cold_verify, task);
    struct bytes index = task->call.data;

    if (task->call.status != STATUS_OK || !cold_layout_is_index(&verify->upload, index)) {
        verify->depth = COLD_DEPTH_ALL;
        verify->damaged_first = verify->upload.first;
        verify->damaged_end = verify->upload.length;
        verify->damaged_object = UPLOAD_OBJECT_INDEX | cause_of(verify);
        verify->done(verify);
        return;
    }
    verify->chunks =
        (struct cold_chunk *)mem_realloc(task->cold->env->mem, verify->chunks, index.size_bytes);
    memcpy(verify->chunks, index.base, index.size_bytes);
    read_next(verify);
}

static void on_listed(struct cold_task *task)
{
    struct cold_verify *verify = CONTAINER_OF(task, struct cold_verify, task);
    struct s3_call *call = &task->call;

    for (uint32_t i = 0; i < call->object_count; i++) {
        const struct s3_object *object = &call->objects[i];
        uint32_t crc = crc32c(object->etag_crc, object->key, strlen(object->key));

        verify->listing_sum += crc32c(crc, &object->size_bytes, sizeof(object->size_bytes));
        verify->is_archived |= object->is_archived;
    }
    if (call->has_more) {
        memcpy(call->after, call->objects[call->object_count - 1].key, sizeof(call->after));
        cold_link_run(task, on_listed);
        return;
    }
    if (verify->listing_sum != verify->upload.listing_sum || verify->is_archived)
        verify->depth = COLD_DEPTH_ALL;
    verify->upload.listing_sum = verify->listing_sum;
    get(verify, COLD_INDEX, 0, verify->upload.index_bytes);
}

void cold_verify_start(struct cold_verify *verify)
{
    struct cold_task *task = &verify->task;

    ASSERT(upload_is_valid(&verify->upload));
    verify->damaged_first = verify->damaged_end = verify->listing_sum = verify->end = 0;
    verify->began_ms = storage_meta_client_time_ms(task->cold->meta);
    task->on_failure = on_failure;
    task->call = (struct s3_call){ .method = S3_LIST };
    cold_layout_key(
        task->cold->cluster, (struct cold_key){ verify->name, COLD_FOLDER, 0 }, task->call.key);
    cold_link_run(task, on_listed);
}
