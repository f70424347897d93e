/* Raw records to a block's bytes and back: functions of their argument alone, for a worker. A pool
 * keeps zstd's contexts: one job has one at a time. */
#pragma once

#include "compute/shard/core/raw_block.h"
#include "net/proto/block_payload.h"

struct block_pack_pool {
    struct mem *mem; /* in; the rest is zero at first */
    uint32_t count;
    struct compress *free[4]; /* more are made and given back */
};

void block_pack_pool_deinit(struct block_pack_pool *pool);
struct compress *block_pack_take(struct block_pack_pool *pool);
void block_pack_return(struct block_pack_pool *pool, struct compress *compress);

/* raw -> frame with BLOCK_HEADER_BYTES of space in front of the payload. */
struct block_pack {
    struct compress *compress;              /* in */
    struct mem *mem;                        /* in */
    struct bytes raw;                       /* in */
    struct compress_dictionary *dictionary; /* in: NULL, or borrowed while it runs */
    struct bytes carried;    /* in: with a dictionary: the start of a carrier's payload, or empty */
    struct block_pack *next; /* in: NULL, or packed in the same job with this one's `compress` */
    uint8_t *frame;          /* out: mem_free() it */
    uint8_t codec;           /* out */
    uint32_t payload_bytes;  /* out */
    uint32_t payload_crc;    /* out */
    uint32_t raw_crc;        /* out */
};
void block_pack_run(void *pack);

/* Blocks, one behind the other, -> raw bytes of each, until raw_bytes_max is passed. */
#define BLOCK_UNPACK_MAX 512
struct block_unpacked {
    struct block_header header;
    uint8_t *raw; /* mem_free() it, or take it and leave NULL */
    /* With `is_indexed` in place of `raw`: a reference. NULL: its records cannot be read. */
    struct raw_block *block;
};
struct block_unpack {
    struct compress *compress;              /* in */
    struct mem *mem;                        /* in */
    struct bytes blocks;                    /* in */
    struct compress_dictionary *dictionary; /* in and out: as in struct block_payload_decoder */
    /* in: Indexes that were given up. All owners must agree which blocks are lost, whatever
     * dictionaries they know. So a block that touches the range needs a carrier of its own pair. */
    uint64_t lost_first, lost_end;
    uint64_t checked_end;   /* in: 1 + the position of the newer carrier of a pair that was read */
    uint32_t count_max;     /* in: how many are there */
    uint64_t raw_bytes_max; /* in */
    struct segment_id segment; /* in: they must be of it, from `index` on, with this base */
    uint64_t index;
    uint64_t base;
    const uint64_t
        *positions;  /* in: NULL, or the log position of each block, in place of `index` */
    bool is_indexed; /* in: each becomes a raw_block, while it is in the worker's cache */
    uint32_t count;  /* out */
    struct block_unpacked *out; /* out: BLOCK_UNPACK_MAX of them, made by the caller */
    /* out: of the block behind the count-th: CORRUPT, VERSION, INVALID, or NOT_FOUND if it needs
     * another dictionary. */
    enum status status;
};
void block_pack_unpack_run(void *unpack);
