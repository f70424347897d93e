/* See remoting_message.h. */
#include "compute/gateway/remoting/remoting_message.h"

#include "base/assert.h"
#include "base/text.h"
#include "net/crc32.h"

#define NUMBER_BITS 14
#define QUEUE_BITS  12
#define MASK(bits)  ((UINT64_C(1) << (bits)) - 1)

#define KEY_END   1 /* the byte between a property's key and its value */
#define VALUE_END 2

#define MAGIC_SHORT_TOPIC     0xDAA320A7u
#define MAGIC_LONG_TOPIC      0xDAA320ABu /* only Java from 5.1 on reads it */
#define SHORT_TOPIC_BYTES_MAX 127u
#define MESSAGE_FIXED_BYTES   92u
#define OWN_PROPERTIES_BYTES  192u /* the keys and separators of those that the server writes */

/* Of record_message.body_encoding. */
#define ENCODING_IDENTITY 1u
#define ENCODING_GZIP     2u

#define CHECK_DELAY_S_MAX 3600

/* Amendments must leave space for the properties that each delivery adds, and in a large batch they
 * must leave the request's memory to the messages. */
#define AMENDED_BYTES_MAX     (REMOTING_PROPERTIES_BYTES_MAX - 768u)
#define AMEND_ARENA_BYTES_MAX (4u << 20)

#define KEY(text) { (const uint8_t *)(text), sizeof(text) - 1 }

static_assert(QUEUES_MAX <= 1u << QUEUE_BITS, "a physical offset can name every queue");

/* The bits of sysFlag for each enum record_codec. */
static const uint32_t codec_bits[] = { 0, 0x300, 0x100, 0x200 };

/* ---- physical offsets ------------------------------------------------------------------------ */

struct remoting_place remoting_place_of(
    struct topic_id topic, uint32_t number, uint32_t queue, uint64_t offset)
{
    struct remoting_place place = { REMOTING_PLACE_TOPIC, number, queue, offset };

    if (topic_is_half(topic))
        place.kind = REMOTING_PLACE_HALF;
    else if (topic_is_retry(topic))
        place.kind = REMOTING_PLACE_RETRY;
    else if (topic_is_dead(topic))
        place.kind = REMOTING_PLACE_DEAD;
    return place;
}

int64_t remoting_place_encode(const struct remoting_place *place)
{
    /* A queue that no route names, such as a lite topic, must not be taken for another one. */
    bool fits = place->number <= MASK(NUMBER_BITS) && place->queue <= MASK(QUEUE_BITS);
    uint64_t physical = place->kind;

    physical = physical << NUMBER_BITS | (fits ? place->number : 0);
    physical = physical << QUEUE_BITS | (place->queue & MASK(QUEUE_BITS));
    return (
        int64_t)(physical << REMOTING_OFFSET_BITS | (place->offset & MASK(REMOTING_OFFSET_BITS)));
}

bool remoting_place_decode(int64_t physical, struct remoting_place *out)
{
    uint64_t high = (uint64_t)physical >> REMOTING_OFFSET_BITS;

    if (physical < 0)
        return false;
    out->offset = (uint64_t)physical & MASK(REMOTING_OFFSET_BITS);
    out->queue = (uint32_t)(high & MASK(QUEUE_BITS));
    out->number = (uint32_t)(high >> QUEUE_BITS & MASK(NUMBER_BITS));
    out->kind = (enum remoting_place_kind)(high >> (QUEUE_BITS + NUMBER_BITS));
    return true;
}

uint64_t remoting_place_widen(uint64_t low_bits, uint64_t end)
{
    if (low_bits >= end)
        return low_bits;
    return low_bits + ((end - 1 - low_bits) & ~MASK(REMOTING_OFFSET_BITS));
}

