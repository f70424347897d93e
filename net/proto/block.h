/* One block: one entry of a segment, what the owner appends and storage keeps, byte for byte the
 * same on the wire, in the journal and in caches. Little endian.
 *
 *   0 magic u32 "TMQB"    4 version u8 = 1   5 codec u8 (enum block_codec)   6 header_bytes u16 = 112
 *   8 shard u64          16 epoch u64       24 segment_seq u32            28 record_count u32
 *  32 index u64 (in the segment)            40 base u64 (log position of the segment's index 0)
 *  48 lac u64 (owner's, in the segment: count of entries known durable)
 *  56 first_time_ms u64  64 last_time_ms u64 (store times of its records, 0 if it has none)
 *  72 raw_bytes u32      76 payload_bytes u32
 *  80 payload_crc u32 (crc32c of the payload as stored)
 *  84 chain u32          88 raw_crc u32 (crc32c of the raw bytes, checked after decompression)
 *  92 checkpoint u64: 1 + log position of the block in which the newest complete checkpoint of the
 *     shard begins, as the owner knew it when the block was built; 0: none (replay from the start)
 * 100 dictionary u32: the id of the dictionary that is current here; 0: none (before format 24)
 * 104 older_carrier u16, 106 newer_carrier u16: so many blocks before this one, in its segment, lie
 *     blocks that carry that dictionary; 0: none. No later block names a carrier before the older.
 * 108 header_crc u32 over the 108 bytes before
 * 112 payload
 *
 * chain = crc32c over (previous chain, shard, epoch, segment_seq, index, record_count, base,
 * raw_bytes, payload_bytes, payload_crc): what all replicas share, never `lac` or
 * `checkpoint`. The chain of index -1 is 0. The log position of a block is base + index. */
#pragma once

#include "base/bytes.h"
#include "base/status.h"
#include "net/proto/ids.h"
#include "net/proto/limits.h"

#define BLOCK_HEADER_BYTES 112

/* block_payload.h describes the last two. */
enum block_codec {
    BLOCK_CODEC_NONE = 0,
    BLOCK_CODEC_ZSTD = 1,
    BLOCK_CODEC_DICTIONARY = 2,
    BLOCK_CODEC_CARRIER = 3,
};

struct block_header {
    uint8_t codec;
    struct segment_id segment;
    uint32_t record_count;
    uint64_t index;
    uint64_t base;
    uint64_t lac;
    uint64_t first_time_ms;
    uint64_t last_time_ms;
    uint32_t raw_bytes;
    uint32_t payload_bytes;
    uint32_t payload_crc;
    uint32_t chain;
    uint32_t raw_crc;
    uint64_t checkpoint;
    uint32_t dictionary;
    uint16_t older_carrier, newer_carrier;
};

uint32_t block_chain(uint32_t previous_chain, const struct block_header *header);
void block_header_encode(const struct block_header *header, uint8_t out[BLOCK_HEADER_BYTES]);
/* Header only: magic, version, sizes within limits, header crc. INVALID, VERSION, TOO_LARGE,
 * CORRUPT. */
MUST_USE enum status block_header_decode(struct bytes in, struct block_header *out);
/* Header and payload at the start of `in`: also payload length and crc. *block_bytes: all of it. */
MUST_USE enum status block_verify(struct bytes in, struct block_header *out, size_t *block_bytes);
