/* What a shard has to do with scale to zero (net/proto/sleep.h). */
#pragma once

#include "compute/shard/shard.h"
#include "net/proto/sleep.h"

/* May it sleep? It was not used for `after_ms`, or never in the epoch `brief_epoch`; nobody waits
 * at it; and it has nothing to do by itself. Use is noticed here: ask regularly. */
bool shard_sleep_is_idle(
    struct shard *shard, uint64_t after_ms, uint64_t brief_epoch, struct sleep_idle *out);
/* Before shard_close() with a release: its row says that it is asleep. */
void shard_sleep_begin(struct shard *shard);