/* Takes a decimal number off `rest`, and the separator behind it unless the text ends there. */
static bool take_number(struct bytes *rest, uint8_t separator, uint32_t max, uint32_t *out)
{
    size_t at = 0;

    for (*out = 0; at < rest->size_bytes && rest->base[at] != separator; at++) {
        if (rest->base[at] < '0' || rest->base[at] > '9' || *out > max)
            return false;
        *out = 10 * *out + (uint32_t)(rest->base[at] - '0');
    }
    *rest = bytes_after(*rest, at + (at < rest->size_bytes));
    return at > 0 && *out <= max;
}

bool remoting_host_parse(struct bytes text, struct remoting_host *out)
{
    uint32_t address = 0, part, port = 0;

    *out = (struct remoting_host){ 0 };
    for (unsigned i = 0; i < 4; i++) {
        if (!take_number(&text, i < 3 ? '.' : ':', UINT8_MAX, &part))
            return false;
        address = address << 8 | part;
    }
    if (text.size_bytes > 0 && !take_number(&text, 0, UINT16_MAX, &port))
        return false;
    *out = (struct remoting_host){ address, (uint16_t)port };
    return true;
}

static void host_encode(struct writer *out, struct remoting_host host)
{
    writer_u32_be(out, host.address);
    writer_u32_be(out, host.port);
}

void remoting_message_id(struct remoting_host host, int64_t physical, char out[REMOTING_ID_BYTES])
{
    uint8_t raw[REMOTING_ID_BYTES / 2];
    struct writer id = writer_make(raw, sizeof(raw));

    host_encode(&id, host);
    writer_u64_be(&id, (uint64_t)physical);
    text_hex(raw, sizeof(raw), true, out);
}

/* ---- from a producer ------------------------------------------------------------------------- */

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
        out->value = take_until(rest, VALUE_END);
        out->key = take_until(&out->value, KEY_END);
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

void remoting_message_mark_delayed(
    struct record_message *message, struct arena *arena, struct bytes topic, uint32_t queue)
{
    char text[REMOTING_NUMBER_BYTES + 1];
    const struct record_property marks[] = { { BYTES_LITERAL("REAL_TOPIC"), topic },
        { BYTES_LITERAL("REAL_QID"), remoting_message_number(queue, text) } };

    remoting_message_amend(message, arena, marks, ARRAY_COUNT(marks));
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

/* The properties that become fields, or that the gateway acts on. The delays are in the order in
 * which they win. */
enum system_key {
    SYSTEM_ID,
    SYSTEM_WAIT,
    SYSTEM_TAG,
    SYSTEM_KEYS,
    SYSTEM_SHARDING_KEY,
    SYSTEM_IS_HALF,
    SYSTEM_ORIGIN_TOPIC,
    SYSTEM_DELAY_LEVEL,
    SYSTEM_DELAY_S,
    SYSTEM_DELAY_MS,
    SYSTEM_DELIVER_MS,
    SYSTEM_ONS_DELIVER_MS,
    SYSTEM_DROPPED, /* the first of those that a consumer got with the message, and sends again */
};

static const struct bytes system_keys[] = { KEY("UNIQ_KEY"), KEY("WAIT"), KEY("TAGS"), KEY("KEYS"),
    KEY("__SHARDINGKEY"), KEY("TRAN_MSG"), KEY("RETRY_TOPIC"), KEY("DELAY"), KEY("TIMER_DELAY_SEC"),
    KEY("TIMER_DELAY_MS"), KEY("TIMER_DELIVER_MS"), KEY("__STARTDELIVERTIME"), KEY("CLUSTER"),
    KEY("MSG_REGION"), KEY("TRACE_ON"), KEY("POP_CK"), KEY("1ST_POP_TIME"), KEY("MIN_OFFSET"),
    KEY("MAX_OFFSET"), KEY("CONSUME_START_TIME") };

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

static bool refuse_memory(struct refusal *why)
{
    return refusal_set(why, CODE_PAYLOAD_TOO_LARGE,
        "the request has too many properties and keys: send fewer messages in one batch");
}

static bool read_keys(
    struct bytes text, struct arena *arena, struct record_message *message, struct refusal *why)
{
    struct bytes *keys = (struct bytes *)arena_space(arena, count_bytes(text, ' ') * sizeof(*keys));

