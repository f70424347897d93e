/* What becomes of a client's request when a quota refuses it (compute/quota/admission.h). A send is
 * answered with the reason. A receive or a pull is slowed, never failed: it backs off at the
 * gateway and asks again. The more of an instance's back off, the longer each of them does:
 * together they ask some 2,000 times a second. */
#pragma once

#include "compute/compute_node.h"

struct grpc_op;

/* TOO_MANY_REQUESTS: which quota, the rate, the limit, when to try again, and what becomes of the
 * threshold. */
void throttled_refuse(
    struct grpc_op *op, struct topic_id topic, const struct quota_refusal *refusal);
/* The same code when the instance stores too much. */
void throttled_refuse_full(struct grpc_op *op);

struct throttled_backoff {
    uint32_t *count; /* of its instance's at the node; NULL: it does not back off */
};

/* Until when. 0: it has no time for that, and does not back off. The request came at `begun_ns`,
 * and may wait until `until_ns`; for a share that is on its way longer, but not beyond
 * `deadline_ns`. */
uint64_t throttled_backoff_begin(struct throttled_backoff *backoff, struct compute_node *node,
    struct instance_id instance, const struct quota_refusal *refusal, uint64_t begun_ns,
    uint64_t until_ns, uint64_t deadline_ns);
void throttled_backoff_end(struct throttled_backoff *backoff); /* fine if it does not back off */
