/* See journal_ahead.h. Each slot: open -> (size) -> read. */
#include "storage/journal/journal_ahead.h"

#include "base/assert.h"

#define BATCH_BYTES_MAX MIB(8)

void journal_ahead_clear(struct journal_ahead *ahead)
{
    ASSERT(ahead->pending_count == 0);
    for (uint32_t i = 0; i < ahead->count; i++)
        mem_free(ahead->env->mem, ahead->slots[i].bytes);
    ahead->count = 0;
    ahead->batch_bytes = 0;
}

static void slot_finish(struct journal_ahead_slot *slot, bool is_given)
{
    struct journal_ahead *ahead = slot->ahead;

    volume_unpin(slot->open.volume);
    if (!is_given) {
        mem_free(ahead->env->mem, slot->bytes);
        slot->bytes = NULL;
    }
    if (--ahead->pending_count == 0)
        ahead->done(ahead);
}

static void slot_on_read(struct env_req *req)
{
    struct journal_ahead_slot *slot = CONTAINER_OF(req, struct journal_ahead_slot, req);

    slot_finish(slot, req->status == STATUS_OK && req->result == slot->size_bytes);
}

static void slot_read(struct journal_ahead_slot *slot)
{
    struct env *env = slot->ahead->env;

    slot->bytes = (uint8_t *)mem_alloc_aligned_raw(env->mem, slot->size_bytes, JOURNAL_PAGE_BYTES);
    env_file_read(env, &slot->req, slot->open.volume->file, slot->bytes, slot->size_bytes,
        slot->position, slot_on_read);
}

static void slot_on_size(struct env_req *req)
{
    struct journal_ahead_slot *slot = CONTAINER_OF(req, struct journal_ahead_slot, req);

    slot->file_bytes = req->result;
    if (req->status == STATUS_OK)
        slot_read(slot);
    else
        slot_finish(slot, false);
}

static void slot_on_opened(struct volume_open *open)
{
    struct journal_ahead_slot *slot = CONTAINER_OF(open, struct journal_ahead_slot, open);

    if (open->status != STATUS_OK)
        slot_finish(slot, false);
    else if (slot->position == 0)
        env_file_size(slot->ahead->env, &slot->req, open->volume->file, slot_on_size);
    else
        slot_read(slot);
}

bool journal_ahead_add(
    struct journal_ahead *ahead, struct volume *volume, uint64_t position, uint64_t size_bytes)
{
    uint64_t most = u64_min(JOURNAL_AHEAD_SLOTS, volumes_of(volume)->options.files_limit);

    if (ahead->count > 0 &&
        (ahead->count >= most || ahead->batch_bytes + size_bytes > BATCH_BYTES_MAX))
        return false;
    ahead->batch_bytes += size_bytes;
    ahead->slots[ahead->count++] = (struct journal_ahead_slot){ .ahead = ahead,
        .open = { .volume = volume, .done = slot_on_opened },
        .position = position,
        .size_bytes = size_bytes };
    return true;
}

void journal_ahead_read(struct journal_ahead *ahead)
{
    ASSERT(ahead->count > 0);
    ahead->pending_count = ahead->count;
    for (uint32_t i = 0; i < ahead->count; i++) {
        volume_pin(ahead->slots[i].open.volume);
        if (volumes_file_open(&ahead->slots[i].open))
            slot_on_opened(&ahead->slots[i].open);
    }
}

const struct journal_ahead_slot *journal_ahead_find(
    const struct journal_ahead *ahead, const struct volume *volume)
{
    for (uint32_t i = 0; i < ahead->count; i++) {
        if (ahead->slots[i].open.volume == volume)
            return &ahead->slots[i];
    }
    return NULL;
}
