/* An operator and a consumer take turns at the offset of a group in one queue, and know at each
 * step what it has to be. A request that has failed may still take effect later. So after a failure
 * they start again with a new group.
 *
 * A second pair plays a consumer that is stuck. It only commits, and must be told of a reset. */
#pragma once

#include "cluster-tests/sim/scenarios/classic/sim_classic_link.h"

struct sim_classic_reset {
    struct sim_classic_link link;
    uint32_t group_number, queue, step, call_count;
    bool is_stuck, has_failed;
    uint32_t hold_count;  /* commits of the stuck consumer since the reset */
    uint64_t target, end; /* the reset moves the group from `end` back to `target` */
    uint64_t step_ms;
};

void sim_classic_reset_start(struct sim_classic_reset *reset, struct sim_classic_ledger *ledger,
    uint32_t number, bool is_stuck);
