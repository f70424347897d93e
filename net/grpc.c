/* What a gRPC call carries: see grpc.h. */
#include "net/grpc.h"

#include <protobuf-c/protobuf-c.h>
#include <zlib.h>

#include "base/assert.h"
#include "base/text.h"
#include "base/writer.h"

#define EXACT_BYTES_MAX  (64 * 1024) /* up to it a message's buffer is made in one step */
#define GZIP_WINDOW_BITS (15 + 16)   /* gzip only */
#define TIMEOUT_DIGITS   8
#define TIMEOUT_NS_MAX   (UINT64_MAX / 4)
#define UNKNOWN_BYTES_MAX (64 * 1024)
#define VARINT_BYTES_MAX  10
#define FIELD_NUMBER_MAX  0x1FFFFFFF

/* ---- messages ------------------------------------------------------------------------------- */

void grpc_reader_init(struct grpc_reader *reader, struct mem *mem, size_t limit_bytes)
{
    ASSERT(limit_bytes <= UINT32_MAX);
    *reader = (struct grpc_reader){ .mem = mem, .limit_bytes = limit_bytes };
}

void grpc_reader_deinit(struct grpc_reader *reader)
{
    mem_free(reader->mem, reader->buffer);
    reader->buffer = NULL;
    reader->capacity = 0;
    reader->used_bytes = 0;
}

bool grpc_reader_is_between(const struct grpc_reader *reader)
{
    return reader->prefix_used_bytes == 0;
}

uint8_t *grpc_reader_give(struct grpc_reader *reader, struct bytes message)
{
    uint8_t *buffer = reader->buffer;

    if (!reader->is_taken || message.base != buffer)
        return NULL;
    reader->is_taken = false;
    reader->buffer = NULL;
    reader->capacity = 0;
    reader->used_bytes = 0;
    return buffer;
}

void grpc_prefix_write(uint8_t *out, size_t message_bytes)
{
    struct writer writer = writer_make(out, GRPC_PREFIX_BYTES);

    ASSERT(message_bytes <= UINT32_MAX);
    writer_u8(&writer, 0);
    writer_u32_be(&writer, (uint32_t)message_bytes);
}

size_t grpc_message_write(uint8_t *out, struct bytes message)
{
    grpc_prefix_write(out, message.size_bytes);
    if (message.size_bytes > 0)
        memcpy(out + GRPC_PREFIX_BYTES, message.base, message.size_bytes);
    return GRPC_PREFIX_BYTES + message.size_bytes;
}

static enum status reader_prefix(struct grpc_reader *reader, struct bytes *input)
{
    const uint8_t *prefix = reader->prefix;
    size_t take = u64_min(input->size_bytes, GRPC_PREFIX_BYTES - (size_t)reader->prefix_used_bytes);

    if (take > 0)
        memcpy(reader->prefix + reader->prefix_used_bytes, input->base, take);
    reader->prefix_used_bytes = (uint8_t)(reader->prefix_used_bytes + take);
    *input = bytes_after(*input, take);
    if (reader->prefix_used_bytes > 0 && prefix[0] > 1)
        return STATUS_INVALID;
    if (reader->prefix_used_bytes < GRPC_PREFIX_BYTES)
        return STATUS_AGAIN;
    reader->declared_bytes =
        (size_t)prefix[1] << 24 | (size_t)prefix[2] << 16 | (size_t)prefix[3] << 8 | prefix[4];
    return reader->declared_bytes > reader->limit_bytes ? STATUS_TOO_LARGE : STATUS_OK;
}

/* Grows with what has really come: a length alone costs nothing. */
static enum status reader_keep(struct grpc_reader *reader, struct bytes *input)
{
    size_t left = reader->declared_bytes - reader->used_bytes;
    size_t take = u64_min(input->size_bytes, left);
    size_t needed = reader->used_bytes + take;

    if (needed > reader->capacity) {
        size_t capacity = reader->declared_bytes;
        if (capacity > EXACT_BYTES_MAX)
            capacity =
                u64_min(capacity, u64_max(EXACT_BYTES_MAX, u64_max(needed, 2 * reader->capacity)));
        uint8_t *buffer = (uint8_t *)mem_try_alloc(reader->mem, capacity);
        if (buffer == NULL)
            return STATUS_OVERLOAD;
        if (reader->used_bytes > 0)
            memcpy(buffer, reader->buffer, reader->used_bytes);
        mem_free(reader->mem, reader->buffer);
        reader->buffer = buffer;
        reader->capacity = capacity;
    }
    if (take > 0)
        memcpy(reader->buffer + reader->used_bytes, input->base, take);
    reader->used_bytes = needed;
    *input = bytes_after(*input, take);
    return needed == reader->declared_bytes ? STATUS_OK : STATUS_AGAIN;
}

