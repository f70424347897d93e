/* One SendMessage: the order of the checks is the protocol's, since it decides
 * which code a message with two faults gets. */
#include <apache/rocketmq/v2/service.pb-c.h>

#include "base/text.h"
#include "compute/gateway/grpc_check.h"
#include "compute/gateway/grpc_private.h"
#include "net/hmac.h"
#include "net/proto/limits.h"

#define BORN_HOST_BYTES_MAX 255
#define TRACE_BYTES_MAX     (16u << 10)
#define RECOVERY_MS_MAX     3600000u
#define SHA1_BYTES          20
#define MD5_BYTES           16

/* C0, DEL and C1: what Java's isISOControl says of a character. */
static bool has_control(const char *text)
{
    for (const uint8_t *c = (const uint8_t *)text; *c != 0; c++) {
        if (*c < 0x20 || *c == 0x7F || (c[0] == 0xC2 && c[1] >= 0x80 && c[1] <= 0x9F))
            return true;
    }
    return false;
}

/* Not empty, and nothing in it but white space. */
static bool is_blank(const char *text)
{
    return text[0] != 0 && text[strspn(text, " \t\n\v\f\r")] == 0;
}

static bool is_reserved_key(const char *key)
{
    static const char *const reserved[] = { "TRACE_ON", "MSG_REGION", "KEYS", "TAGS", "WAIT",
        "DELAY", "RETRY_TOPIC", "REAL_TOPIC", "REAL_QID", "TRAN_MSG", "PGROUP", "MIN_OFFSET",
        "MAX_OFFSET", "BUYER_ID", "ORIGIN_MESSAGE_ID", "TRANSFER_FLAG", "CORRECTION_FLAG",
        "MQ2_FLAG", "RECONSUME_TIME", "UNIQ_KEY", "MAX_RECONSUME_TIMES", "CONSUME_START_TIME",
        "POP_CK", "POP_CK_OFFSET", "1ST_POP_TIME", "TRAN_PREPARED_QUEUE_OFFSET", "DUP_INFO",
        "EXTEND_UNIQ_INFO", "INSTANCE_ID", "CORRELATION_ID", "REPLY_TO_CLIENT", "TTL",
        "ARRIVE_TIME", "PUSH_REPLY_TIME", "CLUSTER", "MSG_TYPE", "INNER_MULTI_QUEUE_OFFSET",
        "TIMER_DELAY_MS", "TIMER_DELAY_SEC", "TIMER_DELIVER_MS", "TIMER_ENQUEUE_MS",
        "TIMER_DEQUEUE_MS", "TIMER_ROLL_TIMES", "TIMER_OUT_MS", "TIMER_DEL_UNIQKEY",
        "TIMER_DELAY_LEVEL", "__BORNHOST", "BORN_TIMESTAMP", "DLQ_ORIGIN_TOPIC",
        "DLQ_ORIGIN_MESSAGE_ID", "__CRC32#", "_SYS_MSG_PRIORITY_" };

    for (unsigned i = 0; i < ARRAY_COUNT(reserved); i++) {
        if (strcmp(key, reserved[i]) == 0)
            return true;
    }
    return false;
}

static bool check_body(const PB(Message) * message, struct refusal *out)
{
    if (message->body.len == 0)
        return grpc_answer_refuse(out, CODE_MESSAGE_BODY_EMPTY, "the message has no body");
    if (message->body.len > BODY_BYTES_MAX)
        return grpc_answer_refuse(out, CODE_MESSAGE_BODY_TOO_LARGE,
            "the body has %zu bytes, the limit is %u", message->body.len, BODY_BYTES_MAX);
    return true;
}

static bool check_properties(const PB(Message) * message, size_t *size_bytes, struct refusal *out)
{
    if (message->n_user_properties > CHECK_PROPERTIES_MAX)
        return grpc_answer_refuse(out, CODE_MESSAGE_PROPERTIES_TOO_LARGE,
            "%zu user properties, the limit is %u", message->n_user_properties,
            CHECK_PROPERTIES_MAX);
    for (size_t i = 0; i < message->n_user_properties; i++) {
        const PB(Message__UserPropertiesEntry) *entry = message->user_properties[i];

        if (is_reserved_key(entry->key))
            return grpc_answer_refuse(out, CODE_ILLEGAL_MESSAGE_PROPERTY_KEY,
                "the property key %s belongs to the system", entry->key);
        if (has_control(entry->key) || has_control(entry->value))
            return grpc_answer_refuse(out, CODE_ILLEGAL_MESSAGE_PROPERTY_KEY,
                "user property %zu has a control character", i + 1);
        *size_bytes += strlen(entry->key) + strlen(entry->value);
    }
    return true;
}

static bool check_tag_and_keys(
    const PB(SystemProperties) * system, size_t *size_bytes, struct refusal *out)
{
    if (system->has_tag_case != 0) {
        if (is_blank(system->tag) || strchr(system->tag, '|') != NULL || has_control(system->tag))
            return grpc_answer_refuse(out, CODE_ILLEGAL_MESSAGE_TAG,
                "the tag may not be blank, nor have a | or a control character");
        *size_bytes += strlen(system->tag);
    }
    for (size_t i = 0; i < system->n_keys; i++) {
        if (is_blank(system->keys[i]) || has_control(system->keys[i]))
            return grpc_answer_refuse(out, CODE_ILLEGAL_MESSAGE_KEY,
                "key %zu may not be blank, nor have a control character", i + 1);
        *size_bytes += strlen(system->keys[i]);
    }
    if (*size_bytes > PROPERTIES_BYTES_MAX || system->n_keys > PROPERTIES_BYTES_MAX / 4)
        return grpc_answer_refuse(out, CODE_MESSAGE_PROPERTIES_TOO_LARGE,
            "user properties, tag and keys have %zu bytes together, the limit is %u", *size_bytes,
            PROPERTIES_BYTES_MAX);
    return true;
}

