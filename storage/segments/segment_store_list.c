/* For each group: pin and open its volume, read its footer pages if needed, read its blocks, verify
 * them and add them to the response. The segment may be trimmed, cut or moved during each of these
 * steps, so each step looks it up again. */
#include "storage/segments/segment_store_list.h"

#include "base/assert.h"
#include "storage/segments/segment_store_private.h"

/* A volume that is read so often gets its whole footer loaded, which then costs less. */
#define PAGE_READS_MAX 8u

static void group_begin(struct segment_store_list *op);

static void charge(struct segment_store_list *op, uint64_t size_bytes)
{
    fair_ledger_add(&op->store->reading, op->store->env->mem, op->instance.value, size_bytes);
}

static void release(struct segment_store_list *op, uint64_t size_bytes)
{
    fair_ledger_remove(&op->store->reading, op->store->env->mem, op->instance.value, size_bytes);
}

static void on_first_read(struct segment_store_read *read)
{
    struct segment_store_list *op = CONTAINER_OF(read, struct segment_store_list, first);

    op->status = read->status;
    op->result = read->result;
    op->done(op);
}

static void list_finish(struct segment_store_list *op)
{
    struct segment_store *store = op->store;
    uint8_t *answer = op->answer;

    ASSERT(store->reading_count > 0);
    store->reading_count--;
    release(op, op->answer_bytes);
    if (op->result.count == 0) {
        op->first = (struct segment_store_read){
            .request = { op->request.segment, op->request.indexes[0], 1 }, .done = on_first_read
        };
        segment_store_read(store, &op->first);
    } else {
        store->stats.reads++;
        store->stats.read_bytes += op->answer_bytes;
        op->status = STATUS_OK;
        op->result.blocks = bytes_make(answer, op->answer_bytes);
        op->done(op); /* may free op */
    }
    mem_free(store->env->mem, answer);
}

static void buffer_free(struct segment_store_list *op)
{
    release(op, op->buffer_bytes);
    mem_free(op->store->env->mem, op->buffer);
    op->buffer = NULL;
    op->buffer_bytes = 0;
}

static void group_end(struct segment_store_list *op, bool is_complete)
{
    buffer_free(op);
    volume_unpin(op->volume);
    if (is_complete && op->result.count < op->request.count)
        group_begin(op);
    else
        list_finish(op);
}

/* Returns the segment if it may give the list's next block, and notes its length. */
static const struct segment *list_segment(struct segment_store_list *op)
{
    const struct segment *segment = segment_table_find(&op->store->table, op->request.segment);

    if (op->store->state != SEGMENT_STORE_SERVING || segment == NULL || segment->is_deleted ||
        op->request.indexes[op->result.count] < segment->first)
        return NULL;
    op->result.durable_length = u64_min(segment->durable, segment->sealed_length);
    return segment;
}

/* Finds the list's block at `at`. Returns OK with its row, AGAIN with its volume only, or another
 * status if the list has to end before it. */
static enum status list_find(const struct segment_store_list *op, const struct segment *segment,
    uint32_t at, struct segment_place *out)
{
    if (segment == NULL || at >= op->request.count ||
        op->request.indexes[at] >= op->result.durable_length)
        return STATUS_NOT_FOUND;
    return segment_find(segment, op->request.indexes[at], out);
}

static void plan_submit(struct segment_store_list *op, const struct read_plan *plan, env_cb done)
{
    struct segment_store *store = op->store;

    if (plan->range_count == 0 ||
        !segment_store_share_admits_read(store, op->instance, plan->size_bytes)) {
        group_end(op, false);
        return;
    }
    for (uint32_t i = 0; i < plan->range_count; i++)
        op->ranges[i] = (struct env_range){ plan->ranges[i].position, plan->ranges[i].size_bytes };
    op->buffer_bytes = plan->size_bytes;
    charge(op, op->buffer_bytes);
    op->buffer =
        (uint8_t *)mem_alloc_aligned_raw(store->env->mem, op->buffer_bytes, JOURNAL_PAGE_BYTES);
    env_file_read_ranges(
        store->env, &op->req, op->volume->file, op->buffer, op->ranges, plan->range_count, done);
}

static bool is_read(const struct segment_store_list *op)
{
    return op->req.status == STATUS_OK && op->req.result == op->buffer_bytes;
}

/* ---- blocks ---------------------------------------------------------------------------------- */

/* Returns true if the group's block `i` still lies where it was read, and is valid. */
static bool block_is_valid(
    const struct segment_store_list *op, const struct segment *segment, uint32_t i)
{
    uint32_t at = op->result.count;
    struct segment_place place = { .row = op->rows[i] };
    enum status status = list_find(op, segment, at, &place);

    return (status == STATUS_OK || status == STATUS_AGAIN) && place.volume == op->volume &&
           memcmp(&place.row, &op->rows[i], sizeof(place.row)) == 0 &&
           segment_store_read_is_block(
               segment, op->request.indexes[at], &op->rows[i], op->buffer + op->places[i]);
}

