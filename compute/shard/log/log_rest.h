/* What replicas of sealed segments still lack. A roll waits for the ack quorum alone; what the ring
 * held for a slower replica is sent to it afterwards, one part at a time, until it has the segment
 * as well. That ends early when the open segment needs the memory, when the node was removed, or
 * with the shard: then one copy stays short, and `segment.short` says so. */
#pragma once

#include "compute/shard/log/log_block.h"
#include "compute/shard/log/core/log_tail.h"
#include "compute/shard/log/storage_link.h"

#define LOG_RESTS_MAX 64u /* segments; the oldest are given up */

struct log_rests {
    struct env *env;                          /* in: borrowed */
    struct storage_link *link;                /* in: borrowed */
    struct owner_id owner;                    /* in */
    void (*on_idle)(struct log_rests *rests); /* in: stopped, and nothing is in flight any more */
    uint64_t bytes;                           /* out: of blocks that are kept for it */
    uint32_t inflight_count;                  /* out */

    /* private */
    struct log_rest *list; /* oldest first */
    uint32_t count;
    struct env_timer timer;
    bool is_waiting, is_stopped;
};

/* `blocks` are the last ones of `segment`, which is sealed at tail->lac_count: a list, its own from
 * here on. */
void log_rest_take(struct log_rests *rests, const struct meta_segment *segment,
    const struct log_tail *tail, struct log_block *blocks);
/* Others use `used_bytes` of what both may have: the oldest go if that is too much. */
void log_rest_shrink(struct log_rests *rests, uint64_t bytes_max, uint64_t used_bytes);
/* Nothing more is sent. What is in flight comes back. */
void log_rest_stop(struct log_rests *rests);
