/* Calls 324 and 325: a consumer replies to a request message. The reply is not stored. It passes
 * the instance's quota for sends at this node, and is then pushed to the requester as call 326. */
#include "base/text.h"
#include "compute/broker/produce/throttled.h"
#include "compute/gateway/remoting/remoting_forward.h"
#include "compute/gateway/remoting/remoting_send.h"
#include "compute/quota/admission.h"

#define PUSH_CODE   326
#define REPLY_TOPIC REMOTING_CLUSTER "_REPLY_TOPIC"
#define TIME_BYTES  48u /* of the property that the push adds */

struct reply {
    struct remoting_op *op;
    struct bytes fields[REMOTING_SEND_FIELD_COUNT];
    struct bytes requester, properties;
    struct record_message message; /* for the quota alone, like the next */
    struct shard_send send;
};

static int64_t number_of(const struct reply *reply, enum remoting_send_field field)
{
    int64_t number;

    return remoting_parse_i64(reply->fields[field], &number) ? number : 0;
}

static void on_pushed(void *context, enum status status, const struct remoting_out *response)
{
    const struct reply *reply = (const struct reply *)context;
    struct remoting_op *op = reply->op;
    struct remoting_out answer;

    if (!request_resume(&op->base))
        return;
    if (status == STATUS_OK && response->code == REMOTING_SUCCESS) {
        remoting_out_init(&answer, REMOTING_SUCCESS);
        remoting_out_put(&answer, "msgId", bytes_from_text("0"));
        remoting_out_put_number(&answer, "queueId", 0);
        remoting_out_put_number(&answer, "queueOffset", 0);
        remoting_op_answer(op, &answer);
    } else if (status == STATUS_OK) {
        (void)remoting_op_refuse(op, REMOTING_SYSTEM_ERROR,
            "the requester \"%.*s\" refused the reply: %.*s", REMOTING_TEXT(reply->requester),
            REMOTING_TEXT(response->remark));
    } else {
        if (status == STATUS_OVERLOAD)
            op->base.ceiling = CEILING_BUSY;
        (void)remoting_op_refuse(op, REMOTING_SYSTEM_ERROR, "the requester \"%.*s\" %s",
            REMOTING_TEXT(reply->requester), remoting_forward_explain(status));
    }
}

/* Returns false if the op was refused. */
static bool add_push_time(struct reply *reply, uint64_t now_ms)
{
    struct bytes sent = reply->properties;
    size_t size_bytes = sent.size_bytes + 1 + TIME_BYTES;
    void *memory = request_alloc(&reply->op->base, size_bytes);
    struct writer out = writer_make(memory, size_bytes);
    char time[TIME_BYTES];

    if (memory == NULL)
        return false;
    (void)text_format(
        time, sizeof(time), "PUSH_REPLY_TIME\001%llu\002", (unsigned long long)now_ms);
    writer_bytes(&out, sent);
    if (sent.base[sent.size_bytes - 1] != 2)
        writer_u8(&out, 2);
    writer_bytes(&out, bytes_from_text(time));
    reply->properties = writer_slice(&out);
    return true;
}

static void push(struct reply *reply)
{
    struct remoting_op *op = reply->op;
    struct remoting_host host = remoting_store_host(op->origin);
    uint64_t now_ms = cluster_view_time_ms(op->base.broker->view);
    char store_host[REMOTING_ADDRESS_BYTES];
    struct remoting_out out;

    if (!add_push_time(reply, now_ms))
        return;
    (void)text_format(store_host, sizeof(store_host), "%u.%u.%u.%u:%u", host.address >> 24,
        host.address >> 16 & 255u, host.address >> 8 & 255u, host.address & 255u, host.port);
    remoting_out_init(&out, PUSH_CODE);
    remoting_out_put(&out, "producerGroup", reply->fields[REMOTING_SEND_PRODUCER_GROUP]);
    remoting_out_put(&out, "topic", bytes_from_text(REPLY_TOPIC));
    remoting_out_put(&out, "defaultTopic", bytes_from_text("TBW102"));
    remoting_out_put_number(&out, "defaultTopicQueueNums", 1);
    remoting_out_put_number(&out, "queueId", 0);
    remoting_out_put_number(&out, "sysFlag", (int32_t)number_of(reply, REMOTING_SEND_SYS_FLAG));
    remoting_out_put_number(&out, "flag", (int32_t)number_of(reply, REMOTING_SEND_FLAG));
    remoting_out_put_number(
        &out, "reconsumeTimes", (int32_t)number_of(reply, REMOTING_SEND_RECONSUME_COUNT));
    remoting_out_put_number(&out, "bornTimestamp", number_of(reply, REMOTING_SEND_BORN_TIME));
    remoting_out_put_number(&out, "storeTimestamp", (int64_t)now_ms);
    remoting_out_put(&out, "properties", reply->properties);
    remoting_out_put(&out, "bornHost", bytes_from_text(op->origin->address));
    remoting_out_put(&out, "storeHost", bytes_from_text(store_host));
    out.body = op->frame.body;
    request_hold(&op->base);
    remoting_forward_call(op, reply->requester, &out, on_pushed, reply);
}

static void on_admitted(struct shard_op *head)
{
    struct reply *reply = (struct reply *)head->context;

    if (!request_resume(&reply->op->base))
        return;
    if (head->status == STATUS_OK) {
        push(reply);
    } else if (head->status == STATUS_THROTTLED) {
        reply->op->refusal_code = REMOTING_FLOW_CONTROL;
        throttled_refuse(&reply->op->base, NULL, &head->refusal);
    } else {
        request_fail(&reply->op->base, head->status, ANSWER_SEND);
    }
}

static bool check(struct remoting_op *op, const struct reply *reply)
{
    if (reply->requester.size_bytes == 0)
        return remoting_op_refuse(op, REMOTING_MESSAGE_ILLEGAL,
            "the reply has no property REPLY_TO_CLIENT: create it from the request message");
    if (reply->properties.size_bytes > REMOTING_PROPERTIES_BYTES_MAX ||
        op->frame.body.size_bytes > BODY_BYTES_MAX)
        return remoting_op_refuse(op, REMOTING_MESSAGE_ILLEGAL,
            "a reply may have a body of %u bytes and properties of %u bytes", BODY_BYTES_MAX,
            REMOTING_PROPERTIES_BYTES_MAX);
    return request_may(&op->base, ACCESS_PUB, ACCESS_TOPIC, bytes_from_text(REPLY_TOPIC));
}

void remoting_reply(struct remoting_op *op)
{
    struct reply *reply = (struct reply *)request_alloc(&op->base, sizeof(*reply));

    if (reply == NULL)
        return;
    reply->op = op;
    remoting_send_fields(&op->frame, reply->fields);
    reply->properties = reply->fields[REMOTING_SEND_PROPERTIES];
    reply->requester = remoting_property_find(reply->properties, "REPLY_TO_CLIENT");
    if (!check(op, reply))
        return;
    reply->message = (struct record_message){
        .message_type = META_TOPIC_NORMAL, .client = op->base.connection, .body = op->frame.body
    };
    reply->send = (struct shard_send){
        .head = { .kind = SHARD_OP_SEND, .done = on_admitted, .context = reply },
        .messages = &reply->message,
        .message_count = 1,
    };
    broker_mark_used(op->base.broker);
    request_hold(&op->base);
    admission_reply(
        op->base.broker->admission, op->base.grant.instance, &reply->send, op->base.until_ns);
}
