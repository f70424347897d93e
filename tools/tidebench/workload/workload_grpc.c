/* A workload's clients in the gRPC protocol. They make the calls of the Java SDK.
 *
 * A push consumer announces its settings on a Telemetry stream, and keeps one long poll for each
 * topic, which is the assignment that one broker gives. The server renews its deliveries. The
 * consumer acknowledges each message separately, or changes its invisible time to get a retry. */
#include <apache/rocketmq/v2/service.pb-c.h>

#include "base/assert.h"
#include "base/list.h"
#include "net/grpc/grpc.h"
#include "net/grpc/grpc_client.h"
#include "tools/tidebench/workload/workload_private.h"

#define PB(name)            Apache__Rocketmq__V2__##name
#define PB_ENUM(name)       APACHE__ROCKETMQ__V2__##name
#define PB_INIT(name)       APACHE__ROCKETMQ__V2__##name##__INIT
#define PB_DESCRIPTOR(name) (&apache__rocketmq__v2__##name##__descriptor)

#define HEARTBEAT_MS   10000
#define CALL_MS        30000
#define POLL_SECONDS   20
#define UNFINISHED_MAX 256 /* A consumer with so many unanswered calls starts no further poll. */
#define ARENA_BYTES    (1u << 20)
#define CODE_NOTHING   40401

struct link {
    struct workload_client *client;
    struct grpc_client *grpc;
    struct arena arena;
    struct call *waiting;      /* calls for which no stream was free */
    uint32_t unfinished_count; /* calls other than polls and the Telemetry stream */
    uint64_t heartbeat_ms;
    bool is_closing;
    bool is_polling[WORKLOAD_SUBSCRIPTIONS_MAX];
};

struct call {
    struct link *link;
    const struct method *method;
    uint64_t item; /* the number of a message, or the index of a subscription */
    bool is_good;
    struct call *prev, *next;
    size_t request_bytes;
    uint8_t request[];
};

struct method {
    const char *path;
    const ProtobufCMessageDescriptor *answer;
    /* Returns the status in one message of the answer, or NULL if that message has none. */
    const PB(Status) * (*on_message)(struct call *call, const void *message);
    void (*on_end)(struct call *call); /* may be NULL */
    bool is_lasting;                   /* the end of a run does not wait for it */
    bool is_stream;
};

static void receive_all(struct link *link);

/* ---- calls ----------------------------------------------------------------------------------- */

static void fail(const struct call *call, int code, struct bytes text)
{
    if (!call->link->is_closing || !call->method->is_lasting)
        workload_fail(
            call->link->client->workload, strrchr(call->method->path, '/') + 1, code, text);
}

static void on_message(UNUSED struct grpc_client_call *grpc, struct bytes message, void *context)
{
    struct call *call = (struct call *)context;
    ProtobufCMessage *decoded;

    arena_reset(&call->link->arena);
    if (grpc_unpack(call->method->answer, &call->link->arena, message, &decoded) != STATUS_OK) {
        fail(call, -1, BYTES_LITERAL("the answer is malformed"));
        return;
    }
    const PB(Status) *status = call->method->on_message(call, decoded);
    if (status == NULL)
        return;
    call->is_good = (int)status->code == BENCH_CODE_OK || (int)status->code == CODE_NOTHING;
    if (!call->is_good)
        fail(call, (int)status->code, bytes_from_text(status->message));
}

static void start_waiting(struct link *link);

static void on_end(UNUSED struct grpc_client_call *grpc, int code, struct bytes text, void *context)
{
    struct call *call = (struct call *)context;
    struct link *link = call->link;

    if (code != 0) {
        call->is_good = false;
        fail(call, code, text);
    }
    ASSERT(call->method->is_lasting || link->unfinished_count > 0);
    bool was_full = link->unfinished_count == UNFINISHED_MAX;
    link->unfinished_count -= !call->method->is_lasting;
    if (call->method->on_end != NULL)
        call->method->on_end(call);
    if (was_full && call->is_good)
        receive_all(link);
    mem_free(link->client->workload->env->mem, call);
    start_waiting(link);
    if (link->is_closing && link->unfinished_count == 0)
        grpc_client_close(link->grpc);
}

