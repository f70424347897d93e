/* See fitness.h. */
#include "meta/fitness.h"

#define HEARING (VOTERS_HEARS_COMPUTE | VOTERS_HEARS_FIT_COMPUTE | VOTERS_HEARS_STORAGE)

/* ---- compute nodes --------------------------------------------------------------------------- */

static bool is_heard(const struct lease_node *node, uint64_t now_ns)
{
    return !node->is_reported && node->state != META_NODE_LOST && node->heard_ns != 0 &&
           now_ns - node->heard_ns < FITNESS_HEARD_NS;
}

static uint32_t count_silent_storage(const struct lease *lease, uint64_t now_ns)
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < lease->count; i++) {
        const struct lease_node *node = &lease->nodes[i];

        count += node->role == META_ROLE_STORAGE && node->state != META_NODE_REMOVED &&
                 !is_heard(node, now_ns);
    }
    return count;
}

/* The report of a silent node is stale: it must not outrank a node that lives. */
static bool is_ranked(const struct lease_node *node, uint64_t now_ns)
{
    return node->role == META_ROLE_COMPUTE && node->links.is_known && is_heard(node, now_ns) &&
           (node->state == META_NODE_ACTIVE || node->state == META_NODE_DRAINING);
}

static bool can_own(const struct lease_node *node)
{
    return node->state == META_NODE_ACTIVE && !node->is_draining;
}

/* Lower is better. */
static uint64_t rank_of(const struct lease_node *node)
{
    return (uint64_t)!can_own(node) << 33 | (uint64_t)node->links.storage_cut_count << 17 |
           (uint64_t)node->is_cordoned << 16 | node->links.peer_cut_count;
}

/* The best first. The lease has them by id, and equals keep that order. */
static uint32_t sort_nodes(struct lease *lease, uint64_t now_ns, struct lease_node **out)
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < lease->count; i++) {
        struct lease_node *node = &lease->nodes[i];
        uint32_t at = count;

        if (!is_ranked(node, now_ns))
            continue;
        for (; at > 0 && rank_of(out[at - 1]) > rank_of(node); at--)
            out[at] = out[at - 1];
        out[at] = node;
        count++;
    }
    return count;
}

static bool misses(const struct lease_node *node, const struct lease_node *peer)
{
    for (uint32_t i = 0; i < u64_min(node->links.peer_cut_count, META_LINKS_PEERS_MAX); i++) {
        if (node->links.cut_peer_ids[i] == peer->id)
            return true;
    }
    return false;
}

static bool is_cut_from_any(
    const struct lease_node *node, struct lease_node *const *owners, uint32_t owner_count)
{
    for (uint32_t i = 0; i < owner_count; i++) {
        if (misses(node, owners[i]) || misses(owners[i], node))
            return true;
    }
    return false;
}

static enum lease_fitness judge(
    struct lease_node *node, bool is_cut, bool reaches_less, uint32_t silent_count, uint64_t now_ns)
{
    const enum lease_fitness without_fault = now_ns < node->avoided_ns ? LEASE_AVOIDED : LEASE_FIT;

    if (!is_cut || node->cut_ns == 0)
        node->cut_ns = is_cut ? now_ns : 0;
    if (!is_cut && !reaches_less) {
        node->worse_ns = 0;
        return without_fault;
    }
    if (node->worse_ns == 0)
        node->worse_ns = now_ns;
    /* Otherwise the nodes that notice a lost zone last would get all of its shards. */
    bool is_explained = !is_cut && node->links.storage_cut_count <= silent_count;
    if (now_ns - node->worse_ns < FITNESS_LASTING_NS)
        return is_explained ? without_fault : LEASE_AVOIDED;
    node->avoided_ns = now_ns + FITNESS_AVOIDED_NS;
    if (is_cut && now_ns - node->cut_ns >= FITNESS_LASTING_NS)
        return LEASE_EXCLUDED;
    /* Nothing stalls any more at a node that has lost its shards. */
    return node->links.is_stalled || node->fitness == LEASE_UNFIT ? LEASE_UNFIT : LEASE_AVOIDED;
}

void fitness_rank(struct lease *lease, uint64_t now_ns,
    void (*on_change)(const struct lease_node *node, enum lease_fitness before, void *context),
    void *context)
{
    struct lease_node *sorted[LEASE_NODES_MAX], *owners[LEASE_NODES_MAX];
    uint32_t count = sort_nodes(lease, now_ns, sorted), owner_count = 0;
    uint32_t silent_count = count_silent_storage(lease, now_ns);
    bool has_cuts = false;

    /* Comparing all pairs is needed only if some node reports a cut. */
    for (uint32_t i = 0; i < count; i++)
        has_cuts |= sorted[i]->links.peer_cut_count > 0;
    for (uint32_t i = 0; i < count; i++) {
        struct lease_node *node = sorted[i];
        enum lease_fitness before = node->fitness;
        bool is_cut = has_cuts && is_cut_from_any(node, owners, owner_count);
        bool reaches_less =
            owner_count > 0 && node->links.storage_cut_count > owners[0]->links.storage_cut_count;

        if (!is_cut && can_own(node))
            owners[owner_count++] = node;
        node->fitness = judge(node, is_cut, reaches_less, silent_count, now_ns);
        if (node->fitness != before)
            on_change(node, before, context);
    }
    for (uint32_t i = 0; i < lease->count; i++) {
        struct lease_node *node = &lease->nodes[i];
        enum lease_fitness before = node->fitness;

        if (is_ranked(node, now_ns))
            continue;
        node->worse_ns = node->cut_ns = 0;
        node->fitness = LEASE_FIT;
        if (before != LEASE_FIT)
            on_change(node, before, context);
    }
}

/* ---- voters ---------------------------------------------------------------------------------- */

uint8_t fitness_hearing(const struct lease *lease, uint64_t since_ns, uint32_t ack_quorum)
{
    uint32_t storage_count = 0, hearing = 0;

    for (uint32_t i = 0; i < lease->count; i++) {
        const struct lease_node *node = &lease->nodes[i];

        if (node->heard_ns <= since_ns)
            continue;
        storage_count += node->role == META_ROLE_STORAGE;
        if (node->role != META_ROLE_COMPUTE)
            continue;
        hearing |= VOTERS_HEARS_COMPUTE;
        if (2u * node->links.storage_cut_count < u32_max(node->links.storage_count, 1))
            hearing |= VOTERS_HEARS_FIT_COMPUTE;
    }
    return (uint8_t)(hearing | (storage_count >= ack_quorum ? VOTERS_HEARS_STORAGE : 0));
}

bool fitness_is_better_leader(uint8_t other, uint8_t own)
{
    if ((other & VOTERS_WRITES) == 0 || (own & VOTERS_WRITES) == 0)
        return (other & VOTERS_WRITES) != 0;
    if ((own & ~other & HEARING) != 0)
        return false;
    return (other & ~own & (HEARING | VOTERS_HAS_SPACE)) != 0;
}
