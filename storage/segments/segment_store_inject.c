/* Damage on purpose, so that an operator can see a scrub find and mend it. The page with the
 * block's last byte is read, and written with one bit changed. */
#include "base/assert.h"
#include "storage/segments/segment_store_check.h"
#include "storage/segments/segment_store_private.h"

static void inject_finish(struct segment_store_inject *op, enum status status)
{
    if (op->open.volume != NULL)
        volume_unpin(op->open.volume);
    mem_free(op->store->env->mem, op->page);
    ASSERT(op->store->reading_count > 0);
    op->store->reading_count--;
    op->status = status;
    op->done(op);
}

static void inject_on_refused(struct env_req *req)
{
    struct segment_store_inject *op = CONTAINER_OF(req, struct segment_store_inject, req);

    inject_finish(op, op->status);
}

static void inject_on_written(struct env_req *req)
{
    inject_finish(CONTAINER_OF(req, struct segment_store_inject, req), req->status);
}

static void inject_on_read(struct env_req *req)
{
    struct segment_store_inject *op = CONTAINER_OF(req, struct segment_store_inject, req);
    uint64_t at = op->position % JOURNAL_PAGE_BYTES;

    if (req->status != STATUS_OK || req->result != JOURNAL_PAGE_BYTES) {
        inject_finish(op, STATUS_IO);
        return;
    }
    op->page[at] ^= 1;
    env_file_write(op->store->env, req, op->open.volume->file, op->page, JOURNAL_PAGE_BYTES,
        op->position - at, inject_on_written);
}

static void inject_on_opened(struct volume_open *open)
{
    struct segment_store_inject *op = CONTAINER_OF(open, struct segment_store_inject, open);

    if (open->status != STATUS_OK) {
        inject_finish(op, open->status);
        return;
    }
    op->page =
        (uint8_t *)mem_alloc_aligned(op->store->env->mem, JOURNAL_PAGE_BYTES, JOURNAL_PAGE_BYTES);
    env_file_read(op->store->env, &op->req, open->volume->file, op->page, JOURNAL_PAGE_BYTES,
        op->position - op->position % JOURNAL_PAGE_BYTES, inject_on_read);
}

static enum status inject_find(struct segment_store_inject *op, struct segment_place *out)
{
    struct segment_store *store = op->store;
    const struct segment *segment = segment_table_find(&store->table, op->segment);

    if (!segment_store_can_write(store) || segment_store_is_nearly_full(store))
        return STATUS_FULL; /* it could not be mended */
    if (segment == NULL || segment->is_deleted || op->index < segment->first ||
        op->index >= segment_effective_length(segment))
        return STATUS_NOT_FOUND;
    if (segment->replica_count < 2 || segment->health != STORAGE_CLEAN || segment->has_bad)
        return STATUS_CONFLICT;
    enum status status = segment_find(segment, op->index, out);
    if (status == STATUS_AGAIN)
        segment_store_rows_want(store, out->volume);
    return status == STATUS_CORRUPT ? STATUS_CONFLICT : status;
}

void segment_store_inject(struct segment_store *store, struct segment_store_inject *op)
{
    struct segment_place place;

    op->store = store;
    op->page = NULL;
    op->open = (struct volume_open){ .done = inject_on_opened };
    store->reading_count++;
    op->status = inject_find(op, &place);
    if (op->status != STATUS_OK) {
        env_defer(store->env, &op->req, inject_on_refused);
        return;
    }
    op->position = (uint64_t)place.row.position + place.row.bytes - 1;
    op->open.volume = place.volume;
    volume_pin(place.volume);
    if (volumes_file_open(&op->open))
        inject_on_opened(&op->open);
}
