/* Stored messages as clients get them: in the answer to a receive or a pull, and in a check of a
 * transaction. */
#include <apache/rocketmq/v2/service.pb-c.h>

#include "base/assert.h"
#include "base/text.h"
#include "compute/broker/validate.h"
#include "compute/gateway/grpc/grpc_private.h"
#include "net/md5_many.h"

#define FRAME_TIME_MS_MAX UINT64_C(253402300799999) /* the end of 9999, the last of protobuf */

/* A message as it is delivered: all of it but texts and lists. */
struct frame {
    struct arena *arena; /* borrowed */
    bool is_short;       /* of memory */
    bool is_classic;     /* its texts may not be UTF-8 */
    PB(Message) message;
    PB(SystemProperties) system;
    PB(Digest) digest;
    PB(DeadLetterQueue) dead;
    Google__Protobuf__Timestamp born, stored, due;
    Google__Protobuf__Duration invisible;
    char checksum[2 * MD5_MANY_BYTES + 1];
    char receipt[RECEIPT_TEXT_BYTES];
};

/* A producer may say any time. Java and C# read none after the year 9999: they would drop all
 * messages of the answer. */
static Google__Protobuf__Timestamp frame_time(uint64_t ms)
{
    Google__Protobuf__Timestamp time = GOOGLE__PROTOBUF__TIMESTAMP__INIT;

    ms = u64_min(ms, FRAME_TIME_MS_MAX);
    time.seconds = (int64_t)(ms / 1000);
    time.nanos = (int32_t)(ms % 1000) * 1000000;
    return time;
}

/* Protobuf libraries drop a whole response if one of its strings is not UTF-8. */
static void repair_text(char *text, size_t size_bytes)
{
    for (size_t at = 0; at < size_bytes;) {
        size_t character_bytes = text_utf8_size(bytes_make(text + at, size_bytes - at));

        if (character_bytes == 0)
            text[at++] = '?';
        at += character_bytes;
    }
}

/* A copy with a NUL behind. */
static char *frame_text(struct frame *frame, struct bytes text)
{
    const void *copy =
        text.size_bytes == 0 ? (const void *)"" : arena_copy(frame->arena, text).base;

    frame->is_short |= copy == NULL;
    if (frame->is_classic && copy != NULL && !text_is_utf8(text))
        repair_text((char *)(uintptr_t)copy, text.size_bytes);
    return (char *)(uintptr_t)copy;
}

static void frame_fill_lists(struct frame *frame, const struct record_message *from)
{
    if (from->key_count == 0 && from->property_count == 0)
        return;
    char **keys = (char **)arena_alloc(frame->arena, (from->key_count + 1u) * sizeof(*keys));
    PB(Message__UserPropertiesEntry) *entries = (PB(Message__UserPropertiesEntry) *)arena_alloc(
        frame->arena, (from->property_count + 1u) * sizeof(*entries));
    PB(Message__UserPropertiesEntry) **list = (PB(Message__UserPropertiesEntry) **)arena_alloc(
        frame->arena, (from->property_count + 1u) * sizeof(*list));

    if (keys == NULL || entries == NULL || list == NULL) {
        frame->is_short = true;
        return;
    }
    for (uint32_t i = 0; i < from->key_count; i++)
        keys[i] = frame_text(frame, from->keys[i]);
    uint32_t count = 0;
    for (uint32_t i = 0; i < from->property_count; i++) {
        /* Apache hides these too. A consumer could not send them on as user properties. */
        if (frame->is_classic && validate_is_system_property(from->properties[i].key))
            continue;
        entries[i] = (PB(Message__UserPropertiesEntry))PB_INIT(MESSAGE__USER_PROPERTIES_ENTRY);
        entries[i].key = frame_text(frame, from->properties[i].key);
        entries[i].value = frame_text(frame, from->properties[i].value);
        list[count++] = &entries[i];
    }
    frame->system.keys = keys;
    frame->system.n_keys = from->key_count;
    frame->message.user_properties = list;
    frame->message.n_user_properties = count;
}

/* Digest over the bytes as they are on the wire; MD5 in upper case is what every client checks. */
static void frame_fill_digest(struct frame *frame, const struct md5_many_digest *md5)
{
    text_hex(md5->bytes, sizeof(md5->bytes), true, frame->checksum);
    frame->digest = (PB(Digest))PB_INIT(DIGEST);
    frame->digest.type = PB_ENUM(DIGEST_TYPE__MD5);
    frame->digest.checksum = frame->checksum;
    frame->system.body_digest = &frame->digest;
}

