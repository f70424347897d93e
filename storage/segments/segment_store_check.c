/* See segment_store_check.h. There is a cursor for each run of blocks in the volume. A step reads a
 * window from the first block that one of them stands at, and moves them all through it. Between
 * steps anything may be trimmed or moved, so a cursor has no pointers.
 *
 * No volume knows its runs. So all segments are cut once into *stretches*, in which the volumes'
 * generations do not fall: one for a segment, unless blocks of it were moved. A heap gives the
 * stretches that have blocks in the next volume. The last volume is left out of that, since blocks
 * still move into it: it costs one more walk over all runs.
 *
 * Before the first volume come the blocks that lie nowhere. */
#include "storage/segments/segment_store_check.h"

#include "base/assert.h"
#include "base/list.h"
#include "storage/segments/segment_store_private.h"

#define WINDOW_BYTES KIB(256)

struct segment_store_cursor {
    struct segment_id id;
    uint64_t index, end;
};

struct stretch {
    struct heap_node node;
    struct segment_store_cursor rest;
};

static void drop_cursors(struct segment_store_check *op, struct mem *mem)
{
    mem_free(mem, op->cursors);
    op->cursors = NULL;
    op->cursor_count = 0;
    op->alone_until = 0;
}

static struct stretch *take_stretch(struct segment_store_check *op)
{
    struct heap_node *node = heap_first(&op->stretches);

    heap_remove(&op->stretches, node);
    return CONTAINER_OF(node, struct stretch, node);
}

void segment_store_check_reset(struct segment_store_check *op, struct mem *mem)
{
    drop_cursors(op, mem);
    if (!op->is_planned)
        return;
    while (op->stretches.count > 0)
        mem_free(mem, take_stretch(op));
    heap_deinit(&op->stretches);
    op->is_planned = false;
}

static void check_next_volume(struct segment_store_check *op)
{
    drop_cursors(op, op->store->env->mem);
    op->generation++;
}

static void check_finish(struct segment_store_check *op, enum status status)
{
    ASSERT(op->store->reading_count > 0);
    op->store->reading_count--;
    op->status = status;
    op->done(op);
}

static void check_on_deferred(struct env_req *req)
{
    struct segment_store_check *op = CONTAINER_OF(req, struct segment_store_check, req);

    check_finish(op, op->status);
}

static void check_defer(struct segment_store_check *op, enum status status)
{
    op->status = status;
    env_defer(op->store->env, &op->req, check_on_deferred);
}

/* ---- cursors --------------------------------------------------------------------------------- */

static void add_cursor(struct segment_store_check *op, struct segment_store_cursor cursor)
{
    if ((op->cursor_count & (op->cursor_count - 1)) == 0) /* it doubles */
        op->cursors = (struct segment_store_cursor *)mem_realloc(
            op->store->env->mem, op->cursors, (2 * (size_t)op->cursor_count + 1) * sizeof(cursor));
    op->cursors[op->cursor_count++] = cursor;
}

/* `volume` NULL: one for each segment with a bad block. */
static void list_cursors(struct segment_store_check *op, const struct volume *volume)
{
    for (const struct segment *segment = op->store->table.segments; segment != NULL;
        segment = (const struct segment *)segment->hh.next) {
        if (volume == NULL && segment->has_bad)
            add_cursor(op, (struct segment_store_cursor){ segment->id, 0, segment->durable });
        if (volume == NULL)
            continue;
        if (segment->tail_volume == volume)
            add_cursor(op, (struct segment_store_cursor){
                               segment->id, segment->tail_first, segment->durable });
        op->looked_count += segment->runs.count;
        for (uint32_t i = 0; i < segment->runs.count; i++) {
            const struct segment_run *run = &segment->runs.items[i];

            if (run->volume == volume)
                add_cursor(op,
                    (struct segment_store_cursor){ segment->id, run->first, segment_run_end(run) });
        }
    }
}

static bool holds_blocks(const struct volume *volume)
{
    return (volume->state == VOLUME_FULL || volume->state == VOLUME_CURRENT) &&
           volume->live_count > 0;
}

/* Moves `rest` to its next blocks in a volume that is still to come, but not the last one. Returns
 * that volume, and the end of its blocks; NULL: there are none. */
static const struct volume *next_piece(struct segment_store_check *op,
    const struct segment *segment, struct segment_store_cursor *rest, uint64_t *end)
{
    for (;; rest->index = *end) {
        const struct segment_run *run = segment_runs_from(&segment->runs, rest->index);
        const struct volume *volume = run != NULL ? run->volume : segment->tail_volume;

        op->looked_count++;
        rest->index = u64_max(rest->index, run != NULL ? run->first : segment->tail_first);
        *end = u64_min(rest->end, run != NULL ? segment_run_end(run) : segment->durable);
        if (rest->index >= *end || volume == NULL)
            return NULL;
        if (volume->generation >= op->generation && volume->generation < op->last_generation)
            return volume;
    }
}

