/* See gather.h. Segments may be trimmed, cut or repaired between any two steps, so each step asks
 * the index again where a block lies. */
#include "storage/segments/gather.h"

#include "base/array.h"
#include "base/assert.h"
#include "storage/segments/segment_store_private.h"

#define UNIT_BYTES     KIB(64) /* a part of a span is read only if it has a live block */
#define READ_UNITS_MAX 4u      /* a longer read would delay the journal's writes */
#define UNITS_MAX      ((GATHER_SPAN_BYTES + BLOCK_BYTES_MAX) / UNIT_BYTES + 2)
#define PIECE_ITEMS    64u

/* The blocks of one run that have not been looked at yet. */
struct cursor {
    struct segment_id id;
    uint64_t index, end;
};

enum gather_state { PLANNING, READING, READY, WRITING, IDLE };

struct gather {
    struct segment_store *store;
    struct volume *volume;
    uint64_t piece_bytes;
    gather_cb on_event;
    enum gather_state state;
    struct cursor *cursors;
    uint32_t cursor_count, cursor_capacity;
    uint32_t at; /* the cursor that the next piece begins with */

    /* The span. Its blocks begin before `from` + GATHER_SPAN_BYTES, and end by `end`. */
    uint64_t from, end;
    uint8_t *span;
    uint64_t span_capacity;
    bool is_wanted[UNITS_MAX];
    uint32_t unit, read_count; /* of the read in flight */

    uint8_t *piece;
    uint64_t piece_capacity;
    struct journal_item items[PIECE_ITEMS];
    uint32_t pending_count;
    bool is_refused;

    struct segment_store_rows rows;
    struct volume_open open;
    struct env_req req;
};

static void step(struct gather *gather);

struct gather *gather_create(
    struct segment_store *store, struct volume *volume, uint64_t piece_bytes, gather_cb on_event)
{
    struct mem *mem = store->env->mem;
    struct gather *gather = (struct gather *)mem_alloc(mem, sizeof(*gather));

    ASSERT(volume->state == VOLUME_FULL);
    ASSERT(volume->pin_count > 0);
    gather->store = store;
    gather->volume = volume;
    gather->piece_bytes = piece_bytes;
    gather->on_event = on_event;
    gather->state = IDLE;
    for (const struct segment *segment = store->table.segments; segment != NULL;
        segment = (const struct segment *)segment->hh.next) {
        for (uint32_t i = 0; i < segment->runs.count; i++) {
            const struct segment_run *run = &segment->runs.items[i];

            if (run->volume != volume)
                continue;
            ARRAY_GROW(mem, gather->cursors, gather->cursor_count, gather->cursor_capacity, 16);
            gather->cursors[gather->cursor_count++] =
                (struct cursor){ segment->id, run->first, segment_run_end(run) };
        }
    }
    return gather;
}

void gather_destroy(struct gather *gather)
{
    struct mem *mem = gather->store->env->mem;

    ASSERT(gather->state == IDLE || gather->state == READY);
    mem_free(mem, gather->cursors);
    mem_free(mem, gather->span);
    mem_free(mem, gather->piece);
    mem_free(mem, gather);
}

bool gather_is_ready(const struct gather *gather)
{
    return gather->state == READY;
}

static void tell(struct gather *gather, enum gather_event event)
{
    ASSERT(gather->pending_count == 0);
    gather->state = event == GATHER_READY ? READY : IDLE;
    gather->on_event(gather->store, event);
}

/* Returns the cursor's segment, and narrows the cursor to blocks that are still part of the log. */
static struct segment *cursor_open(struct gather *gather, struct cursor *cursor)
{
    struct segment *segment = segment_table_find(&gather->store->table, cursor->id);

    if (segment == NULL || segment->is_deleted) {
        cursor->end = cursor->index;
        return NULL;
    }
    cursor->index = u64_max(cursor->index, segment->first);
    cursor->end = u64_min(cursor->end, segment_effective_length(segment));
    return segment;
}

/* Returns false if the cursor has no such block, or if the block does not lie in the volume. */
static bool find_row(const struct gather *gather, const struct segment *segment,
    const struct cursor *cursor, uint64_t index, struct volume_row *out)
{
    struct segment_place place;

    if (index >= cursor->end || segment_find(segment, index, &place) != STATUS_OK ||
        place.volume != gather->volume)
        return false;
    *out = place.row;
    return true;
}

static bool is_in_span(const struct gather *gather, struct volume_row row)
{
    return row.position >= gather->from && row.position < gather->from + GATHER_SPAN_BYTES &&
           row.bytes <= BLOCK_BYTES_MAX;
}

