/* See operator_message.h. */
#include "net/proto/operator_message.h"

#include "net/proto/meta_rpc.h"

#define HEAD_BYTES      16u
#define ORDER_BYTES_MAX 4096u
#define FLAGS_ALL                                                                                  \
    (OPERATOR_SEND_HAS_QUEUE | OPERATOR_SEND_CLASSIC | OPERATOR_SEND_LEAVE_OPEN | OPERATOR_SEND_TRY)

size_t operator_send_bytes(const struct operator_send *send)
{
    return HEAD_BYTES + ask_request_bytes(&send->order) + send->records.size_bytes;
}

void operator_send_encode(struct writer *out, const struct operator_send *send)
{
    uint8_t bytes[ORDER_BYTES_MAX];
    struct writer order = writer_make(bytes, sizeof(bytes));

    ask_request_encode(&order, &send->order);
    out->failed |= order.failed;
    writer_blob(out, writer_slice(&order));
    writer_u8(out, send->flags);
    writer_u32_le(out, send->queue);
    writer_bytes(out, send->records);
}

enum status operator_send_decode(struct bytes payload, struct operator_send *out)
{
    struct reader in = { payload };
    struct operator_send send;
    struct bytes order;

    TRY(reader_blob(&in, ORDER_BYTES_MAX, &order));
    TRY(ask_request_decode(order, &send.order));
    TRY(reader_u8(&in, &send.flags));
    TRY(reader_u32_le(&in, &send.queue));
    send.records = in.rest;
    if (send.order.verb != ASK_SEND || send.flags > FLAGS_ALL || send.records.size_bytes == 0)
        return STATUS_INVALID;
    *out = send;
    return STATUS_OK;
}

/* Returns true if the message has what its type needs, and nothing of another type. */
static bool fits_type(const struct record_message *message)
{
    uint8_t type = message->message_type;

    return type >= META_TOPIC_NORMAL && type <= META_TOPIC_PRIORITY &&
           (type == META_TOPIC_PRIORITY) == message->has_priority &&
           (type == META_TOPIC_LITE) == (message->lite_topic.size_bytes > 0) &&
           (type == META_TOPIC_DELAY) == (message->delivery_time_ms != 0) &&
           (type != META_TOPIC_FIFO || message->message_group.size_bytes > 0);
}

enum status operator_send_next(
    struct reader *records, struct arena *arena, struct record_message *out)
{
    struct record_frame frame;
    struct record_message message;

    TRY(record_next(records, &frame));
    if (frame.type != RECORD_MESSAGE)
        return STATUS_INVALID;
    TRY(record_message_decode(frame.body, arena, &message));
    if (!fits_type(&message))
        return STATUS_INVALID;
    message.topic = (struct topic_id){ 0 };
    message.offset = message.store_time_ms = 0;
    message.queue = 0;
    message.has_origin_topic = false;
    message.origin_topic = message.lists = BYTES_NONE;
    message.classic = (struct record_classic){ .serial = message.classic.flag != 0,
        .flag = message.classic.flag };
    *out = message;
    return STATUS_OK;
}

void operator_sent_encode(struct writer *out, const struct operator_sent *sent)
{
    writer_u32_le(out, sent->code);
    writer_blob(out, bytes_from_text(sent->text));
    writer_u32_le(out, sent->count);
    writer_u32_le(out, sent->queue);
    writer_u64_le(out, sent->offset);
}

enum status operator_sent_decode(struct bytes payload, struct operator_sent *out)
{
    struct reader in = { payload };
    struct operator_sent sent = { 0 };
    struct bytes text;

    TRY(reader_u32_le(&in, &sent.code));
    TRY(reader_blob(&in, OPERATOR_TEXT_BYTES_MAX, &text));
    TRY(reader_copy(&(struct reader){ text }, sent.text, text.size_bytes));
    TRY(reader_u32_le(&in, &sent.count));
    TRY(reader_u32_le(&in, &sent.queue));
    TRY(reader_u64_le(&in, &sent.offset));
    *out = sent;
    return STATUS_OK;
}
