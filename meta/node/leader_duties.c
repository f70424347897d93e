/* How one of several voters takes up the leader's duties: a barrier first, so that its state is the
 * newest that was ever answered; then the cluster's row, if this is the very first leader; then
 * reconcile.h starts, and with it scaler, sleep, space and biller. All ends with the lead. */
#include "meta/node/metadata_node_private.h"

static void barrier_begin(struct metadata_node *node);
static void command_begin(struct metadata_node *node);

static bool is_wanted(const struct metadata_node *node)
{
    return node->duties.is_leader && node->sm.now != NODE_CLOSING;
}

bool leader_duties_start(struct metadata_node *node)
{
    enum status status = reconcile_start(&node->reconcile);

    if (status != STATUS_OK)
        metadata_node_fail(node, status, "%s: state.db could not be read", node->config->data);
    return status == STATUS_OK;
}

/* The barrier or the command is back. `is_ready`: nothing more has to go before the duties. */
static void step(struct metadata_node *node, bool is_ready)
{
    struct leader_duties *duties = &node->duties;

    duties->is_busy = false;
    if (node->sm.now == NODE_CLOSING) {
        metadata_node_close_step(node);
    } else if (duties->wants_barrier) {
        duties->wants_barrier = false;
        if (duties->is_leader)
            barrier_begin(node);
    } else if (is_ready && duties->is_leader && !node->reconcile.is_leading) {
        (void)leader_duties_start(node);
    }
}

static void command_on_done(struct propose_command *op)
{
    struct metadata_node *node = CONTAINER_OF(op, struct metadata_node, duties.command);

    if (op->status == STATUS_OVERLOAD && is_wanted(node) && !node->duties.wants_barrier)
        command_begin(node); /* nobody else makes the row */
    else
        step(node, op->status == STATUS_OK);
}

static void command_begin(struct metadata_node *node)
{
    node->duties.command = (struct propose_command){ .command = metadata_node_cluster_init(node),
        .done = command_on_done };
    propose_submit(&node->propose, NULL, &node->duties.command);
}

static bool has_cluster(struct store *store)
{
    struct meta_row row;

    return store_get(store, store_scratch(store), META_TABLE_CLUSTER, 1, 0, &row) == STATUS_OK;
}

static void barrier_on_done(struct raft_proposal *proposal)
{
    struct metadata_node *node = CONTAINER_OF(proposal, struct metadata_node, duties.barrier);

    node->duties.wants_barrier |= proposal->status == STATUS_OVERLOAD;
    if (proposal->status == STATUS_OK && is_wanted(node) && !has_cluster(node->store))
        command_begin(node);
    else
        step(node, proposal->status == STATUS_OK);
}

static void barrier_begin(struct metadata_node *node)
{
    node->duties.is_busy = true;
    node->duties.barrier = (struct raft_proposal){ .done = barrier_on_done };
    raft_node_propose(node->raft, &node->duties.barrier);
}

void leader_duties_on_state(void *context, bool is_leader, uint64_t term)
{
    struct metadata_node *node = (struct metadata_node *)context;

    (void)term;
    node->duties.is_leader = is_leader;
    if (!is_leader)
        reconcile_stop(&node->reconcile);
    if (!is_wanted(node) || !metadata_node_is_several(node)) /* alone: when it begins to serve */
        return;
    if (node->duties.is_busy)
        node->duties.wants_barrier = true;
    else
        barrier_begin(node);
}