static void frame_fill_optional(struct frame *frame, const struct record_message *from)
{
    PB(SystemProperties) *system = &frame->system;

    if (from->has_tag) {
        system->has_tag_case = PB_ENUM(SYSTEM_PROPERTIES__HAS_TAG_TAG);
        system->tag = frame_text(frame, from->tag);
    }
    if (from->has_message_group) {
        system->has_message_group_case =
            PB_ENUM(SYSTEM_PROPERTIES__HAS_MESSAGE_GROUP_MESSAGE_GROUP);
        system->message_group = frame_text(frame, from->message_group);
    }
    if (from->has_priority) {
        system->has_priority_case = PB_ENUM(SYSTEM_PROPERTIES__HAS_PRIORITY_PRIORITY);
        system->priority = (int32_t)from->priority;
    }
    if (from->lite_topic.size_bytes > 0) {
        system->has_lite_topic_case = PB_ENUM(SYSTEM_PROPERTIES__HAS_LITE_TOPIC_LITE_TOPIC);
        system->lite_topic = frame_text(frame, from->lite_topic);
    }
    if (from->has_trace_context) {
        system->has_trace_context_case =
            PB_ENUM(SYSTEM_PROPERTIES__HAS_TRACE_CONTEXT_TRACE_CONTEXT);
        system->trace_context = frame_text(frame, from->trace_context);
    }
    if (from->delivery_time_ms != 0) {
        frame->due = frame_time(from->delivery_time_ms);
        system->delivery_timestamp = &frame->due;
    }
    if (from->has_origin_topic) {
        frame->dead = (PB(DeadLetterQueue))PB_INIT(DEAD_LETTER_QUEUE);
        frame->dead.topic = frame_text(frame, from->origin_topic);
        frame->dead.message_id = system->message_id;
        system->dead_letter_queue = &frame->dead;
    }
}

static void frame_fill_system(struct frame *frame, const struct record_message *from)
{
    PB(SystemProperties) *system = &frame->system;

    frame->born = frame_time(from->born_time_ms);
    frame->stored = frame_time(from->store_time_ms);
    system->message_id = frame_text(frame, from->message_id);
    system->body_encoding = from->body_encoding == PB_ENUM(ENCODING__GZIP)
                                ? PB_ENUM(ENCODING__GZIP)
                                : PB_ENUM(ENCODING__IDENTITY);
    system->message_type = (Apache__Rocketmq__V2__MessageType)from->message_type;
    system->born_timestamp = &frame->born;
    system->born_host = frame_text(frame, from->born_host);
    system->store_timestamp = &frame->stored;
    system->queue_id = (int32_t)from->queue;
    system->has_queue_offset_case = PB_ENUM(SYSTEM_PROPERTIES__HAS_QUEUE_OFFSET_QUEUE_OFFSET);
    system->queue_offset = (int64_t)from->offset;
    frame_fill_optional(frame, from);
}

/* Signs the receipts of all messages, which share the other fields of `shared`. */
static void frames_sign(struct grpc_op *op, PB(Message) *const *made,
    const struct record_message *messages, uint32_t count, const struct receipt *shared,
    const struct view_instance *instance)
{
    for (uint32_t first = 0; first < count; first += RECEIPT_MANY_MAX) {
        uint32_t receipt_count = (uint32_t)u64_min(count - first, RECEIPT_MANY_MAX);
        struct receipt receipts[RECEIPT_MANY_MAX];
        char *texts[RECEIPT_MANY_MAX];

        for (uint32_t i = 0; i < receipt_count; i++) {
            const struct record_message *from = &messages[first + i];

            receipts[i] = *shared;
            receipts[i].queue = from->queue;
            receipts[i].offset = from->offset;
            receipts[i].attempt = from->attempt;
            receipts[i].invisible_until_ms = from->invisible_until_ms;
            texts[i] = CONTAINER_OF(made[first + i], struct frame, message)->receipt;
        }
        receipt_encode_many(
            &op->base.broker->signer, receipts, receipt_count, instance->receipt_keys, texts);
    }
}

