/* Locates the blocks of full volumes, from a footer or from the blocks themselves. This is the
 * "fill" of journal_scan.h. */
#include "storage/journal/journal_scan.h"

#include <stdlib.h>

#include "base/assert.h"
#include "storage/core/catalog_format.h"
#include "storage/journal/journal_salvage.h"

/* What a footer says of one segment, as far as the table knows these blocks. `rows` are its rows,
 * `rows_at` their place in the footer. */
static void fill_run(struct journal_scan *scan, struct volume *volume,
    const struct journal_run *row, struct reader rows, uint32_t rows_at)
{
    struct segment *segment = segment_table_find(scan->table, row->segment);
    struct segment_run run = { .first = row->first, .volume = volume, .rows_at = rows_at };
    uint64_t bytes = 0;

    if (segment == NULL || row->first >= segment->tail_first ||
        row->first + row->count <= segment->first)
        return;
    uint32_t count = (uint32_t)u64_min(row->count, segment->tail_first - row->first);
    for (uint32_t i = 0; i < count; i++) {
        struct volume_row item;
        enum status status = journal_rows_block_decode(&rows, &item);

        ASSERT(status == STATUS_OK); /* the run's header was checked against what is there */
        bool is_last = run.first + run.count + 1 == segment->tail_first;
        if (is_last && segment->tail_chain != 0 && segment->tail_chain != item.chain)
            break; /* its chain is known: another life of that index */
        run.count++;
        run.chain = item.chain;
        bytes += item.bytes;
    }
    run.bytes = (uint32_t)u64_min(bytes, volume->bytes);
    if (run.count > 0 && segment_run_end(&run) > segment->first)
        segment_table_put(scan->table, segment, &run);
}

bool journal_fill_is_footer(const struct volume *volume, struct bytes bytes, struct reader *runs,
    struct journal_footer *footer)
{
    return journal_scan_begins_with(
               volume, bytes, volume->footer_position, JOURNAL_FOOTER, &runs->rest) &&
           journal_rows_footer_decode(runs, footer) == STATUS_OK;
}

bool journal_fill_footer(struct journal_scan *scan, struct volume *volume, struct bytes bytes)
{
    struct journal_footer footer;
    struct reader in;

    if (!journal_fill_is_footer(volume, bytes, &in, &footer))
        return false;
    for (uint32_t i = 0; i < footer.run_count; i++) {
        struct journal_run run;
        struct bytes rows;

        if (journal_rows_run_decode(&in, &run) != STATUS_OK ||
            reader_bytes(&in, (size_t)run.count * VOLUME_ROW_BYTES, &rows) != STATUS_OK)
            return false;
        fill_run(scan, volume, &run, (struct reader){ rows }, (uint32_t)(rows.base - bytes.base));
    }
    return true;
}

bool journal_fill_entry(struct journal_scan *scan, struct volume *volume)
{
    struct reader in = { volume->entry->runs };

    while (reader_left(&in) > 0) {
        struct catalog_run row;

        if (catalog_format_run_decode(&in, volume->footer_bytes, &row) != STATUS_OK)
            return false;
        struct segment *segment = segment_table_find(scan->table, row.segment);
        uint64_t end = row.first + row.count;
        if (segment == NULL || row.count == 0 || row.first >= segment->tail_first ||
            end <= segment->first)
            continue;
        /* The segment was cut within this run, and only the footer knows the single blocks. */
        if (end > segment->tail_first || (end == segment->tail_first && segment->tail_chain != 0 &&
                                             segment->tail_chain != row.chain))
            return false;
        segment_table_put(scan->table, segment,
            &(struct segment_run){ .first = row.first,
                .volume = volume,
                .count = row.count,
                .rows_at = row.rows_at,
                .chain = row.chain,
                .bytes = row.bytes });
    }
    return true;
}

typedef void (*scan_block_cb)(
    const struct block_header *header, const struct volume_row *row, void *context);

/* Every block of this life that can be read, in the order in which they were written. */
static void scan_blocks(
    struct volume *volume, struct bytes bytes, scan_block_cb on_block, void *context)
{
    struct reader entries = { bytes_after(bytes, JOURNAL_PAGE_BYTES) };
    struct journal_entry entry;
    bool has_gap = false; /* commits' headers and padding, at least */

