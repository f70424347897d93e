/* See message_line.h. */
#include "tools/tidectl/cmd/messages/message_line.h"

#include <stdarg.h>
#include <stdio.h>
#include <strings.h>

#include "base/assert.h"
#include "base/text.h"
#include "compute/broker/validate_import.h"
#include "meta/console/api_json.h"
#include "net/body_codec.h"
#include "net/json.h"
#include "net/proto/lite.h"
#include "tools/admin/messages/message_from.h"
#include "tools/admin/messages/message_json.h"

/* ---- writing --------------------------------------------------------------------------------- */

/* In the standard alphabet and with padding, as base64(1) and jq read it. */
static void put_base64(struct mem *mem, struct json_value *object, struct bytes body)
{
    size_t text_bytes = body.size_bytes / 3 * 4 + 8, used = 0;
    char *text = (char *)mem_alloc(mem, text_bytes);

    ASSERT(text_base64_url(body, text, text_bytes) == STATUS_OK);
    for (; text[used] != 0; used++) {
        if (text[used] == '-' || text[used] == '_')
            text[used] = text[used] == '-' ? '+' : '/';
    }
    while (used % 4 != 0)
        text[used++] = '=';
    json_put_bytes(object, "bodyBase64", bytes_make(text, used));
    mem_free(mem, text);
}

/* Other control characters would take six bytes each in JSON. */
static bool is_plain_text(struct bytes body)
{
    for (size_t i = 0; i < body.size_bytes; i++) {
        uint8_t byte = body.base[i];

        if (byte < ' ' && byte != '\t' && byte != '\n' && byte != '\r')
            return false;
    }
    return text_is_utf8(body);
}

static bool has_only_texts(const struct record_message *message)
{
    bool is_fine =
        message_json_is_text(message->message_id) && message_json_is_text(message->tag) &&
        message_json_is_text(message->message_group) && message_json_is_text(message->lite_topic) &&
        message_json_is_text(message->trace_context) && message_json_is_text(message->born_host);

    for (uint32_t i = 0; i < message->key_count; i++)
        is_fine &= message_json_is_text(message->keys[i]);
    for (uint32_t i = 0; i < message->property_count; i++)
        is_fine &= message_json_is_text(message->properties[i].key) &&
                   message_json_is_text(message->properties[i].value);
    return is_fine;
}

static void put_body(struct mem *mem, struct json_value *object, const struct record_message *from)
{
    uint8_t *owned;
    struct bytes body = message_json_unpack(mem, from, false, &owned);

    if (owned == NULL)
        message_json_put_encoding(object, from);
    if (is_plain_text(body))
        json_put_bytes(object, "body", body);
    else
        put_base64(mem, object, body);
    mem_free(mem, owned);
}

char *message_line_format(struct mem *mem, const struct record_message *message)
{
    if (!has_only_texts(message))
        return NULL;
    struct json_value *object = json_make_object();
    json_put_bytes(object, "messageId", message->message_id);
    json_put_text(object, "type", message_json_type(message->message_type));
    if (message->queue < QUEUES_MAX) /* the number of a lite topic's queue is internal */
        json_put_u64(object, "queue", message->queue);
    json_put_u64(object, "offset", message->offset);
    api_json_put_time(object, "stored", message->store_time_ms);
    api_json_put_time(object, "born", message->born_time_ms);
    json_put_bytes(object, "bornHost", message->born_host);
    if (message->has_tag)
        json_put_bytes(object, "tag", message->tag);
    message_json_put_lists(mem, object, message);
    if (message->has_message_group)
        json_put_bytes(object, "messageGroup", message->message_group);
    if (message->message_type == META_TOPIC_DELAY)
        api_json_put_time(object, "deliveryTime", u64_max(message->delivery_time_ms, 1));
    if (message->has_priority)
        json_put_u64(object, "priority", message->priority);
    if (message->lite_topic.size_bytes > 0)
        json_put_bytes(object, "liteTopic", message->lite_topic);
    if (message->has_trace_context)
        json_put_bytes(object, "traceContext", message->trace_context);
    if (message->has_origin_topic)
        json_put_bytes(object, "originTopic", message->origin_topic);
    if (message->classic.serial != 0)
        json_put_bool(object, "classic", true);
    if (message->classic.flag != 0)
        json_put_u64(object, "flag", message->classic.flag);
    put_body(mem, object, message);
    char *line = json_print(mem, object, JSON_STYLE_WIRE);
    json_release(object);
    return line;
}

/* ---- reading: one value ---------------------------------------------------------------------- */

struct parsing {
    struct arena *arena;
    struct message_line line;
    struct record_property *properties;
    uint32_t body_count;
    char *error; /* empty until the first problem */
};

