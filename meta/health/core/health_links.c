/* The judge's rules for links between nodes. A node that runs and is not heard needs its network
 * repaired; advice to start it would mislead. */
#include "meta/health/core/health_private.h"

/* A node that is down has no links to speak of. */
static bool is_running(const struct health_node *node)
{
    return node->has_answered || node->is_refusing || health_is_there(node);
}

static bool misses(const struct health_node *node, const struct health_node *peer)
{
    for (uint32_t i = 0; i < node->cut_count; i++) {
        if (uuid_equal(node->cuts[i], peer->row.uuid))
            return true;
    }
    return false;
}

/* A peer that answers neither the node nor this host is down or paused, and is reported as that. */
static bool is_cut(const struct health_node *a, const struct health_node *b)
{
    return (misses(a, b) && b->has_answered) || (misses(b, a) && a->has_answered);
}

static uint32_t cut_count(const struct health_facts *facts, const struct health_node *node)
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < facts->node_count; i++)
        count += is_cut(node, &facts->nodes[i]);
    return count;
}

static void say_cut(struct health_judge *judge, const struct health_node *node, const char *peers,
    const struct health_node *first)
{
    FIND(judge, HEALTH_LINK_CUT, node->row.name,
        "%.*s is running, but requests between it and %s get no response.", TEXT(node->row.name),
        peers);
    health_say_named(judge, HEALTH_ABOUT_NODE, peers);
    ADVISE(judge, "Check the firewall, the routes and the MTU between these hosts, in both "
                  "directions. A restart does not help.");
    /* Of the size of a full Ethernet packet, so that it also shows a wrong MTU. */
    COMMAND(judge, "ping -c 3 -M do -s 1472 %.*s", TEXT(health_host(first->row.rpc)));
    health_say_host(judge, &node->row);
}

/* Each link is reported once, at the end that has more cut links: that end is the likely cause. */
static void judge_node(struct health_judge *judge, const struct health_node *node)
{
    const struct health_facts *facts = judge->facts;
    const struct health_node *first = NULL;
    uint32_t own_count = cut_count(facts, node);
    char peers[NAMES_BYTES] = "";

    for (const struct health_node *peer = facts->nodes;
        own_count > 0 && peer < facts->nodes + facts->node_count; peer++) {
        if (!is_cut(node, peer))
            continue;
        uint32_t peer_count = cut_count(facts, peer);
        if (peer_count > own_count || (peer_count == own_count && peer > node))
            continue;
        health_list_add(peers, sizeof(peers), peer->row.name);
        first = first == NULL ? peer : first;
    }
    if (first != NULL) {
        say_cut(judge, node, peers, first);
        return;
    }
    /* A stale leader hears the node, but refuses to register it. */
    if (own_count > 0 || !facts->has_leader || judge->is_stale || !health_is_unheard(node))
        return;
    for (first = facts->nodes;
        first + 1 < facts->nodes + facts->node_count && first->row.role != META_ROLE_META;)
        first++;
    say_cut(judge, node, "the metadata leader", first);
}

void health_judge_links(struct health_judge *judge)
{
    for (uint32_t i = 0; i < judge->facts->node_count; i++) {
        if (is_running(&judge->facts->nodes[i]))
            judge_node(judge, &judge->facts->nodes[i]);
    }
}
