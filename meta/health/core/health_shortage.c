/* Names the pools that have too few compute nodes (meta/capacity/core/shortage.h). */
#include "meta/health/core/health_private.h"

static const struct meta_instance *instance_of(
    const struct health_facts *facts, struct instance_id id)
{
    for (uint32_t i = 0; i < facts->instance_count; i++) {
        if (facts->instances[i].id.value == id.value)
            return &facts->instances[i];
    }
    return NULL;
}

/* Names the busiest instance, and those that are throttled until their scale-out gets nodes. */
static void name_instances(struct health_judge *judge, const struct shortage *shortage)
{
    const struct health_facts *facts = judge->facts;
    char names[NAMES_BYTES] = "", problem[HEALTH_TEXT_BYTES];

    for (const struct meta_instance *instance = facts->instances;
        instance < facts->instances + facts->instance_count; instance++) {
        if (instance->id.value == shortage->busiest.value ||
            (instance->capacity.stopped_by != 0 &&
                capacity_mode(&instance->capacity) != CAPACITY_DEDICATED))
            health_list_add(names, sizeof(names), instance->name);
    }
    if (names[0] == 0)
        return;
    SAY(problem, "%s", judge->finding->problem);
    SAY(judge->finding->problem, "%s The demand comes mainly from: %s.", problem, names);
    health_say_named(judge, HEALTH_ABOUT_INSTANCE, names);
}

static void advise(struct health_judge *judge, const struct shortage *shortage)
{
    const struct meta_cluster *cluster = &judge->facts->cluster;
    char other[96] = "";

    if (shortage->resource >= POOL_LIMIT_FIRST)
        SAY(other, " Or raise %s on the compute nodes.", pool_resource_name(shortage->resource));
    COMMAND(judge, "tidectl compute capacity");
    if (shortage->cause == SHORTAGE_NO_PROVISIONER) {
        ADVISE(judge,
            "No provisioner starts nodes. Add compute nodes, or set up a provisioner. Cordoned "
            "nodes do not count.%s",
            other);
        health_say_add(judge, META_ROLE_COMPUTE);
    } else if (shortage->cause == SHORTAGE_MAX_COMPUTE) {
        ADVISE(judge,
            "The cluster has reached its max-compute of %u. Raise that setting on all metadata "
            "nodes.%s",
            meta_cluster_nodes_max(cluster), other);
    } else {
        ADVISE(judge,
            "The provisioner `%s` has not started the nodes yet. Read its log and the logs of the "
            "new nodes.%s",
            pool_provisioner_name((enum pool_provisioner)cluster->provisioner), other);
    }
}

void health_judge_shortage(struct health_judge *judge, const struct shortage *shortage)
{
    static const char *const causes[] = { [SHORTAGE_NO_PROVISIONER] = "there is no provisioner",
        [SHORTAGE_MAX_COMPUTE] = "max-compute allows no more",
        [SHORTAGE_NOT_STARTED] = "the provisioner has not started more" };
    const struct meta_instance *instance = instance_of(judge->facts, shortage->instance);
    const char *resource = pool_resource_name(shortage->resource);

    if (shortage->instance.value == 0) {
        if (shortage->cause == SHORTAGE_NOT_STARTED && judge->facts->is_provisioner_late)
            return; /* That has a finding of its own. */
        FIND(judge, HEALTH_TOO_FEW_NODES, BYTES_NONE,
            "Compute nodes are missing: the shared pool needs %u (decided by %s) and has %u, "
            "because %s.",
            shortage->needed_count, resource, shortage->serving_count, causes[shortage->cause]);
        name_instances(judge, shortage);
    } else if (instance != NULL) {
        FIND(judge, HEALTH_TOO_FEW_NODES, instance->name,
            "Compute nodes are missing: this dedicated instance needs %u of its own (decided by "
            "%s) and has %u, because %s.",
            shortage->needed_count, resource, shortage->serving_count, causes[shortage->cause]);
        judge->finding->about.kind = HEALTH_ABOUT_INSTANCE;
    } else {
        return; /* The instance was deleted meanwhile. */
    }
    advise(judge, shortage);
}
