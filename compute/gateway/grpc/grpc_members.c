/* Takes a consumer's profile and its filters from its settings. Some clients send no settings for
 * minutes after this node has restarted. */
#include <apache/rocketmq/v2/service.pb-c.h>

#include "base/assert.h"
#include "compute/gateway/grpc/grpc_check.h"
#include "compute/gateway/grpc/grpc_private.h"
#include "compute/broker/consume/group_filters.h"
#include "net/proto/group.h"

#define SUBSCRIPTION_HEAD_BYTES 11u /* at most: a flag and two lengths */
#define FILTER_ARENA_BYTES      (1u << 20)

static struct group_subscription subscription_of(const PB(SubscriptionEntry) * entry)
{
    const PB(FilterExpression) *filter = entry->expression;

    return (struct group_subscription){ filter != NULL && filter->type == PB_ENUM(FILTER_TYPE__SQL),
        bytes_from_text(entry->topic == NULL ? "" : entry->topic->name),
        bytes_from_text(filter == NULL ? "*" : filter->expression) };
}

void grpc_members_profile(
    struct session_profile *profile, struct mem *mem, const PB(Settings) * settings)
{
    bool is_consumer = settings->pub_sub_case == PB_ENUM(SETTINGS__PUB_SUB_SUBSCRIPTION);
    size_t count = is_consumer ? settings->subscription->n_subscriptions : 0;
    struct bytes hostname =
        bytes_from_text(settings->user_agent == NULL ? "" : settings->user_agent->hostname);

    hostname.size_bytes = u64_min(hostname.size_bytes, NAME_BYTES_MAX);
    size_t size_bytes = hostname.size_bytes + 1;
    for (size_t i = 0; i < count; i++) {
        struct group_subscription one = subscription_of(settings->subscription->subscriptions[i]);

        size_bytes += SUBSCRIPTION_HEAD_BYTES + one.topic.size_bytes + one.expression.size_bytes;
    }
    profile->subscription_count = count;
    profile->memory = (uint8_t *)mem_realloc(mem, profile->memory, size_bytes);
    struct writer out = writer_make(profile->memory, size_bytes);
    writer_bytes(&out, hostname);
    profile->hostname = writer_slice(&out);
    for (size_t i = 0; i < count; i++) {
        struct group_subscription one = subscription_of(settings->subscription->subscriptions[i]);

        if (one.topic.size_bytes > 0)
            group_subscription_encode(&out, &one);
    }
    ASSERT(!out.failed);
    profile->subscriptions = bytes_after(writer_slice(&out), hostname.size_bytes);
}

void grpc_members_subscribe(
    struct grpc_op *op, struct session *session, const PB(Settings) * settings, bool is_first)
{
    struct env *env = op->base.broker->env;
    struct arena arena;

    if (session->group.value == 0 ||
        settings->pub_sub_case != PB_ENUM(SETTINGS__PUB_SUB_SUBSCRIPTION) ||
        (settings->client_type != PB_ENUM(CLIENT_TYPE__PUSH_CONSUMER) &&
            settings->client_type != PB_ENUM(CLIENT_TYPE__SIMPLE_CONSUMER)))
        return;
    arena_init(&arena, env->mem, FILTER_ARENA_BYTES);
    for (size_t i = 0; i < u64_min(settings->subscription->n_subscriptions, SESSION_FILTERS_MAX);
        i++) {
        const PB(SubscriptionEntry) *entry = settings->subscription->subscriptions[i];
        const struct view_topic *topic = cluster_view_topic(
            op->base.broker->view, op->base.grant.instance, subscription_of(entry).topic);
        struct filter filter = { 0 };
        struct refusal refusal;

        arena_reset(&arena);
        if (topic == NULL ||
            !request_is_allowed(
                &op->base, ACCESS_SUB, ACCESS_TOPIC, subscription_of(entry).topic) ||
            !grpc_check_filter(entry->expression, &arena, &filter, &refusal))
            continue;
        session_filters_polled(&session->filters, env->mem, session->group, topic->id, &filter,
            env_turn_ns(env) / 1000000u);
        if (is_first) /* later settings must not wake the instance of an idle consumer */
            group_filters_polled(op->base.broker->filters, session->group, topic->id, &filter);
    }
    arena_deinit(&arena);
}
