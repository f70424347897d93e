/* See grpc_members.h. */
#include "compute/gateway/grpc/grpc_members.h"

#include <apache/rocketmq/v2/service.pb-c.h>

#include "base/assert.h"
#include "base/text.h"
#include "compute/gateway/grpc/grpc_check.h"
#include "compute/gateway/grpc/grpc_private.h"
#include "compute/broker/group_filters.h"
#include "net/proto/group.h"

#define SUBSCRIPTION_HEAD_BYTES 11u /* at most: a flag and two lengths */
#define FILTER_ARENA_BYTES      (1u << 20)

struct listing {
    struct compute_node *node;
    struct instance_id instance;
    struct group_id group;
    struct writer *out;
};

void grpc_members_note(struct session *session, const struct grpc_op *op)
{
    (void)text_copy(
        session->address, sizeof(session->address), bytes_from_text(grpc_call_peer(op->call)));
    (void)text_copy(session->language, sizeof(session->language),
        op->language == CLIENT_NODE_JS ? BYTES_LITERAL("NODE_JS") /* which says HTTP */
                                       : bytes_from_text(op->language_text));
    (void)text_copy(session->version, sizeof(session->version), bytes_from_text(op->version_text));
}

static struct group_subscription subscription_of(const PB(SubscriptionEntry) * entry)
{
    const PB(FilterExpression) *filter = entry->expression;

    return (struct group_subscription){ filter != NULL && filter->type == PB_ENUM(FILTER_TYPE__SQL),
        bytes_from_text(entry->topic == NULL ? "" : entry->topic->name),
        bytes_from_text(filter == NULL ? "*" : filter->expression) };
}

void grpc_members_profile(
    struct grpc_members_profile *profile, struct mem *mem, const PB(Settings) * settings)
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
    struct env *env = op->node->env;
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
        const struct view_topic *topic =
            cluster_view_topic(op->node->view, op->grant.instance, subscription_of(entry).topic);
        struct filter filter = { 0 };
        struct refusal refusal;

        arena_reset(&arena);
        if (topic == NULL || !grpc_check_filter(entry->expression, &arena, &filter, &refusal))
            continue;
        session_filters_polled(&session->filters, env->mem, session->group, topic->id, &filter,
            env_turn_ns(env) / 1000000u);
        if (is_first) /* later settings must not wake the instance of an idle consumer */
            group_filters_polled(op->node->filters, session->group, topic->id, &filter);
    }
    arena_deinit(&arena);
}

static void list_session(struct session *session, void *context)
{
    const struct listing *listing = (const struct listing *)context;
    struct env *env = listing->node->env;
    struct writer *out = listing->out;
    size_t used_bytes = out->used_bytes;

    if (session->instance.value != listing->instance.value ||
        session->group.value != listing->group.value || out->base[0] != 0)
        return;
    struct group_member member = { .kind = session->kind == SESSION_PUSH     ? GROUP_MEMBER_PUSH
                                           : session->kind == SESSION_SIMPLE ? GROUP_MEMBER_SIMPLE
                                                                             : GROUP_MEMBER_UNKNOWN,
        .is_connected = session->telemetry != NULL || session->poll_count > 0,
        .silent_ms = (env_now_ns(env) - session->seen_ns) / 1000000u,
        .client_id = bytes_from_text(session->client_id),
        .address = bytes_from_text(session->address),
        .language = bytes_from_text(session->language),
        .version = bytes_from_text(session->version) };
    if (session->telemetry != NULL) {
        member.hostname = grpc_session_profile(session)->hostname;
        member.subscriptions = grpc_session_profile(session)->subscriptions;
    }
    group_member_encode(out, &member);
    if (!out->failed)
        return;
    out->failed = false;
    out->used_bytes = used_bytes;
    out->base[0] = 1;
}

void grpc_members_list(struct compute_node *node, struct instance_id instance,
    struct group_id group, struct writer *out)
{
    struct listing listing = { node, instance, group, out };

    writer_u8(out, 0);
    session_each(node->sessions, list_session, &listing);
}
