/* protobuf-c with an arena. Before the library unpacks, one walk over the bytes with the descriptor
 * refuses what it would take: too deep, too many unknown bytes, strings that are not UTF-8 or have
 * a NUL inside, groups, lengths beyond the end. */
#include "net/pb.h"

#include <protobuf-c/protobuf-c.h>

#include "base/assert.h"
#include "base/text.h"

#define UNKNOWN_BYTES_MAX (64 * 1024)
#define VARINT_BYTES_MAX  10
#define FIELD_NUMBER_MAX  0x1FFFFFFF

enum wire_type {
    WIRE_VARINT = 0,
    WIRE_FIXED64 = 1,
    WIRE_LENGTH = 2,
    WIRE_FIXED32 = 5,
};

struct walk {
    size_t unknown_bytes;
};

struct allocator {
    struct arena *arena;
    bool is_full;
};

static bool cut_varint(struct bytes *in, uint64_t *out)
{
    uint64_t value = 0;

    for (unsigned i = 0; i < VARINT_BYTES_MAX && i < in->size_bytes; i++) {
        value |= (uint64_t)(in->base[i] & 0x7F) << (7 * i);
        if (in->base[i] < 0x80) {
            *in = bytes_make(in->base + i + 1, in->size_bytes - i - 1);
            *out = value;
            return true;
        }
    }
    return false;
}

static bool cut_bytes(struct bytes *in, uint64_t size_bytes, struct bytes *out)
{
    if (size_bytes > in->size_bytes)
        return false;
    *out = bytes_make(in->base, (size_t)size_bytes);
    *in = bytes_after(*in, (size_t)size_bytes);
    return true;
}

/* The value of one field; for LENGTH without its length. */
static bool cut_value(struct bytes *in, unsigned wire, struct bytes *value)
{
    struct bytes before = *in;
    uint64_t number;

    switch (wire) {
    case WIRE_VARINT:
        if (!cut_varint(in, &number))
            return false;
        *value = bytes_make(before.base, before.size_bytes - in->size_bytes);
        return true;
    case WIRE_FIXED64:
        return cut_bytes(in, 8, value);
    case WIRE_LENGTH:
        return cut_varint(in, &number) && cut_bytes(in, number, value);
    case WIRE_FIXED32:
        return cut_bytes(in, 4, value);
    default: /* groups */
        return false;
    }
}

/* Fields come in the order of their numbers nearly always: *hint is where the last one was. */
static const ProtobufCFieldDescriptor *field_find(
    const ProtobufCMessageDescriptor *descriptor, uint64_t number, unsigned *hint)
{
    for (unsigned i = *hint; i < descriptor->n_fields && i < *hint + 2; i++) {
        if (descriptor->fields[i].id == number) {
            *hint = i;
            return &descriptor->fields[i];
        }
    }
    const ProtobufCFieldDescriptor *field =
        protobuf_c_message_descriptor_get_field(descriptor, (unsigned)number);
    if (field != NULL)
        *hint = (unsigned)(field - descriptor->fields);
    return field;
}

static enum status walk_message(struct walk *walk, const ProtobufCMessageDescriptor *descriptor,
    struct bytes in, unsigned depth)
{
    unsigned hint = 0;

    if (depth > PB_DEPTH_MAX)
        return STATUS_INVALID;
    while (in.size_bytes > 0) {
        size_t left_bytes = in.size_bytes;
        uint64_t tag;
        struct bytes value;

        if (!cut_varint(&in, &tag) || tag >> 3 == 0 || tag >> 3 > FIELD_NUMBER_MAX)
            return STATUS_INVALID;
        if (!cut_value(&in, (unsigned)tag & 7, &value))
            return STATUS_INVALID;
        const ProtobufCFieldDescriptor *field = field_find(descriptor, tag >> 3, &hint);
        if (field == NULL) {
            walk->unknown_bytes += left_bytes - in.size_bytes;
            if (walk->unknown_bytes > UNKNOWN_BYTES_MAX)
                return STATUS_INVALID;
        } else if (field->type == PROTOBUF_C_TYPE_STRING) {
            if (((unsigned)tag & 7) != WIRE_LENGTH || !text_is_utf8(value) ||
                (value.size_bytes > 0 && memchr(value.base, 0, value.size_bytes) != NULL))
                return STATUS_INVALID;
        } else if (field->type == PROTOBUF_C_TYPE_MESSAGE) {
            if (((unsigned)tag & 7) != WIRE_LENGTH)
                return STATUS_INVALID;
            TRY(walk_message(
                walk, (const ProtobufCMessageDescriptor *)field->descriptor, value, depth + 1));
        }
    }
    return STATUS_OK;
}

static void *allocator_alloc(void *data, size_t size_bytes)
{
    struct allocator *allocator = (struct allocator *)data;
    void *pointer = arena_space(allocator->arena, size_bytes);

    if (pointer == NULL)
        allocator->is_full = true;
    return pointer;
}

static void allocator_free(UNUSED void *data, UNUSED void *pointer)
{
}

enum status pb_unpack(const struct ProtobufCMessageDescriptor *descriptor, struct arena *arena,
    struct bytes message, struct ProtobufCMessage **out)
{
    struct walk walk = { 0 };
    struct allocator own = { arena, false };
    ProtobufCAllocator allocator = { allocator_alloc, allocator_free, &own };

    TRY(walk_message(&walk, descriptor, message, 1));
    ProtobufCMessage *unpacked =
        protobuf_c_message_unpack(descriptor, &allocator, message.size_bytes, message.base);
    if (unpacked == NULL)
        return own.is_full ? STATUS_OVERLOAD : STATUS_INVALID;
    *out = unpacked;
    return STATUS_OK;
}

size_t pb_packed_bytes(const struct ProtobufCMessage *message)
{
    return protobuf_c_message_get_packed_size(message);
}

size_t pb_pack(const struct ProtobufCMessage *message, void *out)
{
    return protobuf_c_message_pack(message, (uint8_t *)out);
}
