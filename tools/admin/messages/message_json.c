/* See message_json.h. */
#include "tools/admin/messages/message_json.h"

#include "base/assert.h"
#include "base/text.h"
#include "meta/console/api_json.h"
#include "net/body_codec.h"

const char *message_json_type(uint8_t type)
{
    static const char *const names[] = { NULL, "normal", "fifo", "delay", "transaction", "lite",
        "priority" };

    return api_json_word(names, ARRAY_COUNT(names), type);
}

uint8_t message_json_type_implied(const struct record_message *message)
{
    if (message->delivery_time_ms != 0)
        return META_TOPIC_DELAY;
    if (message->message_group.size_bytes > 0)
        return META_TOPIC_FIFO;
    if (message->has_priority)
        return META_TOPIC_PRIORITY;
    return message->lite_topic.size_bytes > 0 ? META_TOPIC_LITE : META_TOPIC_NORMAL;
}

bool message_json_is_text(struct bytes text)
{
    return text.size_bytes == 0 ||
           (text_is_utf8(text) && memchr(text.base, 0, text.size_bytes) == NULL);
}

void message_json_put_lists(
    struct mem *mem, struct json_value *object, const struct record_message *from)
{
    struct json_value *keys = json_make_array(), *properties = json_make_object();

    for (uint32_t i = 0; i < from->key_count; i++)
        json_append_bytes(keys, from->keys[i]);
    for (uint32_t i = 0; i < from->property_count; i++) {
        const struct record_property *property = &from->properties[i];
        char *key = (char *)mem_alloc(mem, property->key.size_bytes + 1);

        if (text_copy(key, property->key.size_bytes + 1, property->key) &&
            message_json_is_text(property->key))
            json_put_bytes(properties, key, property->value);
        mem_free(mem, key);
    }
    json_put(object, "keys", keys);
    json_put(object, "properties", properties);
}

void message_json_put_encoding(struct json_value *object, const struct record_message *message)
{
    if (message->classic.codec != RECORD_CODEC_NONE)
        json_put_text(
            object, "bodyEncoding", body_codec_name((enum body_codec)message->classic.codec));
    else if (message->body_encoding == ENCODING_GZIP)
        json_put_text(object, "bodyEncoding", "gzip");
}

void message_json_put_body(struct mem *mem, struct json_value *object, struct bytes body)
{
    if (message_json_is_text(body))
        json_put_bytes(object, "body", body);
    else
        message_json_put_base64(mem, object, "bodyBase64Url", body);
}

void message_json_put_base64(
    struct mem *mem, struct json_value *object, const char *key, struct bytes body)
{
    size_t text_bytes = body.size_bytes / 3 * 4 + 8;
    char *text = (char *)mem_alloc(mem, text_bytes);

    ASSERT(text_base64_url(body, text, text_bytes) == STATUS_OK);
    json_put_text(object, key, text);
    mem_free(mem, text);
}

struct bytes message_json_unpack(
    struct mem *mem, const struct record_message *message, bool with_gzip, uint8_t **owned)
{
    bool is_packed = message->classic.codec != RECORD_CODEC_NONE ||
                     (with_gzip && message->body_encoding == ENCODING_GZIP);
    struct body_buffer plain;

    *owned = NULL;
    if (!is_packed || body_codec_unpack(mem, message->body, BODY_BYTES_MAX, &plain) != STATUS_OK)
        return message->body;
    *owned = plain.base;
    return bytes_make(plain.base, plain.size_bytes);
}

static int digit_of(uint8_t letter)
{
    if (letter >= 'A' && letter <= 'Z')
        return letter - 'A';
    if (letter >= 'a' && letter <= 'z')
        return letter - 'a' + 26;
    if (letter >= '0' && letter <= '9')
        return letter - '0' + 52;
    if (letter == '+' || letter == '-')
        return 62;
    return letter == '/' || letter == '_' ? 63 : -1;
}

enum status message_json_base64(struct bytes text, uint8_t *out, size_t *out_bytes)
{
    uint32_t bits = 0, bit_count = 0, padding_count = 0;
    size_t used_bytes = 0;

    for (size_t i = 0; i < text.size_bytes; i++) {
        int digit = digit_of(text.base[i]);

        if (text.base[i] == '\n' || text.base[i] == '\r') /* base64(1) wraps its lines */
            continue;
        if (text.base[i] == '=' && ++padding_count <= 2)
            continue;
        if (digit < 0 || padding_count > 0)
            return STATUS_INVALID;
        bits = (bits & 0xff) << 6 | (uint32_t)digit;
        bit_count += 6;
        if (bit_count >= 8) {
            bit_count -= 8;
            out[used_bytes++] = (uint8_t)(bits >> bit_count);
        }
    }
    if (bit_count == 6)
        return STATUS_INVALID;
    *out_bytes = used_bytes;
    return STATUS_OK;
}
