/* Core. The life of a transaction in its shard:
 *
 *   MESSAGE in topic_half() --> open --COMMIT--> a message of its topic
 *                               |  ^ '--ROLLBACK--> gone
 *                               '--' CHECK: a producer is asked; HALF: its message is carried on
 *
 * A check has two records. The first sets the time of the next one, when a gateway takes it for a
 * producer. The second counts it, when that gateway knows that it arrived. So a check that is lost
 * on the way costs an interval, and no transaction is rolled back unasked.
 *
 * From format 21 on, a transaction is parked after its last check. It can still end either way, and
 * expires after the instance's retention. Its checks are rare, and only the owner's memory has
 * their times. A gateway also asks each new producer about all parked transactions, in a greeting.
 *
 * From format 13 on a check goes to the client that sent the half message. Another producer may
 * belong to another service, which would roll back what it does not know. So it is asked only after
 * the sender has been gone for one check interval. Gateways report their connected producers about
 * once a second. The owner counts silence only while it could have heard these reports: a new owner
 * begins the wait anew, and so does one that was paused or overloaded.
 *
 * A half message of a classic client also names a producer group. Only producers of that group are
 * asked about it, and they are asked about no other message. Its sender is one connection.
 *
 * All but the send are verbs of net/proto/ask.def, with the layouts of net/proto/transaction.h. */
#pragma once

#include "compute/shard/core/ops/shard_core.h"

/* core_send() of one message of type TRANSACTION, whose delivery_time_ms says how long after it the
 * first check is due; 0: as the limits say. IN_USE: the queue has as many open as it may. */
MUST_USE enum status core_transaction_send(struct shard_core *core, struct shard_send *op);

/* The lowest block with the half message of an open or parked transaction; UINT64_MAX: none. */
uint64_t core_transaction_lowest(const struct shard_state *state);
/* Writes some of the half messages below `end` again, at the log's tail. OK: none is left there;
 * AGAIN: call again, with the block at *load_position in memory unless that is SHARD_NO_POSITION.
 * Any other: not now. */
MUST_USE enum status core_transaction_carry(
    struct shard_core *core, uint64_t end, uint64_t *load_position);

/* Returns when the next parked transaction expires, by the log's time. UINT64_MAX: never. */
uint64_t core_transaction_expiry_ms(const struct shard_core *core);

/* Does it know a queue of half messages? */
bool core_transaction_is_used(const struct shard_state *state);
/* Adds what is open, and what happened since the last call. The owner calls it as often as gateways
 * report, which also shows that it was not paused. */
void core_transaction_tally(struct shard_core *core, struct shard_transactions *sum);
