/* tidectl message receive: polls, prints, acknowledges. Whatever queue a poll names, it covers all
 * queues of the topic, so one poll at a time is enough. */
#include <apache/rocketmq/v2/service.pb-c.h>
#include <inttypes.h>
#include <stdio.h>

#include "base/text.h"
#include "net/proto/limits.h"
#include "tools/admin/admin_limit.h"
#include "tools/tidectl/cmd/messages/cmd_message.h"

#define POLL_MS_MAX    20000u
#define GRACE_MS       3000u /* a poll's deadline behind its await time, as the SDKs have it */
#define ACK_TIMEOUT_MS 5000u
#define ROUTE_TIMEOUT_MS 1000u

struct receiving {
    struct admin *admin;
    struct admin_client *client;
    Apache__Rocketmq__V2__Resource topic, group;
    Apache__Rocketmq__V2__FilterExpression filter;
    uint64_t count, wait_ms, invisible_ms;
    bool is_acking;
    bool is_lite; /* the topic has turned out to be of type LITE */
    uint64_t received, acked;
    struct json_value *messages;
    struct tool_table table;
    /* of the poll in flight */
    int code;
    char text[256];
    unsigned batch;
    char ids[RECEIVE_MESSAGES_MAX][256];
    char handles[RECEIVE_MESSAGES_MAX][1024];
};

static const struct tool_column heads[] = { { .head = "MESSAGE" }, { .head = "TAG" },
    { .head = "KEY" }, { .head = "BODY" }, { 0 } };

static void keep(struct receiving *receiving, const Apache__Rocketmq__V2__Message *message)
{
    const Apache__Rocketmq__V2__SystemProperties *system = message->system_properties;
    bool has_tag = system->has_tag_case == APACHE__ROCKETMQ__V2__SYSTEM_PROPERTIES__HAS_TAG_TAG;
    char body[80];

    json_append(receiving->messages, cmd_message_json(receiving->admin->mem, message));
    cmd_message_body(message, body, sizeof(body));
    tool_table_cell(&receiving->table, "%s", system->message_id);
    tool_table_cell(&receiving->table, "%s", has_tag ? system->tag : "");
    tool_table_cell(&receiving->table, "%s", system->n_keys > 0 ? system->keys[0] : "");
    tool_table_cell(&receiving->table, "%s", body);
    receiving->received++;
    if (receiving->batch < RECEIVE_MESSAGES_MAX &&
        text_copy(receiving->ids[receiving->batch], sizeof(receiving->ids[0]),
            bytes_from_text(system->message_id)) &&
        system->has_receipt_handle_case != 0 &&
        text_copy(receiving->handles[receiving->batch], sizeof(receiving->handles[0]),
            bytes_from_text(system->receipt_handle)))
        receiving->batch++;
}

static void on_poll_message(void *context, const void *message)
{
    struct receiving *receiving = (struct receiving *)context;
    const Apache__Rocketmq__V2__ReceiveMessageResponse *answer =
        (const Apache__Rocketmq__V2__ReceiveMessageResponse *)message;

    if (answer->content_case == APACHE__ROCKETMQ__V2__RECEIVE_MESSAGE_RESPONSE__CONTENT_STATUS) {
        receiving->code = (int)answer->status->code;
        (void)text_copy(
            receiving->text, sizeof(receiving->text), bytes_from_text(answer->status->message));
    } else if (answer->content_case ==
                   APACHE__ROCKETMQ__V2__RECEIVE_MESSAGE_RESPONSE__CONTENT_MESSAGE &&
               answer->message->system_properties != NULL) {
        keep(receiving, answer->message);
    }
}

/* One poll. An enum admin_code; receiving->text says why not. */
static enum admin_code poll_once(struct receiving *receiving, uint64_t wait_ms)
{
    Apache__Rocketmq__V2__ReceiveMessageRequest request =
        APACHE__ROCKETMQ__V2__RECEIVE_MESSAGE_REQUEST__INIT;
    Apache__Rocketmq__V2__MessageQueue queue = APACHE__ROCKETMQ__V2__MESSAGE_QUEUE__INIT;
    Google__Protobuf__Duration invisible = GOOGLE__PROTOBUF__DURATION__INIT;
    Google__Protobuf__Duration polling = GOOGLE__PROTOBUF__DURATION__INIT;
    struct admin_client_call call = { .method = "ReceiveMessage",
        .request = &request.base,
        .timeout_ms = wait_ms + GRACE_MS,
        .answer = &apache__rocketmq__v2__receive_message_response__descriptor,
        .on_message = on_poll_message,
        .context = receiving };

