/* A protobuf message from its bytes: grpc_unpack() of grpc.h.
 *
 * One walk with the descriptor refuses what protobuf-c would take: too deep, too many unknown
 * bytes, strings that are not UTF-8 or have a NUL inside, groups, lengths beyond the end. The walk
 * sees every field, so it also fills the structures, as long as the message is as plain as clients
 * write it. The first thing that is not (an unknown field, a message in two parts, a packed or
 * floating number) leaves the whole of it to the library. fuzz_pb.c compares the two. */
#include <protobuf-c/protobuf-c.h>

#include "base/text.h"
#include "net/grpc/grpc.h"

#define UNKNOWN_BYTES_MAX (64 * 1024)
#define VARINT_BYTES_MAX  10
#define FIELD_NUMBER_MAX  0x1FFFFFFF
#define HEAD_BYTES_PLAIN  5 /* tag and length: the library takes no more of either */
#define LIST_FIRST        4u

enum wire_type {
    WIRE_VARINT = 0,
    WIRE_FIXED64 = 1,
    WIRE_LENGTH = 2,
    WIRE_FIXED32 = 5,
};

struct walk {
    struct arena *arena;
    size_t unknown_bytes;
    bool is_plain; /* so far */
    bool is_full;
};

/* One field as it stands in the bytes. */
struct wire_field {
    uint64_t id;
    unsigned wire;
    uint64_t number;    /* VARINT */
    struct bytes value; /* the others; for LENGTH without its length */
};

/* ---- the bytes ------------------------------------------------------------------------------- */

static inline bool cut_varint(struct bytes *in, uint64_t *out)
{
    uint64_t value = 0;

    if (in->size_bytes > 0 && in->base[0] < 0x80) {
        *out = in->base[0];
        *in = bytes_make(in->base + 1, in->size_bytes - 1);
        return true;
    }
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
    *in = bytes_make(in->base + size_bytes, in->size_bytes - (size_t)size_bytes);
    return true;
}

static bool cut_field(struct bytes *in, struct wire_field *out)
{
    uint64_t tag;

    if (!cut_varint(in, &tag) || tag >> 3 == 0 || tag >> 3 > FIELD_NUMBER_MAX)
        return false;
    *out = (struct wire_field){ .id = tag >> 3, .wire = (unsigned)tag & 7 };
    if (out->wire == WIRE_LENGTH) /* most are */
        return cut_varint(in, &tag) && cut_bytes(in, tag, &out->value);
    switch (out->wire) {
    case WIRE_VARINT:
        return cut_varint(in, &out->number);
    case WIRE_FIXED64:
        return cut_bytes(in, 8, &out->value);
    case WIRE_FIXED32:
        return cut_bytes(in, 4, &out->value);
    default: /* groups */
        return false;
    }
}

/* Nearly all messages number their fields from 1 on, without a gap. */
static const ProtobufCFieldDescriptor *field_find(
    const ProtobufCMessageDescriptor *descriptor, uint64_t number)
{
    if (number <= descriptor->n_fields && descriptor->fields[number - 1].id == number)
        return &descriptor->fields[number - 1];
    return protobuf_c_message_descriptor_get_field(descriptor, (unsigned)number);
}

/* ---- the structures -------------------------------------------------------------------------- */

static inline void *walk_alloc(void *context, size_t size_bytes)
{
    struct walk *walk = (struct walk *)context;
    void *pointer = arena_space(walk->arena, size_bytes);

    if (pointer == NULL) {
        walk->is_full = true;
        walk->is_plain = false;
    }
    return pointer;
}

static void walk_free(UNUSED void *context, UNUSED void *pointer)
{
}

/* The next place of a list of pointers, which doubles when it is full. NULL: no memory. */
static void *list_add(struct walk *walk, void ***list, size_t *count)
{
    if (*count == 0 || (*count >= LIST_FIRST && (*count & (*count - 1)) == 0)) {
        void **more = (void **)walk_alloc(walk, u64_max(2 * *count, LIST_FIRST) * sizeof(*more));

        if (more == NULL)
            return NULL;
        if (*count > 0)
            memcpy(more, *list, *count * sizeof(*more));
        *list = more;
    }
    (*list)[*count] = NULL;
    return &(*list)[(*count)++];
}

/* Where the field's value goes. NULL: it is not plain. */
static void *member_of(
    struct walk *walk, ProtobufCMessage *message, const ProtobufCFieldDescriptor *field)
{
    void *member = (uint8_t *)message + field->offset;
    void *quantifier = (uint8_t *)message + field->quantifier_offset;

    if ((field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) != 0) {
        if (*(uint32_t *)quantifier != 0)
            return NULL;
        *(uint32_t *)quantifier = field->id;
        return member;
    }
    if (field->label == PROTOBUF_C_LABEL_NONE)
        return field->type == PROTOBUF_C_TYPE_MESSAGE && *(void **)member != NULL ? NULL : member;
    if (field->label == PROTOBUF_C_LABEL_REPEATED &&
        (field->type == PROTOBUF_C_TYPE_MESSAGE || field->type == PROTOBUF_C_TYPE_STRING))
        return list_add(walk, (void ***)member, (size_t *)quantifier);
    return NULL;
}

