/* See recode.h. */
#include "tools/backup/core/recode.h"

#include "base/checksum.h"

enum status recode_prime(
    struct recode *recode, const struct block_header *header, struct bytes block)
{
    uint8_t *raw = (uint8_t *)mem_realloc(recode->decoder.mem, NULL, header->raw_bytes + 1);
    enum status status = block_payload_decode(&recode->decoder, header, block, raw);

    mem_free(recode->decoder.mem, raw);
    return status;
}

static MUST_USE enum status make_plain(
    struct recode *recode, struct block_header *header, struct bytes block, uint8_t *payload)
{
    uint8_t *raw = (uint8_t *)mem_realloc(recode->decoder.mem, NULL, header->raw_bytes + 1);
    enum status status = block_payload_decode(&recode->decoder, header, block, raw);
    size_t size_bytes = header->raw_bytes;

    if (status == STATUS_OK) {
        header->codec = BLOCK_CODEC_ZSTD;
        if (compress_encode(recode->decoder.compress, bytes_make(raw, header->raw_bytes), payload,
                &size_bytes) != STATUS_OK) {
            header->codec = BLOCK_CODEC_NONE;
            size_bytes = header->raw_bytes;
            memcpy(payload, raw, size_bytes);
        }
        header->payload_bytes = (uint32_t)size_bytes;
        header->payload_crc = crc32c(0, payload, size_bytes);
    }
    mem_free(recode->decoder.mem, raw);
    return status;
}

enum status recode_next(
    struct recode *recode, struct block_header *header, struct bytes block, uint8_t *out)
{
    uint64_t number = recode->count++;
    bool is_cut_off = header->older_carrier > number;

    if (header->codec == BLOCK_CODEC_CARRIER)
        TRY(recode_prime(recode, header, block));
    if (is_cut_off && header->codec == BLOCK_CODEC_DICTIONARY)
        TRY(make_plain(recode, header, block, out + BLOCK_HEADER_BYTES));
    else
        memcpy(out, block.base, block.size_bytes);
    if (is_cut_off) { /* A trim here must still keep the carriers that later blocks name. */
        header->older_carrier =
            recode->carrier_end == 0 ? 0 : (uint16_t)(number + 1 - recode->carrier_end);
        header->newer_carrier = 0;
    }
    if (header->codec == BLOCK_CODEC_CARRIER && recode->carrier_end == 0)
        recode->carrier_end = number + 1;
    return STATUS_OK;
}
