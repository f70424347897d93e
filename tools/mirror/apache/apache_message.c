/* See apache_message.h. The properties are first cleared of what Apache's broker has added or has
 * already acted on. The code that the gateway uses reads the rest, so a copied message is stored
 * like one that its producer had sent here. */
#include "tools/mirror/apache/apache_message.h"

#include <arpa/inet.h>

#include "base/text.h"
#include "net/remoting/remoting_message.h"
#include "net/address.h"
#include "net/body_codec.h"
#include "net/crc32.h"
#include "tools/mirror/apache/apache_names.h"

/* Bits of sysFlag. */
#define SYS_TRANSACTION   0xCu
#define SYS_BORN_HOST_V6  0x10u
#define SYS_STORE_HOST_V6 0x20u
#define SYS_INNER_BATCH   0x80u

#define HOST_V4_BYTES 8u
#define HOST_V6_BYTES 20u

/* ---- the layout ------------------------------------------------------------------------------ */

static MUST_USE enum status fixed_decode(struct reader *in, struct apache_message *out)
{
    uint32_t queue;
    uint64_t half_offset;

    TRY(reader_u32_be(in, &out->body_crc));
    TRY(reader_u32_be(in, &queue));
    TRY(reader_u32_be(in, &out->flag));
    TRY(reader_u64_be(in, &out->offset));
    TRY(reader_u64_be(in, &out->physical_offset));
    TRY(reader_u32_be(in, &out->sys_flag));
    TRY(reader_u64_be(in, &out->born_time_ms));
    TRY(reader_bytes(in, (out->sys_flag & SYS_BORN_HOST_V6) != 0 ? HOST_V6_BYTES : HOST_V4_BYTES,
        &out->born_host));
    TRY(reader_u64_be(in, &out->store_time_ms));
    TRY(reader_bytes(in, (out->sys_flag & SYS_STORE_HOST_V6) != 0 ? HOST_V6_BYTES : HOST_V4_BYTES,
        &out->store_host));
    TRY(reader_u32_be(in, &out->reconsume_count));
    return reader_u64_be(in, &half_offset);
}

enum status apache_message_next(struct reader *in, struct apache_message *out)
{
    struct apache_message message;
    struct reader own;
    uint32_t size_bytes, magic, body_bytes;
    uint16_t properties_bytes;
    uint8_t high = 0, low;

    if (reader_left(in) == 0)
        return STATUS_END;
    TRY(reader_u32_be(in, &size_bytes));
    if (size_bytes < sizeof(size_bytes))
        return STATUS_INVALID;
    TRY(reader_bytes(in, size_bytes - sizeof(size_bytes), &own.rest));
    TRY(reader_u32_be(&own, &magic));
    if (magic != REMOTING_MAGIC_SHORT_TOPIC && magic != REMOTING_MAGIC_LONG_TOPIC)
        return STATUS_INVALID;
    TRY(fixed_decode(&own, &message));
    TRY(reader_u32_be(&own, &body_bytes));
    TRY(reader_bytes(&own, body_bytes, &message.body));
    if (magic == REMOTING_MAGIC_LONG_TOPIC)
        TRY(reader_u8(&own, &high));
    TRY(reader_u8(&own, &low));
    TRY(reader_bytes(&own, (size_t)high << 8 | low, &message.topic));
    TRY(reader_u16_be(&own, &properties_bytes));
    TRY(reader_bytes(&own, properties_bytes, &message.properties));
    if (reader_left(&own) != 0)
        return STATUS_INVALID;
    *out = message;
    return STATUS_OK;
}

/* ---- properties ------------------------------------------------------------------------------ */

/* The gateway drops further ones, such as POP_CK and CLUSTER. */
static const struct bytes dropped_keys[] = { KEY("DELAY"), KEY("TIMER_DELAY_SEC"),
    KEY("TIMER_DELAY_MS"), KEY("TIMER_DELIVER_MS"), KEY("TIMER_DELAY_LEVEL"), KEY("TIMER_OUT_MS"),
    KEY("TIMER_ENQUEUE_MS"), KEY("TIMER_DEQUEUE_MS"), KEY("TIMER_ROLL_TIMES"),
    KEY("TIMER_ROLL_LABEL"), KEY("__STARTDELIVERTIME"), KEY("REAL_TOPIC"), KEY("REAL_QID"),
    KEY("TRAN_MSG"), KEY("__transactionId__"), KEY("TRANSACTION_CHECK_TIMES"),
    KEY("TRAN_PREPARED_QUEUE_OFFSET"), KEY("TRANS_OFFSET"), KEY("POP_CK_OFFSET"),
    KEY("ORIGIN_GROUP"), KEY("__CRC32#"), KEY("DUP_INFO"), KEY("INNER_MULTI_DISPATCH"),
    KEY("INNER_MULTI_QUEUE_OFFSET"), KEY("BORN_TIMESTAMP") };

