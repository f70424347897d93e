/* Loads blocks from storage for the operations that wait for them (WAITER_LOADING), and steps those
 * operations again. Timers and transactions have loads of their own: shard_load.h.
 *
 * Several loads run at once, while their blocks fit into half of the cache for loaded blocks. Each
 * reader has one at most, so a reader with many operations cannot occupy all of them.
 *
 * Every load makes progress, however small the cache is. The block that an operation waits for
 * enters the cache last, and the operation is stepped before any other block enters.
 *
 * Each tier of the log has loads of its own, so a slow bucket cannot hold up reads from disks. No
 * operation waits for a stalled segment (core/stall.h) for longer than about ten seconds. */
#pragma once

#include "compute/shard/core/ops/loads/load_plan.h"
#include "compute/shard/shard_load.h"

#define SHARD_FETCH_LOADS_MAX 6u

enum shard_fetch_tier {
    SHARD_FETCH_HOT,      /* at or above the cold floor */
    SHARD_FETCH_RELEASED, /* below it */
    SHARD_FETCH_SLOW,     /* below it, in a slow segment */
};

/* A group's receives or pulls in one topic, or the pulls of one queue that have no group. Other
 * operations have zeroes, and each of them is a reader of its own. */
struct shard_fetch_reader {
    uint64_t topic, group;
    uint32_t queue;
};

struct shard_fetch_load {
    struct shard_load reader;
    struct shard_fetch_reader owner;
    struct load_plan plan;
    uint32_t beyond_count; /* plan.first is corrupt, and so many loads behind it have begun */
    enum shard_fetch_tier tier;
    uint32_t tick_count; /* since it began */
};

/* Zeroed. */
struct shard_fetch {
    /* private */
    struct shard_fetch_load loads[SHARD_FETCH_LOADS_MAX];
    uint32_t load_count;   /* hints and their blocks count as one; it wraps */
    uint64_t recent_bytes; /* the memory that the larger recent loads took */
    /* The load that the next receive or pull of a group will need. */
    bool has_ahead;
    struct shard_fetch_reader ahead_owner;
    struct load_plan ahead;
    uint64_t range_first, range_end; /* of the last load, if that was a range from the disks */
    struct env_timer tick;
    bool is_ticking;
    bool is_giving_up; /* The operation that is being stepped has waited long enough. */
    bool is_wish_next; /* Wishes and waiting operations take turns at the slow loads. */
};

/* Returns the position below which blocks may have to come from the bucket. */
uint64_t shard_fetch_cold_end(const struct shard *shard);
/* Sets how long a reader tries to read its `position`, and whether it logs failures. */
void shard_fetch_prepare(struct shard *shard, struct log_reader *reader);
/* Stalls the segment of a reader that has failed, or ends the stall after a success. */
void shard_fetch_note(struct shard *shard, const struct log_reader *reader);
/* Returns true if the operation's next step must not wait for a stalled segment. */
bool shard_fetch_is_skipping(const struct shard_op *op);
/* Begins the loads that are wanted and have space. */
void shard_fetch_next(struct shard *shard);
/* An operation has its answer, but passed over a block. That is loaded after all other wishes. */
void shard_fetch_ahead(struct shard *shard, struct shard_waiter *waiter);
/* A group's pull has taken a message from that block. If the block came with the last load, the
 * next range is loaded while the group reads this one. */
void shard_fetch_stream(struct shard *shard, struct shard_pull *op, uint64_t position);
/* Steps the operations that wait for no block, but only for a turn. */
void shard_fetch_turn(struct shard *shard);