    queue.topic = &receiving->topic;
    queue.id = -1;
    PB_TIME_SET(invisible, receiving->invisible_ms);
    PB_TIME_SET(polling, wait_ms);
    request.group = &receiving->group;
    request.message_queue = &queue;
    request.filter_expression = &receiving->filter;
    request.batch_size =
        (int32_t)u64_min(receiving->count - receiving->received, RECEIVE_MESSAGES_MAX);
    request.invisible_duration = &invisible;
    request.long_polling_timeout = &polling;
    receiving->code = 0;
    receiving->batch = 0;
    admin_client_run(receiving->client, &call);
    if (call.status != STATUS_OK) {
        (void)text_copy(receiving->text, sizeof(receiving->text), bytes_from_text(call.text));
        return call.status == STATUS_UNSUPPORTED ? ADMIN_FAILED : ADMIN_UNREACHABLE;
    }
    return receiving->code == CODE_NOTHING || (receiving->code == 0 && receiving->batch > 0)
               ? ADMIN_DONE
               : admin_client_code(receiving->code);
}

static void on_ack_message(void *context, const void *message)
{
    struct receiving *receiving = (struct receiving *)context;
    const Apache__Rocketmq__V2__AckMessageResponse *answer =
        (const Apache__Rocketmq__V2__AckMessageResponse *)message;

    if (answer->status != NULL && (int)answer->status->code != CODE_OK)
        (void)text_copy(
            receiving->text, sizeof(receiving->text), bytes_from_text(answer->status->message));
    for (size_t i = 0; i < answer->n_entries; i++)
        receiving->acked +=
            answer->entries[i]->status != NULL && (int)answer->entries[i]->status->code == CODE_OK;
}

static void ack_batch(struct receiving *receiving)
{
    Apache__Rocketmq__V2__AckMessageRequest request =
        APACHE__ROCKETMQ__V2__ACK_MESSAGE_REQUEST__INIT;
    Apache__Rocketmq__V2__AckMessageEntry entries[RECEIVE_MESSAGES_MAX];
    Apache__Rocketmq__V2__AckMessageEntry *list[RECEIVE_MESSAGES_MAX];
    struct admin_client_call call = { .method = "AckMessage",
        .request = &request.base,
        .timeout_ms = ACK_TIMEOUT_MS,
        .answer = &apache__rocketmq__v2__ack_message_response__descriptor,
        .on_message = on_ack_message,
        .context = receiving };

    for (unsigned i = 0; i < receiving->batch; i++) {
        apache__rocketmq__v2__ack_message_entry__init(&entries[i]);
        entries[i].message_id = receiving->ids[i];
        entries[i].receipt_handle = receiving->handles[i];
        list[i] = &entries[i];
    }
    request.group = &receiving->group;
    request.topic = &receiving->topic;
    request.n_entries = receiving->batch;
    request.entries = list;
    admin_client_run(receiving->client, &call);
    if (call.status != STATUS_OK)
        (void)text_copy(receiving->text, sizeof(receiving->text), bytes_from_text(call.text));
}

static void on_queue(void *context, const Apache__Rocketmq__V2__MessageQueue *queue)
{
    ((struct receiving *)context)->is_lite = cmd_message_is_lite(queue);
}

/* A node takes a client that has sent no settings for a lite consumer without subscriptions, and
 * gives it nothing. Only the route tells that such a poll can never succeed. */
static bool is_lite_topic(struct receiving *receiving)
{
    char text[sizeof(receiving->text)];

    if (!admin_limit_is_over(receiving->admin))
        (void)admin_client_route(
            receiving->client, receiving->topic.name, ROUTE_TIMEOUT_MS, on_queue, receiving, text);
    return receiving->is_lite;
}

/* It polls at least once, so that `--wait 0s` gets the messages that are ready. */
static enum admin_code poll_all(struct receiving *receiving)
{
    struct admin *admin = receiving->admin;
    uint64_t quiet_until_ns = env_now_ns(admin->env) + receiving->wait_ms * 1000000u;
    enum admin_code outcome = ADMIN_DONE;

