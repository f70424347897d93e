/* Instances fall asleep and wake (net/proto/sleep.h). None of it touches an epoch, so none of it
 * bears on safety.
 *
 * Retention does not count time in which the cluster was down, nor a leap of all clocks. A shard
 * that is awake sees to that by itself. For one that sleeps, the leader's commands carry the
 * cluster's uptime. */
#include "meta/fsm_call.h"
#include "net/proto/sleep.h"

/* The instance of the command's shard, whose shards have the ids from *first on. */
static MUST_USE enum status instance_of(
    struct fsm_call *call, struct meta_row *instance, uint64_t *first)
{
    struct meta_row row;
    enum status status =
        store_get(call->store, call->arena, META_TABLE_SHARD, call->command->shard.value, 0, &row);

    if (status == STATUS_NOT_FOUND)
        return fsm_call_refuse(call, STATUS_NOT_FOUND, "the instance was deleted");
    TRY(status);
    *first = row.shard.id.value - row.shard.number;
    return store_get(
        call->store, call->arena, META_TABLE_INSTANCE, row.shard.instance.value, 0, instance);
}

static MUST_USE enum status instance_put(struct fsm_call *call, struct meta_row *row)
{
    TRY(store_put(call->store, row));
    meta_row_hide_secrets(row);
    fsm_call_add(call, row);
    return STATUS_OK;
}

enum status fsm_cluster_uptime(struct fsm_call *call)
{
    struct meta_row row;

    TRY(store_get(call->store, call->arena, META_TABLE_CLUSTER, 1, 0, &row));
    if (call->command->position <= row.cluster.uptime_ms)
        return STATUS_OK;
    row.cluster.uptime_ms = call->command->position;
    return store_put(call->store, &row);
}

enum status fsm_instance_sleep(struct fsm_call *call)
{
    struct meta_row instance = { .table = META_TABLE_INSTANCE }, row;
    uint64_t first = 0;

    TRY(instance_of(call, &instance, &first));
    if (call->status != STATUS_OK)
        return STATUS_OK;
    if (instance.instance.is_asleep)
        return fsm_call_refuse(call, STATUS_CONFLICT, "the instance is asleep already");
    for (uint32_t i = 0; i < instance.instance.shard_count; i++) {
        TRY(store_get(call->store, call->arena, META_TABLE_SHARD, first + i, 0, &row));
        row.shard.is_asleep = true;
        row.shard.desired = row.shard.standby = (struct uuid){ { 0 } };
        TRY(store_put(call->store, &row));
    }
    instance.instance.is_asleep = true;
    instance.instance.asleep_at_ms = call->command->position;
    TRY(instance_put(call, &instance));
    return fsm_cluster_uptime(call);
}

/* The shards get their nodes as all do that have none. */
enum status fsm_instance_wake(struct fsm_call *call)
{
    const struct meta_command *command = call->command;
    struct meta_row instance = { .table = META_TABLE_INSTANCE }, row;
    uint64_t first = 0;

    TRY(instance_of(call, &instance, &first));
    if (call->status != STATUS_OK)
        return STATUS_OK;
    if (!instance.instance.is_asleep)
        return fsm_call_refuse(call, STATUS_CONFLICT, "the instance is awake already");
    uint64_t slept_ms =
        command->position - u64_min(command->position, instance.instance.asleep_at_ms);
    for (uint32_t i = 0; i < instance.instance.shard_count; i++) {
        TRY(store_get(call->store, call->arena, META_TABLE_SHARD, first + i, 0, &row));
        struct meta_shard_sleep sleep = { .kept_ms = row.shard.sleep.kept_ms };

        if (row.shard.sleep.is_sealed && !BUG(call, sleep_is_pause))
            sleep.kept_ms = sleep_kept_ms(&row.shard.sleep, slept_ms, command->time_ms);
        if (command->epoch != 0)
            sleep.brief_epoch = row.shard.epoch + 1;
        row.shard.is_asleep = false;
        row.shard.sleep = sleep;
        TRY(store_put(call->store, &row));
    }
    instance.instance.is_asleep = false;
    return instance_put(call, &instance);
}

/* A release. The instance may have woken meanwhile: then it is no more than that. */
enum status fsm_shard_sleep(struct fsm_call *call)
{
    const struct meta_shard_sleep *told = &call->command->row.shard.sleep;
    struct meta_row row;

    TRY(fsm_shard_check_owner(call, call->command->shard, call->command->epoch, &row));
    if (call->status != STATUS_OK)
        return STATUS_OK;
    memset(&row.shard.owner, 0, sizeof(row.shard.owner));
    if (row.shard.is_asleep)
        row.shard.sleep = (struct meta_shard_sleep){ .is_sealed = true,
            .kept_ms = told->kept_ms,
            .oldest_ms = told->oldest_ms,
            .metered = told->metered };
    return fsm_call_put(call, &row);
}
