/* The leader's duty for storage limits: it sums what the storage nodes report by instance, and
 * marks those that store more than they may, or do not any more. The mark is in the
 * instance's row, so it holds without a leader; the sums are of one term. */
#pragma once

#include "meta/reconcile.h"
#include "net/rpc_server.h"

struct space;

struct space *space_create(struct env *env, struct propose *propose, struct reconcile *reconcile);
void space_destroy(struct space *space); /* nothing in flight */
/* META_SPACE or META_STORED. OK: it was answered; otherwise the caller does. */
MUST_USE enum status space_on_call(struct space *space, struct rpc_request *request);

/* Have the storage nodes told this leader what they hold? */
bool space_is_known(struct space *space);
/* By its last report. False: there is none. */
MUST_USE bool space_of_node(
    const struct space *space, struct uuid uuid, uint64_t *used_bytes, uint64_t *free_bytes);
uint64_t space_segment_bytes(struct space *space, struct segment_id id); /* 0: not known */

/* The rules. Sizes are of one copy, as in the bill. */
/* What fits on nodes of these sizes, each byte on `replicas` of them or on all that there are.
 * The largest comes first. */
uint64_t space_rule_fits(const uint64_t *space_bytes, uint32_t count, uint32_t replicas);
/* Its own limit, or half of what fits while other instances store something. 0: none. */
uint64_t space_rule_limit(
    const struct meta_instance *instance, uint64_t fits_bytes, uint64_t others_bytes);
bool space_rule_is_full(
    const struct meta_instance *instance, uint64_t stored_bytes, uint64_t limit_bytes);
