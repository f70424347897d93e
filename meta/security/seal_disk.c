/* See seal_disk.h. A file that is found is synced, too: a person may have just put it there, or a
 * process that was killed before it had synced the name.
 *
 *   read:   open -> read -> sync -> close -> sync the directory
 *   write:  open PATH.new -> truncate -> write -> sync -> close -> rename -> sync the directory */
#include "meta/security/seal_disk.h"

#include "base/assert.h"
#include "base/text.h"

static struct seal_disk *disk_of(struct env_req *req)
{
    return CONTAINER_OF(req, struct seal_disk, req);
}

static void on_end(struct env_req *req)
{
    disk_of(req)->done(disk_of(req), req->status);
}

static void on_named(struct env_req *req)
{
    struct seal_disk *disk = disk_of(req);
    const char *slash = strrchr(disk->path, '/');
    char directory[ENV_PATH_BYTES_MAX] = ".";

    if (req->status != STATUS_OK || BUG(disk->env, seal_key_not_synced)) {
        on_end(req);
        return;
    }
    if (slash != NULL)
        (void)text_copy(directory, sizeof(directory),
            bytes_make(disk->path, u64_max((size_t)(slash - disk->path), 1)));
    env_dir_sync(disk->env, req, directory, on_end);
}

static void on_closed(struct env_req *req)
{
    struct seal_disk *disk = disk_of(req);

    explicit_bzero(disk->bytes, sizeof(disk->bytes));
    req->status = disk->status;
    if (disk->is_writing && disk->status == STATUS_OK)
        env_path_rename(disk->env, req, disk->path_new, disk->path, on_named);
    else
        on_named(req);
}

static void on_synced(struct env_req *req)
{
    struct seal_disk *disk = disk_of(req);

    disk->status = req->status;
    env_file_close(disk->env, req, disk->handle, on_closed);
}

static void on_transferred(struct env_req *req)
{
    struct seal_disk *disk = disk_of(req);

    if (req->status == STATUS_OK && !disk->is_writing)
        req->status = seal_file_decode(bytes_make(disk->bytes, (size_t)req->result), &disk->file);
    if (req->status == STATUS_OK)
        env_file_sync(disk->env, req, disk->handle, on_synced);
    else
        on_synced(req);
}

static void on_emptied(struct env_req *req)
{
    struct seal_disk *disk = disk_of(req);

    if (req->status == STATUS_OK)
        env_file_write(
            disk->env, req, disk->handle, disk->bytes, disk->size_bytes, 0, on_transferred);
    else
        on_synced(req);
}

static void on_open(struct env_req *req)
{
    struct seal_disk *disk = disk_of(req);

    if (req->status != STATUS_OK)
        on_end(req);
    else if (disk->is_writing)
        env_file_truncate(disk->env, req, disk->handle, 0, on_emptied);
    else
        env_file_read(
            disk->env, req, disk->handle, disk->bytes, sizeof(disk->bytes), 0, on_transferred);
}

void seal_disk_read(struct seal_disk *disk)
{
    disk->is_writing = false;
    env_file_open(disk->env, &disk->req, disk->path, ENV_FILE_READ, &disk->handle, on_open);
}

void seal_disk_write(struct seal_disk *disk)
{
    struct writer out = writer_make(disk->bytes, SEAL_FILE_BYTES_MAX);

    seal_file_encode(&out, &disk->file);
    ASSERT(!out.failed);
    disk->size_bytes = out.used_bytes;
    disk->is_writing = true;
    (void)text_format(disk->path_new, sizeof(disk->path_new), "%s.new", disk->path);
    env_file_open(disk->env, &disk->req, disk->path_new, ENV_FILE_WRITE | ENV_FILE_CREATE,
        &disk->handle, on_open);
}
