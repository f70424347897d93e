/* A message as it is delivered, whole: all of it in one piece of the op's arena but texts and
 * lists. */
#include <apache/rocketmq/v2/service.pb-c.h>

#include "base/text.h"
#include "compute/gateway/grpc_private.h"
#include "net/hmac.h"

#define MD5_BYTES         16
#define FRAME_TIME_MS_MAX UINT64_C(253402300799999) /* the end of 9999, the last of protobuf */

struct frame {
    PB(Message) message;
    PB(SystemProperties) system;
    PB(Digest) digest;
    PB(DeadLetterQueue) dead;
    Google__Protobuf__Timestamp born, stored;
    Google__Protobuf__Duration invisible;
    char checksum[2 * MD5_BYTES + 1];
    char receipt[RECEIPT_TEXT_BYTES];
};

/* A producer may say any time. Java and C# read none after the year 9999: they would drop all
 * messages of the answer. */
static void frame_time(Google__Protobuf__Timestamp *to, uint64_t ms)
{
    ms = u64_min(ms, FRAME_TIME_MS_MAX);
    *to = (Google__Protobuf__Timestamp)GOOGLE__PROTOBUF__TIMESTAMP__INIT;
    to->seconds = (int64_t)(ms / 1000);
    to->nanos = (int32_t)(ms % 1000) * 1000000;
}

static void frame_fill_lists(
    struct grpc_op *op, struct frame *frame, const struct record_message *from)
{
    char **keys = (char **)arena_alloc(&op->arena, (from->key_count + 1u) * sizeof(*keys));
    PB(Message__UserPropertiesEntry) *entries = (PB(Message__UserPropertiesEntry) *)arena_alloc(
        &op->arena, (from->property_count + 1u) * sizeof(*entries));
    PB(Message__UserPropertiesEntry) **list = (PB(Message__UserPropertiesEntry) **)arena_alloc(
        &op->arena, (from->property_count + 1u) * sizeof(*list));

    if (keys == NULL || entries == NULL || list == NULL) {
        op->is_short = true;
        return;
    }
    for (uint32_t i = 0; i < from->key_count; i++)
        keys[i] = grpc_op_text(op, from->keys[i]);
    for (uint32_t i = 0; i < from->property_count; i++) {
        entries[i] = (PB(Message__UserPropertiesEntry))PB_INIT(MESSAGE__USER_PROPERTIES_ENTRY);
        entries[i].key = grpc_op_text(op, from->properties[i].key);
        entries[i].value = grpc_op_text(op, from->properties[i].value);
        list[i] = &entries[i];
    }
    frame->system.keys = keys;
    frame->system.n_keys = from->key_count;
    frame->message.user_properties = list;
    frame->message.n_user_properties = from->property_count;
}

/* Digest over the bytes as they are on the wire; MD5 in upper case is what every client checks. */
static void frame_fill_digest(struct frame *frame, const struct record_message *from)
{
    uint8_t md5[MD5_BYTES];

    hmac_md5(from->body, md5);
    text_hex(md5, sizeof(md5), true, frame->checksum);
    frame->digest = (PB(Digest))PB_INIT(DIGEST);
    frame->digest.type = PB_ENUM(DIGEST_TYPE__MD5);
    frame->digest.checksum = frame->checksum;
    frame->system.body_digest = &frame->digest;
}

