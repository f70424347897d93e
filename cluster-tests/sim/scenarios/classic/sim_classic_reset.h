/* An operator and a consumer take turns at the offset of a group in one queue, and know at each
 * step what it has to be. A request that has failed may still take effect later. So after a failure
 * they start again with a new group. */
#pragma once

#include "cluster-tests/sim/scenarios/classic/sim_classic_link.h"

struct sim_classic_reset {
    struct sim_classic_link link;
    uint32_t group_number, queue, step, call_count;
    bool has_failed;
    uint64_t target, end; /* the reset moves the group from `end` back to `target` */
    uint64_t step_ms;
};

void sim_classic_reset_start(
    struct sim_classic_reset *reset, struct sim_classic_ledger *ledger, uint32_t number);