static bool is_dropped(struct bytes key)
{
    for (size_t i = 0; i < ARRAY_COUNT(dropped_keys); i++) {
        if (key.base[0] == dropped_keys[i].base[0] && bytes_equal(key, dropped_keys[i]))
            return true;
    }
    return false;
}

/* Writes the properties that stay to `kept`. Apache's proxy stores two fields of a gRPC message as
 * properties, and these become fields again. */
static void properties_sift(struct bytes rest, struct writer *kept, struct record_message *out)
{
    struct record_property property;

    while (remoting_property_next(&rest, &property)) {
        if (bytes_equal(property.key, BYTES_LITERAL("__BORNHOST"))) {
            out->born_host = property.value;
        } else if (bytes_equal(property.key, BYTES_LITERAL("TRACE_CONTEXT"))) {
            out->trace_context = property.value;
            out->has_trace_context = true;
        } else if (!is_dropped(property.key)) {
            if (kept->used_bytes > 0)
                writer_u8(kept, REMOTING_VALUE_END);
            writer_bytes(kept, property.key);
            writer_u8(kept, REMOTING_KEY_END);
            writer_bytes(kept, property.value);
        }
    }
}

/* Consumers still read these two. A relative timer is not kept, because a consumer that sends the
 * message on would start that timer again. REAL_TOPIC shows the gateway that a delay is over. */
static void delay_keep(struct bytes properties, struct arena *arena, struct record_message *out)
{
    const struct record_property kept[] = {
        { BYTES_LITERAL("DELAY"), remoting_property_find(properties, "DELAY") },
        { BYTES_LITERAL("TIMER_DELIVER_MS"),
            remoting_property_find(properties, "TIMER_DELIVER_MS") },
    };

    for (size_t i = 0; i < ARRAY_COUNT(kept); i++) {
        const struct record_property changes[] = { kept[i],
            { BYTES_LITERAL("REAL_TOPIC"), remoting_property_find(properties, "REAL_TOPIC") } };
        int64_t number;

        if (remoting_parse_i64(kept[i].value, &number))
            remoting_message_amend(out, arena, changes, ARRAY_COUNT(changes));
    }
}

static MUST_USE enum status properties_convert(
    struct bytes properties, struct arena *arena, struct record_message *out, char *why)
{
    void *space = arena_space(arena, properties.size_bytes + 1);
    struct bytes values[SYSTEM_DROPPED] = { { 0 } };

    if (space == NULL)
        return STATUS_OVERLOAD;
    struct writer kept = writer_make(space, properties.size_bytes);
    properties_sift(properties, &kept, out);
    if (!text_is_utf8(out->born_host) || !text_is_utf8(out->trace_context)) {
        (void)text_format(why, MIRROR_TEXT_BYTES, "the message's properties are not UTF-8");
        return STATUS_CORRUPT;
    }
    return remoting_message_read_fields(writer_slice(&kept), arena, values, out, why);
}

/* A dead letter names the topic from which it was read last. For a POP consumer that is usually
 * "%RETRY%GROUP_TOPIC" or "%RETRY%GROUP+TOPIC", and then this returns TOPIC. */
static struct bytes pop_origin_strip(struct bytes origin, struct bytes dead_topic)
{
    struct bytes group = dead_topic, rest = origin;

    if (!apache_names_strip(&group, APACHE_DEAD_PREFIX) ||
        !apache_names_strip(&rest, APACHE_RETRY_PREFIX) || rest.size_bytes < group.size_bytes + 2 ||
        !bytes_equal(bytes_make(rest.base, group.size_bytes), group))
        return origin;
    rest = bytes_after(rest, group.size_bytes);
    return apache_names_strip(&rest, "_") || apache_names_strip(&rest, "+") ? rest : origin;
}

static struct bytes origin_of(const struct apache_message *message, enum mirror_kind kind,
    struct bytes retry_topic, struct bytes fallback)
{
    struct bytes origin = pop_origin_strip(retry_topic, message->topic);