PRINTF_LIKE(2, 3) static void refuse(struct parsing *parsing, const char *format, ...)
{
    va_list arguments;

    if (parsing->error[0] != 0)
        return;
    va_start(arguments, format);
    (void)vsnprintf(parsing->error, MESSAGE_LINE_ERROR_BYTES, format, arguments);
    va_end(arguments);
}

static void *space(struct parsing *parsing, size_t size_bytes)
{
    void *memory = arena_alloc(parsing->arena, size_bytes + 1);

    if (memory == NULL)
        refuse(parsing, "the message is too large");
    return memory;
}

static struct bytes keep(struct parsing *parsing, const char *text)
{
    size_t size_bytes = strlen(text);
    void *copy = space(parsing, size_bytes);

    if (copy == NULL)
        return BYTES_NONE;
    memcpy(copy, text, size_bytes);
    return bytes_make(copy, size_bytes);
}

/* The member `key` of `object`. Each reader has refused the line if it returns its fallback. */
struct member {
    struct parsing *parsing;
    const struct json_value *object;
    const char *key;
};

static const char *text_of(struct member at)
{
    const char *text = json_get_text(at.object, at.key, NULL);

    if (text == NULL)
        refuse(at.parsing, "\"%.64s\" must be a string", at.key);
    return text == NULL ? "" : text;
}

static struct bytes bytes_of(struct member at)
{
    return keep(at.parsing, text_of(at));
}

static uint32_t number_of(struct member at, uint32_t max)
{
    uint64_t number = json_get_u64(at.object, at.key, UINT64_MAX);

    if (number > max)
        refuse(at.parsing, "\"%s\" must be a whole number from 0 to %u", at.key, max);
    return number > max ? 0 : (uint32_t)number;
}

static uint64_t time_of(struct member at)
{
    const char *text = json_get_text(at.object, at.key, "");
    struct message_from from;

    if (text[0] >= '0' && text[0] <= '9' && message_from_parse(text, 0, &from) == STATUS_OK &&
        from.kind == MESSAGE_FROM_TIME)
        return u64_max(from.value, 1);
    refuse(at.parsing, "\"%s\" must be a time such as \"2027-01-31T09:00:00Z\"", at.key);
    return 0;
}

/* ---- reading: the fields --------------------------------------------------------------------- */

static void type_read(struct member at)
{
    const char *text = text_of(at);

    at.parsing->line.has_type = true;
    for (uint8_t type = META_TOPIC_NORMAL; type <= (uint8_t)META_TOPIC_PRIORITY; type++) {
        if (strcasecmp(text, message_json_type(type)) == 0) {
            at.parsing->line.message.message_type = type;
            return;
        }
    }
    refuse(at.parsing,
        "\"%.64s\" is not a type; use normal, fifo, delay, transaction, lite or priority", text);
}

static void encoding_read(struct member at)
{
    const char *text = text_of(at);

    for (unsigned codec = RECORD_CODEC_ZLIB; codec <= RECORD_CODEC_ZSTD; codec++) {
        if (strcasecmp(text, body_codec_name((enum body_codec)codec)) == 0) {
            at.parsing->line.message.classic.codec = (uint8_t)codec;
            return;
        }
    }
    if (strcasecmp(text, "gzip") == 0)
        at.parsing->line.message.body_encoding = ENCODING_GZIP;
    else if (strcasecmp(text, "identity") != 0)
        refuse(at.parsing,
            "\"%.64s\" is not a body encoding; use identity, gzip, zlib, lz4 or zstd", text);
}

static void base64_read(struct member at)
{
    struct bytes text = bytes_from_text(text_of(at));
    uint8_t *body = (uint8_t *)space(at.parsing, text.size_bytes);
    size_t size_bytes = 0;

    if (body != NULL && message_json_base64(text, body, &size_bytes) != STATUS_OK)
        refuse(at.parsing, "\"%s\" is not valid base64", at.key);
    at.parsing->line.message.body = bytes_make(body, size_bytes);
}

static void keys_read(struct member at)
{
    const struct json_value *list = json_get(at.object, at.key);
    size_t count = json_count(list);
    struct bytes *keys = (struct bytes *)space(at.parsing, count * sizeof(*keys));
    bool is_fine = json_is_list(list);

    for (size_t i = 0; keys != NULL && i < count; i++) {
        is_fine &= json_at_text(list, i, NULL) != NULL;
        keys[i] = keep(at.parsing, json_at_text(list, i, ""));
    }
    if (!is_fine)
        refuse(at.parsing, "\"keys\" must be an array of strings, such as [\"order-7\"]");
    at.parsing->line.message.keys = keys;
    at.parsing->line.message.key_count = (uint32_t)count;
}

