/* See grpc_packer.h.
 *
 * A length stands before what it measures, so the walk goes from the last field to the first and
 * writes downwards. Whatever is not plain (unknown fields, packed or floating numbers, more than
 * the scratch holds) leaves the whole answer to the library. test_pb.c and fuzz_pb.c compare. */
#include "net/grpc/grpc_packer.h"

#include <protobuf-c/protobuf-c.h>

#define SMALL_BYTES_MAX 255
#define HEAD_BYTES_MAX  15 /* a tag, and a number or a length */
#define WIRE_VARINT     0u
#define WIRE_LENGTH     2u

static bool put_message(struct grpc_packer *packer, const ProtobufCMessage *message);

static size_t written_bytes(const struct grpc_packer *packer)
{
    return (size_t)(packer->scratch + sizeof(packer->scratch) - packer->at) + packer->large_bytes;
}

static bool has_space(const struct grpc_packer *packer, size_t size_bytes)
{
    return (size_t)(packer->at - packer->scratch) >= size_bytes;
}

/* The result is where it begins. */
static inline uint8_t *varint_before(uint8_t *end, uint64_t value)
{
    if (value < 0x80) {
        end[-1] = (uint8_t)value;
        return end - 1;
    }
    uint8_t *begin = end - (70 - __builtin_clzll(value)) / 7, *at = begin;
    for (; value >= 0x80; value >>= 7)
        *at++ = (uint8_t)(value | 0x80);
    *at = (uint8_t)value;
    return begin;
}

static inline bool put_head(struct grpc_packer *packer, uint32_t id, unsigned wire, uint64_t number)
{
    if (!has_space(packer, HEAD_BYTES_MAX))
        return false;
    packer->at = varint_before(varint_before(packer->at, number), (uint64_t)id << 3 | wire);
    return true;
}

static inline bool put_bytes(struct grpc_packer *packer, uint32_t id, const void *base, size_t size)
{
    if (size > SMALL_BYTES_MAX) {
        if (packer->large_count == GRPC_PACKER_LARGE_MAX)
            return false;
        packer->large[packer->large_count++] =
            (struct grpc_packer_large){ packer->at, bytes_make(base, size) };
        packer->large_bytes += size;
    } else if (size > 0) {
        if (!has_space(packer, size))
            return false;
        packer->at -= size;
        memcpy(packer->at, base, size);
    }
    return put_head(packer, id, WIRE_LENGTH, size);
}

static inline bool put_inner(struct grpc_packer *packer, uint32_t id, const ProtobufCMessage *inner)
{
    size_t before_bytes = written_bytes(packer);

    return put_message(packer, inner) &&
           put_head(packer, id, WIRE_LENGTH, written_bytes(packer) - before_bytes);
}

/* Outside a oneof, a zero or an empty value is not written. Inside, the library has rules of its
 * own for pointers that were not set. */
static inline bool put_single(struct grpc_packer *packer, const ProtobufCFieldDescriptor *field,
    const void *member, bool is_oneof)
{
    uint64_t number;

    if (field->type == PROTOBUF_C_TYPE_MESSAGE) {
        const ProtobufCMessage *inner = *(const ProtobufCMessage *const *)member;

        return inner == NULL ? !is_oneof : put_inner(packer, field->id, inner);
    }
    if (field->type == PROTOBUF_C_TYPE_STRING) {
        const char *text = *(const char *const *)member;

        if (text == NULL || (text[0] == 0 && (!is_oneof || text == field->default_value)))
            return !is_oneof;
        return put_bytes(packer, field->id, text, strlen(text));
    }
    if (field->type == PROTOBUF_C_TYPE_BYTES) {
        const ProtobufCBinaryData *data = (const ProtobufCBinaryData *)member;

        return (!is_oneof && data->len == 0) || put_bytes(packer, field->id, data->data, data->len);
    }
    if (field->type == PROTOBUF_C_TYPE_ENUM || field->type == PROTOBUF_C_TYPE_INT32)
        number = (uint64_t)(int64_t)(*(const int32_t *)member);
    else if (field->type == PROTOBUF_C_TYPE_INT64)
        number = *(const uint64_t *)member;
    else if (field->type == PROTOBUF_C_TYPE_BOOL)
        number = *(const protobuf_c_boolean *)member != 0;
    else
        return false;
    return (!is_oneof && number == 0) || put_head(packer, field->id, WIRE_VARINT, number);
}

