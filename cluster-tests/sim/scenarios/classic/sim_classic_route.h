/* A classic client that keeps asking any node for the topic's route. Whichever nodes are up, each
 * route must offer a producer the same queues: those of the broker, and those of its spare. With
 * --grow, it may offer more as far as the operator has allowed that. */
#pragma once

#include "cluster-tests/sim/scenarios/classic/sim_classic_link.h"

struct sim_classic_route {
    struct sim_classic_link link;
    uint64_t ask_ms;
    uint64_t queues_hash; /* of the first route; 0: none has come */
};

/* Checks a route of the topic or of the retries, and adds its queues to the ledger. Returns the
 * number of queues to read. That is the ledger's, because a client's name server may be ahead of
 * its broker. */
uint32_t sim_classic_route_learn(
    struct sim_classic_ledger *ledger, const struct classic_answer *answer, bool is_retry);
void sim_classic_route_start(
    struct sim_classic_route *route, struct sim_classic_ledger *ledger, uint32_t number);
