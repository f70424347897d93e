/* The sends of classic producers: 10, 310 and 320. A send has one message or a batch, and names its
 * queue. That queue is binding, because an ordered send looks like any other. */
#include "compute/gateway/remoting/remoting_send.h"

#include "base/prefetch.h"
#include "base/text.h"
#include "compute/broker/request_topic.h"
#include "compute/broker/validate.h"
#include "compute/gateway/remoting/buffer/remoting_buffer.h"
#include "compute/gateway/remoting/remoting_forward.h"
#include "compute/gateway/remoting/remoting_recall.h"
#include "compute/gateway/remoting/remoting_route.h"
#include "compute/gateway/remoting/transaction/remoting_transaction.h"

#define NEW_QUEUES_DEFAULT 4

/* ---- decoding -------------------------------------------------------------------------------- */

void remoting_send_fields(
    const struct remoting_frame *frame, struct bytes out[REMOTING_SEND_FIELD_COUNT])
{
    static const char *const long_keys[REMOTING_SEND_FIELD_COUNT] = { "producerGroup", "topic",
        "defaultTopic", "defaultTopicQueueNums", "queueId", "sysFlag", "bornTimestamp", "flag",
        "properties", "reconsumeTimes", "unitMode", "maxReconsumeTimes", "batch" };

    for (unsigned i = 0; i < REMOTING_SEND_FIELD_COUNT; i++)
        out[i] = BYTES_NONE;
    for (uint32_t i = 0; i < frame->field_count; i++) {
        struct bytes key = frame->fields[i].key;

        if (key.size_bytes == 1 && key.base[0] >= 'a' &&
            key.base[0] < 'a' + REMOTING_SEND_FIELD_COUNT)
            out[key.base[0] - 'a'] = frame->fields[i].value;
    }
    if (out[REMOTING_SEND_TOPIC].size_bytes > 0)
        return;
    for (unsigned i = 0; i < REMOTING_SEND_FIELD_COUNT; i++)
        out[i] = remoting_frame_field(frame, long_keys[i]);
}

int64_t remoting_send_number(
    const struct remoting_send *send, enum remoting_send_field field, int64_t fallback)
{
    int64_t number;

    return remoting_parse_i64(send->fields[field], &number) ? number : fallback;
}

void remoting_send_stamp(struct remoting_op *op, struct record_message *message)
{
    struct remoting_peer *peer = op->origin;

    if (++peer->serial == 0)
        peer->serial = 1;
    message->client = peer->id;
    message->classic.serial = BUG(op->remoting->env, classic_taken_for_resend) ? 1 : peer->serial;
}

/* Consumers and searches need an id, and some clients send none. It has the shape of Java's ids,
 * whose first half tools read as an address to dial, so that is this node's. */
static bool give_id(struct remoting_op *op, struct record_message *message)
{
    char *id = (char *)request_alloc(&op->base, REMOTING_ID_BYTES);

    if (id == NULL)
        return false;
    remoting_message_id(remoting_store_host(op->origin),
        (int64_t)((message->client + message->classic.serial) | UINT64_C(1) << 63), id);
    message->message_id = bytes_make(id, REMOTING_ID_BYTES - 1);
    return true;
}

/* `message` has what all messages of the send share. */
static bool decode_message(const struct remoting_send *send, const struct remoting_element *element,
    uint64_t now_ms, struct record_message *message)
{
    struct remoting_op *op = send->op;
    const struct remoting_reading reading = { now_ms, remoting_op_delay_levels(op),
        send->fields[REMOTING_SEND_TOPIC], send->fields[REMOTING_SEND_PRODUCER_GROUP] };
    struct refusal refusal;

    if (!remoting_message_read_properties(
            element->properties, &reading, &op->base.arena, message, &refusal)) {
        request_refuse(&op->base, &refusal);
        return false;
    }
    message->body = element->body;
    message->classic.flag = element->flag;
    remoting_send_stamp(op, message);
    return message->message_id.size_bytes > 0 || give_id(op, message);
}

static bool count_batch(struct remoting_op *op, uint32_t *out)
{
    struct reader in = { op->frame.body };
    struct remoting_element element;
    enum status status;

    for (*out = 0; (status = remoting_batch_next(&in, &element)) == STATUS_OK;)
        ++*out;
    if (status != STATUS_END || *out == 0)
        return remoting_op_refuse(op, REMOTING_MESSAGE_ILLEGAL,
            "the batch is malformed at message %u; nothing was stored", *out + 1);
    if (*out > SEND_BATCH_MESSAGES_MAX)
        return remoting_op_refuse(op, REMOTING_MESSAGE_ILLEGAL,
            "the batch has %u messages, the limit is %u", *out, SEND_BATCH_MESSAGES_MAX);
    return remoting_op_reserve(op, *out * sizeof(struct record_message));
}

