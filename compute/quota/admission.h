/* Counts and throttles what passes the entrance of this node's shards, in units
 * (docs/operating/quotas.md). A send has to fit its topic's cap and its instance's quota before it
 * reaches the shard. A receive or pull asks for each message that the shard is about to give out,
 * and ends THROTTLED if it gets none. The same count goes to the metadata leader as usage, and into
 * the metrics. */
#pragma once

#include "compute/ownership.h"
#include "compute/quota/ceilings.h"
#include "compute/quota/output.h"

/* A send waits so long for a share at most. Without a fault it is a few reports. */
#define ADMISSION_HOLD_MS 1000u

struct admission;

/* All pointers are borrowed. */
struct admission_options {
    struct env *env;
    const struct compute_self *self;
    struct compute_metrics *metrics;
    struct meta_client *meta;
    struct cluster_view *view;
    struct ownership *ownership;
    struct ceilings *ceilings;
    struct output *output;
};

struct admission *admission_create(const struct admission_options *options);
/* Sends that wait end NOT_OWNER. */
void admission_stop(struct admission *admission);
/* When no shard is left. `closed` comes when what was admitted under a quota is a second old, and
 * the leader was told the last usage; perhaps at once. Who ends sooner is taken for crashed, and
 * its last second is granted again. The rest of a loan is not repaid. */
void admission_close(struct admission *admission, void (*closed)(void *context), void *context);
void admission_destroy(struct admission *admission); /* after the metadata client was closed */
void admission_on_instance(struct admission *admission, const struct view_instance *instance);

/* True: the caller gives it to the shard now. False: it is taken care of; it reaches the shard
 * later, or ends THROTTLED, OVERLOAD, UNAVAILABLE or NOT_OWNER. */
MUST_USE bool admission_send(
    struct admission *admission, struct shard_id id, struct shard_send *op, uint64_t deadline_ns);
/* Charges a reply of the classic protocol like a send, although it goes to no shard. `op` has no
 * topic. Its done runs in a later turn, with OK or with a refusal as above. */
void admission_reply(struct admission *admission, struct instance_id instance,
    struct shard_send *op, uint64_t deadline_ns);
/* Gives a receive or a pull its allowance. Its messages count as output until it ends. */
void admission_receive(struct admission *admission, struct shard_id id, struct shard_op *op);
/* Charges a message that a search gives out, as a pull's. False: it does not fit now. */
MUST_USE bool admission_found(struct admission *admission, struct instance_id instance,
    const struct record_message *message, struct quota_refusal *refusal);
/* A send that waits ends CANCELLED, and nothing of it is stored. */
void admission_cancel(struct admission *admission, struct shard_op *op);

/* For a checker: what a quota was offered (sends only), admitted and refused, as it happens.
 * BORROWED follows ADMITTED if the request was admitted as a loan. */
enum admission_event {
    ADMISSION_OFFERED,
    ADMISSION_ADMITTED,
    ADMISSION_REFUSED,
    ADMISSION_BORROWED
};
typedef void (*admission_observer)(void *context, enum admission_event event, struct quota_key key,
    uint32_t limit, uint32_t units);
void admission_observe(struct admission *admission, admission_observer observer, void *context);
