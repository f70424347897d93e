/* Limits on sending, under which the classic consumers must still finish.
 *
 * With --classic_quota=1, the send quota is below what the producers offer. With --classic_full=1,
 * the instance has the lowest storage limit, and a client fills another topic during the run. */
#pragma once

#include "cluster-tests/sim/scenarios/classic/sim_classic_link.h"

struct sim_classic_limit {
    bool fills;   /* the run has a storage limit */
    bool is_full; /* according to the metadata */

    /* private */
    struct sim_operator *op;
    struct sim_classic_ledger *ledger;
    struct sim_classic_link link;
    uint64_t fill_ms;
    uint32_t sent_count; /* in flight or stored */
    uint32_t call_count;
};

/* Runs the world until the limits are set. `number` is that of its link. */
void sim_classic_limit_start(struct sim_classic_limit *limit, struct sim_operator *op,
    struct sim_classic_ledger *ledger, uint32_t number);
/* Removes both limits. */
void sim_classic_limit_lift(struct sim_classic_limit *limit);
void sim_classic_limit_stop(struct sim_classic_limit *limit);
