/* What a shard has to do with scale to zero (net/proto/sleep.h). */
#pragma once

#include "compute/shard/shard.h"
#include "net/proto/bill.h"
#include "net/proto/sleep.h"

/* Zeroed. */
struct shard_sleep {
    bool is_used; /* by a client, since that was looked at */
    bool is_asleep;
    struct bill_buffer gauges; /* the snapshot for its row; empty: it does not fit */

    /* private */
    uint64_t used_ns;   /* 0: never */
    bool is_idle;       /* at the last look */
    uint64_t gauges_at; /* 1 + the log's raw_bytes when the snapshot was made; 0: never */
};

/* May it sleep? It was not used for `after_ms`, or never in the epoch `brief_epoch`; nobody waits
 * at it; and it has nothing to do by itself. Use is noticed here: ask regularly. */
bool shard_sleep_is_idle(
    struct shard *shard, uint64_t after_ms, uint64_t brief_epoch, struct sleep_idle *out);
/* Before shard_close() with a release: its row says that it is asleep. */
void shard_sleep_begin(struct shard *shard);
/* It is sealed, and about to be released. False: it does not sleep, or was used after all. */
bool shard_sleep_tell(struct shard *shard, struct meta_shard *out);
