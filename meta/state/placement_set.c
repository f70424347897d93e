/* See placement_set.h. */
#include "meta/state/placement_set.h"

#include "base/assert.h"

uint64_t placement_set_zone(const struct meta_node *node)
{
    uint64_t hash = UINT64_C(0xcbf29ce484222325); /* FNV-1a */

    for (size_t i = 0; i < node->zone.size_bytes; i++)
        hash = (hash ^ node->zone.base[i]) * UINT64_C(0x100000001b3);
    return node->zone.size_bytes == 0 ? node->id : hash;
}

struct choice {
    const struct placement_member *nodes;
    uint32_t count;
    const struct placement_member *taken[REPLICAS_MAX];
    uint32_t taken_count;
    uint32_t lack_count; /* of nodes that are there, for a quorum */
};

#define COST_TAKEN UINT32_MAX

/* By rank, then by the copies that its zone has, then by the wish. */
static uint32_t cost_of(const struct choice *choice, const struct placement_member *node)
{
    uint32_t rank = 2 * node->rank, zone_count = 0;

    if (node->rank == PLACEMENT_LEAVING && choice->lack_count > 0)
        rank = 2 * PLACEMENT_DOWN - 1;
    for (uint32_t i = 0; i < choice->taken_count; i++) {
        if (choice->taken[i] == node)
            return COST_TAKEN;
        zone_count += choice->taken[i]->zone == node->zone;
    }
    return (rank * REPLICAS_MAX + zone_count) * 2 + !node->is_wished;
}

static const struct placement_member *cheapest(const struct choice *choice, uint64_t spread)
{
    const struct placement_member *best = NULL;
    uint32_t best_cost = COST_TAKEN;

    for (uint32_t i = 0; i < choice->count; i++) {
        const struct placement_member *node = &choice->nodes[(spread + i) % choice->count];
        uint32_t cost = cost_of(choice, node);

        if (cost < best_cost) {
            best = node;
            best_cost = cost;
        }
    }
    ASSERT(best != NULL);
    return best;
}

/* The turn of all nodes chooses a zone. Its first node would get most: so it has a turn, too. */
static const struct placement_member *in_turn(
    const struct choice *choice, const struct placement_member *like, uint64_t spread)
{
    uint32_t cost = cost_of(choice, like), equal_count = 0;
    bool has_zones = false;

    for (uint32_t i = 0; i < choice->count; i++) {
        const struct placement_member *node = &choice->nodes[i];

        has_zones |= node->zone != like->zone;
        equal_count += node->zone == like->zone && cost_of(choice, node) == cost;
    }
    ASSERT(equal_count > 0);
    uint64_t skip_count = (spread * UINT64_C(0x9e3779b97f4a7c15) >> 32) % equal_count;
    for (uint32_t i = 0; i < choice->count && has_zones; i++) {
        const struct placement_member *node = &choice->nodes[i];

        if (node->zone == like->zone && cost_of(choice, node) == cost && skip_count-- == 0)
            return node;
    }
    return like;
}

enum status placement_set_choose(const struct placement_member *nodes, uint32_t count,
    uint32_t replicas, uint32_t quorum, uint64_t spread, struct uuid out[REPLICAS_MAX])
{
    struct choice choice = { .nodes = nodes, .count = count, .lack_count = quorum };

    ASSERT(replicas <= REPLICAS_MAX);
    ASSERT(quorum <= replicas);
    if (count < replicas)
        return STATUS_UNAVAILABLE;
    while (choice.taken_count < replicas) {
        const struct placement_member *node = in_turn(&choice, cheapest(&choice, spread), spread);

        choice.taken[choice.taken_count++] = node;
        if (choice.lack_count > 0 && node->rank != PLACEMENT_DOWN && node->rank != PLACEMENT_GONE)
            choice.lack_count--;
    }
    if (choice.lack_count > 0)
        return STATUS_UNAVAILABLE;
    for (uint32_t i = 0; i < REPLICAS_MAX; i++)
        out[i] = i < replicas ? choice.taken[i]->uuid : (struct uuid){ 0 };
    return STATUS_OK;
}
