/* SendMessage: checked, its topic found, its types compared, then handed to produce. The answer has
 * one entry for each message, in order. */
#include <apache/rocketmq/v2/service.pb-c.h>

#include "base/assert.h"
#include "base/checksum.h"
#include "compute/gateway/grpc_check.h"
#include "compute/gateway/grpc_private.h"
#include "compute/produce.h"
#include "compute/renewal.h"
#include "compute/metering.h"

#define SEND_AGAIN_SLOTS 8192
#define SEND_AGAIN_MS    1000

/* What a C++ client sent last, by message id. */
struct send_again {
    uint64_t key, connection;
    uint32_t number;    /* how many times it was sent on purpose before */
    bool has_succeeded; /* and the client knows */
};

struct send_state {
    const PB(SendMessageRequest) * request;
    struct produce produce;
    struct record_message *messages;
};

/* ---- one message, sent on purpose again ------------------------------------------------------ */

/* A message object of C++ has one id for ever. An application that sends it a second time looks
 * like a client that repeats a send whose answer it did not get, and its message would be swallowed
 * as a resend. It is none if the first answer was an OK, a second or more before the client would
 * have given up, and the connection still stands. The shards tell messages apart by id and client:
 * each time on purpose counts as another client. What a slot forgot is taken for a resend. */
static struct send_again *send_again_slot(struct grpc_op *op, const char *message_id, uint64_t *key)
{
    struct grpc_gateway *gateway = op->gateway;

    *key = checksum_xxh3_seeded(bytes_from_text(message_id),
        renewal_client(op->grant.instance, bytes_from_text(op->client_id)));
    if (gateway->again == NULL)
        gateway->again = (struct send_again *)mem_alloc(
            gateway->env->mem, SEND_AGAIN_SLOTS * sizeof(*gateway->again));
    return &gateway->again[*key % SEND_AGAIN_SLOTS];
}

static uint32_t send_again_begin(struct grpc_op *op, const char *message_id)
{
    const struct view_instance *instance =
        cluster_view_instance(op->node->view, op->grant.instance);
    uint64_t key;

    /* A proxy may repeat it on a connection of its own that stands. */
    if (instance == NULL || instance->route == META_ROUTE_ACCESS_POINT)
        return 0;
    struct send_again *slot = send_again_slot(op, message_id, &key);
    if (slot->key != key)
        *slot = (struct send_again){ .key = key };
    else if (slot->has_succeeded && slot->connection == grpc_call_connection(op->call))
        slot->number++;
    slot->has_succeeded = false;
    return slot->number;
}

static void send_again_succeeded(struct grpc_op *op, const char *message_id)
{
    uint64_t key, now_ns = env_now_ns(op->gateway->env), deadline_ns = op->call->deadline_ns;
    struct send_again *slot = send_again_slot(op, message_id, &key);

    if (slot->key != key)
        return;
    slot->connection = grpc_call_connection(op->call);
    slot->has_succeeded =
        deadline_ns == 0 || now_ns + SEND_AGAIN_MS * UINT64_C(1000000) <= deadline_ns;
}

/* ---- the request ----------------------------------------------------------------------------- */

static struct bytes send_text(const char *text)
{
    return bytes_from_text(text);
}

static uint64_t send_time_ms(const Google__Protobuf__Timestamp *time)
{
    if (time == NULL || time->seconds < 0 || time->seconds > INT64_MAX / 1000000 || time->nanos < 0)
        return 0;
    return (uint64_t)time->seconds * 1000u + (uint64_t)time->nanos / 1000000u;
}

