/* See admin_instance.h. */
#include "tools/admin/tenants/admin_instance.h"

#define WAKE_AGAIN_MS 20u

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
