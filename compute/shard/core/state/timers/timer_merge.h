/* Core. Waiting messages in the owner's memory, in the order in which they become due: by due time,
 * then by the timer's number, which rises with each send of an hour.
 *
 * A batch is a sorted copy of the near messages that one page has in one block. The merge is a heap
 * of batches. Nothing here is part of the log, and a message may have ended since it was copied. */
#pragma once

#include "compute/shard/core/raw_block.h"

struct timer_page;

struct timer_key {
    uint64_t due_ms, number;
};

struct timer_item {
    struct timer_key key;
    uint32_t queue; /* of the topic, which the message enters */
    struct bytes body;
};

struct timer_batch {
    uint64_t position; /* of its block */
    uint32_t page;     /* the page's number */
    uint32_t next, count;
    uint64_t memory_bytes;
    struct timer_item items[]; /* sorted; the bodies follow them */
};

/* Zeroed. */
struct timer_merge {
    uint64_t memory_bytes;
    uint32_t count;

    /* private */
    struct timer_batch **batches;
    uint32_t capacity;
};

static inline bool timer_key_is_before(struct timer_key a, struct timer_key b)
{
    return a.due_ms != b.due_ms ? a.due_ms < b.due_ms : a.number < b.number;
}

void timer_merge_deinit(struct timer_merge *merge, struct mem *mem);
/* Copies the page's near messages that wait in a closed block. False: the block has none. */
bool timer_merge_add(struct timer_merge *merge, struct mem *mem, const struct timer_page *page,
    const struct raw_block *block);

/* The batch whose next item is the lowest; NULL: the merge is empty. */
static inline const struct timer_batch *timer_merge_first(const struct timer_merge *merge)
{
    return merge->count == 0 ? NULL : merge->batches[0];
}

/* Moves the first batch on to its next item, which it must have. */
void timer_merge_advance(struct timer_merge *merge);
/* Frees the first batch. */
void timer_merge_drop(struct timer_merge *merge, struct mem *mem);
/* Most batches begin before the first one ends, so all of them have to be in memory at once. */
bool timer_merge_is_interleaved(const struct timer_merge *merge);
