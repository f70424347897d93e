/* Core. Keeps consumers from skipping messages whose offsets were used before.
 *
 * Consumers store offsets by the topic's name. After the topic was recreated or restored, such an
 * offset is stale: it may lie behind messages that the consumer has never seen.
 *
 * A reader is whoever owns an offset: a clustering group, or one member of a broadcasting group. It
 * is admitted to a queue by its first pull that skips nothing, or whose offset it has chosen
 * deliberately. Until then its pulls are sent back and its commits are dropped. Admissions are in
 * the log, so a reconnect or a failover sends no reader back again.
 *
 * A client may keep a stale offset after it has been sent back. A lite pull consumer repeats its
 * last commit until the application polls a new message, and a broadcasting consumer may restart
 * from an old file. So the log also has each reader's last stale offsets. */
#pragma once

#include "compute/shard/core/ops/pull_work.h"

/* Checks a pull that names a reader, and removes its commit if it is stale. INVALID: the offset is
 * stale, and work->at is where to go on. AGAIN and the failures are those of core_read_pull(). */
MUST_USE enum status core_reader_check_pull(struct shard_core *core, struct pull_work *work);
/* Returns false if the commit, which names a reader, is stale. */
bool core_reader_check_commit(struct shard_core *core, const struct shard_offset_set *op);