    if (keys == NULL)
        return refuse_memory(why);
    message->keys = keys;
    while (text.size_bytes > 0) {
        keys[message->key_count] = take_until(&text, ' ');
        message->key_count += keys[message->key_count].size_bytes > 0;
    }
    return message->key_count <= RECORD_KEYS_MAX ||
           refusal_set(why, CODE_MESSAGE_PROPERTIES_TOO_LARGE,
               "the message has %u keys, the limit is %u", message->key_count, RECORD_KEYS_MAX);
}

/* Returns true if a received message is forwarded, and has already waited for this relative delay.
 * Apache ignores every timer of a received message. But an application that sets another delay, or
 * that sends the message to its own topic again, wants it to wait. */
static bool has_waited(struct bytes properties, struct bytes topic, uint64_t delay_ms)
{
    int64_t due_ms, begin_ms;

    return !bytes_equal(remoting_property_find(properties, "REAL_TOPIC"), topic) &&
           remoting_parse_i64(remoting_property_find(properties, "TIMER_OUT_MS"), &due_ms) &&
           remoting_parse_i64(remoting_property_find(properties, "TIMER_ENQUEUE_MS"), &begin_ms) &&
           (uint64_t)due_ms - (uint64_t)begin_ms == delay_ms;
}

/* Consumers read the delay that was asked for. As at Apache, a level removes the timers. */
static void keep_delay(const struct bytes *values, enum system_key winner, uint64_t now_ms,
    struct arena *arena, struct record_message *message)
{
    struct record_property kept[SYSTEM_ONS_DELIVER_MS - SYSTEM_DELAY_LEVEL + 3];
    char due[REMOTING_NUMBER_BYTES + 1], begin[REMOTING_NUMBER_BYTES + 1];
    uint32_t count = 0;

    for (unsigned key = SYSTEM_DELAY_LEVEL; key <= SYSTEM_ONS_DELIVER_MS; key++) {
        if (winner != SYSTEM_DELAY_LEVEL || key == winner || key == SYSTEM_ONS_DELIVER_MS)
            kept[count++] = (struct record_property){ system_keys[key], values[key] };
    }
    if (winner != SYSTEM_DELAY_LEVEL && message->delivery_time_ms != 0) {
        kept[count++] = (struct record_property){ BYTES_LITERAL("TIMER_OUT_MS"),
            remoting_message_number((int64_t)message->delivery_time_ms, due) };
        kept[count++] = (struct record_property){ BYTES_LITERAL("TIMER_ENQUEUE_MS"),
            remoting_message_number((int64_t)now_ms, begin) };
    }
    remoting_message_amend(message, arena, kept, count);
}

static bool read_delay(struct bytes properties, const struct remoting_reading *reading,
    struct arena *arena, struct record_message *message, struct refusal *why)
{
    const uint64_t now_ms = reading->now_ms;
    const uint64_t amount_max = UINT64_C(1) << 50; /* far beyond any limit, and no overflow */
    struct bytes values[SYSTEM_DROPPED];
    enum system_key winner = SYSTEM_DROPPED;
    uint64_t due_ms = 0;
    bool has_amount = false;

