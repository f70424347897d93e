/* See members.h. */
#include "compute/broker/clients/members.h"

#include "base/assert.h"
#include "net/proto/group.h"

#define PRESENT_NS UINT64_C(10000000000) /* a client may be between two connections for so long */

struct listing {
    struct env *env;
    struct instance_id instance;
    struct group_id group;
    struct writer *out; /* its first byte is the flag "truncated" */
};

static void list_session(struct session *session, void *context)
{
    const struct listing *listing = (const struct listing *)context;
    struct writer *out = listing->out;
    size_t used_bytes = out->used_bytes;

    if (session->instance.value != listing->instance.value ||
        session->group.value != listing->group.value || out->base[0] != 0)
        return;
    struct group_member member = { .kind = session->kind == SESSION_PUSH     ? GROUP_MEMBER_PUSH
                                           : session->kind == SESSION_SIMPLE ? GROUP_MEMBER_SIMPLE
                                           : session->has_set_offset         ? GROUP_MEMBER_PULL
                                                                             : GROUP_MEMBER_UNKNOWN,
        .is_connected = session->telemetry != NULL || session->poll_count > 0,
        .silent_ms = (env_now_ns(listing->env) - session->seen_ns) / 1000000u,
        .client_id = bytes_from_text(session->client_id),
        .address = bytes_from_text(session->address),
        .language = bytes_from_text(session->language),
        .version = bytes_from_text(session->version) };
    if (session->profile != NULL) {
        member.hostname = session->profile->hostname;
        member.subscriptions = session->profile->subscriptions;
    }
    group_member_encode(out, &member);
    if (out->failed) {
        out->failed = false;
        out->used_bytes = used_bytes;
        out->base[0] = 1;
    }
}

void members_list(struct env *env, struct session_table *sessions, struct instance_id instance,
    struct group_id group, struct writer *out)
{
    struct listing listing = { env, instance, group, out };

    ASSERT(out->used_bytes == 0);
    writer_u8(out, 0);
    session_each(sessions, list_session, &listing);
}

static void list_present(struct session *session, void *context)
{
    const struct listing *listing = (const struct listing *)context;
    struct writer *out = listing->out;
    size_t used_bytes = out->used_bytes;
    bool is_consumer = session->kind == SESSION_PUSH || session->kind == SESSION_SIMPLE;

    if (session->instance.value != listing->instance.value || out->base[0] != 0 ||
        (is_consumer && session->group.value == 0) ||
        (!session_is_connected(session) &&
            env_now_ns(listing->env) - session->seen_ns >= PRESENT_NS))
        return;
    writer_u64_le(out, session->group.value);
    writer_blob(out, bytes_from_text(session->client_id));
    writer_blob(out, bytes_from_text(session->address));
    writer_blob(out, bytes_from_text(session->language));
    writer_blob(out, bytes_from_text(session->version));
    if (out->failed) {
        out->failed = false;
        out->used_bytes = used_bytes;
        out->base[0] = 1;
    }
}

void members_list_instance(struct env *env, struct session_table *sessions,
    struct instance_id instance, struct writer *out)
{
    struct listing listing = { env, instance, { 0 }, out };

    ASSERT(out->used_bytes == 0);
    writer_u8(out, 0);
    session_each(sessions, list_present, &listing);
}
