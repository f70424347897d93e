/* A volume changes its group whenever its state, its live blocks or its readers change. */
#include "storage/core/volume.h"

#include "base/assert.h"
#include "base/list.h"

#define ROWS_CAPACITY_MIN 4096u

bool volume_has_footer(const struct volume *volume)
{
    return volume->footer_position != 0 && volume->footer_bytes != 0 &&
           volume->footer_position <= volume->bytes &&
           volume->footer_bytes <= volume->bytes - volume->footer_position &&
           volume->footer_bytes % JOURNAL_PAGE_BYTES == 0 &&
           volume->footer_position % JOURNAL_PAGE_BYTES == 0;
}

struct journal_volume_row volume_table_row(const struct volume *volume)
{
    return (struct journal_volume_row){ .number = volume->number,
        .generation = volume->generation,
        .volume = volume->uuid,
        .bytes = volume->bytes,
        .footer_position = volume->footer_position,
        .footer_bytes = volume->footer_bytes };
}

void volume_set_bytes(struct volume *volume, uint64_t bytes)
{
    ASSERT(volume->group == NULL);
    volume->set->bytes += bytes - volume->bytes;
    volume->bytes = bytes;
}

/* ---- groups ---------------------------------------------------------------------------------- */

static struct volume **volume_group(const struct volume *volume)
{
    struct volume_set *set = volume->set;

    if (volume->state == VOLUME_FULL)
        return volume->live_count == 0 ? &set->empties : NULL;
    if (volume->pin_count > 0)
        return NULL;
    if (volume->state == VOLUME_SPARE)
        return &set->spares;
    if (volume->state != VOLUME_FREE)
        return NULL;
    return volume->is_kept_back ? &set->kept_back : &set->frees;
}

/* What it adds to, or takes from, what the group is asked for. */
static void volume_count(struct volume *volume, int sign)
{
    struct volume_set *set = volume->set;

    if (volume->group == &set->kept_back) {
        set->kept_back_count += (uint32_t)sign;
    } else if (volume->group != &set->empties) {
        set->usable_count += (uint32_t)sign;
        set->usable_bytes += (uint64_t)sign * volume->bytes;
    }
}

/* Into the list where it belongs now. */
static void volume_regroup(struct volume *volume)
{
    struct volume_set *set = volume->set;
    struct volume **group = set == NULL ? NULL : volume_group(volume);

    if (group == volume->group)
        return;
    if (volume->group != NULL) {
        DL_DELETE2(*volume->group, volume, group_prev, group_next);
        volume_count(volume, -1);
    }
    volume->group = group;
    if (group == NULL)
        return;
    DL_APPEND2(*group, volume, group_prev, group_next);
    volume_count(volume, 1);
}

static void volume_find_newest_full(struct volume_set *set)
{
    struct volume *volume;

    set->newest_full = NULL;
    DL_FOREACH(set->list, volume)
    {
        if (volume->state == VOLUME_FULL &&
            (set->newest_full == NULL || volume->generation > set->newest_full->generation))
            set->newest_full = volume;
    }
}

void volume_set_state(struct volume *volume, enum volume_state state)
{
    struct volume_set *set = volume->set;

    volume->state = state;
    volume->is_kept_back = false;
    if (state == VOLUME_FULL &&
        (set->newest_full == NULL || volume->generation > set->newest_full->generation))
        set->newest_full = volume;
    else if (state != VOLUME_FULL && set->newest_full == volume)
        volume_find_newest_full(set); /* a boot goes on in it */
    volume_regroup(volume);
}

void volume_keep_back(struct volume *volume)
{
    if (volume->state != VOLUME_FREE || volume->set->kept_back_count >= VOLUMES_KEPT_BACK)
        return;
    volume->is_kept_back = true;
    volume_regroup(volume);
}

void volume_let_go(struct volume *volume)
{
    volume->is_kept_back = volume->is_for_control = false;
    volume_regroup(volume);
}

bool volume_use_kept(struct volume_set *set)
{
    struct volume *volume = set->kept_back;

    if (volume == NULL)
        return false;
    volume->is_kept_back = false;
    volume->is_for_control = true;
    volume_regroup(volume);
    return true;
}

void volume_hold(struct volume *volume, uint32_t count, uint32_t bytes)
{
    volume->live_count += count;
    volume->live_bytes += bytes;
    volume_regroup(volume);
}

void volume_release(struct volume *volume, uint32_t count, uint32_t bytes)
{
    ASSERT(volume->live_count >= count);
    ASSERT(volume->live_bytes >= bytes);
    volume->live_count -= count;
    volume->live_bytes -= bytes;
    volume_regroup(volume);
}

void volume_pin(struct volume *volume)
{
    volume->pin_count++;
    volume_regroup(volume);
}

