/* Clients of the classic protocol use one topic amid the faults (--classic=1). They take the place
 * of the gRPC clients, and reach any compute node, as through a load balancer.
 *
 *   - The history checker compares the sends with the replicas: an acknowledged send is at the
 *     queue and offset of its answer, a refused one is nowhere, and no attempt is stored twice.
 *   - The listeners of each group accept every stored message, or it becomes a dead letter. No
 *     group skips offsets. This also holds at the storage limit and under a quota.
 *   - A message that is consumed was sent. A transaction is consumed only if it was committed.
 *   - A transaction is checked only in its own producer group.
 *   - Each request to send a message back stores at most one copy. Consumers that fail the same
 *     message do not multiply its retries.
 *   - No two clients hold the lock of one queue at the same time.
 *   - A member that stays connected and sends heartbeats is in every list of its group's members.
 *   - A confirmed commit lasts, and a reset wins over the commits of a running consumer.
 *   - A commit and a one-way send take effect although their client closes right behind them. */
#pragma once

#include "cluster-tests/sim/harness/sim_client.h"
#include "cluster-tests/sim/harness/sim_nemesis.h"

struct sim_classic;

/* The sends are written to the history of `clients`. The functions below return NULL, or what is
 * wrong. That text is valid until the destroy. */
struct sim_classic *sim_classic_start(
    struct sim_operator *op, const struct sim_nemesis *nemesis, struct sim_clients *clients);
/* After the heal: waits for a send, stops the producers, and waits until the groups have consumed
 * everything. At a storage limit, they must also do so before the limit is lifted. It reports only
 * a lack of progress. */
const char *sim_classic_drain(struct sim_classic *classic);
/* Reads the topic, the retries and the dead letters once more, and then stops all clients. It
 * reports only a lack of progress. */
const char *sim_classic_audit(struct sim_classic *classic);
/* Completes the history with the replicas' messages, and reports the first wrong answer. */
const char *sim_classic_judge(struct sim_classic *classic);
/* Precondition: the audit has run. */
void sim_classic_destroy(struct sim_classic *classic);