static void start_waiting(struct link *link)
{
    while (link->waiting != NULL) {
        struct call *call = link->waiting;
        const struct grpc_client_request request = { .path = call->method->path,
            .message = bytes_make(call->request, call->request_bytes),
            .keep_open = call->method->is_stream,
            .timeout_ms = call->method->is_stream ? 0 : CALL_MS,
            .on_message = on_message,
            .on_end = on_end,
            .context = call };

        if (bench_grpc_start(
                &link->client->workload->signer, link->grpc, link->client->id, request) == NULL)
            return;
        DL_DELETE(link->waiting, call);
    }
}

static void submit(
    struct link *link, const struct method *method, uint64_t item, const ProtobufCMessage *request)
{
    size_t size_bytes = grpc_packed_bytes(request);
    struct call *call =
        (struct call *)mem_alloc(link->client->workload->env->mem, sizeof(*call) + size_bytes);

    call->link = link;
    call->method = method;
    call->item = item;
    call->request_bytes = size_bytes;
    grpc_pack(request, call->request);
    link->unfinished_count += !method->is_lasting;
    DL_APPEND(link->waiting, call);
    start_waiting(link);
}

/* The generated structs have no const, although packing only reads them. */
static char *unconst(const void *text)
{
    return (char *)(uintptr_t)text;
}

static PB(Resource) resource_of(const char *name)
{
    PB(Resource) resource = PB_INIT(RESOURCE);

    resource.name = unconst(name);
    return resource;
}

static const struct workload_subscription *subscription_of(const struct link *link, uint64_t index)
{
    ASSERT(index < link->client->group->subscription_count);
    return &link->client->group->subscriptions[index];
}

static PB(Resource) topic_of(const struct link *link, uint64_t index)
{
    return resource_of(
        link->client->workload->plan.topics[subscription_of(link, index)->topic_index].name);
}

static PB(FilterExpression) filter_of(const struct link *link, uint64_t index)
{
    PB(FilterExpression) filter = PB_INIT(FILTER_EXPRESSION);

    filter.type = PB_ENUM(FILTER_TYPE__TAG);
    filter.expression = unconst(subscription_of(link, index)->filter);
    return filter;
}

static Google__Protobuf__Duration duration_of(uint64_t ms)
{
    Google__Protobuf__Duration duration = GOOGLE__PROTOBUF__DURATION__INIT;

    duration.seconds = (int64_t)(ms / 1000);
    duration.nanos = (int32_t)(ms % 1000 * 1000000);
    return duration;
}

static Google__Protobuf__Timestamp timestamp_of(uint64_t ms)
{
    Google__Protobuf__Timestamp timestamp = GOOGLE__PROTOBUF__TIMESTAMP__INIT;

    timestamp.seconds = (int64_t)(ms / 1000);
    timestamp.nanos = (int32_t)(ms % 1000 * 1000000);
    return timestamp;
}

/* ---- sending --------------------------------------------------------------------------------- */

static const PB(Status) * on_sent(UNUSED struct call *call, const void *message)
{
    return ((const PB(SendMessageResponse) *)message)->status;
}

static void on_send_end(struct call *call)
{
    workload_on_sent(call->link->client->workload, call->item, call->is_good);
}

static const struct method sending = { BENCH_SERVICE "SendMessage",
    PB_DESCRIPTOR(send_message_response), on_sent, on_send_end, false, false };

