/* READ: the blocks of a segment from `index` on that one aligned read of one volume covers. Each is
 * verified each time; one that fails twice is reported as damaged (unknown is not absent).
 * Reads of neighbouring shards may share the bytes of one read (read_span.h). */
#include "storage/segments/segment_store_private.h"

#include "base/assert.h"

#define READ_SPAN_BYTES_MAX MIB(8)
#define SPAN_EARLIER_PARTS  16u

static void read_release(struct segment_store_read *op, uint64_t size_bytes)
{
    fair_ledger_remove(&op->store->reading, op->store->env->mem, op->instance.value, size_bytes);
}

static void read_finish(struct segment_store_read *op, enum status status)
{
    struct segment_store *store = op->store;
    uint8_t *buffer = op->buffer;

    ASSERT(store->reading_count > 0);
    store->reading_count--;
    read_release(op, op->span_bytes);
    op->status = status;
    if (status == STATUS_OK)
        store->stats.read_bytes += op->result.blocks.size_bytes;
    op->done(op); /* may free op */
    mem_free(store->env->mem, buffer);
}

static void read_on_refused(struct env_req *req)
{
    struct segment_store_read *op = CONTAINER_OF(req, struct segment_store_read, req);

    op->store->reading_count--;
    op->done(op);
}

static void read_refuse(struct segment_store_read *op, enum status status)
{
    op->status = status;
    env_defer(op->store->env, &op->req, read_on_refused);
}

static void read_on_io(struct env_req *req);

static void read_submit(struct segment_store_read *op)
{
    uint64_t from =
        op->span != NULL ? op->span->from : op->position - op->position % JOURNAL_PAGE_BYTES;

    env_file_read(
        op->store->env, &op->req, op->volume->file, op->buffer, op->span_bytes, from, read_on_io);
}

/* Which blocks: as many as `bytes_max` allows, in one volume, not too far apart; at least one. */
static void read_plan(struct segment_store_read *op, const struct segment *segment,
    const struct segment_place *first, uint64_t length, uint64_t end_max)
{
    uint64_t bytes = 0, end = first->row.position;

    op->count = 0;
    op->volume = first->volume;
    op->position = first->row.position;
    for (uint64_t index = op->request.index; index < length; index++) {
        struct segment_place place;

        if (segment_find(segment, index, &place) != STATUS_OK || place.volume != op->volume ||
            place.row.position < end)
            break;
        uint64_t block_end = (uint64_t)place.row.position + place.row.bytes;
        if (op->count > 0 &&
            (bytes + place.row.bytes > op->request.bytes_max || block_end > end_max))
            break;
        bytes += place.row.bytes;
        end = block_end;
        op->count++;
    }
    op->block_bytes = bytes;
    op->span_bytes =
        u64_align_up(end, JOURNAL_PAGE_BYTES) - (op->position - op->position % JOURNAL_PAGE_BYTES);
}

static void span_fail(struct segment_store_read *op)
{
    struct read_span *span = op->span;

    op->span = NULL;
    if (span != NULL)
        read_spans_end(&op->store->spans, span, NULL);
}

static void read_on_opened(struct volume_open *open)
{
    struct segment_store_read *op = CONTAINER_OF(open, struct segment_store_read, open);

    if (open->status == STATUS_OK) {
        read_submit(op);
        return;
    }
    span_fail(op);
    volume_unpin(op->volume);
    read_finish(op, open->status);
}

static bool is_admitted(const struct segment_store_read *op)
{
    return op->store->reading_count == 1 ||
           segment_store_share_admits_read(op->store, op->instance, op->span_bytes);
}

static void read_begin(struct segment_store_read *op);

/* Copies the planned blocks that match the index from a range of the volume to the beginning of the
 * buffer, without gaps. */
static void read_take(
    struct segment_store_read *op, const struct segment *segment, struct bytes range, uint64_t from)
{
    size_t used = 0;

    op->result.count = 0;
    for (uint32_t i = 0; i < op->count; i++) {
        uint64_t index = op->request.index + i;
        struct segment_place place;

        if (segment_find(segment, index, &place) != STATUS_OK || place.volume != op->volume ||
            place.row.position < from + used ||
            place.row.position - from + place.row.bytes > range.size_bytes)
            break;
        const uint8_t *block = range.base + (place.row.position - from);
        if (!segment_store_read_is_block(segment, index, &place.row, block) &&
            !(range.base != op->buffer && BUG(op->store->env, span_trusted)))
            break;
        memmove(op->buffer + used, block, place.row.bytes);
        used += place.row.bytes;
        op->result.count++;
    }
    op->result.blocks = bytes_make(op->buffer, used);
}

