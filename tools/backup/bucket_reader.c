/* See bucket_reader.h. */
#include "tools/backup/bucket_reader.h"

#include "base/text.h"
#include "tools/admin/cluster/admin_bucket.h"

#define RATE_MIN 100u /* bytes a millisecond */

void bucket_reader_open(
    struct bucket_reader *reader, struct admin *admin, const struct bucket_settings *settings)
{
    *reader = (struct bucket_reader){ .admin = admin, .url = settings->url };
    reader->client = s3_client_create(admin->env, &reader->counts);
    s3_client_configure(reader->client, settings);
}

static void on_end(void *context)
{
    struct bucket_reader *reader = (struct bucket_reader *)context;

    reader->is_done = true;
    admin_wake(reader->admin);
}

static void wait_for_end(struct bucket_reader *reader)
{
    while (!reader->is_done)
        (void)admin_wait(reader->admin, 0);
    reader->is_done = false;
}

void bucket_reader_close(struct bucket_reader *reader)
{
    s3_client_close(reader->client, on_end, reader);
    wait_for_end(reader);
}

static void on_call(struct s3_call *call)
{
    struct bucket_reader *reader = CONTAINER_OF(call, struct bucket_reader, call);

    reader->got_bytes = call->status == STATUS_OK ? call->data.size_bytes : 0;
    if (reader->got_bytes > 0)
        memcpy(reader->out, call->data.base, reader->got_bytes);
    for (uint32_t i = 0; i < call->object_count; i++) {
        reader->visit(reader->context, &call->objects[i]);
        memcpy(call->after, call->objects[i].key, sizeof(call->after));
    }
    on_end(reader);
}

static int run(struct bucket_reader *reader)
{
    struct s3_call *call = &reader->call;

    call->timeout_ms = reader->admin->timeout_ms + call->size_bytes / RATE_MIN;
    call->done = on_call;
    s3_client_submit(reader->client, call);
    wait_for_end(reader);
    if (call->status != STATUS_UNAVAILABLE)
        return ADMIN_DONE;
    return admin_fail(reader->admin, admin_bucket_code_of(call->outcome.fault), reader->url,
        "run the command again when the bucket works; a restore resumes", "cannot %s %s: %s: %s",
        call->method == S3_LIST ? "list" : "read", call->key[0] != 0 ? call->key : "the objects",
        bucket_fault_name(call->outcome.fault), call->outcome.reason);
}

int bucket_reader_get(struct bucket_reader *reader, const char *key, uint64_t position,
    uint8_t *out, size_t *size_bytes)
{
    reader->call = (struct s3_call){
        .method = S3_GET, .position = position, .size_bytes = (uint32_t)*size_bytes
    };
    reader->out = out;
    (void)text_copy(reader->call.key, sizeof(reader->call.key), bytes_from_text(key));
    ADMIN_TRY(run(reader));
    *size_bytes = reader->got_bytes;
    return ADMIN_DONE;
}

int bucket_reader_list(struct bucket_reader *reader, const char *prefix, bool is_brief,
    void (*visit)(void *context, const struct s3_object *object), void *context)
{
    reader->call = (struct s3_call){ .method = S3_LIST };
    reader->visit = visit;
    reader->context = context;
    (void)text_copy(reader->call.key, sizeof(reader->call.key), bytes_from_text(prefix));
    do
        ADMIN_TRY(run(reader));
    while (reader->call.has_more && !is_brief);
    return ADMIN_DONE;
}
