/* Applies the commands that set and detach the bucket, and decides which objects are obsolete.
 *
 *   none -> set -> detaching -> none
 *            ^________|  BUCKET_SET cancels a detach */
#include "meta/state/fsm_call.h"
#include "net/proto/point.h"

static MUST_USE enum status put_point_key(
    struct fsm_call *call, struct meta_cluster *cluster, struct bytes sealed)
{
    cluster->has_point_key = sealed.size_bytes > 0;
    return store_item_put(call->store, STORE_KIND_POINT_KEY, 0, sealed);
}

enum status fsm_bucket_set(struct fsm_call *call)
{
    const struct meta_command *command = call->command;
    struct bucket_settings settings, before;
    struct meta_row row;

    if (call->command->row.table != META_TABLE_CLUSTER ||
        bucket_settings_decode(call->command->row.cluster.bucket, &settings) != STATUS_OK)
        return fsm_call_refuse(call, STATUS_INVALID, "the bucket's settings are invalid");
    if (call->format < FORMAT_CUSTODY &&
        (command->payload.size_bytes > 0 || bucket_settings_format(&settings) > call->format))
        return fsm_call_refuse(call, STATUS_INVALID, "the bucket's settings are invalid");
    TRY(fsm_call_get(call, META_TABLE_CLUSTER, 1, &row));
    if (command->payload.size_bytes > 0 ||
        (row.cluster.has_point_key && command->position == POINT_FORGET_KEY))
        TRY(put_point_key(call, &row.cluster, command->payload));
    /* Another prefix may lack the points. */
    if (bucket_settings_decode(row.cluster.bucket, &before) != STATUS_OK ||
        strcmp(before.url, settings.url) != 0)
        row.cluster.point = (struct meta_point){ .index = 0 };
    row.cluster.bucket = command->row.cluster.bucket;
    row.cluster.detach_index = 0;
    return fsm_call_put(call, &row);
}

enum status fsm_bucket_detach(struct fsm_call *call)
{
    struct meta_row row;

    TRY(fsm_call_get(call, META_TABLE_CLUSTER, 1, &row));
    if (!meta_cluster_uploads(&row.cluster))
        return fsm_call_unchanged(call, &row);
    row.cluster.detach_index = call->index;
    return fsm_call_put(call, &row);
}

static bool upload_visit(void *context, const struct meta_row *row)
{
    *(bool *)context = row->segment.upload.id != 0;
    return row->segment.upload.id == 0;
}

enum status fsm_bucket_detached(struct fsm_call *call)
{
    struct meta_row row;
    bool has_upload = false;

    call->is_read = true;
    TRY(fsm_call_get(call, META_TABLE_CLUSTER, 1, &row));
    if (row.cluster.detach_index == 0)
        return fsm_call_unchanged(call, NULL);
    TRY(store_all(call->store, META_TABLE_SEGMENT, upload_visit, &has_upload));
    if (has_upload)
        return fsm_call_refuse(call, STATUS_CONFLICT, "some segments are still in the bucket");
    if (row.cluster.has_point_key)
        TRY(put_point_key(call, &row.cluster, BYTES_NONE));
    row.cluster.point = (struct meta_point){ .index = 0 };
    row.cluster.bucket = BYTES_NONE;
    row.cluster.detach_index = 0;
    return fsm_call_put(call, &row);
}

enum status fsm_bucket_check(struct fsm_call *call, struct meta_row *cluster)
{
    struct bucket_settings settings;

    TRY(fsm_call_get(call, META_TABLE_CLUSTER, 1, cluster));
    if (!meta_cluster_uploads(&cluster->cluster) ||
        bucket_settings_decode(cluster->cluster.bucket, &settings) != STATUS_OK ||
        settings.generation != call->command->generation)
        return fsm_call_refuse(call, STATUS_CONFLICT, "the bucket's settings have changed");
    return STATUS_OK;
}

enum status fsm_point_note(struct fsm_call *call)
{
    const struct meta_point *told = &call->command->row.cluster.point;
    struct meta_row row;
    struct meta_point *point = &row.cluster.point;

    call->is_read = true;
    TRY(fsm_bucket_check(call, &row));
    if (told->index <= point->index && point->due_ms != 0)
        return fsm_call_unchanged(call, NULL);
    if (point->due_ms == 0)
        point->due_ms = call->command->time_ms;
    if (told->index > point->index) {
        point->prior_ms = point->time_ms;
        point->time_ms = told->time_ms;
        point->index = told->index;
        point->has_secrets = told->has_secrets;
    }
    return store_put(call->store, &row);
}

/* An upload is obsolete only if the state proves it. A missing row proves nothing, because stale
 * metadata lacks the rows of the segments that it has forgotten. */
static MUST_USE enum status judge(struct fsm_call *call, uint64_t deleted_shard_max,
    const struct upload_name *name, char *verdict)
{
    struct meta_row row;
    enum status status =
        store_get(call->store, call->arena, META_TABLE_SHARD, name->shard, 0, &row);

    if (status == STATUS_NOT_FOUND) {
        *verdict = name->shard <= deleted_shard_max ? UPLOAD_OBSOLETE : UPLOAD_KEPT;
        return STATUS_OK;
    }
    TRY(status);
    bool is_trimmed = name->end <= row.shard.trim, is_replaced = false;
    status = store_get(call->store, call->arena, META_TABLE_SEGMENT, name->shard, name->seq, &row);
    if (status != STATUS_NOT_FOUND)
        TRY(status);
    if (status == STATUS_OK && row.segment.id.epoch == name->epoch) {
        const struct upload *upload = &row.segment.upload;

        is_trimmed &= !upload_name_is_tails(name); /* Their name does not say where they end. */
        is_replaced = upload->version >= name->version && upload->id != name->id;
    }
    if (BUG(call, missing_row_deletes) && (status != STATUS_OK || row.segment.upload.id == 0))
        is_replaced = true;
    *verdict = UPLOAD_KEPT;
    if (is_trimmed && call->format >= FORMAT_CUSTODY)
        *verdict = UPLOAD_EXPIRED;
    else if (is_trimmed || is_replaced)
        *verdict = UPLOAD_OBSOLETE;
    return STATUS_OK;
}

enum status fsm_uploads_judge(struct fsm_call *call)
{
    struct reader in = { call->command->payload };
    struct upload_name name;
    struct meta_row row;
    uint32_t count = 0;

    static_assert(UPLOAD_JUDGED_MAX < sizeof(call->text), "the verdicts fit the answer");
    static_assert(UPLOAD_JUDGED_MAX * sizeof(name) <= META_PAYLOAD_BYTES_MAX, "the names fit");
    call->is_read = true;
    TRY(fsm_bucket_check(call, &row));
    while (count < UPLOAD_JUDGED_MAX && reader_copy(&in, &name, sizeof(name)) == STATUS_OK)
        TRY(judge(call, row.cluster.deleted_shard_max, &name, &call->text[count++]));
    call->text[count] = 0;
    return STATUS_OK;
}
