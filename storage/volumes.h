/* The files of the journal. A volume is made ahead of need: written full of zeroes in small steps
 * that leave the disk to appends, its head last, under a name of its own until all of that is
 * durable (NNNNNNNN.new), then renamed to NNNNNNNN.vol. A volume that holds nothing any more is
 * used again: a new head with a new uuid and the next generation, durable before its first commit.
 *
 *   (file) -> SPARE -> CURRENT -> FULL -> FREE -> SPARE ...
 *                                          |--> RETURNING -> (no file)
 *                                  DAMAGED: its head could not be read, and nobody named it
 *
 * A few small free ones are kept back: when the disk is full to its last byte they take, in turns,
 * what is no append. Free ones that nobody needed for long go back to the file system. */
#pragma once

#include "base/env.h"
#include "base/hash.h"
#include "net/proto/ids.h"
#include "storage/core/journal_format.h"

#define VOLUME_NAME_BYTES      16
#define VOLUME_FILL_STEP_BYTES KIB(256)
#define VOLUME_ROWS_BYTES_MAX  MIB(16)
/* One is written, the one before it is kept, one becomes free: they go round without a further one.
 */
#define VOLUMES_FOR_CONTROL 3u
/* One more takes what a recovery copies. */
#define VOLUMES_KEPT_BACK (VOLUMES_FOR_CONTROL + 1u)

enum volume_step {
    VOLUME_IDLE,
    VOLUME_OPENING,
    VOLUME_FILLING,
    VOLUME_PAUSING,
    VOLUME_HEAD,
    VOLUME_SYNCING,
    VOLUME_RENAMING,
    VOLUME_DIR,
    VOLUME_CLOSING,
    VOLUME_UNLINKING,
};

enum volume_state {
    VOLUME_PREPARING,
    VOLUME_SPARE,
    VOLUME_CURRENT,
    VOLUME_FULL,
    VOLUME_FREE,
    VOLUME_RETURNING, /* volumes_return.h */
};

struct volumes;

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
    bool has_head;     /* recovery: the head was read */
    bool is_applied;   /* recovery: all that it says counts, not only where blocks lie */
    bool is_dirty;     /* pieces of a torn commit may lie where the next one goes */
    bool is_kept_back; /* FREE, and for a full disk */
    bool is_for_control; /* it was: it is again when it is empty */
    struct env_file *file;
    struct volume *prev, *next;

    /* private */
    struct volumes *volumes; /* borrowed; NULL: of a test, in no list */
    struct volume **group;   /* the list of volumes.h that it is in, or NULL */
    struct volume *group_prev, *group_next;
    uint8_t *rows; /* volume_rows.h */
    uint32_t rows_used, rows_capacity;
    bool is_rows_kept;
    bool has_lost_rows; /* some blocks were not found when its rows were made again */
    uint8_t *missed; /* pages that the disk did not give then (segment_store_rows.c); NULL: none */
    uint64_t missed_at_ns;
    struct volume *loaded_prev, *loaded_next;
    struct volume *opened_prev, *opened_next; /* volume_file.h */
    UT_hash_handle hh;                        /* by number */
};

struct volume_options {
    struct env *env;
    const char *dir; /* copied */
    struct uuid cluster, node, disk;
    uint64_t volume_bytes;
    uint64_t first_volume_bytes;
    uint32_t files_limit;      /* open at once, those that are written apart; 0: VOLUME_FILES_MAX */
    uint64_t rows_bytes_limit; /* of rows that can be loaded again; 0: VOLUME_ROWS_BYTES_MAX */
};

typedef void (*volumes_cb)(struct volumes *volumes, void *context);

struct volumes {
    struct env *env;
    struct volume_options options;
    char dir[ENV_PATH_BYTES_MAX];
    struct volume *list; /* in the order in which they came */
    uint32_t count;
    uint64_t bytes; /* of all */

    /* A commit asks these, so nobody walks the list for it. */
    struct volume *by_number;      /* hash */
    struct volume *spares, *frees; /* that nobody reads */
    struct volume *kept_back;
    uint32_t kept_back_count;
    struct volume *empties; /* FULL without a live block */
    struct volume *newest_full;
    uint32_t usable_count; /* spares and frees */
    uint64_t usable_bytes;

    struct volume *opened; /* those with an open file, used last at the end */
    uint32_t opened_count, closing_count;

    struct volume *loaded;    /* those with rows that can be loaded again, used last at the end */
    uint64_t rows_bytes;      /* of these */
    uint64_t rows_kept_bytes; /* of the others */

    uint32_t next_number;
    uint64_t next_generation;
    uint64_t table_bytes;  /* what a TABLE has beside the volumes: segments and fences */
    uint64_t space_bytes;  /* what new files may take before the reserve begins */
    bool is_reserve_gone;  /* not even the reserve is there */
    bool is_crowded;       /* as many as there may be: told once */
    uint64_t filled_bytes; /* counter */
    uint64_t recycled_count, returned_count;

