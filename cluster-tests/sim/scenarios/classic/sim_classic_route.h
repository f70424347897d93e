/* A classic client that keeps asking any node for the topic's route. Whichever nodes are up, each
 * route must offer a producer the same queues: those of the broker, and those of its spare. */
#pragma once

#include "cluster-tests/sim/scenarios/classic/sim_classic_link.h"

struct sim_classic_route {
    struct sim_classic_link link;
    uint64_t ask_ms;
    uint64_t queues_hash; /* of the first route; 0: none has come */
};

void sim_classic_route_start(
    struct sim_classic_route *route, struct sim_classic_ledger *ledger, uint32_t number);
