/* Names, filters, times, settings and messages. The order of the checks is the protocol's, since it
 * decides which code a request with two faults gets. Programs match on the error texts of Apache's
 * proxy, so a refusal ends with that text in parentheses. */
#include "compute/gateway/grpc/grpc_check.h"

#include <apache/rocketmq/v2/service.pb-c.h>

#include "base/bytes.h"
#include "base/text.h"
#include "compute/gateway/grpc/grpc_private.h"
#include "net/hmac.h"
#include "net/proto/limits.h"

#define CLIENT_PROPERTIES_MAX     32
#define CLIENT_PROPERTY_KEY_MAX   64
#define CLIENT_PROPERTY_VALUE_MAX 256
#define CLIENT_PROPERTY_BYTES_MAX 4096
#define BORN_HOST_BYTES_MAX       255
#define TRACE_BYTES_MAX           (16u << 10)
#define RECOVERY_MS_MAX           3600000u
#define SHA1_BYTES                20
#define MD5_BYTES                 16

static_assert(PROPERTIES_BYTES_MAX <= CHECK_FILTER_BYTES_MAX, "every tag can be subscribed to");
static_assert(CHECK_FILTER_BYTES_MAX <= UINT16_MAX, "between nodes a tag's length has two bytes");

static bool is_name_character(uint8_t c)
{
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '_' ||
           c == '-' || c == '%' || c == '|';
}

static bool check_name(
    const char *what, const char *name, enum client_code code, struct refusal *out)
{
    size_t size_bytes = name == NULL ? 0 : strlen(name);
    bool is_topic = code == CODE_ILLEGAL_TOPIC;

    if (size_bytes == 0)
        return grpc_answer_refuse(out, code, "the %s name is missing (%s is blank)", what,
            is_topic ? "The specified topic" : "the specified group");
    if (size_bytes > NAME_BYTES_MAX)
        return grpc_answer_refuse(out, code,
            "the %s name is longer than %u characters (it is longer than %s max length)", what,
            NAME_BYTES_MAX, is_topic ? "topic" : "group");
    for (size_t i = 0; i < size_bytes; i++) {
        if (!is_name_character((uint8_t)name[i]))
            return grpc_answer_refuse(out, code,
                "the %s name may have letters, digits, _ and - only; character %zu is none of them "
                "(it contains illegal characters)",
                what, i + 1);
    }
    return true;
}

bool grpc_check_topic(const PB(Resource) * topic, struct refusal *out)
{
    return check_name("topic", topic == NULL ? NULL : topic->name, CODE_ILLEGAL_TOPIC, out);
}

bool grpc_check_send_topic(const PB(Resource) * topic, struct refusal *out)
{
    static const char *const reserved[] = { "TBW102", "SCHEDULE_TOPIC_XXXX", "BenchmarkTest",
        "RMQ_SYS_TRANS_HALF_TOPIC", "RMQ_SYS_TRANS_OP_HALF_TOPIC", "RMQ_SYS_TRACE_TOPIC",
        "TRANS_CHECK_MAX_TIME_TOPIC", "SELF_TEST_TOPIC", "OFFSET_MOVED_EVENT", "CHECKPOINT_TOPIC" };

    if (!grpc_check_topic(topic, out))
        return false;
    bool is_reserved = strncmp(topic->name, "rmq_sys_", 8) == 0 || topic->name[0] == '%';
    for (unsigned i = 0; i < ARRAY_COUNT(reserved); i++)
        is_reserved |= topic->name[0] == reserved[i][0] && strcmp(topic->name, reserved[i]) == 0;
    if (is_reserved)
        return grpc_answer_refuse(out, CODE_ILLEGAL_TOPIC,
            "topic \"%s\" belongs to the system (cannot access system topic)", topic->name);
    return true;
}

bool grpc_check_group(const PB(Resource) * group, struct refusal *out)
{
    return check_name(
        "consumer group", group == NULL ? NULL : group->name, CODE_ILLEGAL_CONSUMER_GROUP, out);
}

uint32_t grpc_check_shard_number(const PB(MessageQueue) * queue)
{
    const char *name = queue->broker == NULL ? NULL : strrchr(queue->broker->name, '-');
    uint64_t number;

    if (name == NULL || name[1] != 's' ||
        text_parse_u64(bytes_from_text(name + 2), &number) != STATUS_OK ||
        number >= SHARDS_PER_INSTANCE_MAX)
        return UINT32_MAX;
    return (uint32_t)number;
}

