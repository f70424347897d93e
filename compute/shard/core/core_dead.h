/* Core. A message that a group failed on as often as it may becomes one of the group's dead
 * letters: a message of the queue `dead_queue` of topic_dead(group), in the same shard, by one
 * record, so it is in one place at any time and never lost. Its bytes, id, tag, keys
 * and properties stay, where it came from is told with it, attempts count from the start. */
#pragma once

#include "compute/shard/core/core_find.h"

/* Later, while there is no space for messages. */
#define CORE_DEAD_LATER_MS 10000u

/* The message under the cursor, which was delivered to `group` with this attempt. OK; FULL: a
 * record says that it stays invisible for a while; OVERLOAD: nothing happened; CORRUPT. */
MUST_USE enum status core_dead_move(struct shard_core *core, struct consumption *group,
    const struct shard_retry *retry, const struct message_cursor *cursor, uint32_t attempt);
/* A client gave a message up. AGAIN: op->position has to be loaded first. Else as core_ack(), and
 * FULL, CORRUPT, UNAVAILABLE. */
MUST_USE enum status core_dead(struct shard_core *core, struct shard_dead *op);