/* ---- sharing the bytes of other reads (read_span.h) ------------------------------------------ */

static void span_on_read(struct read_span_waiter *waiter, bool is_read)
{
    struct segment_store_read *op = CONTAINER_OF(waiter, struct segment_store_read, waiter);

    op->is_alone |= !is_read;
    read_begin(op);
}

static void span_on_taken(struct env_req *req)
{
    read_finish(CONTAINER_OF(req, struct segment_store_read, req), STATUS_OK);
}

/* Returns false if the op has to read from the disk. Only the disk can show that a block is bad. */
static bool span_serve(
    struct segment_store_read *op, const struct segment *segment, const struct segment_place *first)
{
    struct segment_store *store = op->store;
    struct read_span *span = read_spans_find(
        &store->spans, first->volume->number, first->row.position, first->row.bytes);

    if (span == NULL)
        return false;
    if (span->bytes == NULL) {
        if (op->request.bytes_max < 2 * (uint64_t)first->row.bytes)
            return false; /* One block must not wait for a long range, which may have a bad page. */
        op->waiter.done = span_on_read;
        read_span_wait(span, &op->waiter);
        return true;
    }
    op->is_alone = true;
    read_plan(op, segment, first, op->result.durable_length, span->from + span->size_bytes);
    op->span_bytes = op->block_bytes;
    if (!op->has_given && !is_admitted(op))
        return false;
    op->buffer = (uint8_t *)mem_realloc(store->env->mem, NULL, op->block_bytes);
    read_take(op, segment, bytes_make(span->bytes, span->size_bytes), span->from);
    if (op->result.count == 0) {
        mem_free(store->env->mem, op->buffer);
        op->buffer = NULL;
        return false;
    }
    fair_ledger_add(&store->reading, store->env->mem, op->instance.value, op->span_bytes);
    volume_rows_touch(op->volume);
    env_defer(store->env, &op->req, span_on_taken);
    return true;
}

/* Shares the planned read if most of its bytes are those of others. It then begins a little
 * earlier, because the next blocks of the other shards may lie just before its own. */
static void span_begin(struct segment_store_read *op)
{
    uint64_t from = op->position - op->position % JOURNAL_PAGE_BYTES;
    uint64_t earlier_bytes =
        u64_min(from, u64_align_up(op->span_bytes / SPAN_EARLIER_PARTS, JOURNAL_PAGE_BYTES));

    if (!op->may_share || op->is_alone || op->count == 1 || op->span_bytes < 2 * op->block_bytes ||
        !segment_store_share_admits_read(op->store, op->instance, op->span_bytes + earlier_bytes))
        return;
    op->span = read_spans_begin(&op->store->spans, op->instance.value, op->volume->number,
        from - earlier_bytes, op->span_bytes + earlier_bytes);
    if (op->span != NULL)
        op->span_bytes += earlier_bytes;
}

/* The op gives its bytes away, and then takes its blocks as the others do. */
static void span_give(struct segment_store_read *op)
{
    struct read_span *span = op->span;
    uint8_t *buffer = op->buffer;

    volume_unpin(op->volume);
    read_release(op, op->span_bytes);
    op->span_bytes = 0;
    op->buffer = NULL;
    op->span = NULL;
    op->has_given = true;
    op->waiter.done = span_on_read;
    read_span_wait(span, &op->waiter);
    read_spans_end(&op->store->spans, span, buffer);
}

/* ---- reading from the disk ------------------------------------------------------------------- */

static void read_blocks(
    struct segment_store_read *op, const struct segment *segment, const struct segment_place *first)
{
    struct segment_store *store = op->store;

