/* The bytes of a message, which ends the body of several types of records (record.h). */
#include "base/assert.h"
#include "net/proto/record_private.h"

#define BLOB_LENGTH_BYTES   5 /* at most */
#define MESSAGE_FIXED_BYTES (RECORD_HEADER_BYTES + 9 * VARINT_BYTES_MAX + 3 + sizeof(uint64_t))

#define FLAG_TAG      (1u << 0)
#define FLAG_TRACE    (1u << 1)
#define FLAG_GROUP    (1u << 2)
#define FLAG_ORIGIN   (1u << 3)
#define FLAG_CLIENT   (1u << 4)
#define FLAG_DELIVERY (1u << 5)
#define FLAG_PRIORITY (1u << 6)
#define FLAG_LITE     (1u << 7)

#define TYPE_CLASSIC      (1u << 7) /* in a message's type byte */
#define CLASSIC_BYTES_MAX (3 * 5 + 1 + 8 + VARINT_BYTES_MAX)
#define CLASSIC_CODEC     3u
#define CLASSIC_FLAG      (1u << 2)
#define CLASSIC_RECONSUME (1u << 3)
#define CLASSIC_PRODUCER  (1u << 4)
#define CLASSIC_ORIGIN    (1u << 5)

static_assert(sizeof(struct record_property) == 2 * sizeof(struct bytes), "read as two slices");

/* *text_bits: the sizes of all its texts, OR-ed. */
static size_t message_measure(const struct record_message *message, size_t *text_bits)
{
    size_t blob_count = 8 + message->key_count + 2 * (size_t)message->property_count;
    size_t size_bytes = message->message_id.size_bytes + message->tag.size_bytes +
                        message->born_host.size_bytes + message->trace_context.size_bytes +
                        message->message_group.size_bytes + message->origin_topic.size_bytes +
                        message->lite_topic.size_bytes;
    size_t bits = message->message_id.size_bytes | message->tag.size_bytes |
                  message->born_host.size_bytes | message->trace_context.size_bytes |
                  message->message_group.size_bytes | message->origin_topic.size_bytes |
                  message->lite_topic.size_bytes;

    for (uint32_t i = 0; i < message->key_count; i++) {
        size_bytes += message->keys[i].size_bytes;
        bits |= message->keys[i].size_bytes;
    }
    for (uint32_t i = 0; i < message->property_count; i++) {
        const struct record_property *property = &message->properties[i];

        size_bytes += property->key.size_bytes + property->value.size_bytes;
        bits |= property->key.size_bytes | property->value.size_bytes;
    }
    if (message->classic.serial != 0)
        size_bytes += CLASSIC_BYTES_MAX;
    *text_bits = bits;
    return MESSAGE_FIXED_BYTES + size_bytes + message->body.size_bytes +
           blob_count * BLOB_LENGTH_BYTES;
}

size_t record_message_bytes(const struct record_message *message)
{
    size_t text_bits;

    return message_measure(message, &text_bits);
}

size_t record_message_check(const struct record_message *message)
{
    size_t text_bits;

    if (message->key_count > RECORD_KEYS_MAX || message->property_count > RECORD_PROPERTIES_MAX)
        return 0;
    size_t size_bytes = message_measure(message, &text_bits);
    bool fits = text_bits < RECORD_TEXT_BYTES_MAX && message->body.size_bytes <= BODY_BYTES_MAX &&
                size_bytes + RECORD_MOVE_BYTES_MAX <= BLOCK_RAW_BYTES_MAX;
    return fits ? size_bytes : 0;
}

static uint8_t message_flags(const struct record_message *message)
{
    unsigned flags = 0;

    flags |= message->has_tag ? FLAG_TAG : 0;
    flags |= message->has_trace_context ? FLAG_TRACE : 0;
    flags |= message->has_message_group ? FLAG_GROUP : 0;
    flags |= message->has_origin_topic ? FLAG_ORIGIN : 0;
    flags |= message->client != 0 ? FLAG_CLIENT : 0;
    flags |= message->delivery_time_ms != 0 ? FLAG_DELIVERY : 0;
    flags |= message->has_priority ? FLAG_PRIORITY : 0;
    flags |= message->lite_topic.size_bytes > 0 ? FLAG_LITE : 0;
    return (uint8_t)flags;
}

/* Of a MESSAGE or a MOVE. */
uint8_t record_message_version(const struct record_message *message)
{
    bool is_second = message->delivery_time_ms != 0 || message->has_priority ||
                     message->lite_topic.size_bytes > 0;

    if (message->classic.serial != 0)
        return CLASSIC_VERSION;
    return is_second ? 2 : 1;
}

