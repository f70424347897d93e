/* Encodes a frame's prefix and its header, in JSON or in binary. See remoting_frame.h. */
#include "base/assert.h"
#include "base/text.h"
#include "net/remoting/core/remoting_frame_private.h"

#define HEAD_BYTES     192u /* of a prefix and a header, without its remark and fields */
#define QUOTED(text)   #text
#define TEXT_OF(macro) QUOTED(macro)

static struct bytes number_format(int64_t value, char space[REMOTING_NUMBER_BYTES])
{
    uint64_t magnitude = value < 0 ? 0 - (uint64_t)value : (uint64_t)value;
    size_t at = REMOTING_NUMBER_BYTES;

    do
        space[--at] = (char)('0' + magnitude % 10);
    while ((magnitude /= 10) != 0);
    if (value < 0)
        space[--at] = '-';
    return bytes_make(space + at, REMOTING_NUMBER_BYTES - at);
}

void remoting_out_put(struct remoting_out *out, const char *key, struct bytes value)
{
    ASSERT(out->field_count < REMOTING_OUT_FIELDS_MAX);
    out->fields[out->field_count++] = (struct remoting_field){ bytes_from_text(key), value };
}

void remoting_out_put_number(struct remoting_out *out, const char *key, int64_t value)
{
    ASSERT(out->field_count < REMOTING_OUT_FIELDS_MAX);
    remoting_out_put(out, key, number_format(value, out->numbers[out->field_count]));
}

size_t remoting_frame_head_bytes(const struct remoting_out *frame)
{
    size_t size_bytes = HEAD_BYTES + ESCAPE_BYTES * frame->remark.size_bytes;

    for (uint32_t i = 0; i < frame->field_count; i++)
        size_bytes +=
            6 + frame->fields[i].key.size_bytes + ESCAPE_BYTES * frame->fields[i].value.size_bytes;
    return size_bytes;
}

static inline void json_put_number(struct writer *out, struct bytes before, int64_t value)
{
    char space[REMOTING_NUMBER_BYTES];

    writer_bytes(out, before);
    writer_bytes(out, number_format(value, space));
}

static bool is_plain(uint8_t c)
{
    return c >= ' ' && c < 0x80 && c != '"' && c != '\\';
}

/* Returns how many bytes at the start of the text need no escape and are ASCII. */
static inline size_t plain_prefix_bytes(struct bytes text)
{
    uint64_t word;
    size_t at = 0;

    for (; at + sizeof(word) <= text.size_bytes; at += sizeof(word)) {
        memcpy(&word, text.base + at, sizeof(word));
        if ((json_special_bits(word) | (((word - EACH_BYTE(' ')) | word) & EACH_BYTE(0x80))) != 0)
            break;
    }
    while (at < text.size_bytes && is_plain(text.base[at]))
        at++;
    return at;
}

static void json_put_text(struct writer *out, struct bytes text)
{
    static const char digits[] = "0123456789abcdef";

    writer_u8(out, '"');
    while (text.size_bytes > 0) {
        uint8_t first = text.base[0];
        size_t taken_bytes = first >= 0x80 ? text_utf8_size(text) : 0;

        taken_bytes += plain_prefix_bytes(bytes_after(text, taken_bytes));
        if (taken_bytes > 0) {
            writer_copy(out, text.base, taken_bytes);
        } else if (first >= 0x80) {
            writer_u8(out, '?');
        } else if (first >= ' ') {
            writer_u8(out, '\\');
            writer_u8(out, first);
        } else {
            writer_bytes(out, BYTES_LITERAL("\\u00"));
            writer_u8(out, (uint8_t)digits[first >> 4]);
            writer_u8(out, (uint8_t)digits[first & 15]);
        }
        text = bytes_after(text, (size_t)u64_max(taken_bytes, 1));
    }
    writer_u8(out, '"');
}

