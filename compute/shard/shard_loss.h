/* What a shard that does not open says about it, for a person who is to accept the loss, or to
 * start the node that has what is missing. */
#pragma once

#include "compute/shard/log/log_fence.h"
#include "compute/shard/log/log_replay.h"
#include "compute/shard/shard_options.h"

/* The replicas have not proven that the open segment is complete. */
void shard_loss_of_fence(const struct log_fence *fence, struct shard_report *out);
/* The replay has ended, and no replica has some of its blocks. This also logs them. */
void shard_loss_of_replay(
    const struct shard_options *options, const struct log_replay *replay, struct shard_report *out);
/* Changes *out if the replay waits for a block, because a replica that may have it is away. */
void shard_loss_of_read(const struct log_replay *replay, struct shard_report *out);
/* The shard serves, and the messages of a block may be unreadable. */
void shard_loss_of_core(const struct shard_options *options, const struct segment_map *segments,
    const struct shard_core *core, struct shard_report *out);

/* Logs that no replica has the blocks from `first` to before `end`. */
void shard_loss_say_missing(const struct shard_options *options, uint64_t first, uint64_t end);
/* Logs the delayed and half messages that the core has ended because their blocks are gone. */
void shard_loss_say_lost(const struct shard_options *options, struct shard_core *core);
