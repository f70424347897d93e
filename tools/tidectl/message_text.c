/* See message_text.h. */
#include "tools/tidectl/message_text.h"

#include <apache/rocketmq/v2/service.pb-c.h>

#include "base/text.h"
#include "meta/console/api_json.h"

void message_text_body(const Apache__Rocketmq__V2__Message *message, char *out, size_t out_bytes)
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
    size_t space = body.size_bytes / 3 * 4 + 8;
    char *text = (char *)mem_alloc(mem, space);
    if (text_base64_url(body, text, space) == STATUS_OK)
        json_put_text(object, "bodyBase64Url", text);
    mem_free(mem, text);
}

struct json_value *message_text_json(struct mem *mem, const Apache__Rocketmq__V2__Message *message)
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
    json_put_text(object, "tag", has_tag ? system->tag : NULL);
    json_put(object, "keys", keys);
    json_put(object, "properties", properties);
    put_body(mem, object, message);
    return object;
}
