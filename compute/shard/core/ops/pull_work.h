/* Core. The memory of one pull, from submit to done. core_read.c decides the pull. The planner of
 * loads and the index of parked pulls only look at it. */
#pragma once

#include "compute/shard/core/ops/loads/core_find.h"

struct pull_taken {
    struct raw_block *block; /* a reference */
    uint32_t index;
};

struct pull_work {
    struct shard_pull *op; /* borrowed */
    uint64_t at;           /* offset to look at next */
    uint64_t walk_position;
    struct message_walk start; /* core_reader.c's search */
    bool is_checked;           /* its reader is admitted */
    bool is_begun;             /* it has had a step */
    struct pull_taken taken[PULL_MESSAGES_DEFAULT];
    struct pull_taken *more;         /* those beyond `taken`; in the arena */
    uint32_t list_bytes, gzip_count; /* of the messages in `more`, see make_space() */
    struct record_units units;       /* of what was taken */
    uint32_t taken_count;
    uint32_t load_count; /* waited for since it passed over its first message */
    struct batch_fill fill;
    uint64_t memo_end; /* 1 + the offset of the message that the memo is of; 0: none */
    /* Many pulls may be parked, so what is large is in the arena, from its first use on. */
    struct filter_memo *memo;
    struct arena arena;

    /* core_park.c's */
    struct parked_queue *parked_in; /* NULL: it is due, or not parked */
    struct pull_work *prev, *next;
};

static inline struct pull_taken *core_read_pull_taken(struct pull_work *work, uint32_t index)
{
    return index < PULL_MESSAGES_DEFAULT ? &work->taken[index]
                                         : &work->more[index - PULL_MESSAGES_DEFAULT];
}
