/* Core. A summary regroups the filters of consecutive runs (log_index.h), so that a search tests
 * all of them with two reads: the SUMMARY record and one of its pages (ADR 0038).
 *
 * The range of terms is divided evenly among the pages. The lines of a filter are ordered by term,
 * so each page has a slice of each filter. Both contents (hint.h) are in varints:
 *
 *   SUMMARY       run_count (entry begins_epoch:u8)... page_count step...
 *   SUMMARY_PAGE  first end page_index page_count (line_count lines)...
 *
 * An entry is as in run_directory.h, and each run begins where the previous run ends. A `step` is
 * the distance of a page's block from the previous page's, or from the end of the last run. In a
 * page, `first` and `end` enclose all runs, and `line_count` is that of a run's whole filter. */
#pragma once

#include "compute/shard/core/state/runs/run_directory.h"

#define SUMMARY_RUNS_MAX  256u
#define SUMMARY_PAGES_MAX 256u

struct summary {
    uint32_t run_count, page_count;      /* both at least 1 */
    struct run runs[SUMMARY_RUNS_MAX];   /* oldest first */
    bool begins_epoch[SUMMARY_RUNS_MAX]; /* the run's first record is an OWNER */
    uint64_t pages[SUMMARY_PAGES_MAX];   /* positions, rising */
};

/* Returns the content of the SUMMARY record. The caller frees its `base`. */
struct writer summary_encode(const struct summary *summary, struct mem *mem);
/* Decodes the content of a SUMMARY record in block `position`. After a failure, *out is junk. */
MUST_USE enum status summary_decode(struct bytes content, uint64_t position, struct summary *out);
/* Returns the directory's entry for a summary in block `position`. */
struct run summary_entry(const struct summary *summary, uint64_t position);
/* Folds the content of a SUMMARY record. Damaged content is ignored. */
void summary_fold(struct run_directory *directory, struct mem *mem, struct bytes content,
    uint64_t position, uint64_t trim);

/* Returns the index of the page that has the lines for this term. */
uint32_t summary_page_of(const struct summary *summary, uint32_t term);
/* Returns the content of a page. The caller frees its `base`. `filters` has one for each run. */
struct writer summary_page_encode(const struct summary *summary, const struct bytes *filters,
    uint32_t page_index, struct mem *mem);
/* Sets may_have[i] if run i may have the term, and never clears it. INVALID: the content is damaged
 * or is not the page for this term; then `may_have` is incomplete. */
MUST_USE enum status summary_page_match(const struct summary *summary, struct bytes content,
    uint32_t term, bool may_have[SUMMARY_RUNS_MAX]);
