/* Core. Writes tag lists (tag_list.h), and lets readers with tag filters pass over blocks by them.
 *
 * A run's list stands alone in the run's last block, so a reader need not load the INDEX with it.
 * Lists are used only when a walk comes to a block that is not in memory. A message is passed over
 * only if its tag fails every filter of the reader, so the result equals that of a scan. Without a
 * usable list, the reader scans.
 *
 * An ordered group always scans: its lanes also count the messages that its filters reject. */
#pragma once

#include "compute/shard/core/ops/loads/core_find.h"
#include "compute/shard/core/ops/loads/load_plan.h"

/* Call it before and after the INDEX of each run is written. */
void core_tags_end_run(struct shard_core *core);
void core_tags_begin_run(struct shard_core *core);

/* core_find() has stopped at `cursor`, on its way to *offset. Returns true if both were moved over
 * blocks that `op`, a pull or a receive, does not need. */
bool core_tags_skip(struct shard_core *core, struct shard_op *op, const struct shard_queue *queue,
    uint64_t *offset, struct message_cursor *cursor);
/* Adds the blocks of the next matches to the plan, or the lists that name them. Returns false if
 * lists are of no use here. The plan is then unchanged. */
bool core_tags_plan(struct shard_core *core, struct load_plan *plan, const struct shard_op *op,
    const struct load_wish *wish);
