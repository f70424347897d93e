/* What a gRPC call carries: see grpc.h. */
#include "net/grpc/grpc.h"

#include <protobuf-c/protobuf-c.h>
#include <zlib.h>

#include "base/assert.h"
#include "base/compress.h"
#include "base/text.h"
#include "base/writer.h"

#define EXACT_BYTES_MAX  KIB(8)      /* up to it a message's buffer is made in one step */
#define GZIP_WINDOW_BITS (15 + 16)   /* gzip only */
#define GZIP_PIECE_BYTES KIB(32)     /* deflate's window */
#define GZIP_GAIN_BYTES  128u        /* a piece that shrinks by less is not compressed */
#define GZIP_MEM_LEVEL   8
#define TIMEOUT_DIGITS   8
#define TIMEOUT_NS_MAX   (UINT64_MAX / 4)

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
        size_t capacity = u64_min(reader->declared_bytes, u64_max(EXACT_BYTES_MAX, 2 * needed));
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

/* zstd finds out some twenty times faster than deflate that a piece does not shrink. */
static bool gzip_is_worth(struct compress *probe, struct bytes piece, uint8_t *scratch)
{
    size_t size_bytes = piece.size_bytes - u64_min(piece.size_bytes, GZIP_GAIN_BYTES);

    return size_bytes > 0 && compress_encode(probe, piece, scratch, &size_bytes) == STATUS_OK;
}

/* Each piece is flushed, so avail_out tells what is left. Copying adds a few bytes per block. */
static enum status gzip_run(z_stream *stream, struct mem *mem, struct bytes rest)
{
    struct compress *probe = compress_create(mem);
    uint8_t *scratch = (uint8_t *)mem_alloc(mem, GZIP_PIECE_BYTES);
    int code = Z_OK;

    while (code == Z_OK && stream->avail_out > 0) {
        bool is_enough = rest.size_bytes + rest.size_bytes / 2048 + 64 <= stream->avail_out;
        struct bytes piece = bytes_make(
            rest.base, is_enough ? rest.size_bytes : u64_min(rest.size_bytes, GZIP_PIECE_BYTES));
        bool is_compressed = !is_enough && gzip_is_worth(probe, piece, scratch);

        code = deflateParams(
            stream, is_compressed ? Z_BEST_SPEED : Z_NO_COMPRESSION, Z_DEFAULT_STRATEGY);
        rest = bytes_after(rest, piece.size_bytes);
        stream->next_in = (Bytef *)(uintptr_t)piece.base;
        stream->avail_in = (uInt)piece.size_bytes;
        if (code == Z_OK)
            code = deflate(stream, rest.size_bytes == 0 ? Z_FINISH : Z_BLOCK);
    }
    mem_free(mem, scratch);
    compress_destroy(probe);
    return code == Z_STREAM_END ? STATUS_OK : STATUS_TOO_LARGE;
}

enum status grpc_gzip_to_fit(struct mem *mem, struct bytes data, uint8_t *out, size_t *out_bytes)
{
    z_stream stream = { .zalloc = gzip_alloc, .zfree = gzip_free, .opaque = mem };

    ASSERT(data.size_bytes <= UINT32_MAX);
    ASSERT(*out_bytes <= UINT32_MAX);
    if (deflateInit2(&stream, Z_BEST_SPEED, Z_DEFLATED, GZIP_WINDOW_BITS, GZIP_MEM_LEVEL,
            Z_DEFAULT_STRATEGY) != Z_OK)
        return STATUS_OVERLOAD;
    stream.next_out = out;
    stream.avail_out = (uInt)*out_bytes;
    enum status status = gzip_run(&stream, mem, data);
    if (status == STATUS_OK)
        *out_bytes = stream.total_out;
    (void)deflateEnd(&stream);
    return status;
}

/* ---- protobuf -------------------------------------------------------------------------------- */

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
    size_t digit_count = 1;
    for (uint64_t rest = value; rest > 9; rest /= 10)
        digit_count++;
    out[digit_count] = timeout_units[unit].letter;
    out[digit_count + 1] = 0;
    for (; digit_count > 0; value /= 10)
        out[--digit_count] = (char)('0' + value % 10);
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
