/* See validate_import.h. The classic rules accept what the classic gateway stores: a message of a
 * classic producer, and the copy of any message that a classic consumer has given back. */
#include "compute/broker/validate_import.h"

#include "base/text.h"
#include "compute/broker/validate.h"
#include "net/proto/limits.h"

#define CLASSIC_PROPERTIES_BYTES_MAX 32767u
#define BORN_HOST_BYTES_MAX          255u
#define TRACE_BYTES_MAX              (16u << 10)

/* On the wire, the bytes 1 and 2 end the name and the value of a property. */
static bool is_property_text(struct bytes text)
{
    return text.size_bytes == 0 ||
           (text_is_utf8(text) && memchr(text.base, 1, text.size_bytes) == NULL &&
               memchr(text.base, 2, text.size_bytes) == NULL);
}

/* The gateway never stores these as properties. A consumer would take them for the server's. */
static bool is_field_name(struct bytes key)
{
    static const char *const names[] = { "TAGS", "RETRY_TOPIC", "POP_CK" };

    for (size_t i = 0; i < ARRAY_COUNT(names); i++) {
        if (bytes_equal_text(key, names[i]))
            return true;
    }
    return false;
}

static bool check_texts(const struct record_message *message, struct refusal *out)
{
    bool is_fine = is_property_text(message->tag) && is_property_text(message->message_group);

    for (uint32_t i = 0; i < message->key_count; i++)
        is_fine &= is_property_text(message->keys[i]);
    for (uint32_t i = 0; i < message->property_count; i++) {
        struct bytes key = message->properties[i].key;

        if (is_field_name(key))
            return refusal_set(out, CODE_ILLEGAL_MESSAGE_PROPERTY_KEY,
                "the property name %.*s is reserved: use another name", (int)key.size_bytes,
                (const char *)key.base);
        is_fine &= is_property_text(key) && is_property_text(message->properties[i].value);
    }
    return is_fine ||
           refusal_set(out, CODE_ILLEGAL_MESSAGE_PROPERTY_KEY,
               "the tag, keys, message group and properties of a classic message must be UTF-8 "
               "without the bytes 1 and 2");
}

/* Returns the least size that the producer's properties had on the wire. The gateway adds
 * ORIGIN_MESSAGE_ID after its check, and the message group may repeat a property. */
static size_t wire_bytes(const struct record_message *message)
{
    size_t size_bytes = message->key_count > 0 ? strlen("KEYS") + 1 : 0;

    for (uint32_t i = 0; i < message->key_count; i++)
        size_bytes += message->keys[i].size_bytes + 1;
    if (message->tag.size_bytes > 0)
        size_bytes += strlen("TAGS") + message->tag.size_bytes + 2;
    for (uint32_t i = 0; i < message->property_count; i++) {
        const struct record_property *property = &message->properties[i];

        if (!bytes_equal_text(property->key, "ORIGIN_MESSAGE_ID") ||
            property->value.size_bytes > NAME_BYTES_MAX)
            size_bytes += property->key.size_bytes + property->value.size_bytes + 2;
    }
    size_bytes -= size_bytes > 0; /* the last separator is optional */
    return u64_max(size_bytes, message->message_group.size_bytes);
}

static bool check_classic(const struct record_message *message, struct refusal *out)
{
    size_t size_bytes = wire_bytes(message);

    if (message->body.size_bytes > BODY_BYTES_MAX)
        return refusal_set(out, CODE_MESSAGE_BODY_TOO_LARGE,
            "the body has %zu bytes, the limit is %u", message->body.size_bytes, BODY_BYTES_MAX);
    if (size_bytes > CLASSIC_PROPERTIES_BYTES_MAX)
        return refusal_set(out, CODE_MESSAGE_PROPERTIES_TOO_LARGE,
            "the message's properties have %zu bytes, the limit is %u", size_bytes,
            CLASSIC_PROPERTIES_BYTES_MAX);
    if (message->message_id.size_bytes == 0 || message->message_id.size_bytes > NAME_BYTES_MAX)
        return refusal_set(out, CODE_ILLEGAL_MESSAGE_ID,
            "the message id is missing, or longer than %u bytes", NAME_BYTES_MAX);
    if (message->born_host.size_bytes > BORN_HOST_BYTES_MAX ||
        message->trace_context.size_bytes > TRACE_BYTES_MAX)
        return refusal_set(out, CODE_MESSAGE_PROPERTIES_TOO_LARGE,
            "born_host is longer than 255 bytes, or trace_context is longer than 16 KiB");
    if (record_message_check(message) == 0)
        return refusal_set(out, CODE_MESSAGE_PROPERTIES_TOO_LARGE,
            "the message is too large, or has more than %u keys or %u properties", RECORD_KEYS_MAX,
            RECORD_PROPERTIES_MAX);
    return check_texts(message, out);
}

bool validate_import(const struct record_message *message, bool is_classic, struct refusal *out)
{
    return is_classic ? check_classic(message, out) : validate_message(message, 0, out);
}
