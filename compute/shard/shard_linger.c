/* Keeps a block open while it holds only the offsets that pulls have committed.
 *
 * A push consumer answers each message with a new pull, which commits an offset and then waits. No
 * response depends on that record, but writing it at once would cost as much as the message did. So
 * the record travels with the shard's next other record, or alone after SHARD_LINGER_MS. If the
 * owner crashes first, the consumer's next pull commits the offset again. */
#include "compute/shard/shard_private.h"

#define NS_PER_MS UINT64_C(1000000)

/* Checkpoints and summaries take one step for each block that closes. */
static bool has_background_work(const struct shard *shard)
{
    return shard->core.checkpoint.is_open || shard->wants_checkpoint || shard->summary.work != NULL;
}

static bool may_linger(const struct shard *shard)
{
    const struct raw_block *open = shard->core.open;

    return open != NULL && open->record_count == shard->core.pull_commit_count &&
           shard->awaited_end <= open->position && shard->sm.now == SHARD_SERVING &&
           !shard->is_closing && !has_background_work(shard);
}

static void on_timer(struct env_timer *timer)
{
    shard_turn_later(CONTAINER_OF(timer, struct shard, linger));
}

bool shard_linger(struct shard *shard)
{
    if (!may_linger(shard))
        return false;
    uint64_t now_ns = env_now_ns(shard->env);

    if (shard->linger_end != shard->core.open->position + 1) {
        shard->linger_end = shard->core.open->position + 1;
        shard->linger_until_ns = now_ns + SHARD_LINGER_MS * NS_PER_MS;
        env_timer_start(shard->env, &shard->linger, shard->linger_until_ns, on_timer);
    }
    return now_ns < shard->linger_until_ns;
}
