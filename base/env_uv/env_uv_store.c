/* Small files that are read and replaced whole, outside the loop: at a start, or on a worker. */
#include "base/env_uv/env_uv_private.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/text.h"

/* The directory that holds `path`, and the name in it. -1 with errno. */
static int parent_open(const char *path, const char **name)
{
    char parent[ENV_PATH_BYTES_MAX] = ".";
    const char *slash = strrchr(path, '/');

    *name = slash == NULL ? path : slash + 1;
    if (slash != NULL &&
        !text_copy(parent, sizeof(parent), bytes_make(path, (size_t)(slash - path) + 1))) {
        errno = ENAMETOOLONG;
        return -1;
    }
    return open(parent, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
}

/* Syncs and closes it. `code`: an errno of before, or 0. */
static enum status parent_close(int parent, int code)
{
    if (code == 0 && fsync(parent) != 0)
        code = errno;
    close(parent);
    return code == 0 ? STATUS_OK : env_uv_status(code);
}

/* What root makes in a service's directory has to be the service's. 0, or an errno. */
static int hand_over(int parent, const char *name)
{
    struct stat found;

    if (geteuid() != 0)
        return 0;
    if (fstat(parent, &found) != 0)
        return errno;
    if (found.st_uid == 0)
        return 0;
    return fchownat(parent, name, found.st_uid, found.st_gid, AT_SYMLINK_NOFOLLOW) == 0 ? 0 : errno;
}

static int write_new(int parent, const char *name, struct bytes text)
{
    (void)unlinkat(parent, name, 0); /* of an attempt that was cut off */
    int descriptor = openat(parent, name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    int code = descriptor < 0 ? errno : hand_over(parent, name);

    while (code == 0 && text.size_bytes > 0) {
        ssize_t written = write(descriptor, text.base, text.size_bytes);

        if (written >= 0)
            text = bytes_after(text, (size_t)written);
        else if (errno != EINTR)
            code = errno;
    }
    if (code == 0 && fsync(descriptor) != 0)
        code = errno;
    if (descriptor >= 0)
        close(descriptor);
    return code;
}

enum status env_uv_store_replace(const char *path, struct bytes text)
{
    char beside[ENV_PATH_BYTES_MAX];
    const char *name;
    int parent = parent_open(path, &name);

    if (parent < 0)
        return env_uv_status(errno);
    (void)text_format(beside, sizeof(beside), "%s.new", name);
    int code = write_new(parent, beside, text);
    if (code == 0 && renameat(parent, beside, parent, name) != 0)
        code = errno;
    if (code != 0)
        (void)unlinkat(parent, beside, 0);
    return parent_close(parent, code);
}

enum status env_uv_store_remove(const char *path)
{
    const char *name;
    int parent = parent_open(path, &name);

    if (parent < 0)
        return env_uv_status(errno);
    return parent_close(parent, unlinkat(parent, name, 0) == 0 || errno == ENOENT ? 0 : errno);
}

enum status env_uv_store_read(const char *path, char *out, size_t out_bytes)
{
    int descriptor = open(path, O_RDONLY | O_CLOEXEC);
    enum status status = descriptor < 0 ? env_uv_status(errno) : STATUS_OK;
    size_t used_bytes = 0;
    ssize_t got = 1;

    while (status == STATUS_OK && got != 0) {
        got = read(descriptor, out + used_bytes, out_bytes - used_bytes);
        if (got < 0 && errno != EINTR)
            status = env_uv_status(errno);
        used_bytes += got > 0 ? (size_t)got : 0;
        if (used_bytes == out_bytes)
            status = STATUS_TOO_LARGE;
    }
    if (descriptor >= 0)
        close(descriptor);
    out[status == STATUS_OK ? used_bytes : 0] = 0;
    return status;
}

bool env_uv_store_exists(const char *path)
{
    struct stat found;

    return stat(path, &found) == 0;
}

static enum status directory_make(const char *path, bool is_handed_over)
{
    const char *name;

    if (env_uv_store_exists(path))
        return STATUS_OK;
    int parent = parent_open(path, &name);
    if (parent < 0)
        return env_uv_status(errno);
    int code = mkdirat(parent, name, 0700) == 0 || errno == EEXIST ? 0 : errno;
    return parent_close(parent, code == 0 && is_handed_over ? hand_over(parent, name) : code);
}

enum status env_uv_store_directory(const char *path)
{
    char part[ENV_PATH_BYTES_MAX];

    if (path[0] == 0 || strlen(path) >= sizeof(part))
        return STATUS_INVALID;
    for (const char *at = strchr(path + 1, '/'); at != NULL; at = strchr(at + 1, '/')) {
        (void)text_copy(part, sizeof(part), bytes_make(path, (size_t)(at - path)));
        TRY(directory_make(part, false));
    }
    return directory_make(path, true);
}

enum status env_uv_store_lock(const char *directory, int *out)
{
    int descriptor = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

    if (descriptor < 0)
        return env_uv_status(errno);
    /* A file system without such locks is no reason to refuse. */
    if (flock(descriptor, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK) {
        close(descriptor);
        return STATUS_IN_USE;
    }
    *out = descriptor;
    return STATUS_OK;
}

void env_uv_store_unlock(int lock)
{
    close(lock);
}
