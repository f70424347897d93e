/* Core. Makes dead letters.
 *
 * What was delivered as often as it may, or is given up, becomes one of the group's dead letters: a
 * message of the queue `dead_queue` of topic_dead(group), in the same shard, by one record, so it
 * is in one place at any time and never lost. Its bytes, id, tag, keys and properties stay, where
 * it came from is told with it, attempts count from the start. */
#pragma once

#include "compute/shard/core/ops/loads/core_find.h"

#define CORE_DEAD_LATER_MS 10000u /* while there is no space for messages */

static inline bool core_dead_has_space(const struct shard_core *core)
{
    return !core->is_full && !core->is_reserve_used;
}

/* Makes a dead letter of the delivery, whose message is under the cursor. FULL: a
 * record keeps it invisible for a while. OVERLOAD: nothing happened. CORRUPT. */
MUST_USE enum status core_dead_move(struct shard_core *core, const struct record_receipt *delivery,
    const struct shard_retry *retry, const struct message_cursor *cursor);
