/* Core: which nodes can do their job, compared with the others of their role. A role moves only to
 * a node that is strictly better, and only after that has lasted FITNESS_LASTING_NS. So nothing
 * moves when a fault hits all nodes alike, although they notice it at different moments. Liveness
 * only: a wrong verdict costs an epoch or an election. ADR 0050 has the
 * reasons. */
#pragma once

#include "meta/lease.h"
#include "net/proto/voters.h"

#define FITNESS_HEARD_NS   2000000000u /* every voter hears a living node about once a second */
#define FITNESS_LASTING_NS 3000000000u /* longer than nodes differ in noticing a fault or its end */
#define FITNESS_AVOIDED_NS 5000000000u /* after a fault, in case that it comes back */

/* Sets `fitness` of each compute node, by the links that they report.
 *
 * - A node that reaches fewer storage nodes than the best one is AVOIDED. It is UNFIT if that lasts
 *   and one of its shards stalls. If the leader misses as many storage nodes itself, the node is
 *   AVOIDED only when that lasts.
 * - Any node must be able to forward to any owner. Of two nodes that are cut from each other, the
 *   worse one is AVOIDED, and EXCLUDED if that lasts. Between equals the lower id stays.
 *
 * `on_change` is told of each node whose fitness has changed. */
void fitness_rank(struct lease *lease, uint64_t now_ns,
    void (*on_change)(const struct lease_node *node, enum lease_fitness before, void *context),
    void *context);

/* The VOTERS_HEARS_* bits of this voter, by the nodes that it has heard since `since_ns`. */
uint8_t fitness_hearing(const struct lease *lease, uint64_t since_ns, uint32_t ack_quorum);

/* Would a voter with these abilities be a better leader than one with `own`? No two voters are each
 * better than the other. */
bool fitness_is_better_leader(uint8_t other, uint8_t own);