static bool decode_batch(
    struct remoting_send *send, const struct record_message *shared, uint64_t now_ms)
{
    struct remoting_op *op = send->op;
    struct reader in = { op->frame.body };
    struct remoting_element element;

    for (uint32_t i = 0; remoting_batch_next(&in, &element) == STATUS_OK; i++) {
        struct record_message *message = &send->messages[i];

        *message = *shared;
        if (!decode_message(send, &element, now_ms, message))
            return false;
        /* A received message still has the level for which it has waited. */
        if (message->message_type == META_TOPIC_DELAY &&
            remoting_property_find(element.properties, "REAL_TOPIC").size_bytes > 0) {
            message->delivery_time_ms = 0;
            remoting_message_set_type(message);
        }
        if (message->message_type == META_TOPIC_DELAY ||
            message->message_type == META_TOPIC_TRANSACTION)
            return remoting_op_refuse(op, REMOTING_MESSAGE_ILLEGAL,
                "message %u of the batch is delayed or transactional: send it on its own", i + 1);
    }
    return true;
}

/* Sets `messages`, and their count in `produce`. */
static bool decode(struct remoting_send *send)
{
    struct remoting_op *op = send->op;
    bool is_batch = remoting_parse_bool(send->fields[REMOTING_SEND_IS_BATCH]);
    uint64_t now_ms = cluster_view_time_ms(op->base.broker->view);
    int64_t born_ms = remoting_send_number(send, REMOTING_SEND_BORN_TIME, 0);
    int64_t reconsume_count = remoting_send_number(send, REMOTING_SEND_RECONSUME_COUNT, 0);
    struct record_message shared = { .born_time_ms = born_ms > 0 ? (uint64_t)born_ms : now_ms,
        .born_host = bytes_from_text(op->origin->address),
        .classic.reconsume_count =
            reconsume_count < 0 ? 0 : (uint32_t)u64_min((uint64_t)reconsume_count, INT32_MAX) };
    uint32_t count = 1;

    if (op->frame.body.size_bytes > BODY_BYTES_MAX)
        return remoting_op_refuse(op, REMOTING_MESSAGE_ILLEGAL,
            "the body has %zu bytes, the limit is %u", op->frame.body.size_bytes, BODY_BYTES_MAX);
    if (!remoting_message_read_codec(
            (uint32_t)remoting_send_number(send, REMOTING_SEND_SYS_FLAG, 0), &shared))
        return remoting_op_refuse(op, REMOTING_MESSAGE_ILLEGAL,
            "the body's compression is not known: use zlib, lz4 or zstd");
    if (is_batch && !count_batch(op, &count))
        return false;
    send->messages = (struct record_message *)request_alloc(&op->base, count * sizeof(shared));
    if (send->messages == NULL)
        return false;
    send->produce.messages = send->messages;
    send->produce.message_count = count;
    if (is_batch)
        return decode_batch(send, &shared, now_ms);
    const struct remoting_element element = { .body = op->frame.body,
        .flag = (uint32_t)remoting_send_number(send, REMOTING_SEND_FLAG, 0),
        .properties = send->fields[REMOTING_SEND_PROPERTIES] };
    send->messages[0] = shared;
    return decode_message(send, &element, now_ms, &send->messages[0]);
}

/* ---- answering ------------------------------------------------------------------------------- */

/* The stored id is another one if the producer's is too long. */
static struct bytes transaction_id(const struct remoting_send *send)
{
    struct bytes id = remoting_property_find(send->fields[REMOTING_SEND_PROPERTIES], "UNIQ_KEY");

    return id.size_bytes > 0 ? id : send->messages[0].message_id;
}

/* Writes the ids of all messages, separated by commas. A delayed message has no place yet, so its
 * id finds nothing. */
static struct bytes write_ids(const struct remoting_send *send, char *out)
{
    const struct produce_op *produce = &send->produce;
    struct remoting_host host = remoting_store_host(send->op->origin);
    bool is_half = send->messages[0].message_type == META_TOPIC_TRANSACTION;
    if (is_half)
        remoting_op_protect(send->op, TENANT_HOLDING_MS);
    bool is_timer = (produce->first_offset & SHARD_TIMER_BIT) != 0;
    struct remoting_place place =
        remoting_place_of(is_half ? topic_half(produce->topic) : produce->topic,
            is_timer ? 0 : send->number, produce->queue, produce->first_offset);

