/* See backup_dir.h. */
#include "tools/backup/backup_dir.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/text.h"
#include "tools/admin/admin_file.h"
#include "tools/backup/backup_manifest.h"

#define MANIFEST           "manifest.json"
#define MANIFEST_BYTES_MAX (64u << 20)
#define WINDOW_BYTES       (2 * (size_t)BLOCK_BYTES_MAX)

int backup_dir_fail(const struct backup_dir *dir, const char *name)
{
    bool is_denied = errno == EACCES || errno == EPERM;
    const char *hint = errno == ENOSPC || errno == EDQUOT
                           ? "free disk space, then run the command again to resume; the last "
                             "complete backup is intact"
                           : NULL;

    return admin_fail(dir->admin, is_denied ? ADMIN_DENIED : ADMIN_FAILED, dir->path, hint,
        "%s: %s", name, strerror(errno));
}

void backup_dir_piece_name(const struct catalog_piece *piece, char out[BACKUP_NAME_BYTES])
{
    (void)text_format(out, BACKUP_NAME_BYTES, "%" PRIu64 "-%" PRIu64 "-%" PRIu64 ".blocks",
        piece->shard, piece->seq, piece->epoch);
}

static void catalog_name(uint64_t generation, char out[BACKUP_NAME_BYTES])
{
    (void)text_format(out, BACKUP_NAME_BYTES, "catalog-%" PRIu64, generation);
}

static void path_of(const struct backup_dir *dir, const char *name, char out[ADMIN_PATH_BYTES])
{
    (void)text_format(out, ADMIN_PATH_BYTES, "%s/%s", dir->path, name);
}

static uint32_t crc_of(const void *catalog, size_t size_bytes)
{
    uint32_t crc;

    memcpy(&crc, (const uint8_t *)catalog + size_bytes - sizeof(crc), sizeof(crc));
    return crc;
}

/* What a run makes beside the manifest, also one that is killed. Nothing else is ever deleted. */
static bool is_ours(const char *name)
{
    static const char *const patterns[] = { "+([0-9])-+([0-9])-+([0-9]).blocks",
        "catalog-+([0-9])?(.+([0-9]).new)", MANIFEST ".+([0-9]).new" };

    for (size_t i = 0; i < ARRAY_COUNT(patterns); i++) {
        if (fnmatch(patterns[i], name, FNM_EXTMATCH) == 0)
            return true;
    }
    return false;
}

/* ---- opening --------------------------------------------------------------------------------- */

static int unreadable(const struct backup_dir *dir, const char *name, enum status status)
{
    if (status == STATUS_VERSION)
        return admin_fail(dir->admin, ADMIN_FAILED, dir->path, "use the tidectl of that version",
            "a later version of TideMQ wrote this backup");
    if (status == STATUS_DENIED)
        return admin_fail(
            dir->admin, ADMIN_DENIED, dir->path, NULL, "%s: %s", name, status_text(status));
    return admin_fail(dir->admin, ADMIN_CHECK_FAILED, dir->path,
        "use another copy of this backup, or take a new backup into an empty directory", "%s is %s",
        name, status == STATUS_NOT_FOUND ? "missing" : "damaged");
}

/* Without a manifest it holds nothing, or what a first run left when it was killed. */
static int check_unused(const struct backup_dir *dir)
{
    DIR *folder = opendir(dir->path);
    const struct dirent *entry;
    int code = ADMIN_DONE;

    if (folder == NULL)
        return backup_dir_fail(dir, ".");
    while (code == ADMIN_DONE && (entry = readdir(folder)) != NULL) {
        const char *name = entry->d_name;

        if (strcmp(name, ".") != 0 && strcmp(name, "..") != 0 && strcmp(name, "lost+found") != 0 &&
            !is_ours(name))
            code =
                admin_fail(dir->admin, ADMIN_CONFLICT, dir->path, "use an empty or new directory",
                    "the directory is not a backup and is not empty: it contains %s", name);
    }
    (void)closedir(folder);
    return code;
}

static int load(struct backup_dir *dir, bool to_write)
{
    char path[ADMIN_PATH_BYTES], name[BACKUP_NAME_BYTES], *text;
    struct admin *admin = dir->admin;
    struct backup_manifest manifest;
    size_t text_bytes;

    path_of(dir, MANIFEST, path);
    enum status status = env_uv_load_file(admin->env, path, MANIFEST_BYTES_MAX, &text, &text_bytes);
    if (status == STATUS_NOT_FOUND && to_write)
        return check_unused(dir);
    if (status == STATUS_NOT_FOUND)
        return admin_fail(dir->admin, ADMIN_NOT_FOUND, dir->path,
            "`tidectl cluster backup DIR` takes a backup, or finishes an interrupted one",
            "the directory contains no complete backup: it has no " MANIFEST);
    if (status == STATUS_OK) {
        status = backup_manifest_decode(bytes_make(text, text_bytes), &manifest);
        mem_free(admin->mem, text);
    }
    if (status != STATUS_OK)
        return unreadable(dir, MANIFEST, status);
    catalog_name(manifest.generation, name);
    path_of(dir, name, path);
    status =
        env_uv_load_file(admin->env, path, CATALOG_BYTES_MAX, &dir->encoded, &dir->encoded_bytes);
    if (status == STATUS_OK)
        status =
            catalog_decode(admin->mem, bytes_make(dir->encoded, dir->encoded_bytes), &dir->catalog);
    if (status == STATUS_OK && crc_of(dir->encoded, dir->encoded_bytes) != manifest.catalog_crc)
        status = STATUS_CORRUPT;
    return status == STATUS_OK ? ADMIN_DONE : unreadable(dir, name, status);
}