/* `from` has what a delivery adds; `base` the rest. */
static void frame_fill_delivery(struct grpc_op *op, struct frame *frame,
    const struct record_message *from, const struct receipt *base)
{
    const struct view_instance *instance =
        cluster_view_instance(op->node->view, op->grant.instance);
    PB(SystemProperties) *system = &frame->system;
    struct receipt receipt = *base;
    uint64_t now_ms = cluster_view_time_ms(op->node->view);
    uint64_t invisible_ms =
        from->invisible_until_ms > now_ms ? from->invisible_until_ms - now_ms : 0;

    if (instance == NULL) /* deleted meanwhile: the call has its refusal already */
        return;
    receipt.queue = from->queue;
    receipt.offset = from->offset;
    receipt.attempt = from->attempt;
    receipt.invisible_until_ms = from->invisible_until_ms;
    receipt_encode(&receipt, instance->receipt_keys, frame->receipt);
    system->has_receipt_handle_case = PB_ENUM(SYSTEM_PROPERTIES__HAS_RECEIPT_HANDLE_RECEIPT_HANDLE);
    system->receipt_handle = frame->receipt;
    frame->invisible = (Google__Protobuf__Duration)GOOGLE__PROTOBUF__DURATION__INIT;
    frame->invisible.seconds = (int64_t)(invisible_ms / 1000);
    frame->invisible.nanos = (int32_t)(invisible_ms % 1000) * 1000000;
    system->invisible_duration = &frame->invisible;
    system->has_delivery_attempt_case =
        PB_ENUM(SYSTEM_PROPERTIES__HAS_DELIVERY_ATTEMPT_DELIVERY_ATTEMPT);
    system->delivery_attempt = (int32_t)from->attempt;
}

static void frame_fill_optional(
    struct grpc_op *op, struct frame *frame, const struct record_message *from)
{
    PB(SystemProperties) *system = &frame->system;

    if (from->has_tag) {
        system->has_tag_case = PB_ENUM(SYSTEM_PROPERTIES__HAS_TAG_TAG);
        system->tag = grpc_op_text(op, from->tag);
    }
    if (from->has_message_group) {
        system->has_message_group_case =
            PB_ENUM(SYSTEM_PROPERTIES__HAS_MESSAGE_GROUP_MESSAGE_GROUP);
        system->message_group = grpc_op_text(op, from->message_group);
    }
    if (from->has_trace_context) {
        system->has_trace_context_case =
            PB_ENUM(SYSTEM_PROPERTIES__HAS_TRACE_CONTEXT_TRACE_CONTEXT);
        system->trace_context = grpc_op_text(op, from->trace_context);
    }
    if (from->has_origin_topic) {
        frame->dead = (PB(DeadLetterQueue))PB_INIT(DEAD_LETTER_QUEUE);
        frame->dead.topic = grpc_op_text(op, from->origin_topic);
        frame->dead.message_id = system->message_id;
        system->dead_letter_queue = &frame->dead;
    }
}

static void frame_fill_system(
    struct grpc_op *op, struct frame *frame, const struct record_message *from)
{
    PB(SystemProperties) *system = &frame->system;

    frame_time(&frame->born, from->born_time_ms);
    frame_time(&frame->stored, from->store_time_ms);
    system->message_id = grpc_op_text(op, from->message_id);
    system->body_encoding = (Apache__Rocketmq__V2__Encoding)from->body_encoding;
    system->message_type = (Apache__Rocketmq__V2__MessageType)from->message_type;
    system->born_timestamp = &frame->born;
    system->born_host = grpc_op_text(op, from->born_host);
    system->store_timestamp = &frame->stored;
    system->store_host = op->node->advertise;
    system->queue_id = (int32_t)from->queue;
    system->has_queue_offset_case = PB_ENUM(SYSTEM_PROPERTIES__HAS_QUEUE_OFFSET_QUEUE_OFFSET);
    system->queue_offset = (int64_t)from->offset;
    frame_fill_optional(op, frame, from);
}

struct Apache__Rocketmq__V2__Message *grpc_frame_message(struct grpc_op *op,
    struct Apache__Rocketmq__V2__Resource *topic, const struct record_message *from,
    const struct receipt *receipt)
{
    struct frame *frame = (struct frame *)arena_alloc(&op->arena, sizeof(*frame));

    if (frame == NULL) {
        op->is_short = true;
        return NULL;
    }
    frame->message = (PB(Message))PB_INIT(MESSAGE);
    frame->system = (PB(SystemProperties))PB_INIT(SYSTEM_PROPERTIES);
    frame->message.topic = topic;
    frame->message.system_properties = &frame->system;
    frame->message.body.data = (uint8_t *)(uintptr_t)from->body.base;
    frame->message.body.len = from->body.size_bytes;
    frame_fill_digest(frame, from);
    frame_fill_system(op, frame, from);
    if (receipt != NULL)
        frame_fill_delivery(op, frame, from, receipt);
    frame_fill_lists(op, frame, from);
    return &frame->message;
}
