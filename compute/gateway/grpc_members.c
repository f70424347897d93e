/* See grpc_members.h. */
#include "compute/gateway/grpc_members.h"

#include <apache/rocketmq/v2/service.pb-c.h>

#include "base/text.h"
#include "compute/gateway/grpc_check.h"
#include "compute/gateway/grpc_private.h"
#include "net/grpc.h"
#include "net/proto/group.h"

#define MEMBER_ARENA_BYTES (16u << 20)

struct listing {
    struct compute_node *node;
    struct instance_id instance;
    struct group_id group;
    struct writer *out;
};

void grpc_members_note(struct session *session, const struct grpc_op *op)
{
    uint64_t connection = grpc_call_connection(op->call) + 1;

    if (session->connection == connection)
        return;
    session->connection = connection;
    (void)text_copy(
        session->address, sizeof(session->address), bytes_from_text(grpc_call_peer(op->call)));
    (void)text_copy(session->language, sizeof(session->language),
        op->language == CLIENT_NODE_JS ? BYTES_LITERAL("NODE_JS") /* which says HTTP */
                                       : bytes_from_text(op->language_text));
    (void)text_copy(session->version, sizeof(session->version), bytes_from_text(op->version_text));
}

static struct bytes subscriptions_of(
    const PB(Subscription) * wanted, size_t size_bytes, struct arena *arena)
{
    struct writer out = writer_make(arena_space(arena, size_bytes), size_bytes);

    for (size_t i = 0; out.base != NULL && i < wanted->n_subscriptions; i++) {
        const PB(SubscriptionEntry) *entry = wanted->subscriptions[i];
        const PB(FilterExpression) *filter = entry->expression;

        if (entry->topic == NULL)
            continue;
        group_subscription_encode(
            &out, &(struct group_subscription){
                      filter != NULL && filter->type == PB_ENUM(FILTER_TYPE__SQL),
                      bytes_from_text(entry->topic->name),
                      bytes_from_text(filter == NULL ? "*" : filter->expression) });
    }
    return out.failed ? BYTES_NONE : writer_slice(&out);
}

static void add_settings(struct group_member *member, struct bytes packed, struct arena *arena)
{
    struct ProtobufCMessage *message;

    if (grpc_unpack(PB_DESCRIPTOR(telemetry_command), arena, packed, &message) != STATUS_OK)
        return;
    const PB(TelemetryCommand) *command = (const PB(TelemetryCommand) *)message;
    if (command->command_case != PB_ENUM(TELEMETRY_COMMAND__COMMAND_SETTINGS))
        return;
    const PB(Settings) *settings = command->settings;
    if (settings->user_agent != NULL) {
        member->hostname = bytes_from_text(settings->user_agent->hostname);
        member->hostname.size_bytes = u64_min(member->hostname.size_bytes, NAME_BYTES_MAX);
    }
    /* An entry is at most twice as long here as it was there. */
    if (settings->pub_sub_case == PB_ENUM(SETTINGS__PUB_SUB_SUBSCRIPTION))
        member->subscriptions =
            subscriptions_of(settings->subscription, 2 * packed.size_bytes, arena);
}

static void list_session(struct session *session, void *context)
{
    const struct listing *listing = (const struct listing *)context;
    struct env *env = listing->node->env;
    struct writer *out = listing->out;
    size_t used_bytes = out->used_bytes;
    struct arena arena;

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
    arena_init(&arena, env->mem, MEMBER_ARENA_BYTES);
    if (session->telemetry != NULL)
        add_settings(&member, grpc_session_settings(session), &arena);
    group_member_encode(out, &member);
    arena_deinit(&arena);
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
