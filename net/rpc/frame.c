/* Internal frames: the layout is at the head of frame.h. */
#include "net/rpc/frame.h"

#include "base/assert.h"
#include "base/checksum.h"
#include "base/reader.h"
#include "base/writer.h"

#define FRAME_MAGIC          0x46514D54u /* "TMQF" */
#define FRAME_VERSION        1
#define FRAME_CRC_POSITION   52
#define FRAME_KEEP_BYTES_MIN 4096
#define FRAME_GROWTH_FACTOR  8

static_assert(FRAME_CRC_POSITION + 4 == FRAME_HEADER_BYTES, "the crc ends the header");
static_assert(FRAME_WRITE_LIMIT_BYTES >= FRAME_PAYLOAD_BYTES_MAX / 2, "conn cuts off at 4 x");

void frame_header_encode(const struct frame_header *header, uint8_t out[FRAME_HEADER_BYTES])
{
    struct writer writer = writer_make(out, FRAME_HEADER_BYTES);

    ASSERT(header->payload_bytes <= FRAME_PAYLOAD_BYTES_MAX);
    writer_u32_le(&writer, FRAME_MAGIC);
    writer_u8(&writer, FRAME_VERSION);
    writer_u8(&writer, header->kind);
    writer_u16_le(&writer, header->method);
    writer_u64_le(&writer, header->call_id);
    writer_copy(&writer, header->cluster_uuid, sizeof(header->cluster_uuid));
    writer_u32_le(&writer, header->deadline_ms);
    writer_u32_le(&writer, header->status);
    writer_u32_le(&writer, header->payload_bytes);
    writer_u32_le(&writer, header->payload_crc);
    writer_u32_le(&writer, 0);
    writer_u32_le(&writer, crc32c(0, out, FRAME_CRC_POSITION));
    ASSERT(writer_done(&writer) == STATUS_OK);
}

void frame_write(struct conn *conn, const uint8_t cluster_uuid[16], struct frame_header header,
    struct bytes payload)
{
    frame_write_parts(conn, cluster_uuid, header, payload, BYTES_NONE);
}

void frame_write_parts(struct conn *conn, const uint8_t cluster_uuid[16],
    struct frame_header header, struct bytes first, struct bytes second)
{
    uint8_t head[FRAME_HEADER_BYTES];

    ASSERT(first.size_bytes + second.size_bytes <= FRAME_PAYLOAD_BYTES_MAX);
    memcpy(header.cluster_uuid, cluster_uuid, sizeof(header.cluster_uuid));
    header.payload_bytes = (uint32_t)(first.size_bytes + second.size_bytes);
    header.payload_crc =
        crc32c(crc32c(0, first.base, first.size_bytes), second.base, second.size_bytes);
    frame_header_encode(&header, head);
    conn_write(conn, bytes_make(head, sizeof(head)));
    conn_write(conn, first);
    if (second.size_bytes > 0)
        conn_write(conn, second);
}

static enum status frame_header_check(const struct frame_header *header, uint32_t reserved)
{
    if (reserved != 0)
        return STATUS_INVALID;
    if (header->kind < FRAME_REQUEST || header->kind > FRAME_CANCEL)
        return STATUS_INVALID;
    if ((header->call_id == 0) != (header->kind == FRAME_ONE_WAY))
        return STATUS_INVALID;
    if (header->payload_bytes > FRAME_PAYLOAD_BYTES_MAX)
        return STATUS_TOO_LARGE;
    return STATUS_OK;
}

enum status frame_header_decode(struct bytes in, struct frame_header *out)
{
    struct reader reader = { in };
    struct frame_header header;
    uint32_t magic, reserved, crc;
    uint8_t version;

    if (in.size_bytes != FRAME_HEADER_BYTES)
        return STATUS_INVALID;
    TRY(reader_u32_le(&reader, &magic));
    TRY(reader_u8(&reader, &version));
    if (magic != FRAME_MAGIC)
        return STATUS_INVALID;
    if (version != FRAME_VERSION)
        return STATUS_VERSION;
    TRY(reader_u8(&reader, &header.kind));
    TRY(reader_u16_le(&reader, &header.method));
    TRY(reader_u64_le(&reader, &header.call_id));
    TRY(reader_copy(&reader, header.cluster_uuid, sizeof(header.cluster_uuid)));
    TRY(reader_u32_le(&reader, &header.deadline_ms));
    TRY(reader_u32_le(&reader, &header.status));
    TRY(reader_u32_le(&reader, &header.payload_bytes));
    TRY(reader_u32_le(&reader, &header.payload_crc));
    TRY(reader_u32_le(&reader, &reserved));
    TRY(reader_u32_le(&reader, &crc));
    if (crc != crc32c(0, in.base, FRAME_CRC_POSITION))
        return STATUS_INVALID;
    TRY(frame_header_check(&header, reserved));
    *out = header;
    return STATUS_OK;
}

