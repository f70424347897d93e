/* Deleted topics and groups whose messages are still in the logs (net/proto/space.h). */
#include "meta/state/fsm_call.h"
#include "meta/state/store/store_instance.h"
#include "net/proto/space.h"

/* Sleeping shards have chosen their time to wake without the topic's new retention. */
static MUST_USE enum status wake_for_retention(
    struct fsm_call *call, const struct meta_row *changed)
{
    const struct meta_row *asked = &call->command->row;
    struct meta_row row;

    if (changed->table != META_TABLE_TOPIC || changed->topic.retention_ms == 0 ||
        asked->table != META_TABLE_TOPIC || asked->topic.retention_ms == 0 ||
        store_changes(call->store)->row_count == 0)
        return STATUS_OK;
    TRY(store_get(
        call->store, call->arena, META_TABLE_INSTANCE, changed->topic.instance.value, 0, &row));
    if (!row.instance.is_asleep)
        return STATUS_OK;
    row.instance.has_deletion = true;
    return store_put(call->store, &row);
}

enum status fsm_deleted_observe(struct fsm_call *call)
{
    struct reader rows = { bytes_make(call->rows, call->rows_bytes) };
    struct meta_row gone, row;

    if (call->format < FORMAT_MESSAGING || call->status != STATUS_OK ||
        meta_row_decode(&rows, &gone) != STATUS_OK ||
        (gone.table != META_TABLE_TOPIC && gone.table != META_TABLE_GROUP))
        return STATUS_OK;
    if (!gone.deleted)
        return wake_for_retention(call, &gone);
    enum status status = store_get(
        call->store, call->arena, META_TABLE_INSTANCE, meta_row_instance(&gone).value, 0, &row);
    if (status != STATUS_OK)
        return status == STATUS_NOT_FOUND ? STATUS_OK : status;
    struct meta_instance *instance = &row.instance;
    if (gone.table == META_TABLE_TOPIC)
        instance->deleted_topic_max = u64_max(instance->deleted_topic_max, gone.topic.id.value);
    else
        instance->deleted_group_max = u64_max(instance->deleted_group_max, gone.group.id.value);
    instance->has_deletion = instance->is_asleep;
    return store_put(call->store, &row);
}

/* How much of `stored_bytes` still counts. */
static MUST_USE enum status counted_bytes(
    struct fsm_call *call, const struct meta_shard *shard, uint64_t stored_bytes, uint64_t *out)
{
    struct meta_row instance, row;
    uint64_t deleted_bytes = 0;

    TRY(store_get(
        call->store, call->arena, META_TABLE_INSTANCE, shard->instance.value, 0, &instance));
    for (uint32_t i = 0; i < instance.instance.shard_count; i++) {
        TRY(store_instance_shard(call->store, call->arena, shard->instance, i, &row));
        deleted_bytes += row.shard.deleted.stored_bytes;
    }
    *out = space_counted(stored_bytes, deleted_bytes, instance.instance.max_storage_bytes);
    return STATUS_OK;
}

enum status fsm_shard_deleted(struct fsm_call *call)
{
    const struct meta_command *command = call->command;
    const struct meta_shard_deleted *told = &command->row.shard.deleted;
    struct meta_row row;
    uint64_t kept_bytes = 0;

    TRY(fsm_call_get(call, META_TABLE_SHARD, command->shard.value, &row));
    if (row.shard.epoch != command->epoch)
        return fsm_call_refuse(call, STATUS_CONFLICT, "the shard has a later owner");
    uint64_t before_bytes = row.shard.deleted.stored_bytes;
    row.shard.deleted = *told;
    TRY(store_put(call->store, &row));
    if (told->stored_bytes <= before_bytes)
        return STATUS_OK;
    TRY(counted_bytes(call, &row.shard, command->position, &kept_bytes));
    return fsm_bill_freed(call, row.shard.instance, told->stored_bytes - before_bytes, kept_bytes);
}
