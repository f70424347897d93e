/* Core. See core_summary.h. */
#include "compute/shard/core/admin/core_summary.h"

#include "base/assert.h"
#include "compute/shard/core/ops/loads/core_run.h"

/* A page has about this many lines of each filter. With fewer, the lines that two pages share would
 * cost too much. */
#define SLICE_LINES 8u

static_assert((CORE_SUMMARY_FILTER_BYTES + RECORD_FILTER_BYTES_MAX) / SUMMARY_PAGES_MAX +
                      SUMMARY_RUNS_MAX * (2 * SLICE_LINES + 4) * RECORD_FILTER_LINE_BYTES <=
                  RECORD_HINT_BYTES_MAX,
    "a page fits its record");

struct core_summary {
    struct mem *mem; /* borrowed */
    uint64_t next;   /* position of the next INDEX to take */
    uint64_t floor;  /* the runs below it are in another summary */
    size_t filter_bytes;
    uint32_t written_count; /* pages */
    struct summary summary; /* its runs are newest first until the first page is written */
    uint8_t *copies[SUMMARY_RUNS_MAX];      /* the memory of the filters */
    struct bytes filters[SUMMARY_RUNS_MAX]; /* in the order of the runs */
};

/* ---- which summary is due -------------------------------------------------------------------- */

/* Returns the end of the newest summary among the first `*count` entries, or 0. Lowers *count to
 * the index of the entry behind that summary. */
static uint64_t summary_below(const struct run_directory *directory, uint32_t *count)
{
    while (*count > 0 && directory->runs[*count - 1].summary == 0)
        --*count;
    return *count == 0 ? 0 : directory->runs[*count - 1].end;
}

/* Returns the position of the last INDEX of the summary that is due, or 0. New runs come first. */
static uint64_t due_end(const struct shard_core *core, uint64_t *floor)
{
    const struct run_directory *directory = &core->state.runs;
    uint32_t i = directory->count;

    *floor = summary_below(directory, &i);
    if (directory->count - i >= core->limits.summary_runs)
        return directory->runs[i + core->limits.summary_runs - 1].end;
    if (directory->count >= RUN_DIRECTORY_MAX / 2)
        return 0; /* a full directory would drop the oldest summary again */
    uint64_t end = i < directory->count ? directory->runs[i].first : core->state.index.last - 1;

    while (end <= u64_max(*floor, core->state.trim)) {
        if (i == 0)
            return 0;
        end = directory->runs[--i].first;
        *floor = summary_below(directory, &i);
    }
    return end;
}

struct core_summary *core_summary_create(const struct shard_core *core)
{
    uint64_t floor;

    if (!core->state.runs.is_on || core->state.index.last == 0)
        return NULL;
    uint64_t end = due_end(core, &floor);

    if (end == 0)
        return NULL;
    struct core_summary *work = (struct core_summary *)mem_alloc(core->mem, sizeof(*work));

    work->mem = core->mem;
    work->next = end;
    work->floor = floor;
    return work;
}

void core_summary_destroy(struct core_summary *work)
{
    for (uint32_t i = 0; i < work->summary.run_count; i++)
        mem_free(work->mem, work->copies[i]);
    mem_free(work->mem, work);
}

/* ---- reading --------------------------------------------------------------------------------- */

uint64_t core_summary_wanted(const struct core_summary *work, const struct shard_core *core)
{
    bool is_complete = work->next <= u64_max(work->floor, core->state.trim) ||
                       work->summary.run_count == core->limits.summary_runs ||
                       work->filter_bytes >= CORE_SUMMARY_FILTER_BYTES;

    return is_complete ? SHARD_NO_POSITION : work->next;
}

void core_summary_take(
    struct core_summary *work, const struct shard_core *core, const struct raw_block *block)
{
    const struct run *listed = run_directory_find(&core->state.runs, work->next - 1);
    struct run run = { .end = work->next, .to_ms = UINT64_MAX };
    uint32_t i = work->summary.run_count++;
    struct record record;

    ASSERT(i < SUMMARY_RUNS_MAX);
    if (block != NULL && core_run_index(block, &record) == STATUS_OK) {
        struct bytes filter = record.index.filter;

        run.first = u64_max(log_index_first(&record.index), work->floor);
        work->summary.begins_epoch[i] = log_index_begins_epoch(&record.index);
        if (filter.size_bytes > 0) {
            work->copies[i] = (uint8_t *)mem_realloc(work->mem, NULL, filter.size_bytes);
            memcpy(work->copies[i], filter.base, filter.size_bytes);
        }
        work->filters[i] = bytes_make(work->copies[i], filter.size_bytes);
        work->filter_bytes += filter.size_bytes;
    } else { /* the empty filter lets every search read these blocks */
        run.first = run_directory_bound_below(&core->state.runs, run.end);
    }
    if (listed != NULL && listed->summary == 0 && listed->first == run.first &&
        listed->end == run.end)
        run = *listed;
    work->summary.runs[i] = run;
    work->next = run.first;
}

/* ---- writing --------------------------------------------------------------------------------- */

static void runs_reverse(struct core_summary *work)
{
    struct summary *summary = &work->summary;

    for (uint32_t low = 0, high = summary->run_count - 1; low < high; low++, high--) {
        struct run run = summary->runs[low];
        struct bytes filter = work->filters[low];
        bool begins_epoch = summary->begins_epoch[low];

        summary->runs[low] = summary->runs[high];
        work->filters[low] = work->filters[high];
        summary->begins_epoch[low] = summary->begins_epoch[high];
        summary->runs[high] = run;
        work->filters[high] = filter;
        summary->begins_epoch[high] = begins_epoch;
    }
}

/* Short runs get thinner slices, so that tests reach summaries of several pages. */
static uint32_t page_count_of(const struct core_summary *work, const struct shard_core *core)
{
    uint64_t slice_lines =
        u64_max(SLICE_LINES * (uint64_t)core->limits.run_terms / LOG_INDEX_RUN_TERMS, 1);
    uint64_t page_bytes = slice_lines * RECORD_FILTER_LINE_BYTES * work->summary.run_count;

    return (uint32_t)u64_min(u64_max(work->filter_bytes / page_bytes, 1), SUMMARY_PAGES_MAX);
}

/* The block holds nothing else: a search loads no more than it needs, and loses no message with the
 * block. Frees `content`, and returns the block's position. */
static uint64_t write_alone(struct shard_core *core, enum record_type type, struct writer content)
{
    struct record record = { .type = type, .pages = writer_slice(&content) };

    shard_core_batch(core, 0); /* writes the records that are due before any other */
    shard_core_close(core);
    uint64_t position = shard_core_write(core, &record);

    shard_core_close(core);
    mem_free(core->mem, content.base);
    return position;
}

bool core_summary_write(struct core_summary *work, struct shard_core *core)
{
    struct summary *summary = &work->summary;

    if (summary->run_count == 0)
        return true; /* a trim has taken the runs */
    if (summary->page_count == 0) {
        runs_reverse(work);
        summary->page_count = page_count_of(work, core);
        if (BUG(core, summary_skips_match))
            work->filters[0] = work->filters[summary->run_count - 1];
    }
    if (work->written_count < summary->page_count) {
        summary->pages[work->written_count] = write_alone(core, RECORD_SUMMARY_PAGE,
            summary_page_encode(summary, work->filters, work->written_count, core->mem));
        work->written_count++;
        return false;
    }
    (void)write_alone(core, RECORD_SUMMARY, summary_encode(summary, core->mem));
    core->summary_count++;
    return true;
}
