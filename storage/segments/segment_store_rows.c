/* Loads the rows of a volume: its footer, one read, proven by its crc. If that is rotten or cannot
 * be read, the whole volume is: each block says of itself what it is, and the rows that come of it
 * are kept.
 *
 *   FOOTER -> WHOLE <-> DISK
 *                        +--> AGAIN -> (IO: perhaps a minute later)
 *
 * A disk that gives nothing for a while has lost nothing. So a page is lost only if it is missed
 * twice and the disk gave another one in between: no single pause does that, however long. Where
 * much is missed a part of the disk may be away, and only what was missed a minute ago, too, is
 * lost. */
#include "base/assert.h"
#include "storage/segments/segment_store_private.h"

#define SCAN_READ_BYTES MIB(1)
#define LOST_BYTES_MAX  MIB(1) /* at once; or a quarter */
#define MISSED_AGAIN_NS 60000000000u

static void rows_on_io(struct env_req *req);

static void rows_finish(struct segment_store_rows *op, enum status status)
{
    struct segment_store *store = op->store;

    mem_free(store->env->mem, op->buffer);
    mem_free(store->env->mem, op->missed);
    op->buffer = op->missed = NULL;
    store->is_scanning = store->is_scanning && op->step == SEGMENT_STORE_ROWS_FOOTER;
    ASSERT(store->reading_count > 0);
    store->reading_count--;
    volume_unpin(op->volume);
    op->status = status;
    op->done(op);
}

static void rows_read(struct segment_store_rows *op)
{
    uint64_t from = op->step == SEGMENT_STORE_ROWS_FOOTER ? op->volume->footer_position : 0;
    uint64_t size_bytes = u64_min(op->size_bytes - op->read_bytes, op->step_bytes);

    env_file_read(op->store->env, &op->req, op->volume->file, op->buffer + op->read_bytes,
        size_bytes, from + op->read_bytes, rows_on_io);
}

static void rows_begin(struct segment_store_rows *op, uint64_t size_bytes, uint64_t step_bytes)
{
    struct mem *mem = op->store->env->mem;
    uint64_t other_bytes = op->step == SEGMENT_STORE_ROWS_FOOTER ? 0 : JOURNAL_PAGE_BYTES;

    mem_free(mem, op->buffer);
    op->buffer =
        (uint8_t *)mem_alloc_aligned_raw(mem, size_bytes + other_bytes, JOURNAL_PAGE_BYTES);
    op->size_bytes = size_bytes;
    op->step_bytes = step_bytes;
    op->read_bytes = 0;
    rows_read(op);
}

static void rows_scan(struct segment_store_rows *op)
{
    struct segment_store *store = op->store;
    struct volume *volume = op->volume;

    if (volume->missed != NULL && env_now_ns(store->env) - volume->missed_at_ns < MISSED_AGAIN_NS) {
        rows_finish(op, STATUS_IO);
        return;
    }
    if (store->is_scanning) {
        rows_finish(op, STATUS_OVERLOAD);
        return;
    }
    LOG_EVENT(store->env, LOG_WARN, "volume.footer_lost", "volume=%u", volume->number);
    store->is_scanning = true;
    op->step = SEGMENT_STORE_ROWS_WHOLE;
    op->silent_bytes = 0;
    op->missed = (uint8_t *)mem_alloc(store->env->mem, volume->bytes / JOURNAL_PAGE_BYTES / 8 + 1);
    rows_begin(op, volume->bytes, SCAN_READ_BYTES);
}

/* ---- pages that do not come ------------------------------------------------------------------ */

static bool is_missed(const uint8_t *pages, uint64_t page)
{
    return pages != NULL && (pages[page / 8] >> page % 8 & 1) != 0;
}

static uint64_t lost_bytes_max(const struct segment_store_rows *op)
{
    return u64_min(op->size_bytes / 4, LOST_BYTES_MAX);
}