/* ---- reader ---------------------------------------------------------------------------------- */

void frame_reader_init(struct frame_reader *reader, struct mem *mem)
{
    *reader = (struct frame_reader){ .mem = mem };
}

void frame_reader_deinit(struct frame_reader *reader)
{
    mem_free(reader->mem, reader->payload);
    reader->payload = NULL;
}

static struct bytes frame_take(struct bytes *in, size_t size_bytes)
{
    struct bytes taken = bytes_make(in->base, (size_t)u64_min(in->size_bytes, size_bytes));

    *in = bytes_after(*in, taken.size_bytes);
    return taken;
}

/* A buffer for `used` and `more` bytes of the payload: at most what is due, and in proportion to
 * what came, so that a header alone reserves little. Each growth copies the payload. */
static enum status frame_reader_grow(struct frame_reader *reader, size_t more)
{
    uint64_t needed = reader->payload_used + more;

    ASSERT(needed <= reader->header.payload_bytes);
    if (needed <= reader->payload_capacity)
        return STATUS_OK;
    uint64_t capacity = u64_max(FRAME_GROWTH_FACTOR * needed, FRAME_KEEP_BYTES_MIN);
    capacity = u64_min(capacity, reader->header.payload_bytes);
    uint8_t *grown = (uint8_t *)mem_try_alloc(reader->mem, (size_t)capacity);
    if (grown == NULL)
        return STATUS_NO_MEMORY;
    if (reader->payload_used > 0)
        memcpy(grown, reader->payload, reader->payload_used);
    mem_free(reader->mem, reader->payload);
    reader->payload = grown;
    reader->payload_capacity = (uint32_t)capacity;
    return STATUS_OK;
}

/* True: the whole payload is there, in out. */
static enum status frame_reader_payload(
    struct frame_reader *reader, struct bytes *in, struct frame *out, bool *is_whole)
{
    uint32_t left = reader->header.payload_bytes - reader->payload_used;
    struct bytes piece = frame_take(in, left);

    *is_whole = piece.size_bytes == left;
    reader->crc = crc32c(reader->crc, piece.base, piece.size_bytes);
    if (*is_whole && reader->payload_used == 0) {
        out->payload = piece;
        out->owned = NULL;
        return STATUS_OK;
    }
    if (piece.size_bytes > 0) {
        TRY(frame_reader_grow(reader, piece.size_bytes));
        memcpy(reader->payload + reader->payload_used, piece.base, piece.size_bytes);
        reader->payload_used += (uint32_t)piece.size_bytes;
    }
    out->payload = bytes_make(reader->payload, reader->payload_used);
    out->owned = reader->payload;
    return STATUS_OK;
}

enum status frame_reader_next(
    struct frame_reader *reader, struct bytes *in, struct frame *out, bool *is_ready)
{
    struct frame frame;
    bool is_whole;

    *is_ready = false;
    if (reader->head_bytes < FRAME_HEADER_BYTES) {
        struct bytes piece = frame_take(in, FRAME_HEADER_BYTES - reader->head_bytes);

        if (piece.size_bytes > 0)
            memcpy(reader->head + reader->head_bytes, piece.base, piece.size_bytes);
        reader->head_bytes += (uint32_t)piece.size_bytes;
        if (reader->head_bytes < FRAME_HEADER_BYTES)
            return STATUS_OK;
        TRY(frame_header_decode(bytes_make(reader->head, FRAME_HEADER_BYTES), &reader->header));
    }
    TRY(frame_reader_payload(reader, in, &frame, &is_whole));
    if (!is_whole)
        return STATUS_OK;
    if (reader->crc != reader->header.payload_crc)
        return STATUS_INVALID;
    frame.header = reader->header;
    frame_reader_init(reader, reader->mem);
    *out = frame;
    *is_ready = true;
    return STATUS_OK;
}