/* ---- filters --------------------------------------------------------------------------------- */

static struct bytes filter_trim(struct bytes text)
{
    while (text.size_bytes > 0 && text.base[0] <= ' ')
        text = bytes_make(text.base + 1, text.size_bytes - 1);
    while (text.size_bytes > 0 && text.base[text.size_bytes - 1] <= ' ')
        text.size_bytes--;
    return text;
}

/* Up to the next "||", which is taken too. */
static struct bytes filter_cut(struct bytes *rest)
{
    for (size_t i = 0; i + 1 < rest->size_bytes; i++) {
        if (rest->base[i] == '|' && rest->base[i + 1] == '|') {
            struct bytes head = bytes_make(rest->base, i);

            *rest = bytes_make(rest->base + i + 2, rest->size_bytes - i - 2);
            return head;
        }
    }
    struct bytes all = *rest;
    *rest = BYTES_NONE;
    return all;
}

/* Blanks around a tag are not part of it. A tag may be sent with such blanks, though, so an
 * expression with a single tag also matches exactly as it is written. */
static bool filter_split(
    struct bytes written, struct arena *arena, struct filter *wanted, struct refusal *out)
{
    struct bytes text = filter_trim(written);
    bool has_blanks =
        text.size_bytes < written.size_bytes && memchr(text.base, '|', text.size_bytes) == NULL;
    size_t capacity = u64_min(text.size_bytes / 3 + 2, CHECK_TAGS_MAX); /* the shortest is "t||" */
    struct bytes *found = (struct bytes *)arena_alloc(arena, capacity * sizeof(struct bytes));
    uint32_t used = 0;

    if (found == NULL)
        return grpc_answer_refuse(out, CODE_TOO_MANY_REQUESTS, "out of memory for this request");
    while (text.size_bytes > 0) {
        struct bytes tag = filter_trim(filter_cut(&text));

        if (tag.size_bytes == 0)
            continue;
        if (memchr(tag.base, '|', tag.size_bytes) != NULL)
            return grpc_answer_refuse(out, CODE_ILLEGAL_FILTER_EXPRESSION,
                "tags of a filter are separated by ||, a single | is in no tag");
        if (used == CHECK_TAGS_MAX)
            return grpc_answer_refuse(
                out, CODE_ILLEGAL_FILTER_EXPRESSION, "a filter may name %u tags", CHECK_TAGS_MAX);
        found[used++] = tag;
    }
    if (used == 0)
        return grpc_answer_refuse(
            out, CODE_ILLEGAL_FILTER_EXPRESSION, "the filter names no tag: use * for all");
    if (has_blanks)
        found[used++] = written;
    wanted->tags = found;
    wanted->tag_count = used;
    return true;
}

static bool filter_compile(
    struct bytes text, struct arena *arena, struct filter *wanted, struct refusal *out)
{
    char sentence[FILTER_SENTENCE_BYTES];
    enum status status = filter_sql_compile(text, arena, &wanted->sql, sentence);

    if (status == STATUS_INVALID)
        return grpc_answer_refuse(out, CODE_ILLEGAL_FILTER_EXPRESSION, "%s", sentence);
    return status == STATUS_OK ||
           grpc_answer_refuse(out, CODE_TOO_MANY_REQUESTS, "out of memory for this request");
}

bool grpc_check_filter(const PB(FilterExpression) * filter, struct arena *arena,
    struct filter *wanted, struct refusal *out)
{
    *wanted = (struct filter){ 0 };
    if (filter == NULL)
        return true;
    if (filter->type == PB_ENUM(FILTER_TYPE__SQL))
        return filter_compile(bytes_from_text(filter->expression), arena, wanted, out);
    if (filter->type != PB_ENUM(FILTER_TYPE__TAG) &&
        filter->type != PB_ENUM(FILTER_TYPE__FILTER_TYPE_UNSPECIFIED))
        return grpc_answer_refuse(
            out, CODE_ILLEGAL_FILTER_EXPRESSION, "the filter is of an unknown type");
    struct bytes written = bytes_from_text(filter->expression), text = filter_trim(written);
    if (written.size_bytes > CHECK_FILTER_BYTES_MAX)
        return grpc_answer_refuse(out, CODE_ILLEGAL_FILTER_EXPRESSION,
            "the filter is longer than %u bytes", CHECK_FILTER_BYTES_MAX);
    for (size_t i = 0; i < text.size_bytes; i++) {
        if (text.base[i] < ' ' || text.base[i] == 0x7F)
            return grpc_answer_refuse(
                out, CODE_ILLEGAL_FILTER_EXPRESSION, "the filter has a control character");
    }
    if (text.size_bytes == 0 || bytes_equal_text(text, "*"))
        return true;
    return filter_split(written, arena, wanted, out);
}

