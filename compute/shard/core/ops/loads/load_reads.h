/* Core. Plans the loads of operations: says which messages a pull or a receive will want next, and
 * asks load_plan.h for their blocks. An operation of another kind gets one block or one range. */
#pragma once

#include "compute/shard/core/ops/loads/load_plan.h"
#include "compute/shard/core/ops/pull_work.h"
#include "compute/shard/core/ops/receive_work.h"

/* Plans the next load of an operation that waits for waiter->load_position. If the plan has hints,
 * those are loaded instead of its blocks, and the operation asks again. */
void load_reads_plan(struct shard_core *core, struct shard_waiter *waiter, struct load_plan *out);

/* A reader of a sparse backlog may find only a small part of its batch in memory. Each answer costs
 * a commit, so these two functions let it wait for a few more loads first. They return true if the
 * operation has to wait for its load_position. */
bool load_reads_fill_pull(
    struct shard_core *core, struct pull_work *work, const struct shard_queue *queue);
bool load_reads_fill_receive(struct shard_core *core, struct receive_work *work);
