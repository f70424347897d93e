/* Core. Messages that wait for their time (timer_page.h says how they are kept):
 *
 *   send --TIMER--> waits --DUE--> a message of its queue, stored now
 *                    | ^ '--RECALL--> gone
 *                    '-' CARRY: its time comes near, its block expires (hold.h), or it is sorted
 *                               with a backlog (core_due.h)
 *
 * Due times are compared with cluster time, never with the log's, which may be ahead. The owner
 * works block by block, and a STEP record says what is left of one. A crash before that record
 * makes the next owner read the block again, where it passes over what has ended. */
#pragma once

#include "compute/shard/core/ops/shard_core.h"
#include "compute/shard/core/state/timers/timer_page.h"

/* A send of a message with this delivery time makes a timer. */
static inline bool core_timer_is_wanted(const struct shard_core *core, uint64_t due_ms)
{
    return due_ms > core->cluster_ms;
}

/* OVERLOAD: its hour has all the pages that it may have. */
MUST_USE enum status core_timer_check(
    const struct shard_core *core, struct topic_id topic, uint64_t due_ms, bool is_dormant);
/* `record` has the message with its topic, queue and store time. Returns the timer's number, with
 * SHARD_TIMER_BIT. */
uint64_t core_timer_start(struct shard_core *core, struct record *record);
/* Gives such a record the place of the next timer, in a dormant page or in another one. */
void core_timer_place(const struct shard_core *core, struct record *record, bool is_dormant);
/* OK, also if it was recalled before: wait.position is set. EXPIRED: it is too late. OVERLOAD. */
MUST_USE enum status core_timer_recall(struct shard_core *core, struct shard_recall *op);

/* A block that a step needs, and that is in no memory. */
struct timer_want {
    struct timer_page *page; /* borrowed, until the next record */
    uint64_t position;
    bool is_ahead; /* the blocks behind it are next */
};

/* One block's work. OK: there may be more. NOT_FOUND: nothing is to do now. AGAIN: *want.
 * It writes again what comes near, and whole chains that begin below core->carry_below (but not
 * while core->is_tight). */
MUST_USE enum status core_timer_carry(struct shard_core *core, struct timer_want *want);
/* The block that it has just wanted cannot be read: others go first for a while. */
void core_timer_carry_later(
    struct shard_core *core, const struct timer_want *want, enum status status);

/* These write the message of a TIMER or CARRY record, whose timer must wait. */
void core_timer_write_due(struct shard_core *core, struct bytes body, uint32_t queue);
void core_timer_write_copy(struct shard_core *core, struct bytes body, struct record_timer timer);
/* The spot's next time; UINT64_MAX: it goes, and perhaps the page with it. */
void core_timer_write_spot(
    struct shard_core *core, const struct timer_page *page, uint64_t position, uint64_t due_ms);

/* A read has failed with `status`. True: later messages may overtake those of that block. That is
 * so at once if every replica is corrupt. If replicas are away, it is so after 30 s in which the
 * log could be written: a short fault, or an outage of all storage, keeps the order. */
bool core_timer_is_unreadable(struct shard_core *core, struct timer_patience *patience,
    uint64_t position, enum status status);
void core_timer_was_read(struct timer_patience *patience, uint64_t position);
/* When the failed read is tried again. */
uint64_t core_timer_retry_ms(const struct shard_core *core, enum status status);

/* For a scan (hold.h), which has passed all chains below `from`: the oldest block that may have a
 * message that waits; UINT64_MAX: none. */
uint64_t core_timer_oldest(const struct shard_core *core, uint64_t from);
/* Some page has begun a walk before its time, as a scan leaves them. */
bool core_timer_has_early_walk(const struct shard_core *core);
/* What waits in that block is written again. The caller has a reference, or it is trimmed. */
void core_timer_carry_block(struct shard_core *core, uint64_t position);
/* The scan has found nothing more below `position`: chains begin there. */
void core_timer_let_go(struct shard_core *core, uint64_t position);

/* How long the earliest message may be overdue, whatever keeps it. */
uint64_t core_timer_late_ms(const struct shard_core *core);
/* Cluster time of the next carry, as far as is known; UINT64_MAX: there is none. */
uint64_t core_timer_carry_at_ms(struct shard_core *core);
