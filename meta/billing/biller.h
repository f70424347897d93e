/* The leader's duty for the bill: it ends hours, asks the shards' owners where they end, and turns
 * the nodes' samples into commands. What it holds is of one term: the next leader asks for cuts
 * and samples again. It begins when a storage or compute node has reported: hours in which there
 * was no cluster are not billed. */
#pragma once

#include "meta/propose.h"
#include "meta/reconcile.h"
#include "meta/space.h"
#include "net/rpc/rpc_server.h"

struct biller;

/* `speed`: an hour passes so many times faster, in whole seconds. */
struct biller *biller_create(struct env *env, struct propose *propose, struct reconcile *reconcile,
    struct space *space, uint64_t speed);
void biller_stop(struct biller *biller);
void biller_destroy(struct biller *biller); /* nothing in flight */
/* META_METER or META_LEDGER. OK: it was answered; otherwise the caller does. */
MUST_USE enum status biller_on_call(struct biller *biller, struct rpc_request *request);
/* True: `op` deletes an instance, and is proposed from here when the last hour is counted, within
 * seconds. Both are borrowed until op->done. */
bool biller_deletions_hold(
    struct biller *biller, const struct tls_peer *peer, struct propose_command *op);
/* Such a deletion waits. */
bool biller_deletions_have(const struct biller *biller, uint64_t instance);