/* For the page that was written last. */
static void rows_ask_disk(struct segment_store_rows *op)
{
    const struct journal *journal = &op->store->journal;

    op->step = SEGMENT_STORE_ROWS_DISK;
    op->other = journal->current;
    volume_pin(op->other);
    env_file_read(op->store->env, &op->req, op->other->file, op->buffer + op->size_bytes,
        JOURNAL_PAGE_BYTES, journal->position - JOURNAL_PAGE_BYTES, rows_on_io);
}

/* Of what was not found other replicas have copies: these are fetched although nobody reads it. */
static void rows_look_for_lost(struct segment_table *table)
{
    for (struct segment *segment = table->segments; segment != NULL;
         segment = (struct segment *)segment->hh.next) {
        if (segment->sealed_length != SEGMENT_OPEN &&
            segment_first_lost(segment, 0) < u64_min(segment->tail_first, segment->sealed_length))
            segment->has_bad = true;
    }
}

static void rows_judge(struct segment_store_rows *op)
{
    struct volume *volume = op->volume;
    uint64_t lost_bytes = 0, new_bytes = 0;

    if (volume_has_rows(volume)) { /* the footer came meanwhile */
        rows_finish(op, STATUS_OK);
        return;
    }
    for (uint64_t page = 0; page < op->size_bytes / JOURNAL_PAGE_BYTES; page++) {
        if (!is_missed(op->missed, page))
            continue;
        lost_bytes += JOURNAL_PAGE_BYTES;
        new_bytes += is_missed(volume->missed, page) ? 0 : JOURNAL_PAGE_BYTES;
    }
    if (new_bytes > lost_bytes_max(op)) {
        uint8_t *before = volume->missed;

        volume->missed = op->missed;
        volume->missed_at_ns = env_now_ns(op->store->env);
        op->missed = before;
        rows_finish(op, STATUS_IO);
        return;
    }
    if (lost_bytes > 0)
        LOG_EVENT(op->store->env, LOG_WARN, "volume.unreadable", "volume=%u bytes=%llu",
            volume->number, (unsigned long long)lost_bytes);
    journal_fill_rows(&op->store->table, volume, bytes_make(op->buffer, op->size_bytes));
    if (volume->has_lost_rows)
        rows_look_for_lost(&op->store->table);
    rows_finish(op, STATUS_OK);
}

/* From `read_bytes` on; what was missed a minute ago was tried often enough. */
static void rows_again(struct segment_store_rows *op)
{
    uint64_t page = op->read_bytes / JOURNAL_PAGE_BYTES, end = op->size_bytes / JOURNAL_PAGE_BYTES;

    while (page < end && (!is_missed(op->missed, page) || is_missed(op->volume->missed, page)))
        page++;
    op->step = SEGMENT_STORE_ROWS_AGAIN;
    op->read_bytes = page * JOURNAL_PAGE_BYTES;
    op->step_bytes = JOURNAL_PAGE_BYTES;
    if (page < end)
        rows_read(op);
    else
        rows_judge(op);
}

static void rows_on_disk(struct segment_store_rows *op, bool is_given)
{
    volume_unpin(op->other);
    if (!is_given) {
        rows_finish(op, STATUS_IO);
        return;
    }
    op->silent_bytes = 0;
    op->step = SEGMENT_STORE_ROWS_WHOLE;
    if (op->read_bytes < op->size_bytes) {
        rows_read(op);
        return;
    }
    op->read_bytes = 0;
    rows_again(op);
}

static void rows_on_page(struct segment_store_rows *op, bool is_given)
{
    uint64_t page = op->read_bytes / JOURNAL_PAGE_BYTES;

    if (is_given)
        op->missed[page / 8] &= (uint8_t) ~(1u << page % 8);
    else
        memset(op->buffer + op->read_bytes, 0, JOURNAL_PAGE_BYTES);
    op->read_bytes += JOURNAL_PAGE_BYTES;
    rows_again(op);
}