static void link_send(struct workload_client *client, const struct workload_send *send)
{
    PB(SendMessageRequest) request = PB_INIT(SEND_MESSAGE_REQUEST);
    PB(Message) message = PB_INIT(MESSAGE), *messages = &message;
    PB(SystemProperties) system = PB_INIT(SYSTEM_PROPERTIES);
    PB(Resource) topic = resource_of(send->message.topic->name);
    Google__Protobuf__Timestamp born = timestamp_of(env_wall_ms(client->workload->env));
    Google__Protobuf__Timestamp due = timestamp_of(send->due_ms);
    char id[BENCH_ID_BYTES + 1], *key = unconst(send->key);

    (void)text_format(id, sizeof(id), "01%s", send->id);
    system.has_tag_case = PB_ENUM(SYSTEM_PROPERTIES__HAS_TAG_TAG);
    system.tag = unconst(send->message.tag);
    system.n_keys = 1;
    system.keys = &key;
    system.message_id = id;
    system.born_host = unconst("bench.example");
    system.born_timestamp = &born;
    system.body_encoding = PB_ENUM(ENCODING__IDENTITY);
    system.queue_id = (int32_t)send->message.queue;
    system.message_type =
        send->due_ms == 0 ? PB_ENUM(MESSAGE_TYPE__NORMAL) : PB_ENUM(MESSAGE_TYPE__DELAY);
    system.delivery_timestamp = send->due_ms == 0 ? NULL : &due;
    message.topic = &topic;
    message.system_properties = &system;
    message.body.data = (uint8_t *)unconst(send->body.base);
    message.body.len = send->body.size_bytes;
    request.n_messages = 1;
    request.messages = &messages;
    submit((struct link *)client->link, &sending, send->message.number, &request.base);
}

/* ---- consuming ------------------------------------------------------------------------------- */

static const PB(Status) * on_acknowledged(UNUSED struct call *call, const void *message)
{
    return ((const PB(AckMessageResponse) *)message)->status;
}

static const struct method acknowledging = { BENCH_SERVICE "AckMessage",
    PB_DESCRIPTOR(ack_message_response), on_acknowledged, NULL, false, false };

static void acknowledge(struct link *link, uint64_t index, const PB(SystemProperties) * system)
{
    PB(AckMessageRequest) request = PB_INIT(ACK_MESSAGE_REQUEST);
    PB(AckMessageEntry) entry = PB_INIT(ACK_MESSAGE_ENTRY), *entries = &entry;
    PB(Resource) group = resource_of(link->client->group->name), topic = topic_of(link, index);

    entry.message_id = system->message_id;
    entry.receipt_handle = system->receipt_handle;
    request.group = &group;
    request.topic = &topic;
    request.n_entries = 1;
    request.entries = &entries;
    submit(link, &acknowledging, index, &request.base);
}

static const PB(Status) * on_postponed(UNUSED struct call *call, const void *message)
{
    return ((const PB(ChangeInvisibleDurationResponse) *)message)->status;
}

static const struct method postponing = { BENCH_SERVICE "ChangeInvisibleDuration",
    PB_DESCRIPTOR(change_invisible_duration_response), on_postponed, NULL, false, false };

static void postpone(struct link *link, uint64_t index, const PB(SystemProperties) * system)
{
    PB(ChangeInvisibleDurationRequest) request = PB_INIT(CHANGE_INVISIBLE_DURATION_REQUEST);
    PB(Resource) group = resource_of(link->client->group->name), topic = topic_of(link, index);
    Google__Protobuf__Duration after = duration_of(link->client->workload->config->retry_after_ms);

    request.group = &group;
    request.topic = &topic;
    request.message_id = system->message_id;
    request.receipt_handle = system->receipt_handle;
    request.invisible_duration = &after;
    submit(link, &postponing, index, &request.base);
}

static const PB(Status) * on_received(struct call *call, const void *message)
{
    const PB(ReceiveMessageResponse) *answer = (const PB(ReceiveMessageResponse) *)message;

    if (answer->content_case == PB_ENUM(RECEIVE_MESSAGE_RESPONSE__CONTENT_STATUS))
        return answer->status;
    if (answer->content_case != PB_ENUM(RECEIVE_MESSAGE_RESPONSE__CONTENT_MESSAGE))
        return NULL;
    const PB(SystemProperties) *system = answer->message->system_properties;
    struct bytes body = bytes_make(answer->message->body.data, answer->message->body.len);
    if (system == NULL || system->has_receipt_handle_case == 0)
        fail(call, -1, BYTES_LITERAL("a message has no receipt handle"));
    else if (workload_on_delivery(call->link->client, body))
        acknowledge(call->link, call->item, system);
    else
        postpone(call->link, call->item, system);
    return NULL;
}

