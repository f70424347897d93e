/* Core. The catalog of a backup: the metadata at one index, and which part of which file holds each
 * shard's log. Little endian; a struct in <> is its u64 members.
 *
 *   magic u32 "TMQK", version u32 = 1, cluster uuid, <catalog_head>, prices blob, secrets blob,
 *   count u32, rows (net/proto/meta_row.c): each instance, then its topics, groups and users
 *   count u32, <catalog_shard>...: of those instances, in their order
 *   count u32, <catalog_piece>...: of those shards, in their order
 *   crc32c u32 of all before it
 *
 * Rows have no secrets. `prices` is empty or a table as the ledger has it. `secrets` is empty or
 * sealed (tools/backup/backup_secrets.h). A decoded catalog fits together: who uses it checks
 * nothing again. */
#pragma once

#include "base/mem.h"
#include "net/proto/backup.h"
#include "net/proto/meta_rpc.h"

#define CATALOG_VERSION   1u
#define CATALOG_BYTES_MAX (1u << 30)

struct catalog_head {
    uint64_t generation; /* counts the runs that ended */
    uint64_t format;     /* the cluster's: of the rows and records */
    uint64_t index;      /* of the metadata log */
    uint64_t begun_ms;   /* what was acknowledged before is in it */
    struct backup_counters counters;
};

/* Positions [first, end) of a log. */
struct catalog_shard {
    uint64_t id, first, end;
    uint64_t piece_count;
    uint64_t is_unconfirmed; /* no owner said where it ends: more may have been acknowledged */
};

/* One segment, and its file: the segment's blocks as they are stored, by rising index. Blocks are
 * left out only below the shard's `first`, and where they were given up. */
struct catalog_piece {
    uint64_t shard, epoch, seq, base;
    uint64_t end;                     /* index behind what belongs to the backup */
    uint64_t lost_first, lost_end;    /* indexes that were given up */
    uint64_t bytes;                   /* of the file that count: a later run may have added more */
    uint64_t next, chain, checkpoint; /* of the last block in these: its index + 1, its header's */
};

struct catalog {
    struct uuid cluster;
    struct catalog_head head;
    struct bytes prices, secrets; /* borrowed, as the slices of rows */
    struct meta_row *rows;
    struct catalog_shard *shards;
    struct catalog_piece *pieces;
    uint32_t row_count, shard_count, piece_count;
};

static inline struct segment_id catalog_segment(const struct catalog_piece *piece)
{
    return (struct segment_id){ { piece->shard }, piece->epoch, (uint32_t)piece->seq };
}

/* From `mem`, the caller's to free. */
uint8_t *catalog_encode(struct mem *mem, const struct catalog *catalog, size_t *out_bytes);
/* The same, with `row_count` rows that are encoded already. */
uint8_t *catalog_encode_with(
    struct mem *mem, const struct catalog *catalog, struct bytes rows, size_t *out_bytes);
/* Checks the frame that a catalog and a point's manifest share: magic u32, version u32, the body,
 * and a checksum of all that. Returns CORRUPT, or VERSION for another version. */
MUST_USE enum status catalog_unwrap(
    struct bytes in, uint32_t magic, uint32_t version, struct reader *out_body);
/* CORRUPT; VERSION: a later version wrote it. After a failure *out holds nothing. */
MUST_USE enum status catalog_decode(struct mem *mem, struct bytes in, struct catalog *out);
void catalog_deinit(struct catalog *catalog, struct mem *mem);

/* An instance's part of a catalog. */
struct catalog_part {
    const struct meta_instance *instance;
    uint32_t first_row, end_row; /* its topics, groups and users */
    uint32_t first_shard, first_piece, end_piece;
    uint32_t topic_count, group_count, user_count;
};

/* From a part that is all 0 to the first, and so on. False: there is none. */
bool catalog_next_part(const struct catalog *catalog, struct catalog_part *part);
