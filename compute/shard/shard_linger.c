/* See shard_linger.h. */
#include "compute/shard/shard_linger.h"

#include "base/assert.h"

#define NS_PER_MS UINT64_C(1000000)
#define HALF_NS   (SHARD_LINGER_MS / 2 * NS_PER_MS)

void shard_linger_awaited(struct shard_linger *linger, const struct shard_waiter *waiter)
{
    bool may_wait = waiter->is_patient && (linger->patient_end <= linger->received_end ||
                                              linger->patient_end == waiter->position + 1);
    uint64_t *end = may_wait ? &linger->patient_end : &linger->awaited_end;

    *end = u64_max(*end, waiter->position + 1);
    if (waiter->kind == SHARD_OP_RECEIVE)
        linger->received_end = waiter->position + 1;
}

static bool is_of_pulls(const struct shard_core *core)
{
    return core->open != NULL && core->open->record_count == core->lingering_count;
}

/* In the first half of its time, a block does not join other shards' rounds: as a block of its own
 * it would cost more than in the block of its shard's next send. */
bool shard_linger_holds(struct shard_linger *linger, const struct shard_core *core, struct env *env,
    void (*on_timer)(struct env_timer *timer))
{
    const struct raw_block *open = core->open;

    if (!is_of_pulls(core) || u64_max(linger->awaited_end, linger->patient_end) > open->position)
        return false;
    uint64_t now_ns = env_now_ns(env);

    ASSERT(linger->end <= open->position + 1);
    if (linger->end != open->position + 1) {
        linger->end = open->position + 1;
        linger->until_ns = now_ns + HALF_NS;
        env_timer_start(env, &linger->timer, linger->until_ns, on_timer);
    }
    return now_ns < linger->until_ns;
}

uint64_t shard_linger_patience_ns(const struct shard_linger *linger, const struct shard_core *core)
{
    if (core->open == NULL || linger->awaited_end > core->open->position)
        return 0;
    if (linger->patient_end > core->open->position)
        return SHARD_ACK_PATIENCE_MS * NS_PER_MS;
    return is_of_pulls(core) ? HALF_NS : 0;
}

bool shard_linger_answers_early(
    struct shard_linger *linger, const struct shard_core *core, uint64_t durable, uint64_t now_ns)
{
    if (linger->proof_end <= durable) {
        if (linger->proof_end != 0)
            linger->proven_until_ns = linger->proof_ns + SHARD_PROOF_MS * NS_PER_MS;
        linger->proof_end = shard_core_position(core) + 1;
        linger->proof_ns = now_ns;
    }
    ASSERT(linger->proof_end > durable);
    if (now_ns >= linger->proven_until_ns)
        return false;
    return (is_of_pulls(core) && core->firm_end <= durable) || BUG(core, pulled_before_durable);
}