enum status grpc_reader_next(
    struct grpc_reader *reader, struct bytes *input, struct bytes *message, bool *is_compressed)
{
    if (reader->is_taken) {
        reader->is_taken = false;
        grpc_reader_deinit(reader);
    }
    if (reader->prefix_used_bytes < GRPC_PREFIX_BYTES)
        TRY(reader_prefix(reader, input));
    if (reader->used_bytes == 0 && input->size_bytes >= reader->declared_bytes) {
        *message = bytes_make(input->base, reader->declared_bytes);
        *input = bytes_after(*input, reader->declared_bytes);
    } else {
        if (input->size_bytes == 0)
            return STATUS_AGAIN;
        TRY(reader_keep(reader, input));
        *message = bytes_make(reader->buffer, reader->declared_bytes);
        reader->is_taken = true;
    }
    *is_compressed = reader->prefix[0] == 1;
    reader->prefix_used_bytes = 0;
    reader->declared_bytes = 0;
    return STATUS_OK;
}

/* ---- gzip ----------------------------------------------------------------------------------- */

static voidpf gzip_alloc(voidpf mem, uInt count, uInt size_bytes)
{
    return mem_try_alloc((struct mem *)mem, (size_t)count * size_bytes);
}

static void gzip_free(voidpf mem, voidpf pointer)
{
    mem_free((struct mem *)mem, pointer);
}

/* Inflates until the end of the member, in steps that double the capacity. */
static enum status gunzip_run(
    z_stream *stream, struct mem *mem, size_t limit_bytes, uint8_t **out, size_t *out_bytes)
{
    size_t capacity = u64_min(limit_bytes, u64_max(4096, 4 * (size_t)stream->avail_in));
    size_t used = 0;
    uint8_t *base =
        (uint8_t *)mem_try_alloc(mem, capacity + 1); /* one more: to see what is above */

    while (base != NULL) {
        stream->next_out = base + used;
        stream->avail_out = (uInt)(capacity + 1 - used);
        int code = inflate(stream, Z_NO_FLUSH);
        used = capacity + 1 - stream->avail_out;
        enum status status = STATUS_OK;
        if (code != Z_STREAM_END && code != Z_OK && code != Z_BUF_ERROR)
            status = code == Z_MEM_ERROR ? STATUS_OVERLOAD : STATUS_INVALID;
        else if (used > limit_bytes)
            status = STATUS_TOO_LARGE;
        else if (code != Z_STREAM_END && stream->avail_out > 0)
            status = STATUS_INVALID; /* the input ended before the member did */
        else if (code == Z_STREAM_END && stream->avail_in > 0)
            status = STATUS_INVALID; /* something behind it */
        if (status != STATUS_OK) {
            mem_free(mem, base);
            return status;
        }
        if (code == Z_STREAM_END) {
            *out = base;
            *out_bytes = used;
            return STATUS_OK;
        }
        capacity = u64_min(limit_bytes, capacity * 2);
        uint8_t *larger = (uint8_t *)mem_try_alloc(mem, capacity + 1);
        if (larger != NULL)
            memcpy(larger, base, used);
        mem_free(mem, base);
        base = larger;
    }
    return STATUS_OVERLOAD;
}

enum status grpc_gunzip(
    struct mem *mem, struct bytes data, size_t limit_bytes, uint8_t **out, size_t *out_bytes)
{
    z_stream stream = { .next_in = (Bytef *)(uintptr_t)data.base,
        .avail_in = (uInt)data.size_bytes,
        .zalloc = gzip_alloc,
        .zfree = gzip_free,
        .opaque = mem };

    if (data.size_bytes > UINT32_MAX / GRPC_GZIP_RATIO_MAX || limit_bytes > UINT32_MAX / 2)
        return STATUS_TOO_LARGE;
    size_t ratio_bytes = u64_max(GRPC_GZIP_BYTES_FREE, data.size_bytes * GRPC_GZIP_RATIO_MAX);
    if (inflateInit2(&stream, GZIP_WINDOW_BITS) != Z_OK)
        return STATUS_OVERLOAD;
    enum status status =
        gunzip_run(&stream, mem, u64_min(limit_bytes, ratio_bytes), out, out_bytes);
    (void)inflateEnd(&stream);
    return status;
}

/* ---- protobuf -------------------------------------------------------------------------------- */

enum wire_type {
    WIRE_VARINT = 0,
    WIRE_FIXED64 = 1,
    WIRE_LENGTH = 2,
    WIRE_FIXED32 = 5,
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

/* Before the library unpacks, one walk over the bytes with the descriptor
 * refuses what it would take: too deep, too many unknown bytes, strings that are not UTF-8 or have
 * a NUL inside, groups, lengths beyond the end. */
static enum status walk_message(size_t *unknown_bytes, const ProtobufCMessageDescriptor *descriptor,
    struct bytes in, unsigned depth)
{
    unsigned hint = 0;

