/* Why a shard is not served, from the node that should serve it: what it found on which replica,
 * for a person who is to decide about a loss. Nothing is decided by it. */
#pragma once

#include "net/proto/storage_rpc.h"

#define SHARD_REPORT 0x0320 /* to a compute node, from operator; request: shard u64 */

enum shard_report_state {
    SHARD_REPORT_SERVES = 1,
    SHARD_REPORT_OPENS,   /* it is on its way, nothing is known to be missing */
    SHARD_REPORT_WAITS,   /* for a replica that may have what is missing */
    SHARD_REPORT_LOST,    /* what is missing is on no replica */
    SHARD_REPORT_DIFFERS, /* replicas hold different records: one of them has to be removed */
};

struct shard_report_replica {
    struct uuid node;
    bool is_there, is_removed;
    uint8_t health; /* enum storage_health */
    uint64_t length;
};

/* Blocks [first, end) of a segment that none of the replicas that answered can give. */
struct shard_report_loss {
    struct segment_id segment;
    uint64_t base; /* log position of index 0 */
    bool is_open;  /* its tail: `end` is what is known of, there may have been more */
    uint64_t first, end;
    uint8_t replica_count;
    struct shard_report_replica replicas[REPLICAS_MAX];
};

#define SHARD_REPORT_LOSSES_MAX 16

struct shard_report {
    struct shard_id shard;
    uint64_t epoch;
    uint8_t state; /* enum shard_report_state */
    uint8_t loss_count;
    bool has_more;   /* than fit in here */
    bool is_stalled; /* it has taken no writes for two seconds or more; behind the losses */
    struct shard_report_loss losses[SHARD_REPORT_LOSSES_MAX];
};

void shard_report_encode(struct writer *out, const struct shard_report *report);
MUST_USE enum status shard_report_decode(struct bytes in, struct shard_report *out);
#define SHARD_REPORT_BYTES_MAX 4096