    while (journal_salvage_entry(&entries, volume->seed, &entry, &has_gap)) {
        struct journal_blocks blocks = { &entry, false, entry.blocks, entry.first };
        struct block_header header;
        struct bytes block;

        while (entry.type == JOURNAL_APPEND && journal_salvage_block(&blocks, &header, &block)) {
            struct volume_row row = { (uint32_t)(block.base - bytes.base),
                (uint32_t)block.size_bytes, header.chain };

            on_block(&header, &row, context);
        }
    }
}

struct found_block {
    struct segment *segment;
    uint64_t index;
    uint32_t order;
    struct volume_row row;
};

struct found_blocks {
    struct segment_table *table;
    struct found_block *items;
    uint32_t count, capacity;
};

static void take_block(
    const struct block_header *header, const struct volume_row *row, void *context)
{
    struct found_blocks *found = (struct found_blocks *)context;
    struct segment *segment = segment_table_find(found->table, header->segment);

    if (segment == NULL || header->index < segment->first || header->index >= segment->tail_first)
        return;
    if (header->index + 1 == segment->tail_first && segment->tail_chain != 0 &&
        segment->tail_chain != header->chain)
        return; /* another life of that index */
    if (found->count == found->capacity) {
        found->capacity = found->capacity == 0 ? 1024 : found->capacity * 2;
        found->items = (struct found_block *)mem_realloc(
            found->table->mem, found->items, found->capacity * sizeof(struct found_block));
    }
    found->items[found->count] = (struct found_block){ segment, header->index, found->count, *row };
    found->count++;
}

static int by_place(const void *left, const void *right)
{
    const struct found_block *a = (const struct found_block *)left;
    const struct found_block *b = (const struct found_block *)right;
    int order = a->segment == b->segment
                    ? 0
                    : memcmp(&a->segment->key, &b->segment->key, sizeof(a->segment->key));

    if (order != 0)
        return order;
    if (a->index != b->index)
        return a->index < b->index ? -1 : 1;
    return a->order < b->order ? -1 : 1;
}

/* No footer: the rows are made again, and kept. */
void journal_fill_blocks(struct journal_scan *scan, struct volume *volume, struct bytes bytes)
{
    struct found_blocks found = { .table = scan->table };

    scan_blocks(volume, bytes, take_block, &found);
    if (found.count > 0)
        qsort(found.items, found.count, sizeof(struct found_block), by_place);
    for (uint32_t i = 0; i < found.count; i++) {
        const struct found_block *block = &found.items[i];
        const struct found_block *next = i + 1 < found.count ? block + 1 : NULL;

        if (next != NULL && next->segment == block->segment && next->index == block->index)
            continue; /* written again in the same volume */
        struct segment_run run = { .first = block->index,
            .volume = volume,
            .count = 1,
            .rows_at = volume_rows_add(volume, &block->row, 1),
            .chain = block->row.chain,
            .bytes = block->row.bytes };

        segment_table_put(scan->table, block->segment, &run);
    }
    mem_free(scan->table->mem, found.items);
}

struct found_rows {
    struct segment_table *table;
    struct volume *volume;
    uint64_t count; /* blocks that are still looked for */
};

static void take_row(const struct block_header *header, const struct volume_row *row, void *context)
{
    struct found_rows *found = (struct found_rows *)context;
    struct segment *segment = segment_table_find(found->table, header->segment);
    const struct segment_run *run =
        segment == NULL ? NULL : segment_runs_find(&segment->runs, header->index);

    if (run == NULL || run->volume != found->volume)
        return;
    uint32_t rows_at = segment_run_row_at(run, header->index);
    found->count -= volume_rows_get(found->volume, rows_at).position == 0;
    volume_rows_set(found->volume, rows_at, row);
}

void journal_fill_rows(struct segment_table *table, struct volume *volume, struct bytes bytes)
{
    struct found_rows found = { table, volume, 0 };
    const struct volume_row none = { 0 };

    volume_rows_drop(volume);
    for (struct segment *segment = table->segments; segment != NULL;
         segment = (struct segment *)segment->hh.next) {
        for (uint32_t i = 0; i < segment->runs.count; i++) {
            struct segment_run *run = &segment->runs.items[i];

            if (run->volume != volume)
                continue;
            found.count += run->count;
            run->rows_at = volume_rows_add(volume, &none, 1);
            for (uint32_t k = 1; k < run->count; k++)
                (void)volume_rows_add(volume, &none, 1);
        }
    }
    scan_blocks(volume, bytes, take_row, &found);
    volume->has_lost_rows = found.count > 0;
}
