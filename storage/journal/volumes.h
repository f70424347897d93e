/* The files of the journal. A volume is made ahead of need: written full of zeroes in small steps
 * that leave the disk to appends, its head last, under a name of its own until all of that is
 * durable (NNNNNNNN.new), then renamed to NNNNNNNN.vol. A volume that holds nothing any more is
 * used again: a new head with a new uuid and the next generation, durable before its first commit.
 *
 * Files that are written stay open, and of the others as many as were used last: descriptors do not
 * grow with the disk. Free volumes that nobody needed for long go back to the file system: load
 * moves from node to node, and what a node once held for a busy shard is space for others. */
#pragma once

#include "base/env.h"
#include "storage/core/volume.h"

#define VOLUME_ROWS_BYTES_MAX MIB(16)
#define VOLUME_FILE_FLAGS                                                                          \
    (ENV_FILE_READ | ENV_FILE_WRITE | ENV_FILE_DIRECT | ENV_FILE_DSYNC | ENV_FILE_PROMPT)

enum volume_step {
    VOLUME_IDLE,
    VOLUME_OPENING,
    VOLUME_MEASURING, /* a reused one whose size the restart took from the catalog */
    VOLUME_RESIZING,
    VOLUME_FILLING,
    VOLUME_FLUSHING, /* the zeroes so far */
    VOLUME_PAUSING,
    VOLUME_HEAD,
    VOLUME_SYNCING,
    VOLUME_FILLED,    /* a new one: the handle that filled it is closed */
    VOLUME_REOPENING, /* and one is opened whose writes are durable */
    VOLUME_RENAMING,
    VOLUME_DIR,
    VOLUME_CLOSING,
    VOLUME_UNLINKING,
};

/* What the one that is prepared becomes. */
enum volume_purpose {
    VOLUME_TO_USE,  /* a spare */
    VOLUME_TO_KEEP, /* FREE, and kept back */
    VOLUME_TO_FREE,
};

struct volume_options {
    struct env *env;
    const char *dir; /* copied */
    struct uuid cluster, node, disk;
    uint64_t volume_bytes;
    uint64_t grown_bytes_max; /* of the volumes of a large journal; 0: they do not grow */
    uint64_t first_volume_bytes;
    uint32_t files_limit;      /* open at once, those that are written apart; 0: VOLUME_FILES_MAX */
    uint64_t rows_bytes_limit; /* of rows that can be loaded again; 0: VOLUME_ROWS_BYTES_MAX */
};

struct volumes;
typedef void (*volumes_cb)(struct volumes *volumes, void *context);

struct volumes {
    struct env *env;
    struct volume_options options;
    char dir[ENV_PATH_BYTES_MAX];
    struct volume_set set;
    uint32_t count;
    struct volume *by_number; /* hash */

    struct volume *opened; /* those with an open file, used last at the end */
    uint32_t opened_count, closing_count;

    uint32_t next_number;
    uint64_t next_generation;
    uint64_t table_bytes;  /* what a TABLE has beside the volumes: segments and fences */
    uint64_t space_bytes;  /* what new files may take before the reserve begins */
    bool is_reserve_gone;  /* not even the reserve is there */
    bool is_crowded;       /* as many as there may be: told once */
    bool is_boot_durable;  /* until then a suspect volume may be all that tells of a loss */
    uint64_t filled_bytes; /* counter */
    uint64_t recycled_count, returned_count;

    /* the one preparation, private */
    struct volume *preparing;
    bool is_new;
    enum volume_purpose purpose;
    bool is_urgent;
    bool is_cancelled;
    uint64_t step_at_ns;
    uint64_t rested_ns;   /* the pause after the last step lasts until then, at least */
    uint64_t quiet_at_ns; /* the journal, unless another commit comes */
    uint64_t position;
    uint64_t due_bytes; /* so much should be filled by now, if it is paced */
    uint8_t *buffer;
    enum volume_step step;
    enum status status; /* of the last preparation */
    struct env_req req;
    struct env_timer timer;
    volumes_cb done;
    void *context;

    /* the one that is given back, private */
    struct volume *returning;
    struct env_req return_req;
    uint64_t counted_at_ns;
    uint32_t least_usable; /* since then */
    uint32_t surplus;
    uint32_t given_count; /* for the reserve, since one of it was made */
};

void volumes_init(struct volumes *volumes, const struct volume_options *options);
/* Its files are closed. */
void volumes_deinit(struct volumes *volumes);
/* Forgets all volumes, and keeps the options. Precondition: their files are closed. */
void volumes_reset(struct volumes *volumes);
/* "<dir>/0000002a.vol"; `out` has ENV_PATH_BYTES_MAX. */
void volumes_path(const struct volumes *volumes, uint32_t number, const char *suffix, char *out);
struct volume *volumes_add(struct volumes *volumes, uint32_t number);
/* Its file is closed, and nobody points at it. */
void volumes_remove(struct volumes *volumes, struct volume *volume);
struct volume *volumes_by_number(const struct volumes *volumes, uint32_t number);
struct volume *volumes_find(const struct volumes *volumes, uint32_t number, uint64_t generation);
static inline struct volume *volumes_spare(const struct volumes *volumes)
{
    return volumes->set.spares;
}
static inline struct volume *volumes_free_one(const struct volumes *volumes)
{
    return volumes->set.frees;
}
/* Of what can be used without a further file, behind the next one. */
uint64_t volumes_more_space(const struct volumes *volumes);
/* FULL ones that hold nothing become FREE; not the newest of them: should the current one's TABLE
 * be damaged, its own says what was known. */
