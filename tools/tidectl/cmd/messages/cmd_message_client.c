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

/* ---- route ----------------------------------------------------------------------------------- */

struct routing {
    int code;
    cmd_message_queue_cb on_queue;
    void *context;
    char *text;
};

static void on_route(void *context, const void *message)
{
    struct routing *routing = (struct routing *)context;
    const Apache__Rocketmq__V2__QueryRouteResponse *answer =
        (const Apache__Rocketmq__V2__QueryRouteResponse *)message;

    if (answer->status == NULL)
        return;
    routing->code = (int)answer->status->code;
    (void)text_copy(routing->text, 256, bytes_from_text(answer->status->message));
    for (size_t i = 0; routing->on_queue != NULL && i < answer->n_message_queues; i++)
        routing->on_queue(routing->context, answer->message_queues[i]);
}

enum admin_code cmd_message_route(struct admin_client *client, const char *topic,
    uint64_t timeout_ms, cmd_message_queue_cb on_queue, void *context, char *text)
{
    Apache__Rocketmq__V2__QueryRouteRequest request =
        APACHE__ROCKETMQ__V2__QUERY_ROUTE_REQUEST__INIT;
    Apache__Rocketmq__V2__Resource resource = APACHE__ROCKETMQ__V2__RESOURCE__INIT;
    Apache__Rocketmq__V2__Endpoints endpoints = APACHE__ROCKETMQ__V2__ENDPOINTS__INIT;
    Apache__Rocketmq__V2__Address address = APACHE__ROCKETMQ__V2__ADDRESS__INIT;
    Apache__Rocketmq__V2__Address *addresses[] = { &address };
    struct routing routing = { .on_queue = on_queue, .context = context, .text = text };
    struct admin_client_call call = { .method = "QueryRoute",
        .request = &request.base,
        .timeout_ms = timeout_ms,
        .answer = &apache__rocketmq__v2__query_route_response__descriptor,
        .on_message = on_route,
        .context = &routing };
    char host[] = "127.0.0.1";

    resource.name = (char *)(uintptr_t)topic;
    address.host = host;
    address.port = 80;
    endpoints.scheme = APACHE__ROCKETMQ__V2__ADDRESS_SCHEME__IPv4;
    endpoints.n_addresses = 1;
    endpoints.addresses = addresses;
    request.topic = &resource;
    request.endpoints = &endpoints;
    text[0] = 0;
    admin_client_run(client, &call);
    if (call.status != STATUS_OK || routing.code == 0) {
        (void)text_format(
            text, 256, "%s", call.text[0] != 0 ? call.text : "the server did not respond");
        return ADMIN_UNREACHABLE;
    }
    return admin_client_code(routing.code);
}

bool cmd_message_is_lite(const Apache__Rocketmq__V2__MessageQueue *queue)
{
    return queue->n_accept_message_types == 1 &&
           queue->accept_message_types[0] == APACHE__ROCKETMQ__V2__MESSAGE_TYPE__LITE;
}