static bool put_list(struct grpc_packer *packer, const ProtobufCFieldDescriptor *field,
    const void *member, size_t count)
{
    bool is_text = field->type == PROTOBUF_C_TYPE_STRING;
    bool is_plain = is_text || field->type == PROTOBUF_C_TYPE_MESSAGE;

    while (is_plain && count > 0) {
        const void *entry = (*(const void *const *const *)member)[--count];

        is_plain = entry != NULL &&
                   (is_text ? put_bytes(packer, field->id, entry, strlen((const char *)entry))
                            : put_inner(packer, field->id, (const ProtobufCMessage *)entry));
    }
    return is_plain;
}

static bool put_message(struct grpc_packer *packer, const ProtobufCMessage *message)
{
    const uint8_t *structure = (const uint8_t *)message;
    const ProtobufCFieldDescriptor *fields = message->descriptor->fields;
    bool is_plain = message->n_unknown_fields == 0;

    for (unsigned i = message->descriptor->n_fields; is_plain && i > 0; i--) {
        const ProtobufCFieldDescriptor *field = &fields[i - 1];
        const void *member = structure + field->offset;
        const void *quantifier = structure + field->quantifier_offset;
        bool is_oneof = (field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) != 0;

        if (is_oneof && *(const uint32_t *)quantifier != field->id)
            continue;
        if (field->label == PROTOBUF_C_LABEL_NONE)
            is_plain = put_single(packer, field, member, is_oneof);
        else if (field->label != PROTOBUF_C_LABEL_REPEATED)
            is_plain = false;
        else if (*(const size_t *)quantifier > 0)
            is_plain = put_list(packer, field, member, *(const size_t *)quantifier);
    }
    return is_plain;
}

static bool put_prefixed(struct grpc_packer *packer, const ProtobufCMessage *message)
{
    size_t before_bytes = written_bytes(packer);

    if (!put_message(packer, message) || !has_space(packer, GRPC_PREFIX_BYTES))
        return false;
    size_t size_bytes = written_bytes(packer) - before_bytes;
    packer->at -= GRPC_PREFIX_BYTES;
    grpc_prefix_write(packer->at, size_bytes);
    return true;
}

size_t grpc_packer_prepare(
    struct grpc_packer *packer, const struct ProtobufCMessage *const *messages, unsigned count)
{
    size_t size_bytes = 0;

    packer->messages = messages;
    packer->count = count;
    packer->is_plain = true;
    packer->at = packer->scratch + sizeof(packer->scratch);
    packer->large_bytes = 0;
    packer->large_count = 0;
    for (unsigned i = count; i > 0 && packer->is_plain; i--)
        packer->is_plain = put_prefixed(packer, messages[i - 1]);
    if (packer->is_plain)
        return written_bytes(packer);
    for (unsigned i = 0; i < count; i++)
        size_bytes += GRPC_PREFIX_BYTES + grpc_packed_bytes(messages[i]);
    return size_bytes;
}

static void write_by_library(const struct grpc_packer *packer, uint8_t *out)
{
    for (unsigned i = 0; i < packer->count; i++) {
        size_t size_bytes = grpc_pack(packer->messages[i], out + GRPC_PREFIX_BYTES);

        grpc_prefix_write(out, size_bytes);
        out += GRPC_PREFIX_BYTES + size_bytes;
    }
}

void grpc_packer_write(const struct grpc_packer *packer, uint8_t *out)
{
    const uint8_t *from = packer->at;

    if (!packer->is_plain) {
        write_by_library(packer, out);
        return;
    }
    for (unsigned i = packer->large_count; i > 0; i--) {
        const struct grpc_packer_large *large = &packer->large[i - 1];
        size_t between_bytes = (size_t)(large->before - from);

        memcpy(out, from, between_bytes);
        memcpy(out + between_bytes, large->value.base, large->value.size_bytes);
        out += between_bytes + large->value.size_bytes;
        from = large->before;
    }
    memcpy(out, from, (size_t)(packer->scratch + sizeof(packer->scratch) - from));
}
