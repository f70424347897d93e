/* See shard_filter.h. Also lets receives and pulls rest whose filters have used up their budget.
 *
 * Deferred work runs for many rounds before the loop serves its sockets again, while a timer fires
 * once in a turn. So resting operations wait for a timer, and take turns: one of them in each. */
#include "compute/shard/shard_filter.h"

#include "compute/shard/core/classic/core_member.h"
#include "compute/shard/shard_private.h"

static struct shard_waiter *first_resting(const struct shard *shard)
{
    struct shard_waiter *waiter = shard->waiters[WAITER_LOADING];

    while (waiter != NULL && !waiter->is_resting)
        waiter = waiter->next;
    return waiter;
}

static void on_rested(struct env_timer *timer)
{
    struct shard *shard = CONTAINER_OF(timer, struct shard, rest);
    struct shard_waiter *waiter = first_resting(shard);

    if (waiter == NULL)
        return;
    waiter->is_resting = false;
    shard_op_step(shard_op_leave(waiter));
    if (first_resting(shard) != NULL)
        shard_filter_rest(shard);
}

void shard_filter_rest(struct shard *shard)
{
    env_timer_after_ms(shard->env, &shard->rest, 0, on_rested);
}

/* Blocks have waited for storage since the last call, and none has become durable. */
static bool is_stalled(struct shard *shard)
{
    uint64_t before = shard->swept_waiting;

    shard->swept_waiting = shard->core.pending_bytes > 0 ? shard->log.durable + 1 : 0;
    return before != 0 && before == shard->swept_waiting;
}

void shard_filter_sweep(struct shard *shard, const struct core_filter_hooks *hooks)
{
    const struct shard_core *core = &shard->core;
    uint64_t before_bytes = core->state.raw_bytes;

    if (!shard_is_serving(shard) || (core->state.filters.count == 0 && core->interest_count == 0 &&
                                        core->state.members.count == 0))
        return;
    /* A stalled shard does not hear of all polls, so no filter may expire. The next sweep takes the
     * gap for a pause, and does not count it. */
    if (is_stalled(shard))
        return;
    shard_look_at_time(shard);
    core_filter_sweep(&shard->core, hooks);
    core_member_sweep(&shard->core);
    if (core->firing != NULL || core->state.raw_bytes != before_bytes)
        shard_turn_later(shard);
}