/* Clients send none; one that is there and wrong tells of damage on the way. */
static bool check_digest(const PB(Message) * message, struct refusal *out)
{
    const PB(Digest) *digest = message->system_properties->body_digest;
    struct bytes body = bytes_make(message->body.data, message->body.len);
    uint8_t theirs[SHA1_BYTES], ours[SHA1_BYTES];
    size_t digest_bytes;

    if (digest == NULL || digest->checksum[0] == 0)
        return true;
    if (digest->type == PB_ENUM(DIGEST_TYPE__MD5)) {
        digest_bytes = MD5_BYTES;
        hmac_md5(body, ours);
    } else if (digest->type == PB_ENUM(DIGEST_TYPE__SHA1)) {
        digest_bytes = SHA1_BYTES;
        hmac_sha1(body, ours);
    } else {
        return true; /* CRC32 is written in three ways */
    }
    if (text_parse_hex(bytes_from_text(digest->checksum), theirs, digest_bytes) != STATUS_OK ||
        memcmp(ours, theirs, digest_bytes) != 0)
        return grpc_answer_refuse(
            out, CODE_MESSAGE_CORRUPTED, "the body does not have the digest that came with it");
    return true;
}

static bool check_system(const PB(Message) * message, struct refusal *out)
{
    const PB(SystemProperties) *system = message->system_properties;

    if (system->message_id[strspn(system->message_id, " \t\n\v\f\r")] == 0 ||
        strlen(system->message_id) > NAME_BYTES_MAX)
        return grpc_answer_refuse(
            out, CODE_ILLEGAL_MESSAGE_ID, "the message id is missing, or longer than 255 bytes");
    if (grpc_check_duration_ms(system->orphaned_transaction_recovery_duration) > RECOVERY_MS_MAX)
        return grpc_answer_refuse(
            out, CODE_BAD_REQUEST, "orphaned_transaction_recovery_duration is longer than an hour");
    if (system->has_message_group_case != 0 &&
        (is_blank(system->message_group) || has_control(system->message_group) ||
            strlen(system->message_group) > CHECK_GROUP_KEY_BYTES_MAX))
        return grpc_answer_refuse(out, CODE_ILLEGAL_MESSAGE_GROUP,
            "the message group may not be blank, longer than %u bytes, nor have a control "
            "character",
            CHECK_GROUP_KEY_BYTES_MAX);
    if (strlen(system->born_host) > BORN_HOST_BYTES_MAX ||
        (system->has_trace_context_case != 0 && strlen(system->trace_context) > TRACE_BYTES_MAX))
        return grpc_answer_refuse(out, CODE_MESSAGE_PROPERTIES_TOO_LARGE,
            "born_host is longer than 255 bytes, or trace_context than 16 KiB");
    return check_digest(message, out);
}

static bool check_message(
    const PB(Message) * message, const PB(Resource) * topic, struct refusal *out)
{
    size_t size_bytes = 0;

    if (message->topic == NULL || strcmp(message->topic->name, topic->name) != 0 ||
        strcmp(message->topic->resource_namespace, topic->resource_namespace) != 0)
        return grpc_answer_refuse(
            out, CODE_MESSAGE_CORRUPTED, "the messages of one request must be of one topic");
    if (!check_body(message, out) || !check_properties(message, &size_bytes, out))
        return false;
    if (message->system_properties == NULL)
        return grpc_answer_refuse(out, CODE_ILLEGAL_MESSAGE_ID, "the message id is missing");
    return check_tag_and_keys(message->system_properties, &size_bytes, out) &&
           check_system(message, out);
}

bool grpc_check_message_send(const PB(SendMessageRequest) * request, struct refusal *out)
{
    if (request->n_messages == 0)
        return grpc_answer_refuse(out, CODE_MESSAGE_CORRUPTED, "the request has no message");
    if (request->n_messages > SEND_MESSAGES_MAX)
        return grpc_answer_refuse(out, CODE_BAD_REQUEST,
            "%zu messages in one request, the limit is %u", request->n_messages, SEND_MESSAGES_MAX);
    const PB(Resource) *topic = request->messages[0]->topic;
    if (!grpc_check_send_topic(topic, out))
        return false;
    for (size_t i = 0; i < request->n_messages; i++) {
        if (!check_message(request->messages[i], topic, out))
            return false;
    }
    return true;
}

int grpc_check_message_type(const PB(Message) * message)
{
    const PB(SystemProperties) *system = message->system_properties;

    if (system->message_type == PB_ENUM(MESSAGE_TYPE__TRANSACTION))
        return PB_ENUM(MESSAGE_TYPE__TRANSACTION);
    if (system->delivery_timestamp != NULL)
        return PB_ENUM(MESSAGE_TYPE__DELAY);
    if (system->has_message_group_case != 0 && system->message_group[0] != 0)
        return PB_ENUM(MESSAGE_TYPE__FIFO);
    if (system->has_priority_case != 0)
        return PB_ENUM(MESSAGE_TYPE__PRIORITY);
    if (system->has_lite_topic_case != 0 && system->lite_topic[0] != 0)
        return PB_ENUM(MESSAGE_TYPE__LITE);
    return PB_ENUM(MESSAGE_TYPE__NORMAL);
}

const char *grpc_check_message_type_name(int type)
{
    static const char *const names[] = { "UNSPECIFIED", "NORMAL", "FIFO", "DELAY", "TRANSACTION",
        "LITE", "PRIORITY" };

    return type >= 0 && type < (int)ARRAY_COUNT(names) ? names[type] : "UNKNOWN";
}
