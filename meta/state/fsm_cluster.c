/* The cluster's own row: its uuid, format, region, the nodes that it wants, its uptime. */
#include "meta/state/fsm_call.h"

enum status fsm_cluster_init(struct fsm_call *call)
{
    struct meta_row row = call->command->row;
    struct meta_row before;
    enum status status = store_get(call->store, call->arena, META_TABLE_CLUSTER, 1, 0, &before);

    if (row.table != META_TABLE_CLUSTER || uuid_is_zero(row.cluster.uuid))
        return fsm_call_refuse(call, STATUS_INVALID, "a cluster needs a uuid");
    if (status == STATUS_OK && !uuid_equal(before.cluster.uuid, row.cluster.uuid))
        return fsm_call_refuse(call, STATUS_CONFLICT, "this is another cluster already");
    if (status == STATUS_OK)
        return fsm_call_unchanged(call, &before);
    if (status != STATUS_NOT_FOUND)
        return status;
    row.cluster.created_ms = call->command->time_ms;
    row.cluster.format = u32_max(row.cluster.format, FORMAT_FIRST); /* its maker's */
    return fsm_call_put(call, &row);
}

/* Every node reads it, says the leader: it may be written from the next entry on. */
enum status fsm_cluster_raise(struct fsm_call *call)
{
    uint32_t format = call->command->row.cluster.format;
    struct meta_row row;

    TRY(fsm_call_get(call, META_TABLE_CLUSTER, 1, &row));
    if (format <= row.cluster.format)
        return fsm_call_refuse(
            call, STATUS_CONFLICT, "the cluster is at format %u already", row.cluster.format);
    bool brings_numbers = row.cluster.format < FORMAT_CLASSIC && format >= FORMAT_CLASSIC;
    bool brings_spares = row.cluster.format < FORMAT_CLIENTS && format >= FORMAT_CLIENTS;
    row.cluster.format = format;
    TRY(fsm_call_put(call, &row));
    if (brings_spares)
        TRY(fsm_instance_inherit_spares(call));
    if (!brings_numbers)
        return STATUS_OK;
    /* The search begins in a second write, so that an earlier tidectl can read the answer. */
    row.cluster.numbering_table = META_TABLE_TOPIC;
    return store_put(call->store, &row);
}

/* The same from format 9 on. The leader has checked the nodes: a refusal in the log would be an
 * entry that the version before cannot read. */
enum status fsm_cluster_finalize(struct fsm_call *call)
{
    struct meta_row row;

    TRY(fsm_call_get(call, META_TABLE_CLUSTER, 1, &row));
    if (call->command->row.cluster.format <= row.cluster.format)
        return fsm_call_unchanged(call, &row);
    return fsm_cluster_raise(call);
}

/* The stamp is the command (fsm_apply). */
enum status fsm_cluster_time(UNUSED struct fsm_call *call)
{
    return STATUS_OK;
}

/* Its record in the audit is the command (fsm_events.c). */
enum status fsm_cluster_backup(UNUSED struct fsm_call *call)
{
    return STATUS_OK;
}

/* A name for people and programs, on which nothing inside depends. Which names there are is a
 * setting of the leader, so it has checked that before (command.c). */
enum status fsm_cluster_region(struct fsm_call *call)
{
    const struct meta_row *asked = &call->command->row;
    struct meta_row row;

    if (asked->table != META_TABLE_CLUSTER || asked->cluster.region.size_bytes == 0)
        return fsm_call_refuse(call, STATUS_INVALID, "the region is not named");
    TRY(fsm_call_get(call, META_TABLE_CLUSTER, 1, &row));
    if (bytes_equal(meta_cluster_region(&row.cluster), asked->cluster.region))
        return fsm_call_unchanged(call, &row);
    row.cluster.region = asked->cluster.region;
    return fsm_call_put(call, &row);
}

/* How many compute nodes the autoscaler wants, and which. */
enum status fsm_cluster_scale(struct fsm_call *call)
{
    const struct meta_cluster *wanted = &call->command->row.cluster;
    struct reader entry = { wanted->node_history };
    uint8_t history[CAPACITY_HISTORY_BYTES];
    struct capacity_change change;
    struct meta_row row;

    if (call->command->row.table != META_TABLE_CLUSTER)
        return fsm_call_refuse(call, STATUS_INVALID, "no nodes are named");
    TRY(fsm_call_get(call, META_TABLE_CLUSTER, 1, &row));
    row.cluster.provisioner = wanted->provisioner;
    row.cluster.nodes_max = wanted->nodes_max;
    row.cluster.nodes_wanted = wanted->nodes_wanted;
    row.cluster.nodes_resource = wanted->nodes_resource;
    row.cluster.nodes_desired = wanted->nodes_desired;
    if (capacity_change_decode(&entry, &change) == STATUS_OK)
        row.cluster.node_history = capacity_history_add(row.cluster.node_history, &change, history);
    return store_put(call->store, &row);
}

/* Retention does not count time in which the cluster was down, nor a leap of all clocks. A shard
 * that is awake sees to that by itself. For one that sleeps, the leader's commands carry the
 * cluster's uptime. */
enum status fsm_cluster_uptime(struct fsm_call *call)
{
    struct meta_row row;

    TRY(store_get(call->store, call->arena, META_TABLE_CLUSTER, 1, 0, &row));
    if (call->command->position <= row.cluster.uptime_ms)
        return STATUS_OK;
    row.cluster.uptime_ms = call->command->position;
    return store_put(call->store, &row);
}
