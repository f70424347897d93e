/* Transactions of classic producers. compute/shard/core/transaction/core_transaction.h describes
 * the life of one transaction in its shard.
 *
 *   remoting_transaction.c   call 37 ends a transaction, or answers a check
 *   remoting_check.c         fetches the checks that are due, and sends them as call 39
 *   remoting_welcome.c       asks new producers about parked transactions
 *
 * A check counts when its answer comes back. Clients return the check's tranStateTableOffset, so
 * that field carries the number of the attempt above the number of the transaction. */
#pragma once

#include "compute/gateway/remoting/remoting_op.h"

#define REMOTING_ATTEMPT_SHIFT 43

/* The connection sends a half message of this remoting_producer_group(). */
void remoting_checks_note_sender(struct remoting_peer *peer, uint64_t group);
/* The connection has answered a check. */
void remoting_checks_note_answer(struct remoting_peer *peer);
/* Returns true at most once a second, so that refused ends cannot flood the log. */
bool remoting_checks_may_log(struct remoting_checks *checks);

/* Sends the checks in a shard's answer to that connection, and returns how many it has sent. The
 * others are due again after their interval. */
uint32_t remoting_checks_send(struct remoting *remoting, struct instance_id instance,
    uint64_t connection, struct bytes answer);
/* Returns false if the shard with that number has no parked transaction for this node's producers,
 * or if the checks have stopped. */
bool remoting_checks_may_have_parked(
    const struct remoting_checks *checks, struct instance_id instance, uint32_t number);

/* ---- for remoting.c -------------------------------------------------------------------------- */

struct remoting_checks *remoting_checks_create(struct remoting *remoting);
/* Starts no further round. Calls that are in flight count as tasks of the gateway. */
void remoting_checks_stop(struct remoting_checks *checks);
/* Precondition: no task is left. */
void remoting_checks_destroy(struct remoting_checks *checks);
