/* See backoff.h. */
#include "compute/broker/backoff.h"

#include "base/assert.h"

#define NS_PER_MS      UINT64_C(1000000)
#define BACKOFF_MS_MIN 4u
#define BACKOFF_MS_MAX 50u
#define PAUSED_MS      500u
#define SHARE_WAIT_MS  500u /* even the shortest poll waits this long for the node's share */

uint64_t backoff_begin(struct backoff *backoff, struct backoff_table *table,
    struct instance_id instance, const struct quota_refusal *refusal, uint64_t begun_ns,
    uint64_t until_ns, uint64_t deadline_ns)
{
    uint32_t *count = &table->counts[instance.value % COMPUTE_TENANT_SLOTS];
    uint64_t now_ns = env_now_ns(table->env);
    uint64_t backoff_ms = u64_min(u64_max(refusal->retry_ms, BACKOFF_MS_MIN), BACKOFF_MS_MAX);
    uint64_t jitter_ms = *count;

    ASSERT(backoff->count == NULL);
    if (refusal->retry_ms == 0) {
        until_ns = u64_max(until_ns, u64_min(begun_ns + SHARE_WAIT_MS * NS_PER_MS, deadline_ns));
        jitter_ms = u64_min(jitter_ms, BACKOFF_MS_MAX);
    }
    if (table->self->is_stopping || now_ns >= until_ns)
        return 0;
    /* These reads may wait for hours. They stay out of the count, which would slow the others. */
    if (refusal->retry_ms == BACKOFF_PAUSED)
        return u64_min(now_ns + PAUSED_MS * NS_PER_MS, until_ns);
    backoff->count = count;
    ++*count;
    backoff_ms += env_random(table->env) % (jitter_ms + 1);
    return u64_min(now_ns + backoff_ms * NS_PER_MS, until_ns);
}

void backoff_end(struct backoff *backoff)
{
    if (backoff->count == NULL)
        return;
    ASSERT(*backoff->count > 0);
    --*backoff->count;
    backoff->count = NULL;
}
