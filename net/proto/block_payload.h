/* Turns a block's payload into its raw records.
 *
 * From format 24 on, a small block can be compressed with a dictionary (ADR 0003). Its payload is
 * then one zstd frame, and its header names two earlier blocks that carry the dictionary. The
 * payload of such a *carrier* is, little endian:
 *
 *   dictionary_bytes u16, frame_bytes u16, the dictionary as a zstd frame of that size,
 *   and the block's own records as a zstd frame that uses it */
#pragma once

#include "base/compress.h"
#include "net/proto/block.h"

#define BLOCK_PAYLOAD_DICTIONARY_BYTES_MAX KIB(16)
#define BLOCK_PAYLOAD_CARRIER_HEAD_BYTES   4u

struct block_payload_decoder {
    struct mem *mem;           /* in: borrowed */
    struct compress *compress; /* in: borrowed */
    /* A reference, or NULL. Each carrier of another dictionary replaces it. */
    struct compress_dictionary *dictionary;
};

/* `block` has been verified, and `out` has header->raw_bytes. NOT_FOUND: the decoder lacks the
 * dictionary, so decode one of the header's carriers first. CORRUPT otherwise. */
MUST_USE enum status block_payload_decode(struct block_payload_decoder *decoder,
    const struct block_header *header, struct bytes block, uint8_t *out);