static void on_property(const char *key, const char *text, void *context)
{
    struct parsing *parsing = (struct parsing *)context;
    uint32_t *count = &parsing->line.message.property_count;

    parsing->properties[(*count)++] =
        (struct record_property){ keep(parsing, key), keep(parsing, text) };
}

static void on_counted(UNUSED const char *key, UNUSED const struct json_value *value, void *count)
{
    ++*(size_t *)count;
}

/* A whole number or a truth value becomes its text, which is what consumers would see anyway. */
static void properties_read(struct member at)
{
    struct parsing *parsing = at.parsing;
    const struct json_value *object = json_get(at.object, at.key);
    size_t count = 0;

    json_each_member(object, on_counted, &count);
    parsing->properties =
        (struct record_property *)space(parsing, count * sizeof(*parsing->properties));
    parsing->line.message.properties = parsing->properties;
    if (parsing->properties != NULL)
        json_each_scalar(object, on_property, parsing);
    if (!json_is_map(object) || parsing->line.message.property_count != count)
        refuse(
            parsing, "\"properties\" must be an object of strings, such as {\"color\": \"red\"}");
}

/* These describe where a message was. `message show` and `message tail` print some of them. */
static bool is_ignored(const char *key)
{
    static const char *const keys[] = { "offset", "stored", "topic", "originTopic", "shard",
        "position", "place", "attempt", "bodyBytes" };

    for (size_t i = 0; i < ARRAY_COUNT(keys); i++) {
        if (strcmp(key, keys[i]) == 0)
            return true;
    }
    return false;
}

#define IS(name) (strcmp(at.key, name) == 0)

static bool optional_read(struct member at)
{
    struct record_message *message = &at.parsing->line.message;

    if (IS("tag")) {
        message->has_tag = true;
        message->tag = bytes_of(at);
    } else if (IS("messageGroup")) {
        message->has_message_group = true;
        message->message_group = bytes_of(at);
    } else if (IS("traceContext")) {
        message->has_trace_context = true;
        message->trace_context = bytes_of(at);
    } else if (IS("priority")) {
        message->has_priority = true;
        message->priority = number_of(at, INT32_MAX);
    } else if (IS("queue")) {
        at.parsing->line.has_queue = true;
        at.parsing->line.queue = number_of(at, UINT32_MAX);
    } else if (IS("classic")) {
        at.parsing->line.is_classic = json_get_bool(at.object, at.key, false);
        if (at.parsing->line.is_classic != json_get_bool(at.object, at.key, true))
            refuse(at.parsing, "\"classic\" must be true or false");
    } else {
        return false;
    }
    return true;
}

static void member_read(struct member at)
{
    struct record_message *message = &at.parsing->line.message;

    at.parsing->body_count += IS("body") || IS("bodyBase64") || IS("bodyBase64Url");
    if (IS("body"))
        message->body = bytes_of(at);
    else if (IS("bodyBase64") || IS("bodyBase64Url"))
        base64_read(at);
    else if (IS("bodyEncoding"))
        encoding_read(at);
    else if (IS("messageId"))
        message->message_id = bytes_of(at);
    else if (IS("type"))
        type_read(at);
    else if (IS("keys"))
        keys_read(at);
    else if (IS("properties"))
        properties_read(at);
    else if (IS("born"))
        message->born_time_ms = time_of(at);
    else if (IS("bornHost"))
        message->born_host = bytes_of(at);
    else if (IS("deliveryTime") || IS("deliverAt"))
        message->delivery_time_ms = time_of(at);
    else if (IS("liteTopic"))
        message->lite_topic = bytes_of(at);
    else if (IS("flag"))
        message->classic.flag = number_of(at, UINT32_MAX);
    else if (!optional_read(at) && !is_ignored(at.key))
        refuse(at.parsing, "the field \"%.64s\" is unknown", at.key);
}

/* ---- reading: the line ----------------------------------------------------------------------- */

static void field_check(struct parsing *parsing, uint8_t type, const char *key, bool is_there)
{
    uint8_t actual = parsing->line.message.message_type;

    if (actual == type && !is_there)
        refuse(parsing, "a message of type %s needs \"%s\"", message_json_type(type), key);
    if (actual != type && is_there && type != META_TOPIC_FIFO)
        refuse(parsing, "a message of type %s cannot have \"%s\"", message_json_type(actual), key);
}

