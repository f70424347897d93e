/* Removes from the answers of the console's API what a user may not see: nodes, operators, and the
 * topics and groups that its rules hide. See api_access.h. */
#include "base/text.h"
#include "tools/api/api_access.h"

static struct json_value *rows_kept(const struct api_call *call, const struct json_value *rows,
    bool (*keeps)(const struct api_call *call, struct json_value *row))
{
    struct json_value *kept = json_make_array();

    for (size_t i = 0; i < json_count(rows); i++) {
        if (keeps(call, json_at(rows, i)))
            json_append(kept, json_share(json_at(rows, i)));
    }
    return kept;
}

void api_filter_rows(const struct api_call *call, struct json_value *object, const char *key,
    bool (*keeps)(const struct api_call *call, struct json_value *row))
{
    if (json_is_list(json_get(object, key)))
        json_put(object, key, rows_kept(call, json_get(object, key), keeps));
}

/* ---- topics and groups ----------------------------------------------------------------------- */

/* Tells a page which of its buttons would work. */
static void put_rights(struct api_call *call, enum access_resource resource)
{
    struct json_value *list = json_make_array();

    for (unsigned action = 1; action < ACCESS_ALL; action *= 2) {
        char name[ACCESS_ACTIONS_TEXT_BYTES];

        access_actions_format(action, name);
        if (api_access_allows(call, resource, call->subject, action))
            json_append_bytes(list, bytes_from_text(name));
    }
    json_put(call->answer, "may", list);
}

static bool has_visible_topic(const struct api_call *call, struct json_value *row)
{
    return api_access_allows(call, ACCESS_TOPIC, json_get_text(row, "topic", NULL), API_SEE_TOPIC);
}

static bool has_visible_group(const struct api_call *call, struct json_value *row)
{
    return api_access_allows(call, ACCESS_GROUP, json_get_text(row, "group", NULL), API_SEE_GROUP);
}

void api_filter_topic(struct api_call *call)
{
    const struct json_value *queues = json_get(call->answer, "owners");

    put_rights(call, ACCESS_TOPIC);
    api_filter_rows(call, call->answer, "groups", has_visible_group);
    for (size_t i = 0; i < json_count(queues) && !call->caller.is_operator; i++)
        json_remove(json_at(queues, i), "owner");
}

void api_filter_group(struct api_call *call)
{
    const struct json_value *members = json_get(call->answer, "members");

    put_rights(call, ACCESS_GROUP);
    for (size_t i = 0; i < json_count(members); i++)
        api_filter_rows(call, json_at(members, i), "subscriptions", has_visible_topic);
}

/* ---- messages -------------------------------------------------------------------------------- */

/* A dead letter or a retry has the body of a message in another topic. */
static bool is_readable(const struct api_call *call, struct json_value *row)
{
    const char *origin = json_get_text(row, "originTopic", NULL);

    return api_access_allows(call, ACCESS_TOPIC, json_get_text(row, "topic", NULL), ACCESS_SUB) &&
           (origin == NULL || api_access_allows(call, ACCESS_TOPIC, origin, ACCESS_SUB));
}

void api_filter_messages(struct api_call *call)
{
    api_filter_rows(call, call->answer, "messages", is_readable);
}

static bool is_told(const struct api_call *call, struct json_value *row)
{
    const char *event = json_get_text(row, "event", "");

    if (strcmp(event, "moved") == 0 || strcmp(event, "reopened") == 0)
        return false; /* these events are about nodes */
    json_remove(row, "node");
    json_remove(row, "epoch");
    return is_readable(call, row) &&
           (json_get_text(row, "group", NULL) == NULL || has_visible_group(call, row));
}

void api_filter_story(struct api_call *call)
{
    if (call->caller.is_operator)
        return;
    api_filter_rows(call, call->answer, "events", is_told);
    api_filter_rows(call, call->answer, "groups", is_told);
}

/* ---- the audit ------------------------------------------------------------------------------- */

/* The audit names an instance, and an earlier instance of that name was another tenant's. Commands
 * on shards and segments name nodes. */
static bool is_of_tenant(const struct api_call *call, struct json_value *row)
{
    static const char *const hidden[] = { "shard_", "segment_", "restore" };
    const char *command = json_get_text(row, "command", "");
    char created[TEXT_TIME_BYTES];

    for (size_t i = 0; i < ARRAY_COUNT(hidden); i++) {
        if (strncmp(command, hidden[i], strlen(hidden[i])) == 0)
            return false;
    }
    json_put_text(row, "operator", NULL);
    json_put_text(row, "operatorName", NULL);
    if (json_get_text(row, "user", NULL) == NULL)
        json_put_text(row, "user", "@operator");
    text_time(call->admin->service->instance.created_ms, created);
    return strcmp(json_get_text(row, "at", ""), created) >= 0;
}

void api_filter_audit(struct api_call *call)
{
    if (call->caller.is_operator)
        return;
    struct json_value *all = api_call_take(call);
    call->answer = rows_kept(call, all, is_of_tenant);
    json_release(all);
}
