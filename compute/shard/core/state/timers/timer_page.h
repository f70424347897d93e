/* Core. A page: up to TIMER_PAGE_COUNT timers of one topic that are due in the same hour. It knows
 * which of them have ended, and in which blocks their messages lie, but nothing of a single timer:
 * that is read from the block.
 *
 * A timer has a number, `first` and its index, for life. Its message may be in the log more than
 * once, and the bit in `ended` decides. Each copy is near or far:
 *
 *   near  Its block is a spot of the page, with a time before which nothing in it is due.
 *   far   Its block is in the page's chain. Each record names the chain's block before it, and the
 *         page knows only the two ends: far timers take no memory. When its time comes near, or its
 *         oldest block expires, the chain becomes the walk. That is read from its last block to its
 *         first, and what still waits is written again, near or into the next chain.
 *         One run of blocks that no replica can read is left behind as `unread`, and tried again.
 *
 * In a checkpoint, varints: first count fired_ms recalled_ms, chain and walk (end first due_ms),
 * `unread` likewise if 65,536 was added to count,
 * `ended` as a blob without its last zeroes, then count (position due_ms)..., positions as steps
 * and times as zigzag steps. If 131,072 was added to count, is_dormant:u8 and the names of copied
 * timers (timer_origins.h) follow. */
#pragma once

#include "base/heap.h"
#include "compute/shard/core/state/timers/timer_origins.h"
#include "net/proto/record.h"

#define TIMER_PAGE_COUNT     RECORD_TIMER_INDEXES
#define TIMER_PAGE_SPOTS_MAX (3 * TIMER_PAGE_COUNT) /* a crash in a carry leaves copies */
#define TIMER_PAGE_HOUR_MS   3600000u
#define TIMER_PAGE_OF_HOUR   4096u                    /* pages */
#define TIMER_SPOT_DENSE     16u                      /* messages; large ones count several times */
#define TIMER_FIRED_KEEP_MS  (7 * UINT64_C(86400000)) /* see core_dormant.h */

struct shard_queue;

struct timer_spot {
    uint64_t position;
    uint64_t due_ms; /* UINT64_MAX: it is gone */

    /* Not of the log: a checkpoint brings zeroes. */
    uint16_t index; /* no timer with a lower one is due at `due_ms` here */
    uint8_t weight; /* how much of the page it has, up to TIMER_SPOT_DENSE */
    bool is_held;   /* its messages are in the owner's merge (core_due.h) */
};

struct timer_chain {
    uint64_t end;    /* 1 + position of its last block; 0: there is no chain */
    uint64_t first;  /* position of its first block */
    uint64_t due_ms; /* the earliest in it */
};

struct timer_page {
    struct shard_queue *queue; /* borrowed: its place among the shard's objects */
    uint64_t first;
    uint32_t count, waiting_count;
    uint64_t fired_ms, recalled_ms; /* the latest due time of those that ended so */
    struct timer_chain chain, walk, unread;
    uint32_t spot_count;
    bool is_dormant; /* it has only copied timers, and makes none due: core_dormant.h */
    struct timer_origins origins;

    /* Not of the log. */
    struct heap_node due; /* by its earliest spot */
    uint64_t swept;       /* position from which the owner looks for the next spot */
    uint64_t retry_ms;    /* a block could not be read: it is not carried before then */
    uint64_t unread_ms;   /* `unread` is not tried before then */
    bool is_walk_stuck;   /* the walk stands at an unreadable block: near messages do not wait */
    struct timer_spot put_off; /* as it was before its block could not be read; due_ms 0: none */

    /* private */
    uint8_t *ended;
    uint32_t ended_bytes;
    struct timer_spot *spots; /* [begin, end) by position, some of them gone */
    uint64_t *run_ranks;      /* the lowest of each run of spots */
    uint64_t rank;            /* the lowest of all, if it has spots */
    uint32_t begin, end, capacity;
};

/* The number of the first page of that time's hour. */
static inline uint32_t timer_page_number(uint64_t due_ms)
{
    return (uint32_t)(due_ms / TIMER_PAGE_HOUR_MS * TIMER_PAGE_OF_HOUR);
}

/* It is worth a read of its own. */
static inline bool timer_spot_is_dense(const struct timer_spot *spot)
{
    return spot->weight >= TIMER_SPOT_DENSE;
}

void timer_page_deinit(struct timer_page *page, struct mem *mem);

bool timer_page_is_waiting(const struct timer_page *page, uint64_t number);
/* Of one that waits. With the last one its blocks are let go. */
void timer_page_end(struct timer_page *page, struct mem *mem, uint64_t number);
/* No block is left: what still waits was in blocks that are lost. */
void timer_page_end_all(struct timer_page *page, struct mem *mem);

/* A near copy, described as a spot that has only this one. INVALID: the block lies before the last
 * spot, or there are too many. */
MUST_USE enum status timer_page_add(
    struct timer_page *page, struct mem *mem, struct timer_spot copy);
/* The spot's next time; UINT64_MAX: it goes. It is held no more. This and the next three do nothing
 * if there is no such spot. */
void timer_page_move(struct timer_page *page, struct mem *mem, uint64_t position, uint64_t due_ms);
/* The owner has read the spot: no timer with a lower number is due at its time. */
void timer_page_refine(struct timer_page *page, uint64_t position, uint64_t number);
void timer_page_hold(struct timer_page *page, uint64_t position);
void timer_page_set_dense(struct timer_page *page, uint64_t position);
/* No spot is later than that. */
void timer_page_set_back(struct timer_page *page, uint64_t time_ms);
/* Of the spots that are not held, the one whose first message may come first; NULL: none. */
const struct timer_spot *timer_page_first(const struct timer_page *page);
/* The time of that spot; UINT64_MAX: none. And the lowest number that may be due then. */
uint64_t timer_page_due_ms(const struct timer_page *page);
uint64_t timer_page_due_number(const struct timer_page *page);
/* No message of its chain or its walk is due before then; UINT64_MAX: it has neither. */
uint64_t timer_page_far_ms(const struct timer_page *page);
/* The first spot from `position` on; NULL: none. */
const struct timer_spot *timer_page_find(const struct timer_page *page, uint64_t position);
/* The same of the spots that are due by `due_ms`, and neither held nor dense. */
const struct timer_spot *timer_page_sweep(
    const struct timer_page *page, uint64_t position, uint64_t due_ms);
/* The same, but also of dense spots. */
const struct timer_spot *timer_page_find_due(
    const struct timer_page *page, uint64_t position, uint64_t due_ms);
/* The first block from `position` on that may have a far copy that counts; UINT64_MAX: none. */
uint64_t timer_page_far_from(const struct timer_page *page, uint64_t position);
/* Of the oldest block that it needs; UINT64_MAX: it needs none. */
uint64_t timer_page_lowest(const struct timer_page *page);

uint64_t timer_page_memory(const struct timer_page *page);
size_t timer_page_bytes(const struct timer_page *page); /* upper bound of the encoded size */
void timer_page_encode(struct writer *out, const struct timer_page *page);
/* Into an empty one, which has to be deinitialised after a failure, too. */
MUST_USE enum status timer_page_decode(struct reader *in, struct mem *mem, struct timer_page *page);
