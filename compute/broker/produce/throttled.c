/* See throttled.h. */
#include "compute/broker/produce/throttled.h"

#include "base/config/config.h"
#include "base/text.h"
#include "net/proto/space.h"

/* Describes what happens to the instance's threshold next. */
static void outlook(const struct capacity *capacity, uint64_t now_ms, char *out, size_t out_bytes)
{
    uint64_t left_ms = capacity->ready_ms - u64_min(now_ms, capacity->ready_ms);

    if (capacity->stopped_by != 0)
        (void)text_format(out, out_bytes, "the scale-out from %u to %u TPS waits for compute nodes",
            capacity->threshold, capacity->target);
    else if (capacity->target > capacity->threshold)
        (void)text_format(out, out_bytes, "the scale-out from %u to %u TPS lands in %llu s",
            capacity->threshold, capacity->target, (unsigned long long)left_ms / 1000 + 1);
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
    struct request *request, const struct view_topic *topic, const struct quota_refusal *refusal)
{
    struct cluster_view *view = request->broker->view;
    const struct view_instance *instance = request_instance(request);
    bool is_cap = refusal->kind == QUOTA_TOPIC_SEND;
    char more[96] = "`tidectl topic update --max-send-tps` changes the cap";

    request->ceiling = CEILING_NONE;
    if (instance == NULL || (topic == NULL && is_cap)) {
        request_fail(request, STATUS_NOT_FOUND, ANSWER_SEND);
        return;
    }
    if (refusal->rate == 0 && refusal->limit == 0) {
        if (!BUG(request->broker->env, memory_limit_called_quota))
            request->ceiling = CEILING_MEMORY;
        request_refuse_with(request, CODE_TOO_MANY_REQUESTS,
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
    request_refuse_with(request, CODE_TOO_MANY_REQUESTS,
        "throttled: %s \"%s\" takes %u units a second (of %u bytes) and was offered %u; nothing "
        "was stored, try again in %u ms; %s",
        is_cap ? "the cap of topic" : "the send quota of instance",
        is_cap ? topic->name : instance->name, refusal->limit,
        capacity_unit_bytes(&instance->capacity), refusal->rate, u32_max(refusal->retry_ms, 1),
        more);
}

/* The default limit is not given as a number, which would reveal data about other instances. */
void throttled_refuse_full(struct request *request)
{
    const struct view_instance *instance = request_instance(request);
    char limit[CONFIG_NUMBER_BYTES] = "half of the cluster's space";
    char purged[SPACE_PURGED_TEXT_BYTES] = "";

    request->ceiling = CEILING_NONE; /* the storage limit has its own finding */
    if (instance == NULL) {
        request_fail(request, STATUS_NOT_FOUND, ANSWER_SEND);
        return;
    }
    if (instance->max_storage_bytes != 0)
        config_format_size(instance->max_storage_bytes, limit);
    if (*cluster_view_format(request->broker->view) >= FORMAT_TENANTS)
        space_purged_text(
            instance->purged_bytes, instance->max_storage_bytes, instance->retention_ms, purged);
    request_refuse_with(request, CODE_TOO_MANY_REQUESTS,
        "storage limit: instance \"%s\" stores more than %s; nothing was stored; %s%ssends "
        "resume when retention or deleting a topic has made space; `tidectl instance update "
        "--max-storage` changes the limit",
        instance->name, limit, purged, purged[0] != 0 ? "; " : "");
}
