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
    ADVISE(judge,
        "Read the logs of the provisioner and of the new nodes. On Kubernetes, look for "
        "pending pods and claims, which also block evictions. A lower "
        "storage.maxReplicas withdraws them. Without a provisioner, add the nodes yourself.");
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

/* Returns NULL if scaling is off, or if the leader has not answered. */
static const struct health_node *scaling_leader(const struct health_facts *facts)
{
    for (uint32_t i = 0; i < facts->node_count; i++) {
        if (facts->nodes[i].storage_max_count != 0)
            return &facts->nodes[i];
    }
    return NULL;
}

bool health_advise_storage_scaling(struct health_judge *judge)
{
    const struct health_node *leader = scaling_leader(judge->facts);

    if (leader == NULL || judge->census.member_count >= leader->storage_max_count)
        return false;
    ADVISE(judge,
        "Once half of the space is used, the cluster adds storage nodes by itself, up to %u. To "
        "avoid that, enlarge the disks, or shorten an instance's --retention.",
        leader->storage_max_count);
    COMMAND(judge, "tidectl storage list");
    return true;
}

void health_judge_storage_scaling(struct health_judge *judge)
{
    const struct health_node *leader = scaling_leader(judge->facts);

    if (leader == NULL)
        return;
    if (leader->detects[HEALTH_STORAGE_AT_LIMIT])
        judge_limit(judge, leader);
    if (leader->detects[HEALTH_STORAGE_LATE])
        judge_late(judge, leader);
    if (leader->detects[HEALTH_STORAGE_WAITS])
        judge_waiting(judge);
}
