/* See validate.h. The checks run in the same order as in Apache's proxy, because the order decides
 * which code a request with two errors gets. Programs match the proxy's error texts, so these are
 * added in parentheses. */
#include "compute/broker/validate.h"

#include "base/text.h"
#include "net/proto/limits.h"

#define BORN_HOST_BYTES_MAX 255
#define TRACE_BYTES_MAX     (16u << 10)
#define CHECK_DELAY_MS_MAX  3600000u

#define TEXT(slice) (int)(slice).size_bytes, (const char *)(slice).base

static_assert(PROPERTIES_BYTES_MAX <= VALIDATE_FILTER_BYTES_MAX, "every tag can be subscribed to");
static_assert(VALIDATE_FILTER_BYTES_MAX <= UINT16_MAX, "nodes send a tag's length in two bytes");

static bool contains(struct bytes text, char character)
{
    return text.size_bytes > 0 && memchr(text.base, character, text.size_bytes) != NULL;
}

/* Precondition: `text` is not empty. */
static bool is_listed(struct bytes text, const char *const *list, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (text.base[0] == (uint8_t)list[i][0] && bytes_equal_text(text, list[i]))
            return true;
    }
    return false;
}

/* ---- names ----------------------------------------------------------------------------------- */

static bool is_name_character(uint8_t c)
{
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '_' ||
           c == '-' || c == '%' || c == '|';
}

static bool check_name(
    const char *what, struct bytes name, enum client_code code, struct refusal *out)
{
    bool is_topic = code == CODE_ILLEGAL_TOPIC;

    if (name.size_bytes == 0)
        return refusal_set(out, code, "the %s name is missing (%s is blank)", what,
            is_topic ? "The specified topic" : "the specified group");
    if (name.size_bytes > NAME_BYTES_MAX)
        return refusal_set(out, code,
            "the %s name is longer than %u characters (it is longer than %s max length)", what,
            NAME_BYTES_MAX, is_topic ? "topic" : "group");
    for (size_t i = 0; i < name.size_bytes; i++) {
        if (!is_name_character(name.base[i]))
            return refusal_set(out, code,
                "the %s name may have letters, digits, _, -, %% and | only; character %zu is not "
                "allowed "
                "(it contains illegal characters)",
                what, i + 1);
    }
    return true;
}

bool validate_topic(struct bytes name, struct refusal *out)
{
    return check_name("topic", name, CODE_ILLEGAL_TOPIC, out);
}

bool validate_send_topic(struct bytes name, struct refusal *out)
{
    static const char *const reserved[] = { "TBW102", "SCHEDULE_TOPIC_XXXX",
        "RMQ_SYS_TRANS_HALF_TOPIC", "RMQ_SYS_TRANS_OP_HALF_TOPIC", "TRANS_CHECK_MAX_TIME_TOPIC",
        "SELF_TEST_TOPIC", "OFFSET_MOVED_EVENT", "CHECKPOINT_TOPIC" };

    if (!validate_topic(name, out))
        return false;
    if (name.base[0] == '%' || (name.size_bytes >= 8 && memcmp(name.base, "rmq_sys_", 8) == 0) ||
        is_listed(name, reserved, ARRAY_COUNT(reserved)))
        return refusal_set(out, CODE_ILLEGAL_TOPIC,
            "topic \"%.*s\" belongs to the system (cannot access system topic)", TEXT(name));
    return true;
}

bool validate_group(struct bytes name, struct refusal *out)
{
    return check_name("consumer group", name, CODE_ILLEGAL_CONSUMER_GROUP, out);
}

const char *validate_type_name(int type)
{
    static const char *const names[] = { "UNSPECIFIED", "NORMAL", "FIFO", "DELAY", "TRANSACTION",
        "LITE", "PRIORITY", "MIXED" };

    return type >= 0 && type < (int)ARRAY_COUNT(names) ? names[type] : "UNKNOWN";
}

/* ---- messages -------------------------------------------------------------------------------- */