    /* the one preparation, private */
    struct volume *preparing;
    bool is_new;
    bool is_to_keep; /* it is to be kept back */
    bool is_urgent;
    bool is_cancelled;
    uint64_t step_at_ns;
    uint64_t position;
    uint8_t *buffer;
    enum volume_step step;
    enum status status; /* of the last preparation */
    struct env_req req;
    struct env_timer timer;
    volumes_cb done;
    void *context;

    /* volumes_return.h, private */
    struct volume *returning;
    struct env_req return_req;
    uint64_t counted_at_ns;
    uint32_t least_usable; /* since then */
    uint32_t surplus;
    uint32_t given_count; /* for the reserve, since one of it was made */
};

void volumes_init(struct volumes *volumes, const struct volume_options *options);
/* Files are closed by volumes_close(); frees the list. */
void volumes_deinit(struct volumes *volumes);
/* "<dir>/0000002a.vol"; `out` has ENV_PATH_BYTES_MAX. */
void volumes_path(const struct volumes *volumes, uint32_t number, const char *suffix, char *out);
struct volume *volumes_add(struct volumes *volumes, uint32_t number);
/* Its file is closed, and nobody points at it. */
void volumes_remove(struct volumes *volumes, struct volume *volume);
void volume_set_bytes(struct volume *volume, uint64_t bytes);
void volume_set_state(struct volume *volume, enum volume_state state);
/* `count` blocks of a segment's index lie in it, or no longer. */
void volume_hold(struct volume *volume, uint32_t count, uint32_t bytes);
void volume_release(struct volume *volume, uint32_t count, uint32_t bytes);
/* While somebody reads it, it is not used again. */
void volume_pin(struct volume *volume);
void volume_unpin(struct volume *volume);
struct volume *volumes_by_number(const struct volumes *volumes, uint32_t number);
struct volume *volumes_find(const struct volumes *volumes, uint32_t number, uint64_t generation);
struct volume *volumes_spare(const struct volumes *volumes);
struct volume *volumes_free_one(const struct volumes *volumes);
/* Of what can be used without a further file, behind the next one. */
uint64_t volumes_more_space(const struct volumes *volumes);
/* FULL ones that hold nothing become FREE; not the newest of them: should the current one's TABLE
 * be damaged, its own says what was known. */
void volumes_collect(struct volumes *volumes);
/* What is no append has somewhere to go on a full disk. */
static inline bool volumes_has_reserve(const struct volumes *volumes)
{
    return volumes->kept_back_count > 0 || !volumes->is_reserve_gone;
}
/* If it is free, and fewer than VOLUMES_KEPT_BACK are kept. */
void volume_keep_back(struct volume *volume);
/* It is kept no longer. */
void volume_let_go(struct volume *volume);
/* As many are kept as there should be, and all are small. */
bool volumes_is_reserve_whole(const struct volumes *volumes);
/* A boot: one more of those that hold nothing is of the reserve, the smallest. False: there is
 * none. */
bool volumes_keep_another(struct volumes *volumes);
/* One of these is as free as others now. False: there is none. */
bool volume_use_kept(struct volumes *volumes);
/* Volumes for what is no append on a full disk: kept back, or in use for that until now, and empty.
 */
uint32_t volumes_reserve_count(const struct volumes *volumes);
/* No new file of the usual size: what is free is kept in reserve. */
static inline bool volumes_is_space_low(const struct volumes *volumes)
{
    return volumes->space_bytes < volumes->options.volume_bytes;
}
/* Those that can take over without a further file. */
uint32_t volumes_usable(const struct volumes *volumes);
/* Of all that may be made: those of the reserve, which are smaller than others, so that a restart
 * knows them. Where there was no space for small ones it has others, too. */
uint64_t volumes_smallest_bytes(const struct volumes *volumes);
static inline bool volume_is_small(const struct volume *volume)
{
    return volume->bytes <= volumes_smallest_bytes(volume->volumes);
}
/* Empty, it goes back into the reserve. */
static inline bool volume_is_of_reserve(const struct volume *volume)
{
    return volume->is_for_control || volume_is_small(volume);
}
/* How many there may be: each one's TABLE names them all, and has to fit the smallest. */
uint32_t volumes_max(const struct volumes *volumes);
/* As many: a new one only in the place of another. */
bool volumes_is_crowded(const struct volumes *volumes);
/* Makes a spare: from a FREE one, else a new file. One at a time; `done` may find a failure in
 * volumes->status: FULL (try later), IO (the disk is failed). `is_small`: a new one is of the first
 * size and may come out of the reserve. */
void volumes_prepare(
    struct volumes *volumes, bool is_small, bool is_urgent, volumes_cb done, void *context);
/* The same for a new one of the first size that is kept back. Without space nothing has failed. */
void volumes_prepare_kept(struct volumes *volumes, volumes_cb done, void *context);
static inline bool volumes_is_preparing(const struct volumes *volumes)
{
    return volumes->step != VOLUME_IDLE;
}
/* No pauses any more: the current volume is nearly full. */
void volumes_hurry(struct volumes *volumes);
/* The preparation ends at its next step, CANCELLED; for closing. */
void volumes_cancel(struct volumes *volumes);
/* By generation, as recovery reads them. */
void volumes_sort(struct volumes *volumes);
void volumes_identify(struct volume *volume, struct uuid uuid, uint64_t generation);
