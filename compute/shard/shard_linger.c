/* See shard_linger.h. */
#include "compute/shard/shard_linger.h"

#include "base/assert.h"

#define NS_PER_MS UINT64_C(1000000)

bool shard_linger_holds(struct shard_linger *linger, const struct shard_core *core, struct env *env,
    void (*on_timer)(struct env_timer *timer))
{
    const struct raw_block *open = core->open;

    if (open == NULL || open->record_count != core->pull_commit_count ||
        linger->awaited_end > open->position)
        return false;
    uint64_t now_ns = env_now_ns(env);

    ASSERT(linger->end <= open->position + 1);
    if (linger->end != open->position + 1) {
        linger->end = open->position + 1;
        linger->until_ns = now_ns + SHARD_LINGER_MS * NS_PER_MS;
        env_timer_start(env, &linger->timer, linger->until_ns, on_timer);
    }
    return now_ns < linger->until_ns;
}
