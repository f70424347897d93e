/* See entrance.h. */
#include "compute/entrance.h"

#include "compute/router_kind.h"

void entrance_submit(
    struct compute_node *node, struct shard *shard, struct shard_id id, struct shard_op *op)
{
    (void)node;
    (void)id;
    router_kind_of(op)->submit(shard, op);
}

void entrance_cancel(struct compute_node *node, struct shard_op *op)
{
    const struct router_kind *kind = router_kind_of(op);

    (void)node;
    if (kind->cancel != NULL)
        kind->cancel(op);
}
