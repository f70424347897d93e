/* Core. What a shard's log says of timers. Each page (timer_page.h) is an internal queue of its
 * topic, topic_timers(), whose number says its hour. So it has a key, and its turn in a checkpoint.
 * A page goes when none of its timers waits, and no recall of one can be repeated.
 *
 * Behind a gap a record may speak of a page that is not there, or is another: what it says of a
 * message that waits is taken over, the rest is passed by. */
#pragma once

#include "compute/shard/core/state/shard_state.h"
#include "compute/shard/core/state/timers/timer_page.h"

/* Each for a record whose page is loaded. TIMER or CARRY: */
MUST_USE enum status timer_fold_copy(
    struct shard_state *state, const struct record *record, uint64_t position);
/* DUE or RECALL. */
MUST_USE enum status timer_fold_end(struct shard_state *state, const struct record *record);
MUST_USE enum status timer_fold_step(struct shard_state *state, const struct record *record);
/* A DORMANT record. `is_loaded` says whether the page or the cursor that it names is loaded. A
 * cursor is a queue among the pages of the year 1970, whose next offset is 1 + its position. */
MUST_USE enum status timer_fold_dormant(
    struct shard_state *state, const struct record_dormant *dormant, bool is_loaded);
/* After a TIME or a TRIM record. */
void timer_fold_set_back(struct shard_state *state);
void timer_fold_trim(struct shard_state *state);

/* The page of a queue that a checkpoint brings. */
MUST_USE enum status timer_fold_decode(
    struct reader *in, struct shard_state *state, struct shard_queue *queue);
/* Of a queue that goes, if it has one. */
void timer_fold_drop(struct shard_state *state, struct shard_queue *queue);

/* The page's place in `state->timers.due`; UINT64_MAX: it has none. That heap is not of the log. */
void timer_fold_schedule(struct shard_state *state, struct timer_page *page, uint64_t due_ms);
/* Walks all pages: *at is 0 at first. NULL: there is no more. */
struct timer_page *timer_fold_next(const struct shard_state *state, uint32_t *at);
/* A topic's last page in the hour of `due_ms` that begins at `number` or before; NULL: none. */
struct timer_page *timer_fold_page(
    const struct shard_state *state, struct topic_id topic, uint64_t due_ms, uint64_t number);
/* See hold.h. */
uint64_t timer_fold_lowest(const struct shard_state *state);
/* Messages that wait for their time. */
uint64_t timer_fold_waiting(const struct shard_state *state);
