/* Core. Builds one summary (summary.h) in small steps: it takes the INDEX blocks one by one, newest
 * first, and then writes the pages and the SUMMARY record, each in a block of its own.
 *
 * Only the SUMMARY record changes the shard's state. The work can therefore be dropped at any time,
 * and a later owner begins it again. The same steps fill the holes of the directory, such as the
 * part of a log that is older than format 18. */
#pragma once

#include "compute/shard/core/ops/shard_core.h"

/* A summary has fewer runs if their filters are larger than this together. */
#define CORE_SUMMARY_FILTER_BYTES (16u << 20)

struct core_summary;

/* Begins the summary that is due. Returns NULL if none is. */
struct core_summary *core_summary_create(const struct shard_core *core);
void core_summary_destroy(struct core_summary *work);

/* Returns the position of the block that the work needs next, or SHARD_NO_POSITION. */
uint64_t core_summary_wanted(const struct core_summary *work, const struct shard_core *core);
/* Takes the wanted block. NULL says that the block is lost. */
void core_summary_take(
    struct core_summary *work, const struct shard_core *core, const struct raw_block *block);
/* Writes the next block. Returns true if the work is over. Precondition: no block is wanted. */
bool core_summary_write(struct core_summary *work, struct shard_core *core);
