/* Core. What core_transaction.c shares with core_transaction_park.c. */
#pragma once

#include "compute/shard/core/ops/shard_core.h"

/* The next queue of half messages from *i on, of this topic or (0) of any. NULL: none. */
struct shard_queue *core_half_queue_next(
    const struct shard_state *state, struct topic_id topic, uint32_t *i);
void core_half_roll_back(struct shard_core *core, struct transaction_id id, uint32_t by);

static inline struct transaction_id core_half_id(
    const struct shard_queue *queue, const struct half *half)
{
    return (struct transaction_id){ topic_of_half(queue->topic), queue->queue, half->number,
        half->tag };
}

static inline uint64_t core_half_next_check_ms(const struct half *half)
{
    return u64_max(half->check_at_ms, half->sender.again_ms);
}

static inline bool core_half_has_checks_left(const struct shard_core *core, const struct half *half)
{
    return half->check_count < core->limits.transaction_check_count;
}

/* Returns true if the last check of an open transaction has had its time for an answer. */
static inline bool core_half_is_hopeless(const struct shard_core *core, const struct half *half)
{
    return half->check_at_ms <= core->now_ms && !core_half_has_checks_left(core, half) &&
           !core->is_full;
}
