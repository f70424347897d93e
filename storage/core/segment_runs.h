/* Where the older blocks of a segment lie: runs, in the order of their indexes, none over another.
 * A run is all that one volume has of the segment one behind the other; where each single block
 * lies stands in the volume's rows (volume.h). Of two places of one block the one in the later
 * volume counts: it was written again after damage, or moved. */
#pragma once

#include "base/mem.h"
#include "storage/core/volume.h"

struct segment_run {
    uint64_t first;
    struct volume *volume;
    uint32_t count;
    uint32_t rows_at; /* of the first block, in volume->rows */
    uint32_t chain;   /* of the last block; 0: as the rows say */
    uint32_t bytes;   /* of all blocks; of a part that was left, about */
};

/* What remains in memory of the blocks of one segment in one volume. */
static_assert(sizeof(struct segment_run) == 32, "cluster-limits.md says so");

struct segment_runs {
    struct segment_run *items;
    uint32_t count, capacity;
};

static inline uint64_t segment_run_end(const struct segment_run *run)
{
    return run->first + run->count;
}
/* The place of a block's row in the rows of the run's volume. */
static inline uint32_t segment_run_row_at(const struct segment_run *run, uint64_t index)
{
    return run->rows_at + (uint32_t)(index - run->first) * VOLUME_ROW_BYTES;
}
/* The first that ends behind `index`. NULL: there is none. */
const struct segment_run *segment_runs_from(const struct segment_runs *runs, uint64_t index);
/* NULL: it lies nowhere. */
const struct segment_run *segment_runs_find(const struct segment_runs *runs, uint64_t index);
/* Takes the place of what earlier volumes, or the same one before, have of these blocks. With
 * volume NULL they lie nowhere from here on. */
void segment_runs_put(struct mem *mem, struct segment_runs *runs, const struct segment_run *run);
/* Makes one run of those from `at` to before `end`, whose rows are now at `rows_at`.
 * Precondition: each continues the one before it, in the same volume. */
void segment_runs_join(struct segment_runs *runs, uint32_t at, uint32_t end, uint32_t rows_at);
/* Only what lies below `length` stays. */
void segment_runs_cut(struct segment_runs *runs, uint64_t length);
/* Runs that lie below `first` as a whole are let go: a part of one frees nothing. */
void segment_runs_trim(struct segment_runs *runs, uint64_t first);
void segment_runs_free(struct mem *mem, struct segment_runs *runs);
/* Each has blocks, none lies over another: O(n), for tests and a boot. */
void segment_runs_invariants(const struct segment_runs *runs);
