/* Retention does not count time in which the cluster was down, nor a leap of all clocks. A shard
 * that is awake sees to that by itself. For one that sleeps, the leader's commands carry the
 * cluster's uptime. */
#include "meta/state/fsm_call.h"

enum status fsm_cluster_uptime(struct fsm_call *call)
{
    struct meta_row row;

    TRY(store_get(call->store, call->arena, META_TABLE_CLUSTER, 1, 0, &row));
    if (call->command->position <= row.cluster.uptime_ms)
        return STATUS_OK;
    row.cluster.uptime_ms = call->command->position;
    return store_put(call->store, &row);
}
