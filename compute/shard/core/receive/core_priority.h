/* Core. A receive of a PRIORITY topic. A message's queue is its priority, so the shard takes from
 * its highest queue, and from a lower one only when nothing waits above. A level does not count as
 * waiting if its next block is corrupt, or if the group has too many of its messages
 * unacknowledged. */
#pragma once

#include "compute/shard/core/ops/receive_work.h"

/* The taking of a receive whose filter is by priority. If nothing is taken, the operation's
 * `level_end` tells the gateway the highest lower level that waits. */
void core_priority_take(struct shard_core *core, struct receive_work *work);