/* ---- reading a span -------------------------------------------------------------------------- */

/* Returns the position of the first block that is left, or UINT64_MAX. */
static uint64_t first_position(struct gather *gather)
{
    uint64_t lowest = UINT64_MAX;

    for (uint32_t i = 0; i < gather->cursor_count; i++) {
        struct cursor *cursor = &gather->cursors[i];
        const struct segment *segment = cursor_open(gather, cursor);
        struct volume_row row;

        if (find_row(gather, segment, cursor, cursor->index, &row) && row.bytes <= BLOCK_BYTES_MAX)
            lowest = u64_min(lowest, row.position);
        else
            cursor->end = cursor->index;
    }
    return lowest;
}

/* Returns false if no block is left. */
static bool plan_span(struct gather *gather)
{
    struct mem *mem = gather->store->env->mem;
    uint64_t lowest = first_position(gather);

    if (lowest == UINT64_MAX)
        return false;
    gather->from = gather->end = lowest - lowest % JOURNAL_PAGE_BYTES;
    gather->at = gather->unit = 0;
    memset(gather->is_wanted, 0, sizeof(gather->is_wanted));
    for (uint32_t i = 0; i < gather->cursor_count; i++) {
        struct cursor *cursor = &gather->cursors[i];
        const struct segment *segment = cursor_open(gather, cursor);
        struct volume_row row;

        for (uint64_t index = cursor->index;
            find_row(gather, segment, cursor, index, &row) && is_in_span(gather, row); index++) {
            uint64_t at = row.position - gather->from;

            for (uint64_t unit = at / UNIT_BYTES; unit * UNIT_BYTES < at + row.bytes; unit++)
                gather->is_wanted[unit] = true;
            gather->end = u64_max(gather->end, (uint64_t)row.position + row.bytes);
        }
    }
    gather->end = u64_align_up(gather->end, JOURNAL_PAGE_BYTES);
    if (gather->end - gather->from > gather->span_capacity) {
        gather->span_capacity = gather->end - gather->from;
        mem_free(mem, gather->span);
        gather->span =
            (uint8_t *)mem_alloc_aligned_raw(mem, gather->span_capacity, JOURNAL_PAGE_BYTES);
    }
    return true;
}

static uint64_t read_bytes_of(const struct gather *gather)
{
    return u64_min((uint64_t)gather->read_count * UNIT_BYTES,
        gather->end - gather->from - (uint64_t)gather->unit * UNIT_BYTES);
}

static void on_read(struct env_req *req)
{
    struct gather *gather = CONTAINER_OF(req, struct gather, req);

    gather->store->reading_count--;
    if (req->status != STATUS_OK) /* its blocks then fail their checksums */
        memset(gather->span + (uint64_t)gather->unit * UNIT_BYTES, 0, read_bytes_of(gather));
    gather->unit += gather->read_count;
    step(gather);
}

static void on_opened(struct volume_open *open)
{
    struct gather *gather = CONTAINER_OF(open, struct gather, open);

    gather->store->reading_count--;
    if (open->status == STATUS_OK)
        step(gather);
    else
        tell(gather, GATHER_DONE);
}

/* Begins the next read of the span. Returns false if all of it has been read. */
static bool read_next(struct gather *gather)
{
    struct segment_store *store = gather->store;

    while (gather->unit < UNITS_MAX && !gather->is_wanted[gather->unit])
        gather->unit++;
    if (gather->unit == UNITS_MAX)
        return false;
    store->reading_count++;
    gather->open = (struct volume_open){ .volume = gather->volume, .done = on_opened };
    if (!volumes_file_open(&gather->open))
        return true;
    gather->read_count = 1;
    while (gather->read_count < READ_UNITS_MAX && gather->unit + gather->read_count < UNITS_MAX &&
           gather->is_wanted[gather->unit + gather->read_count])
        gather->read_count++;
    uint64_t at = (uint64_t)gather->unit * UNIT_BYTES;
    store->stats.compaction_read_bytes += read_bytes_of(gather);
    env_file_read(store->env, &gather->req, gather->volume->file, gather->span + at,
        read_bytes_of(gather), gather->from + at, on_read);
    return true;
}

/* ---- writing pieces -------------------------------------------------------------------------- */

static void on_written(struct journal_item *item)
{
    struct gather *gather = (struct gather *)item->context;

    ASSERT(gather->pending_count > 0);
    gather->is_refused |= item->status != STATUS_OK;
    if (item->status == STATUS_OK && item->position != 0)
        gather->store->stats.compaction_moved_bytes += item->blocks.size_bytes;
    if (--gather->pending_count > 0)
        return;
    if (gather->is_refused)
        tell(gather, GATHER_STOPPED);
    else
        tell(gather, gather->at < gather->cursor_count ? GATHER_READY : GATHER_SPAN);
}

