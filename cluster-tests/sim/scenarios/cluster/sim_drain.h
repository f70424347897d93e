/* Planned moves amid the faults (option `drains`): compute nodes are drained, cordoned or asked to
 * stop, their supervisors start them again, and they are uncordoned and get their part. Drawn apart
 * from the faults: a run without one of these has the same drains. */
#pragma once

#include "cluster-tests/sim/harness/sim_operator.h"

struct sim_drain {
    struct sim_operator *op; /* borrowed */
    struct prng prng;
    uint64_t next_us; /* of the phase under faults */
    uint32_t marked;  /* may be cordoned or drained; bit i: compute node i */
    uint32_t number;  /* of the node that `call` is about */
    bool is_calling;
    struct meta_client_call call;
};

void sim_drain_begin(struct sim_drain *drain, struct sim_operator *op);
/* Does what is due; when the next thing is, UINT64_MAX: never. */
uint64_t sim_drain_step(struct sim_drain *drain, uint64_t now_us);
/* After the heal: no node stays marked. NULL, or what is wrong. */
const char *sim_drain_end(struct sim_drain *drain);
