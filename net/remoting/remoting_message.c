/* See remoting_message.h. */
#include "net/remoting/remoting_message.h"

#include "base/checksum.h"
#include "base/text.h"

/* Amendments must leave space for the properties that each delivery adds, and in a large batch they
 * must leave the request's memory to the messages. */
#define AMENDED_BYTES_MAX     (REMOTING_PROPERTIES_BYTES_MAX - 768u)
#define AMEND_ARENA_BYTES_MAX (4u << 20)

#define REFUSE(status, ...) ((void)text_format(why, REMOTING_FAULT_BYTES, __VA_ARGS__), (status))

/* Takes the text before `separator` off `rest`, or all of it. */
static struct bytes take_until(struct bytes *rest, uint8_t separator)
{
    const uint8_t *end = rest->size_bytes == 0
                             ? NULL
                             : (const uint8_t *)memchr(rest->base, separator, rest->size_bytes);
    struct bytes taken =
        bytes_make(rest->base, end == NULL ? rest->size_bytes : (size_t)(end - rest->base));

    *rest = bytes_after(*rest, taken.size_bytes + (end != NULL));
    return taken;
}

/* Like Apache, this skips a property without a key or without a value. */
bool remoting_property_next(struct bytes *rest, struct record_property *out)
{
    while (rest->size_bytes > 0) {
        out->value = take_until(rest, REMOTING_VALUE_END);
        out->key = take_until(&out->value, REMOTING_KEY_END);
        if (out->key.size_bytes > 0 && out->value.size_bytes > 0)
            return true;
    }
    return false;
}

struct bytes remoting_property_find(struct bytes properties, const char *key)
{
    struct record_property property;
    struct bytes value = BYTES_NONE;

    while (remoting_property_next(&properties, &property)) {
        if (bytes_equal_text(property.key, key))
            value = property.value;
    }
    return value;
}

static bool is_among(struct bytes key, const struct record_property *list, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        if (bytes_equal(key, list[i].key))
            return true;
    }
    return false;
}

static size_t pairs_bytes(const struct record_property *list, uint32_t count)
{
    size_t size_bytes = 0;

    for (uint32_t i = 0; i < count; i++)
        size_bytes += list[i].key.size_bytes + list[i].value.size_bytes + 2;
    return size_bytes;
}

void remoting_message_amend(struct record_message *message, struct arena *arena,
    const struct record_property *changes, uint32_t change_count)
{
    size_t size_bytes = message->message_id.size_bytes + message->tag.size_bytes +
                        message->message_group.size_bytes;
    uint32_t count = 0;

    if (arena_held_bytes(arena) > AMEND_ARENA_BYTES_MAX + message->body.size_bytes)
        return;
    struct record_property *list = (struct record_property *)arena_space(
        arena, (message->property_count + change_count) * sizeof(*list));
    if (list == NULL)
        return;
    for (uint32_t i = 0; i < message->property_count; i++) {
        if (!is_among(message->properties[i].key, changes, change_count))
            list[count++] = message->properties[i];
    }
    for (uint32_t i = 0; i < change_count; i++) {
        if (changes[i].value.size_bytes == 0)
            continue;
        list[count] =
            (struct record_property){ changes[i].key, arena_copy(arena, changes[i].value) };
        if (list[count++].value.base == NULL)
            return;
    }
    for (uint32_t i = 0; i < message->key_count; i++)
        size_bytes += message->keys[i].size_bytes + 1;
    if (count < RECORD_PROPERTIES_MAX &&
        size_bytes + pairs_bytes(list, count) <= AMENDED_BYTES_MAX) {
        message->properties = list;
        message->property_count = count;
    }
}

struct bytes remoting_message_number(int64_t number, char out[REMOTING_NUMBER_BYTES + 1])
{
    (void)text_format(out, REMOTING_NUMBER_BYTES + 1, "%lld", (long long)number);
    return bytes_from_text(out);
}

/* A half message needs TRAN_MSG in its checks, so that is left to its commit. */
void remoting_message_unmark(struct record_message *message, struct arena *arena)
{
    static const struct record_property marks[] = { { .key = KEY("DELAY") },
        { .key = KEY("TIMER_DELAY_SEC") }, { .key = KEY("TIMER_DELAY_MS") },
        { .key = KEY("TIMER_DELIVER_MS") }, { .key = KEY("TIMER_ENQUEUE_MS") },
        { .key = KEY("TIMER_OUT_MS") }, { .key = KEY("__STARTDELIVERTIME") },
        { .key = KEY("REAL_TOPIC") }, { .key = KEY("REAL_QID") }, { .key = KEY("WAIT") },
        { .key = KEY("KEYS") }, { .key = KEY("UNIQ_KEY") } };

    for (uint32_t i = 0; i < message->property_count; i++) {
        if (is_among(message->properties[i].key, marks, ARRAY_COUNT(marks))) {
            remoting_message_amend(message, arena, marks, ARRAY_COUNT(marks));
            return;
        }
    }
}

struct bytes remoting_message_stored_id(struct bytes id, char out[REMOTING_ID_BYTES])
{
    uint8_t raw[REMOTING_ID_BYTES / 2];
    struct writer hashes = writer_make(raw, sizeof(raw));

    if (id.size_bytes <= NAME_BYTES_MAX)
        return id;
    writer_u64_be(&hashes, checksum_xxh3_seeded(id, 1));
    writer_u64_be(&hashes, checksum_xxh3_seeded(id, 2));
    text_hex(raw, sizeof(raw), true, out);
    return bytes_from_text(out);
}

