/* SendMessage: protobuf to record_message, and the result back. compute/broker/produce/produce.h
 * has the steps in between. */
#include <apache/rocketmq/v2/service.pb-c.h>

#include "base/text.h"
#include "compute/broker/produce/delay.h"
#include "compute/broker/request_topic.h"
#include "compute/broker/validate.h"
#include "compute/gateway/grpc/grpc_check.h"
#include "compute/gateway/grpc/grpc_private.h"
#include "net/hmac.h"
#include "net/proto/transaction.h"

#define SECONDS_MAX INT64_C(253402300799) /* of a Timestamp: the end of the year 9999 */
#define SHA1_BYTES  20
#define MD5_BYTES   16

struct send_state {
    struct produce_op send;
    struct record_message messages[];
};

/* ---- the request ----------------------------------------------------------------------------- */

static uint64_t born_time_ms(const Google__Protobuf__Timestamp *time)
{
    if (time == NULL || time->seconds < 0 || time->seconds > INT64_MAX / 1000000 || time->nanos < 0)
        return 0;
    return (uint64_t)time->seconds * 1000u + (uint64_t)time->nanos / 1000000u;
}

/* Rounds up, so that a message is never early. Returns 0 for an invalid time. */
static uint64_t delivery_time_ms(const Google__Protobuf__Timestamp *time)
{
    if (time == NULL || time->seconds < 0 || time->seconds > SECONDS_MAX || time->nanos < 0 ||
        time->nanos > 999999999)
        return 0;
    return u64_max(
        1, (uint64_t)time->seconds * 1000u + ((uint64_t)time->nanos + 999999u) / 1000000u);
}

/* Clients do not always name the type, so it follows from the properties. */
static uint8_t type_of(const PB(SystemProperties) * system)
{
    if (system->message_type == PB_ENUM(MESSAGE_TYPE__TRANSACTION))
        return META_TOPIC_TRANSACTION;
    if (system->delivery_timestamp != NULL)
        return META_TOPIC_DELAY;
    if (system->has_message_group_case != 0 && system->message_group[0] != 0)
        return META_TOPIC_FIFO;
    if (system->has_priority_case != 0)
        return META_TOPIC_PRIORITY;
    if (system->has_lite_topic_case != 0 && system->lite_topic[0] != 0)
        return META_TOPIC_LITE;
    return META_TOPIC_NORMAL;
}

static bool decode_lists(const PB(Message) * from, const PB(SystemProperties) * system,
    struct arena *arena, struct record_message *to)
{
    size_t size_bytes = system->n_keys * sizeof(struct bytes) +
                        from->n_user_properties * sizeof(struct record_property);

    if (size_bytes == 0)
        return true;
    struct bytes *keys = (struct bytes *)arena_alloc(arena, size_bytes);
    if (keys == NULL)
        return false;
    struct record_property *properties = (struct record_property *)(keys + system->n_keys);
    for (size_t i = 0; i < system->n_keys; i++)
        keys[i] = bytes_from_text(system->keys[i]);
    for (size_t i = 0; i < from->n_user_properties; i++)
        properties[i] = (struct record_property){ bytes_from_text(from->user_properties[i]->key),
            bytes_from_text(from->user_properties[i]->value) };
    to->keys = keys;
    to->key_count = (uint32_t)system->n_keys;
    to->properties = properties;
    to->property_count = (uint32_t)from->n_user_properties;
    return true;
}

/* The official clients send no digest. CRC32 is not checked, because it has three spellings. */
static bool check_digest(const PB(Digest) * digest, struct bytes body, struct refusal *out)
{
    uint8_t theirs[SHA1_BYTES], ours[SHA1_BYTES];
    size_t digest_bytes = SHA1_BYTES;

    if (digest == NULL || digest->checksum[0] == 0)
        return true;
    if (digest->type == PB_ENUM(DIGEST_TYPE__MD5)) {
        digest_bytes = MD5_BYTES;
        hmac_md5(body, ours);
    } else if (digest->type == PB_ENUM(DIGEST_TYPE__SHA1)) {
        hmac_sha1(body, ours);
    } else {
        return true;
    }
    if (text_parse_hex(bytes_from_text(digest->checksum), theirs, digest_bytes) != STATUS_OK ||
        memcmp(ours, theirs, digest_bytes) != 0)
        return refusal_set(out, CODE_MESSAGE_CORRUPTED, "the body does not match its digest");
    return true;
}

