/* Restore points (ADR 0066). A *point* is a backup in the cluster's bucket. Its *manifest* is a
 * catalog whose pieces are uploads or tails. A *tail* is an object with blocks of a segment that
 * has no upload yet.
 *
 * The metadata leader makes these calls to storage nodes. Each struct travels as its u64 members.
 *
 *   POINT_LENGTH  point_blocks, of which only the segment counts. Answer: point_length
 *   POINT_SAVE    point_blocks. OK: the bucket has them in tails. OVERLOAD: ask this node again,
 *                 which is also the answer while the segment's upload is on its way
 *   POINT_PUT     point_put, then a manifest. OK: it was stored and read back
 *
 * A storage node sends POINT_WANTED to the leader, without a payload, when a deletion waits for
 * newer points, or a scrub wants the tails to be read.
 *
 * A manifest is a magic u32 "TMQP", a version u32, the sizes u64 of the catalog and of the content,
 * a zstd frame with the content, and the crc32c u32 of all before it. The content is the catalog,
 * and one struct upload for each of its pieces. An upload's id is 0 if the piece is in tails. The
 * last piece of a log may end before its upload does. */
#pragma once

#include "net/proto/bucket.h"
#include "net/proto/catalog.h"

#define POINT_LENGTH 0x0243
#define POINT_SAVE   0x0244
#define POINT_PUT    0x0245
#define POINT_WANTED 0x014b

#define POINT_MANIFEST_BYTES_MAX MIB(31)
#define POINT_WITHIN_MS_MIN      60000u
#define POINT_FORGET_KEY         1u /* as the `position` of META_BUCKET_SET */

struct point_blocks {
    uint64_t generation; /* of the bucket's settings */
    uint64_t shard, epoch, seq;
    uint64_t first, end; /* indexes in the segment */
};

struct point_length {
    uint64_t length;
    uint64_t is_clean; /* The replica has acknowledged no block beyond that length. */
};

struct point_put {
    uint64_t generation;
    uint64_t index;      /* of the metadata log; it orders the manifests */
    uint64_t keep_index; /* Manifests before this one are deleted. */
};

struct point_manifest {
    struct catalog catalog;
    struct upload *uploads; /* one for each piece */
    uint8_t *content;       /* The catalog borrows from it. */
    size_t content_bytes;
};

/* The result is from `mem`. It is empty if the manifest would be too large. */
struct bytes point_manifest_encode(struct mem *mem, struct bytes catalog, struct bytes uploads);
/* CORRUPT, or VERSION if a later version wrote it. After a failure, `out` holds nothing. */
MUST_USE enum status point_manifest_decode(
    struct mem *mem, struct bytes in, struct point_manifest *out);
void point_manifest_deinit(struct point_manifest *manifest, struct mem *mem);

/* Returns the age of the newest point. Without one, it returns for how long one has been due. */
uint64_t point_age_ms(const struct meta_cluster *cluster, uint64_t time_ms);
/* Returns the age at which the operator is warned, or 0 if the cluster stores no points. */
uint64_t point_age_limit_ms(const struct meta_cluster *cluster);