    for (bool is_first = true; outcome == ADMIN_DONE && receiving->received < receiving->count;
        is_first = false) {
        uint64_t until_ns = u64_min(quiet_until_ns, admin_limit_end_ns(admin));
        uint64_t left_ns = until_ns - u64_min(env_now_ns(admin->env), until_ns);

        if (!is_first && (admin_limit_is_over(admin) || (left_ns == 0 && receiving->batch == 0)))
            break;
        outcome = poll_once(receiving, u64_min(left_ns / 1000000u + 1, POLL_MS_MAX));
        if (is_first && outcome == ADMIN_DONE && receiving->received == 0 &&
            is_lite_topic(receiving))
            break;
        if (receiving->batch > 0) {
            quiet_until_ns = env_now_ns(admin->env) + receiving->wait_ms * 1000000u;
            if (receiving->is_acking)
                ack_batch(receiving);
        }
    }
    return outcome;
}

/* Returns why the last poll got nothing, or NULL if the server has given no reason. */
static const char *empty_reason(const struct receiving *receiving)
{
    static const char prefix[] = "no new message: ";

    return receiving->code == CODE_NOTHING && strncmp(receiving->text, prefix, strlen(prefix)) == 0
               ? receiving->text + strlen(prefix)
               : NULL;
}

static int report(struct receiving *receiving, enum admin_code code)
{
    if (tool_is_json()) {
        struct json_value *object = json_make_object();

        json_put_u64(object, "received", receiving->received);
        json_put_u64(object, "acked", receiving->acked);
        json_put(object, "messages", receiving->messages);
        (void)tool_print_json(receiving->admin, object);
    } else {
        tool_table_print(&receiving->table);
        printf("received %" PRIu64 ", acknowledged %" PRIu64 "\n", receiving->received,
            receiving->acked);
    }
    if (code != ADMIN_DONE)
        return tool_fail(code, receiving->topic.name, NULL, "%s",
            receiving->text[0] != 0 ? receiving->text : "cannot read the server's response");
    if (receiving->is_lite)
        return tool_fail(ADMIN_NOT_FOUND, receiving->topic.name,
            "`tidectl message query TOPIC --time -15m` shows its messages",
            "the topic is of type LITE, and only a lite consumer can receive from it");
    if (receiving->is_acking && receiving->acked < receiving->received)
        return tool_fail(ADMIN_UNCERTAIN, receiving->topic.name,
            "unacknowledged messages will be delivered again",
            "only %" PRIu64 " of %" PRIu64 " messages were acknowledged: %s", receiving->acked,
            receiving->received, receiving->text);
    if (receiving->received < receiving->count && admin_limit_is_over(receiving->admin))
        return tool_fail(ADMIN_NOT_FOUND, receiving->topic.name, empty_reason(receiving),
            "only %" PRIu64 " of %" PRIu64 " messages arrived before --timeout expired",
            receiving->received, receiving->count);
    if (receiving->received < receiving->count)
        return tool_fail(ADMIN_NOT_FOUND, receiving->topic.name, empty_reason(receiving),
            "only %" PRIu64 " of %" PRIu64 " messages arrived, then none for %" PRIu64 " ms",
            receiving->received, receiving->count, receiving->wait_ms);
    return ADMIN_DONE;
}

int cmd_message_receive(struct admin *admin, const struct admin_args *args)
{
    struct receiving *receiving = (struct receiving *)mem_alloc(admin->mem, sizeof(*receiving));
    struct admin_client_config config;

    ADMIN_TRY(admin_client_load(admin, admin_args_text(args, "client", NULL), &config));
    ADMIN_TRY(cmd_message_filter(args, &receiving->filter));
    receiving->admin = admin;
    apache__rocketmq__v2__resource__init(&receiving->topic);
    apache__rocketmq__v2__resource__init(&receiving->group);
    receiving->topic.name = (char *)(uintptr_t)args->words[0];
    receiving->group.name = (char *)(uintptr_t)admin_args_text(args, "group", config.group);
    receiving->count = admin_args_number(args, "count", 1);
    receiving->wait_ms = admin_args_number(args, "wait", 10000);
    receiving->invisible_ms = admin_args_number(args, "invisible", 30000);
    receiving->is_acking = admin_args_has(args, "ack");
    receiving->messages = json_make_array();
    tool_table_init(&receiving->table, admin, heads);
    ADMIN_TRY(
        admin_client_open(admin, &config, admin_deadline_ns(admin), false, &receiving->client));
    return report(receiving, poll_all(receiving));
}
