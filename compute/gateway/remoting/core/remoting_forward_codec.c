/* See remoting_forward_codec.h. */
#include "compute/gateway/remoting/core/remoting_forward_codec.h"

#define BLOB_HEAD_BYTES 5u
#define KEY_BYTES_MAX   64u

size_t remoting_forward_head_bytes(const struct remoting_forward_head *head)
{
    return 9 + BLOB_HEAD_BYTES + head->name.size_bytes;
}

void remoting_forward_head_encode(struct writer *out, const struct remoting_forward_head *head)
{
    writer_u8(out, (uint8_t)head->kind);
    writer_u64_le(out, head->instance.value);
    writer_blob(out, head->name);
}

enum status remoting_forward_head_decode(struct reader *in, struct remoting_forward_head *out)
{
    uint8_t kind;

    TRY(reader_u8(in, &kind));
    TRY(reader_u64_le(in, &out->instance.value));
    TRY(reader_blob(in, REMOTING_FORWARD_NAME_BYTES, &out->name));
    if (kind < REMOTING_FORWARD_FIND || kind > REMOTING_FORWARD_PRODUCERS ||
        out->instance.value == 0)
        return STATUS_INVALID;
    out->kind = (enum remoting_forward_kind)kind;
    return STATUS_OK;
}

size_t remoting_forward_frame_bytes(const struct remoting_out *frame)
{
    size_t size_bytes = 5 + BLOB_HEAD_BYTES + frame->remark.size_bytes + frame->body.size_bytes;

    for (uint32_t i = 0; i < frame->field_count; i++)
        size_bytes += BLOB_HEAD_BYTES + frame->fields[i].key.size_bytes + BLOB_HEAD_BYTES +
                      frame->fields[i].value.size_bytes;
    return size_bytes;
}

void remoting_forward_frame_encode(struct writer *out, const struct remoting_out *frame)
{
    writer_u32_le(out, (uint32_t)frame->code);
    writer_blob(out, frame->remark);
    writer_u8(out, (uint8_t)frame->field_count);
    for (uint32_t i = 0; i < frame->field_count; i++) {
        writer_blob(out, frame->fields[i].key);
        writer_blob(out, frame->fields[i].value);
    }
    writer_bytes(out, frame->body);
}

/* The encoder of frames does not escape keys. */
static enum status field_decode(struct reader *in, struct remoting_field *out)
{
    TRY(reader_blob(in, KEY_BYTES_MAX, &out->key));
    for (size_t i = 0; i < out->key.size_bytes; i++) {
        uint8_t byte = out->key.base[i], lower = byte | 0x20;

        if ((lower < 'a' || lower > 'z') && (byte < '0' || byte > '9'))
            return STATUS_INVALID;
    }
    return reader_blob(in, REMOTING_HEADER_BYTES_MAX, &out->value);
}

enum status remoting_forward_frame_decode(struct bytes bytes, struct remoting_out *out)
{
    struct reader in = { bytes };
    uint32_t code;
    uint8_t count;

    TRY(reader_u32_le(&in, &code));
    remoting_out_init(out, (int32_t)code);
    TRY(reader_blob(&in, REMOTING_HEADER_BYTES_MAX, &out->remark));
    TRY(reader_u8(&in, &count));
    if (count > REMOTING_OUT_FIELDS_MAX || bytes.size_bytes > REMOTING_FRAME_BYTES_MAX)
        return STATUS_INVALID;
    for (; out->field_count < count; out->field_count++)
        TRY(field_decode(&in, &out->fields[out->field_count]));
    out->body = in.rest;
    return STATUS_OK;
}

size_t remoting_forward_producer_bytes(const struct remoting_producer *producer)
{
    return 13 + 3 * BLOB_HEAD_BYTES + producer->client_id.size_bytes + producer->group.size_bytes +
           producer->address.size_bytes;
}

void remoting_forward_producer_encode(struct writer *out, const struct remoting_producer *producer)
{
    writer_blob(out, producer->client_id);
    writer_blob(out, producer->group);
    writer_blob(out, producer->address);
    writer_u8(out, producer->language);
    writer_u32_le(out, (uint32_t)producer->version);
    writer_u64_le(out, producer->idle_ms);
}

enum status remoting_forward_producer_decode(struct reader *in, struct remoting_producer *out)
{
    uint32_t version;

    TRY(reader_blob(in, REMOTING_FORWARD_NAME_BYTES, &out->client_id));
    TRY(reader_blob(in, REMOTING_FORWARD_NAME_BYTES, &out->group));
    TRY(reader_blob(in, REMOTING_FORWARD_NAME_BYTES, &out->address));
    TRY(reader_u8(in, &out->language));
    TRY(reader_u32_le(in, &version));
    out->version = (int32_t)version;
    return reader_u64_le(in, &out->idle_ms);
}

/* Returns the size of the object that `text` begins with, or 0 if it does not end. */
static size_t object_bytes(struct bytes text)
{
    size_t depth = 0;
    bool is_quoted = false;

    for (size_t i = 0; i < text.size_bytes; i++) {
        uint8_t byte = text.base[i];

        if (is_quoted && byte == '\\')
            i++;
        else if (byte == '"')
            is_quoted = !is_quoted;
        else if (!is_quoted && byte == '{')
            depth++;
        else if (!is_quoted && byte == '}' && --depth == 0)
            return i + 1;
    }
    return 0;
}

bool remoting_forward_offset_table(struct bytes body, struct bytes *out)
{
    const struct bytes key = bytes_from_text("\"messageQueueTable\":{");

    for (size_t at = 0; at + key.size_bytes <= body.size_bytes; at++) {
        if (memcmp(body.base + at, key.base, key.size_bytes) != 0)
            continue;
        *out = bytes_after(body, at + key.size_bytes - 1);
        out->size_bytes = object_bytes(*out);
        return out->size_bytes > 0;
    }
    return false;
}
