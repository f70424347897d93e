/* Chooses spare storage nodes to replace replicas that fail, leave or share a zone. */
#include "compute/view/cluster_view_private.h"

#include "base/assert.h"
#include "base/list.h"

/* It could take the place of one of these. */
static bool is_spare(const struct view_row *row, const struct uuid *replicas, uint32_t count)
{
    bool is_one_of_them = false;

    for (uint32_t i = 0; i < count; i++)
        is_one_of_them |= uuid_equal(row->node.uuid, replicas[i]);
    return row->node.state == META_NODE_ACTIVE && !row->node.is_leaving && !is_one_of_them;
}

bool cluster_view_replace(const struct cluster_view *view, const struct uuid *replicas,
    uint32_t replica_count, uint32_t leave, uint64_t spread, struct uuid *out)
{
    uint32_t spares = 0, at = 0, wanted = 0;
    struct view_row *row;

    LL_FOREACH2(view->storages, row, next_storage)
    {
        spares += is_spare(row, replicas, replica_count);
    }
    for (uint32_t i = 0; i < replica_count; i++)
        wanted += leave >> i & 1;
    if (spares == 0 || wanted == 0)
        return false;
    memcpy(out, replicas, replica_count * sizeof(out[0]));
    uint32_t first = (uint32_t)(spread % spares), taken = 0;
    for (uint32_t i = 0; i < replica_count && taken < spares; i++) {
        if ((leave >> i & 1) == 0)
            continue;
        uint32_t pick = (first + taken++) % spares;
        at = 0;
        LL_FOREACH2(view->storages, row, next_storage)
        {
            if (is_spare(row, replicas, replica_count) && at++ == pick)
                out[i] = row->node.uuid;
        }
    }
    return true;
}

static bool shares_zone(
    const struct view_node *node, const struct view_node *const *others, uint32_t count)
{
    for (uint32_t i = 0; i < count && node->zone[0] != 0; i++) {
        if (strcmp(node->zone, others[i]->zone) == 0)
            return true;
    }
    return false;
}

/* NULL: it is down, or leaves. */
static const struct view_node *storage_that_stays(const struct cluster_view *view, struct uuid uuid)
{
    const struct view_row *row = view->storages;

    while (row != NULL && !uuid_equal(row->node.uuid, uuid))
        row = row->next_storage;
    if (row == NULL || row->node.is_leaving ||
        (row->node.state != META_NODE_ACTIVE && row->node.state != META_NODE_DRAINING))
        return NULL;
    return &row->node;
}

uint32_t cluster_view_misplaced(const struct cluster_view *view, const struct uuid *replicas,
    uint32_t replica_count, uint64_t spread)
{
    const struct view_node *zones[REPLICAS_MAX]; /* a node of each */
    uint32_t zone_count = 0, doubles[REPLICAS_MAX], double_count = 0, misplaced = 0;

    ASSERT(replica_count <= REPLICAS_MAX);
    for (uint32_t i = 0; i < replica_count; i++) {
        uint32_t place = (uint32_t)((spread + i) % replica_count);
        const struct view_node *node = storage_that_stays(view, replicas[place]);

        if (node == NULL)
            return 0;
        if (shares_zone(node, zones, zone_count))
            doubles[double_count++] = place;
        else
            zones[zone_count++] = node;
    }
    for (const struct view_row *row = view->storages; row != NULL && double_count > 0;
         row = row->next_storage) {
        if (!is_spare(row, replicas, replica_count) || shares_zone(&row->node, zones, zone_count))
            continue;
        zones[zone_count++] = &row->node;
        misplaced |= 1u << doubles[--double_count];
    }
    return misplaced;
}
