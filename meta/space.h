/* The leader's duty for storage limits: it sums what the storage nodes report by instance, and
 * marks those that store more than they may (space_rule.h), or do not any more. The mark is in the
 * instance's row, so it holds without a leader; the sums are of one term. */
#pragma once

#include "meta/reconcile.h"
#include "net/rpc_server.h"

struct space;

struct space *space_create(struct env *env, struct propose *propose, struct reconcile *reconcile);
void space_destroy(struct space *space); /* nothing in flight */
/* META_SPACE or META_STORED. OK: it was answered; otherwise the caller does. */
MUST_USE enum status space_on_call(struct space *space, struct rpc_request *request);
