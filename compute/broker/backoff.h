/* A quota slows a read down, and never fails it: the read backs off and retries. The backoff grows
 * with the number of the instance's reads that are backing off, so that together they retry about
 * 2,000 times a second. */
#pragma once

#include "base/env.h"
#include "compute/compute_self.h"
#include "compute/compute_tenants.h"
#include "compute/shard/core/operation.h"

/* As the `retry_ms` of a refusal: the group is paused, so the read has no hurry. */
#define BACKOFF_PAUSED UINT32_MAX

/* One for each node. */
struct backoff_table {
    struct env *env;
    const struct compute_self *self;
    uint32_t counts[COMPUTE_TENANT_SLOTS];
};

/* One for each read. It starts zeroed. */
struct backoff {
    uint32_t *count; /* points into the table; NULL: the read is not backing off */
};

/* Returns the time of the retry, or 0 if the read has no time left to back off. The read began at
 * `begun_ns` and may wait until `until_ns`. If the node's share of the quota is about to be
 * granted, the read may wait a little longer, but not beyond `deadline_ns`. Precondition: the read
 * is not backing off. */
uint64_t backoff_begin(struct backoff *backoff, struct backoff_table *table,
    struct instance_id instance, const struct quota_refusal *refusal, uint64_t begun_ns,
    uint64_t until_ns, uint64_t deadline_ns);
/* Does nothing if the read is not backing off. */
void backoff_end(struct backoff *backoff);
