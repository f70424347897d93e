/* What the verbs of `tidectl message` share when they act as a gRPC client: exit codes for the
 * protocol's codes, the display of a message, and the route of a topic. See cmd_message.h. */
#include "tools/tidectl/cmd/messages/cmd_message.h"

#include <apache/rocketmq/v2/service.pb-c.h>

#include "base/text.h"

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

static void put_body(
    struct mem *mem, struct json_value *object, const Apache__Rocketmq__V2__Message *message)
{
    struct bytes body = bytes_make(message->body.data, message->body.len);

    if (text_is_utf8(body) && memchr(body.base, 0, body.size_bytes) == NULL) {
        json_put_bytes(object, "body", body);
        return;
    }
    size_t text_bytes = body.size_bytes / 3 * 4 + 8;
    char *text = (char *)mem_alloc(mem, text_bytes);
    if (text_base64_url(body, text, text_bytes) == STATUS_OK)
        json_put_text(object, "bodyBase64Url", text);
    mem_free(mem, text);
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
        api_json_put_time(object, "stored",
            (uint64_t)system->store_timestamp->seconds * 1000u +
                (uint64_t)system->store_timestamp->nanos / 1000000u);
    if (system->delivery_timestamp != NULL)
        api_json_put_time(object, "deliverAt",
            (uint64_t)system->delivery_timestamp->seconds * 1000u +
                (uint64_t)system->delivery_timestamp->nanos / 1000000u);
    json_put_text(object, "tag", has_tag ? system->tag : NULL);
    if (system->has_message_group_case != 0)
        json_put_text(object, "messageGroup", system->message_group);
    if (system->has_priority_case != 0)
        json_put_i64(object, "priority", system->priority);
    if (system->has_lite_topic_case != 0)
        json_put_text(object, "liteTopic", system->lite_topic);
    json_put(object, "keys", keys);
    json_put(object, "properties", properties);
    put_body(mem, object, message);
    return object;
}

bool cmd_message_is_lite(const Apache__Rocketmq__V2__MessageQueue *queue)
{
    return queue->n_accept_message_types == 1 &&
           queue->accept_message_types[0] == APACHE__ROCKETMQ__V2__MESSAGE_TYPE__LITE;
}
