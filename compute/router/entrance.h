/* The one entrance to a shard. Every operation passes it once per attempt, at the node that owns
 * the shard, whether its client is connected here (router.c) or to another node
 * (forward_service.c). So here they are admitted and counted (admission.h). Interests do not pass:
 * they take nothing. */
#pragma once

#include "compute/shard/shard.h"

struct compute_node;

/* `shard` serves here, and `id` is its id. The operation's done comes exactly once, never inside
 * submit. A send does not wait for its quota beyond `deadline_ns`; 0: it has none. */
void entrance_submit(struct compute_node *node, struct shard *shard, struct shard_id id,
    struct shard_op *op, uint64_t deadline_ns);
/* Nobody waits for a submitted operation any more. Done still comes, never inside cancel. Receives
 * and pulls end early, as shard.h says, and so does a send that waits for its quota. */
void entrance_cancel(struct compute_node *node, struct shard_op *op);