/* ---- times ----------------------------------------------------------------------------------- */

uint64_t grpc_check_duration_ms(const Google__Protobuf__Duration *duration)
{
    if (duration == NULL || duration->seconds < 0 || duration->nanos < 0)
        return 0;
    if (duration->seconds > INT64_MAX / 1000000)
        return INT64_MAX / 1000;
    return (uint64_t)duration->seconds * 1000u + ((uint64_t)duration->nanos + 999999u) / 1000000u;
}

bool grpc_check_invisible(const Google__Protobuf__Duration *duration, uint64_t low_ms,
    uint64_t *out_ms, struct refusal *out)
{
    uint64_t ms = grpc_check_duration_ms(duration);

    if (duration == NULL)
        return grpc_answer_refuse(out, CODE_ILLEGAL_INVISIBLE_TIME,
            "the invisible duration is missing (the invisibleTime is too small. min is %llu)",
            (unsigned long long)low_ms);
    if (duration->seconds < 0 || duration->nanos < 0 || ms < low_ms)
        return grpc_answer_refuse(out, CODE_ILLEGAL_INVISIBLE_TIME,
            "the invisible duration must be between %llu s and 12 h (the invisibleTime is too "
            "small. min is %llu)",
            (unsigned long long)low_ms / 1000, (unsigned long long)low_ms);
    if (ms > CHECK_INVISIBLE_MS_MAX)
        return grpc_answer_refuse(out, CODE_ILLEGAL_INVISIBLE_TIME,
            "the invisible duration must be between %llu s and 12 h (the invisibleTime is too "
            "large. max is %u)",
            (unsigned long long)low_ms / 1000, CHECK_INVISIBLE_MS_MAX);
    *out_ms = ms;
    return true;
}

/* ---- settings -------------------------------------------------------------------------------- */

static bool is_property_key(const char *key)
{
    bool is_letter = (key[0] >= 'a' && key[0] <= 'z') || (key[0] >= 'A' && key[0] <= 'Z');

    for (size_t i = 0; key[i] != 0; i++) {
        if (!is_name_character((uint8_t)key[i]) && key[i] != '.')
            return false;
        if (key[i] == '%' || key[i] == '|')
            return false;
    }
    return is_letter && strlen(key) <= CLIENT_PROPERTY_KEY_MAX && strncmp(key, "rocketmq.", 9) != 0;
}

static bool check_client_properties(const PB(Settings) * settings, struct refusal *out)
{
    size_t total_bytes = 0;

    if (settings->n_client_properties > CLIENT_PROPERTIES_MAX)
        return grpc_answer_refuse(out, CODE_INVALID_CLIENT_PROPERTIES,
            "a client may have %u properties", CLIENT_PROPERTIES_MAX);
    for (size_t i = 0; i < settings->n_client_properties; i++) {
        const PB(Settings__ClientPropertiesEntry) *entry = settings->client_properties[i];
        size_t value_bytes = strlen(entry->value);

        total_bytes += strlen(entry->key) + value_bytes;
        if (!is_property_key(entry->key) || value_bytes > CLIENT_PROPERTY_VALUE_MAX ||
            total_bytes > CLIENT_PROPERTY_BYTES_MAX)
            return grpc_answer_refuse(out, CODE_INVALID_CLIENT_PROPERTIES,
                "client property %zu is not valid: a letter, then letters, digits, _ . -, 64 in "
                "all, "
                "not beginning with rocketmq.; values of 256 bytes, 4 KiB together",
                i + 1);
    }
    return true;
}

