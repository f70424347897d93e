/* Core. The leaps of a backward search by time: finds the last block before a position that may
 * have a wanted message, so that an idle topic costs no more in a busy log than in an empty one. */
#pragma once

#include "compute/shard/core/ops/core_ask.h"

/* The state of one step of a search. It begins as zeroes. */
struct core_search_back {
    struct shard_core *core;          /* in: borrowed */
    struct ask_work *work;            /* in: borrowed */
    const struct search_query *query; /* in: borrowed */

    /* private */
    uint64_t end;  /* of the leap that is under way; 0: none */
    uint64_t best; /* its result for the queues so far */
    uint32_t kind; /* of the next queue: ordinary, half messages or timers */
    uint32_t queue;
    bool is_walking; /* through the blocks of that queue */
    uint64_t walk_position, walk_offset, walk_best;
    uint32_t load_count, look_count;
    /* For each ordinary queue: 1 + the result of its last walk, or 0. */
    uint64_t walked[QUEUES_MAX];
};

/* Sets *out so that no block from *out to before `end` has a wanted message. When the step has
 * used up its work for leaps, *out is `end`. Adds its cost to *turn_records. Returns AGAIN if it
 * waits for a block or for the next turn. Precondition: `end` is positive and never rises. */
MUST_USE enum status core_search_back_leap(
    struct core_search_back *back, uint64_t end, uint64_t *turn_records, uint64_t *out);
