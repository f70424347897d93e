/* Layout and chain: block.h. */
#include "net/proto/block.h"

#include "base/assert.h"
#include "base/checksum.h"
#include "base/reader.h"
#include "base/writer.h"

#define BLOCK_MAGIC   0x42514D54u /* "TMQB" */
#define BLOCK_VERSION 1
#define BLOCK_CRC_AT  108

uint32_t block_chain(uint32_t previous_chain, const struct block_header *header)
{
    uint8_t text[4 + 8 + 8 + 4 + 8 + 4 + 8 + 4 + 4 + 4];
    struct writer out = writer_make(text, sizeof(text));

    writer_u32_le(&out, previous_chain);
    writer_u64_le(&out, header->segment.shard.value);
    writer_u64_le(&out, header->segment.epoch);
    writer_u32_le(&out, header->segment.seq);
    writer_u64_le(&out, header->index);
    writer_u32_le(&out, header->record_count);
    writer_u64_le(&out, header->base);
    writer_u32_le(&out, header->raw_bytes);
    writer_u32_le(&out, header->payload_bytes);
    writer_u32_le(&out, header->payload_crc);
    ASSERT(out.used_bytes == sizeof(text));
    return crc32c(0, text, sizeof(text));
}

void block_header_encode(const struct block_header *header, uint8_t out[BLOCK_HEADER_BYTES])
{
    struct writer writer = writer_make(out, BLOCK_HEADER_BYTES);

    writer_u32_le(&writer, BLOCK_MAGIC);
    writer_u8(&writer, BLOCK_VERSION);
    writer_u8(&writer, header->codec);
    writer_u16_le(&writer, BLOCK_HEADER_BYTES);
    writer_u64_le(&writer, header->segment.shard.value);
    writer_u64_le(&writer, header->segment.epoch);
    writer_u32_le(&writer, header->segment.seq);
    writer_u32_le(&writer, header->record_count);
    writer_u64_le(&writer, header->index);
    writer_u64_le(&writer, header->base);
    writer_u64_le(&writer, header->lac);
    writer_u64_le(&writer, header->first_time_ms);
    writer_u64_le(&writer, header->last_time_ms);
    writer_u32_le(&writer, header->raw_bytes);
    writer_u32_le(&writer, header->payload_bytes);
    writer_u32_le(&writer, header->payload_crc);
    writer_u32_le(&writer, header->chain);
    writer_u32_le(&writer, header->raw_crc);
    writer_u64_le(&writer, header->checkpoint);
    writer_u32_le(&writer, header->dictionary);
    writer_u16_le(&writer, header->older_carrier);
    writer_u16_le(&writer, header->newer_carrier);
    ASSERT(writer.used_bytes == BLOCK_CRC_AT);
    writer_u32_le(&writer, crc32c(0, out, BLOCK_CRC_AT));
}

static enum status block_header_fields(struct reader *in, struct block_header *out)
{
    TRY(reader_u64_le(in, &out->segment.shard.value));
    TRY(reader_u64_le(in, &out->segment.epoch));
    TRY(reader_u32_le(in, &out->segment.seq));
    TRY(reader_u32_le(in, &out->record_count));
    TRY(reader_u64_le(in, &out->index));
    TRY(reader_u64_le(in, &out->base));
    TRY(reader_u64_le(in, &out->lac));
    TRY(reader_u64_le(in, &out->first_time_ms));
    TRY(reader_u64_le(in, &out->last_time_ms));
    TRY(reader_u32_le(in, &out->raw_bytes));
    TRY(reader_u32_le(in, &out->payload_bytes));
    TRY(reader_u32_le(in, &out->payload_crc));
    TRY(reader_u32_le(in, &out->chain));
    TRY(reader_u32_le(in, &out->raw_crc));
    TRY(reader_u64_le(in, &out->checkpoint));
    TRY(reader_u32_le(in, &out->dictionary));
    TRY(reader_u16_le(in, &out->older_carrier));
    return reader_u16_le(in, &out->newer_carrier);
}

enum status block_header_decode(struct bytes in, struct block_header *out)
{
    struct reader reader = { in };
    struct block_header header;
    uint32_t magic, crc;
    uint16_t header_bytes;
    uint8_t version;

    if (in.size_bytes < BLOCK_HEADER_BYTES)
        return STATUS_INVALID;
    TRY(reader_u32_le(&reader, &magic));
    if (magic != BLOCK_MAGIC)
        return STATUS_INVALID;
    TRY(reader_u8(&reader, &version));
    TRY(reader_u8(&reader, &header.codec));
    TRY(reader_u16_le(&reader, &header_bytes));
    TRY(block_header_fields(&reader, &header));
    TRY(reader_u32_le(&reader, &crc));
    if (crc != crc32c(0, in.base, BLOCK_CRC_AT))
        return STATUS_CORRUPT;
    if (version != BLOCK_VERSION || header_bytes != BLOCK_HEADER_BYTES)
        return STATUS_VERSION;
    if (header.codec > BLOCK_CODEC_CARRIER)
        return STATUS_VERSION;
    if (header.raw_bytes > BLOCK_RAW_BYTES_MAX)
        return STATUS_TOO_LARGE;
    if (header.payload_bytes > BLOCK_BYTES_MAX - BLOCK_HEADER_BYTES)
        return STATUS_TOO_LARGE;
    if (header.codec == BLOCK_CODEC_NONE && header.raw_bytes != header.payload_bytes)
        return STATUS_INVALID;
    if (header.index == UINT64_MAX || header.base > UINT64_MAX - header.index)
        return STATUS_INVALID;
    if (header.older_carrier > header.index || header.newer_carrier > header.older_carrier ||
        (header.codec == BLOCK_CODEC_DICTIONARY && header.newer_carrier == 0))
        return STATUS_INVALID;
    *out = header;
    return STATUS_OK;
}

enum status block_verify(struct bytes in, struct block_header *out, size_t *block_bytes)
{
    struct block_header header;

    TRY(block_header_decode(in, &header));
    if (in.size_bytes - BLOCK_HEADER_BYTES < header.payload_bytes)
        return STATUS_INVALID;
    if (crc32c(0, in.base + BLOCK_HEADER_BYTES, header.payload_bytes) != header.payload_crc)
        return STATUS_CORRUPT;
    *out = header;
    *block_bytes = BLOCK_HEADER_BYTES + (size_t)header.payload_bytes;
    return STATUS_OK;
}
