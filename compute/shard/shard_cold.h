/* Releases a shard's sealed segments, so that their replicas may keep them only in the bucket.
 *
 * The *floor* is the segment boundary below which that is allowed. It stays below the checkpoint
 * at which a later owner starts, and below all waiting timers and open transactions. So no send,
 * failover or due timer waits for the bucket. When a storage node is short of space and wants a
 * higher floor, the owner ends its open segment and carries waiting messages forward. */
#pragma once

#include "compute/shard/log/log_command.h"

struct shard;

/* Zeroed. */
struct shard_cold {
    bool has_bucket;
    bool is_due; /* The floor may be able to rise. */
    uint64_t floor;
    uint64_t carry_below; /* what it has asked of the holders (core/retention/hold.h), or 0 */

    /* private */
    uint64_t wanted_floor;
    uint64_t carry_bytes;      /* the log's raw bytes when the last carry began */
    uint64_t next_carry_bytes; /* the same, from which on the next one may begin */
    uint64_t repeat_begin_max; /* The last repeated checkpoint begins here, or before. */
    struct log_command command;
};

void shard_cold_start(struct shard *shard);
/* Precondition: the shard is serving. */
void shard_cold_turn(struct shard *shard);
/* Returns false if a command is still in flight. */
bool shard_cold_stop(struct shard *shard);
