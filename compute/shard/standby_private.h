/* What a shard takes from its standby. */
#pragma once

#include "compute/shard/log/log_replay.h"
#include "compute/shard/standby.h"

/* Its state and cache go to a core that is new, and *out says how far they have come. Nothing
 * happens while it still reads, or if it failed. */
void standby_give(struct standby *standby, struct shard_core *core, struct log_prefix *out);