static void receive(struct link *link, uint64_t index);

static void on_receive_end(struct call *call)
{
    ASSERT(call->link->is_polling[call->item]);
    call->link->is_polling[call->item] = false;
    call->link->client->workload->poll_count += !call->link->is_closing;
    if (call->is_good) /* The next tick repeats a poll that has failed. */
        receive(call->link, call->item);
}

static const struct method receiving = { BENCH_SERVICE "ReceiveMessage",
    PB_DESCRIPTOR(receive_message_response), on_received, on_receive_end, true, false };

static void receive(struct link *link, uint64_t index)
{
    struct env *env = link->client->workload->env;

    if (link->is_polling[index] || link->unfinished_count >= UNFINISHED_MAX ||
        !workload_may_poll(link->client))
        return;
    PB(ReceiveMessageRequest) request = PB_INIT(RECEIVE_MESSAGE_REQUEST);
    PB(MessageQueue) queue = PB_INIT(MESSAGE_QUEUE);
    PB(Resource) group = resource_of(link->client->group->name), topic = topic_of(link, index);
    PB(FilterExpression) filter = filter_of(link, index);
    Google__Protobuf__Duration wait = duration_of(POLL_SECONDS * UINT64_C(1000));
    const uint64_t random[] = { env_random(env), env_random(env) };
    char attempt_id[2 * sizeof(random) + 1];

    text_hex(random, sizeof(random), false, attempt_id);
    queue.topic = &topic;
    queue.id = -1;
    request.group = &group;
    request.message_queue = &queue;
    request.filter_expression = &filter;
    request.batch_size = WORKLOAD_BATCH_COUNT;
    request.auto_renew = true;
    request.long_polling_timeout = &wait;
    request.has_attempt_id_case = PB_ENUM(RECEIVE_MESSAGE_REQUEST__HAS_ATTEMPT_ID_ATTEMPT_ID);
    request.attempt_id = attempt_id;
    link->is_polling[index] = true;
    submit(link, &receiving, index, &request.base);
}

static void receive_all(struct link *link)
{
    const struct workload_group *group = link->client->group;

    for (uint32_t i = 0; group != NULL && i < group->subscription_count; i++)
        receive(link, i);
}

/* ---- the session of a consumer --------------------------------------------------------------- */

static const PB(Status) * on_heartbeat(struct call *call, const void *message)
{
    if (!call->link->client->is_ready) {
        receive_all(call->link);
        workload_on_ready(call->link->client);
    }
    return ((const PB(HeartbeatResponse) *)message)->status;
}

static const struct method heartbeat = { BENCH_SERVICE "Heartbeat",
    PB_DESCRIPTOR(heartbeat_response), on_heartbeat, NULL, false, false };

static void send_heartbeat(struct link *link)
{
    PB(HeartbeatRequest) request = PB_INIT(HEARTBEAT_REQUEST);
    PB(Resource) group = resource_of(link->client->group->name);

    request.group = &group;
    request.client_type = PB_ENUM(CLIENT_TYPE__PUSH_CONSUMER);
    submit(link, &heartbeat, 0, &request.base);
}

static const PB(Status) * on_command(struct call *call, const void *message)
{
    const PB(TelemetryCommand) *command = (const PB(TelemetryCommand) *)message;

    if (command->command_case == PB_ENUM(TELEMETRY_COMMAND__COMMAND_SETTINGS) &&
        !call->link->client->is_ready)
        send_heartbeat(call->link);
    return command->status;
}

static const struct method telemetry = { BENCH_SERVICE "Telemetry",
    PB_DESCRIPTOR(telemetry_command), on_command, NULL, true, true };

