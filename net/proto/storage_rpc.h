/* What owners ask of a storage node. Encoded by hand, little endian, checked when decoded. Requests
 * carry parts, one per shard; answers carry the same parts in the same order. All of one APPEND's
 * parts are one write and one commit. */
#pragma once

#include "net/proto/block.h"
#include "net/proto/ids_codec.h"

enum storage_method {
    STORAGE_APPEND = 0x0201,    /* from compute */
    STORAGE_FENCE = 0x0202,     /* from compute */
    STORAGE_READ = 0x0203,      /* from compute, storage, operator */
    STORAGE_READ_MANY = 0x0204, /* from compute, once the cluster has FORMAT_READS */
};

/* What a replica's length is worth. Only clean replicas count for a quorum. */
enum storage_health {
    STORAGE_CLEAN = 0,   /* it is all that the replica ever acknowledged */
    STORAGE_LIMBO = 1,   /* unverified: what it has is true, but it may have had more */
    STORAGE_CORRUPT = 2, /* blocks behind it are damaged */
};

#define STORAGE_PARTS_MAX 256

/* ---- APPEND ---------------------------------------------------------------------------------
 * Accepted iff epoch >= fence, first == stored length, and the chain matches. count 0 carries only
 * lac, and is a journaled commit too. A segment nobody knows is created durably by
 * the first append, which names the replicas. */
struct storage_append_part {
    struct segment_id segment;
    struct owner_id owner;
    uint64_t epoch; /* the owner's; above segment.epoch when it recovers a segment */
    uint64_t first; /* index of the first block */
    uint32_t count;
    uint64_t lac;          /* "last add confirmed": so many blocks are on an ack quorum */
    uint64_t base;         /* log position of index 0 */
    uint32_t chain_prev;   /* chain at first - 1; 0 for the first */
    uint8_t replica_count; /* 0: not the first append */
    struct uuid replicas[REPLICAS_MAX];
    struct bytes blocks; /* `count` whole blocks, one behind the other */
};

/* status of a part: OK (durable up to durable_length), FENCED (epoch says by which), GAP (not next:
 * re-send from durable_length), CONFLICT (other bytes at an index), FULL, IO, NOT_FOUND (no such
 * segment and no replica list), COLLISION. */
struct storage_append_result {
    enum status status;
    struct segment_id segment;
    uint64_t durable_length;
    uint64_t epoch;
    uint8_t health;
    bool is_nearly_full; /* the owner refuses new messages now; acks may still use what is left */
};

/* ---- FENCE: durable promise to refuse lower epochs; the answer is the recovery read ---------- */
struct storage_fence_part {
    struct shard_id shard;
    uint64_t epoch;
    struct owner_id owner;
    bool has_segment; /* the open one, if the shard has one */
    struct segment_id segment;
    uint64_t base;
    uint8_t replica_count;
    struct uuid replicas[REPLICAS_MAX];
};

struct storage_fence_result {
    enum status status; /* OK, FENCED, COLLISION, IO, FULL */
    struct shard_id shard;
    uint64_t epoch;          /* of the fence now */
    uint64_t durable_length; /* valid prefix */
    uint64_t suspect_length; /* >= durable_length: bytes behind it that could not be validated */
    uint32_t chain;          /* at durable_length - 1 */
    uint64_t lac_hint;       /* highest lac seen of that segment */
    uint8_t health;
    bool cut_at_boot; /* a tail was cut at a boot since the segment was opened */
};

/* ---- READ ------------------------------------------------------------------------------------ */
struct storage_read_request {
    struct segment_id segment;
    uint64_t index;
    uint32_t bytes_max; /* at least one whole block is answered */
};

/* Call status: OK with >= 1 block; AGAIN (at or beyond what is durable here); CORRUPT (it cannot
 * say: ask another replica); NOT_FOUND (no such segment); IO. */
struct storage_read_result {
    uint32_t count;
    uint64_t durable_length;
    struct bytes blocks;
};

/* ---- READ_MANY -------------------------------------------------------------------------------
 * Reads a list of blocks of one segment. The response is that of READ. It holds a prefix of the
 * list, and the call's status is about the first block only.
 *
 *   segment, bytes_max u32, count u8, so many indexes u64 */
#define STORAGE_READ_MANY_MAX   64u
#define STORAGE_READ_MANY_BYTES (32u + STORAGE_READ_MANY_MAX * 8u) /* of a request, at most */

struct storage_read_many_request {
    struct segment_id segment;
    uint32_t bytes_max; /* of all blocks together; the first block may be larger */
    uint8_t count;      /* at least 1 */
    uint64_t indexes[STORAGE_READ_MANY_MAX]; /* strictly ascending */
};

void storage_read_many_encode(struct writer *out, const struct storage_read_many_request *request);
MUST_USE enum status storage_read_many_decode(
    struct reader *in, struct storage_read_many_request *out);

/* A request or an answer of APPEND and FENCE is a count u16, then so many parts or results. */
void storage_parts_encode_begin(struct writer *out, uint16_t part_count);
void storage_append_encode_part(struct writer *out, const struct storage_append_part *part);
MUST_USE enum status storage_parts_decode_begin(struct reader *in, uint16_t *part_count);
MUST_USE enum status storage_append_decode_part(struct reader *in, struct storage_append_part *out);
void storage_append_result_encode(struct writer *out, const struct storage_append_result *result);
MUST_USE enum status storage_append_result_decode(
    struct reader *in, struct storage_append_result *out);
void storage_fence_encode_part(struct writer *out, const struct storage_fence_part *part);
MUST_USE enum status storage_fence_decode_part(struct reader *in, struct storage_fence_part *out);
void storage_fence_result_encode(struct writer *out, const struct storage_fence_result *result);
MUST_USE enum status storage_fence_result_decode(
    struct reader *in, struct storage_fence_result *out);
void storage_read_encode(struct writer *out, const struct storage_read_request *request);
MUST_USE enum status storage_read_decode(struct reader *in, struct storage_read_request *out);
/* Encodes the part of the result that comes before its blocks. */
void storage_read_head_encode(struct writer *out, const struct storage_read_result *result);
void storage_read_result_encode(struct writer *out, const struct storage_read_result *result);
MUST_USE enum status storage_read_result_decode(struct reader *in, struct storage_read_result *out);
/* Upper bound of the encoded size of one append part without its blocks. */
#define STORAGE_APPEND_PART_BYTES 192
#define STORAGE_RESULT_BYTES      96

/* The journal has these two as the wire has them. Replicas are a count u8 and so many uuids. */
void storage_replicas_encode(struct writer *out, uint8_t count, const struct uuid *replicas);
MUST_USE enum status storage_replicas_decode(
    struct reader *in, uint8_t *count, struct uuid replicas[REPLICAS_MAX]);
MUST_USE enum status storage_health_decode(struct reader *in, uint8_t *out);
