/* The directory of a backup, mode 0700:
 *
 *   manifest.json            backup_manifest.h
 *   catalog-GENERATION       net/proto/catalog.h
 *   SHARD-SEQ-EPOCH.blocks   one for each segment
 *
 * A run only adds: to the ends of files, new files, the next catalog. When all that is synced it
 * replaces the manifest, and only then deletes what the new catalog does not name. So there is a
 * whole backup at every moment. One run writes at a time, and none reads meanwhile (flock).
 *
 * A function that returns an int returns an enum admin_code. */
#pragma once

#include "tools/admin/admin.h"
#include "net/proto/catalog.h"
#include "tools/backup/core/walk.h"

#define BACKUP_NAME_BYTES 80

/* Supplies the blocks of a backup that is not in a directory, such as one in a bucket. */
struct backup_source {
    /* Fills `out` from the piece's bytes at `offset`. Returns false if the command has to fail. */
    bool (*read)(struct backup_source *source, uint32_t piece, uint64_t offset, uint8_t *out,
        size_t size_bytes);
    int code;         /* of that failure, which is in admin->error */
    bool *is_expired; /* for each piece: retention has deleted some of its blocks */
};

struct backup_dir {
    struct admin *admin;
    const char *path; /* borrowed */
    int descriptor;
    struct catalog catalog; /* generation 0: no run has ended yet */
    char *encoded;          /* which it borrows from */
    size_t encoded_bytes;
    struct backup_source *source; /* borrowed; NULL for a directory */
};

/* To write, it is made if need be, and may have no backup yet. */
int backup_dir_open(struct backup_dir *dir, struct admin *admin, const char *path, bool to_write);
void backup_dir_close(struct backup_dir *dir);
/* `catalog`, whose files are synced, is the backup from now on. */
int backup_dir_commit(
    struct backup_dir *dir, const struct catalog *catalog, uint64_t *out_dropped_bytes);
void backup_dir_piece_name(const struct catalog_piece *piece, char out[BACKUP_NAME_BYTES]);
/* Fails with errno's words. */
int backup_dir_fail(const struct backup_dir *dir, const char *name);

/* Reads the blocks of one file after the other. */
struct backup_dir_file {
    int descriptor;
    struct walk walk;
    uint64_t offset, end;       /* of what comes next, and of what is read */
    struct block_header header; /* of the last block */
    struct bytes block;         /* valid until the next */

    /* private */
    struct mem *mem;
    struct backup_source *source;
    uint32_t piece;
    uint8_t *buffer;
    struct bytes window;
};

/* At the file's beginning, with `end` at its end. False: see errno. */
bool backup_dir_file_open(struct backup_dir_file *file, const struct backup_dir *dir,
    const struct catalog_piece *piece, bool to_write);
/* As walk_step(), and IO. Before the first call `offset`, `end` and `walk` may be set. */
MUST_USE enum status backup_dir_file_next(struct backup_dir_file *file);
/* At `offset`, which moves. False: see errno. */
bool backup_dir_file_write(struct backup_dir_file *file, struct bytes blocks);
void backup_dir_file_close(struct backup_dir_file *file);
