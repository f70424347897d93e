/* Core. Writes tag lists (tag_list.h), and lets readers with tag filters pass over blocks by them.
 *
 * A run's list stands alone in the run's last block, so a reader need not load the INDEX with it.
 * Lists are used only when a walk comes to a block that is not in memory. A message is passed over
 * only if its tag fails every filter of the reader, so the result equals that of a scan. Without a
 * usable list, the reader scans.
 *
 * An ordered group always scans: its lanes also count the messages that its filters reject. */
#pragma once

#include "compute/shard/core/ops/shard_core.h"

/* Call it before and after the INDEX of each run is written. */
void core_tags_end_run(struct shard_core *core);
void core_tags_begin_run(struct shard_core *core);
