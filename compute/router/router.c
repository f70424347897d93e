/* See router.h. */
#include "compute/router/router.h"

#include "base/assert.h"
#include "compute/compute_node.h"
#include "compute/ownership.h"
#include "compute/router/entrance.h"
#include "compute/sleeping.h"

/* A node that can be asked, in the life that `incarnation` names (0: whichever). An owner that
 * metadata called lost, and which is there, serves until another one has fenced it: that word may
 * have been wrong, and metadata's last. */
static bool can_ask(const struct compute_node *node, struct uuid uuid, uint64_t incarnation)
{
    const struct view_node *row = cluster_view_node(node->view, uuid);

    return row != NULL && !uuid_equal(uuid, node->uuid) &&
           (row->state == META_NODE_ACTIVE || row->state == META_NODE_DRAINING ||
               (row->state == META_NODE_LOST && incarnation != 0 &&
                   !BUG(node->env, lost_owner_avoided))) &&
           (incarnation == 0 || row->incarnation == incarnation) &&
           forward_is_up(node->forwarder, uuid);
}

struct router_target router_find(struct compute_node *node, struct shard_id id)
{
    struct router_target target = { .place = ROUTER_NOWHERE, .id = id };
    const struct view_shard *row = cluster_view_shard(node->view, id);

    target.shard = ownership_serving(node->ownership, id);
    if (target.shard != NULL) {
        target.place = ROUTER_HERE;
        return target;
    }
    if (row == NULL)
        return target;
    if (row->row.is_asleep) {
        sleeping_wake(node->sleeping, &row->row);
        return target;
    }
    if (can_ask(node, row->row.owner.node, row->row.owner.incarnation))
        target.node = row->row.owner.node;
    else if (can_ask(node, row->row.desired, 0))
        target.node = row->row.desired;
    else
        return target;
    target.place = ROUTER_THERE;
    return target;
}

void router_submit(struct compute_node *node, const struct router_target *to,
    struct forward_call *call, struct shard_op *op, uint64_t deadline_ns)
{
    ASSERT(to->place != ROUTER_NOWHERE);
    if (to->place == ROUTER_THERE) {
        forward_submit(node->forwarder, call, to->node, to->id, op, deadline_ns);
        return;
    }
    call->op = NULL;
    entrance_submit(node, to->shard, to->id, op, deadline_ns);
}

void router_cancel(struct compute_node *node, struct forward_call *call, struct shard_op *op)
{
    if (call->op != NULL)
        forward_cancel(call);
    else
        entrance_cancel(node, op);
}