void volumes_collect(struct volumes *volumes);
/* For a boot that has nowhere to go on: the oldest FULL one that holds nothing is kept back. Only
 * one that could have been collected while `current` was written. False: there is none. */
bool volumes_collect_oldest(struct volumes *volumes, const struct volume *current);
/* What is no append has somewhere to go on a full disk. */
static inline bool volumes_has_reserve(const struct volumes *volumes)
{
    return volumes->set.kept_back_count > 0 || !volumes->is_reserve_gone;
}
/* As many are kept as there should be, and all are small. */
bool volumes_is_reserve_whole(const struct volumes *volumes);
/* Into the reserve. A small one takes the place of a larger one there. */
void volumes_keep(struct volume *volume);
/* A boot: one more of those that hold nothing is of the reserve, the smallest. False: there is
 * none. */
bool volumes_keep_another(struct volumes *volumes);
/* Volumes for what is no append on a full disk: kept back, or in use for that until now, and empty.
 */
uint32_t volumes_reserve_count(const struct volumes *volumes);
/* No new file of the usual size: what is free is kept in reserve. */
static inline bool volumes_is_space_low(const struct volumes *volumes)
{
    return volumes->space_bytes < volumes->options.volume_bytes;
}
/* Of all that may be made: those of the reserve, which are smaller than others, so that a restart
 * knows them. Where there was no space for small ones it has others, too. */
uint64_t volumes_smallest_bytes(const struct volumes *volumes);
static inline struct volumes *volumes_of(const struct volume *volume)
{
    return CONTAINER_OF(volume->set, struct volumes, set);
}
static inline bool volume_is_small(const struct volume *volume)
{
    return volume->bytes <= volumes_smallest_bytes(volumes_of(volume));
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
/* The same for a FREE one that is suspect, if there is one. It stays FREE. */
void volumes_prepare_suspect(struct volumes *volumes, volumes_cb done, void *context);
static inline bool volumes_is_preparing(const struct volumes *volumes)
{
    return volumes->step != VOLUME_IDLE;
}
/* When so much of the current volume is used, the next one is prepared. */
static inline uint64_t volumes_prepare_at_bytes(const struct volume *current)
{
    return current->bytes / 4;
}
/* A commit has ended, at `used_bytes` of the current volume. It sets the pace of the next one. */
void volumes_note_commit(
    struct volumes *volumes, const struct volume *current, uint64_t used_bytes);
/* No pauses any more: the current volume is nearly full. */
void volumes_hurry(struct volumes *volumes);
/* The preparation ends at its next step, CANCELLED; for closing. */
void volumes_cancel(struct volumes *volumes);
/* By generation, as recovery reads them. */
void volumes_sort(struct volumes *volumes);
/* The first page of the volume in its present life. */
void volumes_encode_head(const struct volume *volume, uint8_t *page);
/* A life of the volume, new or read from the disk. New ones get a later generation. */
void volumes_identify(struct volume *volume, struct uuid uuid, uint64_t generation);

/* ---- open files ------------------------------------------------------------------------------ */

struct volume_open {
    struct volume *volume;                /* in: pinned by the caller */
    void (*done)(struct volume_open *op); /* in: last touch */
    enum status status;                   /* out: OK, OVERLOAD (no descriptor), IO */

    /* private */
    struct env_file *file;
    struct env_req req;
};

/* True: the file is open. False: it is being opened, and done comes. */
bool volumes_file_open(struct volume_open *op);
/* volume->file was opened: it counts, and another may be closed for it. */
void volumes_file_adopt(struct volume *volume);
/* The process may open no more files: fewer of these stay open from now on. False: none can be
 * spared. */
bool volumes_file_spare(struct volumes *volumes);
/* Starts to close all files. They are closed when `closing_count` is 0. */
void volumes_close_files(struct volumes *volumes);
/* The file is the caller's, to be closed. */
struct env_file *volumes_file_take(struct volume *volume);

/* ---- back to the file system ----------------------------------------------------------------- */

/* Unlinks a FREE one, while no other is RETURNING. */
void volumes_return(struct volumes *volumes, struct volume *volume);
/* To be called all the time. As many volumes as were free throughout `idle_ns`, but for one, are
 * unlinked, one at a time; none while space is low, or if it is 0. A power cut may bring a file
 * back: it is free then, too. */
void volumes_return_idle(struct volumes *volumes, uint64_t idle_ns);
/* Volumes of the reserve hold blocks that were moved, and the file system has no space for further
 * ones: a free volume is given back for them. If others take its space four times, larger ones are
 * kept back. */
void volumes_return_for_reserve(struct volumes *volumes);