/* Returns the key's index in system_keys, or the size of that table. */
static size_t system_index(struct bytes key)
{
    size_t i = 0;

    while (i < ARRAY_COUNT(system_keys) &&
           (key.base[0] != system_keys[i].base[0] || !bytes_equal(key, system_keys[i])))
        i++;
    return i;
}

static size_t count_bytes(struct bytes text, uint8_t wanted)
{
    size_t count = 0;

    for (; text.size_bytes > 0; count++)
        (void)take_until(&text, wanted);
    return count;
}

static enum status read_keys(
    struct bytes text, struct arena *arena, struct record_message *message, char *why)
{
    struct bytes *keys = (struct bytes *)arena_space(arena, count_bytes(text, ' ') * sizeof(*keys));

    if (keys == NULL)
        return STATUS_OVERLOAD;
    message->keys = keys;
    while (text.size_bytes > 0) {
        keys[message->key_count] = take_until(&text, ' ');
        message->key_count += keys[message->key_count].size_bytes > 0;
    }
    if (message->key_count <= RECORD_KEYS_MAX)
        return STATUS_OK;
    return REFUSE(STATUS_TOO_LARGE, "the message has %u keys, the limit is %u", message->key_count,
        RECORD_KEYS_MAX);
}

/* Sorts the properties into `values`, by their system key, and into the message's own. */
static enum status split_properties(struct bytes text, struct arena *arena, struct bytes *values,
    struct record_message *message, char *why)
{
    struct record_property property, *kept = NULL;

    message->property_count = 0;
    while (remoting_property_next(&text, &property)) {
        size_t key = system_index(property.key);

        if (key < SYSTEM_DROPPED)
            values[key] = property.value;
        if (key < ARRAY_COUNT(system_keys))
            continue;
        if (kept == NULL)
            kept = (struct record_property *)arena_space(
                arena, (1 + count_bytes(text, REMOTING_VALUE_END)) * sizeof(*kept));
        if (kept == NULL)
            return STATUS_OVERLOAD;
        kept[message->property_count++] = property;
        /* Go's name for the sharding key stays a property, where Go consumers look for it. */
        if (bytes_equal(property.key, BYTES_LITERAL("SHARDING_KEY")))
            values[SYSTEM_SHARDING_KEY] = property.value;
    }
    message->properties = kept;
    if (message->property_count < RECORD_PROPERTIES_MAX)
        return STATUS_OK;
    return REFUSE(STATUS_TOO_LARGE, "the message has %u properties, the limit is %u",
        message->property_count, RECORD_PROPERTIES_MAX - 1);
}

/* The id of a stored message has a limit. Classic consumers still get the producer's. */
static enum status shorten_id(struct arena *arena, struct record_message *message)
{
    const struct record_property original = { system_keys[SYSTEM_ID], message->message_id };
    char *id = (char *)arena_space(arena, REMOTING_ID_BYTES);

    if (id == NULL)
        return STATUS_OVERLOAD;
    message->message_id = remoting_message_stored_id(original.value, id);
    remoting_message_amend(message, arena, &original, 1);
    return STATUS_OK;
}

enum status remoting_message_read_fields(struct bytes properties, struct arena *arena,
    struct bytes *values, struct record_message *message, char *why)
{
    if (properties.size_bytes > REMOTING_PROPERTIES_BYTES_MAX)
        return REFUSE(STATUS_TOO_LARGE, "the message's properties have %zu bytes, the limit is %u",
            properties.size_bytes, REMOTING_PROPERTIES_BYTES_MAX);
    /* A gRPC consumer could not decode any response that has such a message. */
    if (!text_is_utf8(properties))
        return REFUSE(STATUS_CORRUPT, "the message's properties are not UTF-8");
    TRY(split_properties(properties, arena, values, message, why));
    if (values[SYSTEM_KEYS].size_bytes > 0)
        TRY(read_keys(values[SYSTEM_KEYS], arena, message, why));
    message->message_id = values[SYSTEM_ID];
    message->tag = values[SYSTEM_TAG];
    message->has_tag = message->tag.size_bytes > 0;
    message->message_group = values[SYSTEM_SHARDING_KEY];
    message->has_message_group = message->message_group.size_bytes > 0;
    message->origin_topic = values[SYSTEM_ORIGIN_TOPIC];
    message->delivery_time_ms = 0;
    remoting_message_set_type(message);
    return message->message_id.size_bytes <= NAME_BYTES_MAX ? STATUS_OK
                                                            : shorten_id(arena, message);
}

bool remoting_message_read_codec(uint32_t sys_flag, struct record_message *message)
{
    message->body_encoding = REMOTING_ENCODING_IDENTITY;
    message->classic.codec = RECORD_CODEC_NONE;
    if ((sys_flag & REMOTING_SYS_COMPRESSED) == 0)
        return true;
    /* Older clients know only zlib, and name no codec. */
    uint32_t bits = (sys_flag & REMOTING_SYS_CODEC) != 0 ? sys_flag & REMOTING_SYS_CODEC
                                                         : remoting_codec_bits[RECORD_CODEC_ZLIB];
    for (size_t codec = RECORD_CODEC_ZLIB; codec < ARRAY_COUNT(remoting_codec_bits); codec++) {
        if (remoting_codec_bits[codec] == bits)
            message->classic.codec = (uint8_t)codec;
    }
    return message->classic.codec != RECORD_CODEC_NONE;
}
