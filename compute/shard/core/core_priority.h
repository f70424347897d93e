/* Core. A receive of a PRIORITY topic. A message's queue is its priority, so the shard takes from
 * its highest queue, and from a lower one only when nothing waits above. What is damaged, or of
 * which the group holds too many, does not count as waiting. */
#pragma once

#include "compute/shard/core/core_consume.h"

/* The taking of a receive whose filter is by priority. */
void core_priority_take(struct shard_core *core, struct receive_work *work);