/* Looks for the characters that Java's isISOControl() accepts: C0, DEL and C1. */
static bool has_control(struct bytes text)
{
    if (text_is_printable_ascii(text))
        return false;
    for (size_t i = 0; i < text.size_bytes; i++) {
        const uint8_t *c = &text.base[i];

        if (*c < 0x20 || *c == 0x7F ||
            (*c == 0xC2 && i + 1 < text.size_bytes && c[1] >= 0x80 && c[1] <= 0x9F))
            return true;
    }
    return false;
}

/* Returns true if the text has only white space. An empty text is not blank. */
static bool is_blank(struct bytes text)
{
    for (size_t i = 0; i < text.size_bytes; i++) {
        if (text.base[i] != ' ' && (text.base[i] < '\t' || text.base[i] > '\r'))
            return false;
    }
    return text.size_bytes > 0;
}

/* Returns Apache's text for a tag, key or message group that is blank or has a control
 * character. */
static const char *apache_text(struct bytes text)
{
    return is_blank(text) ? "cannot be the char sequence of whitespace"
                          : "cannot contain control character";
}

bool validate_is_system_property(struct bytes key)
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

    /* No reserved key has a lower-case letter, so most keys need no search. */
    if (key.size_bytes < 2 || (key.base[0] >= 'a' && key.base[0] <= 'z') ||
        (key.base[1] >= 'a' && key.base[1] <= 'z'))
        return false;
    return is_listed(key, reserved, ARRAY_COUNT(reserved));
}

static bool check_body(struct bytes body, struct refusal *out)
{
    if (body.size_bytes == 0)
        return refusal_set(
            out, CODE_MESSAGE_BODY_EMPTY, "the message has no body (message body cannot be empty)");
    if (body.size_bytes > BODY_BYTES_MAX)
        return refusal_set(out, CODE_MESSAGE_BODY_TOO_LARGE,
            "the body has %zu bytes, the limit is %u (message body cannot exceed the max %u)",
            body.size_bytes, BODY_BYTES_MAX, BODY_BYTES_MAX);
    return true;
}

/* Adds the size of the properties to `*size_bytes`. */
static bool check_properties(
    const struct record_message *message, size_t *size_bytes, struct refusal *out)
{
    if (message->property_count > VALIDATE_PROPERTIES_MAX)
        return refusal_set(out, CODE_MESSAGE_PROPERTIES_TOO_LARGE,
            "%u user properties, the limit is %u (too many user properties, max is %u)",
            message->property_count, VALIDATE_PROPERTIES_MAX, VALIDATE_PROPERTIES_MAX);
    for (uint32_t i = 0; i < message->property_count; i++) {
        struct bytes key = message->properties[i].key, value = message->properties[i].value;

        if (validate_is_system_property(key))
            return refusal_set(out, CODE_ILLEGAL_MESSAGE_PROPERTY_KEY,
                "the property name %.*s is reserved: use another name (property is used by system: "
                "%.*s)",
                TEXT(key), TEXT(key));
        if (has_control(key) || has_control(value))
            return refusal_set(out, CODE_ILLEGAL_MESSAGE_PROPERTY_KEY,
                "user property %u has a control character (the %s of property cannot contain "
                "control character)",
                i + 1, has_control(key) ? "key" : "value");
        *size_bytes += key.size_bytes + value.size_bytes;
    }
    return true;
}

/* The tag and the keys share one size limit with the properties, which have `size_bytes`. */
static bool check_tag_and_keys(
    const struct record_message *message, size_t size_bytes, struct refusal *out)
{
    struct bytes tag = message->tag;

    if (tag.size_bytes > 0 && (is_blank(tag) || contains(tag, '|') || has_control(tag)))
        return refusal_set(out, CODE_ILLEGAL_MESSAGE_TAG,
            "a tag must not be blank, or contain a | or a control character (tag %s)",
            contains(tag, '|') ? "cannot contain '|'" : apache_text(tag));
    size_bytes += tag.size_bytes;
    for (uint32_t i = 0; i < message->key_count; i++) {
        if (is_blank(message->keys[i]) || has_control(message->keys[i]))
            return refusal_set(out, CODE_ILLEGAL_MESSAGE_KEY,
                "key %u must not be blank, or contain a control character (key %s)", i + 1,
                apache_text(message->keys[i]));
        size_bytes += message->keys[i].size_bytes;
    }
    if (size_bytes > PROPERTIES_BYTES_MAX || message->key_count > PROPERTIES_BYTES_MAX / 4)
        return refusal_set(out, CODE_MESSAGE_PROPERTIES_TOO_LARGE,
            "user properties, tag and keys have %zu bytes together, the limit is %u (the total "
            "size of user property is too large, max is %u)",
            size_bytes, PROPERTIES_BYTES_MAX, PROPERTIES_BYTES_MAX);
    return true;
}