static uint8_t classic_parts(const struct record_classic *classic)
{
    unsigned parts = classic->codec & CLASSIC_CODEC;

    parts |= classic->flag != 0 ? CLASSIC_FLAG : 0;
    parts |= classic->reconsume_count != 0 ? CLASSIC_RECONSUME : 0;
    parts |= classic->producer_group != 0 ? CLASSIC_PRODUCER : 0;
    parts |= classic->origin.value != 0 ? CLASSIC_ORIGIN : 0;
    return (uint8_t)parts;
}

/* Takes and returns the writer by value, so that the caller's copy can stay in registers. */
static struct writer classic_write(struct writer out, const struct record_classic *classic)
{
    writer_varint(&out, classic->serial);
    writer_u8(&out, classic_parts(classic));
    if (classic->flag != 0)
        writer_varint(&out, classic->flag);
    if (classic->reconsume_count != 0)
        writer_varint(&out, classic->reconsume_count);
    if (classic->producer_group != 0)
        writer_u64_le(&out, classic->producer_group);
    if (classic->origin.value != 0)
        writer_varint(&out, classic->origin.value);
    return out;
}

void record_message_write(struct writer *to, const struct record_message *message)
{
    /* A copy stays in registers: any byte that is written could be one of *to. */
    struct writer copy = *to, *out = &copy;

    ASSERT(message->key_count <= RECORD_KEYS_MAX);
    ASSERT(message->property_count <= RECORD_PROPERTIES_MAX);
    writer_varint(out, message->topic.value);
    writer_varint(out, message->queue);
    writer_varint(out, message->offset);
    writer_varint(out, message->store_time_ms);
    writer_varint(out, message->born_time_ms);
    writer_u8(out, message_flags(message));
    writer_u8(out, message->message_type | (message->classic.serial != 0 ? TYPE_CLASSIC : 0));
    writer_u8(out, message->body_encoding);
    writer_blob(out, message->message_id);
    if (message->has_tag)
        writer_blob(out, message->tag);
    if (message->client != 0)
        writer_u64_le(out, message->client);
    writer_varint(out, message->key_count);
    for (uint32_t i = 0; i < message->key_count; i++)
        writer_blob(out, message->keys[i]);
    writer_varint(out, message->property_count);
    for (uint32_t i = 0; i < message->property_count; i++) {
        writer_blob(out, message->properties[i].key);
        writer_blob(out, message->properties[i].value);
    }
    writer_blob(out, message->born_host);
    if (message->has_trace_context)
        writer_blob(out, message->trace_context);
    if (message->has_message_group)
        writer_blob(out, message->message_group);
    if (message->has_origin_topic)
        writer_blob(out, message->origin_topic);
    if (message->delivery_time_ms != 0)
        writer_varint(out, message->delivery_time_ms);
    if (message->has_priority)
        writer_varint(out, message->priority);
    if (message->lite_topic.size_bytes > 0)
        writer_blob(out, message->lite_topic);
    if (message->classic.serial != 0)
        copy = classic_write(copy, &message->classic);
    writer_blob(out, message->body);
    *to = copy;
}

/* `count` slices; into an array of the arena, or only checked when there is none.
 * This function is inlined so that the caller's reader can stay in registers. */
static inline __attribute__((always_inline)) enum status read_slices(
    struct reader *in, uint32_t count, struct arena *arena, const struct bytes **out)
{
    struct bytes *slices = NULL;

    if (arena != NULL && count > 0) {
        slices = (struct bytes *)arena_alloc(arena, count * sizeof(struct bytes));
        if (slices == NULL)
            return STATUS_OVERLOAD;
    }
    for (uint32_t i = 0; i < count; i++) {
        struct bytes slice;

        TRY(reader_blob(in, RECORD_TEXT_BYTES_MAX, &slice));
        if (slices != NULL)
            slices[i] = slice;
    }
    *out = slices;
    return STATUS_OK;
}

/* Reads a varint. A time between 1971 and 2109 takes six bytes, which are decoded in one step. */
static inline enum status read_time(struct reader *in, uint64_t *out)
{
    struct reader probe = *in;
    uint64_t word;

    if (reader_u64_le(&probe, &word) != STATUS_OK || (word & 0x808080808080u) != 0x8080808080u)
        return reader_varint(in, out);
    word = (word & 0x7F007F007Fu) | (word & 0x7F007F007F00u) >> 1;
    *out = (word & 0x3FFFu) | (word >> 16 & 0x3FFFu) << 14 | (word >> 32) << 28;
    in->rest = (struct bytes){ in->rest.base + 6, in->rest.size_bytes - 6 };
    return STATUS_OK;
}

static enum status read_head(struct reader *in, struct record_message *out, uint8_t *flags_out)
{
    uint8_t flags;