    for (uint32_t i = 0; i < produce->message_count; i++, place.offset++) {
        char *id = out + (size_t)i * REMOTING_ID_BYTES;

        remoting_message_id(host, remoting_place_encode(&place), id);
        id[REMOTING_ID_BYTES - 1] = ',';
    }
    return bytes_make(out, (size_t)produce->message_count * REMOTING_ID_BYTES - 1);
}

void remoting_send_answer(struct remoting_send *send)
{
    const struct produce_op *produce = &send->produce;
    struct mem *mem = send->op->remoting->env->mem;
    char one_id[REMOTING_ID_BYTES], handle[REMOTING_RECALL_BYTES];
    char *ids = produce->message_count == 1
                    ? one_id
                    : (char *)mem_alloc(mem, (size_t)produce->message_count * REMOTING_ID_BYTES);
    struct remoting_out answer;

    remoting_out_init(&answer, REMOTING_SUCCESS);
    remoting_out_put(&answer, "msgId", write_ids(send, ids));
    remoting_out_put_number(&answer, "queueId", produce->queue);
    remoting_out_put_number(
        &answer, "queueOffset", (int64_t)(produce->first_offset & ~SHARD_TIMER_BIT));
    if (send->messages[0].message_type == META_TOPIC_TRANSACTION)
        remoting_out_put(&answer, "transactionId", transaction_id(send));
    if (send->messages[0].message_type == META_TOPIC_DELAY) {
        remoting_recall_handle(produce, handle);
        remoting_out_put(&answer, "recallHandle", bytes_from_text(handle));
    }
    remoting_out_put(&answer, "MSG_REGION", BYTES_LITERAL(REMOTING_REGION));
    remoting_out_put(&answer, "TRACE_ON", BYTES_LITERAL("true"));
    remoting_op_answer(send->op, &answer);
    if (ids != one_id)
        mem_free(mem, ids);
}

/* ---- sending --------------------------------------------------------------------------------- */

void remoting_send_fit_format(struct remoting_send *send)
{
    if (broker_has_format(send->op->base.broker, FORMAT_SETTINGS))
        return;
    for (uint32_t i = 0; i < send->produce.message_count; i++)
        remoting_message_unmark(&send->messages[i], &send->op->base.arena);
}

void remoting_send_finish(struct remoting_send *send)
{
    const struct produce_op *produce = &send->produce;

    /* Clients do not retry this code, which is right: every node would refuse the send. */
    if (produce->status == STATUS_THROTTLED || produce->status == STATUS_IN_USE ||
        (produce->status == STATUS_FULL && produce->is_instance_full))
        send->op->refusal_code = REMOTING_FLOW_CONTROL;
    if (produce_finish(&send->op->base, produce))
        remoting_send_answer(send);
}

static void on_produced(struct produce_op *produce)
{
    struct remoting_send *send = CONTAINER_OF(produce, struct remoting_send, produce);

    /* With many sends in flight, the op has left the cache while the shard wrote its message. */
    prefetch(
        (const uint8_t *)send->op - PREFETCH_LINE_BYTES, sizeof(*send->op) + PREFETCH_LINE_BYTES);
    if (produce->status == STATUS_OK || !remoting_buffer_adopt(send))
        remoting_send_finish(send);
}

static void on_cancel(struct remoting_op *op)
{
    produce_cancel(&((struct remoting_send *)op->context)->produce);
}

/* A negative id leaves the choice to the node. */
static bool read_queue(const struct remoting_send *send, int64_t *out)
{
    *out = -1;
    return send->fields[REMOTING_SEND_QUEUE].size_bytes == 0 ||
           remoting_parse_i64(send->fields[REMOTING_SEND_QUEUE], out) ||
           remoting_op_refuse(send->op, REMOTING_INVALID_PARAMETER,
               "the queue id is not a number; nothing was stored");
}

/* Java consumers get a message's transaction id only if it has TRAN_MSG. */
static void begin_transaction(struct remoting_send *send)
{
    const struct record_property marks[] = { { BYTES_LITERAL("TRAN_MSG"), BYTES_LITERAL("true") },
        { BYTES_LITERAL("__transactionId__"), transaction_id(send) } };

    remoting_message_amend(&send->messages[0], &send->op->base.arena, marks, ARRAY_COUNT(marks));
    remoting_checks_note_sender(send->op->origin, send->messages[0].classic.producer_group);
}

