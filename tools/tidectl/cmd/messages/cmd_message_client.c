/* What the verbs of `tidectl message` share when they act as a gRPC client, and the recall by a
 * handle. See cmd_message.h. */
#include "tools/tidectl/cmd/messages/cmd_message.h"

#include <apache/rocketmq/v2/service.pb-c.h>

#include "base/text.h"
#include "tools/admin/messages/message_json.h"

int cmd_message_filter(const struct admin_args *args, Apache__Rocketmq__V2__FilterExpression *out)
{
    bool is_sql = admin_args_has(args, "sql");

    if (is_sql && admin_args_has(args, "tag"))
        return tool_fail(ADMIN_USAGE, "--sql",
            "put the tag into the expression: TAGS = 'a' AND ...",
            "this flag cannot be combined with --tag");
    apache__rocketmq__v2__filter_expression__init(out);
    out->type =
        is_sql ? APACHE__ROCKETMQ__V2__FILTER_TYPE__SQL : APACHE__ROCKETMQ__V2__FILTER_TYPE__TAG;
    out->expression = (char *)(uintptr_t)admin_args_text(args, is_sql ? "sql" : "tag", "*");
    return ADMIN_DONE;
}

/* ---- how a message is shown ------------------------------------------------------------------ */

void cmd_message_body(const Apache__Rocketmq__V2__Message *message, char *out, size_t out_bytes)
{
    struct bytes body = bytes_make(message->body.data, message->body.len);

    if (!text_is_utf8(body)) {
        (void)text_format(out, out_bytes, "(%zu bytes)", body.size_bytes);
        return;
    }
    if (!text_copy(out, out_bytes, body))
        (void)text_format(
            out, out_bytes, "%.60s... (%zu bytes)", (const char *)body.base, body.size_bytes);
    for (char *at = out; *at != 0; at++) {
        if ((unsigned char)*at < 0x20)
            *at = ' ';
    }
}

struct json_value *cmd_message_json(struct mem *mem, const Apache__Rocketmq__V2__Message *message)
{
    const Apache__Rocketmq__V2__SystemProperties *system = message->system_properties;
    struct json_value *object = json_make_object();
    struct json_value *keys = json_make_array();
    struct json_value *properties = json_make_object();
    bool has_tag = system->has_tag_case == APACHE__ROCKETMQ__V2__SYSTEM_PROPERTIES__HAS_TAG_TAG;

    for (size_t i = 0; i < system->n_keys; i++)
        json_append_bytes(keys, bytes_from_text(system->keys[i]));
    for (size_t i = 0; i < message->n_user_properties; i++)
        json_put_text(
            properties, message->user_properties[i]->key, message->user_properties[i]->value);
    json_put_text(object, "messageId", system->message_id);
    json_put_i64(object, "queue", system->queue_id);
    json_put_i64(object, "offset", system->has_queue_offset_case == 0 ? -1 : system->queue_offset);
    json_put_i64(
        object, "attempt", system->has_delivery_attempt_case == 0 ? 1 : system->delivery_attempt);
    if (system->store_timestamp != NULL)
        api_json_put_time(object, "stored", PB_TIME_MS(system->store_timestamp));
    if (system->delivery_timestamp != NULL)
        api_json_put_time(object, "deliverAt", PB_TIME_MS(system->delivery_timestamp));
    json_put_text(object, "tag", has_tag ? system->tag : NULL);
    if (system->has_message_group_case != 0)
        json_put_text(object, "messageGroup", system->message_group);
    if (system->has_priority_case != 0)
        json_put_i64(object, "priority", system->priority);
    if (system->has_lite_topic_case != 0)
        json_put_text(object, "liteTopic", system->lite_topic);
    json_put(object, "keys", keys);
    json_put(object, "properties", properties);
    message_json_put_body(mem, object, bytes_make(message->body.data, message->body.len));
    return object;
}

bool cmd_message_is_lite(const Apache__Rocketmq__V2__MessageQueue *queue)
{
    return queue->n_accept_message_types == 1 &&
           queue->accept_message_types[0] == APACHE__ROCKETMQ__V2__MESSAGE_TYPE__LITE;
}

/* ---- recall ---------------------------------------------------------------------------------- */

struct recalled {
    int code;
    char text[512];
    char id[NAME_BYTES_MAX + 1];
};

static void on_answer(void *context, const void *message)
{
    struct recalled *recalled = (struct recalled *)context;
    const Apache__Rocketmq__V2__RecallMessageResponse *answer =
        (const Apache__Rocketmq__V2__RecallMessageResponse *)message;

    if (answer->status == NULL)
        return;
    recalled->code = (int)answer->status->code;
    (void)text_copy(
        recalled->text, sizeof(recalled->text), bytes_from_text(answer->status->message));
    (void)text_copy(recalled->id, sizeof(recalled->id), bytes_from_text(answer->message_id));
}

int cmd_message_recall(struct admin *admin, const struct admin_args *args, struct json_value **out)
{
    Apache__Rocketmq__V2__RecallMessageRequest request =
        APACHE__ROCKETMQ__V2__RECALL_MESSAGE_REQUEST__INIT;
    Apache__Rocketmq__V2__Resource topic = APACHE__ROCKETMQ__V2__RESOURCE__INIT;
    struct recalled recalled = { 0 };
    struct admin_client_call call = { .method = "RecallMessage",
        .request = &request.base,
        .timeout_ms = admin->timeout_ms,
        .answer = &apache__rocketmq__v2__recall_message_response__descriptor,
        .on_message = on_answer,
        .context = &recalled };
    struct admin_client_config config;
    struct admin_client *client;

    if (admin->is_dry_run)
        return tool_fail(ADMIN_USAGE, "--dry-run", "-h lists the flags",
            "this command does not support it without --instance");
    ADMIN_TRY(admin_client_load(admin, admin_args_text(args, "client", NULL), &config));
    ADMIN_TRY(admin_client_open(admin, &config, admin_deadline_ns(admin), false, &client));
    topic.name = (char *)(uintptr_t)args->words[0];
    request.topic = &topic;
    request.recall_handle = (char *)(uintptr_t)args->words[1];
    admin_client_run(client, &call);
    if (call.status != STATUS_OK)
        return tool_fail(admin_code_of(call.status), topic.name, NULL, "%s", call.text);
    if (recalled.code == 0)
        return tool_fail(ADMIN_UNCERTAIN, topic.name, NULL, "cannot read the server's response");
    if (recalled.code != CODE_OK)
        return tool_fail(admin_client_code(recalled.code), topic.name, NULL, "%s", recalled.text);
    *out = admin_message_recalled(admin, recalled.id);
    return ADMIN_DONE;
}
