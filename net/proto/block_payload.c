/* See block_payload.h. */
#include "net/proto/block_payload.h"

#include "base/checksum.h"
#include "base/reader.h"

/* Leaves the block's own frame in `in`. */
static MUST_USE enum status take_dictionary(
    struct block_payload_decoder *decoder, uint32_t id, struct reader *in)
{
    uint16_t size_bytes, frame_bytes;
    struct bytes frame;

    TRY(reader_u16_le(in, &size_bytes));
    TRY(reader_u16_le(in, &frame_bytes));
    TRY(reader_bytes(in, frame_bytes, &frame));
    if (size_bytes == 0 || size_bytes > BLOCK_PAYLOAD_DICTIONARY_BYTES_MAX || id == 0)
        return STATUS_CORRUPT;
    if (compress_dictionary_id(decoder->dictionary) == id)
        return STATUS_OK;
    uint8_t *content = (uint8_t *)mem_realloc(decoder->mem, NULL, size_bytes);
    struct compress_dictionary *dictionary =
        compress_decode(decoder->compress, frame, content, size_bytes) == STATUS_OK
            ? compress_dictionary_for_decoding(decoder->mem, bytes_make(content, size_bytes))
            : NULL;

    mem_free(decoder->mem, content);
    if (compress_dictionary_id(dictionary) != id) {
        compress_dictionary_unref(dictionary);
        return STATUS_CORRUPT;
    }
    compress_dictionary_unref(decoder->dictionary);
    decoder->dictionary = dictionary;
    return STATUS_OK;
}

enum status block_payload_decode(struct block_payload_decoder *decoder,
    const struct block_header *header, struct bytes block, uint8_t *out)
{
    struct reader in = { bytes_make(block.base + BLOCK_HEADER_BYTES, header->payload_bytes) };

    if (header->codec == BLOCK_CODEC_CARRIER &&
        take_dictionary(decoder, header->dictionary, &in) != STATUS_OK)
        return STATUS_CORRUPT;
    if (header->codec == BLOCK_CODEC_DICTIONARY &&
        compress_dictionary_id(decoder->dictionary) != header->dictionary)
        return STATUS_NOT_FOUND;
    if (header->codec == BLOCK_CODEC_NONE)
        memcpy(out, in.rest.base, header->raw_bytes); /* the header's sizes are equal */
    else
        TRY(compress_decode_with(decoder->compress,
            header->codec == BLOCK_CODEC_ZSTD ? NULL : decoder->dictionary, in.rest, out,
            header->raw_bytes));
    return crc32c(0, out, header->raw_bytes) == header->raw_crc ? STATUS_OK : STATUS_CORRUPT;
}