/* Writes "key":"value" and a comma. Nearly every value needs no escape, and is copied whole. */
static void json_put_field(struct writer *out, struct remoting_field field)
{
    size_t key_bytes = field.key.size_bytes, value_bytes = field.value.size_bytes;

    if (value_bytes == 0 || plain_prefix_bytes(field.value) < value_bytes) {
        writer_u8(out, '"');
        writer_bytes(out, field.key);
        writer_bytes(out, BYTES_LITERAL("\":"));
        json_put_text(out, field.value);
        writer_u8(out, ',');
        return;
    }
    uint8_t *at = (uint8_t *)writer_reserve(out, key_bytes + value_bytes + 6);
    if (at == NULL)
        return;
    at[0] = '"';
    memcpy(at + 1, field.key.base, key_bytes);
    at += 1 + key_bytes;
    at[0] = at[2] = at[3 + value_bytes] = '"';
    at[1] = ':';
    at[4 + value_bytes] = ',';
    memcpy(at + 3, field.value.base, value_bytes);
}

/* C++ and Go clients need every member, and need each field as a text. */
static void json_encode(
    struct writer *out, const struct remoting_out *frame, int32_t opaque, uint32_t flags)
{
    json_put_number(out, BYTES_LITERAL("{\"code\":"), frame->code);
    json_put_number(out,
        BYTES_LITERAL(
            ",\"language\":\"JAVA\",\"version\":" TEXT_OF(REMOTING_VERSION) ",\"opaque\":"),
        opaque);
    json_put_number(out, BYTES_LITERAL(",\"flag\":"), flags);
    writer_bytes(out, BYTES_LITERAL(",\"remark\":"));
    json_put_text(out, frame->remark);
    writer_bytes(out, BYTES_LITERAL(",\"extFields\":{"));
    for (uint32_t i = 0; i < frame->field_count; i++)
        json_put_field(out, frame->fields[i]);
    if (frame->field_count > 0 && !out->failed)
        out->used_bytes--; /* the last comma */
    writer_bytes(out, BYTES_LITERAL("}}"));
}

static void binary_encode(
    struct writer *out, const struct remoting_out *frame, int32_t opaque, uint32_t flags)
{
    size_t fields_bytes = 0;

    writer_u16_be(out, (uint16_t)frame->code);
    writer_u8(out, 0); /* JAVA */
    writer_u16_be(out, REMOTING_VERSION);
    writer_u32_be(out, (uint32_t)opaque);
    writer_u32_be(out, flags);
    writer_u32_be(out, (uint32_t)frame->remark.size_bytes);
    writer_bytes(out, frame->remark);
    for (uint32_t i = 0; i < frame->field_count; i++)
        fields_bytes += 6 + frame->fields[i].key.size_bytes + frame->fields[i].value.size_bytes;
    writer_u32_be(out, (uint32_t)fields_bytes);
    for (uint32_t i = 0; i < frame->field_count; i++) {
        writer_u16_be(out, (uint16_t)frame->fields[i].key.size_bytes);
        writer_bytes(out, frame->fields[i].key);
        writer_u32_be(out, (uint32_t)frame->fields[i].value.size_bytes);
        writer_bytes(out, frame->fields[i].value);
    }
}

void remoting_frame_encode_head(struct writer *out, const struct remoting_out *frame,
    int32_t opaque, uint32_t flags, bool is_binary)
{
    void *first = writer_reserve(out, REMOTING_PREFIX_BYTES);
    size_t header_at = out->used_bytes;

    if (is_binary)
        binary_encode(out, frame, opaque, flags);
    else
        json_encode(out, frame, opaque, flags);
    if (out->failed)
        return;
    size_t header_bytes = out->used_bytes - header_at;
    struct writer prefix = writer_make(first, REMOTING_PREFIX_BYTES);
    writer_u32_be(&prefix, (uint32_t)(4 + header_bytes + frame->body.size_bytes));
    writer_u32_be(&prefix, (is_binary ? FORM_BINARY : FORM_JSON) << 24 | (uint32_t)header_bytes);
}