static void message_check(struct parsing *parsing)
{
    struct record_message *message = &parsing->line.message;
    struct refusal refusal;

    if (parsing->body_count != 1)
        refuse(parsing, "a message needs either \"body\" or \"bodyBase64\"");
    if (!parsing->line.has_type)
        message->message_type = message_json_type_implied(message);
    field_check(parsing, META_TOPIC_FIFO, "messageGroup", message->message_group.size_bytes > 0);
    field_check(parsing, META_TOPIC_DELAY, "deliveryTime", message->delivery_time_ms != 0);
    field_check(parsing, META_TOPIC_PRIORITY, "priority", message->has_priority);
    field_check(parsing, META_TOPIC_LITE, "liteTopic", message->lite_topic.size_bytes > 0);
    if (message->lite_topic.size_bytes > LITE_NAME_BYTES_MAX)
        refuse(parsing, "\"liteTopic\" is longer than %u bytes", (unsigned)LITE_NAME_BYTES_MAX);
    if (message->classic.codec != RECORD_CODEC_NONE && !parsing->line.is_classic)
        refuse(parsing, "this \"bodyEncoding\" needs \"classic\": true");
    /* Only a classic part has a flag and a codec. */
    message->classic.serial =
        message->classic.flag != 0 || message->classic.codec != RECORD_CODEC_NONE;

    struct record_message named = *message;
    if (named.message_id.size_bytes == 0)
        named.message_id = BYTES_LITERAL("0"); /* the import gives it an id */
    if (parsing->error[0] == 0 && !validate_import(&named, parsing->line.is_classic, &refusal))
        refuse(parsing, "%s", refusal.text);
}

/* Refuses in one pass what would cost the JSON parser much time or memory. */
static void shape_check(struct parsing *parsing, struct bytes text)
{
    uint32_t depth = 0, value_count = 0;
    bool is_in_string = false;

    if (text.size_bytes > MESSAGE_LINE_BYTES_MAX)
        refuse(
            parsing, "the line is longer than the limit of %u MiB", MESSAGE_LINE_BYTES_MAX >> 20);
    if (text.size_bytes == 0 || text.base[0] != '{')
        refuse(parsing, "each line must be one JSON object, such as {\"body\": \"hello\"}");
    for (size_t i = 0; i < text.size_bytes && parsing->error[0] == 0; i++) {
        uint8_t byte = text.base[i];

        if (byte == '"')
            is_in_string = !is_in_string;
        else if (is_in_string)
            i += byte == '\\';
        else if ((byte == '{' || byte == '[') && ++depth > MESSAGE_LINE_DEPTH_MAX)
            refuse(parsing,
                "the line is nested deeper than the limit of %u levels; write a JSON body as a "
                "string",
                MESSAGE_LINE_DEPTH_MAX);
        else if ((byte == '}' || byte == ']') && depth > 0)
            depth--;
        else if (byte == ',' && ++value_count == MESSAGE_LINE_VALUES_MAX)
            refuse(parsing, "the line has more than %u values", MESSAGE_LINE_VALUES_MAX);
    }
}

static void on_member(const char *key, const struct json_value *value, void *context)
{
    struct member at = *(const struct member *)context;

    at.key = key;
    if (!json_is_nothing(value))
        member_read(at);
}

/* Joining files with cat(1) leaves a byte-order mark at the start of a later line. */
static struct bytes trimmed(struct bytes text)
{
    if (text.size_bytes >= 3 && memcmp(text.base, "\xEF\xBB\xBF", 3) == 0)
        text = bytes_after(text, 3);
    if (text.size_bytes > 0 && text.base[text.size_bytes - 1] == 0x1A) /* the Ctrl-Z of DOS */
        text.size_bytes--;
    return text_trim(text);
}

bool message_line_is_empty(struct bytes text)
{
    text = trimmed(text);
    return text.size_bytes == 0 || text.base[0] == '#' ||
           (text.size_bytes >= 2 && memcmp(text.base, "//", 2) == 0);
}

enum status message_line_parse(
    struct bytes text, struct arena *arena, struct message_line *out, char *error)
{
    static const char prefix[] = "line 1: "; /* the caller knows the true line */
    struct parsing parsing = {
        .arena = arena, .line.message.body_encoding = ENCODING_IDENTITY, .error = error
    };
    struct json_value *object = NULL;
    char reason[JSON_ERROR_BYTES];

    error[0] = 0;
    text = trimmed(text);
    shape_check(&parsing, text);
    if (error[0] != 0)
        return STATUS_INVALID;
    if (json_parse(text, &object, reason) != STATUS_OK) {
        if (strstr(reason, "JSON_ALLOW_NUL") != NULL)
            refuse(
                &parsing, "a string cannot contain \\u0000; write such a body as \"bodyBase64\"");
        refuse(&parsing, "invalid JSON: %s",
            reason + (strncmp(reason, prefix, strlen(prefix)) == 0 ? strlen(prefix) : 0));
        return STATUS_INVALID;
    }
    json_each_member(object, on_member, &(struct member){ &parsing, object, NULL });
    json_release(object);
    message_check(&parsing);
    if (error[0] != 0)
        return STATUS_INVALID;
    *out = parsing.line;
    return STATUS_OK;
}
