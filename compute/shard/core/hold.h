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
 * A holder has nothing to report: it is a line in hold_lowest(), and its step in the turn. */
#pragma once

#include "compute/shard/core/shard_core.h"

/* The lowest position of a block that is still needed; UINT64_MAX: none is. */
uint64_t hold_lowest(const struct shard_state *state);
/* True: something below `position` is held, and its holders are asked to carry it. */
bool hold_ask(struct shard_core *core, uint64_t position);