    for (unsigned key = SYSTEM_DELAY_LEVEL; key <= SYSTEM_ONS_DELIVER_MS; key++) {
        int64_t number;

        values[key] = remoting_property_find(properties, (const char *)system_keys[key].base);
        if (values[key].size_bytes == 0 || due_ms != 0)
            continue;
        bool is_number = remoting_parse_i64(values[key], &number);
        if (!is_number && !has_amount)
            return refusal_set(why, CODE_ILLEGAL_DELIVERY_TIME,
                "the property %s must be a whole number", (const char *)system_keys[key].base);
        uint64_t amount = !is_number || number < 0 ? 0 : u64_min((uint64_t)number, amount_max);
        uint64_t amount_ms = key == SYSTEM_DELAY_S ? 1000 * amount : amount;
        if (amount == 0)
            continue;
        has_amount = true;
        if (key == SYSTEM_DELAY_LEVEL)
            due_ms = now_ms + delay_levels_ms(reading->levels, number);
        else if (key >= SYSTEM_DELIVER_MS)
            due_ms = amount_ms > now_ms ? amount_ms : 0;
        else if (!has_waited(properties, reading->topic, amount_ms))
            due_ms = now_ms + amount_ms;
        if (due_ms != 0)
            winner = (enum system_key)key;
    }
    message->delivery_time_ms = due_ms > now_ms ? due_ms : 0;
    remoting_message_set_type(message);
    keep_delay(values, winner, now_ms, arena, message);
    return true;
}

/* A committed message keeps TRAN_MSG, so an application may forward it with that. But it has no
 * PGROUP, which every transactional send sets to the sender's own group. */
static bool is_copy_of_committed(struct bytes properties, struct bytes producer_group)
{
    struct bytes group = remoting_property_find(properties, "PGROUP");

    return (group.size_bytes == 0 || !bytes_equal(group, producer_group)) &&
           remoting_property_find(properties, "__transactionId__").size_bytes > 0;
}

/* A half message has the delay of its first check in place of a delivery time. */
static bool read_half(struct bytes properties, struct record_message *message, struct refusal *why)
{
    struct bytes group = remoting_property_find(properties, "PGROUP");
    int64_t seconds;

    if (group.size_bytes == 0)
        return refusal_set(why, CODE_BAD_REQUEST,
            "a transactional message needs its producer group in the property PGROUP");
    message->message_type = META_TOPIC_TRANSACTION;
    message->classic.producer_group = remoting_producer_group(group);
    if (remoting_parse_i64(
            remoting_property_find(properties, "CHECK_IMMUNITY_TIME_IN_SECONDS"), &seconds) &&
        seconds > 0)
        message->delivery_time_ms = 1000 * u64_min((uint64_t)seconds, CHECK_DELAY_S_MAX);
    return true;
}

/* Sorts the properties into `values`, by their system key, and into the message's own. */
static bool split_properties(struct bytes text, struct arena *arena, struct bytes *values,
    struct record_message *message, struct refusal *why)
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
                arena, (1 + count_bytes(text, VALUE_END)) * sizeof(*kept));
        if (kept == NULL)
            return refuse_memory(why);
        kept[message->property_count++] = property;
        /* Go's name for the sharding key stays a property, where Go consumers look for it. */
        if (bytes_equal(property.key, BYTES_LITERAL("SHARDING_KEY")))
            values[SYSTEM_SHARDING_KEY] = property.value;
    }
    message->properties = kept;
    return message->property_count < RECORD_PROPERTIES_MAX ||
           refusal_set(why, CODE_MESSAGE_PROPERTIES_TOO_LARGE,
               "the message has %u properties, the limit is %u", message->property_count,
               RECORD_PROPERTIES_MAX - 1);
}

/* The id of a stored message has a limit. Classic consumers still get the producer's. */
static bool shorten_id(struct arena *arena, struct record_message *message, struct refusal *why)
{
    const struct record_property original = { system_keys[SYSTEM_ID], message->message_id };
    char *id = (char *)arena_space(arena, REMOTING_ID_BYTES);

    if (id == NULL)
        return refuse_memory(why);
    message->message_id = remoting_message_stored_id(original.value, id);
    remoting_message_amend(message, arena, &original, 1);
    return true;
}

