/* Says why the cluster does not get the storage nodes that it needs (storage_growth.h). */
#include "meta/health/core/health_private.h"

static void judge_limit(struct health_judge *judge, const struct health_node *leader)
{
    FIND(judge, HEALTH_STORAGE_AT_LIMIT, BYTES_NONE,
        "The disks are filling, but the cluster has %u storage nodes, and max-storage allows %u.",
        judge->census.member_count, leader->storage_max_count);
    ADVISE(judge, "Raise max-storage on all metadata nodes (storage.maxReplicas in the Helm "
                  "chart), enlarge the disks, or shorten an instance's --retention.");
    COMMAND(judge, "tidectl storage list");
}

static void judge_late(struct health_judge *judge, const struct health_node *leader)
{
    FIND(judge, HEALTH_STORAGE_LATE, BYTES_NONE,
        "The number of storage nodes should be %u, but is %u. The missing nodes have not joined "
        "in time.",
        leader->storage_wanted_count, judge->census.member_count);
    ADVISE(judge, "Read the logs of the provisioner and of the new nodes. On Kubernetes, look for "
                  "pending pods and claims. Without a provisioner, add the nodes yourself.");
    health_say_add(judge, META_ROLE_STORAGE);
}

static void judge_waiting(struct health_judge *judge)
{
    FIND(judge, HEALTH_STORAGE_WAITS, BYTES_NONE,
        "The disks are filling, but no storage node is requested while another one is down or "
        "marked for a drain.");
    ADVISE(judge, "Start that node, remove it, or cancel its drain. Or add a node yourself.");
    COMMAND(judge, "tidectl storage list");
}

void health_judge_storage_scaling(struct health_judge *judge)
{
    const struct health_facts *facts = judge->facts;
    const struct health_node *leader = facts->nodes;

    while (leader < facts->nodes + facts->node_count && leader->storage_max_count == 0)
        leader++;
    if (leader == facts->nodes + facts->node_count)
        return; /* Scaling is off, or the leader has not answered. */
    if (leader->detects[HEALTH_STORAGE_AT_LIMIT])
        judge_limit(judge, leader);
    if (leader->detects[HEALTH_STORAGE_LATE])
        judge_late(judge, leader);
    if (leader->detects[HEALTH_STORAGE_WAITS])
        judge_waiting(judge);
}
