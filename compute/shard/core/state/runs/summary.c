/* Core. See summary.h. */
#include "compute/shard/core/state/runs/summary.h"

#include "compute/shard/core/state/log_index.h"
#include "compute/shard/core/state/runs/hint.h"

#define VARINT_BYTES ((size_t)10)
#define LINE_BYTES   ((size_t)RECORD_FILTER_LINE_BYTES)
#define LINES_MAX    (RECORD_FILTER_BYTES_MAX / RECORD_FILTER_LINE_BYTES)
#define PAGE_HEAD    4u /* numbers */

static uint64_t end_of(const struct summary *summary)
{
    return summary->runs[summary->run_count - 1].end;
}

/* ---- the SUMMARY record ---------------------------------------------------------------------- */

struct writer summary_encode(const struct summary *summary, struct mem *mem)
{
    struct writer out = hint_begin(mem, (2 + summary->page_count) * VARINT_BYTES +
                                            (size_t)summary->run_count * (RUN_BYTES_MAX + 1));

    writer_varint(&out, summary->run_count);
    for (uint32_t i = 0; i < summary->run_count; i++) {
        run_encode(&out, &summary->runs[i], i == 0 ? 0 : summary->runs[i - 1].end);
        writer_u8(&out, summary->begins_epoch[i]);
    }
    writer_varint(&out, summary->page_count);
    for (uint32_t i = 0; i < summary->page_count; i++)
        writer_varint(&out, summary->pages[i] - (i == 0 ? end_of(summary) : summary->pages[i - 1]));
    return hint_end(out);
}

static enum status count_decode(struct reader *in, uint32_t count_max, uint32_t *out)
{
    uint64_t count;

    TRY(reader_varint(in, &count));
    if (count == 0 || count > count_max)
        return STATUS_INVALID;
    *out = (uint32_t)count;
    return STATUS_OK;
}

enum status summary_decode(struct bytes content, uint64_t position, struct summary *out)
{
    struct reader in;
    uint64_t at = 0, step;
    uint8_t begins_epoch;

    TRY(hint_open(content, &in));
    TRY(count_decode(&in, SUMMARY_RUNS_MAX, &out->run_count));
    for (uint32_t i = 0; i < out->run_count; i++) {
        struct run *run = &out->runs[i];

        TRY(run_decode(&in, at, run));
        TRY(reader_u8(&in, &begins_epoch));
        if ((i > 0 && run->first != at) || run->end >= position || run->summary != 0)
            return STATUS_INVALID;
        out->begins_epoch[i] = begins_epoch != 0;
        at = run->end;
    }
    TRY(count_decode(&in, SUMMARY_PAGES_MAX, &out->page_count));
    for (uint32_t i = 0; i < out->page_count; i++) {
        TRY(reader_varint(&in, &step));
        if (step == 0 || step >= position - at)
            return STATUS_INVALID;
        at += step;
        out->pages[i] = at;
    }
    return reader_left(&in) == 0 ? STATUS_OK : STATUS_INVALID;
}

struct run summary_entry(const struct summary *summary, uint64_t position)
{
    struct run entry = {
        .first = summary->runs[0].first, .end = end_of(summary), .summary = position
    };

    for (uint32_t i = 0; i < summary->run_count; i++) {
        const struct run *run = &summary->runs[i];

        if (run->to_ms == 0)
            continue;
        entry.from_ms = entry.to_ms == 0 ? run->from_ms : u64_min(entry.from_ms, run->from_ms);
        entry.to_ms = u64_max(entry.to_ms, run->to_ms);
    }
    return entry;
}

void summary_fold(struct run_directory *directory, struct mem *mem, struct bytes content,
    uint64_t position, uint64_t trim)
{
    struct summary summary;

    if (summary_decode(content, position, &summary) != STATUS_OK || end_of(&summary) <= trim)
        return;
    struct run entry = summary_entry(&summary, position);

    run_directory_put(directory, mem, &entry);
}

/* ---- pages ----------------------------------------------------------------------------------- */

uint32_t summary_page_of(const struct summary *summary, uint32_t term)
{
    return (uint32_t)((uint64_t)term * summary->page_count >> 32);
}

static uint64_t first_term_of(const struct summary *summary, uint32_t page_index)
{
    return (((uint64_t)page_index << 32) + summary->page_count - 1) / summary->page_count;
}

/* The lines of a filter that a page has. A line at the border of two pages is in both. */
struct slice {
    uint32_t first, count;
};

static struct slice slice_of(const struct summary *summary, uint32_t page_index, size_t line_count)
{
    uint32_t first_term = (uint32_t)first_term_of(summary, page_index);
    uint32_t last_term = (uint32_t)(first_term_of(summary, page_index + 1) - 1);
    uint32_t first = log_index_line_of(line_count, first_term);

    if (line_count == 0)
        return (struct slice){ 0 };
    return (struct slice){ first, log_index_line_of(line_count, last_term) - first + 1 };
}

struct writer summary_page_encode(const struct summary *summary, const struct bytes *filters,
    uint32_t page_index, struct mem *mem)
{
    size_t size_bytes = (PAGE_HEAD + summary->run_count) * VARINT_BYTES;

    for (uint32_t i = 0; i < summary->run_count; i++)
        size_bytes +=
            slice_of(summary, page_index, filters[i].size_bytes / LINE_BYTES).count * LINE_BYTES;
    struct writer out = hint_begin(mem, size_bytes);

    writer_varint(&out, summary->runs[0].first);
    writer_varint(&out, end_of(summary));
    writer_varint(&out, page_index);
    writer_varint(&out, summary->page_count);
    for (uint32_t i = 0; i < summary->run_count; i++) {
        struct slice slice = slice_of(summary, page_index, filters[i].size_bytes / LINE_BYTES);

        writer_varint(&out, filters[i].size_bytes / LINE_BYTES);
        if (slice.count > 0)
            writer_copy(&out, filters[i].base + slice.first * LINE_BYTES, slice.count * LINE_BYTES);
    }
    return hint_end(out);
}

enum status summary_page_match(const struct summary *summary, struct bytes content, uint32_t term,
    bool may_have[SUMMARY_RUNS_MAX])
{
    uint32_t page_index = summary_page_of(summary, term);
    const uint64_t head[PAGE_HEAD] = { summary->runs[0].first, end_of(summary), page_index,
        summary->page_count };
    struct reader in;
    struct bytes lines;
    uint64_t number;

    TRY(hint_open(content, &in));
    for (uint32_t i = 0; i < PAGE_HEAD; i++) {
        TRY(reader_varint(&in, &number));
        if (number != head[i])
            return STATUS_INVALID;
    }
    for (uint32_t i = 0; i < summary->run_count; i++) {
        TRY(reader_varint(&in, &number));
        if (number > LINES_MAX)
            return STATUS_INVALID;
        struct slice slice = slice_of(summary, page_index, number);

        TRY(reader_bytes(&in, slice.count * LINE_BYTES, &lines));
        if (number > 0) /* a single line is a filter too */
            lines = bytes_make(
                lines.base + (log_index_line_of(number, term) - slice.first) * LINE_BYTES,
                LINE_BYTES);
        may_have[i] |= log_index_may_have(lines, term);
    }
    return reader_left(&in) == 0 ? STATUS_OK : STATUS_INVALID;
}
