/* A backup made by hand: one instance with one shard, whose one segment has blocks of one BARRIER
 * record each, or those of a shard's core. */
#pragma once

#include <criterion/criterion.h>

#include "base/checksum.h"
#include "compute/shard/core/ops/shard_core.h"
#include "net/proto/record.h"
#include "net/proto/catalog.h"
#include "tools/backup/core/walk.h"

#define FIXTURE_BLOCKS 5u

struct backup_fixture {
    struct meta_row rows[2];
    struct catalog_shard shard;
    struct catalog_piece piece;
    struct catalog catalog;
    uint8_t blocks[FIXTURE_BLOCKS * 1024];
    size_t block_bytes; /* of each, if they are alike */
};

/* `raws`: FIXTURE_BLOCKS of them; NULL: a BARRIER in each. */
static inline void backup_fixture_make(struct backup_fixture *out, struct raw_block *const *raws)
{
    struct writer blocks = writer_make(out->blocks, sizeof(out->blocks));
    struct block_header header = { .segment = { { 7 }, 3, 2 }, .record_count = 1 };

    for (; header.index < FIXTURE_BLOCKS; header.index++) {
        uint8_t *head = (uint8_t *)writer_reserve(&blocks, BLOCK_HEADER_BYTES);
        size_t at = blocks.used_bytes;

        if (raws == NULL) {
            record_encode(&blocks, &(struct record){ .type = RECORD_BARRIER, .time_ms = 1000 });
        } else {
            writer_copy(&blocks, raws[header.index]->raw, raws[header.index]->raw_bytes);
            header.record_count = raws[header.index]->record_count;
        }
        header.raw_bytes = header.payload_bytes = (uint32_t)(blocks.used_bytes - at);
        header.raw_crc = header.payload_crc = crc32c(0, out->blocks + at, header.raw_bytes);
        header.chain = block_chain(header.chain, &header);
        block_header_encode(&header, head);
    }
    out->block_bytes = blocks.used_bytes / FIXTURE_BLOCKS;
    out->rows[0] = (struct meta_row){ .table = META_TABLE_INSTANCE,
        .instance = {
            .id = { 2 }, .name = BYTES_LITERAL("shop"), .shard_count = 1, .replicas = 3 } };
    out->rows[1] = (struct meta_row){ .table = META_TABLE_USER,
        .user = { .id = { 4 }, .instance = { 2 }, .access_key = BYTES_LITERAL("app") } };
    out->shard = (struct catalog_shard){ .id = 7, .end = FIXTURE_BLOCKS, .piece_count = 1 };
    out->piece = (struct catalog_piece){ .shard = 7,
        .epoch = 3,
        .seq = 2,
        .end = FIXTURE_BLOCKS,
        .bytes = blocks.used_bytes,
        .next = FIXTURE_BLOCKS,
        .chain = header.chain };
    out->catalog = (struct catalog){ .head = { .generation = 1, .format = 9 },
        .rows = out->rows,
        .shards = &out->shard,
        .pieces = &out->piece,
        .row_count = 2,
        .shard_count = 1,
        .piece_count = 1 };
}

static inline void backup_fixture_init(struct backup_fixture *out)
{
    backup_fixture_make(out, NULL);
}