/* A directory that was just made outlives a power cut only if its parent is synced. */
static bool sync_parent(const struct backup_dir *dir)
{
    int parent = openat(dir->descriptor, "..", O_RDONLY | O_DIRECTORY | O_CLOEXEC);

    if (parent < 0)
        return errno == EACCES;
    bool is_synced = fsync(parent) == 0;
    (void)close(parent);
    return is_synced;
}

int backup_dir_open(struct backup_dir *dir, struct admin *admin, const char *path, bool to_write)
{
    *dir = (struct backup_dir){ .admin = admin, .path = path, .descriptor = -1 };
    if (strlen(path) + BACKUP_NAME_BYTES >= ADMIN_PATH_BYTES)
        return admin_fail(
            admin, ADMIN_USAGE, "backup", NULL, "the path of the directory is too long");
    if (to_write && mkdir(path, 0700) != 0 && errno != EEXIST)
        return backup_dir_fail(dir, "cannot create the directory");
    dir->descriptor = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (dir->descriptor < 0 && errno == ENOENT)
        return admin_fail(admin, ADMIN_NOT_FOUND, path, NULL, "there is no such directory");
    if (dir->descriptor < 0)
        return backup_dir_fail(dir, "cannot open the directory");
    if (flock(dir->descriptor, (to_write ? LOCK_EX : LOCK_SH) | LOCK_NB) != 0 &&
        errno == EWOULDBLOCK)
        return admin_fail(admin, ADMIN_CONFLICT, path, "wait until that command has finished",
            "another backup, verification or restore is using this directory");
    int code = load(dir, to_write);
    if (code == ADMIN_DONE && to_write && (fchmod(dir->descriptor, 0700) != 0 || !sync_parent(dir)))
        return backup_dir_fail(dir, "cannot restrict access to the directory, or sync its parent");
    return code;
}

void backup_dir_close(struct backup_dir *dir)
{
    if (dir->descriptor >= 0)
        (void)close(dir->descriptor);
    catalog_deinit(&dir->catalog, dir->admin->mem);
    mem_free(dir->admin->mem, dir->encoded);
}

/* ---- the commit ------------------------------------------------------------------------------ */

static int name_compare(const void *a, const void *b)
{
    return strcmp((const char *)a, (const char *)b);
}

/* What cannot be deleted now goes with the next run. */
static uint64_t prune(const struct backup_dir *dir, const struct catalog *catalog)
{
    size_t count = (size_t)catalog->piece_count + 1;
    char *names = (char *)mem_alloc(dir->admin->mem, count * BACKUP_NAME_BYTES);
    DIR *folder = opendir(dir->path);
    const struct dirent *entry;
    uint64_t dropped_bytes = 0;
    struct stat found;

    catalog_name(catalog->head.generation, names);
    for (size_t i = 1; i < count; i++)
        backup_dir_piece_name(&catalog->pieces[i - 1], names + i * BACKUP_NAME_BYTES);
    qsort(names, count, BACKUP_NAME_BYTES, name_compare);
    while (folder != NULL && (entry = readdir(folder)) != NULL) {
        const char *name = entry->d_name;

        if (!is_ours(name) || bsearch(name, names, count, BACKUP_NAME_BYTES, name_compare) != NULL)
            continue;
        if (fstatat(dir->descriptor, name, &found, AT_SYMLINK_NOFOLLOW) == 0 &&
            unlinkat(dir->descriptor, name, 0) == 0 && strstr(name, ".blocks") != NULL)
            dropped_bytes += (uint64_t)found.st_size;
    }
    if (folder != NULL)
        (void)closedir(folder);
    mem_free(dir->admin->mem, names);
    return dropped_bytes;
}

static int replace(const struct backup_dir *dir, const char *name, struct bytes content)
{
    char path[ADMIN_PATH_BYTES];

    path_of(dir, name, path);
    enum status status = admin_file_replace(path, content, 0600);
    if (status != STATUS_OK)
        return admin_fail(dir->admin, ADMIN_FAILED, path, "the last complete backup is intact",
            "%s", status_text(status));
    return fsync(dir->descriptor) == 0 ? ADMIN_DONE : backup_dir_fail(dir, name);
}