void volume_unpin(struct volume *volume)
{
    ASSERT(volume->pin_count > 0);
    volume->pin_count--;
    volume_regroup(volume);
}

/* ---- rows ------------------------------------------------------------------------------------ */

void volume_rows_drop(struct volume *volume)
{
    struct volume_set *set = volume->set;

    if (volume->missed != NULL)
        mem_free(volume->set->mem, volume->missed);
    volume->missed = NULL;
    volume->has_lost_rows = false;
    if (volume->rows == NULL)
        return;
    if (volume->is_rows_kept) {
        set->rows_kept_bytes -= volume->rows_capacity;
    } else {
        set->rows_bytes -= volume->rows_capacity;
        DL_DELETE2(set->loaded, volume, loaded_prev, loaded_next);
    }
    mem_free(volume->set->mem, volume->rows);
    volume->rows = NULL;
    volume->rows_used = volume->rows_capacity = 0;
    volume->is_rows_kept = false;
}

/* The one used last stays, however large it is: its reader waits for it. */
static void rows_evict(struct volume_set *set)
{
    struct volume *volume, *next;

    DL_FOREACH_SAFE2(set->loaded, volume, next, loaded_next)
    {
        if (set->rows_bytes <= set->rows_bytes_limit || next == NULL)
            return;
        if (volume->pin_count == 0)
            volume_rows_drop(volume);
    }
}

void volume_rows_put(struct volume *volume, uint8_t *rows, uint32_t size_bytes, bool is_kept)
{
    struct volume_set *set = volume->set;

    volume_rows_drop(volume);
    volume->rows = rows;
    volume->rows_used = volume->rows_capacity = size_bytes;
    volume->is_rows_kept = true;
    set->rows_kept_bytes += size_bytes;
    if (!is_kept)
        volume_rows_let_go(volume);
}

void volume_rows_let_go(struct volume *volume)
{
    struct volume_set *set = volume->set;

    if (volume->rows == NULL || !volume->is_rows_kept)
        return;
    volume->is_rows_kept = false;
    set->rows_kept_bytes -= volume->rows_capacity;
    set->rows_bytes += volume->rows_capacity;
    DL_APPEND2(set->loaded, volume, loaded_prev, loaded_next);
    rows_evict(set);
}

uint32_t volume_rows_add(struct volume *volume, const struct volume_row *rows, uint32_t count)
{
    uint32_t at = volume->rows_used;
    uint32_t used = at + count * VOLUME_ROW_BYTES;

    ASSERT(volume->rows == NULL || volume->is_rows_kept);
    if (used > volume->rows_capacity) {
        uint32_t capacity = (uint32_t)u64_max(u64_max(used, 2ull * at), ROWS_CAPACITY_MIN);

        volume->set->rows_kept_bytes += capacity - volume->rows_capacity;
        volume->rows = (uint8_t *)mem_realloc(volume->set->mem, volume->rows, capacity);
        volume->rows_capacity = capacity;
        volume->is_rows_kept = true;
    }
    volume->rows_used = used;
    for (uint32_t i = 0; i < count; i++)
        volume_rows_set(volume, at + i * VOLUME_ROW_BYTES, &rows[i]);
    return at;
}

struct volume_row volume_row_decode(const struct volume *volume, const uint8_t *bytes)
{
    struct reader in = { bytes_make(bytes, VOLUME_ROW_BYTES) };
    struct volume_row item;

    if (journal_rows_block_decode(&in, &item) != STATUS_OK || item.position < JOURNAL_PAGE_BYTES ||
        item.position >= volume->bytes || item.bytes > volume->bytes - item.position ||
        item.bytes < BLOCK_HEADER_BYTES || item.bytes > BLOCK_BYTES_MAX)
        return (struct volume_row){ 0 }; /* no block lies so */
    return item;
}

struct volume_row volume_rows_get(const struct volume *volume, uint32_t rows_at)
{
    ASSERT(volume->rows != NULL);
    if (rows_at > volume->rows_used || volume->rows_used - rows_at < VOLUME_ROW_BYTES)
        return (struct volume_row){ 0 };
    return volume_row_decode(volume, volume->rows + rows_at);
}

void volume_rows_set(struct volume *volume, uint32_t rows_at, const struct volume_row *row)
{
    ASSERT(rows_at + VOLUME_ROW_BYTES <= volume->rows_used);
    struct writer out = writer_make(volume->rows + rows_at, VOLUME_ROW_BYTES);
    journal_rows_block_encode(&out, row);
}

void volume_rows_touch(struct volume *volume)
{
    struct volume_set *set = volume->set;

    if (volume->rows == NULL || volume->is_rows_kept || volume->loaded_next == NULL)
        return;
    DL_DELETE2(set->loaded, volume, loaded_prev, loaded_next);
    DL_APPEND2(set->loaded, volume, loaded_prev, loaded_next);
}
