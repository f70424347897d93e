/* Core. Makes delayed messages due in order: by due time, then in the order of their sends.
 *
 * Topics take turns. In its turn a topic's blocks are merged in memory (timer_merge.h). The lowest
 * message there enters its queue when its time has come and no spot or chain outside memory can
 * have a lower one. Otherwise that spot is loaded first, or the topic waits for the chain's walk.
 *
 *   FIRING --the merge is full--> SORTING --it is empty--> FIRING
 *     '--nothing is due, the topic must wait, or another topic is next--> ENDING
 *
 * SORTING writes the merge back to the log in order, as CARRY records. The new blocks do not
 * overlap in time, so few of them are needed at once: a backlog of any size is an external merge
 * sort. ENDING empties the merge, and a STEP record says what is left of each spot.
 *
 * A burst that needs this sort gets it before its time, while nothing else is due. That turn begins
 * with PREPARING, which fills the merge in the order of the log, and alternates with SORTING. It
 * only saves time: it gives way to FIRING as soon as any message is due.
 *
 * The merge takes at most half of the shard's cache, and one block more. It is not part of the log.
 * The next owner reads the same spots again, and skips the messages that have ended. */
#pragma once

#include "compute/shard/core/ops/loads/load_plan.h"
#include "compute/shard/core/timers/core_timer.h"

/* A little work, with the results of core_timer_carry(). */
MUST_USE enum status core_due_step(struct shard_core *core, struct timer_want *want);
/* Adds the blocks that the following steps will want to a plan that begins with want->position. */
void core_due_plan(struct shard_core *core, const struct timer_want *want, struct load_plan *plan);
/* The block that it has just wanted cannot be read. The topic waits, or goes on without that block
 * for a while (core_timer_is_unreadable()). */
void core_due_later(struct shard_core *core, const struct timer_want *want, enum status status);
/* Cluster time of its next work, as far as is known; UINT64_MAX: there is none. */
uint64_t core_due_at_ms(const struct shard_core *core);
