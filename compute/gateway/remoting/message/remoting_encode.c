/* See remoting_encode.h. */
#include "compute/gateway/remoting/message/remoting_encode.h"

#include "base/assert.h"
#include "base/text.h"
#include "net/crc32.h"

#define NUMBER_BITS 14
#define QUEUE_BITS  12
#define MASK(bits)  ((UINT64_C(1) << (bits)) - 1)

#define SHORT_TOPIC_BYTES_MAX 127u
#define MESSAGE_FIXED_BYTES   92u
#define OWN_PROPERTIES_BYTES  192u /* the keys and separators of those that the server writes */

static_assert(QUEUES_MAX <= 1u << QUEUE_BITS, "a physical offset can name every queue");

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
    writer_u8(out, REMOTING_KEY_END);
    writer_bytes(out, value);
    writer_u8(out, REMOTING_VALUE_END);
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
        writer_u8(out, REMOTING_VALUE_END);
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

    if (codec != RECORD_CODEC_NONE && codec < ARRAY_COUNT(remoting_codec_bits))
        flag = REMOTING_SYS_COMPRESSED | remoting_codec_bits[codec];
    else if (message->body_encoding == REMOTING_ENCODING_GZIP)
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
    writer_u32_be(out, is_long ? REMOTING_MAGIC_LONG_TOPIC : REMOTING_MAGIC_SHORT_TOPIC);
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
