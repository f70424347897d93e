/* See placement.h. */
#include "meta/state/placement.h"

#include "base/assert.h"

int placement_owner(struct placement_node *nodes, uint32_t count)
{
    int best = -1;

    ASSERT(count <= PLACEMENT_NODES_MAX);
    for (uint32_t i = 0; i < count; i++) {
        ASSERT_IF(i > 0, nodes[i - 1].id < nodes[i].id);
        if (nodes[i].is_live && (best < 0 || nodes[i].load < nodes[best].load))
            best = (int)i;
    }
    if (best >= 0)
        nodes[best].load++;
    return best;
}

bool placement_move(const struct placement_node *nodes, uint32_t count, int *from, int *to)
{
    int most = -1, fewest = -1;

    for (uint32_t i = 0; i < count; i++) {
        if (!nodes[i].is_live)
            continue;
        if (most < 0 || nodes[i].load > nodes[most].load)
            most = (int)i;
        if (fewest < 0 || nodes[i].load < nodes[fewest].load)
            fewest = (int)i;
    }
    if (most < 0 || nodes[most].load < nodes[fewest].load + 2)
        return false;
    *from = most;
    *to = fewest;
    return true;
}

enum group { LIVE, DRAINING, DOWN };

static enum group group_of(const struct placement_node *node)
{
    if (node->is_live)
        return LIVE;
    return node->is_draining ? DRAINING : DOWN;
}

static uint32_t take(const struct placement_node *nodes, uint32_t count, enum group group,
    uint64_t spread, uint32_t used, uint32_t wanted, struct uuid *out)
{
    for (uint32_t i = 0; i < count && used < wanted; i++) {
        const struct placement_node *node = &nodes[(spread + i) % count];

        if (group_of(node) == group)
            out[used++] = node->uuid;
    }
    return used;
}

enum status placement_replicas(const struct placement_node *nodes, uint32_t count,
    uint32_t replicas, uint32_t quorum, uint64_t spread, struct uuid out[REPLICAS_MAX])
{
    struct uuid set[REPLICAS_MAX] = { { { 0 } } };

    ASSERT(replicas >= 1);
    ASSERT(replicas <= REPLICAS_MAX);
    ASSERT(quorum >= 1);
    ASSERT(quorum <= replicas);
    if (count < replicas)
        return STATUS_UNAVAILABLE;
    uint32_t used = take(nodes, count, LIVE, spread, 0, replicas, set);
    used = take(nodes, count, DRAINING, spread, used, replicas, set);
    if (used < quorum)
        return STATUS_UNAVAILABLE;
    used = take(nodes, count, DOWN, spread, used, replicas, set);
    ASSERT(used == replicas);
    memcpy(out, set, sizeof(set));
    return STATUS_OK;
}
