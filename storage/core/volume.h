/* Core. What each volume of the journal is used for, and where its blocks lie.
 *
 *   PREPARING -> SPARE -> CURRENT -> FULL -> FREE -> RETURNING -> (no file)
 *       ^                                      |
 *       '--------------------------------------'
 *
 * A few small free ones are kept back: when the disk is full to its last byte they take, in turns,
 * what is no append.
 *
 * A volume's *rows* say where its single blocks lie, at the same places as in its footer. Those of
 * a full volume are loaded when somebody reads old blocks, and let go when others need the memory.
 * *Kept* are the rows that no footer has: of a volume that got none, of a rotten one, and of what
 * was moved into the volume that is written. */
#pragma once

#include "base/hash.h"
#include "base/mem.h"
#include "storage/core/journal_format.h"

/* One is written, the one before it is kept, one becomes free: so they go round. */
#define VOLUMES_FOR_CONTROL 3u
/* One more takes what a recovery copies. */
#define VOLUMES_KEPT_BACK (VOLUMES_FOR_CONTROL + 1u)

enum volume_state {
    VOLUME_PREPARING,
    VOLUME_SPARE,
    VOLUME_CURRENT,
    VOLUME_FULL,
    VOLUME_FREE,
    VOLUME_RETURNING, /* to the file system */
};

struct volume {
    uint32_t number;
    enum volume_state state; /* by volume_set_state() */
    uint64_t generation;
    struct uuid uuid;
    uint32_t seed;
    uint64_t bytes;
    uint64_t footer_position; /* 0: none */
    uint32_t footer_bytes;
    uint32_t live_count; /* blocks that a segment's index points at: volume_hold(), _release() */
    uint64_t live_bytes; /* of them, about */
    uint32_t pin_count;  /* readers: volume_pin(), volume_unpin() */
    uint64_t stuck_at; /* segment_store_move.c: something in it could not be moved then; 0: never */
    uint64_t later_seq; /* recovery: of its first valid commit, if that is behind a damaged TABLE */
    bool has_head;      /* recovery: its life is known, from its head or the footer before it */
    bool is_head_read;  /* recovery: its own head is whole */
    bool is_suspect;    /* its beginning is gone: a boot asks whether the log went on in it */
    bool is_applied;    /* recovery: all that it says counts, not only where blocks lie */
    bool is_dirty;      /* pieces of a torn commit may lie where the next one goes */
    bool is_kept_back;  /* FREE, and for a full disk */
    bool is_for_control;         /* it was: it is again when it is empty */
    bool is_unmeasured;          /* `bytes` comes from the catalog, and the file may differ */
    bool is_cataloged;           /* the catalog's file for its generation is up to date */
    struct catalog_entry *entry; /* recovery: this replaces its head; NULL: the head is read */
    struct env_file *file;
    struct volume *prev, *next;

    /* private */
    struct volume_set *set; /* borrowed; NULL: of a test */
    struct volume **group;  /* the list of the set that it is in, or NULL */
    struct volume *group_prev, *group_next;
    uint8_t *rows;
    uint32_t rows_used, rows_capacity;
    uint32_t page_read_count; /* reads of single footer pages (segment_store_list.c) */
    bool is_rows_kept;
    bool has_lost_rows; /* some blocks were not found when its rows were made again */
    uint8_t *missed; /* pages that the disk did not give then (segment_store_rows.c); NULL: none */
    uint64_t missed_at_ns;
    struct volume *loaded_prev, *loaded_next;
    struct volume *opened_prev, *opened_next; /* of those with an open file */
    UT_hash_handle hh;                        /* by number */
};

/* All volumes of a node, in groups by their use: a commit asks for these, so nobody walks the list
 * for it. */
struct volume_set {
    struct mem *mem;           /* in */
    uint64_t rows_bytes_limit; /* in: of rows that can be loaded again */
    struct volume *list;       /* in the order in which they came */
    uint64_t bytes;            /* of all */

    struct volume *spares, *frees; /* that nobody reads */
    uint32_t usable_count;         /* of both: they can take over without a further file */
    uint64_t usable_bytes;
    struct volume *kept_back;
    uint32_t kept_back_count;
    struct volume *empties; /* FULL without a live block */
    struct volume *newest_full;

    struct volume *loaded;    /* those with rows that can be loaded again, used last at the end */
    uint64_t rows_bytes;      /* of these */
    uint64_t rows_kept_bytes; /* of the others */
};

/* Returns true if the place of its footer is known, and is possible. */
bool volume_has_footer(const struct volume *volume);
struct journal_volume_row volume_table_row(const struct volume *volume);
void volume_set_bytes(struct volume *volume, uint64_t bytes);
void volume_set_state(struct volume *volume, enum volume_state state);
/* `count` blocks of a segment's index lie in it, or no longer. */
void volume_hold(struct volume *volume, uint32_t count, uint32_t bytes);
void volume_release(struct volume *volume, uint32_t count, uint32_t bytes);
/* While somebody reads it, it is not used again. */
void volume_pin(struct volume *volume);
void volume_unpin(struct volume *volume);
/* If it is free, and fewer than VOLUMES_KEPT_BACK are kept. */
void volume_keep_back(struct volume *volume);
/* It is kept no longer. */
void volume_let_go(struct volume *volume);
/* One that was kept back is as free as others now. False: there is none. */
bool volume_use_kept(struct volume_set *set);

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
/* Decodes the VOLUME_ROW_BYTES at `bytes`. Returns position 0 if no block can lie there. */
struct volume_row volume_row_decode(const struct volume *volume, const uint8_t *bytes);
/* Position 0 if there is no such row. */
struct volume_row volume_rows_get(const struct volume *volume, uint32_t rows_at);
void volume_rows_set(struct volume *volume, uint32_t rows_at, const struct volume_row *row);
/* Somebody uses them: others go first. */
void volume_rows_touch(struct volume *volume);