/* Keys and properties as slices; false: out of memory, refused. */
static bool send_fill_lists(struct grpc_op *op, const PB(Message) * from, struct record_message *to)
{
    const PB(SystemProperties) *system = from->system_properties;

    if (system->n_keys > 0) {
        struct bytes *keys =
            (struct bytes *)grpc_op_alloc(op, system->n_keys * sizeof(struct bytes));

        if (keys == NULL)
            return false;
        for (size_t i = 0; i < system->n_keys; i++)
            keys[i] = send_text(system->keys[i]);
        to->keys = keys;
        to->key_count = (uint32_t)system->n_keys;
    }
    if (from->n_user_properties > 0) {
        struct record_property *properties = (struct record_property *)grpc_op_alloc(
            op, from->n_user_properties * sizeof(struct record_property));

        if (properties == NULL)
            return false;
        for (size_t i = 0; i < from->n_user_properties; i++)
            properties[i] = (struct record_property){ send_text(from->user_properties[i]->key),
                send_text(from->user_properties[i]->value) };
        to->properties = properties;
        to->property_count = (uint32_t)from->n_user_properties;
    }
    return true;
}

static bool send_fill(struct grpc_op *op, const PB(Message) * from, struct record_message *to)
{
    const PB(SystemProperties) *system = from->system_properties;

    *to = (struct record_message){
        .message_id = send_text(system->message_id),
        .body = bytes_make(from->body.data, from->body.len),
        .born_host =
            send_text(system->born_host[0] != 0 ? system->born_host : grpc_call_peer(op->call)),
        .born_time_ms = send_time_ms(system->born_timestamp),
        .body_encoding = system->body_encoding == PB_ENUM(ENCODING__GZIP)
                             ? PB_ENUM(ENCODING__GZIP)
                             : PB_ENUM(ENCODING__IDENTITY),
        .message_type = (uint8_t)grpc_check_message_type(from),
        .has_tag = system->has_tag_case != 0,
        .has_trace_context = system->has_trace_context_case != 0,
        .has_message_group = system->has_message_group_case != 0,
    };
    if (system->born_host[0] == 0) /* the peer's name lives no longer than its connection */
        to->born_host = bytes_from_text(grpc_op_text(op, to->born_host));
    if (*cluster_view_format(op->node->view) >= 2)
        to->client =
            BUG(op->node->env, client_not_in_key)
                ? 1
                : renewal_client(op->grant.instance, bytes_from_text(op->client_id)) +
                      (op->language == CLIENT_CPP ? send_again_begin(op, system->message_id) : 0);
    if (to->born_time_ms == 0)
        to->born_time_ms = cluster_view_time_ms(op->node->view);
    if (to->has_tag)
        to->tag = send_text(system->tag);
    if (to->has_trace_context)
        to->trace_context = send_text(system->trace_context);
    if (to->has_message_group)
        to->message_group = send_text(system->message_group);
    return send_fill_lists(op, from, to);
}

static void send_count(struct grpc_op *op, const struct produce *produce)
{
    struct compute_metrics *metrics = &op->node->metrics;

    metrics->send_count++;
    metrics_histogram_add(&metrics->send_ns, env_turn_ns(op->gateway->env) - op->begun_ns);
    if (produce->status != STATUS_OK) {
        metrics->send_failed_count++;
        return;
    }
    metrics->send_message_count += produce->message_count;
    metering_sent(op->node->metering, produce->topic, produce->messages, produce->message_count);
}

static void send_answer(struct grpc_op *op, const struct send_state *state)
{
    uint32_t count = state->produce.message_count;
    PB(Status) ok = PB_INIT(STATUS);
    PB(SendMessageResponse) answer = PB_INIT(SEND_MESSAGE_RESPONSE);
    PB(SendResultEntry) *entries =
        (PB(SendResultEntry) *)grpc_op_alloc(op, count * sizeof(*entries));
    PB(SendResultEntry) **list = (PB(SendResultEntry) **)grpc_op_alloc(op, count * sizeof(*list));

    if (entries == NULL || list == NULL)
        return;
    ok.code = PB_ENUM(CODE__OK);
    ok.message = (char *)(uintptr_t) "OK";
    for (uint32_t i = 0; i < count; i++) {
        entries[i] = (PB(SendResultEntry))PB_INIT(SEND_RESULT_ENTRY);
        entries[i].status = &ok;
        entries[i].message_id = state->request->messages[i]->system_properties->message_id;
        entries[i].offset = (int64_t)state->produce.offsets[i];
        list[i] = &entries[i];
        if (op->language == CLIENT_CPP)
            send_again_succeeded(op, entries[i].message_id);
    }
    answer.status = &ok;
    answer.n_entries = count;
    answer.entries = list;
    grpc_op_answer(op, &answer.base);
}

