/* Core. Connects a shard's owner with its directory of runs (run_directory.h). */
#pragma once

#include "compute/shard/core/state/runs/summary.h"

struct raw_block;
struct shard_core;

/* Finds the run that contains the block at `position`. AGAIN: load the block at out->summary, and
 * ask again. NOT_FOUND: the run is still open, or the hints do not tell.
 *
 * If an INDEX record is lost, the result may span several runs. */
MUST_USE enum status core_run_find(struct shard_core *core, uint64_t position, struct run *out);
/* Decodes the summary of a directory's entry from its block. INVALID: the block lacks it. */
MUST_USE enum status core_run_summary(
    const struct run *entry, const struct raw_block *block, struct summary *out);
/* Decodes the INDEX record that begins a block. INVALID: the block has none. */
MUST_USE enum status core_run_index(const struct raw_block *block, struct record *out);
/* Writes a RUNS record if the log has none yet, or if a checkpoint has just begun. Precondition: no
 * message was written since the last INDEX record. */
void core_run_restate(struct shard_core *core);