    TRY(reader_varint(in, &out->topic.value));
    TRY(read_u32(in, &out->queue));
    TRY(reader_varint(in, &out->offset));
    TRY(read_time(in, &out->store_time_ms));
    TRY(read_time(in, &out->born_time_ms));
    TRY(reader_u8(in, &flags));
    TRY(reader_u8(in, &out->message_type));
    TRY(reader_u8(in, &out->body_encoding));
    *flags_out = flags;
    out->has_tag = (flags & FLAG_TAG) != 0;
    out->has_trace_context = (flags & FLAG_TRACE) != 0;
    out->has_message_group = (flags & FLAG_GROUP) != 0;
    out->has_origin_topic = (flags & FLAG_ORIGIN) != 0;
    TRY(reader_blob(in, RECORD_TEXT_BYTES_MAX, &out->message_id));
    if (out->has_tag)
        TRY(reader_blob(in, RECORD_TEXT_BYTES_MAX, &out->tag));
    if ((flags & FLAG_CLIENT) == 0)
        return STATUS_OK;
    TRY(reader_u64_le(in, &out->client));
    return out->client == 0 ? STATUS_INVALID : STATUS_OK;
}

/* What version 2 brought. A flag never stands for nothing: a message has one encoding. */
static enum status read_typed(struct reader *in, uint8_t flags, struct record_message *out)
{
    if ((flags & FLAG_DELIVERY) != 0)
        TRY(reader_varint(in, &out->delivery_time_ms));
    out->has_priority = (flags & FLAG_PRIORITY) != 0;
    if (out->has_priority)
        TRY(read_u32(in, &out->priority));
    if ((flags & FLAG_LITE) != 0)
        TRY(reader_blob(in, RECORD_TEXT_BYTES_MAX, &out->lite_topic));
    return message_flags(out) == flags ? STATUS_OK : STATUS_INVALID;
}

/* Reads what is left of a classic message: its classic part and its body. */
static enum status read_classic_end(struct reader in, struct record_message *message)
{
    struct record_classic *out = &message->classic;
    uint8_t parts;

    message->message_type &= (uint8_t)~TYPE_CLASSIC;
    TRY(read_u32(&in, &out->serial));
    TRY(reader_u8(&in, &parts));
    out->codec = parts & CLASSIC_CODEC;
    if ((parts & CLASSIC_FLAG) != 0)
        TRY(read_u32(&in, &out->flag));
    if ((parts & CLASSIC_RECONSUME) != 0)
        TRY(read_u32(&in, &out->reconsume_count));
    if ((parts & CLASSIC_PRODUCER) != 0)
        TRY(reader_u64_le(&in, &out->producer_group));
    if ((parts & CLASSIC_ORIGIN) != 0)
        TRY(reader_varint(&in, &out->origin.value));
    if (out->serial == 0 || classic_parts(out) != parts)
        return STATUS_INVALID;
    TRY(reader_blob(&in, RECORD_BODY_BYTES_MAX, &message->body));
    return reader_left(&in) == 0 ? STATUS_OK : STATUS_INVALID;
}

enum status record_message_decode(
    struct bytes body, struct arena *arena, struct record_message *out)
{
    struct reader in = { body };
    const struct bytes *pairs;
    uint8_t flags;

    *out = (struct record_message){ 0 };
    TRY(read_head(&in, out, &flags));
    out->lists = in.rest;
    TRY(read_count(&in, RECORD_KEYS_MAX, &out->key_count));
    TRY(read_slices(&in, out->key_count, arena, &out->keys));
    TRY(read_count(&in, RECORD_PROPERTIES_MAX, &out->property_count));
    TRY(read_slices(&in, 2 * out->property_count, arena, &pairs));
    out->properties = (const struct record_property *)(const void *)pairs;
    TRY(reader_blob(&in, RECORD_TEXT_BYTES_MAX, &out->born_host));
    if (out->has_trace_context)
        TRY(reader_blob(&in, RECORD_TEXT_BYTES_MAX, &out->trace_context));
    if (out->has_message_group)
        TRY(reader_blob(&in, RECORD_TEXT_BYTES_MAX, &out->message_group));
    if (out->has_origin_topic)
        TRY(reader_blob(&in, RECORD_TEXT_BYTES_MAX, &out->origin_topic));
    if (flags >= FLAG_DELIVERY)
        TRY(read_typed(&in, flags, out));
    if ((out->message_type & TYPE_CLASSIC) != 0)
        return read_classic_end(in, out);
    TRY(reader_blob(&in, RECORD_BODY_BYTES_MAX, &out->body));
    return reader_left(&in) == 0 ? STATUS_OK : STATUS_INVALID;
}

enum status record_message_peek(struct bytes body, struct record_message *out)
{
    return record_message_decode(body, NULL, out);
}
