/* tidectl message: the table of its verbs, what they share, and send. A send goes to the public
 * gRPC port like that of any client, or with --instance to a compute node as an operator. */
#include "tools/tidectl/cmd/messages/cmd_message.h"
#include "tools/tidectl/cmd/cmd.h"
#include "tools/tidectl/tool_kind.h"

#include <apache/rocketmq/v2/service.pb-c.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/text.h"
#include "net/proto/limits.h"
#include "tools/tidectl/cmd/messages/cmd_message_find.h"
#include "tools/tidectl/cmd/messages/message_body.h"
#include "tools/tidectl/cmd/messages/message_line.h"
#include "tools/tidectl/cmd/messages/message_sender.h"
#include "tools/tidectl/tool_limit.h"

#define SEND_WINDOW     64
#define SEND_COUNT_MAX  10000000u
#define RECEIPTS_SHOWN  1000
#define PROPERTIES_MAX  TOOL_REPEAT_MAX
#define SENTENCE_BYTES  512 /* a refusal by a quota ends with when to try again */

typedef Apache__Rocketmq__V2__Message pb_message;
typedef Apache__Rocketmq__V2__Message__UserPropertiesEntry pb_property;

struct slot {
    struct tool_client_call call;
    struct sending *sending;
    uint64_t started_ns;
    int code;
    char text[SENTENCE_BYTES];
    char id[TOOL_MESSAGE_ID_BYTES];
    bool is_busy;
    int64_t offset;
    char handle[SENTENCE_BYTES]; /* to recall it by; empty: none */
};

struct sending {
    struct tool *tool;
    struct tool_client *client;
    const struct tool_args *args;
    const char *topic;
    struct bytes body;
    uint64_t count, rate;
    uint64_t started, sent, failed, uncertain;
    uint64_t begun_ns;
    uint32_t *latencies_us; /* of what was sent */
    struct json_value *receipts;
    enum tool_exit worst;
    char first_failure[SENTENCE_BYTES];
    bool is_stopped; /* the connection is gone or the time is over: the rest is not tried */
    struct env_timer timer;
    struct slot slots[SEND_WINDOW];
};

