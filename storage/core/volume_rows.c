/* See volume_rows.h. */
#include "storage/core/volume_rows.h"

#include "base/assert.h"
#include "base/list.h"

#define ROWS_CAPACITY_MIN 4096u

static struct mem *rows_mem(const struct volume *volume)
{
    return volume->volumes->env->mem;
}

void volume_rows_drop(struct volume *volume)
{
    struct volumes *volumes = volume->volumes;

    if (volume->missed != NULL)
        mem_free(rows_mem(volume), volume->missed);
    volume->missed = NULL;
    volume->has_lost_rows = false;
    if (volume->rows == NULL)
        return;
    if (volume->is_rows_kept)
        volumes->rows_kept_bytes -= volume->rows_capacity;
    else
        volumes->rows_bytes -= volume->rows_capacity;
    if (!volume->is_rows_kept)
        DL_DELETE2(volumes->loaded, volume, loaded_prev, loaded_next);
    mem_free(rows_mem(volume), volume->rows);
    volume->rows = NULL;
    volume->rows_used = volume->rows_capacity = 0;
    volume->is_rows_kept = false;
}

/* The one used last stays, however large it is: its reader waits for it. */
static void rows_make_space(struct volumes *volumes)
{
    struct volume *volume, *next;

    DL_FOREACH_SAFE2(volumes->loaded, volume, next, loaded_next)
    {
        if (volumes->rows_bytes <= volumes->options.rows_bytes_limit || next == NULL)
            return;
        if (volume->pin_count == 0)
            volume_rows_drop(volume);
    }
}

void volume_rows_put(struct volume *volume, uint8_t *rows, uint32_t size_bytes, bool is_kept)
{
    struct volumes *volumes = volume->volumes;

    volume_rows_drop(volume);
    volume->rows = rows;
    volume->rows_used = volume->rows_capacity = size_bytes;
    volume->is_rows_kept = true;
    volumes->rows_kept_bytes += size_bytes;
    if (!is_kept)
        volume_rows_let_go(volume);
}

void volume_rows_let_go(struct volume *volume)
{
    struct volumes *volumes = volume->volumes;

    if (volume->rows == NULL || !volume->is_rows_kept)
        return;
    volume->is_rows_kept = false;
    volumes->rows_kept_bytes -= volume->rows_capacity;
    volumes->rows_bytes += volume->rows_capacity;
    DL_APPEND2(volumes->loaded, volume, loaded_prev, loaded_next);
    rows_make_space(volumes);
}

uint32_t volume_rows_add(struct volume *volume, const struct volume_row *rows, uint32_t count)
{
    uint32_t at = volume->rows_used;
    uint32_t used = at + count * VOLUME_ROW_BYTES;

    ASSERT(volume->rows == NULL || volume->is_rows_kept);
    if (used > volume->rows_capacity) {
        uint32_t capacity = (uint32_t)u64_max(u64_max(used, 2ull * at), ROWS_CAPACITY_MIN);

        volume->volumes->rows_kept_bytes += capacity - volume->rows_capacity;
        volume->rows = (uint8_t *)mem_realloc(rows_mem(volume), volume->rows, capacity);
        volume->rows_capacity = capacity;
        volume->is_rows_kept = true;
    }
    volume->rows_used = used;
    for (uint32_t i = 0; i < count; i++)
        volume_rows_set(volume, at + i * VOLUME_ROW_BYTES, &rows[i]);
    return at;
}

struct volume_row volume_rows_get(const struct volume *volume, uint32_t rows_at)
{
    struct journal_run_item item;

    ASSERT(volume->rows != NULL);
    if (rows_at > volume->rows_used || volume->rows_used - rows_at < VOLUME_ROW_BYTES)
        return (struct volume_row){ 0 };
    struct reader in = { bytes_make(volume->rows + rows_at, VOLUME_ROW_BYTES) };
    if (journal_rows_run_item_decode(&in, &item) != STATUS_OK ||
        item.position < JOURNAL_PAGE_BYTES || item.position >= volume->bytes ||
        item.bytes > volume->bytes - item.position || item.bytes < BLOCK_HEADER_BYTES ||
        item.bytes > BLOCK_BYTES_MAX)
        return (struct volume_row){ 0 }; /* no block lies so */
    return (struct volume_row){ item.position, item.bytes, item.chain };
}

void volume_rows_set(struct volume *volume, uint32_t rows_at, const struct volume_row *row)
{
    struct journal_run_item item = { row->position, row->bytes, row->chain };

    ASSERT(rows_at + VOLUME_ROW_BYTES <= volume->rows_used);
    struct writer out = writer_make(volume->rows + rows_at, VOLUME_ROW_BYTES);
    journal_rows_run_item_encode(&out, &item);
}

void volume_rows_touch(struct volume *volume)
{
    struct volumes *volumes = volume->volumes;

    if (volume->rows == NULL || volume->is_rows_kept || volume->loaded_next == NULL)
        return;
    DL_DELETE2(volumes->loaded, volume, loaded_prev, loaded_next);
    DL_APPEND2(volumes->loaded, volume, loaded_prev, loaded_next);
}
