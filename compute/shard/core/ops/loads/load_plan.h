/* Core. The plan of one load: the blocks that hold the next messages of a reader (ADR 0041).
 *
 * An index entry that covers one offset names one block. For any other entry the plan guesses how
 * many blocks follow, and the guess for that queue doubles each time that it was too short. If a
 * reader needs most of the blocks in front of it, the plan is dense: one large range is loaded.
 *
 * A plan decides only what is loaded. The walk (core_find()) decides what is read, so a wrong plan
 * costs time but never changes a result. */
#pragma once

#include "compute/shard/core/ops/shard_core.h"

#define LOAD_PLAN_BLOCKS_MAX 64u

/* The lowest positions that were added, in ascending order. */
struct load_list {
    uint32_t count;
    uint64_t positions[LOAD_PLAN_BLOCKS_MAX];
};

struct load_plan {
    uint64_t first;          /* the block that the reader waits for; earlier ones are left out */
    struct load_list blocks; /* these are not in memory */
    struct load_list hints;  /* blocks such as index pages, which would make the plan more exact */
    /* Messages that can be read before each queue's first miss, and the memory of their blocks. */
    uint32_t ready_count;
    uint64_t ready_bytes;
    bool may_hint;       /* false: the reader has loaded so many hints that `hints` is ignored */
    uint32_t near_count; /* messages of streams in the first few blocks from `first` on */
    bool has_miss;       /* in the queue that is being added */
    bool is_dense;       /* the range from `first` on is loaded, and not the list */
    bool is_too_short;   /* `first` lies behind the blocks that were guessed for its index entry */
};

/* The next messages that a reader wants from one queue. */
struct load_wish {
    const struct shard_queue *queue; /* borrowed */
    uint64_t offset;
    uint64_t position; /* an earlier walk has shown that they are not before this block */
    uint32_t count;
    bool is_stream; /* the reader will go on behind them, so a large load may be of use */
};

/* Begins a plan with the block at `first`. With SHARD_NO_POSITION it begins empty, and shows what a
 * reader lacks. */
void load_plan_begin(struct load_plan *plan, uint64_t first);
/* Adds the blocks that the queue's index names for these messages. */
void load_plan_add(struct shard_core *core, struct load_plan *plan, const struct load_wish *wish);
/* Adds one block. Returns false if the plan has no space for it or for later ones. */
bool load_plan_add_block(struct shard_core *core, struct load_plan *plan, uint64_t position);
/* Adds a block that holds a hint, unless it is in memory or cannot be read. */
void load_plan_add_hint(struct shard_core *core, struct load_plan *plan, uint64_t position);
/* Returns true if the plan lists most of the blocks at its beginning. */
bool load_plan_is_dense(const struct load_plan *plan);
/* Turns a dense plan into a list if its range would soon reach blocks that are in memory. Another
 * queue's reader has then loaded them, and has begun a few blocks further on. */
void load_plan_fit_gap(struct shard_core *core, struct load_plan *plan);
/* Adjusts the guesses for a queue after a plan for it was chosen. */
void load_plan_learn(const struct load_plan *plan, struct queue_index *index);