enum tool_exit cmd_message_exit(int code)
{
    if (code == CODE_OK)
        return TOOL_DONE;
    if (code / 100 == 401 || code / 100 == 403 || code / 100 == 402)
        return TOOL_DENIED;
    if (code / 100 == 404)
        return TOOL_NOT_FOUND;
    if (code / 100 == 429)
        return TOOL_REFUSED;
    if (code / 100 == 504 || code == 40800 || code == 50002)
        return TOOL_UNCERTAIN;
    if (code / 10000 == 4)
        return TOOL_USAGE;
    return TOOL_FAILED;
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

enum tool_exit cmd_message_route(struct tool_client *client, const char *topic, uint64_t timeout_ms,
    cmd_message_queue_cb on_queue, void *context, char *text)
{
    Apache__Rocketmq__V2__QueryRouteRequest request =
        APACHE__ROCKETMQ__V2__QUERY_ROUTE_REQUEST__INIT;
    Apache__Rocketmq__V2__Resource resource = APACHE__ROCKETMQ__V2__RESOURCE__INIT;
    Apache__Rocketmq__V2__Endpoints endpoints = APACHE__ROCKETMQ__V2__ENDPOINTS__INIT;
    Apache__Rocketmq__V2__Address address = APACHE__ROCKETMQ__V2__ADDRESS__INIT;
    Apache__Rocketmq__V2__Address *addresses[] = { &address };
    struct routing routing = { .on_queue = on_queue, .context = context, .text = text };
    struct tool_client_call call = { .method = "QueryRoute",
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
    tool_client_run(client, &call);
    if (call.status != STATUS_OK || routing.code == 0) {
        (void)text_format(
            text, 256, "%s", call.text[0] != 0 ? call.text : "the server did not respond");
        return TOOL_UNREACHABLE;
    }
    return cmd_message_exit(routing.code);
}

bool cmd_message_is_lite(const Apache__Rocketmq__V2__MessageQueue *queue)
{
    return queue->n_accept_message_types == 1 &&
           queue->accept_message_types[0] == APACHE__ROCKETMQ__V2__MESSAGE_TYPE__LITE;
}

/* ---- send ------------------------------------------------------------------------------------ */

static void send_more(struct sending *sending);

static void on_send_answer(void *context, const void *message)
{
    struct slot *slot = (struct slot *)context;
    const Apache__Rocketmq__V2__SendMessageResponse *answer =
        (const Apache__Rocketmq__V2__SendMessageResponse *)message;

    if (answer->status == NULL)
        return;
    slot->code = (int)answer->status->code;
    (void)text_copy(slot->text, sizeof(slot->text), bytes_from_text(answer->status->message));
    if (answer->n_entries == 0)
        return;
    slot->offset = answer->entries[0]->offset;
    (void)text_copy(
        slot->handle, sizeof(slot->handle), bytes_from_text(answer->entries[0]->recall_handle));
}

static void note_failure(struct sending *sending, enum tool_exit kind, const char *text)
{
    if (kind == TOOL_UNCERTAIN)
        sending->uncertain++;
    else
        sending->failed++;
    if (sending->worst == TOOL_DONE)
        (void)text_copy(
            sending->first_failure, sizeof(sending->first_failure), bytes_from_text(text));
    if (sending->worst == TOOL_DONE || kind == TOOL_UNCERTAIN)
        sending->worst = kind;
}

/* Returns the receipt, which is borrowed, or NULL if there are enough of them. */
static struct json_value *note_success(
    struct sending *sending, uint64_t took_ns, const char *id, int64_t queue, int64_t offset)
{
    sending->latencies_us[sending->sent++] = (uint32_t)u64_min(took_ns / 1000, UINT32_MAX);
    if (sending->sent > RECEIPTS_SHOWN)
        return NULL;
    struct json_value *receipt = json_make_object();
    json_put_text(receipt, "messageId", id);
    json_put_i64(receipt, "queue", queue);
    json_put_i64(receipt, "offset", offset);
    json_append(sending->receipts, receipt);
    return receipt;
}

static void on_send_end(struct tool_client_call *call)
{
    struct slot *slot = (struct slot *)call->context;
    struct sending *sending = slot->sending;
    uint64_t took_ns = env_now_ns(sending->tool->env) - slot->started_ns;

    slot->is_busy = false;
    if (call->status != STATUS_OK) {
        note_failure(sending, tool_exit_of(call->status), call->text);
        sending->is_stopped = sending->is_stopped || call->status == STATUS_DISCONNECTED;
    } else if (slot->code == 0) {
        note_failure(sending, TOOL_UNCERTAIN, "cannot read the server's response");
    } else if (slot->code != CODE_OK) {
        note_failure(sending, cmd_message_exit(slot->code), slot->text);
    } else {
        /* The protocol's answer does not name the queue. */
        struct json_value *receipt = note_success(sending, took_ns, slot->id, -1, slot->offset);

        if (receipt != NULL && slot->handle[0] != 0)
            json_put_text(receipt, "recallHandle", slot->handle);
    }
    send_more(sending);
}

static void properties_fill(const struct tool_args *args, pb_message *message, pb_property *entries,
    pb_property **list, char (*keys)[PROPERTIES_BYTES_MAX / 64])
{
    const struct tool_flag_value *pairs = tool_args_value(args, "property");

    for (unsigned i = 0; i < pairs->list_count; i++) {
        const char *equals = strchr(pairs->list[i], '=');

        (void)text_copy(keys[i], sizeof(keys[i]),
            bytes_make(pairs->list[i], (size_t)(equals - pairs->list[i])));
        apache__rocketmq__v2__message__user_properties_entry__init(&entries[i]);
        entries[i].key = keys[i];
        entries[i].value = (char *)(uintptr_t)(equals + 1);
        list[i] = &entries[i];
    }
    message->n_user_properties = pairs->list_count;
    message->user_properties = list;
}

/* A lite topic, a priority or a message group gives it its type. */
static void type_fill(const struct tool_args *args, Apache__Rocketmq__V2__SystemProperties *system)
{
    const char *group = tool_args_text(args, "message-group", NULL);
    const char *lite = tool_args_text(args, "lite", NULL);

    if (lite != NULL) {
        system->message_type = APACHE__ROCKETMQ__V2__MESSAGE_TYPE__LITE;
        system->has_lite_topic_case =
            APACHE__ROCKETMQ__V2__SYSTEM_PROPERTIES__HAS_LITE_TOPIC_LITE_TOPIC;
        system->lite_topic = (char *)(uintptr_t)lite;
    }
    if (tool_args_has(args, "priority")) {
        system->message_type = APACHE__ROCKETMQ__V2__MESSAGE_TYPE__PRIORITY;
        system->has_priority_case = APACHE__ROCKETMQ__V2__SYSTEM_PROPERTIES__HAS_PRIORITY_PRIORITY;
        system->priority = (int32_t)tool_args_number(args, "priority", 0);
    }
    if (group == NULL)
        return;
    system->message_type = APACHE__ROCKETMQ__V2__MESSAGE_TYPE__FIFO;
    system->has_message_group_case =
        APACHE__ROCKETMQ__V2__SYSTEM_PROPERTIES__HAS_MESSAGE_GROUP_MESSAGE_GROUP;
    system->message_group = (char *)(uintptr_t)group;
}

/* `due` lives as long as `system`. The flags were checked. */
static void due_fill(const struct sending *sending, Apache__Rocketmq__V2__SystemProperties *system,
    Google__Protobuf__Timestamp *due)
{
    uint64_t due_ms;

    (void)cmd_message_due(sending->args, env_wall_ms(sending->tool->env), &due_ms);
    if (due_ms == 0)
        return;
    due->seconds = (int64_t)(due_ms / 1000);
    due->nanos = (int32_t)(due_ms % 1000) * 1000000;
    system->delivery_timestamp = due;
    system->message_type = APACHE__ROCKETMQ__V2__MESSAGE_TYPE__DELAY;
}

static void send_one(struct sending *sending, struct slot *slot)
{
    const struct tool_flag_value *keys = tool_args_value(sending->args, "key");
    const char *tag = tool_args_text(sending->args, "tag", NULL);
    uint64_t wall_ms = env_wall_ms(sending->tool->env);
    Apache__Rocketmq__V2__SendMessageRequest request =
        APACHE__ROCKETMQ__V2__SEND_MESSAGE_REQUEST__INIT;
    pb_message message = APACHE__ROCKETMQ__V2__MESSAGE__INIT;
    pb_message *messages[] = { &message };
    Apache__Rocketmq__V2__Resource topic = APACHE__ROCKETMQ__V2__RESOURCE__INIT;
    Apache__Rocketmq__V2__SystemProperties system = APACHE__ROCKETMQ__V2__SYSTEM_PROPERTIES__INIT;
    Google__Protobuf__Timestamp born = GOOGLE__PROTOBUF__TIMESTAMP__INIT, due = born;
    pb_property entries[PROPERTIES_MAX], *list[PROPERTIES_MAX];
    char names[PROPERTIES_MAX][PROPERTIES_BYTES_MAX / 64];

    tool_client_message_id(sending->client, slot->id);
    topic.name = (char *)(uintptr_t)sending->topic;
    born.seconds = (int64_t)(wall_ms / 1000);
    born.nanos = (int32_t)(wall_ms % 1000) * 1000000;
    system.message_id = slot->id;
    system.message_type = APACHE__ROCKETMQ__V2__MESSAGE_TYPE__NORMAL;
    system.body_encoding = APACHE__ROCKETMQ__V2__ENCODING__IDENTITY;
    system.born_timestamp = &born;
    system.n_keys = keys->list_count;
    system.keys = (char **)(uintptr_t)keys->list;
    if (tag != NULL) {
        system.has_tag_case = APACHE__ROCKETMQ__V2__SYSTEM_PROPERTIES__HAS_TAG_TAG;
        system.tag = (char *)(uintptr_t)tag;
    }
    type_fill(sending->args, &system);
    due_fill(sending, &system, &due);
    message.topic = &topic;
    message.system_properties = &system;
    message.body.data = (uint8_t *)(uintptr_t)sending->body.base;
    message.body.len = sending->body.size_bytes;
    properties_fill(sending->args, &message, entries, list, names);
    request.n_messages = 1;
    request.messages = messages;
    slot->sending = sending;
    slot->code = 0;
    slot->started_ns = env_now_ns(sending->tool->env);
    slot->call = (struct tool_client_call){ .method = "SendMessage",
        .request = &request.base,
        .timeout_ms = sending->tool->timeout_ms,
        .answer = &apache__rocketmq__v2__send_message_response__descriptor,
        .on_message = on_send_answer,
        .on_end = on_send_end,
        .context = slot };
    slot->is_busy = tool_client_start(sending->client, &slot->call);
    if (!slot->is_busy) {
        note_failure(sending, TOOL_UNREACHABLE, "the connection was lost");
        sending->is_stopped = true;
    }
}

static void on_rate(struct env_timer *timer)
{
    send_more(CONTAINER_OF(timer, struct sending, timer));
}

static uint64_t busy_count(const struct sending *sending)
{
    uint64_t count = 0;

    for (unsigned i = 0; i < SEND_WINDOW; i++)
        count += sending->slots[i].is_busy;
    return count;
}

/* Returns the time from which --rate allows the next message. */
static uint64_t rate_due_ns(const struct sending *sending)
{
    if (sending->rate == 0)
        return 0;
    return sending->begun_ns + sending->started * 1000000u / sending->rate * 1000u;
}

/* Fills the window, unless the rate says: not yet. */
static void send_more(struct sending *sending)
{
    struct env *env = sending->tool->env;

    sending->is_stopped = sending->is_stopped || tool_limit_is_over(sending->tool);
    for (unsigned i = 0; i < SEND_WINDOW && sending->started < sending->count; i++) {
        if (sending->slots[i].is_busy || sending->is_stopped)
            continue;
        if (sending->rate > 0) {
            uint64_t due_ns = rate_due_ns(sending);

            if (due_ns > env_now_ns(env)) {
                env_timer_start(env, &sending->timer,
                    u64_min(due_ns, tool_limit_end_ns(sending->tool)), on_rate);
                return;
            }
        }
        sending->started++;
        send_one(sending, &sending->slots[i]);
    }
    if (busy_count(sending) == 0 && (sending->is_stopped || sending->started == sending->count))
        tool_wake(sending->tool);
}

static int latency_compare(const void *left, const void *right)
{
    uint32_t a = *(const uint32_t *)left, b = *(const uint32_t *)right;

    return (a > b) - (a < b);
}

static double latency_ms(const struct sending *sending, unsigned percent)
{
    if (sending->sent == 0)
        return 0;
    return sending->latencies_us[(sending->sent - 1) * percent / 100] / 1000.0;
}

/* To thousandths: more digits would only look exact. */
static double rounded(double value)
{
    return (double)(uint64_t)(value * 1000 + 0.5) / 1000;
}

static int send_report(struct sending *sending, uint64_t took_ns)
{
    double seconds = (double)took_ns / 1e9;
    double rate = seconds > 0 ? (double)sending->sent / seconds : 0;

    qsort(sending->latencies_us, sending->sent, sizeof(uint32_t), latency_compare);
    if (sending->tool->output == TOOL_JSON) {
        struct json_value *object = json_make_object();

        json_put_u64(object, "sent", sending->sent);
        json_put_u64(object, "failed", sending->failed);
        json_put_u64(object, "uncertain", sending->uncertain);
        json_put_u64(object, "inDoubt", sending->uncertain); /* its former name */
        json_put_real(object, "seconds", rounded(seconds));
        json_put_real(object, "perSecond", rounded(rate));
        json_put_real(object, "p50Ms", latency_ms(sending, 50));
        json_put_real(object, "p99Ms", latency_ms(sending, 99));
        json_put(object, "receipts", sending->receipts);
        (void)tool_print_json(sending->tool, object);
    } else {
        if (sending->count == 1 && sending->sent == 1)
            printf("%s\n", json_get_text(json_at(sending->receipts, 0), "messageId", ""));
        if (sending->count == 1 && sending->slots[0].handle[0] != 0)
            printf("recall handle: %s\n", sending->slots[0].handle);
        printf("sent %" PRIu64 ", failed %" PRIu64 ", in doubt %" PRIu64
               " in %.3f s (%.0f/s, p50 %.2f ms, p99 %.2f ms)\n",
            sending->sent, sending->failed, sending->uncertain, seconds, rate,
            latency_ms(sending, 50), latency_ms(sending, 99));
    }
    if (sending->worst == TOOL_DONE && sending->sent < sending->count)
        return tool_fail(TOOL_FAILED, sending->topic, "the remaining messages were not sent",
            "--timeout expired after %" PRIu64 " of the %" PRIu64 " messages were stored",
            sending->sent, sending->count);
    if (sending->worst == TOOL_DONE)
        return TOOL_DONE;
    /* A refusal says "nothing was stored", of its own message. */
    char hint[128];
    (void)text_format(hint, sizeof(hint),
        "that was the first failure; %s%" PRIu64 " of the %" PRIu64 " messages were stored",
        sending->uncertain > 0 ? "at least " : "", sending->sent, sending->count);
    return tool_fail(sending->worst, sending->topic, sending->sent > 0 ? hint : NULL, "%s",
        sending->first_failure);
}

static int properties_check(const struct tool_args *args)
{
    const struct tool_flag_value *pairs = tool_args_value(args, "property");

    for (unsigned i = 0; i < pairs->list_count; i++) {
        const char *equals = strchr(pairs->list[i], '=');

        if (equals == NULL || equals == pairs->list[i] ||
            equals - pairs->list[i] >= PROPERTIES_BYTES_MAX / 64)
            return tool_fail(TOOL_USAGE, "--property", "for example, --property color=red",
                "\"%s\" is not a valid KEY=VALUE pair", pairs->list[i]);
        size_t key_bytes = (size_t)(equals - pairs->list[i]);
        for (unsigned k = 0; k < i; k++) {
            if (strncmp(pairs->list[k], pairs->list[i], key_bytes + 1) == 0)
                return tool_fail(TOOL_USAGE, "--property", "give each property only once",
                    "%.*s is given twice", (int)key_bytes, pairs->list[i]);
        }
    }
    return TOOL_DONE;
}

static int type_check(const struct tool_args *args, bool is_delayed)
{
    unsigned count = is_delayed;

    count += tool_args_has(args, "message-group");
    count += tool_args_has(args, "priority");
    count += tool_args_has(args, "lite");
    if (tool_args_has(args, "leave-open") && count > 0)
        return tool_fail(
            TOOL_USAGE, "--leave-open", NULL, "a transaction's message can have no other type");
    if (count > 1)
        return tool_fail(TOOL_USAGE, "message send",
            "use only one of --message-group, --delay, --deliver-at, --priority and --lite",
            "a message can have only one type");
    if (tool_args_number(args, "priority", 0) > INT32_MAX)
        return tool_fail(
            TOOL_USAGE, "--priority", NULL, "the value must be from 0 to %d", INT32_MAX);
    return TOOL_DONE;
}

static void sending_begin(struct sending *sending)
{
    struct tool *tool = sending->tool;

    sending->receipts = json_make_array();
    sending->latencies_us =
        (uint32_t *)mem_alloc(tool->mem, sending->count * sizeof(*sending->latencies_us));
    sending->begun_ns = env_now_ns(tool->env);
}

static int send_dry_run(const struct sending *sending)
{
    char what[NAME_BYTES_MAX + 96];

    (void)text_format(what, sizeof(what), "%" PRIu64 " message%s of %zu bytes to topic %s",
        sending->count, sending->count == 1 ? "" : "s", sending->body.size_bytes, sending->topic);
    return tool_print_dry_run(sending->tool, what, "sent");
}

/* ---- send, as an operator -------------------------------------------------------------------- */

/* The message of the flags, without its id and its delivery time. */
struct test_message {
    struct record_message message;
    struct bytes keys[TOOL_REPEAT_MAX];
    struct record_property properties[PROPERTIES_MAX];
};

static void test_message_fill(struct test_message *out, const struct sending *sending, uint8_t type)
{
    const struct tool_args *args = sending->args;
    const struct tool_flag_value *keys = tool_args_value(args, "key");
    const struct tool_flag_value *pairs = tool_args_value(args, "property");

    for (unsigned i = 0; i < keys->list_count; i++)
        out->keys[i] = bytes_from_text(keys->list[i]);
    for (unsigned i = 0; i < pairs->list_count; i++) {
        const char *equals = strchr(pairs->list[i], '=');

        out->properties[i] =
            (struct record_property){ bytes_make(pairs->list[i], (size_t)(equals - pairs->list[i])),
                bytes_from_text(equals + 1) };
    }
    out->message = (struct record_message){
        .message_type = type == META_TOPIC_TRANSACTION ? type : META_TOPIC_NORMAL,
        .body_encoding = APACHE__ROCKETMQ__V2__ENCODING__IDENTITY,
        .has_tag = tool_args_has(args, "tag"),
        .has_message_group = tool_args_has(args, "message-group"),
        .has_priority = tool_args_has(args, "priority"),
        .priority = (uint32_t)tool_args_number(args, "priority", 0),
        .key_count = keys->list_count,
        .property_count = pairs->list_count,
        .keys = out->keys,
        .properties = out->properties,
        .tag = bytes_from_text(tool_args_text(args, "tag", "")),
        .born_host = BYTES_LITERAL("tidectl"),
        .message_group = bytes_from_text(tool_args_text(args, "message-group", "")),
        .lite_topic = bytes_from_text(tool_args_text(args, "lite", "")),
        .body = sending->body
    };
    if (tool_args_has(args, "leave-open"))
        out->message.message_type = META_TOPIC_TRANSACTION;
    if (out->message.message_group.size_bytes > 0)
        out->message.message_type = META_TOPIC_FIFO;
    if (out->message.has_priority)
        out->message.message_type = META_TOPIC_PRIORITY;
    if (out->message.lite_topic.size_bytes > 0)
        out->message.message_type = META_TOPIC_LITE;
}

static void test_message_send(struct sending *sending, struct message_sender *sender,
    struct record_message message, uint64_t run)
{
    struct tool *tool = sending->tool;
    uint64_t started_ns = env_now_ns(tool->env);
    uint8_t flags = tool_args_has(sending->args, "leave-open") ? OPERATOR_SEND_LEAVE_OPEN : 0;
    char id[TOOL_MESSAGE_ID_BYTES];
    struct operator_sent sent;

    message_sender_id(run, sending->started++, id);
    message.message_id = bytes_from_text(id);
    message.client = run;
    (void)cmd_message_due(sending->args, env_wall_ms(tool->env), &message.delivery_time_ms);
    if (message.delivery_time_ms != 0)
        message.message_type = META_TOPIC_DELAY;
    size_t size_bytes = record_message_check(&message);
    sending->is_stopped = size_bytes == 0;
    if (sending->is_stopped) {
        note_failure(sending, TOOL_USAGE, "the tag, a key or a property is too long");
        return;
    }
    struct writer out = writer_make(mem_realloc(tool->mem, NULL, size_bytes), size_bytes);
    record_message_encode(&out, &message);
    ASSERT(!out.failed);
    enum tool_exit code =
        message_sender_call(sender, flags, 0, writer_slice(&out), tool_deadline_ns(tool), &sent);
    mem_free(tool->mem, out.base);
    if (code == TOOL_DONE)
        (void)note_success(sending, env_now_ns(tool->env) - started_ns, id,
            sent.queue < QUEUES_MAX ? (int64_t)sent.queue : -1, (int64_t)sent.offset);
    else
        note_failure(sending, code, sent.text);
    sending->is_stopped = code != TOOL_DONE && code != TOOL_REFUSED;
}

static int send_as_operator(struct sending *sending)
{
    struct tool *tool = sending->tool;
    uint64_t run = env_random(tool->env) | 1;
    struct message_sender sender;
    struct test_message test;
    char id[TOOL_MESSAGE_ID_BYTES], detail[128];

    message_sender_id(run, 0, id);
    (void)text_format(detail, sizeof(detail), "id=%s count=%" PRIu64 " bytes=%zu", id,
        sending->count, sending->body.size_bytes);
    int code = message_sender_open(&sender, tool, sending->args, sending->topic, detail);
    if (code != TOOL_DONE)
        return code;
    if (tool->is_dry_run)
        return send_dry_run(sending);
    test_message_fill(&test, sending, sender.topic_type);
    sending_begin(sending);
    while (!sending->is_stopped && sending->started < sending->count && !tool_limit_is_over(tool)) {
        if (rate_due_ns(sending) > env_now_ns(tool->env))
            (void)tool_wait(tool, u64_min(rate_due_ns(sending), tool_limit_end_ns(tool)));
        else
            test_message_send(sending, &sender, test.message, run);
    }
    return send_report(sending, env_now_ns(tool->env) - sending->begun_ns);
}

/* ---- send: the command ----------------------------------------------------------------------- */

static int body_get(struct tool *tool, const struct tool_args *args, struct bytes *out)
{
    struct bytes text = bytes_from_text(tool_args_text(args, "body-base64", ""));
    size_t size_bytes;

    if (!tool_args_has(args, "body-base64"))
        return message_body_get(tool, args, STDIN_FILENO, out);
    if (args->word_count > 1 || tool_args_has(args, "file") || tool_args_has(args, "size"))
        return tool_fail(TOOL_USAGE, "message send", NULL,
            "give only one of BODY, --body-base64, --file and --size");
    uint8_t *body = (uint8_t *)mem_alloc(tool->mem, text.size_bytes + 1);
    if (message_line_base64(text, body, &size_bytes) == STATUS_OK && size_bytes <= BODY_BYTES_MAX) {
        *out = bytes_make(body, size_bytes);
        return TOOL_DONE;
    }
    mem_free(tool->mem, body);
    return tool_fail(
        TOOL_USAGE, "--body-base64", NULL, "the value must be base64 of at most 4MiB of bytes");
}

static int send(struct tool *tool, const struct tool_args *args)
{
    struct sending *sending = (struct sending *)mem_alloc(tool->mem, sizeof(*sending));
    struct tool_client_config config;
    uint64_t due_ms;
    int code = cmd_message_due(args, env_wall_ms(tool->env), &due_ms);

    sending->tool = tool;
    sending->args = args;
    sending->topic = args->words[0];
    sending->count = tool_args_number(args, "count", 1);
    sending->rate = tool_args_number(args, "rate", 0);
    if (code == TOOL_DONE && (sending->count < 1 || sending->count > SEND_COUNT_MAX))
        code = tool_fail(
            TOOL_USAGE, "--count", NULL, "the value must be from 1 to %u", SEND_COUNT_MAX);
    if (code == TOOL_DONE)
        code = type_check(args, due_ms != 0);
    if (code == TOOL_DONE)
        code = properties_check(args);
    if (code == TOOL_DONE)
        code = body_get(tool, args, &sending->body);
    if (code == TOOL_DONE && tool_args_has(args, "instance"))
        return send_as_operator(sending);
    if (code == TOOL_DONE)
        code = tool_client_load(tool, tool_args_text(args, "client", NULL), &config);
    if (code != TOOL_DONE)
        return code;
    if (tool->is_dry_run)
        return send_dry_run(sending);
    code = tool_client_open(tool, &config, tool_deadline_ns(tool), false, &sending->client);
    if (code != TOOL_DONE)
        return code;
    sending_begin(sending);
    send_more(sending);
    while (busy_count(sending) > 0 || (!sending->is_stopped && sending->started < sending->count))
        (void)tool_wait(tool, 0);
    return send_report(sending, env_now_ns(tool->env) - sending->begun_ns);
}

/* ---- commands -------------------------------------------------------------------------------- */

#define CLIENT_FLAG                                                                                \
    {                                                                                              \
        "client", 0, TOOL_FLAG_TEXT, "FILE", "client.json file with the endpoint and credentials"  \
    }

static const struct tool_flag send_flags[] = {
    { "key", 0, TOOL_FLAG_LIST, "K", "key by which you can find the message; can be repeated" },
    { "tag", 0, TOOL_FLAG_TEXT, "T", "tag by which consumers filter" },
    { "message-group", 0, TOOL_FLAG_TEXT, "G", "send a FIFO message in this message group" },
    { "property", 0, TOOL_FLAG_LIST, "K=V", "user property; can be repeated" },
    { "delay", 0, TOOL_FLAG_DURATION, "TIME",
        "send a DELAY message that is due after this duration" },
    { "deliver-at", 0, TOOL_FLAG_TEXT, "TIME",
        "send a DELAY message that is due at this time, such as 2027-01-31T09:00:00Z" },
    { "priority", 0, TOOL_FLAG_NUMBER, "N",
        "send a PRIORITY message; higher values are delivered first" },
    { "lite", 0, TOOL_FLAG_TEXT, "NAME", "send a LITE message to this lite topic" },
    { "count", 0, TOOL_FLAG_NUMBER, "N", "number of messages to send (default: 1)" },
    { "size", 0, TOOL_FLAG_SIZE, "SIZE", "generate a body of this size instead of using BODY" },
    { "file", 0, TOOL_FLAG_TEXT, "PATH", "read the body from this file; - means standard input" },
    { "rate", 0, TOOL_FLAG_NUMBER, "N",
        "send at most N messages per second (default: 0, no limit)" },
    { "body-base64", 0, TOOL_FLAG_TEXT, "TEXT", "the body in base64, instead of BODY" },
    { "leave-open", 0, TOOL_FLAG_BOOL, "",
        "send a TRANSACTION message and do not commit it; needs --instance" },
    { "instance", 0, TOOL_FLAG_TEXT, "NAME",
        "send as an operator to this instance, without client.json" },
    CLIENT_FLAG,
    { NULL, 0, TOOL_FLAG_END, NULL, NULL },
};
static const struct tool_flag receive_flags[] = {
    { "group", 0, TOOL_FLAG_TEXT, "G", "consumer group (default: the group in client.json)" },
    { "count", 0, TOOL_FLAG_NUMBER, "N", "stop after N messages (default: 1)" },
    { "ack", 0, TOOL_FLAG_BOOL, "", "acknowledge the received messages" },
    { "wait", 0, TOOL_FLAG_DURATION, "TIME",
        "stop when no message arrives for this long (default: 10s)" },
    { "invisible", 0, TOOL_FLAG_DURATION, "TIME",
        "time until an unacknowledged message is delivered again (default: 30s)" },
    { "tag", 0, TOOL_FLAG_TEXT, "EXPR",
        "only messages with this tag; write several tags as 'a || b'" },
    { "sql", 0, TOOL_FLAG_TEXT, "EXPR", "only messages that match this SQL92 expression" },
    CLIENT_FLAG,
    { NULL, 0, TOOL_FLAG_END, NULL, NULL },
};
static const struct tool_flag recall_flags[] = {
    { "instance", 0, TOOL_FLAG_TEXT, "NAME",
        "recall by message id, as an operator in this instance" },
    CLIENT_FLAG,
    { NULL, 0, TOOL_FLAG_END, NULL, NULL },
};
static const struct tool_flag tail_flags[] = {
    { "from", 0, TOOL_FLAG_TEXT, "WHERE",
        "where to start: latest (default), earliest, -10 (the last 10 of each queue), -15m (15 "
        "minutes ago), a time, or an offset" },
    { "count", 0, TOOL_FLAG_NUMBER, "N", "stop after N messages (default: 0, no limit)" },
    { "wait", 0, TOOL_FLAG_DURATION, "TIME",
        "stop when no message arrives for this long (default: no limit)" },
    { "tag", 0, TOOL_FLAG_TEXT, "EXPR",
        "only messages with this tag; write several tags as 'a || b'" },
    { "sql", 0, TOOL_FLAG_TEXT, "EXPR", "only messages that match this SQL92 expression" },
    { "cursor", 0, TOOL_FLAG_TEXT, "CURSOR",
        "print one page as an operator, from latest, earliest or the cursor of the last page" },
    TOOL_FLAG_BODY_LIMIT,
    { "instance", 0, TOOL_FLAG_TEXT, "NAME", "with --cursor: the instance (default: default)" },
    CLIENT_FLAG,
    { NULL, 0, TOOL_FLAG_END, NULL, NULL },
};
static const struct tool_flag transactions_flags[] = {
    { "count", 0, TOOL_FLAG_NUMBER, "N", "show the oldest N transactions (default: 100)" },
    TOOL_FLAG_INSTANCE,
    { NULL, 0, TOOL_FLAG_END, NULL, NULL },
};
static const struct tool_flag resolve_flags[] = {
    { "commit", 0, TOOL_FLAG_BOOL, "", "commit the transaction, so that its message is delivered" },
    { "rollback", 0, TOOL_FLAG_BOOL, "",
        "roll back the transaction, so that its message is never delivered" },
    TOOL_FLAG_INSTANCE,
    { NULL, 0, TOOL_FLAG_END, NULL, NULL },
};

const struct tool_command tool_cmd_message[] = {
    { "message", "send", "TOPIC [BODY|-] [--file PATH] [--count N --size N --rate N]",
        "Send messages to a topic; the body can come from a pipe",
        "tidectl message send demo hello --tag greeting --property lang=en", send_flags, 1, 2, NULL,
        send },
    { "message", "receive", "TOPIC --group G [--count N] [--ack]",
        "Receive messages as a member of a consumer group",
        "tidectl message receive demo --group demo-group --count 10 --ack", receive_flags, 1, 1,
        NULL, cmd_message_receive },
    { "message", "recall", "TOPIC HANDLE | TOPIC ID --instance NAME",
        "Cancel a DELAY message that is not due yet",
        "tidectl message recall reminders HANDLE", recall_flags, 2, 2, NULL, cmd_message_recall },
    { "message", "tail", "TOPIC [--from WHERE] [--count N]",
        "Print a topic's messages as they arrive, without a consumer group",
        "tidectl message tail demo --from -15m --tag greeting", tail_flags, 1, 1, NULL,
        cmd_message_tail },
    { "message", "transactions", "[TOPIC] [--count N]", "List open transactions, oldest first",
        "tidectl message transactions payments", transactions_flags, 0, 1, NULL,
        cmd_message_transactions },
    { "message", "resolve", "ID --commit|--rollback",
        "Commit or roll back an open transaction by message id or transaction id",
        "tidectl message resolve 01AABBCCDDEEFF00010000002A00000001 --commit", resolve_flags, 1, 1,
        NULL, cmd_message_resolve },
    { "message", "show", "ID", "Show a message and its dead letters by message id",
        "tidectl message show 0156F7E71C361B21BC024CCDBE00000000", cmd_message_show_flags, 1, 1,
        &tool_search_kind, cmd_message_show },
    { "message", "query", "[TOPIC] [--key K] [--time FROM[..TO]]",
        "Find messages by key, or by topic and time",
        "tidectl message query orders --key order-7 --time -2h", cmd_message_query_flags, 0, 1,
        &tool_search_kind, cmd_message_query },
    { "message", "story", "ID", "Show the history of a message and its state in each group",
        "tidectl message story 0156F7E71C361B21BC024CCDBE00000000", cmd_message_id_flags, 1, 1,
        &tool_search_kind, cmd_message_story },
    { "message", "dlq", "list GROUP | resend GROUP ID... | resend GROUP --all",
        "List a group's dead letters, or resend them to the group",
        "tidectl message dlq resend billing --all --time -2h", cmd_message_dlq_flags, 2,
        TOOL_WORDS_MAX, &tool_search_kind, cmd_message_dlq },
    { "message", "export", "TOPIC [--file PATH] [--time FROM[..TO]]",
        "Write a topic's messages as JSON lines",
        "tidectl message export orders --time -2h --file orders.jsonl", cmd_message_export_flags, 1,
        1, &tool_search_kind, cmd_message_export },
    { "message", "import", "TOPIC [--file PATH] [--from-line N]",
        "Send the messages of a file of JSON lines to a topic",
        "tidectl message import orders-copy --file orders.jsonl", cmd_message_import_flags, 1, 1,
        NULL, cmd_message_import },
    { 0 },
};
