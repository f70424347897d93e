/* See origin.h. */
#include "compute/broker/origin.h"

#include "compute/shard/shard.h"

struct bytes origin_denials(
    const struct request *request, uint8_t memory[META_USER_RULES_BYTES_MAX])
{
    const struct view_user *user = request_user(request);

    if (user == NULL)
        return BYTES_NONE;
    ASSERT(user->rules.size_bytes <= META_USER_RULES_BYTES_MAX);
    return access_origin_denials(user->rules, &request->grant.source, memory);
}

/* Returns nothing if the message has no origin, or only the id of a deleted topic. */
static struct bytes name_of(const struct request *request, const struct record_message *message)
{
    struct topic_id id = message->classic.origin;
    const struct view_topic *topic = id.value == 0 || origin_matters(id)
                                         ? NULL
                                         : cluster_view_topic_by_id(request->broker->view, id);

    return topic != NULL ? bytes_from_text(topic->name) : message->origin_topic;
}

uint32_t origin_count_allowed(
    const struct request *request, const struct record_message *messages, uint32_t count)
{
    uint8_t memory[META_USER_RULES_BYTES_MAX];

    if (count == 0 || !origin_matters(messages[0].topic) ||
        BUG(request->broker->env, origin_not_checked))
        return count;
    struct bytes denials = origin_denials(request, memory);
    for (uint32_t i = 0; i < count && denials.size_bytes > 0; i++) {
        struct record_message named = messages[i];

        named.origin_topic = name_of(request, &named);
        if (access_origin_covers(denials, &named))
            return i;
    }
    return count;
}

bool origin_is_denied(const struct request *request, const struct record_message *message)
{
    return origin_count_allowed(request, message, 1) == 0;
}

bool origin_cut_pull(const struct request *request, struct shard_pull *pull)
{
    uint32_t count = origin_count_allowed(request, pull->messages, pull->message_count);

    if (count == pull->message_count)
        return true;
    if (count == 0)
        return false;
    pull->next_offset = pull->messages[count].offset;
    pull->message_count = count;
    return true;
}

void origin_refuse(struct request *request, const struct record_message *message)
{
    const struct view_user *user = request_user(request);
    struct bytes name = message == NULL ? BYTES_NONE : name_of(request, message);

    if (name.size_bytes > 0 && !request_may(request, ACCESS_SUB, ACCESS_TOPIC, name))
        return;
    request_refuse_with(request, CODE_FORBIDDEN,
        "user \"%s\" may not read the next message because of a deny rule for the topic that it "
        "was first sent to; `tidectl acl list` shows the rules",
        user == NULL ? "?" : user->access_key);
}
