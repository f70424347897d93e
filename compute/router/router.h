/* Finds a shard and calls it: any compute node takes any request. An operation on a shard that
 * serves here goes to its entrance. Else the forwarder takes it to the owner, or to the node that
 * is about to own the shard and holds the request until it serves.  Outcomes are those of
 * compute/shard/shard.h, and of the hop: see forward.h. */
#pragma once

#include "compute/router/forward.h"

enum router_place {
    ROUTER_NOWHERE, /* nobody that we know of has it now: hold the request */
    ROUTER_HERE,
    ROUTER_THERE,
};

struct router_target {
    enum router_place place;
    struct shard *shard; /* HERE */
    struct uuid node;    /* THERE */
    struct shard_id id;
};

/* For a request: a shard that sleeps is woken. */
struct router_target router_find(struct compute_node *node, struct shard_id id);
/* `op` is the head of an operation that is filled in as for shard.h, with its kind; out fields that
 * no answer sets stay as they are. Its done comes exactly once, never inside submit. The target is
 * not NOWHERE. `call` and the deadline are for the hop to another node. */
void router_submit(struct compute_node *node, const struct router_target *to,
    struct forward_call *call, struct shard_op *op, uint64_t deadline_ns);
/* Nobody waits for it any more; done still comes. What a receive took becomes visible again soon.
 * A pull that waits ends NOT_FOUND. A send that waits here for its quota ends CANCELLED.
 * Everything else goes its way. */
void router_cancel(struct compute_node *node, struct forward_call *call, struct shard_op *op);