static void plan_segment(struct segment_store_check *op, const struct segment *segment)
{
    struct segment_store_cursor rest = { segment->id, 0, segment->durable };
    struct stretch *stretch = NULL;
    const struct volume *volume;
    uint64_t generation = 0, end;

    while ((volume = next_piece(op, segment, &rest, &end)) != NULL) {
        if (stretch == NULL || volume->generation < generation) {
            stretch = (struct stretch *)mem_alloc(op->store->env->mem, sizeof(*stretch));
            stretch->rest = rest;
            stretch->node.key = volume->generation;
            heap_insert(&op->stretches, &stretch->node);
        }
        generation = volume->generation;
        stretch->rest.end = rest.index = end;
    }
}

static void plan(struct segment_store_check *op)
{
    heap_init(&op->stretches, op->store->env->mem);
    op->is_planned = true;
    for (const struct segment *segment = op->store->table.segments; segment != NULL;
        segment = (const struct segment *)segment->hh.next)
        plan_segment(op, segment);
}

/* Cursors for its blocks in the volume of `generation`. The rest waits for its turn. */
static void list_stretch(struct segment_store_check *op, struct stretch *stretch)
{
    struct segment_store_cursor *rest = &stretch->rest;
    const struct segment *segment = segment_table_find(&op->store->table, rest->id);
    const struct volume *volume;
    uint64_t end;

    while (segment != NULL && (volume = next_piece(op, segment, rest, &end)) != NULL) {
        if (volume->generation > op->generation) {
            stretch->node.key = volume->generation;
            heap_insert(&op->stretches, &stretch->node);
            return;
        }
        op->number = volume->number;
        add_cursor(op, (struct segment_store_cursor){ rest->id, rest->index, end });
        rest->index = end;
    }
    mem_free(op->store->env->mem, stretch);
}

/* False: it holds nothing any more. */
static bool check_begin_last(struct segment_store_check *op)
{
    const struct volume *volume;

    segment_store_check_reset(op, op->store->env->mem);
    DL_FOREACH(op->store->volumes.set.list, volume)
    {
        if (holds_blocks(volume) && volume->generation == op->last_generation)
            break;
    }
    if (volume == NULL)
        return false;
    op->generation = volume->generation;
    op->number = volume->number;
    list_cursors(op, volume);
    return true;
}

/* False: there is no further one. */
static bool check_begin_volume(struct segment_store_check *op)
{
    if (op->generation == 0) {
        list_cursors(op, NULL);
        return true;
    }
    if (op->generation > op->last_generation)
        return false;
    if (!op->is_planned)
        plan(op);
    while (op->stretches.count > 0) {
        uint64_t generation = heap_first(&op->stretches)->key;

        if (op->cursor_count > 0 && generation > op->generation)
            break;
        op->generation = generation;
        list_stretch(op, take_stretch(op));
    }
    return op->cursor_count > 0 || check_begin_last(op);
}

/* The cursor's next block that still counts and lies in the volume. END: none; AGAIN: the volume's
 * rows have to be loaded. */
static enum status cursor_place(struct segment_store_check *op, struct segment_store_cursor *cursor,
    const struct segment *segment, struct segment_place *out)
{
    if (segment == NULL || segment->is_deleted)
        return STATUS_END;
    cursor->index = u64_max(cursor->index, segment->first);
    for (; cursor->index < u64_min(cursor->end, segment_effective_length(segment));
        cursor->index++) {
        *out = (struct segment_place){ 0 };
        enum status status = segment_find(segment, cursor->index, out);

        if (out->volume == op->volume)
            return status;
    }
    return STATUS_END;
}

static enum status check_suspect(
    struct segment_store_check *op, struct segment_store_cursor *cursor)
{
    op->segment = cursor->id;
    op->index = cursor->index++;
    return STATUS_CORRUPT;
}

static enum status check_known(struct segment_store_check *op)
{
    for (; op->cursor_count > 0; op->cursor_count--) {
        struct segment_store_cursor *cursor = &op->cursors[op->cursor_count - 1];
        const struct segment *segment = segment_table_find(&op->store->table, cursor->id);

        if (segment == NULL || segment->is_deleted)
            continue;
        while ((cursor->index = segment_first_bad(segment, cursor->index)) != SEGMENT_NOT_CORRUPT) {
            struct segment_place place = { 0 };

            if (segment_find(segment, cursor->index, &place) == STATUS_CORRUPT &&
                place.volume == NULL)
                return check_suspect(op, cursor);
            cursor->index++; /* it has its turn with its volume */
        }
    }
    check_next_volume(op);
    return STATUS_OK;
}

/* ---- a window -------------------------------------------------------------------------------- */

/* `is_given`: else the disk did not give the window. Then its blocks are read one by one. */
static enum status check_window(struct segment_store_check *op, bool is_given)
{
    for (uint32_t i = 0; i < op->cursor_count; i++) {
        struct segment_store_cursor *cursor = &op->cursors[i];
        const struct segment *segment = segment_table_find(&op->store->table, cursor->id);
        struct segment_place place;

        while (cursor_place(op, cursor, segment, &place) == STATUS_OK &&
               place.row.position >= op->position &&
               place.row.position - op->position + place.row.bytes <= op->read_bytes) {
            uint64_t at = place.row.position - op->position;

            op->checked_bytes += place.row.bytes;
            if (!is_given ||
                !segment_store_read_is_block(segment, cursor->index, &place.row, op->buffer + at))
                return check_suspect(op, cursor);
            cursor->index++;
        }
    }
    return STATUS_OK;
}