bool grpc_check_client(const PB(Settings) * settings, struct refusal *out)
{
    if (settings->pub_sub_case != PB_ENUM(SETTINGS__PUB_SUB_PUBLISHING) &&
        settings->pub_sub_case != PB_ENUM(SETTINGS__PUB_SUB_SUBSCRIPTION))
        return grpc_answer_refuse(out, CODE_UNRECOGNIZED_CLIENT_TYPE,
            "the settings carry neither publishing nor subscription");
    if (settings->has_client_type_case == PB_ENUM(SETTINGS__HAS_CLIENT_TYPE__NOT_SET))
        return true;
    bool is_publishing = settings->pub_sub_case == PB_ENUM(SETTINGS__PUB_SUB_PUBLISHING);
    if (settings->client_type == PB_ENUM(CLIENT_TYPE__PRODUCER))
        return is_publishing || grpc_answer_refuse(out, CODE_UNRECOGNIZED_CLIENT_TYPE,
                                    "a producer's settings must be publishing settings");
    if (settings->client_type == PB_ENUM(CLIENT_TYPE__PUSH_CONSUMER) ||
        settings->client_type == PB_ENUM(CLIENT_TYPE__SIMPLE_CONSUMER) ||
        settings->client_type == PB_ENUM(CLIENT_TYPE__LITE_PUSH_CONSUMER) ||
        settings->client_type == PB_ENUM(CLIENT_TYPE__LITE_SIMPLE_CONSUMER))
        return !is_publishing || grpc_answer_refuse(out, CODE_UNRECOGNIZED_CLIENT_TYPE,
                                     "a consumer's settings must be subscription settings");
    return grpc_answer_refuse(out, CODE_UNRECOGNIZED_CLIENT_TYPE,
        "client type %d is not known: producer, or push, simple or lite consumer",
        (int)settings->client_type);
}

static bool refuse_subscription(struct refusal *out)
{
    const struct refusal why = *out;

    return why.code == CODE_ILLEGAL_FILTER_EXPRESSION &&
           grpc_answer_refuse(out, why.code, "%s (expression format is not correct)", why.text);
}

bool grpc_check_settings(const PB(Settings) * settings, struct arena *arena, struct refusal *out)
{
    struct filter filter;

    if (settings->pub_sub_case == PB_ENUM(SETTINGS__PUB_SUB_PUBLISHING)) {
        for (size_t i = 0; i < settings->publishing->n_topics; i++) {
            if (!grpc_check_send_topic(settings->publishing->topics[i], out))
                return false;
        }
    } else {
        const PB(Subscription) *subscription = settings->subscription;

        if (!grpc_check_group(subscription->group, out))
            return false;
        for (size_t i = 0; i < subscription->n_subscriptions; i++) {
            const PB(SubscriptionEntry) *entry = subscription->subscriptions[i];

            if (!grpc_check_topic(entry->topic, out))
                return false;
            if (!grpc_check_filter(entry->expression, arena, &filter, out))
                return refuse_subscription(out);
        }
    }
    return check_client_properties(settings, out);
}

/* ---- messages -------------------------------------------------------------------------------- */

/* C0, DEL and C1: what Java's isISOControl says of a character. */
static bool has_control(const char *text)
{
    if (text_is_printable_ascii(bytes_from_text(text)))
        return false;
    for (const uint8_t *c = (const uint8_t *)text; *c != 0; c++) {
        if (*c < 0x20 || *c == 0x7F || (c[0] == 0xC2 && c[1] >= 0x80 && c[1] <= 0x9F))
            return true;
    }
    return false;
}

/* Not empty, and nothing in it but white space. */
static bool is_blank(const char *text)
{
    return text[0] != 0 && (uint8_t)text[0] <= ' ' && text[strspn(text, " \t\n\v\f\r")] == 0;
}

/* Apache's words for what is wrong with a tag, a key or a message group. */
static const char *fault_of(const char *text)
{
    return is_blank(text) ? "cannot be the char sequence of whitespace"
                          : "cannot contain control character";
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

    if ((key[0] >= 'a' && key[0] <= 'z') || (key[0] != 0 && key[1] >= 'a' && key[1] <= 'z'))
        return false; /* none has a small letter */
    for (unsigned i = 0; i < ARRAY_COUNT(reserved); i++) {
        if (key[0] == reserved[i][0] && strcmp(key, reserved[i]) == 0)
            return true;
    }
    return false;
}

static bool check_body(const PB(Message) * message, struct refusal *out)
{
    if (message->body.len == 0)
        return grpc_answer_refuse(
            out, CODE_MESSAGE_BODY_EMPTY, "the message has no body (message body cannot be empty)");
    if (message->body.len > BODY_BYTES_MAX)
        return grpc_answer_refuse(out, CODE_MESSAGE_BODY_TOO_LARGE,
            "the body has %zu bytes, the limit is %u (message body cannot exceed the max %u)",
            message->body.len, BODY_BYTES_MAX, BODY_BYTES_MAX);
    return true;
}