static bool read_fields(struct bytes properties, struct arena *arena, struct bytes *values,
    struct record_message *message, struct refusal *why)
{
    if (properties.size_bytes > REMOTING_PROPERTIES_BYTES_MAX)
        return refusal_set(why, CODE_MESSAGE_PROPERTIES_TOO_LARGE,
            "the message's properties have %zu bytes, the limit is %u", properties.size_bytes,
            REMOTING_PROPERTIES_BYTES_MAX);
    /* A gRPC consumer could not decode any response that has such a message. */
    if (!text_is_utf8(properties))
        return refusal_set(
            why, CODE_ILLEGAL_MESSAGE_PROPERTY_KEY, "the message's properties are not UTF-8");
    if (!split_properties(properties, arena, values, message, why) ||
        (values[SYSTEM_KEYS].size_bytes > 0 &&
            !read_keys(values[SYSTEM_KEYS], arena, message, why)))
        return false;
    message->message_id = values[SYSTEM_ID];
    message->tag = values[SYSTEM_TAG];
    message->has_tag = message->tag.size_bytes > 0;
    message->message_group = values[SYSTEM_SHARDING_KEY];
    message->has_message_group = message->message_group.size_bytes > 0;
    message->origin_topic = values[SYSTEM_ORIGIN_TOPIC];
    message->delivery_time_ms = 0;
    remoting_message_set_type(message);
    return message->message_id.size_bytes <= NAME_BYTES_MAX || shorten_id(arena, message, why);
}

bool remoting_message_read_fields(struct bytes properties, struct arena *arena,
    struct record_message *message, struct refusal *why)
{
    struct bytes values[SYSTEM_DROPPED] = { { 0 } };

    return read_fields(properties, arena, values, message, why);
}

/* Keeps the text of a property if a delivery could not rebuild it from the fields. */
static void keep_unusual(
    const struct bytes *values, struct arena *arena, struct record_message *message)
{
    size_t joined_bytes = 0;

    for (uint32_t i = 0; i < message->key_count; i++)
        joined_bytes += (i > 0) + message->keys[i].size_bytes;
    if (joined_bytes != values[SYSTEM_KEYS].size_bytes)
        remoting_message_amend(message, arena,
            &(struct record_property){ system_keys[SYSTEM_KEYS], values[SYSTEM_KEYS] }, 1);
    if (bytes_equal(values[SYSTEM_WAIT], BYTES_LITERAL("false")))
        remoting_message_amend(message, arena,
            &(struct record_property){ system_keys[SYSTEM_WAIT], values[SYSTEM_WAIT] }, 1);
}

bool remoting_message_read_properties(struct bytes properties,
    const struct remoting_reading *reading, struct arena *arena, struct record_message *message,
    struct refusal *why)
{
    struct bytes values[SYSTEM_DROPPED] = { { 0 } };
    size_t delay_bytes = 0;

    if (!read_fields(properties, arena, values, message, why))
        return false;
    keep_unusual(values, arena, message);
    if (remoting_parse_bool(values[SYSTEM_IS_HALF]) &&
        !is_copy_of_committed(properties, reading->producer_group))
        return read_half(properties, message, why);
    for (unsigned key = SYSTEM_DELAY_LEVEL; key <= SYSTEM_ONS_DELIVER_MS; key++)
        delay_bytes += values[key].size_bytes;
    return delay_bytes == 0 || read_delay(properties, reading, arena, message, why);
}

bool remoting_message_read_codec(uint32_t sys_flag, struct record_message *message)
{
    message->body_encoding = ENCODING_IDENTITY;
    message->classic.codec = RECORD_CODEC_NONE;
    if ((sys_flag & REMOTING_SYS_COMPRESSED) == 0)
        return true;
    /* Older clients know only zlib, and name no codec. */
    uint32_t bits = (sys_flag & REMOTING_SYS_CODEC) != 0 ? sys_flag & REMOTING_SYS_CODEC
                                                         : codec_bits[RECORD_CODEC_ZLIB];
    for (size_t codec = RECORD_CODEC_ZLIB; codec < ARRAY_COUNT(codec_bits); codec++) {
        if (codec_bits[codec] == bits)
            message->classic.codec = (uint8_t)codec;
    }
    return message->classic.codec != RECORD_CODEC_NONE;
}

/* An element is: size u32, magic u32, checksum u32, flag u32, body (size u32), properties (size
 * u16). Apache reads it by the inner sizes alone, so clients may get the first one wrong. */
enum status remoting_batch_next(struct reader *in, struct remoting_element *out)
{
    struct bytes unused;
    uint32_t body_bytes;
    uint16_t properties_bytes;