static bool decode_message(
    const PB(Message) * from, struct arena *arena, struct record_message *to, struct refusal *out)
{
    static const PB(SystemProperties) absent = PB_INIT(SYSTEM_PROPERTIES);
    const PB(SystemProperties) *system =
        from->system_properties != NULL ? from->system_properties : &absent;
    uint64_t check_delay_ms = grpc_duration_ms(system->orphaned_transaction_recovery_duration);

    *to = (struct record_message){
        .message_id = bytes_from_text(system->message_id),
        .body = bytes_make(from->body.data, from->body.len),
        .born_host = bytes_from_text(system->born_host),
        .born_time_ms = born_time_ms(system->born_timestamp),
        .body_encoding = system->body_encoding == PB_ENUM(ENCODING__GZIP)
                             ? PB_ENUM(ENCODING__GZIP)
                             : PB_ENUM(ENCODING__IDENTITY),
        .message_type = type_of(system),
        .has_tag = system->has_tag_case != 0,
        .has_trace_context = system->has_trace_context_case != 0,
        .has_message_group = system->has_message_group_case != 0,
    };
    if (to->has_tag)
        to->tag = bytes_from_text(system->tag);
    if (to->has_trace_context)
        to->trace_context = bytes_from_text(system->trace_context);
    if (to->has_message_group)
        to->message_group = bytes_from_text(system->message_group);
    if (to->message_type == META_TOPIC_LITE)
        to->lite_topic = bytes_from_text(system->lite_topic);
    if (to->message_type == META_TOPIC_DELAY)
        to->delivery_time_ms = delivery_time_ms(system->delivery_timestamp);
    if (to->message_type == META_TOPIC_TRANSACTION)
        to->delivery_time_ms = check_delay_ms;
    to->has_priority = to->message_type == META_TOPIC_PRIORITY;
    if (to->has_priority)
        to->priority = (uint32_t)system->priority;
    if (!decode_lists(from, system, arena, to))
        return refusal_set(out, CODE_TOO_MANY_REQUESTS, "out of memory for this request");
    return validate_message(to, check_delay_ms, out) &&
           check_digest(system->body_digest, to->body, out);
}

/* It also gives the topic's name, so that a send measures that text only once. */
static bool decode_send(const PB(SendMessageRequest) * request, struct arena *arena,
    struct record_message *messages, struct bytes *name, struct refusal *out)
{
    if (!validate_batch(request->n_messages, out))
        return false;
    const PB(Resource) *topic = request->messages[0]->topic;
    *name = GRPC_NAME(topic);
    if (!validate_send_topic(*name, out))
        return false;
    for (size_t i = 0; i < request->n_messages; i++) {
        const PB(Resource) *own = request->messages[i]->topic;

        if (i > 0 && (own == NULL || strcmp(own->name, topic->name) != 0 ||
                         strcmp(own->resource_namespace, topic->resource_namespace) != 0))
            return refusal_set(out, CODE_MESSAGE_CORRUPTED,
                "the messages of one request must be of one topic (topic in message is not same)");
        if (!decode_message(request->messages[i], arena, &messages[i], out))
            return false;
    }
    return true;
}

bool grpc_send_decode(const PB(SendMessageRequest) * request, struct arena *arena,
    struct record_message *messages, struct refusal *out)
{
    struct bytes name;

    return decode_send(request, arena, messages, &name, out);
}

/* ---- the answer ------------------------------------------------------------------------------ */

static bool add_recall_handles(
    struct grpc_op *op, const struct produce_op *send, PB(SendResultEntry) * entries)
{
    char *handles =
        (char *)request_alloc(&op->base, (size_t)send->message_count * RECALL_TEXT_BYTES);

    for (uint32_t i = 0; i < send->message_count && handles != NULL; i++) {
        if ((send->offsets[i] & SHARD_TIMER_BIT) != 0) /* a waiting message has no offset yet */
            entries[i].offset = 0;
        entries[i].recall_handle = handles + (size_t)i * RECALL_TEXT_BYTES;
        delay_make_handle(send, i, entries[i].recall_handle);
    }
    return handles != NULL;
}

