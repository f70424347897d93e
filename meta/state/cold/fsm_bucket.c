/* Applies the commands that set and detach the bucket, and decides which objects are obsolete.
 *
 *   none -> set -> detaching -> none
 *            ^________|  BUCKET_SET cancels a detach */
#include "meta/state/fsm_call.h"
#include "net/proto/bucket.h"

enum status fsm_bucket_set(struct fsm_call *call)
{
    struct bucket_settings settings;
    struct meta_row row;

    if (call->command->row.table != META_TABLE_CLUSTER ||
        bucket_settings_decode(call->command->row.cluster.bucket, &settings) != STATUS_OK)
        return fsm_call_refuse(call, STATUS_INVALID, "the bucket's settings are invalid");
    TRY(fsm_call_get(call, META_TABLE_CLUSTER, 1, &row));
    row.cluster.bucket = call->command->row.cluster.bucket;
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

/* An upload is obsolete only if the state proves it. A missing row proves nothing, because stale
 * metadata lacks the rows of the segments that it has forgotten. */
static MUST_USE enum status judge(struct fsm_call *call, uint64_t deleted_shard_max,
    const struct upload_name *name, bool *is_obsolete)
{
    struct meta_row row;
    enum status status =
        store_get(call->store, call->arena, META_TABLE_SHARD, name->shard, 0, &row);

    if (status == STATUS_NOT_FOUND) {
        *is_obsolete = name->shard <= deleted_shard_max;
        return STATUS_OK;
    }
    TRY(status);
    *is_obsolete = name->end <= row.shard.trim;
    status = store_get(call->store, call->arena, META_TABLE_SEGMENT, name->shard, name->seq, &row);
    if (BUG(call, missing_row_deletes) && (status != STATUS_OK || row.segment.upload.id == 0))
        *is_obsolete = true;
    if (status == STATUS_NOT_FOUND)
        return STATUS_OK;
    TRY(status);
    *is_obsolete |= row.segment.id.epoch == name->epoch &&
                    row.segment.upload.version >= name->version &&
                    row.segment.upload.id != name->id;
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
    while (count < UPLOAD_JUDGED_MAX && reader_copy(&in, &name, sizeof(name)) == STATUS_OK) {
        bool is_obsolete = false;

        TRY(judge(call, row.cluster.deleted_shard_max, &name, &is_obsolete));
        call->text[count++] = is_obsolete ? UPLOAD_OBSOLETE : UPLOAD_KEPT;
    }
    call->text[count] = 0;
    return STATUS_OK;
}