/* With a NUL behind it. NULL: no memory. */
static inline uint8_t *value_copy(struct walk *walk, struct bytes value)
{
    uint8_t *copy = (uint8_t *)walk_alloc(walk, value.size_bytes + 1);

    if (copy != NULL) {
        memcpy(copy, value.base, value.size_bytes);
        copy[value.size_bytes] = 0;
    }
    return copy;
}

/* Of anything but a message. False: it is not plain. */
static bool member_fill(struct walk *walk, void *member, ProtobufCType type, struct wire_field from)
{
    if (from.wire != (type == PROTOBUF_C_TYPE_STRING || type == PROTOBUF_C_TYPE_BYTES
                             ? WIRE_LENGTH
                             : WIRE_VARINT))
        return false;
    if (type == PROTOBUF_C_TYPE_STRING)
        *(char **)member = (char *)value_copy(walk, from.value);
    else if (type == PROTOBUF_C_TYPE_BYTES)
        *(ProtobufCBinaryData *)member = (ProtobufCBinaryData){ from.value.size_bytes,
            from.value.size_bytes == 0 ? NULL : value_copy(walk, from.value) };
    else if (type == PROTOBUF_C_TYPE_INT64 || type == PROTOBUF_C_TYPE_UINT64)
        *(uint64_t *)member = from.number;
    else if (type == PROTOBUF_C_TYPE_INT32 || type == PROTOBUF_C_TYPE_UINT32 ||
             type == PROTOBUF_C_TYPE_ENUM)
        *(uint32_t *)member = (uint32_t)from.number;
    else if (type == PROTOBUF_C_TYPE_BOOL)
        *(protobuf_c_boolean *)member = from.number != 0;
    else
        return false;
    return true;
}

/* ---- the walk -------------------------------------------------------------------------------- */

static bool is_good_string(struct bytes value)
{
    return text_is_printable_ascii(value) ||
           (text_is_utf8(value) && memchr(value.base, 0, value.size_bytes) == NULL);
}

/* A time in seconds makes a varint of 5 bytes, and a negative number one of 10. */
static bool has_plain_head(
    const ProtobufCFieldDescriptor *field, const uint8_t *head, size_t size_bytes)
{
    if (size_bytes <= HEAD_BYTES_PLAIN)
        return true;
    return field->type != PROTOBUF_C_TYPE_BOOL && (head[0] & 7) == WIRE_VARINT &&
           (head[0] < 0x80 || head[1] < 0x80);
}

/* *out is filled while walk->is_plain. */
static enum status walk_message(struct walk *walk, const ProtobufCMessageDescriptor *descriptor,
    struct bytes in, unsigned depth, ProtobufCMessage **out)
{
    ProtobufCMessage *message = NULL;

    if (depth > GRPC_DEPTH_MAX)
        return STATUS_INVALID;
    walk->is_plain &= descriptor->message_init != NULL;
    if (walk->is_plain &&
        (message = (ProtobufCMessage *)walk_alloc(walk, descriptor->sizeof_message)) != NULL) {
        descriptor->message_init(message);
        *out = message;
    }
    while (in.size_bytes > 0) {
        const uint8_t *head = in.base;
        struct wire_field from;
        void *member = NULL;

        if (!cut_field(&in, &from))
            return STATUS_INVALID;
        size_t size_bytes = (size_t)(in.base - head);
        const ProtobufCFieldDescriptor *field = field_find(descriptor, from.id);
        if (field == NULL) {
            walk->is_plain = false;
            walk->unknown_bytes += size_bytes;
            if (walk->unknown_bytes > UNKNOWN_BYTES_MAX)
                return STATUS_INVALID;
            continue;
        }
        bool is_message = field->type == PROTOBUF_C_TYPE_MESSAGE;
        bool is_string = field->type == PROTOBUF_C_TYPE_STRING;
        if (((is_message || is_string) && from.wire != WIRE_LENGTH) ||
            (is_string && !is_good_string(from.value)))
            return STATUS_INVALID;
        if (walk->is_plain && has_plain_head(field, head, size_bytes - from.value.size_bytes))
            member = member_of(walk, message, field);
        if (member == NULL || (!is_message && !member_fill(walk, member, field->type, from)))
            walk->is_plain = false;
        if (is_message)
            TRY(walk_message(walk, (const ProtobufCMessageDescriptor *)field->descriptor,
                from.value, depth + 1, (ProtobufCMessage **)member));
    }
    return STATUS_OK;
}

enum status grpc_unpack(const struct ProtobufCMessageDescriptor *descriptor, struct arena *arena,
    struct bytes message, struct ProtobufCMessage **out)
{
    struct walk walk = { .arena = arena, .is_plain = true };
    ProtobufCAllocator allocator = { walk_alloc, walk_free, &walk };
    ProtobufCMessage *unpacked = NULL;

    TRY(walk_message(&walk, descriptor, message, 1, &unpacked));
    if (!walk.is_plain && !walk.is_full)
        unpacked =
            protobuf_c_message_unpack(descriptor, &allocator, message.size_bytes, message.base);
    if (walk.is_full || unpacked == NULL)
        return walk.is_full ? STATUS_OVERLOAD : STATUS_INVALID;
    *out = unpacked;
    return STATUS_OK;
}
