/* Core. The index of parked pulls by queue. A message makes the pulls of its queue due, and the
 * same turn steps them. So a turn costs nothing for the pulls whose queues got no message. */
#pragma once

#include "compute/shard/core/ops/pull_work.h"

void core_park_add(struct shard_core *core, struct pull_work *work);
/* Takes a pull out of the index, whether or not it is due. */
void core_park_remove(struct shard_core *core, struct pull_work *work);
/* Moves the pulls of that queue to core->due_pulls. A topic of retries has one queue in a shard, so
 * `queue` does not matter there. */
void core_park_wake(struct shard_core *core, struct topic_id topic, uint32_t queue);