static void answer(struct grpc_op *op, const struct produce_op *send)
{
    const struct record_message *first = &send->messages[0];
    PB(Status) ok = grpc_op_status(CODE_OK, "OK");
    PB(SendMessageResponse) response = PB_INIT(SEND_MESSAGE_RESPONSE);
    PB(SendResultEntry) entries[SEND_MESSAGES_MAX], *list[SEND_MESSAGES_MAX];
    char transaction_id[TRANSACTION_ID_TEXT_BYTES];

    for (uint32_t i = 0; i < send->message_count; i++) {
        entries[i] = (PB(SendResultEntry))PB_INIT(SEND_RESULT_ENTRY);
        entries[i].status = &ok;
        /* The id points into the request, where it is terminated. */
        entries[i].message_id = (char *)(uintptr_t)send->messages[i].message_id.base;
        entries[i].offset = (int64_t)send->offsets[i];
        list[i] = &entries[i];
        if (sdk_has(&op->base.sdk, SDK_REUSES_MESSAGE_IDS))
            grpc_repeat_succeeded(op, send->messages[i].message_id);
    }
    if (first->message_type == META_TOPIC_TRANSACTION) {
        grpc_op_protect(op, op->base.begun_ns + TENANT_HOLDING_MS * UINT64_C(1000000));
        transaction_id_format(&(struct transaction_id){ send->topic, send->queue, send->offsets[0],
                                  transaction_tag(first->message_id) },
            transaction_id);
        entries[0].transaction_id = transaction_id;
    } else if (first->delivery_time_ms != 0 && !add_recall_handles(op, send, entries)) {
        return;
    }
    response.status = &ok;
    response.n_entries = send->message_count;
    response.entries = list;
    grpc_op_answer(op, &response.base);
}

/* ---- the method ------------------------------------------------------------------------------ */

static void on_sent(struct produce_op *send)
{
    struct grpc_op *op = (struct grpc_op *)send->context;
    const struct record_message *first = &CONTAINER_OF(send, struct send_state, send)->messages[0];

    prefetch(op, sizeof(*op));
    prefetch(first->message_id.base, first->message_id.size_bytes);
    if (op->call != NULL)
        grpc_call_prefetch(op->call);
    if (produce_finish(&op->base, send))
        answer(op, send);
}

static void on_topic(struct request *base, const struct view_topic *topic)
{
    struct produce_op *send = &((struct send_state *)base->state)->send;

    send->follows_routes =
        cluster_view_is_elastic(base->broker->view) && grpc_route_is_followed(grpc_op_of(base));
    produce_start(base, send, topic);
}

static void run(struct grpc_op *op)
{
    const PB(SendMessageRequest) *request = (const PB(SendMessageRequest) *)op->request;
    uint32_t count = (uint32_t)u64_min(request->n_messages, SEND_MESSAGES_MAX);
    struct send_state *state = (struct send_state *)request_alloc(
        &op->base, sizeof(*state) + count * sizeof(state->messages[0]));
    struct refusal refusal;
    struct bytes topic;

    if (state == NULL)
        return;
    if (!decode_send(request, &op->base.arena, state->messages, &topic, &refusal)) {
        grpc_op_refuse(op, &refusal);
        return;
    }
    if (!request_may(&op->base, ACCESS_PUB, ACCESS_TOPIC, topic))
        return;
    for (uint32_t i = 0; i < count; i++) {
        struct record_message *message = &state->messages[i];

        if (message->born_host.size_bytes == 0) /* a copy, since the connection may close first */
            message->born_host =
                arena_copy(&op->base.arena, bytes_from_text(grpc_call_peer(op->call)));
        produce_stamp(&op->base, message);
        if (!sdk_has(&op->base.sdk, SDK_REUSES_MESSAGE_IDS) || message->client == 0)
            continue;
        uint32_t number = grpc_repeat_begin(op, message->message_id);
        message->client += number;
        if (i == 0)
            state->send.repeat_number = number;
    }
    state->send.messages = state->messages;
    state->send.message_count = count;
    state->send.done = on_sent;
    state->send.context = op;
    op->base.state = state;
    request_use_topic(&op->base, topic, on_topic);
}

static void cancel(struct request *base)
{
    if (base->state != NULL)
        produce_cancel(&((struct send_state *)base->state)->send);
}

const struct grpc_op_rpc grpc_send_rpc = {
    .request = PB_DESCRIPTOR(send_message_request), .run = run, .cancel = cancel
};
