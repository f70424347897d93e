/* A sealed segment's way into the bucket and back. Its replicas may drop their blocks once it is
 * both *uploaded* by one of them and *released* by the shard's owner.
 *
 * All these commands are idempotent, so their answers are not remembered. */
#include "meta/state/fsm_call.h"

/* Reads the sealed segment that the command names, of which the caller must be a replica. */
static MUST_USE enum status own_segment_get(struct fsm_call *call, struct meta_row *out)
{
    call->is_read = true;
    TRY(fsm_replicas_get_sealed(call, out));
    if (meta_segment_place(&out->segment, call->command->owner.node) < 0)
        return fsm_call_refuse(call, STATUS_CONFLICT, "this node is no replica of the segment");
    return STATUS_OK;
}

/* Does the same, and refuses unless the command names the segment's current upload. */
static MUST_USE enum status own_upload_get(struct fsm_call *call, struct meta_row *out)
{
    TRY(own_segment_get(call, out));
    if (out->segment.upload.id == 0 ||
        out->segment.upload.id != call->command->row.segment.upload.id)
        return fsm_call_refuse(call, STATUS_CONFLICT, "the segment's upload has changed");
    return STATUS_OK;
}

static void upload_replace(struct meta_segment *segment, struct upload upload)
{
    ASSERT(upload.version > segment->upload.version);
    segment->upload = upload;
    segment->damaged_first = segment->damaged_end = segment->damaged_object = 0;
    segment->read_ms = 0;
    segment->restored_replicas = 0;
    segment->restored_for = 0;
}

enum status fsm_segment_uploaded(struct fsm_call *call)
{
    const struct upload *upload = &call->command->row.segment.upload;
    struct meta_row row = { .table = META_TABLE_SEGMENT }, cluster;

    TRY(own_segment_get(call, &row));
    if (!upload_is_valid(upload) || upload->length != row.segment.length)
        return fsm_call_refuse(call, STATUS_INVALID, "the upload does not match the segment");
    if (upload->version <= row.segment.upload.version)
        return fsm_call_unchanged(call, &row);
    /* A locator's upload was committed before, and its objects may be the only copy. */
    if (call->command->generation != 0)
        TRY(fsm_bucket_check(call, &cluster));
    upload_replace(&row.segment, *upload);
    row.segment.read_ms = call->command->row.segment.read_ms;
    return fsm_call_put(call, &row);
}

enum status fsm_segment_audited(struct fsm_call *call)
{
    const struct meta_segment *told = &call->command->row.segment;
    struct meta_row row = { .table = META_TABLE_SEGMENT };

    TRY(own_upload_get(call, &row));
    if (told->damaged_end > row.segment.length ||
        told->damaged_first >= u32_max(told->damaged_end, 1))
        return fsm_call_refuse(call, STATUS_INVALID, "the segment has no such blocks");
    row.segment.damaged_first = told->damaged_first;
    row.segment.damaged_end = told->damaged_end;
    row.segment.damaged_object = told->damaged_object;
    row.segment.read_ms = told->damaged_end == 0 ? told->read_ms : 0;
    row.segment.upload.listing_sum = told->upload.listing_sum;
    return fsm_call_put(call, &row);
}

enum status fsm_segment_restored(struct fsm_call *call)
{
    uint64_t detach_index = call->command->row.segment.restored_for;
    struct meta_row row = { .table = META_TABLE_SEGMENT }, cluster;
    struct meta_segment *segment = &row.segment;

    TRY(own_upload_get(call, &row));
    TRY(fsm_call_get(call, META_TABLE_CLUSTER, 1, &cluster));
    if (detach_index == 0 || detach_index != cluster.cluster.detach_index)
        return fsm_call_refuse(call, STATUS_CONFLICT, "that detach is over");
    /* The incoming node may have only a locator. */
    if (!uuid_is_zero(segment->incoming))
        return fsm_call_refuse(call, STATUS_CONFLICT, "the segment's replicas are changing");
    /* Replicas may have dropped their blocks again after a cancelled detach. */
    if (segment->restored_for != detach_index)
        segment->restored_replicas = 0;
    segment->restored_for = detach_index;
    int place = meta_segment_place(segment, call->command->owner.node);
    ASSERT(place >= 0);
    segment->restored_replicas |= (uint8_t)(1u << place);
    if (segment->restored_replicas == (1u << segment->replica_count) - 1) {
        struct upload none = segment->upload;

        none.id = 0;
        none.version++;
        upload_replace(segment, none);
    }
    return fsm_call_put(call, &row);
}

struct release {
    uint64_t floor;
    struct meta_segment *rows;
    uint32_t count;
};

static bool release_visit(void *context, const struct meta_row *row)
{
    struct release *release = (struct release *)context;

    if (row->segment.state != META_SEGMENT_SEALED ||
        row->segment.base + row->segment.length > release->floor)
        return false;
    if (!row->segment.is_released)
        release->rows[release->count++] = row->segment;
    return release->count < META_ANSWER_ROWS_MAX;
}

enum status fsm_shard_cool(struct fsm_call *call)
{
    struct release release = { .floor = call->command->position };
    struct meta_row shard;

    call->is_read = true;
    TRY(fsm_shard_check_owner(call, call->command->shard, call->command->epoch, &shard));
    if (release.floor <= shard.shard.cold_floor)
        return fsm_call_unchanged(call, &shard);
    release.rows = (struct meta_segment *)arena_alloc(
        call->arena, META_ANSWER_ROWS_MAX * sizeof(release.rows[0]));
    ASSERT(release.rows != NULL);
    TRY(store_segments(call->store, call->command->shard, release_visit, &release));
    for (uint32_t i = 0; i < release.count; i++) {
        struct meta_row row = { .table = META_TABLE_SEGMENT, .segment = release.rows[i] };

        row.segment.is_released = true;
        TRY(store_put(call->store, &row));
    }
    shard.shard.cold_floor = release.floor;
    return fsm_call_put(call, &shard);
}

enum status fsm_shard_press(struct fsm_call *call)
{
    struct meta_row row;

    call->is_read = true;
    TRY(fsm_call_get(call, META_TABLE_SHARD, call->command->shard.value, &row));
    if (call->command->position <= row.shard.wanted_floor)
        return fsm_call_unchanged(call, NULL);
    row.shard.wanted_floor = call->command->position;
    return store_put(call->store, &row);
}
