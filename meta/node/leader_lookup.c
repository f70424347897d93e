/* What a voter knows of who leads, and of who may speak to it. */
#include "base/text.h"
#include "meta/node/metadata_node_private.h"

#define LEADERLESS_MAX   2  /* looks in a row */
#define LEADERLESS_AGAIN 10 /* more of them: who has come since */

struct leader_visit {
    struct uuid disk;
    char *out;
    size_t out_bytes;
    bool is_found;
};

static bool visit_leader(void *context, const struct meta_row *row)
{
    struct leader_visit *visit = (struct leader_visit *)context;

    if (row->node.role != META_ROLE_META || !uuid_equal(row->node.disk, visit->disk))
        return true;
    visit->is_found = text_copy(visit->out, visit->out_bytes, row->node.rpc);
    return false;
}

bool leader_lookup_address(struct metadata_node *node, char *out, size_t out_bytes)
{
    struct leader_visit visit = { .out = out, .out_bytes = out_bytes };
    struct raft_node_status raft = raft_node_status(node->raft);

    if (raft.is_leader)
        return text_copy(out, out_bytes, bytes_from_text(node->reached.rpc));
    if (raft.leader_id == 0 || !raft_node_voter_disk(node->raft, raft.leader_id, &visit.disk))
        return false;
    enum status status = store_all(node->store, META_TABLE_NODE, visit_leader, &visit);
    return status == STATUS_OK && visit.is_found;
}

bool leader_lookup_leads(struct metadata_node *node)
{
    return !metadata_node_is_several(node) || node->raft == NULL ||
           raft_node_status(node->raft).is_leader;
}

bool leader_lookup_is_missing(const struct metadata_node *node)
{
    return metadata_node_is_several(node) && node->leaderless_count >= LEADERLESS_MAX;
}

bool leader_lookup_is_alone(void *context)
{
    const struct metadata_node *node = (const struct metadata_node *)context;

    return leader_lookup_is_missing(node) && raft_node_status(node->raft).leader_id == 0;
}

/* Who follows the state by a voter that hears of no leader would not know how old it is. Others may
 * come while it is so: a node that starts asks the first voter first. */
void leader_lookup_look(struct metadata_node *node)
{
    struct raft_node_status raft = raft_node_status(node->raft);

    node->leaderless_count = raft.leader_id == 0 ? node->leaderless_count + 1 : 0;
    if (node->leaderless_count < LEADERLESS_MAX ||
        (node->leaderless_count - LEADERLESS_MAX) % LEADERLESS_AGAIN != 0)
        return;
    if (node->leaderless_count == LEADERLESS_MAX)
        LOG_EVENT(
            node->env, LOG_WARN, "raft.leaderless", "term=%llu", (unsigned long long)raft.term);
    watch_send_away(node->watch);
}

/* The certificate says which node speaks; its row, which disk is that node's, and in which life. */
const char *leader_lookup_why_not(
    void *context, const struct tls_peer *peer, const struct raft_envelope *envelope)
{
    struct metadata_node *node = (struct metadata_node *)context;
    struct store *store = node->store;
    struct meta_row row;

    if (peer->role == TLS_ROLE_NONE ||
        store_find(store, store_scratch(store), META_TABLE_NODE, 0,
            bytes_make(peer->node_uuid, sizeof(struct uuid)), &row) != STATUS_OK)
        return NULL;
    if (row.node.state == META_NODE_REMOVED)
        return "its sender " VOTERS_REMOVED;
    if (!uuid_equal(row.node.disk, envelope->from_disk))
        return "its certificate is another node's than that voter's";
    /* After a recovery this state is void, and the sender may be the voter that was kept. */
    bool is_void =
        witness_era(node->witnesses.floor.index) > witness_era(store_applied_index(store));
    if (envelope->incarnation < row.node.incarnation && !is_void)
        return "its start is older than the last one that registered: a restored disk";
    return NULL;
}
