/* Core. The part of a shard's state that lists the runs of its log (log_index.h, ADR 0038).
 *
 * Each entry is one run, or a summary of several runs (summary.h). The entries are in log order and
 * do not overlap. The directory is a hint and may have holes: a reader then follows the chain of
 * INDEX records.
 *
 * The directory begins with the log's first RUNS record. Each RUNS record replaces the directory,
 * and one follows the BEGIN of each checkpoint. The content (hint.h) is in varints:
 *
 *   RUNS   count entry...
 *   entry  step length from_ms duration_ms has_tags:u8 summary
 *
 * `step` is the distance from the end of the previous entry, or from position 0. */
#pragma once

#include "compute/shard/core/state/log_index.h"

#define RUN_DIRECTORY_MAX 8192u /* entries; above it, the oldest entry is dropped */
#define RUN_BYTES_MAX     51u   /* of an encoded entry */

struct run {
    uint64_t first, end; /* its blocks; block `end` has the INDEX record that ends the run */
    /* The lowest and the highest store time of its messages. Both are 0 if it has no message. An
     * unknown range is from 0 to UINT64_MAX. */
    uint64_t from_ms, to_ms;
    uint64_t summary; /* position of the SUMMARY record; 0: the entry is a single run */
    bool has_tags;    /* block `end` - 1 has a TAGS record */
};

struct run_directory {
    bool is_on; /* a RUNS record was folded */
    struct run *runs;
    uint32_t count;
    uint64_t tags_end; /* 1 + position of the last TAGS record */
    struct run found;  /* the last result of core_run_find(); not of the log */

    /* private */
    uint32_t capacity;
};

void run_directory_deinit(struct run_directory *directory, struct mem *mem);

/* Adds an entry in place of the entries that it overlaps. Does nothing before the first RUNS. */
void run_directory_put(struct run_directory *directory, struct mem *mem, const struct run *run);
/* Adds the open run of `open`, which an INDEX record in block `position` ends. */
void run_directory_end_run(struct run_directory *directory, struct mem *mem,
    const struct log_index *open, const struct record_index *index, uint64_t position);
/* Drops the entries that have no block from `position` on. */
void run_directory_trim(struct run_directory *directory, uint64_t position);
/* Folds the content of a RUNS record. Damaged content leaves the entries as they are. */
void run_directory_fold(struct run_directory *directory, struct mem *mem, struct bytes content);
/* Returns the content of a RUNS record. The caller frees its `base`. */
struct writer run_directory_encode(const struct run_directory *directory, struct mem *mem);
uint64_t run_directory_hash(const struct run_directory *directory, uint64_t seed);

/* Returns the index of the first of `count` ordered runs that ends after `position`, or `count`. */
uint32_t run_index_after(const struct run *runs, uint32_t count, uint64_t position);
/* Returns the entry that contains the block at `position`, or NULL. */
const struct run *run_directory_find(const struct run_directory *directory, uint64_t position);
/* Returns the highest position below `position` at which an entry begins or ends, or 0. */
uint64_t run_directory_bound_below(const struct run_directory *directory, uint64_t position);

void run_encode(struct writer *out, const struct run *run, uint64_t previous_end);
MUST_USE enum status run_decode(struct reader *in, uint64_t previous_end, struct run *out);