static bool check_message_group(struct bytes group, struct refusal *out)
{
    bool is_long = group.size_bytes > VALIDATE_MESSAGE_GROUP_BYTES_MAX;

    if (group.size_bytes > 0 && (is_long || is_blank(group) || has_control(group)))
        return refusal_set(out, CODE_ILLEGAL_MESSAGE_GROUP,
            "the message group must not be blank, be longer than %u bytes, or contain a control "
            "character (message group %s)",
            VALIDATE_MESSAGE_GROUP_BYTES_MAX,
            is_long ? "exceed the max size 64" : apache_text(group));
    return true;
}

bool validate_message(
    const struct record_message *message, uint64_t check_delay_ms, struct refusal *out)
{
    struct bytes id = message->message_id;
    size_t size_bytes = 0;

    if (!check_body(message->body, out) || !check_properties(message, &size_bytes, out) ||
        !check_tag_and_keys(message, size_bytes, out))
        return false;
    if (id.size_bytes == 0 || id.size_bytes > NAME_BYTES_MAX || is_blank(id))
        return refusal_set(out, CODE_ILLEGAL_MESSAGE_ID,
            "the message id is missing, or longer than 255 bytes (message id cannot be empty)");
    if (check_delay_ms > CHECK_DELAY_MS_MAX)
        return refusal_set(out, CODE_BAD_REQUEST,
            "orphaned_transaction_recovery_duration is longer than an hour (the max transaction "
            "recovery time of message is too large, max is %u)",
            CHECK_DELAY_MS_MAX / 1000);
    if (!check_message_group(message->message_group, out))
        return false;
    if (message->born_host.size_bytes > BORN_HOST_BYTES_MAX ||
        message->trace_context.size_bytes > TRACE_BYTES_MAX)
        return refusal_set(out, CODE_MESSAGE_PROPERTIES_TOO_LARGE,
            "born_host is longer than 255 bytes, or trace_context is longer than 16 KiB");
    return true;
}

bool validate_batch(size_t count, struct refusal *out)
{
    if (count == 0)
        return refusal_set(
            out, CODE_MESSAGE_CORRUPTED, "the request has no message (no message to send)");
    if (count > SEND_MESSAGES_MAX)
        return refusal_set(out, CODE_BAD_REQUEST, "%zu messages in one request, the limit is %u",
            count, SEND_MESSAGES_MAX);
    return true;
}

/* ---- filters --------------------------------------------------------------------------------- */

static struct bytes trim(struct bytes text)
{
    while (text.size_bytes > 0 && text.base[0] <= ' ')
        text = bytes_after(text, 1);
    while (text.size_bytes > 0 && text.base[text.size_bytes - 1] <= ' ')
        text.size_bytes--;
    return text;
}

/* Returns the text before the next "||", and moves `rest` behind that separator. */
static struct bytes next_tag(struct bytes *rest)
{
    struct bytes tag = *rest;

    for (size_t i = 0; i + 1 < tag.size_bytes; i++) {
        if (tag.base[i] == '|' && tag.base[i + 1] == '|') {
            *rest = bytes_after(tag, i + 2);
            return bytes_make(tag.base, i);
        }
    }
    *rest = BYTES_NONE;
    return tag;
}

/* Spaces around a tag are not part of it. A producer can send a tag with such spaces, though, so an
 * expression with a single tag also matches exactly as it is written. */
static bool split_tags(struct bytes expression, bool is_classic, struct arena *arena,
    struct filter *filter, struct refusal *out)
{
    struct bytes rest = trim(expression);
    bool is_padded = rest.size_bytes < expression.size_bytes && !contains(rest, '|');
    size_t capacity = u64_min(rest.size_bytes / 3 + 2, FILTER_TAGS_MAX); /* "t||" has 3 bytes */
    struct bytes *tags = (struct bytes *)arena_alloc(arena, capacity * sizeof(*tags));
    uint32_t count = 0;