static void send_on_produced(struct produce *produce)
{
    struct grpc_op *op = (struct grpc_op *)produce->context;
    struct send_state *state = (struct send_state *)op->state;

    send_count(op, produce);
    if (!grpc_op_resume(op))
        return;
    if (produce->status == STATUS_OK)
        send_answer(op, state);
    else if (produce->status == STATUS_THROTTLED)
        grpc_throttled_refuse(op, produce->topic, &produce->throttled);
    else if (produce->status == STATUS_FULL && produce->is_instance_full)
        grpc_throttled_refuse_full(op);
    else
        grpc_op_fail(op, produce->status, ANSWER_SEND);
}

/* Types are compared with the topic's; what is not built is said in words. */
static bool send_check_types(
    struct grpc_op *op, const struct send_state *state, const struct view_topic *topic)
{
    for (size_t i = 0; i < state->request->n_messages; i++) {
        int type = state->messages[i].message_type;

        if (type != topic->type) {
            grpc_op_refuse_with(op, CODE_MESSAGE_PROPERTY_CONFLICT_WITH_TYPE,
                "the message is of type %s, topic \"%s\" takes %s",
                grpc_check_message_type_name(type), topic->name,
                grpc_check_message_type_name(topic->type));
            return false;
        }
    }
    if (topic->type != META_TOPIC_NORMAL) {
        grpc_op_refuse_with(op, CODE_UNSUPPORTED,
            "%s messages are not built yet: this server takes NORMAL messages",
            grpc_check_message_type_name(topic->type));
        return false;
    }
    return true;
}

static void send_on_topic(struct grpc_op *op, const struct view_topic *topic)
{
    struct send_state *state = (struct send_state *)op->state;

    if (access_authorize(op->node->access, &op->grant, ACCESS_PUBLISH, topic, NULL) != STATUS_OK) {
        grpc_op_refuse_with(
            op, CODE_FORBIDDEN, "no writable queue: topic \"%s\" may not be written", topic->name);
        return;
    }
    if (!send_check_types(op, state, topic))
        return;
    state->produce = (struct produce){ .instance = op->grant.instance,
        .topic = topic->id,
        .messages = state->messages,
        .message_count = (uint32_t)state->request->n_messages,
        .deadline_ns = op->until_ns,
        .follows_routes = cluster_view_is_elastic(op->node->view) && grpc_route_is_followed(op),
        .done = send_on_produced,
        .context = op };
    grpc_op_hold(op);
    produce_submit(op->node, &state->produce);
}

static void send_run(struct grpc_op *op)
{
    const PB(SendMessageRequest) *request = (const PB(SendMessageRequest) *)op->request;
    struct send_state *state = (struct send_state *)grpc_op_alloc(op, sizeof(*state));
    struct refusal refusal;

    if (state == NULL)
        return;
    if (!grpc_check_message_send(request, &refusal)) {
        grpc_op_refuse(op, &refusal);
        return;
    }
    state->request = request;
    state->messages =
        (struct record_message *)grpc_op_alloc(op, request->n_messages * sizeof(*state->messages));
    if (state->messages == NULL)
        return;
    for (size_t i = 0; i < request->n_messages; i++) {
        if (!send_fill(op, request->messages[i], &state->messages[i]))
            return;
    }
    op->state = state;
    grpc_op_topic(op, bytes_from_text(request->messages[0]->topic->name), send_on_topic);
}

/* The client went away: what is only held is not stored behind its back. */
static void send_cancel(struct grpc_op *op)
{
    struct send_state *state = (struct send_state *)op->state;

    if (state != NULL && state->produce.done != NULL)
        produce_cancel(&state->produce);
}

static const struct grpc_op_rpc send_rpc = { PB_DESCRIPTOR(send_message_request), send_run,
    send_cancel, NULL, false };

void grpc_send_on_message(struct grpc_call *call, struct bytes message, void *context)
{
    grpc_op_begin((struct grpc_gateway *)context, call, message, &send_rpc);
}