    if (reader_left(in) == 0)
        return STATUS_END;
    TRY(reader_bytes(in, 3 * sizeof(uint32_t), &unused));
    TRY(reader_u32_be(in, &out->flag));
    TRY(reader_u32_be(in, &body_bytes));
    TRY(reader_bytes(in, body_bytes, &out->body));
    TRY(reader_u16_be(in, &properties_bytes));
    return reader_bytes(in, properties_bytes, &out->properties);
}

/* ---- to a consumer --------------------------------------------------------------------------- */

size_t remoting_message_bytes(
    const struct remoting_delivery *delivery, const struct record_message *message)
{
    return MESSAGE_FIXED_BYTES + OWN_PROPERTIES_BYTES + delivery->topic_name.size_bytes +
           delivery->region.size_bytes + delivery->more_properties.size_bytes +
           record_message_bytes(message);
}

/* Leaves out a property that is empty, or that does not fit. */
static void property_put(struct writer *out, struct bytes key, struct bytes value)
{
    if (value.size_bytes == 0 ||
        key.size_bytes + value.size_bytes + 2 > out->size_bytes - out->used_bytes)
        return;
    writer_bytes(out, key);
    writer_u8(out, KEY_END);
    writer_bytes(out, value);
    writer_u8(out, VALUE_END);
}

/* Returns a bit for each of the system keys up to SYSTEM_KEYS that is stored as a property. */
static unsigned stored_keys(const struct record_message *message)
{
    unsigned found = 0;

    for (uint32_t i = 0; i < message->property_count; i++) {
        struct bytes key = message->properties[i].key;

        if (key.size_bytes != strlen("KEYS") && key.size_bytes != strlen("UNIQ_KEY"))
            continue;
        for (unsigned system = SYSTEM_ID; system <= SYSTEM_KEYS; system++)
            found |= (unsigned)bytes_equal(key, system_keys[system]) << system;
    }
    return found;
}

/* These fields of a gRPC message are properties at Apache. Its born host is a name, which the fixed
 * part of a classic message cannot hold. */
static void grpc_fields_put(struct writer *out, const struct record_message *message)
{
    char text[REMOTING_NUMBER_BYTES + 1];

    property_put(out, BYTES_LITERAL("__BORNHOST"), message->born_host);
    if (message->message_type == META_TOPIC_DELAY && message->delivery_time_ms != 0)
        property_put(out, system_keys[SYSTEM_DELIVER_MS],
            remoting_message_number((int64_t)message->delivery_time_ms, text));
}

/* The producer's properties come first: they were within the limit, so they always fit. */
static void properties_encode(struct writer *out, const struct remoting_delivery *delivery,
    const struct record_message *message)
{
    const struct bytes constants = BYTES_LITERAL("CLUSTER\1" REMOTING_CLUSTER "\2TRACE_ON\1true\2");
    unsigned stored = stored_keys(message);

    if (message->key_count > 0 && (stored & 1u << SYSTEM_KEYS) == 0) {
        for (uint32_t i = 0; i < message->key_count; i++) {
            writer_bytes(out, i == 0 ? BYTES_LITERAL("KEYS\1") : BYTES_LITERAL(" "));
            writer_bytes(out, message->keys[i]);
        }
        writer_u8(out, VALUE_END);
    }
    property_put(out, system_keys[SYSTEM_TAG], message->tag);
    for (uint32_t i = 0; i < message->property_count; i++)
        property_put(out, message->properties[i].key, message->properties[i].value);
    if ((stored & 1u << SYSTEM_ID) == 0)
        property_put(out, system_keys[SYSTEM_ID], message->message_id);
    if (delivery->more_properties.size_bytes <= out->size_bytes - out->used_bytes)
        writer_bytes(out, delivery->more_properties);
    property_put(out, system_keys[SYSTEM_SHARDING_KEY], message->message_group);
    property_put(out, system_keys[SYSTEM_ORIGIN_TOPIC], message->origin_topic);
    if (constants.size_bytes <= out->size_bytes - out->used_bytes)
        writer_bytes(out, constants);
    property_put(out, BYTES_LITERAL("MSG_REGION"), delivery->region);
    property_put(out, BYTES_LITERAL("TRACE_CONTEXT"), message->trace_context);
    if (message->classic.serial == 0)
        grpc_fields_put(out, message);
    else if ((stored & 1u << SYSTEM_WAIT) == 0)
        property_put(out, system_keys[SYSTEM_WAIT], BYTES_LITERAL("true"));
}