    if (tags == NULL)
        return refusal_set(out, CODE_TOO_MANY_REQUESTS, "out of memory for this request");
    while (rest.size_bytes > 0) {
        struct bytes tag = trim(next_tag(&rest));

        if (tag.size_bytes == 0)
            continue;
        if (!is_classic && contains(tag, '|'))
            return refusal_set(out, CODE_ILLEGAL_FILTER_EXPRESSION,
                "separate the tags of a filter with ||; a tag cannot contain a single |");
        if (count == FILTER_TAGS_MAX && is_classic)
            return true;
        if (count == FILTER_TAGS_MAX)
            return refusal_set(out, CODE_ILLEGAL_FILTER_EXPRESSION,
                "a filter may name at most %u tags", FILTER_TAGS_MAX);
        tags[count++] = tag;
    }
    if (count == 0)
        return refusal_set(
            out, CODE_ILLEGAL_FILTER_EXPRESSION, "the filter names no tag: use * for all");
    if (is_padded)
        tags[count++] = expression;
    filter->tags = tags;
    filter->tag_count = count;
    return true;
}

bool validate_tag_filter(
    struct bytes expression, struct arena *arena, struct filter *filter, struct refusal *out)
{
    struct bytes text = trim(expression);

    *filter = (struct filter){ 0 };
    if (expression.size_bytes > VALIDATE_FILTER_BYTES_MAX)
        return refusal_set(out, CODE_ILLEGAL_FILTER_EXPRESSION,
            "the filter is longer than %u bytes", VALIDATE_FILTER_BYTES_MAX);
    for (size_t i = 0; i < text.size_bytes; i++) {
        if (text.base[i] < ' ' || text.base[i] == 0x7F)
            return refusal_set(
                out, CODE_ILLEGAL_FILTER_EXPRESSION, "the filter has a control character");
    }
    if (text.size_bytes == 0 || bytes_equal_text(text, "*"))
        return true;
    return split_tags(expression, false, arena, filter, out);
}

bool validate_classic_tag_filter(
    struct bytes expression, struct arena *arena, struct filter *filter, struct refusal *out)
{
    struct bytes text = trim(expression);

    *filter = (struct filter){ 0 };
    return text.size_bytes == 0 || bytes_equal_text(text, "*") ||
           expression.size_bytes > VALIDATE_FILTER_BYTES_MAX ||
           split_tags(expression, true, arena, filter, out);
}

bool validate_sql_filter(
    struct bytes expression, struct arena *arena, struct filter *filter, struct refusal *out)
{
    char why[FILTER_SENTENCE_BYTES];

    *filter = (struct filter){ 0 };
    enum status status = filter_sql_compile(expression, arena, &filter->sql, why);
    if (status == STATUS_INVALID)
        return refusal_set(out, CODE_ILLEGAL_FILTER_EXPRESSION, "%s", why);
    return status == STATUS_OK ||
           refusal_set(out, CODE_TOO_MANY_REQUESTS, "out of memory for this request");
}

/* ---- invisible times ------------------------------------------------------------------------- */

bool validate_invisible(int64_t invisible_ms, uint64_t min_ms, struct refusal *out)
{
    if (invisible_ms < (int64_t)min_ms)
        return refusal_set(out, CODE_ILLEGAL_INVISIBLE_TIME,
            "the invisible duration must be between %llu s and 12 h (the invisibleTime is too "
            "small. min is %llu)",
            (unsigned long long)min_ms / 1000, (unsigned long long)min_ms);
    if (invisible_ms > (int64_t)VALIDATE_INVISIBLE_MS_MAX)
        return refusal_set(out, CODE_ILLEGAL_INVISIBLE_TIME,
            "the invisible duration must be between %llu s and 12 h (the invisibleTime is too "
            "large. max is %u)",
            (unsigned long long)min_ms / 1000, VALIDATE_INVISIBLE_MS_MAX);
    return true;
}