    if (op->may_share && !op->is_alone && span_serve(op, segment, first))
        return;
    read_plan(
        op, segment, first, op->result.durable_length, first->row.position + READ_SPAN_BYTES_MAX);
    if (!is_admitted(op)) /* One block may still fit into the reserve. */
        read_plan(op, segment, first, op->request.index + 1, 0);
    if (!is_admitted(op)) {
        segment_store_share_note_refused_read(store, op->instance);
        op->span_bytes = 0;
        read_refuse(op, STATUS_OVERLOAD);
        return;
    }
    span_begin(op);
    fair_ledger_add(&store->reading, store->env->mem, op->instance.value, op->span_bytes);
    volume_pin(op->volume);
    volume_rows_touch(op->volume);
    op->buffer =
        (uint8_t *)mem_alloc_aligned_raw(store->env->mem, op->span_bytes, JOURNAL_PAGE_BYTES);
    op->open = (struct volume_open){ .volume = op->volume, .done = read_on_opened };
    if (volumes_file_open(&op->open))
        read_submit(op);
}

static void read_on_rows(struct segment_store_rows *rows)
{
    struct segment_store_read *op = CONTAINER_OF(rows, struct segment_store_read, rows);

    if (rows->status == STATUS_OK)
        read_begin(op);
    else
        read_refuse(op, rows->status);
}

/* The first block that was asked for cannot be given. It alone: what is behind it can. */
static void read_bad(struct segment_store_read *op, struct segment *segment)
{
    struct segment_store *store = op->store;
    uint64_t index = op->request.index;

    if (op->is_quiet)
        return;
    store->stats.reads_corrupt++;
    /* A replay asks for every block of a lost volume, in both directions. One line covers a run. */
    if (!segment->has_bad || u64_max(index, segment->bad_at) - u64_min(index, segment->bad_at) != 1)
        LOG_EVENT(store->env, LOG_WARN, "segment.corrupt",
            "shard=%llu epoch=%llu seq=%u index=%llu volume=%u position=%llu",
            (unsigned long long)segment->id.shard.value, (unsigned long long)segment->id.epoch,
            segment->id.seq, (unsigned long long)index, op->volume == NULL ? 0 : op->volume->number,
            (unsigned long long)op->position);
    if (BUG(store->env, corrupt_is_absent))
        return;
    if (segment->sealed_length != SEGMENT_OPEN) {
        segment->has_bad = true;
        segment->bad_at = index;
    } else if (index < segment_valid_length(segment)) {
        segment_mark_damaged(segment, index);
        segment_settle_damage(segment);
        segment_store_mark(store, segment);
    }
}

static void read_begin(struct segment_store_read *op)
{
    struct segment_store *store = op->store;
    struct segment *segment = segment_table_find(&store->table, op->request.segment);
    uint64_t index = op->request.index;
    struct segment_place place = { 0 };

    if (store->state != SEGMENT_STORE_SERVING) {
        read_refuse(op, STATUS_UNAVAILABLE);
        return;
    }
    if (segment == NULL && store->table.is_unverified) {
        read_refuse(op, STATUS_CORRUPT); /* unknown is not absent */
        return;
    }
    if (segment == NULL || segment->is_deleted || index < segment->first) {
        read_refuse(op, STATUS_NOT_FOUND);
        return;
    }
    /* Each block is proven by itself, also behind one that is bad. */
    uint64_t length = u64_min(segment->durable, segment->sealed_length);
    op->result.durable_length = length;
    if (index >= length) {
        bool is_lost = index < segment->suspect_length && index < segment->sealed_length;
        read_refuse(op, is_lost ? STATUS_CORRUPT : STATUS_AGAIN);
        return;
    }
    enum status status = segment_find(segment, index, &place);
    if (status == STATUS_AGAIN) {
        op->rows.volume = place.volume;
        op->rows.done = read_on_rows;
        segment_store_rows_load(store, &op->rows);
    } else if (status != STATUS_OK) {
        op->volume = place.volume;
        op->position = place.row.position;
        read_bad(op, segment);
        read_refuse(op, status);
    } else {
        read_blocks(op, segment, &place);
    }
}

void segment_store_read(struct segment_store *store, struct segment_store_read *op)
{
    op->store = store;
    op->instance = segment_store_shards_instance(store, op->request.segment.shard);
    op->result = (struct storage_read_result){ .count = 0 };
    op->buffer = NULL;
    op->count = 0;
    op->span_bytes = 0;
    op->span = NULL;
    op->is_repeated = op->is_alone = op->has_given = false;
    store->stats.reads++;
    store->reading_count++;
    read_begin(op);
}

