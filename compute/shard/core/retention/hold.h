/* Core. Messages that outlive retention, such as those that wait for their time. What keeps them is
 * a holder: it holds a trim back until it has carried its messages forward.
 *
 *   1  Retention finds that the log below some position has expired. If hold_lowest() lies below
 *      that, hold_ask() sets core->carry_below. The shard gets a turn, and what is held stays.
 *   2  In the shard's turns each holder reads its messages from blocks below core->carry_below
 *      (shard_load.h), and writes them again, by a record whose fold moves them. That record has
 *      the time of now, or its block would have expired already.
 *   3  When hold_lowest() has passed it, retention writes a checkpoint, and trims when that is
 *      durable. So no record that let a block go can be lost with the block gone, whether it
 *      carried the message or ended it.
 *
 * A holder has nothing to report: it is a line in hold_lowest(), and its step in the turn.
 *
 * That copies all before it frees anything, young messages of old chains too. So where space is
 * tight (core->is_tight) a scan does step 2 for all holders, from the oldest block on. It reads
 * more, since it has no links to follow. It goes in small rounds, and a trim follows each as soon
 * as its records are durable. */
#pragma once

#include "compute/shard/core/timers/core_timer.h"

/* The lowest position of a block that is still needed; UINT64_MAX: none is. */
uint64_t hold_lowest(const struct shard_state *state);
/* The lowest log position that may hold a message of a queue that still exists; UINT64_MAX: there
 * is no such message. */
uint64_t hold_needed(const struct shard_state *state);
/* True: something below `position` is held, and its holders are asked to carry it. */
bool hold_ask(struct shard_core *core, uint64_t position);

/* One block's work, as core_timer_carry(); want->page is NULL. NOT_FOUND also when a round is over:
 * the next begins when the caller has set core->scan.end to 0. */
MUST_USE enum status hold_scan(struct shard_core *core, struct timer_want *want);
/* The block that it has just wanted cannot be read. */
void hold_scan_later(struct shard_core *core, const struct timer_want *want, enum status status);
