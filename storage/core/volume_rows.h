/* Where the single blocks of a volume lie, in memory: rows of (position, bytes, chain), at the same
 * places as in the volume's footer. Those of a full volume are loaded when somebody reads old
 * blocks, and let go when others need the space. *Kept* are the rows that no footer has: of a
 * volume that got none, of a rotten one, and of what was moved into the volume that is written. */
#pragma once

#include "storage/volumes.h"

#define VOLUME_ROW_BYTES JOURNAL_RUN_ITEM_BYTES

struct volume_row {
    uint32_t position; /* 0: not known */
    uint32_t bytes;
    uint32_t chain;
};

static_assert(sizeof(struct volume_row) == VOLUME_ROW_BYTES, "a row is as large as on disk");

/* False: they have to be loaded. */
static inline bool volume_has_rows(const struct volume *volume)
{
    return volume->rows != NULL;
}
/* The rows are the volume's from here on; what it had is freed. */
void volume_rows_put(struct volume *volume, uint8_t *rows, uint32_t size_bytes, bool is_kept);
/* They can be loaded again. */
void volume_rows_let_go(struct volume *volume);
void volume_rows_drop(struct volume *volume);
/* Further rows behind those that are kept; the place of the first. */
uint32_t volume_rows_add(struct volume *volume, const struct volume_row *rows, uint32_t count);
/* Position 0 if there is no such row. */
struct volume_row volume_rows_get(const struct volume *volume, uint32_t rows_at);
void volume_rows_set(struct volume *volume, uint32_t rows_at, const struct volume_row *row);
/* Somebody uses them: others go first. */
void volume_rows_touch(struct volume *volume);
