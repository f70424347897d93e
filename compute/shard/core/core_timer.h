/* Core. Messages that wait for their time (timer_page.h says how they are kept):
 *
 *   send --TIMER--> waits --DUE--> a message of its queue, stored now
 *                    | ^ '--RECALL--> gone
 *                    '-' CARRY: its time comes near, or its block expires (hold.h)
 *
 * Due times are compared with cluster time, never with the log's, which may be ahead. The owner
 * works block by block, and a STEP record says what is left of one. A crash before that record
 * makes the next owner read the block again, where it passes over what has ended. */
#pragma once

#include "compute/shard/core/shard_core.h"

#define TIMER_NEAR_MS_DEFAULT 4200000u /* the hour of a page, and time to walk its chain */

/* A send of a message with this delivery time makes a timer. */
static inline bool core_timer_is_wanted(const struct shard_core *core, uint64_t due_ms)
{
    return due_ms > core->cluster_ms;
}

/* OVERLOAD: its hour has all the pages that it may have. */
MUST_USE enum status core_timer_check(
    const struct shard_core *core, struct topic_id topic, uint64_t due_ms);
/* `record` has the message with its topic, queue and store time. Returns the timer's number, with
 * SHARD_TIMER_BIT. */
uint64_t core_timer_start(struct shard_core *core, struct record *record);
/* OK, also if it was recalled before: wait.position is set. EXPIRED: it is too late. OVERLOAD. */
MUST_USE enum status core_timer_recall(struct shard_core *core, struct shard_recall *op);

/* A block that a step needs, and that is in no memory. */
struct timer_want {
    struct timer_page *page; /* borrowed, until the next record */
    uint64_t position;
    bool is_ahead; /* the blocks behind it are next */
};

/* Each does one block's work. OK: there may be more. NOT_FOUND: nothing is to do now. AGAIN: *want.
 * This one makes messages due. It takes all that is due in a block, and far ones as they are
 * carried: so those that are overdue together come in any order. */
MUST_USE enum status core_timer_fire(struct shard_core *core, struct timer_want *want);
/* This one writes again what comes near, and whole chains that begin below core->carry_below
 * (but not while core->is_tight). */
MUST_USE enum status core_timer_carry(struct shard_core *core, struct timer_want *want);
/* The block that one of them has just wanted cannot be read: others go first for a while. */
void core_timer_fire_later(
    struct shard_core *core, const struct timer_want *want, enum status status);
void core_timer_carry_later(
    struct shard_core *core, const struct timer_want *want, enum status status);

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
/* Cluster time of the next work of each, as far as is known; UINT64_MAX: there is none. */
uint64_t core_timer_fire_at_ms(const struct shard_core *core);
uint64_t core_timer_carry_at_ms(struct shard_core *core);
