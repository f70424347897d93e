/* A classic group that is away while its topic grows (--grow). It starts at the last offset, and
 * commits a position in each queue before the faults. It returns two hours after them, when no
 * queue is young any more, and must skip no message of the added queues.
 *
 * All nodes are switched off for those hours, which then cost almost no CPU time. */
#pragma once

#include "cluster-tests/sim/scenarios/classic/sim_classic_link.h"

/* Both run the world until they are done, and report to the ledger. `number` is for their link. */
void sim_classic_late_leave(struct sim_classic_ledger *ledger, uint32_t number);
/* Precondition: the ledger knows all queues and their ends, and the other clients have stopped. */
void sim_classic_late_return(struct sim_classic_ledger *ledger, uint32_t number);
