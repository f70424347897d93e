/* The MESSAGE record: one message of a queue, with all that a consumer gets back; and MOVE, which
 * has one inside. Their layouts are in record.h. */
#include "base/assert.h"
#include "net/proto/record.h"

#define FLAG_TAG    (1u << 0)
#define FLAG_TRACE  (1u << 1)
#define FLAG_GROUP  (1u << 2)
#define FLAG_ORIGIN (1u << 3)
#define FLAG_CLIENT (1u << 4)
#define FLAGS_ALL   (FLAG_TAG | FLAG_TRACE | FLAG_GROUP | FLAG_ORIGIN | FLAG_CLIENT)

#define VARINT_BYTES_MAX  10
#define BLOB_BYTES(slice) (5 + (slice).size_bytes)

static_assert(sizeof(struct record_property) == 2 * sizeof(struct bytes), "read as two slices");

size_t record_message_bytes(const struct record_message *message)
{
    size_t size_bytes = RECORD_HEADER_BYTES + 7 * VARINT_BYTES_MAX + 3 + sizeof(uint64_t);

    size_bytes += BLOB_BYTES(message->message_id) + BLOB_BYTES(message->tag) +
                  BLOB_BYTES(message->born_host) + BLOB_BYTES(message->trace_context) +
                  BLOB_BYTES(message->message_group) + BLOB_BYTES(message->origin_topic) +
                  BLOB_BYTES(message->body);
    for (uint32_t i = 0; i < message->key_count; i++)
        size_bytes += BLOB_BYTES(message->keys[i]);
    for (uint32_t i = 0; i < message->property_count; i++)
        size_bytes +=
            BLOB_BYTES(message->properties[i].key) + BLOB_BYTES(message->properties[i].value);
    return size_bytes;
}

static uint8_t message_flags(const struct record_message *message)
{
    unsigned flags = 0;

    flags |= message->has_tag ? FLAG_TAG : 0;
    flags |= message->has_trace_context ? FLAG_TRACE : 0;
    flags |= message->has_message_group ? FLAG_GROUP : 0;
    flags |= message->has_origin_topic ? FLAG_ORIGIN : 0;
    flags |= message->client != 0 ? FLAG_CLIENT : 0;
    return (uint8_t)flags;
}

void record_message_write(struct writer *out, const struct record_message *message)
{
    ASSERT(message->key_count <= RECORD_KEYS_MAX);
    ASSERT(message->property_count <= RECORD_PROPERTIES_MAX);
    writer_varint(out, message->topic.value);
    writer_varint(out, message->queue);
    writer_varint(out, message->offset);
    writer_varint(out, message->store_time_ms);
    writer_varint(out, message->born_time_ms);
    writer_u8(out, message_flags(message));
    writer_u8(out, message->message_type);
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
    writer_blob(out, message->body);
}

void record_message_encode(struct writer *out, const struct record_message *message)
{
    size_t at = out->used_bytes;

    writer_u32_le(out, 0); /* size, below */
    writer_u8(out, RECORD_MESSAGE);
    writer_u8(out, RECORD_VERSION);
    writer_u16_le(out, 0);
    record_message_write(out, message);
    if (out->failed)
        return;
    struct writer patch = writer_make(out->base + at, sizeof(uint32_t));
    writer_u32_le(&patch, (uint32_t)(out->used_bytes - at - RECORD_HEADER_BYTES));
}

/* `count` slices; into an array of the arena, or only checked when there is none. */
static enum status read_slices(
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

static enum status read_count(struct reader *in, uint32_t limit, uint32_t *out)
{
    uint64_t count;

    TRY(reader_varint(in, &count));
    if (count > limit || count > reader_left(in)) /* each needs a byte at least */
        return STATUS_INVALID;
    *out = (uint32_t)count;
    return STATUS_OK;
}

static enum status read_head(struct reader *in, struct record_message *out)
{
    uint64_t queue;
    uint8_t flags;

    TRY(reader_varint(in, &out->topic.value));
    TRY(reader_varint(in, &queue));
    TRY(reader_varint(in, &out->offset));
    TRY(reader_varint(in, &out->store_time_ms));
    TRY(reader_varint(in, &out->born_time_ms));
    TRY(reader_u8(in, &flags));
    TRY(reader_u8(in, &out->message_type));
    TRY(reader_u8(in, &out->body_encoding));
    if (queue > UINT32_MAX)
        return STATUS_INVALID;
    if ((flags & ~FLAGS_ALL) != 0)
        return STATUS_VERSION;
    out->queue = (uint32_t)queue;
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

static enum status message_read(struct bytes body, struct arena *arena, struct record_message *out)
{
    struct reader in = { body };
    struct record_message message = { 0 };
    const struct bytes *pairs;

    TRY(read_head(&in, &message));
    TRY(read_count(&in, RECORD_KEYS_MAX, &message.key_count));
    TRY(read_slices(&in, message.key_count, arena, &message.keys));
    TRY(read_count(&in, RECORD_PROPERTIES_MAX, &message.property_count));
    TRY(read_slices(&in, 2 * message.property_count, arena, &pairs));
    message.properties = (const struct record_property *)(const void *)pairs;
    TRY(reader_blob(&in, RECORD_TEXT_BYTES_MAX, &message.born_host));
    if (message.has_trace_context)
        TRY(reader_blob(&in, RECORD_TEXT_BYTES_MAX, &message.trace_context));
    if (message.has_message_group)
        TRY(reader_blob(&in, RECORD_TEXT_BYTES_MAX, &message.message_group));
    if (message.has_origin_topic)
        TRY(reader_blob(&in, RECORD_TEXT_BYTES_MAX, &message.origin_topic));
    TRY(reader_blob(&in, RECORD_BODY_BYTES_MAX, &message.body));
    if (reader_left(&in) != 0)
        return STATUS_INVALID;
    *out = message;
    return STATUS_OK;
}

enum status record_message_decode(
    struct bytes body, struct arena *arena, struct record_message *out)
{
    ASSERT(arena != NULL);
    return message_read(body, arena, out);
}

enum status record_message_peek(struct bytes body, struct record_message *out)
{
    TRY(message_read(body, NULL, out));
    out->keys = NULL;
    out->properties = NULL;
    return STATUS_OK;
}
