/* See rest.h. */
#include "compute/rest.h"

#define REST_MS_MIN   4u
#define REST_MS_MAX   50u
#define SHARE_WAIT_MS 500u /* for a share that is on its way, however short the poll */

uint64_t rest_begin(struct rest *rest, struct compute_node *node, struct instance_id instance,
    const struct quota_refusal *refusal, uint64_t begun_ns, uint64_t until_ns, uint64_t deadline_ns)
{
    uint32_t *count = &node->rest_counts[instance.value % COMPUTE_TENANT_SLOTS];
    uint64_t now_ns = env_now_ns(node->env);
    uint64_t rest_ms = u64_min(u64_max(refusal->retry_ms, REST_MS_MIN), REST_MS_MAX);
    uint64_t spread_ms = *count;

    if (refusal->retry_ms == 0) {
        until_ns =
            u64_max(until_ns, u64_min(begun_ns + SHARE_WAIT_MS * UINT64_C(1000000), deadline_ns));
        spread_ms = u64_min(spread_ms, REST_MS_MAX);
    }
    if (node->is_stopping || now_ns >= until_ns)
        return 0;
    rest->count = count;
    ++*count;
    rest_ms += env_random(node->env) % (spread_ms + 1);
    return u64_min(now_ns + rest_ms * 1000000u, until_ns);
}

void rest_end(struct rest *rest)
{
    if (rest->count != NULL)
        --*rest->count;
    rest->count = NULL;
}