bool segment_store_read_is_block(const struct segment *segment, uint64_t index,
    const struct volume_row *row, const uint8_t *bytes)
{
    struct block_header header;
    size_t block_bytes;

    return block_verify(bytes_make(bytes, row->bytes), &header, &block_bytes) == STATUS_OK &&
           block_bytes == row->bytes && header.index == index &&
           segment_equal(header.segment, segment->id) && header.chain == row->chain;
}

/* It was moved, or written again, while it was read. */
static void read_restart(struct segment_store_read *op)
{
    struct mem *mem = op->store->env->mem;

    read_release(op, op->span_bytes);
    op->span_bytes = op->count = 0;
    mem_free(mem, op->buffer);
    op->buffer = NULL;
    op->is_repeated = false;
    read_begin(op);
}

/* Trimmed, cut or written again since it was asked for? */
static enum status read_is_valid(const struct segment_store_read *op, const struct segment *segment)
{
    struct segment_place place;

    if (segment == NULL || segment->is_deleted || op->request.index < segment->first ||
        op->request.index + op->count > segment->durable)
        return STATUS_NOT_FOUND;
    if (segment_find(segment, op->request.index, &place) != STATUS_OK ||
        place.volume != op->volume || place.row.position != op->position)
        return STATUS_AGAIN;
    return STATUS_OK;
}

/* A page that the disk does not give costs the blocks in it: so the first one is tried alone,
 * twice. True: it is. */
static bool read_alone(struct segment_store_read *op, const struct segment *segment)
{
    struct segment_place place;

    if ((op->count == 1 && op->is_repeated) || read_is_valid(op, segment) != STATUS_OK ||
        segment_find(segment, op->request.index, &place) != STATUS_OK)
        return false;
    uint64_t span_bytes = u64_align_up(place.row.position + place.row.bytes, JOURNAL_PAGE_BYTES) -
                          (op->position - op->position % JOURNAL_PAGE_BYTES);
    op->is_repeated = op->count == 1;
    op->count = 1;
    read_release(op, op->span_bytes - span_bytes);
    op->span_bytes = span_bytes;
    read_submit(op);
    return true;
}

static void read_failed(struct segment_store_read *op, struct segment *segment)
{
    struct segment_store *store = op->store;
    bool is_valid = read_is_valid(op, segment) == STATUS_OK;

    store->stats.reads_failed++;
    LOG_EVENT(store->env, LOG_WARN, "read.failed", "volume=%u position=%llu status=%s",
        op->volume->number, (unsigned long long)op->position, status_name(op->req.status));
    if (op->span != NULL) { /* The bad page may lie before its own blocks. */
        span_fail(op);
        volume_unpin(op->volume);
        op->is_alone = true;
        read_restart(op);
        return;
    }
    if (read_alone(op, segment))
        return;
    volume_unpin(op->volume);
    if (!is_valid || segment->sealed_length == SEGMENT_OPEN) {
        read_finish(op, STATUS_IO);
        return;
    }
    read_bad(op, segment); /* a good copy comes from another replica */
    read_finish(op, STATUS_CORRUPT);
}

static void read_on_io(struct env_req *req)
{
    struct segment_store_read *op = CONTAINER_OF(req, struct segment_store_read, req);
    struct segment_store *store = op->store;
    struct segment *segment = segment_table_find(&store->table, op->request.segment);

    if (req->status != STATUS_OK) {
        read_failed(op, segment);
        return;
    }
    if (op->span != NULL) {
        span_give(op);
        return;
    }
    enum status status = read_is_valid(op, segment);
    if (status != STATUS_OK) {
        volume_unpin(op->volume);
        if (status == STATUS_AGAIN)
            read_restart(op);
        else
            read_finish(op, status);
        return;
    }
    read_take(op, segment, bytes_make(op->buffer, op->span_bytes),
        op->position - op->position % JOURNAL_PAGE_BYTES);
    if (op->result.count == 0 && !op->is_repeated) {
        op->is_repeated = true; /* the transfer, or the disk? */
        read_submit(op);
        return;
    }
    volume_unpin(op->volume);
    if (op->result.count > 0) {
        read_finish(op, STATUS_OK);
        return;
    }
    read_bad(op, segment);
    read_finish(op, BUG(store->env, corrupt_is_absent) ? STATUS_NOT_FOUND : STATUS_CORRUPT);
}