/* The block's bytes, if they were read and are what the index expects. Otherwise NULL. */
static const uint8_t *verified(const struct gather *gather, const struct segment *segment,
    uint64_t index, struct volume_row row)
{
    uint64_t at = row.position - gather->from;

    if ((uint64_t)row.position + row.bytes > gather->end)
        return NULL;
    for (uint64_t unit = at / UNIT_BYTES; unit * UNIT_BYTES < at + row.bytes; unit++) {
        if (!gather->is_wanted[unit])
            return NULL;
    }
    return segment_store_read_is_block(segment, index, &row, gather->span + at) ? gather->span + at
                                                                                : NULL;
}

/* Adds the cursor's next blocks to the piece. *used is the size of the piece's blocks, and *cost
 * its size in the journal. Returns false if the piece is full. */
static bool take_blocks(
    struct gather *gather, struct cursor *cursor, uint64_t *used, uint64_t *cost)
{
    struct segment *segment = cursor_open(gather, cursor);
    struct journal_item item = { .type = JOURNAL_ITEM_MOVE,
        .segment = segment,
        .first = cursor->index,
        .done = on_written,
        .context = gather };
    uint64_t first_byte = *used;
    struct volume_row row;
    bool has_space = true;

    while (find_row(gather, segment, cursor, cursor->index, &row) && is_in_span(gather, row)) {
        has_space = *used == 0 || *cost + row.bytes + JOURNAL_APPEND_BYTES <= gather->piece_bytes;
        if (!has_space)
            break;
        const uint8_t *block = verified(gather, segment, cursor->index, row);
        if (block == NULL) {
            cursor->end = cursor->index;
            break;
        }
        if (*used == 0 && u64_max(row.bytes, gather->piece_bytes) > gather->piece_capacity) {
            gather->piece_capacity = u64_max(row.bytes, gather->piece_bytes);
            gather->piece = (uint8_t *)mem_realloc(
                gather->store->env->mem, gather->piece, gather->piece_capacity);
        }
        memcpy(gather->piece + *used, block, row.bytes);
        *used += row.bytes;
        *cost += row.bytes + JOURNAL_APPEND_BYTES;
        item.count++;
        cursor->index++;
    }
    if (item.count > 0) {
        item.blocks = bytes_make(gather->piece + first_byte, *used - first_byte);
        gather->items[gather->pending_count++] = item;
    }
    return has_space;
}

static void write_piece(struct gather *gather)
{
    uint64_t used = 0, cost = 0;

    while (gather->at < gather->cursor_count && gather->pending_count < PIECE_ITEMS &&
           take_blocks(gather, &gather->cursors[gather->at], &used, &cost))
        gather->at++;
    for (uint32_t i = 0; i < gather->pending_count; i++)
        journal_submit(&gather->store->journal, &gather->items[i]);
    if (gather->pending_count == 0)
        tell(gather, GATHER_SPAN);
}

/* ---- steps ----------------------------------------------------------------------------------- */

static void on_rows(struct segment_store_rows *rows)
{
    struct gather *gather = CONTAINER_OF(rows, struct gather, rows);

    if (rows->status == STATUS_OK && volume_has_rows(gather->volume))
        step(gather);
    else
        tell(gather, GATHER_DONE);
}

static void step(struct gather *gather)
{
    if (!segment_store_can_write(gather->store)) {
        tell(gather, GATHER_STOPPED);
        return;
    }
    if (gather->state != READING && !volume_has_rows(gather->volume)) {
        gather->rows = (struct segment_store_rows){ .volume = gather->volume, .done = on_rows };
        segment_store_rows_load(gather->store, &gather->rows);
        return;
    }
    if (gather->state != READING)
        volume_rows_touch(gather->volume);
    if (gather->state == WRITING) {
        write_piece(gather);
        return;
    }
    if (gather->state == PLANNING && !plan_span(gather)) {
        tell(gather, GATHER_DONE);
        return;
    }
    gather->state = READING;
    if (!read_next(gather))
        tell(gather, GATHER_READY);
}

void gather_read(struct gather *gather)
{
    ASSERT(gather->state == IDLE);
    gather->state = PLANNING;
    step(gather);
}

void gather_write(struct gather *gather)
{
    ASSERT(gather->state == READY);
    gather->state = WRITING;
    step(gather);
}