static void send_settings(struct link *link)
{
    PB(TelemetryCommand) command = PB_INIT(TELEMETRY_COMMAND);
    PB(Settings) settings;
    PB(Subscription) subscription = PB_INIT(SUBSCRIPTION);
    PB(UA) agent = PB_INIT(UA);
    PB(Resource) group = resource_of(link->client->group->name);
    PB(Resource) topics[WORKLOAD_SUBSCRIPTIONS_MAX];
    PB(FilterExpression) filters[WORKLOAD_SUBSCRIPTIONS_MAX];
    PB(SubscriptionEntry) entries[WORKLOAD_SUBSCRIPTIONS_MAX], *list[WORKLOAD_SUBSCRIPTIONS_MAX];
    Google__Protobuf__Duration timeout = duration_of(CALL_MS - POLL_SECONDS * 1000);

    ASSERT(link->client->group->subscription_count <= WORKLOAD_SUBSCRIPTIONS_MAX);
    for (uint32_t i = 0; i < link->client->group->subscription_count; i++) {
        topics[i] = topic_of(link, i);
        filters[i] = filter_of(link, i);
        entries[i] = (PB(SubscriptionEntry))PB_INIT(SUBSCRIPTION_ENTRY);
        entries[i].topic = &topics[i];
        entries[i].expression = &filters[i];
        list[subscription.n_subscriptions++] = &entries[i];
    }
    subscription.group = &group;
    subscription.subscriptions = list;
    agent.language = PB_ENUM(LANGUAGE__JAVA);
    agent.version = unconst("5.0.0");
    apache__rocketmq__v2__settings__init(&settings);
    settings.has_client_type_case = PB_ENUM(SETTINGS__HAS_CLIENT_TYPE_CLIENT_TYPE);
    settings.client_type = PB_ENUM(CLIENT_TYPE__PUSH_CONSUMER);
    settings.request_timeout = &timeout;
    settings.pub_sub_case = PB_ENUM(SETTINGS__PUB_SUB_SUBSCRIPTION);
    settings.subscription = &subscription;
    settings.user_agent = &agent;
    command.command_case = PB_ENUM(TELEMETRY_COMMAND__COMMAND_SETTINGS);
    command.settings = &settings;
    submit(link, &telemetry, 0, &command.base);
}

static void link_tick(struct workload_client *client)
{
    struct link *link = (struct link *)client->link;

    if (client->group != NULL && workload_is_due(client, HEARTBEAT_MS, &link->heartbeat_ms))
        send_heartbeat(link);
    receive_all(link);
    start_waiting(link);
}

/* ---- the connection -------------------------------------------------------------------------- */

static void on_open(UNUSED struct grpc_client *grpc, void *context)
{
    struct link *link = (struct link *)context;

    if (link->client->group == NULL)
        workload_on_ready(link->client);
    else
        send_settings(link);
}

static void on_close(UNUSED struct grpc_client *grpc, enum status reason, void *context)
{
    struct link *link = (struct link *)context;
    struct workload_client *client = link->client;

    while (link->waiting != NULL) {
        struct call *call = link->waiting;

        link->waiting = call->next;
        mem_free(client->workload->env->mem, call);
    }
    arena_deinit(&link->arena);
    mem_free(client->workload->env->mem, link);
    workload_on_closed(client, reason);
}

static void *link_open(struct workload_client *client)
{
    struct env *env = client->workload->env;
    struct link *link = (struct link *)mem_alloc(env->mem, sizeof(*link));
    const struct grpc_client_options options = { .env = env,
        .address = client->workload->address,
        .on_open = on_open,
        .on_close = on_close,
        .context = link };

    link->client = client;
    arena_init(&link->arena, env->mem, ARENA_BYTES);
    link->grpc = grpc_client_open(&options);
    return link;
}

static void link_close(struct workload_client *client)
{
    struct link *link = (struct link *)client->link;

    ASSERT(!link->is_closing);
    link->is_closing = true;
    if (link->unfinished_count == 0)
        grpc_client_close(link->grpc);
}

const struct workload_protocol workload_grpc = { link_open, link_send, link_tick, link_close };
