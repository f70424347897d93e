/* See throttled.h. */
#include "compute/gateway/grpc/throttled.h"

#include "base/config.h"
#include "base/text.h"
#include "compute/gateway/grpc/grpc_private.h"

#define BACKOFF_MS_MIN 4u
#define BACKOFF_MS_MAX 50u
#define SHARE_WAIT_MS  500u /* for a share that is on its way, however short the poll */

static void outlook(const struct capacity *capacity, uint64_t now_ms, char *out, size_t out_bytes)
{
    uint64_t left_ms = capacity->ready_ms - u64_min(now_ms, capacity->ready_ms);

    if (capacity->stopped_by != 0)
        (void)text_format(out, out_bytes, "the scale-out from %u to %u TPS waits for compute nodes",
            capacity->threshold, capacity->target);
    else if (capacity->target > capacity->threshold)
        (void)text_format(out, out_bytes, "the scale-out from %u to %u TPS lands in %llu s",
            capacity->threshold, capacity->target, (unsigned long long)(left_ms / 1000 + 1));
    else if (capacity->threshold >= capacity->maximum)
        (void)text_format(
            out, out_bytes, "its threshold of %u TPS is at the maximum", capacity->threshold);
    else if (capacity_policy(capacity) == CAPACITY_STANDARD)
        (void)text_format(out, out_bytes, "a scale-out from %u TPS begins after this second",
            capacity->threshold);
    else
        (void)text_format(
            out, out_bytes, "its threshold of %u TPS rises after this second", capacity->threshold);
}

void throttled_refuse(
    struct grpc_op *op, struct topic_id topic_id, const struct quota_refusal *refusal)
{
    struct cluster_view *view = op->node->view;
    const struct view_instance *instance = cluster_view_instance(view, op->grant.instance);
    const struct view_topic *topic = cluster_view_topic_by_id(view, topic_id);
    bool is_cap = refusal->kind == QUOTA_TOPIC_SEND;
    char more[96] = "`tidectl topic update --max-send-tps` changes the cap";

    if (instance == NULL || topic == NULL) {
        grpc_op_fail(op, STATUS_NOT_FOUND, ANSWER_SEND);
        return;
    }
    if (refusal->rate == 0 && refusal->limit == 0) {
        grpc_op_refuse_with(op, CODE_TOO_MANY_REQUESTS,
            "memory limit: the queues, groups and unacknowledged messages of instance \"%s\" fill "
            "its part of a compute node's `node-state-bytes`; nothing was stored",
            instance->name);
        return;
    }
    if (refusal->needs_loan)
        (void)text_format(more, sizeof(more),
            "a request above the limit is taken when earlier such requests are paid off");
    else if (refusal->rate <= refusal->limit)
        (void)text_format(more, sizeof(more),
            "this node has used its share, and the metadata service has granted no more");
    else if (!is_cap)
        outlook(&instance->capacity, cluster_view_time_ms(view), more, sizeof(more));
    grpc_op_refuse_with(op, CODE_TOO_MANY_REQUESTS,
        "throttled: %s \"%s\" takes %u units a second (of %u bytes) and was offered %u; nothing "
        "was stored, try again in %u ms; %s",
        is_cap ? "the cap of topic" : "the send quota of instance",
        is_cap ? topic->name : instance->name, refusal->limit,
        capacity_unit_bytes(&instance->capacity), refusal->rate, u32_max(refusal->retry_ms, 1),
        more);
}

/* 42900 makes clients wait between their attempts, and tells an application to come back later. How
 * much half of the space is, would tell of other instances. */
void throttled_refuse_full(struct grpc_op *op)
{
    const struct view_instance *instance = grpc_op_instance(op);
    char limit[CONFIG_NUMBER_BYTES] = "half of the cluster's space";

    if (instance == NULL) {
        grpc_op_fail(op, STATUS_NOT_FOUND, ANSWER_SEND);
        return;
    }
    if (instance->max_storage_bytes != 0)
        config_format_size(instance->max_storage_bytes, limit);
    grpc_op_refuse_with(op, CODE_TOO_MANY_REQUESTS,
        "storage limit: instance \"%s\" stores more than %s; nothing was stored, sends are taken "
        "again when retention or deleting a topic has made space; `tidectl instance update "
        "--max-storage` changes the limit",
        instance->name, limit);
}

uint64_t throttled_backoff_begin(struct throttled_backoff *backoff, struct compute_node *node,
    struct instance_id instance, const struct quota_refusal *refusal, uint64_t begun_ns,
    uint64_t until_ns, uint64_t deadline_ns)
{
    uint32_t *count = &node->backoff_counts[instance.value % COMPUTE_TENANT_SLOTS];
    uint64_t now_ns = env_now_ns(node->env);
    uint64_t backoff_ms = u64_min(u64_max(refusal->retry_ms, BACKOFF_MS_MIN), BACKOFF_MS_MAX);
    uint64_t spread_ms = *count;

    if (refusal->retry_ms == 0) {
        until_ns =
            u64_max(until_ns, u64_min(begun_ns + SHARE_WAIT_MS * UINT64_C(1000000), deadline_ns));
        spread_ms = u64_min(spread_ms, BACKOFF_MS_MAX);
    }
    if (node->is_stopping || now_ns >= until_ns)
        return 0;
    backoff->count = count;
    ++*count;
    backoff_ms += env_random(node->env) % (spread_ms + 1);
    return u64_min(now_ns + backoff_ms * 1000000u, until_ns);
}

void throttled_backoff_end(struct throttled_backoff *backoff)
{
    if (backoff->count != NULL)
        --*backoff->count;
    backoff->count = NULL;
}