static uint32_t sys_flag_of(const struct record_message *message)
{
    uint8_t codec = message->classic.codec;
    uint32_t flag = 0;

    if (codec != RECORD_CODEC_NONE && codec < ARRAY_COUNT(codec_bits))
        flag = REMOTING_SYS_COMPRESSED | codec_bits[codec];
    else if (message->body_encoding == ENCODING_GZIP)
        flag = REMOTING_SYS_GZIP;
    if (message->message_type == META_TOPIC_TRANSACTION && !topic_is_half(message->topic))
        flag |= REMOTING_SYS_COMMITTED;
    return flag;
}

/* Writes the members from the magic number to the body's size. */
static void fixed_encode(struct writer *out, const struct remoting_delivery *delivery,
    const struct record_message *message, uint32_t sys_flag)
{
    const struct remoting_place place =
        remoting_place_of(message->topic, delivery->number, message->queue, message->offset);
    bool is_long = delivery->topic_name.size_bytes > SHORT_TOPIC_BYTES_MAX;
    struct remoting_host born_host;

    (void)remoting_host_parse(message->born_host, &born_host);
    writer_u32_be(out, is_long ? MAGIC_LONG_TOPIC : MAGIC_SHORT_TOPIC);
    writer_u32_be(out, crc32_ieee(message->body) & INT32_MAX);
    writer_u32_be(out, message->queue);
    writer_u32_be(out, message->classic.flag);
    writer_u64_be(out, message->offset);
    writer_u64_be(out, (uint64_t)remoting_place_encode(&place));
    writer_u32_be(out, sys_flag);
    writer_u64_be(out, message->born_time_ms);
    host_encode(out, born_host);
    writer_u64_be(out, message->store_time_ms);
    host_encode(out, delivery->store_host);
    writer_u32_be(out, message->classic.reconsume_count + u32_max(message->attempt, 1) - 1);
    writer_u64_be(out, 0); /* the physical offset of its half message */
    writer_u32_be(out, (uint32_t)message->body.size_bytes);
}

bool remoting_message_encode(struct writer *out, const struct remoting_delivery *delivery,
    const struct record_message *message)
{
    struct bytes topic = delivery->topic_name;
    uint32_t sys_flag = sys_flag_of(message);
    size_t first = out->used_bytes;

    writer_u32_be(out, 0);
    fixed_encode(out, delivery, message, sys_flag);
    writer_bytes(out, message->body);
    if (topic.size_bytes > SHORT_TOPIC_BYTES_MAX)
        writer_u16_be(out, (uint16_t)topic.size_bytes);
    else
        writer_u8(out, (uint8_t)topic.size_bytes);
    writer_bytes(out, topic);
    uint8_t *properties_size = (uint8_t *)writer_reserve(out, sizeof(uint16_t));
    if (properties_size == NULL)
        return false;
    struct writer properties = writer_make(out->base + out->used_bytes,
        (size_t)u64_min(out->size_bytes - out->used_bytes, REMOTING_PROPERTIES_BYTES_MAX));
    properties_encode(&properties, delivery, message);
    out->used_bytes += properties.used_bytes;

    struct writer size = writer_make(properties_size, sizeof(uint16_t));
    writer_u16_be(&size, (uint16_t)properties.used_bytes);
    size = writer_make(out->base + first, sizeof(uint32_t));
    writer_u32_be(&size, (uint32_t)(out->used_bytes - first));
    return (sys_flag & REMOTING_SYS_GZIP) != 0;
}