static void rows_on_part(struct segment_store_rows *op, bool is_given)
{
    uint64_t page = op->read_bytes / JOURNAL_PAGE_BYTES;

    if (!is_given && op->step_bytes > JOURNAL_PAGE_BYTES) {
        op->step_bytes = JOURNAL_PAGE_BYTES; /* smaller reads find the page */
        rows_read(op);
        return;
    }
    if (is_given) {
        op->read_bytes += op->req.result;
        op->step_bytes = u64_min(op->step_bytes * 2, SCAN_READ_BYTES);
        op->silent_bytes = 0;
    } else {
        memset(op->buffer + op->read_bytes, 0, JOURNAL_PAGE_BYTES);
        op->missed[page / 8] |= (uint8_t)(1u << page % 8);
        op->read_bytes += JOURNAL_PAGE_BYTES;
        op->silent_bytes += JOURNAL_PAGE_BYTES;
        op->has_missed = true;
    }
    bool is_whole = op->read_bytes >= op->size_bytes;
    if (op->silent_bytes > lost_bytes_max(op) || (is_whole && op->has_missed))
        rows_ask_disk(op);
    else if (is_whole)
        rows_judge(op);
    else
        rows_read(op);
}

/* ---- the footer ------------------------------------------------------------------------------ */

static void rows_on_footer(struct segment_store_rows *op, bool is_given)
{
    struct volume *volume = op->volume;
    struct journal_footer footer;
    struct reader runs;

    op->read_bytes += is_given ? op->req.result : 0;
    if (is_given && op->read_bytes < op->size_bytes) {
        rows_read(op);
        return;
    }
    if (volume_has_rows(volume)) {
        volume_rows_touch(volume); /* another reader was faster */
    } else if (is_given && journal_fill_is_footer(
                               volume, bytes_make(op->buffer, op->size_bytes), &runs, &footer)) {
        volume_rows_put(volume, op->buffer, (uint32_t)op->size_bytes, false);
        op->buffer = NULL;
    } else {
        rows_scan(op);
        return;
    }
    rows_finish(op, STATUS_OK);
}

static void rows_on_io(struct env_req *req)
{
    struct segment_store_rows *op = CONTAINER_OF(req, struct segment_store_rows, req);
    bool is_given = req->status == STATUS_OK && req->result > 0;

    if (op->step == SEGMENT_STORE_ROWS_FOOTER)
        rows_on_footer(op, is_given);
    else if (op->step == SEGMENT_STORE_ROWS_DISK)
        rows_on_disk(op, is_given);
    else if (op->store->state != SEGMENT_STORE_SERVING)
        rows_finish(op, STATUS_IO); /* a dead region may take hours */
    else if (op->step == SEGMENT_STORE_ROWS_AGAIN)
        rows_on_page(op, is_given);
    else
        rows_on_part(op, is_given);
}

static void rows_first(struct segment_store_rows *op)
{
    if (op->volume->footer_position == 0)
        rows_scan(op);
    else
        rows_begin(op, op->volume->footer_bytes, op->volume->footer_bytes);
}

static void rows_on_opened(struct volume_open *open)
{
    struct segment_store_rows *op = CONTAINER_OF(open, struct segment_store_rows, open);

    if (open->status == STATUS_OK)
        rows_first(op);
    else
        rows_finish(op, open->status);
}

void segment_store_rows_load(struct segment_store *store, struct segment_store_rows *op)
{
    struct volume *volume = op->volume;

    op->store = store;
    op->buffer = op->missed = NULL;
    op->has_missed = false;
    op->step = SEGMENT_STORE_ROWS_FOOTER;
    store->reading_count++;
    volume_pin(volume);
    op->open = (struct volume_open){ .volume = volume, .done = rows_on_opened };
    if (volumes_file_open(&op->open))
        rows_first(op);
}

static void rows_on_wanted(struct segment_store_rows *op)
{
    mem_free(op->store->env->mem, op);
}

void segment_store_rows_want(struct segment_store *store, struct volume *volume)
{
    struct segment_store_rows *op =
        (struct segment_store_rows *)mem_alloc(store->env->mem, sizeof(struct segment_store_rows));

    op->volume = volume;
    op->done = rows_on_wanted;
    segment_store_rows_load(store, op);
}
