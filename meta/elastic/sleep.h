/* The leader's duties for scale to zero (net/proto/sleep.h). An instance falls asleep when the
 * owners of all its shards say that they are idle. It is woken for who asks, and briefly when
 * retention has something to trim, an hour of the bill needs its usage, or a topic or group was
 * deleted. All that is known here besides the rows begins anew with each term. */
#pragma once

#include "meta/billing/biller.h"
#include "meta/propose.h"
#include "meta/reconcile.h"
#include "net/proto/sleep.h"
#include "net/rpc/rpc_server.h"

struct sleep;

/* It works while `reconcile` leads. All is borrowed. */
struct sleep *sleep_create(struct env *env, struct propose *propose, struct reconcile *reconcile,
    const struct biller *biller, struct sleep_rules rules);
void sleep_stop(struct sleep *sleep);
void sleep_destroy(struct sleep *sleep); /* stopped, no command in flight */

/* META_IDLE and META_WAKE. OK: it is answered; else that is left to the caller. */
MUST_USE enum status sleep_on_call(struct sleep *sleep, struct rpc_request *request);