static void on_blocks(struct env_req *req)
{
    struct segment_store_list *op = CONTAINER_OF(req, struct segment_store_list, req);
    const struct segment *segment = is_read(op) ? list_segment(op) : NULL;
    size_t size_bytes = op->answer_bytes;
    uint32_t i;

    for (i = 0; i < op->group_count; i++)
        size_bytes += op->rows[i].bytes;
    op->answer = (uint8_t *)mem_realloc(op->store->env->mem, op->answer, size_bytes);
    for (i = 0; i < op->group_count && block_is_valid(op, segment, i); i++) {
        memcpy(op->answer + op->answer_bytes, op->buffer + op->places[i], op->rows[i].bytes);
        op->answer_bytes += op->rows[i].bytes;
        charge(op, op->rows[i].bytes);
        op->result.count++;
    }
    group_end(op, i == op->group_count);
}

/* Reads as many of the group's blocks as the response has space for. */
static void blocks_read(struct segment_store_list *op)
{
    uint64_t bytes_max = u64_min(op->request.bytes_max, SEGMENT_STORE_LIST_BYTES_MAX);
    uint64_t size_bytes = op->answer_bytes;
    struct read_plan plan = { .range_count = 0 };
    uint32_t count = 0;

    for (; count < op->group_count; count++) {
        const struct volume_row *row = &op->rows[count];

        if (row->position == 0 || (size_bytes > 0 && size_bytes + row->bytes > bytes_max) ||
            !read_plan_add(&plan, row->position, row->bytes, &op->places[count]))
            break;
        size_bytes += row->bytes;
    }
    /* The list ends at a block that does not fit, or another read would find that out again. */
    if (count < op->group_count)
        op->request.count = (uint8_t)(op->result.count + count);
    op->group_count = count;
    plan_submit(op, &plan, on_blocks);
}

/* ---- rows ------------------------------------------------------------------------------------ */

static void on_pages(struct env_req *req)
{
    struct segment_store_list *op = CONTAINER_OF(req, struct segment_store_list, req);

    if (!is_read(op)) {
        group_end(op, false);
        return;
    }
    for (uint32_t i = 0; i < op->group_count; i++)
        op->rows[i] = volume_row_decode(op->volume, op->buffer + op->places[i]);
    buffer_free(op);
    blocks_read(op);
}

static void pages_read(struct segment_store_list *op, const struct segment *segment)
{
    struct volume *volume = op->volume;
    struct read_plan plan = { .range_count = 0 };
    struct segment_place place;

    for (uint32_t at = op->result.count; volume->footer_position != 0; at++) {
        if (list_find(op, segment, at, &place) != STATUS_AGAIN || place.volume != volume)
            break;
        uint64_t index = op->request.indexes[at];
        uint64_t row_at = segment_run_row_at(segment_runs_find(&segment->runs, index), index);
        if (row_at + VOLUME_ROW_BYTES > volume->footer_bytes ||
            volume->footer_position + volume->footer_bytes > volume->bytes ||
            !read_plan_add(&plan, (uint32_t)(volume->footer_position + row_at), VOLUME_ROW_BYTES,
                &op->places[op->group_count]))
            break;
        op->group_count++;
    }
    if (++volume->page_read_count == PAGE_READS_MAX) {
        volume->page_read_count = 0;
        segment_store_rows_want(op->store, volume);
    }
    plan_submit(op, &plan, on_pages);
}

static void group_read(struct segment_store_list *op)
{
    const struct segment *segment = list_segment(op);
    struct segment_place place;

    op->group_count = 0;
    if (list_find(op, segment, op->result.count, &place) == STATUS_AGAIN) {
        pages_read(op, segment);
        return;
    }
    while (list_find(op, segment, op->result.count + op->group_count, &place) == STATUS_OK &&
           place.volume == op->volume)
        op->rows[op->group_count++] = place.row;
    volume_rows_touch(op->volume);
    blocks_read(op);
}

static void on_opened(struct volume_open *open)
{
    struct segment_store_list *op = CONTAINER_OF(open, struct segment_store_list, open);

    if (open->status == STATUS_OK)
        group_read(op);
    else
        group_end(op, false);
}

static void group_begin(struct segment_store_list *op)
{
    struct segment_place place;
    enum status status = list_find(op, list_segment(op), op->result.count, &place);

    if (status != STATUS_OK && status != STATUS_AGAIN) {
        list_finish(op);
        return;
    }
    op->volume = place.volume;
    volume_pin(op->volume);
    op->open = (struct volume_open){ .volume = op->volume, .done = on_opened };
    if (volumes_file_open(&op->open))
        group_read(op);
}

void segment_store_list(struct segment_store *store, struct segment_store_list *op)
{
    ASSERT(op->request.count > 0);
    ASSERT(op->request.count <= STORAGE_READ_MANY_MAX);
    op->store = store;
    op->instance = segment_store_shards_instance(store, op->request.segment.shard);
    op->result = (struct storage_read_result){ .count = 0 };
    op->answer = op->buffer = NULL;
    op->answer_bytes = op->buffer_bytes = 0;
    store->reading_count++;
    group_begin(op);
}