    if (depth > GRPC_DEPTH_MAX)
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
            *unknown_bytes += left_bytes - in.size_bytes;
            if (*unknown_bytes > UNKNOWN_BYTES_MAX)
                return STATUS_INVALID;
        } else if (field->type == PROTOBUF_C_TYPE_STRING) {
            if (((unsigned)tag & 7) != WIRE_LENGTH || !text_is_utf8(value) ||
                (value.size_bytes > 0 && memchr(value.base, 0, value.size_bytes) != NULL))
                return STATUS_INVALID;
        } else if (field->type == PROTOBUF_C_TYPE_MESSAGE) {
            if (((unsigned)tag & 7) != WIRE_LENGTH)
                return STATUS_INVALID;
            TRY(walk_message(unknown_bytes, (const ProtobufCMessageDescriptor *)field->descriptor,
                value, depth + 1));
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

enum status grpc_unpack(const struct ProtobufCMessageDescriptor *descriptor, struct arena *arena,
    struct bytes message, struct ProtobufCMessage **out)
{
    size_t unknown_bytes = 0;
    struct allocator own = { arena, false };
    ProtobufCAllocator allocator = { allocator_alloc, allocator_free, &own };

    TRY(walk_message(&unknown_bytes, descriptor, message, 1));
    ProtobufCMessage *unpacked =
        protobuf_c_message_unpack(descriptor, &allocator, message.size_bytes, message.base);
    if (unpacked == NULL)
        return own.is_full ? STATUS_OVERLOAD : STATUS_INVALID;
    *out = unpacked;
    return STATUS_OK;
}

size_t grpc_packed_bytes(const struct ProtobufCMessage *message)
{
    return protobuf_c_message_get_packed_size(message);
}

size_t grpc_pack(const struct ProtobufCMessage *message, void *out)
{
    return protobuf_c_message_pack(message, (uint8_t *)out);
}

/* ---- texts ---------------------------------------------------------------------------------- */

static const struct {
    char letter;
    uint64_t ns;
} timeout_units[] = { { 'n', 1 }, { 'u', 1000 }, { 'm', 1000000 }, { 'S', 1000000000 },
    { 'M', 60000000000 }, { 'H', 3600000000000 } };

enum status grpc_timeout_parse(struct bytes text, uint64_t *out_ns)
{
    uint64_t value, unit_ns = 0;

    if (text.size_bytes < 2 || text.size_bytes > TIMEOUT_DIGITS + 1)
        return STATUS_INVALID;
    for (unsigned i = 0; i < ARRAY_COUNT(timeout_units); i++) {
        if (timeout_units[i].letter == (char)text.base[text.size_bytes - 1])
            unit_ns = timeout_units[i].ns;
    }
    if (unit_ns == 0)
        return STATUS_INVALID;
    TRY(text_parse_u64(bytes_make(text.base, text.size_bytes - 1), &value));
    *out_ns = value > TIMEOUT_NS_MAX / unit_ns ? TIMEOUT_NS_MAX : value * unit_ns;
    return STATUS_OK;
}

void grpc_timeout_format(uint64_t timeout_ns, char *out)
{
    unsigned unit = 0;
    uint64_t value = timeout_ns;

    while (value > 99999999) { /* 64 bits of nanoseconds are fewer hours than that */
        unit++;
        value = (timeout_ns - 1) / timeout_units[unit].ns + 1;
    }
    (void)text_format(
        out, GRPC_TIMEOUT_BYTES, "%llu%c", (unsigned long long)value, timeout_units[unit].letter);
}

size_t grpc_percent_encode(struct bytes text, char *out)
{
    static const char digits[] = "0123456789ABCDEF";
    size_t used = 0;

    for (size_t i = 0; i < text.size_bytes && i < GRPC_TEXT_BYTES_MAX; i++) {
        uint8_t byte = text.base[i];

        if (byte >= 0x20 && byte <= 0x7E && byte != '%') {
            out[used++] = (char)byte;
            continue;
        }
        out[used++] = '%';
        out[used++] = digits[byte >> 4];
        out[used++] = digits[byte & 15];
    }
    return used;
}

size_t grpc_percent_decode(struct bytes text, char *out)
{
    size_t used = 0;

    for (size_t i = 0; i < text.size_bytes; i++) {
        uint8_t byte = text.base[i];

        if (byte == '%' && text.size_bytes - i > 2 &&
            text_parse_hex(bytes_make(text.base + i + 1, 2), &byte, 1) == STATUS_OK)
            i += 2;
        out[used++] = (char)byte;
    }
    return used;
}

bool grpc_is_content_type(struct bytes text)
{
    struct bytes wanted = BYTES_LITERAL("application/grpc");

    if (text.size_bytes < wanted.size_bytes ||
        memcmp(text.base, wanted.base, wanted.size_bytes) != 0)
        return false;
    return text.size_bytes == wanted.size_bytes || text.base[wanted.size_bytes] == '+' ||
           text.base[wanted.size_bytes] == ';';
}
