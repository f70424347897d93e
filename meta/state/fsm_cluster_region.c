/* The cluster's region: a name for people and programs, on which nothing inside depends. Which
 * names there are is a setting of the leader, so it has checked that before (command.c). */
#include "meta/state/fsm_call.h"

enum status fsm_cluster_region(struct fsm_call *call)
{
    const struct meta_row *asked = &call->command->row;
    struct meta_row row;

    if (asked->table != META_TABLE_CLUSTER || asked->cluster.region.size_bytes == 0)
        return fsm_call_refuse(call, STATUS_INVALID, "the region is not named");
    enum status status = store_get(call->store, call->arena, META_TABLE_CLUSTER, 1, 0, &row);
    if (status == STATUS_NOT_FOUND)
        return fsm_call_refuse(call, STATUS_NOT_FOUND, "there is no cluster yet");
    TRY(status);
    if (bytes_equal(meta_cluster_region(&row.cluster), asked->cluster.region)) {
        fsm_call_add(call, &row);
        fsm_call_say(call, "unchanged");
        return STATUS_OK;
    }
    row.cluster.region = asked->cluster.region;
    return fsm_call_put(call, &row);
}
