/* See entrance.h. */
#include "compute/router/entrance.h"

#include "compute/admission.h"
#include "compute/compute_node.h"
#include "compute/router/router_kind.h"

void entrance_submit(struct compute_node *node, struct shard *shard, struct shard_id id,
    struct shard_op *op, uint64_t deadline_ns)
{
    if (op->kind == SHARD_OP_SEND &&
        !admission_send(node->admission, id, (struct shard_send *)op, deadline_ns))
        return;
    if (op->kind == SHARD_OP_RECEIVE || op->kind == SHARD_OP_PULL)
        admission_receive(node->admission, id, op);
    router_kind_of(op)->submit(shard, op);
}

void entrance_cancel(struct compute_node *node, struct shard_op *op)
{
    const struct router_kind *kind = router_kind_of(op);

    if (op->kind == SHARD_OP_SEND)
        admission_cancel(node->admission, op);
    if (kind->cancel != NULL)
        kind->cancel(op);
}
