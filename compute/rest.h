/* A receive or a pull that a quota gave nothing rests at the gateway, and asks again. The more of
 * an instance's rest, the longer each of them: together they ask some 2,000 times a second. */
#pragma once

#include "compute/compute_node.h"

struct rest {
    uint32_t *count; /* of its instance's rests at the node; NULL: it does not rest */
};

/* Until when. 0: it has no time for that, and does not rest. The request came at `begun_ns`, and
 * may wait until `until_ns`; for a share that is on its way longer, but not beyond
 * `deadline_ns`. */
uint64_t rest_begin(struct rest *rest, struct compute_node *node, struct instance_id instance,
    const struct quota_refusal *refusal, uint64_t begun_ns, uint64_t until_ns,
    uint64_t deadline_ns);
void rest_end(struct rest *rest); /* fine if it does not rest */