    if (kind == MIRROR_TOPIC)
        return BYTES_NONE;
    if (origin.size_bytes == 0)
        origin = remoting_property_find(message->properties, "DLQ_ORIGIN_TOPIC");
    return origin.size_bytes > 0 && origin.size_bytes <= NAME_BYTES_MAX ? origin : fallback;
}

/* ---- the other fields ------------------------------------------------------------------------ */

static struct bytes host_format(struct bytes host, struct arena *arena)
{
    const uint8_t *at = host.base, *port = at + host.size_bytes - 2;
    struct env_address address;
    char text[ADDRESS_TEXT_BYTES];

    address.port = (uint16_t)(port[0] << 8 | port[1]);
    if (inet_ntop(host.size_bytes == HOST_V6_BYTES ? AF_INET6 : AF_INET, at, address.host,
            sizeof(address.host)) == NULL)
        address.host[0] = '\0';
    address_format(&address, text, sizeof(text));
    return arena_copy(arena, bytes_from_text(text));
}

/* Returns the id that Apache's consumers show for a message without UNIQ_KEY. */
static struct bytes id_derive(const struct apache_message *message, struct arena *arena)
{
    uint8_t raw[HOST_V6_BYTES + sizeof(uint64_t)];
    char text[2 * sizeof(raw) + 1];
    struct writer id = writer_make(raw, sizeof(raw));

    writer_bytes(&id, message->store_host);
    writer_u64_be(&id, message->physical_offset);
    text_hex(raw, id.used_bytes, true, text);
    return arena_copy(arena, bytes_from_text(text));
}

static MUST_USE enum status body_convert(
    const struct apache_message *message, struct record_message *out, char *why)
{
    const char *fault = NULL;

    if (message->body.size_bytes > BODY_BYTES_MAX) {
        (void)text_format(why, MIRROR_TEXT_BYTES, "its body has %zu bytes, and the limit is %u",
            message->body.size_bytes, BODY_BYTES_MAX);
        return STATUS_TOO_LARGE;
    }
    if ((crc32_ieee(message->body) & INT32_MAX) != message->body_crc)
        fault = "its body does not match its checksum";
    else if ((message->sys_flag & SYS_INNER_BATCH) != 0)
        fault = "it is a whole batch that is stored as one message";
    else if (!remoting_message_read_codec(message->sys_flag, out))
        fault = "its body has an unknown compression";
    if (fault != NULL) {
        (void)text_copy(why, MIRROR_TEXT_BYTES, bytes_from_text(fault));
        return STATUS_CORRUPT;
    }
    out->body = message->body;
    /* Apache's proxy marks the gzip of a gRPC producer with the flag that otherwise means zlib. */
    if (out->classic.codec == RECORD_CODEC_ZLIB && body_codec_of(out->body) == BODY_CODEC_GZIP) {
        out->classic.codec = RECORD_CODEC_NONE;
        out->body_encoding = REMOTING_ENCODING_GZIP;
    }
    return STATUS_OK;
}

enum status apache_message_convert(const struct apache_message *message, enum mirror_kind kind,
    struct bytes origin, struct arena *arena, struct record_message *out, char *why)
{
    struct record_message stored = {
        .offset = message->offset,
        .store_time_ms = message->store_time_ms,
        .born_time_ms = message->born_time_ms,
        /* Without a serial, the classic part would not be stored. */
        .classic = { .serial = 1, .flag = message->flag },
    };

    if (message->reconsume_count <= INT32_MAX)
        stored.classic.reconsume_count = message->reconsume_count;
    TRY(body_convert(message, &stored, why));
    TRY(properties_convert(message->properties, arena, &stored, why));
    delay_keep(message->properties, arena, &stored);
    if (stored.born_host.size_bytes == 0)
        stored.born_host = host_format(message->born_host, arena);
    if (stored.message_id.size_bytes == 0)
        stored.message_id = id_derive(message, arena);
    if (stored.born_host.base == NULL || stored.message_id.base == NULL)
        return STATUS_OVERLOAD;
    stored.origin_topic = origin_of(message, kind, stored.origin_topic, origin);
    stored.has_origin_topic = stored.origin_topic.size_bytes > 0;
    if (kind == MIRROR_TOPIC && (message->sys_flag & SYS_TRANSACTION) == REMOTING_SYS_COMMITTED)
        stored.message_type = META_TOPIC_TRANSACTION;
    if (record_message_check(&stored) == 0) {
        (void)text_format(why, MIRROR_TEXT_BYTES, "it is larger than a message may be here");
        return STATUS_TOO_LARGE;
    }
    *out = stored;
    return STATUS_OK;
}