static void check_on_read(struct env_req *req)
{
    struct segment_store_check *op = CONTAINER_OF(req, struct segment_store_check, req);
    bool is_given = req->status == STATUS_OK && req->result == op->read_bytes;
    enum status status = STATUS_OK;

    if (is_given || op->position < op->alone_until)
        status = check_window(op, is_given);
    else
        op->alone_until = op->position + op->read_bytes;
    mem_free(op->store->env->mem, op->buffer);
    volume_unpin(op->volume);
    check_finish(op, status);
}

static void check_on_opened(struct volume_open *open)
{
    struct segment_store_check *op = CONTAINER_OF(open, struct segment_store_check, open);

    if (open->status == STATUS_OK) {
        op->buffer = (uint8_t *)mem_alloc_aligned_raw(
            op->store->env->mem, op->read_bytes, JOURNAL_PAGE_BYTES);
        env_file_read(op->store->env, &op->req, op->volume->file, op->buffer, op->read_bytes,
            op->position, check_on_read);
        return;
    }
    volume_unpin(op->volume);
    check_finish(op, open->status == STATUS_OVERLOAD ? STATUS_AGAIN : check_window(op, false));
}

static void check_on_rows(struct segment_store_rows *rows)
{
    struct segment_store_check *op = CONTAINER_OF(rows, struct segment_store_check, rows);

    op->read_bytes = rows->read_bytes;
    if (rows->status == STATUS_OK || rows->status == STATUS_OVERLOAD) {
        check_finish(op, rows->status == STATUS_OK ? STATUS_OK : STATUS_AGAIN);
        return;
    }
    for (uint32_t i = 0; i < op->cursor_count; i++)
        op->unread_count += op->cursors[i].end - u64_min(op->cursors[i].end, op->cursors[i].index);
    check_next_volume(op);
    check_finish(op, STATUS_IO);
}

static void check_read(struct segment_store_check *op, const struct volume_row *first)
{
    const struct journal *journal = &op->store->journal;
    uint64_t written_bytes = op->volume == journal->current ? journal->position : op->volume->bytes;
    uint64_t end = u64_align_up((uint64_t)first->position + first->bytes, JOURNAL_PAGE_BYTES);

    op->position = first->position - first->position % JOURNAL_PAGE_BYTES;
    if (op->position >= op->alone_until)
        end = u64_max(end, u64_min(op->position + WINDOW_BYTES, written_bytes));
    op->read_bytes = end - op->position;
    volume_pin(op->volume);
    op->open = (struct volume_open){ .volume = op->volume, .done = check_on_opened };
    if (volumes_file_open(&op->open))
        check_on_opened(&op->open);
}

static void check_volume(struct segment_store_check *op)
{
    struct volume_row first = { .position = UINT32_MAX };

    op->volume = volumes_find(&op->store->volumes, op->number, op->generation);
    for (uint32_t i = op->volume == NULL ? 0 : op->cursor_count; i-- > 0;) {
        struct segment_store_cursor *cursor = &op->cursors[i];
        struct segment_place place;
        enum status status =
            cursor_place(op, cursor, segment_table_find(&op->store->table, cursor->id), &place);

        if (status == STATUS_AGAIN) {
            op->rows = (struct segment_store_rows){ .volume = op->volume, .done = check_on_rows };
            segment_store_rows_load(op->store, &op->rows);
            return;
        }
        if (status == STATUS_CORRUPT) {
            check_defer(op, check_suspect(op, cursor));
            return;
        }
        if (status == STATUS_END)
            *cursor = op->cursors[--op->cursor_count];
        else if (place.row.position < first.position)
            first = place.row;
    }
    if (first.position != UINT32_MAX) {
        check_read(op, &first);
        return;
    }
    check_next_volume(op);
    check_defer(op, STATUS_OK);
}

void segment_store_check_step(struct segment_store *store, struct segment_store_check *op)
{
    op->store = store;
    op->read_bytes = op->checked_bytes = op->unread_count = 0;
    store->reading_count++;
    if (store->state != SEGMENT_STORE_SERVING)
        check_defer(op, STATUS_AGAIN);
    else if (op->cursor_count == 0 && !check_begin_volume(op))
        check_defer(op, STATUS_END);
    else if (op->generation == 0)
        check_defer(op, check_known(op));
    else
        check_volume(op);
}

uint64_t segment_store_check_bytes(const struct segment_store *store)
{
    const struct volume *volume;
    uint64_t size_bytes = 0;

    DL_FOREACH(store->volumes.set.list, volume)
    {
        size_bytes += holds_blocks(volume) ? volume->live_bytes : 0;
    }
    return size_bytes;
}
