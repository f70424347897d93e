/* See hold.h. */
#include "compute/shard/core/hold.h"

#include "compute/shard/core/core_transaction.h"
#include "compute/shard/core/timer_fold.h"

uint64_t hold_lowest(const struct shard_state *state)
{
    uint64_t lowest = UINT64_MAX;

    lowest = u64_min(lowest, timer_fold_lowest(state));
    lowest = u64_min(lowest, core_transaction_lowest(state));
    return lowest;
}

bool hold_ask(struct shard_core *core, uint64_t position)
{
    bool is_held = hold_lowest(&core->state) < position;

    core->carry_below = is_held ? position : 0;
    core->state.timers.look_ms = 0;
    return is_held;
}