static void on_topic(struct request *request, const struct view_topic *topic)
{
    struct remoting_op *op = remoting_op_of(request);
    struct remoting_send *send = (struct remoting_send *)op->context;
    int64_t queue;

    if (!read_queue(send, &queue))
        return;
    if (queue >= topic->queue_count) {
        if (request_confirm_strictly(request))
            return;
        remoting_op_refuse(op, REMOTING_INVALID_PARAMETER,
            "topic \"%s\" has %u queue%s, so it has no queue %lld; nothing was stored", topic->name,
            topic->queue_count, topic->queue_count == 1 ? "" : "s", (long long)queue);
        return;
    }
    if (topic->number == 0 && send->messages[0].message_type == META_TOPIC_TRANSACTION) {
        remoting_op_refuse(op, REMOTING_SERVICE_NOT_AVAILABLE,
            "topic \"%s\" has no number yet, so a transaction in it could not be ended; an "
            "instance has numbers for 16,383 topics",
            topic->name);
        return;
    }
    /* A message that a consumer has received as a retry may be sent again as a new one. */
    for (uint32_t i = 0; i < send->produce.message_count; i++)
        send->messages[i].origin_topic = BYTES_NONE;
    if (send->messages[0].message_type == META_TOPIC_TRANSACTION)
        begin_transaction(send);
    if (op->origin->client == NULL)
        remoting_forward_note_requester(op->origin, &send->messages[0]);
    send->number = topic->number;
    send->produce.queue = queue >= 0
                              ? (uint32_t)queue
                              : send->messages[0].classic.serial % view_topic_classic_queues(topic);
    if (send->messages[0].message_type == META_TOPIC_DELAY)
        remoting_message_mark_delayed(&send->messages[0], &request->arena,
            send->fields[REMOTING_SEND_TOPIC], send->produce.queue);
    remoting_send_fit_format(send);
    send->produce.is_classic = true;
    send->produce.done = on_produced;
    if (op->origin->buffer != NULL && remoting_buffer_join(send, topic))
        return;
    op->cancel = on_cancel;
    produce_start(request, &send->produce, topic);
}

uint32_t remoting_send_new_queue_count(const struct remoting_send *send)
{
    int64_t count = remoting_send_number(send, REMOTING_SEND_DEFAULT_QUEUES, 0);

    return count < 1 ? NEW_QUEUES_DEFAULT
                     : (uint32_t)u64_min((uint64_t)count, REMOTING_NEW_QUEUES_MAX);
}

static void on_optional_topic(struct request *request, const struct view_topic *topic)
{
    struct remoting_op *op = remoting_op_of(request);
    const struct remoting_send *send = (const struct remoting_send *)op->context;
    const struct view_instance *instance = request_instance(request);

    if (topic != NULL) {
        on_topic(request, topic);
    } else if (instance == NULL || !instance->auto_create_topics) {
        request_refuse_missing(request, CODE_TOPIC_NOT_FOUND, "topic");
    } else if (remoting_op_may_change(op)) {
        request_create_topic(request, send->fields[REMOTING_SEND_TOPIC],
            remoting_send_new_queue_count(send), on_topic);
    }
}

static void add_one_way(struct remoting_send *send)
{
    int64_t queue;

    if (!read_queue(send, &queue))
        return;
    if (send->messages[0].message_type == META_TOPIC_DELAY && queue >= 0)
        remoting_message_mark_delayed(&send->messages[0], &send->op->base.arena,
            send->fields[REMOTING_SEND_TOPIC], (uint32_t)queue);
    remoting_send_fit_format(send);
    remoting_buffer_add(send, queue);
}

void remoting_send(struct remoting_op *op)
{
    struct request *request = &op->base;
    struct remoting_send *send = (struct remoting_send *)request_alloc(request, sizeof(*send));
    struct refusal refusal;

    if (send == NULL)
        return;
    send->op = op;
    op->context = send;
    remoting_send_fields(&op->frame, send->fields);
    struct bytes name = send->fields[REMOTING_SEND_TOPIC], group = remoting_retry_group(name);
    if (!(group.size_bytes > 0 ? validate_group(group, &refusal)
                               : validate_send_topic(name, &refusal))) {
        request_refuse(request, &refusal);
        return;
    }
    if (!request_may(request, ACCESS_PUB, ACCESS_TOPIC, name) || !decode(send))
        return;
    if (group.size_bytes > 0)
        remoting_retry_send(send, group);
    else if ((op->frame.flags & REMOTING_FLAG_ONEWAY) == 0)
        request_find_optional_topic(request, name, on_optional_topic);
    else
        add_one_way(send);
}
