/* The process around the loop: what it keeps to itself, and files that it reads at its start. */
#include "base/env_uv/env_uv_private.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <signal.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/text.h"

#define OTHERS 077u /* rights of the group and of everybody */

void env_uv_process_begin(void)
{
    (void)umask(OTHERS);
    (void)signal(SIGHUP, SIG_IGN);
}

void env_uv_process_seal(void)
{
    const struct rlimit none = { 0, 0 };

    (void)setrlimit(RLIMIT_CORE, &none);
    (void)prctl(PR_SET_DUMPABLE, 0, 0, 0, 0); /* a core_pattern with a pipe knows no limit */
}

/* 0, or why others keep their rights. */
static int take_rights(int folder, const char *name, int flags, bool *is_folder)
{
    struct stat found;

    *is_folder = false;
    if (fstatat(folder, name, &found, flags) != 0)
        return errno == ENOENT ? 0 : errno;
    *is_folder = S_ISDIR(found.st_mode);
    if ((!S_ISREG(found.st_mode) && !*is_folder) || (found.st_mode & OTHERS) == 0)
        return 0;
    return fchmodat(folder, name, found.st_mode & 07777u & ~OTHERS, 0) == 0 ? 0 : errno;
}

void env_uv_process_own(struct env *env, const char *path)
{
    const struct dirent *entry;
    bool is_folder, is_inner;
    int code = take_rights(AT_FDCWD, path, 0, &is_folder);
    DIR *folder = is_folder ? opendir(path) : NULL;

    while (folder != NULL && code == 0 && (entry = readdir(folder)) != NULL) {
        if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0)
            code = take_rights(dirfd(folder), entry->d_name, AT_SYMLINK_NOFOLLOW, &is_inner);
    }
    if (folder != NULL)
        (void)closedir(folder);
    if (code != 0)
        LOG_EVENT(env, LOG_WARN, "files.open_to_others",
            "path=%s reason=\"%s: others may read what is secret here; chmod -R go-rwx as the "
            "owner\"",
            path, strerror(code));
}

static enum status descriptor_read_all(
    struct env *env, int descriptor, size_t limit_bytes, char **out, size_t *out_bytes)
{
    struct stat info;

    if (fstat(descriptor, &info) != 0)
        return env_uv_status(errno);
    if (S_ISDIR(info.st_mode))
        return STATUS_DENIED;
    if ((uint64_t)info.st_size > limit_bytes)
        return STATUS_TOO_LARGE;
    size_t size_bytes = (size_t)info.st_size;
    char *text = (char *)mem_alloc(env->mem, size_bytes + 1);
    size_t done_bytes = 0;
    while (done_bytes < size_bytes) {
        ssize_t got = read(descriptor, text + done_bytes, size_bytes - done_bytes);
        if (got < 0 && errno == EINTR)
            continue;
        if (got < 0) {
            enum status status = env_uv_status(errno);
            mem_free(env->mem, text);
            return status;
        }
        if (got == 0)
            break;
        done_bytes += (size_t)got;
    }
    text[done_bytes] = '\0';
    *out = text;
    *out_bytes = done_bytes;
    /* As an editor saved it; what is no text is for its reader to judge. */
    char *decoded = (char *)mem_alloc(env->mem, TEXT_DECODED_BYTES(done_bytes));
    if (text_decode(bytes_make(text, done_bytes), decoded, out_bytes) == STATUS_OK) {
        *out = decoded;
        decoded = text;
    }
    mem_free(env->mem, decoded);
    return STATUS_OK;
}

enum status env_uv_load_file(
    struct env *env, const char *path, size_t limit_bytes, char **out, size_t *out_bytes)
{
    int descriptor = open(path, O_RDONLY | O_CLOEXEC);

    if (descriptor < 0)
        return env_uv_status(errno);
    enum status status = descriptor_read_all(env, descriptor, limit_bytes, out, out_bytes);
    close(descriptor);
    return status;
}

uint64_t env_uv_descriptor_limit(void)
{
    struct rlimit limit;

    return getrlimit(RLIMIT_NOFILE, &limit) == 0 ? (uint64_t)limit.rlim_cur : 0;
}

bool env_uv_process_has_ipv6(void)
{
    const struct sockaddr_in6 any = { .sin6_family = AF_INET6 };
    int descriptor = socket(AF_INET6, SOCK_STREAM | SOCK_CLOEXEC, 0);

    if (descriptor < 0)
        return false;
    bool is_bound = bind(descriptor, (const struct sockaddr *)&any, sizeof(any)) == 0;
    close(descriptor);
    return is_bound;
}

void env_uv_process_host(char *out, size_t out_bytes)
{
    if (gethostname(out, out_bytes) != 0)
        out[0] = 0;
}
