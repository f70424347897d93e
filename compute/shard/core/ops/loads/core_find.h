/* Core. Finds a queue's messages in the log, and shows its index to the planner of loads. */
#pragma once

#include "compute/shard/core/ops/shard_core.h"
#include "compute/shard/core/state/index_page.h"

/* An operation loads at most so many hints in a row, because a small cache may keep none. */
#define CORE_FIND_HINT_LOADS_MAX 8u
/* A walk looks so many blocks past one that cannot be read. */
#define CORE_FIND_BEYOND_BLOCKS 512u

struct message_cursor {
    struct raw_block *block; /* borrowed */
    uint32_t message;        /* index in it */
    uint64_t position;       /* walk on from here */
};

/* What is known of a message's place without a load: a walk for it begins here. */
struct message_spot {
    uint64_t offset, position;
    uint64_t time_ms; /* of `offset`, as it was stored; 0: not known */
    uint64_t page;    /* the block whose index page says more; SHARD_NO_POSITION: none */
    uint64_t end;     /* with a page: it is not behind this block */
};

struct message_spot core_find_spot(
    struct shard_core *core, const struct shard_queue *queue, uint64_t offset);
/* For the first message stored at or after that time. */
struct message_spot core_find_spot_before(
    struct shard_core *core, const struct shard_queue *queue, uint64_t time_ms);
/* A walk from `spot` needs the block at `position`. */
void core_find_want_page(
    struct shard_core *core, uint64_t position, const struct message_spot *spot);
/* Right after a walk: its operation waits for the block at `position`. */
void core_find_wait(struct shard_core *core, struct shard_waiter *waiter, uint64_t position);
/* What to load for it: that block, or first one with an index page. It asks again after either. */
uint64_t core_find_next_load(struct shard_core *core, struct shard_waiter *waiter);

/* At the block from which the queue's index says to walk. */
struct message_cursor core_find_from(const struct shard_queue *queue, uint64_t offset);
/* The first message of the queue whose offset is >= `offset`, from cursor->position on. NOT_FOUND:
 * no such message is left; AGAIN: the block at cursor->position is not in memory. */
MUST_USE enum status core_find(struct shard_core *core, const struct shard_queue *queue,
    uint64_t offset, struct message_cursor *cursor);

static inline uint64_t core_find_offset(const struct message_cursor *cursor)
{
    return cursor->block->messages[cursor->message].offset;
}

static inline struct bytes core_find_body(const struct message_cursor *cursor)
{
    return raw_block_body(cursor->block, cursor->message);
}

struct message_walk {
    uint64_t offset, position;
};

/* Walks on from *walk (zeroes: the beginning) to the first message stored at or after `time_ms`, or
 * to the queue's end. AGAIN: the block at walk->position is not in memory, or *scan_left messages
 * were looked at. */
MUST_USE enum status core_find_time(struct shard_core *core, const struct shard_queue *queue,
    uint64_t time_ms, struct message_walk *walk, uint32_t *scan_left);

/* The same in steps of SHARD_SCAN_MAX messages, for an operation. With AGAIN, `wait` has the block
 * to load, if there is one. CORRUPT, UNAVAILABLE: that block cannot be read. */
MUST_USE enum status core_find_walk_to_time(struct shard_core *core,
    const struct shard_queue *queue, uint64_t time_ms, struct message_walk *walk,
    struct shard_waiter *wait);
/* Returns true if the queue's first message is recent or still to come, and the instance's
 * retention has removed nothing from it. `queue` may be NULL. */
bool core_find_is_young(const struct shard_core *core, const struct shard_queue *queue);

struct message_mark {
    uint64_t offset, position;
};

/* Consecutive index entries. The messages of marks[i] end at marks[i + 1]. */
struct message_run {
    uint32_t count; /* 0: the queue has no entry */
    uint64_t page;  /* a block that is not in memory and divides marks[0]; or SHARD_NO_POSITION */
    struct message_mark marks[INDEX_PAGE_ENTRIES_MAX + 1];
};

/* Lists the finest entries that are in memory, beginning with the one that covers `offset`. */
void core_find_run(struct shard_core *core, const struct shard_queue *queue, uint64_t offset,
    struct message_run *out);
