/* How many compute nodes the autoscaler wants, and which. */
#include "meta/state/fsm_call.h"

enum status fsm_cluster_scale(struct fsm_call *call)
{
    const struct meta_cluster *wanted = &call->command->row.cluster;
    struct reader entry = { wanted->node_history };
    uint8_t history[POOL_HISTORY_BYTES];
    struct pool_change change;
    struct meta_row row;

    if (call->command->row.table != META_TABLE_CLUSTER)
        return fsm_call_refuse(call, STATUS_INVALID, "no nodes are named");
    enum status status = store_get(call->store, call->arena, META_TABLE_CLUSTER, 1, 0, &row);
    if (status == STATUS_NOT_FOUND)
        return fsm_call_refuse(call, STATUS_NOT_FOUND, "there is no cluster yet");
    TRY(status);
    row.cluster.provisioner = wanted->provisioner;
    row.cluster.nodes_max = wanted->nodes_max;
    row.cluster.nodes_wanted = wanted->nodes_wanted;
    row.cluster.nodes_desired = wanted->nodes_desired;
    if (pool_change_decode(&entry, &change) == STATUS_OK)
        row.cluster.node_history = pool_history_add(row.cluster.node_history, &change, history);
    return store_put(call->store, &row);
}
