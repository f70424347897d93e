/* Suggests a spare broker for instances whose classic producers could retry at a second node. */
#include "net/proto/spare_broker.h"
#include "meta/health/core/health_private.h"

static bool would_help(const struct health_facts *facts, const struct meta_instance *instance)
{
    struct spare_broker_census census = { .instance = instance->id };

    for (uint32_t i = 0; i < facts->node_count; i++) {
        if (facts->nodes[i].has_answered && !facts->nodes[i].has_stable_address)
            spare_broker_add_node(&census, &facts->nodes[i].row);
    }
    return spare_broker_has_second_node(&census);
}

void health_judge_spares(struct health_judge *judge)
{
    for (uint32_t i = 0; i < judge->facts->instance_count; i++) {
        const struct meta_instance *instance = &judge->facts->instances[i];

        if (instance->spare_broker != META_SPARE_OFF || !would_help(judge->facts, instance))
            continue;
        FIND(judge, HEALTH_NO_SPARE, instance->name,
            "This instance has no spare broker. If a compute node dies, the sends of its classic "
            "producers fail for up to 30 s, although another node could take them.");
        ADVISE(judge, "Give the compute nodes one stable address (--remoting-advertise), or turn "
                      "the spare broker on. The spare doubles each producer's list of queues, so "
                      "first stop ordered producers that use a consistent hash.");
        COMMAND(judge, "tidectl instance update %.*s --spare-broker true", TEXT(instance->name));
    }
}
