/* See admin_instance.h. */
#include "tools/admin/tenants/admin_instance.h"

#include "net/proto/space.h"

#define WAKE_AGAIN_MS 20u
#define STORED_NS     1500000000u /* storage nodes report each second */

static bool has_open_segment(const struct admin_view *view, const struct meta_shard *shard)
{
    ADMIN_VIEW_EACH (row, view, META_TABLE_SEGMENT) {
        if (row->segment.id.shard.value == shard->id.value &&
            row->segment.id.epoch == shard->epoch && row->segment.state == META_SEGMENT_OPEN)
            return true;
    }
    return false;
}

static const struct meta_shard *first_unserved(
    const struct admin_view *view, struct instance_id instance)
{
    ADMIN_VIEW_EACH_OF (row, view, META_TABLE_SHARD, instance) {
        if (row->shard.is_asleep || !has_open_segment(view, &row->shard))
            return &row->shard;
    }
    return NULL;
}

enum status admin_instance_wake(
    struct admin_meta *meta, struct instance_id instance, uint64_t deadline_ns)
{
    const struct meta_shard *shard;

    while ((shard = first_unserved(&meta->view, instance)) != NULL) {
        uint64_t again_ns = env_now_ns(meta->admin->env) + WAKE_AGAIN_MS * 1000000u;
        struct admin_answer answer = { .status = STATUS_OK };

        if (again_ns >= deadline_ns)
            return STATUS_UNAVAILABLE;
        if (shard->is_asleep)
            admin_meta_call_id(meta, META_WAKE, shard->id.value, deadline_ns, &answer);
        TRY(answer.status);
        (void)admin_wait(meta->admin, again_ns);
        TRY(admin_meta_view(meta, deadline_ns));
    }
    return STATUS_OK;
}

struct admin_instance_stored admin_instance_ask_stored(
    struct admin_meta *meta, struct instance_id instance)
{
    uint64_t until_ns =
        u64_min(admin_deadline_ns(meta->admin), env_now_ns(meta->admin->env) + STORED_NS);
    struct admin_instance_stored stored = { 0 };
    struct admin_answer answer;

    if (admin_view_format(&meta->view) < SPACE_FORMAT)
        return stored;
    admin_meta_call_id(meta, META_STORED, instance.value, until_ns, &answer);
    struct reader in = { answer.result };
    stored.is_known = reader_u64_le(&in, &stored.bytes) == STATUS_OK &&
                      reader_u64_le(&in, &stored.limit_bytes) == STATUS_OK;
    if (reader_u64_le(&in, &stored.deleted_bytes) != STATUS_OK)
        stored.deleted_bytes = 0; /* a leader of an earlier version */
    return stored;
}