/* The receipt stays empty until frames_sign(). */
static void frame_fill_delivery(
    struct frame *frame, const struct record_message *from, uint64_t now_ms)
{
    PB(SystemProperties) *system = &frame->system;
    uint64_t invisible_ms = u64_max(from->invisible_until_ms, now_ms) - now_ms;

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

/* NULL: there is no memory. */
static PB(Message) * frame_make(struct grpc_op *op, struct arena *arena,
                         const struct record_message *from, const struct md5_many_digest *md5,
                         bool has_receipt, uint64_t now_ms)
{
    struct frame *frame = (struct frame *)arena_alloc(arena, sizeof(*frame));

    if (frame == NULL)
        return NULL;
    frame->arena = arena;
    frame->is_classic = from->classic.serial != 0;
    frame->message = (PB(Message))PB_INIT(MESSAGE);
    frame->system = (PB(SystemProperties))PB_INIT(SYSTEM_PROPERTIES);
    frame->system.store_host = op->base.broker->self->advertise;
    frame->message.system_properties = &frame->system;
    frame->message.body.data = (uint8_t *)(uintptr_t)from->body.base;
    frame->message.body.len = from->body.size_bytes;
    frame_fill_digest(frame, md5);
    frame_fill_system(frame, from);
    if (has_receipt)
        frame_fill_delivery(frame, from, now_ms);
    frame_fill_lists(frame, from);
    return frame->is_short ? NULL : &frame->message;
}

PB(Message) * grpc_messages_make(
                  struct grpc_op *op, struct arena *arena, const struct record_message *message)
{
    struct md5_many_digest md5;

    md5_many(&message->body, 1, &md5);
    return frame_make(op, arena, message, &md5, false, 0);
}

size_t grpc_messages_bytes(struct grpc_op *op, struct arena *arena, PB(Resource) * topic,
    const struct record_message *message, const struct receipt *receipt)
{
    const struct md5_many_digest any = { { 0 } };
    const struct view_instance *instance = request_instance(&op->base);
    bool has_receipt = receipt != NULL && instance != NULL;
    PB(Message) *made = frame_make(
        op, arena, message, &any, has_receipt, cluster_view_time_ms(op->base.broker->view));

    if (made == NULL)
        return 0;
    if (has_receipt)
        frames_sign(op, &made, message, 1, receipt, instance);
    made->topic = topic;
    return grpc_packed_bytes(&made->base);
}

enum status grpc_messages_send(struct grpc_op *op, PB(Status) * first, PB(Resource) * topic,
    const struct record_message *messages, uint32_t count, const struct receipt *receipt)
{
    const struct view_instance *instance = request_instance(&op->base);
    uint64_t now_ms = cluster_view_time_ms(op->base.broker->view);
    PB(ReceiveMessageResponse) frames[1 + RECEIVE_MESSAGES_MAX];
    const struct ProtobufCMessage *list[ARRAY_COUNT(frames)] = { &frames[0].base };
    struct bytes bodies[RECEIVE_MESSAGES_MAX];
    struct md5_many_digest md5s[RECEIVE_MESSAGES_MAX];
    PB(Message) * made[RECEIVE_MESSAGES_MAX];
    /* If the instance was deleted meanwhile, the call has its refusal already. */
    bool has_receipt = receipt != NULL && instance != NULL;

    ASSERT(count <= RECEIVE_MESSAGES_MAX);
    for (uint32_t i = 0; i < count; i++)
        bodies[i] = messages[i].body;
    if (count > 0)
        md5_many(bodies, count, md5s);
    frames[0] = (PB(ReceiveMessageResponse))PB_INIT(RECEIVE_MESSAGE_RESPONSE);
    frames[0].content_case = PB_ENUM(RECEIVE_MESSAGE_RESPONSE__CONTENT_STATUS);
    frames[0].status = first;
    for (uint32_t i = 1; i <= count; i++) {
        frames[i] = (PB(ReceiveMessageResponse))PB_INIT(RECEIVE_MESSAGE_RESPONSE);
        frames[i].content_case = PB_ENUM(RECEIVE_MESSAGE_RESPONSE__CONTENT_MESSAGE);
        frames[i].message = made[i - 1] =
            frame_make(op, &op->base.arena, &messages[i - 1], &md5s[i - 1], has_receipt, now_ms);
        if (frames[i].message == NULL)
            return STATUS_TOO_LARGE;
        frames[i].message->topic = topic;
        list[i] = &frames[i].base;
    }
    if (has_receipt)
        frames_sign(op, made, messages, count, receipt, instance);
    if (!grpc_op_send_all(op, list, 1 + count))
        return STATUS_OVERLOAD;
    op->base.broker->metrics->receive_message_count += count;
    return STATUS_OK;
}

void grpc_messages_send_time(struct grpc_op *op)
{
    PB(ReceiveMessageResponse) frame = PB_INIT(RECEIVE_MESSAGE_RESPONSE);
    Google__Protobuf__Timestamp now = frame_time(cluster_view_time_ms(op->base.broker->view));
    const struct ProtobufCMessage *last = &frame.base;

    frame.content_case = PB_ENUM(RECEIVE_MESSAGE_RESPONSE__CONTENT_DELIVERY_TIMESTAMP);
    frame.delivery_timestamp = &now;
    (void)grpc_op_send_all(op, &last, 1);
}