int backup_dir_commit(
    struct backup_dir *dir, const struct catalog *catalog, uint64_t *out_dropped_bytes)
{
    struct mem *mem = dir->admin->mem;
    char name[BACKUP_NAME_BYTES];
    struct catalog again;
    size_t size_bytes;
    uint8_t *encoded = catalog_encode(mem, catalog, &size_bytes);
    char *manifest = backup_manifest_encode(mem, catalog, crc_of(encoded, size_bytes));
    int code;

    catalog_name(catalog->head.generation, name);
    if (size_bytes > CATALOG_BYTES_MAX || strlen(manifest) > MANIFEST_BYTES_MAX ||
        catalog_decode(mem, bytes_make(encoded, size_bytes), &again) != STATUS_OK) {
        code = admin_fail(dir->admin, ADMIN_FAILED, dir->path, "the last complete backup is intact",
            "the metadata is too large or inconsistent, so this backup could not be restored");
    } else {
        catalog_deinit(&again, mem);
        code = replace(dir, name, bytes_make(encoded, size_bytes));
    }
    if (code == ADMIN_DONE)
        code = replace(dir, MANIFEST, bytes_from_text(manifest));
    if (code == ADMIN_DONE)
        *out_dropped_bytes = prune(dir, catalog);
    mem_free(mem, manifest);
    mem_free(mem, encoded);
    return code;
}

/* ---- files of blocks ------------------------------------------------------------------------- */

bool backup_dir_file_open(struct backup_dir_file *file, const struct backup_dir *dir,
    const struct catalog_piece *piece, bool to_write)
{
    char name[BACKUP_NAME_BYTES];
    struct stat found;

    backup_dir_piece_name(piece, name);
    *file = (struct backup_dir_file){ .mem = dir->admin->mem,
        .walk = { .segment = catalog_segment(piece), .base = piece->base } };
    if (dir->source != NULL) {
        file->descriptor = -1;
        file->source = dir->source;
        file->piece = (uint32_t)(piece - dir->catalog.pieces);
        file->end = piece->bytes;
        return true;
    }
    file->descriptor = openat(dir->descriptor, name,
        (to_write ? O_RDWR | O_CREAT | O_NOFOLLOW : O_RDONLY) | O_CLOEXEC | O_NONBLOCK, 0600);
    if (file->descriptor < 0)
        return false;
    if (fstat(file->descriptor, &found) == 0)
        file->end = (uint64_t)found.st_size;
    return true;
}

static MUST_USE enum status fill(struct backup_dir_file *file)
{
    size_t wanted = u64_min(WINDOW_BYTES, file->end - u64_min(file->end, file->offset));
    size_t have = file->window.size_bytes;

    if (have >= u64_min(wanted, BLOCK_BYTES_MAX))
        return STATUS_OK;
    if (file->buffer == NULL)
        file->buffer = (uint8_t *)mem_realloc(file->mem, NULL, wanted);
    else if (have > 0)
        memmove(file->buffer, file->window.base, have);
    file->window = bytes_make(file->buffer, have);
    if (file->source != NULL) {
        if (!file->source->read(
                file->source, file->piece, file->offset + have, file->buffer + have, wanted - have))
            return STATUS_IO;
        file->window.size_bytes = wanted;
    }
    while (file->window.size_bytes < wanted) {
        have = file->window.size_bytes;
        ssize_t got = pread(
            file->descriptor, file->buffer + have, wanted - have, (off_t)(file->offset + have));

        if (got == 0)
            file->end = file->offset + have; /* it is shorter than it should be */
        if (got == 0 || (got < 0 && errno != EINTR))
            return got == 0 ? STATUS_OK : STATUS_IO;
        file->window.size_bytes += got < 0 ? 0 : (size_t)got;
    }
    return STATUS_OK;
}

enum status backup_dir_file_next(struct backup_dir_file *file)
{
    size_t used_bytes = 0;

    TRY(fill(file));
    enum status status = walk_step(&file->walk, file->window, &file->header, &used_bytes);
    if (status == STATUS_END)
        return status;
    file->block = bytes_make(file->window.base, used_bytes);
    file->window = bytes_after(file->window, used_bytes);
    file->offset += used_bytes;
    return status;
}

bool backup_dir_file_write(struct backup_dir_file *file, struct bytes blocks)
{
    while (blocks.size_bytes > 0) {
        ssize_t put = pwrite(file->descriptor, blocks.base, blocks.size_bytes, (off_t)file->offset);

        if (put < 0 && errno != EINTR)
            return false;
        put = put < 0 ? 0 : put;
        blocks = bytes_after(blocks, (size_t)put);
        file->offset += (uint64_t)put;
    }
    return true;
}

void backup_dir_file_close(struct backup_dir_file *file)
{
    if (file->descriptor >= 0)
        (void)close(file->descriptor);
    mem_free(file->mem, file->buffer);
}
