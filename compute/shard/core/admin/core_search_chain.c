/* Core. Chooses the runs that a search by id, key or place reads, from the newest back.
 *
 * The chain of INDEX records (log_index.h) alone is enough for that. The directory of runs and the
 * summaries only move the cursor past INDEX records that would not match. A run that may match is
 * always entered through its own INDEX, so a cursor means the same with and without those hints.
 *
 * What no INDEX tells of is read whole: a log of an earlier format, and the blocks before an INDEX
 * that is lost. */
#include "compute/shard/core/admin/core_search_private.h"
#include "compute/shard/core/ops/loads/core_run.h"
#include "compute/shard/core/state/runs/hint.h"

#define SUMMARY_RECORDS_LIKE 128u /* a summary or a page costs a turn as much as so many records */

/* Returns false if the query's times or its bound exclude all of these blocks. */
static bool is_in_range(const struct search *search, const struct run *run)
{
    const struct search_query *query = &search->query;

    if (query->by == SEARCH_BY_PLACE)
        return true;
    if (query->is_backward && query->before.end != 0 && run->first >= query->before.end)
        return false;
    return run->to_ms != 0 && run->to_ms >= query->from_ms &&
           (query->to_ms == 0 || run->from_ms <= query->to_ms);
}

uint64_t core_search_chain_left_ms(const struct search *search)
{
    const struct shard_state *state = &search->core->state;
    const struct search_cursor *cursor = &search->cursor;
    uint64_t end = cursor->position < cursor->end ? cursor->end : u64_max(cursor->previous, 1) - 1;
    uint64_t left_ms = state->runs.is_on && end >= state->index.last ? state->index.to_ms : 0;

    for (uint32_t i = 0; i < state->runs.count && state->runs.runs[i].first < end; i++) {
        if (state->runs.runs[i].to_ms != UINT64_MAX)
            left_ms = u64_max(left_ms, state->runs.runs[i].to_ms);
    }
    return left_ms;
}

/* ---- the chain ------------------------------------------------------------------------------- */

/* Sets the cursor to the run that ends before `end`, or to its end if it has no match. */
static void run_enter(
    struct search *search, const struct record_index *index, uint64_t end, bool may_have)
{
    search->cursor = (struct search_cursor){ .position = may_have ? log_index_first(index) : end,
        .end = end,
        .previous = index->previous,
        .owner = index->owner };
    if (log_index_begins_epoch(index))
        core_search_owner_change(search, &index->owner);
}

/* Passes all blocks from `first` on. That block has an INDEX record, or is the log's first. */
static void pass_to(struct search *search, uint64_t first)
{
    search->cursor =
        (struct search_cursor){ .position = first, .end = first, .previous = first + 1 };
    search->turn_records++;
}

void core_search_chain_begin(struct search *search)
{
    const struct log_index *open = &search->core->state.index;
    bool may_have = false;

    for (uint32_t i = 0; i < search->term_count; i++)
        may_have |= log_index_open_may_have(open, search->terms[i]);
    run_enter(search, &(struct record_index){ .previous = open->last, .owner = open->owner },
        search_log_end(search->core), may_have);
}

static enum status index_step(struct search *search, uint64_t position)
{
    const struct raw_block *block;
    struct record record;
    bool may_have = false;
    enum status status = core_search_block(search, position, &block);

    search->work->op->head.wait.is_one_block = status == STATUS_AGAIN;
    TRY(status);
    search->effort.filter_count++;
    if (block == NULL || core_run_index(block, &record) != STATUS_OK) {
        uint64_t first = run_directory_bound_below(&search->core->state.runs, position);

        run_enter(search, &(struct record_index){ .previous = first + 1 }, position, true);
        return STATUS_OK;
    }
    /* Older runs may have higher times if the log's time was set back. But before format 18 there
     * are no summaries, so only this cutoff keeps a search in a long log short. */
    if (record.time_ms < search->query.from_ms && !search->core->state.runs.is_on) {
        search->cursor.previous = 0;
        return STATUS_OK;
    }
    for (uint32_t i = 0; i < search->term_count; i++)
        may_have |= log_index_may_have(record.index.filter, search->terms[i]);
    run_enter(search, &record.index, position, may_have);
    return STATUS_OK;
}

/* ---- summaries ------------------------------------------------------------------------------- */

static enum status summary_load(struct search *search, const struct run *entry)
{
    struct search_chain *chain = &search->chain;
    const struct raw_block *block;

    TRY(core_search_hint_block(search, entry->summary, &block));
    search->effort.filter_count++;
    search->turn_records += SUMMARY_RECORDS_LIKE;
    chain->position = entry->summary;
    chain->is_readable =
        block != NULL && core_run_summary(entry, block, &chain->summary) == STATUS_OK;
    chain->term_index = 0;
    memset(chain->may_have, 0, sizeof(chain->may_have));
    search->core->summary_use_count += chain->is_readable;
    return STATUS_OK;
}

/* Reads the page of the next term. Without that page, every run may have the term. */
static enum status page_load(struct search *search)
{
    struct search_chain *chain = &search->chain;
    const struct summary *summary = &chain->summary;
    uint32_t term = search->terms[chain->term_index];
    const struct raw_block *block;
    struct bytes page = BYTES_NONE;

    TRY(core_search_hint_block(search, summary->pages[summary_page_of(summary, term)], &block));
    search->effort.filter_count++;
    search->turn_records += SUMMARY_RECORDS_LIKE;
    chain->term_index++;
    if (block != NULL)
        page = hint_find(bytes_make(block->raw, block->raw_bytes), RECORD_SUMMARY_PAGE);
    if (summary_page_match(summary, page, term, chain->may_have) != STATUS_OK) {
        memset(chain->may_have, true, sizeof(chain->may_have));
        chain->term_index = search->term_count;
    }
    return STATUS_OK;
}

/* A story also tells each change of the owner. */
static bool is_wanted(const struct search *search, uint32_t run_index)
{
    const struct search_chain *chain = &search->chain;

    if (search->query.by == SEARCH_BY_PLACE && chain->summary.begins_epoch[run_index])
        return true;
    return chain->may_have[run_index] && is_in_range(search, &chain->summary.runs[run_index]);
}

static enum status summary_step(struct search *search, const struct run *entry, uint64_t position)
{
    const struct search_chain *chain = &search->chain;
    const struct run *runs = chain->summary.runs;

    if (chain->position != entry->summary)
        return summary_load(search, entry);
    if (!chain->is_readable)
        return index_step(search, position);
    if (chain->term_index < search->term_count)
        return page_load(search);
    uint32_t current = run_index_after(runs, chain->summary.run_count, position - 1);
    uint32_t oldest = current;

    if (is_wanted(search, current))
        return index_step(search, position);
    while (oldest > 0 && !is_wanted(search, oldest - 1))
        oldest--;
    pass_to(search, runs[oldest].first);
    return STATUS_OK;
}

enum status core_search_chain_step(struct search *search)
{
    uint64_t position = search->cursor.previous - 1;
    const struct run *entry = run_directory_find(&search->core->state.runs, position - 1);

    if (entry != NULL && !is_in_range(search, entry)) {
        pass_to(search, entry->first);
        return STATUS_OK;
    }
    if (entry != NULL && entry->summary != 0)
        return summary_step(search, entry, position);
    return index_step(search, position);
}
