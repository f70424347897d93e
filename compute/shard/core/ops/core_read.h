/* Core. Reads that deliver nothing: where a queue begins and ends, where a group stands, messages
 * by offset. What they find may not be durable yet and its owner may be one no more: they answer
 * when a barrier behind it is durable. */
#pragma once

#include "compute/shard/core/ops/shard_core.h"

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

/* All: AGAIN: wait.load_position has to be loaded first, if there is one; then the same call again
 * (the walk goes on where it stopped), with wait.is_resting in a later turn of the loop.
 * OVERLOAD: nothing happened. */

/* OK: op->offset and wait.position are set. NOT_FOUND: the group has no offset; it waits too. */
MUST_USE enum status core_read_query(struct shard_core *core, struct shard_query *op);
/* OK: a record says so; for a commit see core_use_commit(). INVALID. */
MUST_USE enum status core_read_set(struct shard_core *core, struct shard_offset_set *op);

/* OK: the walk is at the first message stored at or after `time_ms`, or the queue's end. */
MUST_USE enum status core_read_walk_to_time(struct shard_core *core,
    const struct shard_queue *queue, uint64_t time_ms, struct message_walk *walk,
    struct shard_waiter *wait);

void core_read_pull_init(struct pull_work *work, struct shard_pull *op, struct mem *mem);
void core_read_pull_deinit(struct pull_work *work);
/* OK: something is taken. NOT_FOUND: nothing up to work->at, which is behind op->offset if what is
 * there is filtered. INVALID: outside, or a reset is pending; work->at is where to go on. CORRUPT,
 * UNAVAILABLE. With OK, wait.load_position is a block that the next pull will need, or none. */
MUST_USE enum status core_read_pull(struct shard_core *core, struct pull_work *work);
/* Fills op->messages; blocks are closed by now. */
MUST_USE enum status core_read_pull_answer(struct pull_work *work);

/* Returns true if the queue's first message is recent or still to come, and the instance's
 * retention has removed nothing from it. `queue` may be NULL. */
bool core_read_is_young(const struct shard_core *core, const struct shard_queue *queue);
