/* What storage nodes tell the metadata leader of their space, and what an operator hears of it.
 * None of it is stored. Little endian; a reader leaves what it does not know at the end.
 *
 *   META_SPACE    node 16, free bytes u64, size u32, SEGMENT groups of that size (bill.h), and
 *                 the size of the node's volumes u64, which an older node omits
 *   META_STORED   instance u64; answer: the bytes that count u64, limit u64 (0: none), and the
 *                 bytes of deleted topics and groups that are still on disk u64. AGAIN: the leader
 *                 has not heard the storage nodes yet
 *   META_STORAGE_WISH   answer: the total number of storage nodes that the leader has requested
 *                 u32, or 0 if no request is open. An earlier version answers UNSUPPORTED
 *
 * Cold bytes count for the bill and for an instance's own limit. The default limit protects the
 * disks, so META_STORED adds the instance's cold bytes to it.
 *
 * The messages of a deleted topic or group stay in the logs until those can be trimmed. From format
 * 13 on they stop counting before that:
 *
 *   1  The deletion raises an id in the instance's row. By that, compute nodes know that the topic
 *      is gone, and their shards forget it (compute/forget.h). A sleeping instance is woken for it.
 *   2  Each owner compares the deleted raw bytes of its log with the shard's row. While they differ
 *      it adds a DELETED group to its reports for the bill (bill.h).
 *   3  The leader turns raw bytes into bytes on disk, and stores both in the row (shard_deleted).
 *      The limit and the bill leave those bytes out.
 *   4  When the row agrees with it, the owner trims the beginning of its log as far as that holds
 *      only deleted data. Any trim lowers the deleted bytes, and steps 2 and 3 repeat. */
#pragma once

#include "net/proto/bill.h"
#include "net/proto/ids.h"

#define SPACE_FORMAT          8u /* that brought all of it */
#define SPACE_LIMIT_BYTES_MIN MIB(1)
#define SPACE_LIMIT_DEFAULT   UINT64_MAX /* in an update, where 0 is "as it is" */
#define SPACE_REPORT_BYTES    36u        /* without its groups */
#define SPACE_NODES_MAX       256u       /* the highest value of max-storage */

struct space_report {
    struct uuid node;
    uint64_t free_bytes;   /* that new blocks may take */
    struct bytes segments; /* borrowed */
    uint64_t file_bytes;   /* 0: not known */
};

/* A SEGMENT group of META_SPACE. Before format 20, its last two fields are 0 and are not sent. */
struct space_segment {
    struct bill_tally stored;
    uint64_t cold_bytes;   /* of the stored bytes: they were dropped, or can be at any time */
    uint64_t cached_bytes; /* of the cold bytes: they are still on the disk */
};

struct space_deleted {
    uint64_t shard, epoch;
    uint64_t raw_bytes, live_raw_bytes; /* of the messages that were deleted, and of the others */
    uint64_t last_seq;                  /* of the last segment that has deleted ones */
    uint64_t age_ms;                    /* how long raw_bytes has differed from the row's */
};

/* About value * part / whole, without overflow. It is `value` if part is not below whole. */
static inline uint64_t space_part(uint64_t value, uint64_t part, uint64_t whole)
{
    if (part >= whole)
        return value;
    for (; whole > UINT32_MAX; whole /= 2)
        part /= 2;
    return value / whole * part + value % whole * part / whole;
}

/* The bytes that count for an instance. Deleted bytes are forgiven only up to a maximum (0: there
 * is none), or a tenant could fill the disks by deleting and writing again. */
static inline uint64_t space_counted(
    uint64_t stored_bytes, uint64_t deleted_bytes, uint64_t forgiven_bytes_max)
{
    if (forgiven_bytes_max != 0)
        deleted_bytes = u64_min(deleted_bytes, forgiven_bytes_max);
    return stored_bytes - u64_min(stored_bytes, deleted_bytes);
}

/* Between two reports of so many segments, or two sums over them: the work a second is bounded. */
static inline uint64_t space_interval_ms(uint64_t segment_count)
{
    return 1000 + segment_count / 8;
}

#define SPACE_PURGED_TEXT_BYTES 224u

/* Describes the purged and deleted bytes of a full instance, and what keeps them on disk. The text
 * is a clause without a full stop. It does not reveal the size of a default limit, for which
 * `max_storage_bytes` is 0. */
void space_purged_text(uint64_t purged_bytes, uint64_t max_storage_bytes, uint64_t retention_ms,
    char out[SPACE_PURGED_TEXT_BYTES]);

/* Reads an answer to META_STORAGE_WISH. Returns 0 if it is malformed. */
static inline uint32_t space_wish_decode(struct bytes payload)
{
    struct reader in = { payload };
    uint32_t count;

    return reader_u32_le(&in, &count) == STATUS_OK && count <= SPACE_NODES_MAX ? count : 0;
}

void space_report_encode(struct writer *out, const struct space_report *report);
/* *segment_count: of groups, all of which are well formed. */
MUST_USE enum status space_report_decode(
    struct bytes in, struct space_report *out, uint32_t *segment_count);