static bool check_properties(const PB(Message) * message, size_t *size_bytes, struct refusal *out)
{
    if (message->n_user_properties > CHECK_PROPERTIES_MAX)
        return grpc_answer_refuse(out, CODE_MESSAGE_PROPERTIES_TOO_LARGE,
            "%zu user properties, the limit is %u (too many user properties, max is %u)",
            message->n_user_properties, CHECK_PROPERTIES_MAX, CHECK_PROPERTIES_MAX);
    for (size_t i = 0; i < message->n_user_properties; i++) {
        const PB(Message__UserPropertiesEntry) *entry = message->user_properties[i];

        if (is_reserved_key(entry->key))
            return grpc_answer_refuse(out, CODE_ILLEGAL_MESSAGE_PROPERTY_KEY,
                "the property key %s belongs to the system (property is used by system: %s)",
                entry->key, entry->key);
        if (has_control(entry->key) || has_control(entry->value))
            return grpc_answer_refuse(out, CODE_ILLEGAL_MESSAGE_PROPERTY_KEY,
                "user property %zu has a control character (the %s of property cannot contain "
                "control character)",
                i + 1, has_control(entry->key) ? "key" : "value");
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
                "the tag may not be blank, nor have a | or a control character (tag %s)",
                strchr(system->tag, '|') != NULL ? "cannot contain '|'" : fault_of(system->tag));
        *size_bytes += strlen(system->tag);
    }
    for (size_t i = 0; i < system->n_keys; i++) {
        if (is_blank(system->keys[i]) || has_control(system->keys[i]))
            return grpc_answer_refuse(out, CODE_ILLEGAL_MESSAGE_KEY,
                "key %zu may not be blank, nor have a control character (key %s)", i + 1,
                fault_of(system->keys[i]));
        *size_bytes += strlen(system->keys[i]);
    }
    if (*size_bytes > PROPERTIES_BYTES_MAX || system->n_keys > PROPERTIES_BYTES_MAX / 4)
        return grpc_answer_refuse(out, CODE_MESSAGE_PROPERTIES_TOO_LARGE,
            "user properties, tag and keys have %zu bytes together, the limit is %u (the total "
            "size of user property is too large, max is %u)",
            *size_bytes, PROPERTIES_BYTES_MAX, PROPERTIES_BYTES_MAX);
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
        return grpc_answer_refuse(out, CODE_ILLEGAL_MESSAGE_ID,
            "the message id is missing, or longer than 255 bytes (message id cannot be empty)");
    if (grpc_check_duration_ms(system->orphaned_transaction_recovery_duration) > RECOVERY_MS_MAX)
        return grpc_answer_refuse(out, CODE_BAD_REQUEST,
            "orphaned_transaction_recovery_duration is longer than an hour (the max transaction "
            "recovery time of message is too large, max is %u)",
            RECOVERY_MS_MAX / 1000);
    if (system->has_message_group_case != 0 &&
        (is_blank(system->message_group) || has_control(system->message_group) ||
            strlen(system->message_group) > CHECK_GROUP_KEY_BYTES_MAX))
        return grpc_answer_refuse(out, CODE_ILLEGAL_MESSAGE_GROUP,
            "the message group may not be blank, longer than %u bytes, nor have a control "
            "character (message group %s)",
            CHECK_GROUP_KEY_BYTES_MAX,
            strlen(system->message_group) > CHECK_GROUP_KEY_BYTES_MAX
                ? "exceed the max size 64"
                : fault_of(system->message_group));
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
        return grpc_answer_refuse(out, CODE_MESSAGE_CORRUPTED,
            "the messages of one request must be of one topic (topic in message is not same)");
    if (!check_body(message, out) || !check_properties(message, &size_bytes, out))
        return false;
    if (message->system_properties == NULL)
        return grpc_answer_refuse(
            out, CODE_ILLEGAL_MESSAGE_ID, "the message id is missing (message id cannot be empty)");
    return check_tag_and_keys(message->system_properties, &size_bytes, out) &&
           check_system(message, out);
}

bool grpc_check_message_send(const PB(SendMessageRequest) * request, struct refusal *out)
{
    if (request->n_messages == 0)
        return grpc_answer_refuse(
            out, CODE_MESSAGE_CORRUPTED, "the request has no message (no message to send)");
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
