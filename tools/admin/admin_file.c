/* See admin_file.h. */
#include "tools/admin/admin_file.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/text.h"
#include "net/json.h"

#define ADMIN_FILE_BYTES_MAX (1u << 20)

enum status admin_file_load(struct admin *admin, const char *path, char **out, size_t *out_bytes)
{
    return env_uv_load_file(admin->env, path, ADMIN_FILE_BYTES_MAX, out, out_bytes);
}

enum status admin_file_json(
    struct admin *admin, const char *path, struct json_value **out, char *error)
{
    char *text;
    size_t text_bytes;

    TRY(admin_file_load(admin, path, &text, &text_bytes));
    enum status status = json_parse(bytes_make(text, text_bytes), out, error);
    mem_free(admin->mem, text);
    return status;
}

static enum status status_of_errno(int code)
{
    switch (code) {
    case ENOENT:
    case ENOTDIR:
        return STATUS_NOT_FOUND;
    case EACCES:
    case EPERM:
    case EROFS:
        return STATUS_DENIED;
    case ENOSPC:
    case EDQUOT:
        return STATUS_FULL;
    default:
        return STATUS_IO;
    }
}

static enum status descriptor_write(int descriptor, struct bytes text)
{
    while (text.size_bytes > 0) {
        ssize_t written = write(descriptor, text.base, text.size_bytes);

        if (written < 0 && errno == EINTR)
            continue;
        if (written < 0)
            return status_of_errno(errno);
        text.base += written;
        text.size_bytes -= (size_t)written;
    }
    return fsync(descriptor) == 0 ? STATUS_OK : status_of_errno(errno);
}

enum status admin_file_replace(const char *path, struct bytes text, unsigned mode)
{
    char beside[ADMIN_PATH_BYTES + 32];

    if (!text_format(beside, sizeof(beside), "%s.%d.new", path, (int)getpid()))
        return STATUS_TOO_LARGE;
    (void)unlink(beside); /* of a process that had this pid before, or a link */
    int descriptor =
        open(beside, O_WRONLY | O_CREAT | O_EXCL | O_NOFOLLOW | O_CLOEXEC, (mode_t)mode);
    if (descriptor < 0)
        return status_of_errno(errno);
    enum status status = descriptor_write(descriptor, text);
    if (close(descriptor) != 0 && status == STATUS_OK)
        status = status_of_errno(errno);
    if (status == STATUS_OK && rename(beside, path) != 0)
        status = status_of_errno(errno);
    if (status != STATUS_OK)
        (void)unlink(beside);
    return status;
}

static bool owner_is_fine(const struct stat *found)
{
    return found->st_uid == geteuid() || found->st_uid == 0;
}

struct admin_contents admin_dir_contents(const char *dir)
{
    struct admin_contents out = {};
    DIR *folder = opendir(dir);
    const struct dirent *entry;
    struct stat found;

    while (folder != NULL && (entry = readdir(folder)) != NULL) {
        if (strcmp(entry->d_name, ".") == 0 || strcmp(entry->d_name, "..") == 0)
            continue;
        out.has_some = true;
        out.has_lock = out.has_lock || strcmp(entry->d_name, "tidemq.lock") == 0;
        out.has_cluster =
            out.has_cluster || out.has_lock || strcmp(entry->d_name, "cluster.json") == 0;
        out.has_strangers =
            out.has_strangers ||
            fstatat(dirfd(folder), entry->d_name, &found, AT_SYMLINK_NOFOLLOW) != 0 ||
            !owner_is_fine(&found);
    }
    if (folder != NULL)
        (void)closedir(folder);
    return out;
}

int admin_dir_check(struct admin *admin, const char *dir)
{
    struct stat link, found;

    if (lstat(dir, &link) != 0 || stat(dir, &found) != 0)
        return ADMIN_DONE; /* the code that opens the directory reports the error */
    if (!owner_is_fine(&link) || !owner_is_fine(&found))
        return admin_fail(admin, ADMIN_DENIED, dir,
            "select your own cluster with --dir or --context, or run tidectl as the owner",
            "it belongs to another user (%u) and is not trusted",
            owner_is_fine(&link) ? found.st_uid : link.st_uid);
    if ((found.st_mode & (S_IWGRP | S_IWOTH)) == 0)
        return ADMIN_DONE;
    struct admin_contents contents = admin_dir_contents(dir);
    if (contents.has_some && !contents.has_cluster)
        return ADMIN_DONE; /* /tmp, say: no cluster, and nothing that is ours to change */
    if (found.st_uid != geteuid() || (found.st_mode & S_ISVTX) != 0 || contents.has_strangers)
        return admin_fail(admin, ADMIN_DENIED, dir,
            "if you trust its contents, run chmod go-w and chown on it",
            "other users can write to this directory, so it is not trusted");
    /* Some file systems have no modes: then there is nothing to take away. */
    if (chmod(dir, found.st_mode & 07777 & ~(mode_t)(S_IWGRP | S_IWOTH)) == 0)
        admin_note(
            admin, "note: other users could write to %s; their write permission was removed", dir);
    return ADMIN_DONE;
}

static const char *environment(const char *variable)
{
    const char *value = getenv(variable);

    return value != NULL && value[0] != 0 ? value : NULL;
}

const char *admin_dir(const struct admin *admin)
{
    return admin->place.dir != NULL ? admin->place.dir : ".tidemq";
}

void admin_place_from_environment(struct admin *admin)
{
    admin->place.is_said = admin->place.dir != NULL || admin->place.context != NULL;
    if (admin->place.is_said)
        return;
    if (admin->place.meta == NULL)
        admin->place.meta = environment("TIDEMQ_META");
    if (admin->place.tls == NULL)
        admin->place.tls = environment("TIDEMQ_TLS");
    admin->place.context = environment("TIDEMQ_CONTEXT");
    admin->place.dir = environment("TIDEMQ_DIR");
}
