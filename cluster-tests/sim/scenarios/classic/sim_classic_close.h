/* A classic client that closes its connection right behind its last requests, without reading the
 * answers. Its node has stopped reading because of those answers, and is paused during the close,
 * so it sees a failed write before it sees the requests.
 *
 * The client's commit and its one-way send must take effect. Its lock must not. */
#pragma once

#include "cluster-tests/sim/scenarios/classic/sim_classic_link.h"

/* Runs the world until it is done, and reports to the ledger. `number` is for its link.
 * Precondition: the faults are over, and the instance has no limits. */
void sim_classic_close_run(
    struct sim_operator *op, struct sim_classic_ledger *ledger, uint32_t number);
