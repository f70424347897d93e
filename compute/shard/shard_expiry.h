/* Enforces the retention of topics that have one of their own. It runs in rounds beside the
 * clients' operations, which only see that a queue's lowest offset has risen (core_purge.h). A
 * round also frees what an earlier removal has spared, once that is acknowledged. */
#pragma once

#include "compute/shard/core/admin/core_purge.h"
#include "compute/shard/shard_load.h"

/* Zeroed. */
struct shard_expiry {
    bool is_running; /* a round goes on: shard_expiry_turn() has work */

    /* private */
    bool is_in_topic;
    struct purge_pass pass; /* of the round's current or last topic */
    struct shard_waiter wait;
    struct shard_load load;
    uint64_t steady_ns, steady_ms; /* the log's time has not jumped since then, when it was this */
};

/* Begins a round, unless one goes on or no topic needs one. */
void shard_expiry_look(struct shard *shard);
/* Does one turn's part of the round. Precondition: the shard serves. */
void shard_expiry_turn(struct shard *shard);
/* Returns true if no round goes on, and no message has expired. Otherwise a round follows. */
bool shard_expiry_is_done(struct shard *shard);
/* Returns the cluster time at which a sleeping shard needs its next round, or UINT64_MAX. */
uint64_t shard_expiry_wake_ms(struct shard *shard);
